//! Decides which jobs of a scenario run at the same time.

use consensus_bench_data::scenario::Work;

use crate::job::Job;
use crate::place::is_server;

/// The way in which the jobs of one scenario run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Manner {
    /// All clusters exist at once, each in a process of its own, and their loads take turns.
    InTurns,
    /// Each core runs one job after the other.
    InParallel,
    /// One job runs at a time.
    OneByOne,
}

impl Manner {
    /// Returns the manner of the jobs of one scenario.
    pub fn of(jobs: &[(String, Job)]) -> Manner {
        if jobs.len() > 1 && jobs.iter().all(|(_, job)| can_take_turns(job)) {
            Manner::InTurns
        } else if jobs.len() > 1 && jobs.iter().all(|(_, job)| can_run_in_parallel(job)) {
            Manner::InParallel
        } else {
            Manner::OneByOne
        }
    }
}

/// Returns the jobs of each scenario.
pub fn of_each_scenario(jobs: &[(String, Job)]) -> impl Iterator<Item = &[(String, Job)]> {
    jobs.chunk_by(|(_, a), (_, b)| a.scenario.name == b.scenario.name)
}

/// Returns the number of cores that this process may use.
pub fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

/// Returns whether a job's load may pause. An overload and the phases after it may not. A ladder of rates pauses between its
/// probes.
fn can_take_turns(Job { protocol, scenario, .. }: &Job) -> bool {
    let may_pause = match scenario.work {
        // A waiting server is not idle enough to let another server reach its highest rate.
        Work::Throughput(_) | Work::FixedWork(_) => {
            !is_server(&**protocol) && scenario.hooks.is_empty() && scenario.network.base_port.is_none()
        }
        _ => scenario.can_take_turns(),
    };
    // Multiple generators coordinate their sending among themselves.
    may_pause && scenario.placement.generators.is_none()
}

/// Returns whether a job can run beside others. Virtual time is unaffected by other work, and a simulated life excludes its run
/// delay. A job with hooks expects to run alone.
fn can_run_in_parallel(job: &Job) -> bool {
    (job.scenario.work.is_virtual() || job.has_simulated_life()) && job.scenario.hooks.is_empty()
}
