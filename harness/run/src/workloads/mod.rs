//! The one list of workloads, and their costs. A workload is short and deterministic, runs in virtual time with its
//! messages and records encoded, and spends most of its time on one path through a library.
//!
//! The exact tier, callgrind, paired comparisons and Criterion all run workloads through [`Workload::measure_under`].
//!
//! Counts come from a second run, so they lack what a process allocates only once. A sleep or a blocking call
//! takes neither CPU time nor virtual time, so no workload shows it.

pub mod growth;
mod paths;
mod row;
mod script;
mod situations;
mod sized;

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::path::Path;

use consensus_bench_data::exact_values::exact_metrics;
use consensus_bench_data::metric::{self, Area, Key};
use consensus_bench_data::results::{Outcome, ScenarioResult};
use consensus_bench_data::scenario::Scenario;
use consensus_bench_load::progress::Progress;
use consensus_bench_load::quantity::in_unit;
use protocol_core::{LaunchError, Traffic};
use serde::{Deserialize, Serialize};

use self::script::{Check, Script};
use crate::dispatch::panic_message;
use crate::job::Job;
use crate::job::Limits;
use crate::place::is_server;
use crate::reading::read_modes;
use crate::real_time::block::require_safe;
use crate::resources::ThreadHeapCounts;
use crate::runner::RunError;
use crate::settle::job_of;
use crate::suite::Registration;
pub use crate::virtual_time::meter::METERED_FUNCTION;
use crate::virtual_time::meter::{Budget, Exceeded, Spent, clock_ns, with_meter, within_budget};
use crate::{StopReason, isolated};
pub use paths::{CodePath, FAILOVER, IDLE, OF_SETTINGS, PATHS, SMALL_WRITES};
pub use row::protocol_of;

/// The version of the list. It must rise with every change to a path's script, because only programs of the same
/// version do the same work.
pub const WORKLOADS_VERSION: u32 = 1;
/// The seed under which a workload runs just as it is written. Committed counts have only this one.
pub const PLAIN_SEED: u64 = 0;
/// The distance between the simulator's seeds for two seeds of a workload. A scenario counts up from its own seed.
const SEED_STRIDE: u64 = 1 << 20;

/// The budget of one run of a path that has sizes.
const BUDGET: Budget = Budget { cpu_ns: 60_000_000_000, heap_bytes: 2_000_000_000 };

/// The way in which a path is run.
#[derive(Clone, Copy)]
struct Manner {
    seed: u64,
    check: Check,
    budget: Option<Budget>,
}

/// What a run of a path shows beside its outcome.
#[derive(Default)]
struct Details {
    traffic: BTreeMap<&'static str, Traffic>,
    exceeded: Option<Exceeded>,
}

/// Deterministic work in virtual time.
#[derive(Clone, Debug)]
pub enum Workload {
    /// One of [`PATHS`].
    Path(&'static CodePath),
    /// A user's scenario in virtual time, from its launch to its safety check.
    Scenario(Box<Scenario>),
}

/// The result of a workload.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum WorkloadOutcome {
    /// The situation occurred, and the cluster was safe.
    Measured(Costs),
    /// The protocol has no such path.
    Unsupported,
    /// The workload failed for this reason, for example because its situation did not occur.
    Failed(String),
    /// The protocol violated this guarantee.
    Unsafe(String),
}

/// The costs of a workload.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Costs {
    /// The CPU time of the cluster, in nanoseconds.
    pub cpu_ns: u64,
    /// The CPU time of the whole run, with its preparation and its checks.
    pub whole_ns: u64,
    /// The requests that were acknowledged in the measured part.
    #[serde(default)]
    pub commits: u64,
    /// The values of [`metric::WORKLOAD_COUNTS`] by name. Those of the heap are absent if they would vary from run to run.
    pub counts: BTreeMap<String, f64>,
    /// Whether the program has no counting allocator, and therefore no counts of the heap.
    #[serde(default)]
    pub lacks_allocator: bool,
    /// Whether threads of the library outlive the workload.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub starts_threads: bool,
}

impl Workload {
    /// Returns the workloads of all paths.
    pub fn paths() -> impl Iterator<Item = Workload> {
        PATHS.iter().map(Workload::Path)
    }

    /// Returns the name, which is the first part of the workload's rows.
    pub fn name(&self) -> &str {
        match self {
            Workload::Path(path) => path.name,
            Workload::Scenario(scenario) => &scenario.name,
        }
    }

    /// Returns the name of the workload's row for a protocol.
    pub fn row(&self, protocol: &str) -> String {
        format!("{}/{protocol}", self.name())
    }

    /// Runs the workload once under [`PLAIN_SEED`].
    pub fn measure(&self, protocol: &Registration) -> WorkloadOutcome {
        self.measure_under(protocol, PLAIN_SEED)
    }

