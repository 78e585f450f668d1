//! The values that a few hidden functions return. Programs can't name these types, but they can read the released
//! types inside them.

use std::ops::{Deref, DerefMut};
use std::path::Path;

use consensus_bench_data::plan::Plan;
use consensus_bench_data::row::{Row, Run};
use consensus_bench_load::progress::Progress;
use consensus_bench_run::job::{Job, Limits};
use consensus_bench_run::settle;
use consensus_bench_run::suite::Registration;
use consensus_bench_store::NamedRuns;

use crate::convert;
use crate::pair::Pair;
use crate::results::{RunResults, ScenarioResult};

/// A result that keeps the whole plan and the record of its row.
#[derive(Clone, Debug, PartialEq)]
pub struct PlannedResult {
    /// The result.
    pub result: ScenarioResult,
    row: Row,
}

/// A pair that keeps the whole plan of its job.
#[derive(Clone)]
pub struct PlannedPair {
    /// The pair.
    pub pair: Pair,
    plan: Plan,
}

/// A run with its planned results.
#[derive(Clone, Debug, PartialEq)]
pub struct RunRows {
    /// The run.
    pub run: RunResults,
    /// Its results, in the same order.
    pub rows: Vec<PlannedResult>,
}

/// Runs under one name, with their planned results.
#[derive(Clone, Debug, PartialEq)]
pub struct RecordedRows {
    /// A run's id, a baseline's name, or a path.
    pub name: String,
    /// The runs.
    pub runs: Vec<RunRows>,
}

/// Creates the job of a protocol under a plan, rounding cluster sizes up to sizes that the protocol supports.
#[doc(hidden)]
pub fn job_of(one: &Registration, plan: &Plan, limits: Limits) -> PlannedPair {
    let job = settle::job_of(one, plan, limits);
    PlannedPair { plan: job.plan.clone(), pair: job.into() }
}

impl PlannedPair {
    /// Runs the job, writing histograms and logs to `folder`.
    pub fn run(&self, folder: &Path, progress: &Progress) -> PlannedResult {
        self.job().run(folder, progress).into()
    }

    /// Returns the reason why the job is refused, or `None` if it can run.
    pub fn refusal(&self) -> Option<String> {
        self.job().refusal()
    }

    fn job(&self) -> Job {
        let job = Job::from(&self.pair);
        Job { plan: with_work_of(&self.plan, job.plan), ..job }
    }
}

impl Deref for PlannedResult {
    type Target = ScenarioResult;

    fn deref(&self) -> &ScenarioResult {
        &self.result
    }
}

impl DerefMut for PlannedResult {
    fn deref_mut(&mut self) -> &mut ScenarioResult {
        &mut self.result
    }
}

impl From<Row> for PlannedResult {
    fn from(row: Row) -> Self {
        PlannedResult { result: row.clone().into(), row }
    }
}

impl From<ScenarioResult> for PlannedResult {
    fn from(result: ScenarioResult) -> Self {
        PlannedResult { row: (&result).into(), result }
    }
}

impl From<&PlannedResult> for Row {
    fn from(PlannedResult { result, row: kept }: &PlannedResult) -> Self {
        let row = Row::from(result);
        let record = kept.record.clone();
        let served_nothing = kept.served_nothing;
        Row { plan: with_work_of(&kept.plan, row.plan), record, served_nothing, ..row }
    }
}

impl From<Run> for RunRows {
    fn from(run: Run) -> Self {
        RunRows { rows: convert(run.rows.clone()), run: run.into() }
    }
}

impl From<NamedRuns> for RecordedRows {
    fn from(NamedRuns { name, runs }: NamedRuns) -> Self {
        RecordedRows { name, runs: convert(runs) }
    }
}

/// Completes a plan that was converted from a scenario with the parts of `kept` that a scenario can't hold.
fn with_work_of(kept: &Plan, converted: Plan) -> Plan {
    let Plan { work, deployment, placement, .. } = kept.clone();
    Plan { work, deployment, placement, ..converted }
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::plan::Plans;
    use consensus_bench_run::suite::Suite;

    use super::*;

    #[test]
    fn timeline_survives_changes_to_the_pair_and_the_result() {
        let text = "[[scenario]]\nname = 's'\nstorage = 'wal'\nmeasure.kind = 'virtual_fault_tolerance'\n\
                    measure.event = [{ kind = 'crash', target = 'leader', at_s = 0.5 }]";
        let plan = Plans::parse("s.toml", text).unwrap().all.remove(0);
        let mut planned = job_of(Suite::default().get("reference").unwrap(), &plan, Limits::default());
        planned.pair.scenario.seed = 7;
        let mut result = PlannedResult::from(planned.job().blank());
        result.protocol = "renamed".into();
        let row = Row::from(&result);
        assert_eq!((row.protocol.as_str(), row.plan.seed, &row.plan.work), ("renamed", 7, &plan.work));
    }
}
