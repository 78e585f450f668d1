//! Compares the costs of a commit in virtual time, as counted by the programs of both sides.

use std::path::Path;

use consensus_bench_data::exact_values::row_of;
use consensus_bench_data::metric::{self, Key, Variant};
use consensus_bench_data::results::{Metric, Outcome, ScenarioResult};
use consensus_bench_process::child::ChildError;

use super::{ProveError, unsafe_base_error};
use crate::counting::{counted_scenarios, runnable_scenarios};
use crate::error::GateError;
use crate::options::{BASE, HEAD};
use crate::tiers::Gate;
use consensus_bench_compare::policy::COST_SCENARIO;
use consensus_bench_compare::verdict::{Fact, Finding, Tier, TierReport, VerdictEffect};

/// The allowance for rounding errors in a ratio.
const ROUNDING_TOLERANCE: f64 = 1e-9;

impl Gate<'_> {
    /// Compares the counts of the head's program with those of the base's. A count below the theoretical minimum for
    /// the kind of protocol is always a violation.
    pub(super) fn compare_counts(&mut self, progress: &impl Fn(&str)) -> Result<TierReport, ProveError> {
        let policy = &self.options.policy;
        let mut scenarios = counted_scenarios(policy).map_err(GateError::from)?;
        // Only a scenario compares its counts with the protocol's minimum.
        let is_cost_listed = scenarios.iter().any(|scenario| scenario.name == COST_SCENARIO);
        if !is_cost_listed {
            scenarios.extend(policy.scenarios_named(&[COST_SCENARIO.into()]).map_err(GateError::from)?);
        }
        let (scenarios, _) = runnable_scenarios(self.suite, scenarios);
        let Some(built) = self.build_programs(progress)? else { return Ok(TierReport::new(Tier::Exact)) };
        let base = self.run_scenarios(&built.base, BASE, &scenarios, progress)?;
        if let Some(broken) = base.iter().find(|result| result.outcome == Outcome::Unsafe) {
            return Err(unsafe_base_error(&format!(
                "{}: {}",
                row_of(broken),
                broken.safety.violations.join("; ")
            )));
        }
        let head =
            results_of_head(&built.head, self.run_scenarios(&built.head, HEAD, &scenarios, progress), &base)?;
        let metrics_of_base = |row: &str| {
            let result = base.iter().find(|result| row_of(result) == row);
            result.map(|result| result.metrics.as_slice()).unwrap_or_default()
        };
        let below: Vec<Finding> = head
            .iter()
            .flat_map(|result| {
                let row = row_of(result);
                below_floors(&row, metrics_of_base(&row), &result.metrics)
            })
            .collect();
        let programs = built.into();
        let workloads = policy.listed_workloads().map_err(GateError::from)?;
        let (of_workloads, has_workloads) =
            self.workloads_against_base(self.suite, &programs, &workloads, progress)?;
        let has_completed = head.iter().all(|row| row.outcome == Outcome::Completed);
        let mut rows = [base, head];
        if !is_cost_listed && has_workloads && has_completed {
            rows.iter_mut().for_each(|side| side.retain(|row| row.scenario.name != COST_SCENARIO));
        }
        let mut report = match rows.iter().all(Vec::is_empty) {
            true => TierReport::new(Tier::Exact),
            false => self.rows_against_base(&programs, rows, progress)?,
        };

        report.findings.extend(below);
        report.include(of_workloads);
        // A change may send one type of message instead of another, so only their sum is judged.
        report.findings.retain(|one| one.metric().is_none_or(|key| !key.is(metric::SENT_PER_COMMIT)));
        Ok(report)
    }
}

/// Returns the results of the head's program. If it can't count what the base counted, the error names the head.
fn results_of_head(
    program: &Path,
    ran: Result<Vec<ScenarioResult>, GateError>,
    base: &[ScenarioResult],
) -> Result<Vec<ScenarioResult>, ProveError> {
    let reason = match ran {
        Ok(results) if results.is_empty() && !base.is_empty() => "it lists none of the scenarios".into(),
        Err(GateError::BaseCounts(reason)) => reason,
        ran => return Ok(ran?),
    };
    Err(ChildError::Failed { program: program.into(), reason: format!("it can't produce counts: {reason}") }
        .into())
}

/// Returns the findings for counts that the head brought below the theoretical minimum for its kind of protocol.
fn below_floors(row: &str, base: &[Metric], head: &[Metric]) -> Vec<Finding> {
    let value = |metrics: &[Metric], key: &Key| {
        metrics.iter().find(|metric| metric.key == key).map(|metric| metric.value)
    };
    let below = |ratio: &Metric| {
        let key = Some(&ratio.key).filter(|key| key.variant() == Variant::OverFloor)?;
        let plain = &key.with(Variant::Plain);
        // A loop that begins or ends within a batch may count a little less.
        let usual = value(base, key).unwrap_or(1.0).min(1.0);
        let now = value(head, plain).filter(|_| ratio.value < usual - ROUNDING_TOLERANCE)?;
        let reason = format!(
            "{plain} is {now}, and no protocol of this kind can use fewer than {}",
            now / ratio.value
        );
        Some(Finding::new(row, Fact::Violation(None), VerdictEffect::Block).because(reason))
    };
    head.iter().filter_map(below).collect()
}

#[cfg(test)]
mod tests {

    use consensus_bench_process::exit::EXIT_TOOL;

    use super::*;

    #[test]
    fn a_head_that_cannot_count_is_no_failure_of_the_base() {
        let base = consensus_bench_data::files::sample_run().results;
        for ran in [Err(GateError::BaseCounts("it aborted".into())), Ok(Vec::new())] {
            let error = results_of_head(Path::new("program"), ran, &base).unwrap_err();
            let said = error.to_string();
            assert!(said.starts_with("the head's program: ") && !said.contains("base"), "{said}");
            assert_eq!(error.exit_code(), EXIT_TOOL);
        }
    }

    #[test]
    fn fewer_messages_than_the_floor_are_a_violation() {
        let metrics = |messages: f64| {
            let name = "messages_per_commit";
            let ratio = Metric {
                key: Key::parse(name).with(Variant::OverFloor),
                ..Metric::exact(&Key::parse(name), messages / 4.0)
            };
            [Metric::exact(&Key::parse(name), messages), ratio]
        };
        let found = |base, head| below_floors("cost/a", &metrics(base), &metrics(head));
        assert_eq!(found(8.0, 4.0), []);
        assert_eq!(found(3.5, 3.5), [], "a loop may begin within a batch");
        let below = found(8.0, 3.0).remove(0);
        assert_eq!(below.fact, Fact::Violation(None));
        assert_eq!(
            below.reason.unwrap(),
            "messages_per_commit is 3, and no protocol of this kind can use fewer than 4"
        );
    }
}
