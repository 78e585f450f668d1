//! Counts the scenarios and the workloads that a policy names, in this program and under the plain seed.

use std::num::NonZero;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Mutex, PoisonError};
use std::time::Instant;

use consensus_bench_command::failure::Failure;
use consensus_bench_compare::counts::side::{Counted, CountedSide};
use consensus_bench_compare::sides::SideSetup;
use consensus_bench_data::exact_values::{ExactValues, row_of};
use consensus_bench_data::results::{ExactResult, ScenarioResult, reason_not_to_compare};
use consensus_bench_data::scenario::{Scenario, ScenarioError, Work};
use consensus_bench_data::topology;
use consensus_bench_explore::check_determinism_of;
use consensus_bench_load::interrupt;
use consensus_bench_load::progress::Progress;
use consensus_bench_process::child::own_program;
use consensus_bench_run::admission::jobs_of;
use consensus_bench_run::job::Job;
use consensus_bench_run::job::Limits;
use consensus_bench_run::place::is_server;
use consensus_bench_run::reading::read_modes;
use consensus_bench_run::suite::{Registration, Suite, SuiteError};
use consensus_bench_run::workloads::{PLAIN_SEED, Workload, WorkloadOutcome};
use consensus_bench_run::{stoppable, time_limit};
use consensus_bench_schedules::ExploreError;
use protocol_core::{LaunchError, locked};

use crate::error::GateError;
use crate::workloads::{CountedWorkload, values_of};
use consensus_bench_compare::policy::{ExactPolicy, Policy};

/// The reason given for a row that was not counted because the caller's time limit had passed.
const OUT_OF_TIME_REASON: &str =
    "the time budget ran out before it was counted (`minutes` in [budget] of the policy)";

/// The results of counting, with the tasks that produced them.
#[derive(Clone, Debug, Default)]
pub struct Counts {
    /// The rows, in the order of scenarios and protocols.
    pub rows: Vec<ScenarioResult>,
    /// The digests of the tasks, by row. Built-in scenarios have none, because they change only with the harness.
    tasks: Vec<(String, String)>,
    /// The workloads, in the order of protocols.
    pub workloads: Vec<CountedWorkload>,
}

impl From<Vec<ScenarioResult>> for Counts {
    fn from(rows: Vec<ScenarioResult>) -> Counts {
        Counts { rows, ..Counts::default() }
    }
}

impl Counts {
    /// Counts every row of the suite under a policy, as stored in `baselines/exact.json`.
    pub fn all(suite: &Suite, policy: &Policy, progress: impl Fn(&str) + Sync) -> Result<Counts, GateError> {
        let (scenarios, _) = runnable_scenarios(suite, counted_scenarios(policy)?);
        Counts::count_scenarios(suite, &scenarios, &policy.listed_workloads()?, policy, progress)
    }

    pub(crate) fn count_scenarios(
        suite: &Suite,
        scenarios: &[Scenario],
        workloads: &[Workload],
        policy: &Policy,
        progress: impl Fn(&str) + Sync,
    ) -> Result<Counts, GateError> {
        let files = policy.files_of_scenarios()?;
        let rows = count_rows(suite, scenarios, &progress)?;
        let mut tasks = Vec::new();
        for of_scenario in rows.chunk_by(|a, b| a.scenario.name == b.scenario.name) {
            if files.contains_key(&of_scenario[0].scenario.name) {
                let task = |row: &ScenarioResult| {
                    (row_of(row), row.task_digest(|name| topology::resolve(name).ok()))
                };
                tasks.extend(of_scenario.iter().map(task));
            }
        }
        let workloads = count_workloads(suite, workloads, progress);
        // With reads, a scenario's rows are named after their modes. Its workload does the task of the first.
        let of_first_mode = |row: String| {
            let (_, task) = tasks.iter().find(|(other, _)| other.starts_with(&format!("{row}:")))?;
            Some((row, task.clone()))
        };
        tasks
            .extend(workloads.iter().map(CountedWorkload::row).filter_map(of_first_mode).collect::<Vec<_>>());
        Ok(Counts { rows, tasks, workloads })
    }

    /// Returns the values of all complete and safe rows, including zeros, with their tasks.
    pub fn values(&self) -> ExactValues {
        let of_rows = ExactValues::with_zeros(
            self.rows.iter().filter(|result| reason_not_to_compare(result).is_none()),
        );
        values_of(&of_rows, &self.workloads).with_tasks(self.tasks.clone())
    }

    /// Returns a line for each row without counts, with the reason.
    pub fn not_simulated(&self) -> Vec<String> {
        let why = |row: &ScenarioResult| {
            let why = row.exact.as_ref()?.not_simulated.clone()?;
            Some(format!("{}: {why}", row_of(row)))
        };
        self.rows.iter().filter_map(why).collect()
    }

    /// Returns whether a row has no counts because time ran out.
    pub fn had_no_time_for(&self, row: &str) -> bool {
        let why = |result: &ScenarioResult| result.exact.as_ref()?.not_simulated.clone();
        self.rows
            .iter()
            .any(|result| row_of(result) == row && why(result).as_deref() == Some(OUT_OF_TIME_REASON))
    }
}

/// Returns the scenarios that the policy counts, from its own files and the built-in scenarios.
pub fn counted_scenarios(policy: &Policy) -> Result<Vec<Scenario>, ScenarioError> {
    with_seeds(&policy.exact, |names| policy.scenarios_named(names))
}

