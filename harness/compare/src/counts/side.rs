//! Runs a workload on one side under some seeds: the parent's request, and the child's answer. Every request gets a
//! fresh process with a cleared environment, so that neither earlier work nor a variable favours a side.

use std::time::Duration;

use consensus_bench_data::machine::live_threads;
use consensus_bench_data::scenario::Scenario;
use consensus_bench_data::stored::StoredWork;
use consensus_bench_process::child::{ChildError, ask};
use consensus_bench_run::resources::keep_free_pages;
use consensus_bench_run::stoppable;
use consensus_bench_run::suite::{Registration, Suite, SuiteError};
use consensus_bench_run::workloads::{
    CodePath, PLAIN_SEED, WORKLOADS_VERSION, Workload, WorkloadOutcome, count_row,
};
use thiserror::Error;

use crate::request::{ChildRequest, SeedsRequest, SentWorkload, WorkloadsRequest};
use crate::sides::SideSetup;

/// The name of the function that a program calls after each workload, for tools that need it.
pub const END_OF_WORKLOAD: &str = "end_of_a_workload";
/// The timeout of a program that runs workloads.
pub const SURVEY_TIMEOUT: Duration = Duration::from_secs(3_600);

/// A protocol whose work can be counted.
#[derive(Clone, Copy)]
pub enum CountedSide<'a> {
    /// A protocol in a program that answers requests.
    Program(&'a SideSetup),
    /// A protocol of this process, for a caller that can't be started as a child.
    Here(&'a Registration),
}

/// The work whose counts are wanted.
#[derive(Clone, Copy)]
pub enum Counted<'a> {
    /// A workload, with its costs.
    Workload(&'a Workload),
    /// A scenario, with the exact metrics of its row.
    Row(&'a Scenario),
}

impl Counted<'_> {
    fn run(self, protocol: &Registration, seed: u64) -> WorkloadOutcome {
        match self {
            Counted::Workload(workload) => workload.measure_under(protocol, seed),
            Counted::Row(scenario) => count_row(scenario, protocol, seed),
        }
    }

    /// Runs the work under a seed whose safety another run checks.
    fn repeat(self, protocol: &Registration, seed: u64) -> WorkloadOutcome {
        match self {
            Counted::Workload(workload) => workload.repeat_under(protocol, seed),
            Counted::Row(_) => self.run(protocol, seed),
        }
    }
}

impl CountedSide<'_> {
    /// Returns an outcome for each seed. A warm-up comes first, so the counts lack what a process allocates only once.
    pub fn count(self, counted: Counted<'_>, seeds: &[u64]) -> Result<Vec<WorkloadOutcome>, ChildError> {
        let with_warm_up: Vec<u64> = seeds.first().into_iter().chain(seeds).copied().collect();
        let side = match self {
            CountedSide::Program(side) => side,
            CountedSide::Here(protocol) => {
                let run_all =
                    || with_warm_up.iter().map(|&seed| counted.run(protocol, seed)).collect::<Vec<_>>();
                let outcomes = stoppable(None, run_all).map_err(|_| ChildError::Interrupted)?;
                return Ok(outcomes.into_iter().skip(1).collect());
            }
        };
        let request = match (counted, seeds) {
            (Counted::Workload(workload), &[seed]) => single_run(side, workload, seed, 1),
            _ => seeds_request(side, counted, with_warm_up, 0),
        };
        match (ask::<Vec<WorkloadOutcome>>(&side.program, &request, SURVEY_TIMEOUT), seeds) {
            (Ok(mut outcomes), _) => match outcomes.len().checked_sub(seeds.len()) {
                Some(warm_ups) => Ok(outcomes.split_off(warm_ups)),
                None => Err(ChildError::NotUnderstood {
                    program: side.program.clone(),
                    reason: "its response lacks a seed".into(),
                }),
            },
            // Only a process for each seed shows under which one the program ended.
            (Err(ChildError::Failed { .. } | ChildError::TimedOut { .. }), [_, _, ..]) => {
                seeds.iter().map(|&seed| Ok(self.count(counted, &[seed])?.remove(0))).collect()
            }
            (Err(ChildError::Failed { reason, .. } | ChildError::TimedOut { reason, .. }), &[seed])
                if seed != PLAIN_SEED =>
            {
                Ok(vec![WorkloadOutcome::Failed(reason)])
            }
            (Err(error), _) => Err(error),
        }
    }
}

/// Returns the request for one outcome, from a first run and `timed_runs` more.
fn single_run(side: &SideSetup, workload: &Workload, seed: u64, timed_runs: u64) -> ChildRequest {
    match seeds_request(side, Counted::Workload(workload), vec![seed], timed_runs) {
        ChildRequest::Seeds(request) if seed == PLAIN_SEED => {
            ChildRequest::Workloads(Box::new(request.asked))
        }
        request => request,
    }
}

/// Returns the request for a timed block of a workload that has passed its survey.
pub(crate) fn timed_block(side: &SideSetup, workload: &Workload, seed: u64, timed_runs: u64) -> ChildRequest {
    let mut request = single_run(side, workload, seed, timed_runs);
    if let ChildRequest::Workloads(under_plain_seed) = &mut request {
        under_plain_seed.is_surveyed = true;
    }
    request
}