    /// Runs the workload once on a fresh thread, and checks its situation and its safety. Each seed gives another history.
    pub fn measure_under(&self, protocol: &Registration, seed: u64) -> WorkloadOutcome {
        self.run_within_budget(protocol, seed, if seed == PLAIN_SEED { Check::Whole } else { Check::Brief })
    }

    /// Runs the workload under a seed that the caller also measures. The history is the same, so a path skips its check.
    pub fn repeat_under(&self, protocol: &Registration, seed: u64) -> WorkloadOutcome {
        self.run_within_budget(protocol, seed, Check::Skipped)
    }

    fn run_within_budget(&self, protocol: &Registration, seed: u64, check: Check) -> WorkloadOutcome {
        let budget = matches!(self, Workload::Path(CodePath { sizes: Some(_), .. })).then_some(BUDGET);
        outcome_of(protocol, || self.run(protocol, Manner { seed, check, budget }))
    }

    /// Runs the workload for a tool that watches it. `watch` is called on the workload's thread, and its result is dropped
    /// afterwards. A path skips its safety check, which takes such a tool long, so the caller must also measure the workload
    /// under this seed.
    pub fn run_unchecked<W>(
        &self,
        protocol: &Registration,
        seed: u64,
        watch: impl FnOnce() -> W + Send,
    ) -> WorkloadOutcome {
        outcome_of(protocol, || {
            let _watching = watch();
            self.run(protocol, Manner { seed, check: Check::Skipped, budget: None })
        })
    }

    fn run(&self, protocol: &Registration, manner: Manner) -> Result<Option<Costs>, RunError> {
        match self {
            Workload::Path(path) => measure_path(path, protocol, manner, &mut Details::default()),
            Workload::Scenario(scenario) => measure_scenario(&reseeded(scenario, manner.seed), protocol),
        }
    }
}

/// Runs a scenario as `run` does, under a workload's seed. The counts of the outcome are the exact metrics of its row.
pub fn count_row(scenario: &Scenario, protocol: &Registration, seed: u64) -> WorkloadOutcome {
    outcome_of(protocol, || {
        let job = job_of(protocol, &reseeded(scenario, seed), Limits::default());
        if job.check_support().is_err() || job.refusal().is_some() {
            return Ok(None);
        }
        let row = job.run_on_this_thread(Path::new("."), &Progress::default());
        require_complete(&row)?;
        Ok(Some(Costs { counts: exact_metrics(&row), ..Costs::default() }))
    })
}

fn reseeded(scenario: &Scenario, seed: u64) -> Scenario {
    Scenario { seed: scenario.seed.wrapping_add(seed.wrapping_mul(SEED_STRIDE)), ..scenario.clone() }
}

/// Calls `measure` on a fresh thread, and converts its result or its panic.
fn outcome_of(
    protocol: &Registration,
    measure: impl FnOnce() -> Result<Option<Costs>, RunError> + Send,
) -> WorkloadOutcome {
    if is_server(&*protocol.protocol) || protocol.place.is_some() {
        return WorkloadOutcome::Unsupported;
    }
    isolated(&*protocol.protocol, || {
        let started_ns = clock_ns();
        match catch_unwind(AssertUnwindSafe(measure)) {
            Ok(Ok(Some(costs))) => {
                WorkloadOutcome::Measured(Costs { whole_ns: clock_ns() - started_ns, ..costs })
            }
            Ok(Ok(None) | Err(RunError::Settings(LaunchError::NotSimulated { .. }))) => {
                WorkloadOutcome::Unsupported
            }
            Ok(Err(RunError::Unsafe(violations))) => WorkloadOutcome::Unsafe(violations),
            Ok(Err(error)) => WorkloadOutcome::Failed(error.to_string()),
            Err(panic) if StopReason::of(&*panic).is_some() => resume_unwind(panic),
            Err(panic) => WorkloadOutcome::Failed(panic_message(&*panic)),
        }
    })
}

impl Costs {
    /// Returns whether both runs sent, logged and answered the same, whatever they did on the heap.
    pub fn has_behaviour_of(&self, other: &Costs) -> bool {
        let is_of_heap = |key: &Key| matches!(key.quantity().area, Area::Allocations | Area::Memory);
        let mut others = metric::WORKLOAD_COUNTS.iter().filter(|key| !is_of_heap(key));
        others.all(|key| self.counts.get(key.name()) == other.counts.get(key.name()))
    }
}

impl WorkloadOutcome {
    /// Returns the costs, if there are any.
    pub fn costs(&self) -> Option<&Costs> {
        if let WorkloadOutcome::Measured(costs) = self { Some(costs) } else { None }
    }
}

