//! Explains a response time in virtual time that is more than a quarter above its floor.
//!
//! The combination is simulated once more with a witness, and the causes of one typical answer are followed backwards, as
//! a story does for a violation. This needs no tunable and no knowledge of the library. The measured run has no witness,
//! because describing every message would change its allocations and its speed.

mod describe;
mod floor;
mod path;

use std::panic::{AssertUnwindSafe, catch_unwind};

use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::results::{Cell, CellLoad, CommitPath, ExactCell, Outcome, ScenarioResult, Waits};
use consensus_bench_data::scenario::{ExactPlan, Work};
use consensus_bench_schedules::history::link_steps;
use protocol_core::simulation::Witness;
use protocol_core::{Answered, Order, ReplicaId, SimulationSpec};

use crate::bottlenecks::UnservedLoad;
use crate::costs::CostModel;
use crate::job::Job;
use crate::runner::RunError;
use crate::virtual_time::exact::answers_of_load;
use crate::virtual_time::{VirtualCluster, isolated, simulation_spec};
use floor::Floor;
use path::{Path, Pattern};

/// The ratio to the floor above which a response time is explained.
const MAX_OVER_FLOOR: f64 = 1.25;
/// The approximate number of steps that the witness records. A longer combination is repeated with fewer commits.
const MAX_STEPS: f64 = 100_000.0;
/// The most combinations that are traced, and the most requests that are followed in each.
const MAX_TRACED: usize = 3;
const MAX_FOLLOWED: usize = 5;

/// A combination whose floor is known.
struct Candidate<'a> {
    cell: &'a ExactCell,
    spec: SimulationSpec,
    floor: Floor,
    median_ns: f64,
}

/// Returns the explanation of a row that `job` has measured. Returns `None` if the row is at its floor, or has no response
/// times of single commits in virtual time.
///
/// Of the combinations above their floors, it explains one of the smallest cluster, whose path is the easiest to read.
pub fn explain(job: &Job, row: &ScenarioResult) -> Option<Waits> {
    let Work::Exact(plan) = &job.scenario.work else { return None };
    let exact = row.exact.as_ref().filter(|_| row.outcome == Outcome::Completed)?;
    // A panic in the description of a message must not cost the row.
    let traced =
        catch_unwind(AssertUnwindSafe(|| isolated(&*job.protocol, || slowest_path(job, plan, &exact.cells))));
    match traced {
        Ok(Ok(path)) => path.map(Waits::Path),
        Ok(Err(reason)) => Some(Waits::Unknown(reason)),
        Err(_) => Some(Waits::Unknown("the traced run was stopped, or its adapter panicked".into())),
    }
}

/// Returns the path of the chosen combination, `None` if all are at their floors, or the reason why no path is known.
fn slowest_path(job: &Job, plan: &ExactPlan, cells: &[ExactCell]) -> Result<Option<CommitPath>, String> {
    let failed = |error: RunError| format!("the traced run failed: {error}");
    let rotates = leaders_take_turns(job, cells).map_err(failed)?;
    let candidates: Vec<_> = cells.iter().map(|cell| Candidate::of(job, plan, cell, rotates)).collect();
    if let Some(Err(reason)) = candidates.first().filter(|_| candidates.iter().all(Result::is_err)) {
        return Err(reason.clone());
    }
    let (mut slow, others): (Vec<_>, Vec<_>) =
        candidates.into_iter().flatten().partition(|one| one.floor.is_exceeded_by(one.median_ns));
    slow.sort_by(|a, b| {
        a.cell.replicas.cmp(&b.cell.replicas).then(b.over_floor().total_cmp(&a.over_floor()))
    });
    for candidate in slow.iter().take(MAX_TRACED) {
        if let Some(path) = candidate.trace(job, plan).map_err(failed)? {
            return Ok(Some(path));
        }
    }
    match (slow.first(), others.iter().find(|one| rotates && one.over_floor() > MAX_OVER_FLOOR)) {
        (Some(one), _) => Err(format!(
            "it takes {:.1} times its floor ({}), but its messages mix with those of other commands; try \
             `clients = [1]` or a lower rate",
            one.over_floor(),
            Cell::of(one.cell)
        )),
        (None, Some(one)) => Err(format!(
            "it takes {:.1} times the floor of its best placed leader ({}), but its leaders take turns, and the others \
             are further away",
            one.over_floor(),
            Cell::of(one.cell)
        )),
        (None, None) => Ok(None),
    }
}