fn with_seeds(
    policy: &ExactPolicy,
    called: impl Fn(&[String]) -> Result<Vec<Scenario>, ScenarioError>,
) -> Result<Vec<Scenario>, ScenarioError> {
    let mut found = called(&policy.scenarios)?;
    for scenario in called(&policy.seeded_scenarios)? {
        let with_seed = |&seed| Scenario { seed, ..scenario.clone() };
        found.extend(policy.seeds.iter().map(with_seed));
    }
    // Paths are counted as workloads.
    found.retain(|scenario| scenario.work != Work::Path);
    Ok(found)
}

/// Returns the scenarios that a suite can run, and a note for each other scenario. For example, a gate may judge a single
/// protocol without reads under a policy that has read scenarios for other protocols.
pub(crate) fn runnable_scenarios(suite: &Suite, scenarios: Vec<Scenario>) -> (Vec<Scenario>, Vec<String>) {
    let has_reads = suite.all().iter().any(|one| !read_modes(&one.protocol.descriptor()).is_empty());
    let (run, left_out): (Vec<Scenario>, Vec<Scenario>) =
        scenarios.into_iter().partition(|scenario| has_reads || scenario.read_percent.is_none());
    let note = |scenario: &Scenario| {
        format!("{}: not run, because none of these protocols has reads", scenario.name)
    };
    let mut notes: Vec<String> = left_out.iter().map(note).collect();
    notes.dedup();
    (run, notes)
}

/// Counts the scenarios on all cores. The runs don't depend on the real clock, so they can't disturb each other. `progress`
/// is called with each finished row.
pub fn count_rows(
    suite: &Suite,
    scenarios: &[Scenario],
    progress: impl Fn(&str) + Sync,
) -> Result<Vec<ScenarioResult>, SuiteError> {
    let mut jobs = jobs_of(suite, scenarios, Limits::default())?;
    // Drop the jobs that a protocol refuses. Keep those of a protocol that can't be simulated at all, so that the
    // report says so.
    let simulates = |job: &Job| suite.get(&job.name).is_ok_and(|one| reason_not_simulated(one).is_none());
    jobs.retain(|job| !simulates(job) || job.check_support().is_ok() && job.refusal().is_none());
    Ok(on_all_cores(&jobs, |job, limit| {
        let run = || job.run(Path::new("."), &Progress::default());
        let row = stoppable(limit, run).unwrap_or_else(|_| out_of_time_row(job));
        progress(&job.id());
        row
    }))
}

/// Counts every workload of every protocol on all cores.
fn count_workloads(
    suite: &Suite,
    workloads: &[Workload],
    progress: impl Fn(&str) + Sync,
) -> Vec<CountedWorkload> {
    let all: Vec<_> =
        suite.all().iter().flat_map(|one| workloads.iter().map(move |workload| (one, workload))).collect();
    on_all_cores(&all, |&(protocol, workload), _| {
        let outcome = count_here(protocol, Counted::Workload(workload));
        progress(&workload.row(&protocol.name));
        CountedWorkload { workload: workload.clone(), protocol: protocol.name.clone(), outcome }
    })
}

/// Counts a protocol of this program once, in a fresh process if it can.
pub(crate) fn count_here(protocol: &Registration, counted: Counted<'_>) -> WorkloadOutcome {
    if protocol.place.is_some() || is_server(&*protocol.protocol) {
        return WorkloadOutcome::Unsupported;
    }
    let setup = own_program().map(|program| SideSetup {
        program,
        protocol: protocol.name.clone(),
        settings: protocol.settings.clone(),
    });
    let side = setup.as_ref().map_or(CountedSide::Here(protocol), CountedSide::Program);
    match side.count(counted, &[PLAIN_SEED]) {
        Ok(mut outcomes) => outcomes.remove(0),
        Err(error) => WorkloadOutcome::Failed(error.reason()),
    }
}

/// Returns the results of `run` in the order of `items`. It is also passed the caller's time limit. No item begins after
/// an interrupt.
fn on_all_cores<T: Sync, R: Send>(items: &[T], run: impl Fn(&T, Option<Instant>) -> R + Sync) -> Vec<R> {
    let next = AtomicUsize::new(0);
    let done = Mutex::new(Vec::with_capacity(items.len()));
    let limit = time_limit();
    let take = || {
        let index = next.fetch_add(1, Relaxed);
        Some((index, items.get(index).filter(|_| !interrupt::requested())?))
    };
    let work = || {
        while let Some((index, item)) = take() {
            let result = run(item, limit);
            locked(&done).push((index, result));
        }
    };
    let threads = std::thread::available_parallelism().map_or(1, NonZero::get);
    std::thread::scope(|scope| {
        (1..threads).for_each(|_| drop(scope.spawn(work)));
        work();
    });
    let mut done = done.into_inner().unwrap_or_else(PoisonError::into_inner);
    done.sort_by_key(|(index, _)| *index);
    done.into_iter().map(|(_, result)| result).collect()
}

/// Returns a row without counts, which says that time ran out.
fn out_of_time_row(job: &Job) -> ScenarioResult {
    let mut row = job.blank();
    row.exact =
        Some(ExactResult { not_simulated: Some(OUT_OF_TIME_REASON.into()), ..ExactResult::default() });
    row
}

pub(crate) fn reason_not_simulated(registration: &Registration) -> Option<String> {
    match registration.simulates() {
        Err(error @ LaunchError::NotSimulated { .. }) => Some(Failure::of(&registration.name, error).message),
        _ => None,
    }
}

/// Returns the reason why a protocol's counts would be meaningless: it is not deterministic, or its library fails to
/// start.
pub fn reason_not_countable(registration: &Registration) -> Option<String> {
    match stoppable(None, || check_determinism_of(registration)) {
        Ok(Ok(Some(why)) | Err(ExploreError::Launch(LaunchError::Library(why)))) => Some(why),
        // Counting itself reports Ctrl-C, a protocol without virtual time, and refused settings.
        _ => None,
    }
}