fn measure_path(
    path: &CodePath,
    protocol: &Registration,
    manner: Manner,
    details: &mut Details,
) -> Result<Option<Costs>, RunError> {
    let Some(mut job) = path.job_for(protocol) else { return Ok(None) };
    job.scenario = reseeded(&job.scenario, manner.seed);
    let (ran, spent) =
        with_meter(false, || within_budget(manner.budget, || play(path, &job, manner, details)));
    match ran {
        // Some paths need a leader, and only a running cluster shows whether it has one.
        Ok(Err(RunError::NoLeader(_))) => Ok(None),
        Ok(ran) => Ok(ran?.map(|times| costs_of(spent, times, &job))),
        Err(exceeded) => {
            details.exceeded = Some(exceeded);
            let Budget { cpu_ns, heap_bytes } = manner.budget.unwrap_or(BUDGET);
            Err(RunError::Failed(match exceeded {
                Exceeded::Time => {
                    format!("it was stopped after {} of CPU time", in_unit(cpu_ns as f64, "ns"))
                }
                Exceeded::Heap => {
                    format!("it was stopped at {} of heap", in_unit(heap_bytes as f64, "bytes"))
                }
            }))
        }
    }
}

/// Plays a path's script. Returns `None` if the situation did not reach its size.
fn play(
    path: &CodePath,
    job: &Job,
    manner: Manner,
    details: &mut Details,
) -> Result<Option<Times>, RunError> {
    let mut script = Script::start(job, path.site, manner.seed != PLAIN_SEED)?;
    script.size = path.size;
    let played = match (path.script)(&mut script) {
        Err(_) if script.misses_size => return Ok(None),
        played => played,
    };
    let times = Times {
        wait_ns: script.mean_wait_ns(),
        catch_up_ns: script.mean_catch_up_ns(),
        detection_ns: script.detection_ns,
    };
    details.traffic = std::mem::take(&mut script.traffic);
    let checked = script.check(manner.check);
    // A violation explains a failure, and so comes first.
    match checked {
        Ok(safety) => require_safe(&safety).and(played)?,
        Err(error) => played.and(Err(error))?,
    }
    Ok(Some(times))
}

fn measure_scenario(scenario: &Scenario, protocol: &Registration) -> Result<Option<Costs>, RunError> {
    let mut job = job_of(protocol, scenario, Limits::default());
    if let Some(percent) = scenario.read_percent {
        let Some(mode) = read_modes(&job.protocol.descriptor()).into_iter().next() else { return Ok(None) };
        job.settings.extend(mode.with_reads(percent));
    }
    if job.refusal().is_some() {
        return Ok(None);
    }
    let (row, spent) = with_meter(true, || job.run_on_this_thread(Path::new("."), &Progress::default()));
    require_complete(&row)?;
    Ok(Some(costs_of(spent, Times::default(), &job)))
}

fn require_complete(row: &ScenarioResult) -> Result<(), RunError> {
    require_safe(&row.safety)?;
    match &row.outcome {
        Outcome::Failed { reason } => Err(RunError::Failed(reason.clone())),
        Outcome::Interrupted => resume_unwind(Box::new(StopReason::Interrupted)),
        Outcome::Completed | Outcome::Unsafe => Ok(()),
    }
}

/// The mean virtual times that a script has taken, as far as it has any.
#[derive(Default)]
struct Times {
    wait_ns: Option<u64>,
    catch_up_ns: Option<u64>,
    detection_ns: Option<u64>,
}

fn costs_of(spent: Spent, times: Times, job: &Job) -> Costs {
    let Spent { cpu_ns, commits, allocations, held_bytes, counters, log_writes } = spent;
    let lacks_allocator = ThreadHeapCounts::now().is_none();
    let counts_heap = !lacks_allocator && !job.protocol.descriptor().particulars.heap_varies;
    let values = [
        (metric::TOTAL_MESSAGES, Some(counters.traffic.iter().map(|sent| sent.messages).sum())),
        (metric::TOTAL_SENT_BYTES, Some(counters.traffic.iter().map(|sent| sent.bytes).sum())),
        (metric::TOTAL_FLUSHES, Some(counters.syncs)),
        (metric::TOTAL_LOG_WRITES, Some(log_writes)),
        (metric::TOTAL_LOGGED_BYTES, Some(counters.log_bytes)),
        (metric::TOTAL_SIGNATURES, Some(counters.signatures)),
        (metric::TOTAL_SIGNATURE_CHECKS, Some(counters.verifications + counters.macs)),
        (metric::TOTAL_ALLOCATIONS, counts_heap.then_some(allocations)),
        (metric::HELD_HEAP_BYTES, counts_heap.then_some(held_bytes)),
        (metric::WAIT_NS_MEAN, times.wait_ns),
        (metric::CATCH_UP_NS_MEAN, times.catch_up_ns),
        (metric::DETECTION_NS, times.detection_ns),
    ];
    let counts = values.into_iter().filter_map(|(key, value)| Some((key.to_string(), value? as f64)));
    Costs {
        cpu_ns,
        whole_ns: cpu_ns,
        commits,
        counts: counts.collect(),
        lacks_allocator,
        starts_threads: false,
    }
}