fn seeds_request(side: &SideSetup, counted: Counted<'_>, seeds: Vec<u64>, timed_runs: u64) -> ChildRequest {
    let workload = match counted {
        Counted::Workload(workload) => workload.clone(),
        Counted::Row(scenario) => Workload::Scenario(Box::new(scenario.clone())),
    };
    let asked = WorkloadsRequest { timed_runs, ..WorkloadsRequest::new(side, &[workload]) };
    ChildRequest::Seeds(Box::new(SeedsRequest { asked, seeds, of_rows: matches!(counted, Counted::Row(_)) }))
}

/// The reason why a program cannot run the requested workloads.
#[derive(Debug, Error)]
pub enum WorkloadsError {
    /// The program has no such protocol.
    #[error(transparent)]
    Suite(#[from] SuiteError),
    /// The program's workloads do other work than the parent's.
    #[error("it has version {WORKLOADS_VERSION} of the workloads, and not version {0}")]
    Version(u32),
    /// A copy of the process failed.
    #[error(transparent)]
    Fork(#[from] std::io::Error),
}

impl WorkloadsRequest {
    /// Creates a request to run each workload once.
    pub fn new(side: &SideSetup, workloads: &[Workload]) -> WorkloadsRequest {
        let sent = |workload: &Workload| match workload {
            Workload::Path(path) => SentWorkload::Path(path.name.into()),
            Workload::Scenario(plan) => SentWorkload::Scenario {
                scenario: plan.clone(),
                work: StoredWork::from(&**plan),
                read_percent: plan.read_percent,
            },
        };
        let SideSetup { protocol, settings, .. } = side.clone();
        WorkloadsRequest {
            version: WORKLOADS_VERSION,
            protocol,
            settings,
            workloads: workloads.iter().map(sent).collect(),
            timed_runs: 0,
            is_surveyed: false,
        }
    }

    /// Returns the protocol with its settings, and the workloads.
    pub fn resolve(&self, suite: &Suite) -> Result<(Registration, Vec<Workload>), WorkloadsError> {
        let workload = |sent: &SentWorkload| match sent.clone() {
            SentWorkload::Path(name) => CodePath::named(&name).map(Workload::Path),
            SentWorkload::Scenario { mut scenario, work, read_percent } => {
                scenario.read_percent = read_percent;
                work.restore(&mut scenario).then_some(Workload::Scenario(scenario))
            }
        };
        let workloads = self.workloads.iter().map(workload).collect::<Option<Vec<_>>>();
        let workloads = workloads
            .filter(|_| self.version == WORKLOADS_VERSION)
            .ok_or(WorkloadsError::Version(self.version))?;
        Ok((
            Registration { settings: self.settings.clone(), ..suite.get(&self.protocol)?.clone() },
            workloads,
        ))
    }

    /// Runs the workloads in this process, under the plain seed.
    pub fn answer(&self, suite: &Suite) -> Result<Vec<WorkloadOutcome>, WorkloadsError> {
        SeedsRequest { asked: self.clone(), seeds: vec![PLAIN_SEED], of_rows: false }.answer(suite)
    }
}

impl SeedsRequest {
    /// Runs each workload under each seed in this process.
    pub fn answer(&self, suite: &Suite) -> Result<Vec<WorkloadOutcome>, WorkloadsError> {
        let (protocol, workloads) = self.asked.resolve(suite)?;
        keep_free_pages();
        let threads = live_threads();
        let mut outcomes = Vec::new();
        for workload in &workloads {
            let counted = match workload {
                Workload::Scenario(scenario) if self.of_rows => Counted::Row(scenario),
                _ => Counted::Workload(workload),
            };
            for (index, &seed) in self.seeds.iter().enumerate() {
                let is_warm_up = self.seeds.get(index + 1) == Some(&seed);
                let first = match is_warm_up || self.asked.is_surveyed {
                    true => counted.repeat(&protocol, seed),
                    false => counted.run(&protocol, seed),
                };
                outcomes.push(end_of_a_workload(timed(
                    first,
                    counted,
                    &protocol,
                    seed,
                    self.asked.timed_runs,
                )));
            }
        }
        let starts_threads = live_threads() > threads;
        for outcome in &mut outcomes {
            if let WorkloadOutcome::Measured(costs) = outcome {
                costs.starts_threads = starts_threads;
            }
        }
        Ok(outcomes)
    }
}

/// Returns the outcome of a first run. With `runs`, that was the warm-up, and the CPU time is the mean of so many further runs.
/// Those have the same history, and so need no check.
fn timed(
    first: WorkloadOutcome,
    counted: Counted<'_>,
    protocol: &Registration,
    seed: u64,
    runs: u64,
) -> WorkloadOutcome {
    let mut outcome = first;
    let run = || match counted {
        Counted::Workload(workload) => workload.run_unchecked(protocol, seed, || ()),
        Counted::Row(_) => counted.run(protocol, seed),
    };
    let mut cpu_ns = 0;
    for _ in 0..runs {
        if outcome.costs().is_some() {
            outcome = run();
            cpu_ns += outcome.costs().map_or(0, |costs| costs.cpu_ns);
        }
    }
    if let (WorkloadOutcome::Measured(costs), Some(mean)) = (&mut outcome, cpu_ns.checked_div(runs)) {
        costs.cpu_ns = mean;
    }
    outcome
}

/// Returns its argument. The function is never inlined, so that tools can find it by name.
#[inline(never)]
pub(crate) fn end_of_a_workload(outcome: WorkloadOutcome) -> WorkloadOutcome {
    std::hint::black_box(outcome)
}