/// Returns whether another replica leads after a few commits, although nothing has failed.
fn leaders_take_turns(job: &Job, cells: &[ExactCell]) -> Result<bool, RunError> {
    const COMMITS: usize = 4;
    let smallest = cells.iter().min_by_key(|cell| cell.replicas);
    let Some(cell) = smallest.filter(|_| job.protocol.descriptor().order == Order::Total) else {
        return Ok(false);
    };
    let spec = simulation_spec(job, &cell.topology, cell.replicas, job.scenario.seed)?;
    let mut cluster = VirtualCluster::start(&*job.protocol, &spec, job.scenario.payload_bytes)?;
    let first = cluster.observe().leader;
    for _ in 0..COMMITS {
        cluster.closed(1, 1)?;
        if cluster.observe().leader != first {
            return Ok(true);
        }
    }
    Ok(false)
}

impl<'a> Candidate<'a> {
    /// Returns the combination with its floor, or the reason why it has none.
    fn of(job: &Job, plan: &ExactPlan, cell: &'a ExactCell, rotates: bool) -> Result<Self, String> {
        let model = CostModel::of_pair(job, plan).map_err(|error| error.to_string())?;
        let spec = simulation_spec(job, &cell.topology, cell.replicas, job.scenario.seed)
            .map_err(|error| error.to_string())?;
        let spec = SimulationSpec { costs: model.costs, cores: model.cores, ..spec };
        let leader =
            cell.conduct.as_ref().and_then(|conduct| conduct.leader).filter(|_| !rotates).map(ReplicaId);
        let floor = Floor::of(job, &spec, leader)?;
        if value(cell, metric::SUCCESS_RATIO) < 1.0 || UnservedLoad::of_cell(cell).is_some() {
            return Err("it did not serve its load".into());
        }
        Ok(Candidate { cell, spec, floor, median_ns: value(cell, metric::CLIENT_LATENCY_NS_P50) })
    }

    fn over_floor(&self) -> f64 {
        self.median_ns / self.floor.response_ns() as f64
    }

    /// Returns the path of a typical request, or `None` if it is not clear.
    fn trace(&self, job: &Job, plan: &ExactPlan) -> Result<Option<CommitPath>, RunError> {
        let plan = self.shortened(plan);
        let mut pattern = Pattern { delays: self.floor.delays, names: Vec::new(), is_whole: false };
        if self.cell.clients != 1 {
            let brief = ExactPlan { warm_up_commits: 1, commits: 1, ..plan.clone() };
            let Some(lone) = self.typical_path(job, &brief, CellLoad::Clients(1), &pattern)? else {
                return Ok(None);
            };
            pattern.names = lone.message_names();
            pattern.is_whole = pattern.names.len() <= pattern.delays;
            pattern.names.drain(..pattern.names.len().saturating_sub(pattern.delays));
        }
        let cell = Cell::of(self.cell);
        let path = self.typical_path(job, &plan, cell.load, &pattern)?;
        let path = path.map(|path| describe::commit_path(cell, &path, &self.floor));
        Ok(path.filter(|path| self.floor.is_exceeded_by(path.response_ns() as f64)))
    }

    /// Runs a load with a witness, and follows the requests that are nearest to the median until one has a clear path.
    fn typical_path(
        &self,
        job: &Job,
        plan: &ExactPlan,
        load: CellLoad,
        pattern: &Pattern,
    ) -> Result<Option<Path>, RunError> {
        let witness = Witness::of_all();
        let mut answers = witness.during(|| answers_of_load(job, plan, &self.spec, load))?;
        answers.retain(|answer| answer.outcome.is_ok());
        // Among equals the latest one comes first, which is furthest from the cluster's start.
        answers.reverse();
        answers.sort_by_key(|answer| response_ns(answer).abs_diff(self.median_ns as u64));
        let steps = witness.take();
        Ok(answers.iter().take(MAX_FOLLOWED).find_map(|answer| {
            let meanwhile =
                steps.iter().filter(|seen| (answer.submitted..=answer.decided).contains(&seen.at));
            path::follow(&link_steps(meanwhile.cloned().collect()), answer, &self.spec, pattern)
        }))
    }

    /// Returns the plan with few enough commits for a witness.
    fn shortened(&self, plan: &ExactPlan) -> ExactPlan {
        let steps_per_commit =
            2.0 * (value(self.cell, metric::MESSAGES_PER_COMMIT) + self.cell.replicas as f64);
        let commits = (MAX_STEPS / steps_per_commit / 2.0).ceil() as u64;
        ExactPlan {
            warm_up_commits: plan.warm_up_commits.min(commits),
            commits: plan.commits.min(commits),
            ..plan.clone()
        }
    }
}

fn response_ns(answer: &Answered) -> u64 {
    answer.answered.0 - answer.submitted.0
}

fn value(cell: &ExactCell, key: &Key) -> f64 {
    cell.metric(key).map_or(0.0, |metric| metric.value)
}
