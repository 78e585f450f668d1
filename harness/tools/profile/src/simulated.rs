//! Profiles the benchmarks that run in virtual time: workloads, other scenarios and the long life. Their replicas never
//! wait, so a timer on the wall clock can sample them, many times as often as one on CPU time.

use std::time::{Duration, Instant};

use consensus_bench_data::scenario::{Lifespan, Work};
use consensus_bench_load::interrupt;
use consensus_bench_run::block::require_safe;
use consensus_bench_run::isolated;
use consensus_bench_run::job::Job;
use consensus_bench_run::life::simulated_life;
use consensus_bench_run::resources::keep_free_pages;
use consensus_bench_run::runner::RunError;
use consensus_bench_run::suite::Registration;
use consensus_bench_run::workloads::{CodePath, Costs, PLAIN_SEED, Workload, WorkloadOutcome, protocol_of};
use protocol_core::patient;

use crate::sampling::{ShortLived, samples_taken, tick_this_thread};
use crate::{Causes, LoadRecord, LocatableSamples, ProfileError, Sampling, SeenCauses, ValueWithInterval};

/// A profile is extended until it has this many samples, or has taken `LONGEST_EXTENSION` more on an idle machine.
const WANTED_SAMPLES: f64 = 600.0;
const LONGEST_EXTENSION: Duration = Duration::from_secs(15);
/// The CPU time for which a workload is timed without the sampler, after its first run.
const TIMED_NS: u64 = 50_000_000;
/// A workload with fewer commits, such as a catch-up, does not work for them, and so has no cost per commit.
const MIN_COMMITS: u64 = 32;

/// The condition for ending the repetitions of a workload.
#[derive(Clone, Copy)]
pub(crate) struct Enough {
    /// The wanted samples of measured work.
    pub(crate) samples: f64,
    pub(crate) shortest: Duration,
    pub(crate) longest: Duration,
}

/// The events that the repetitions of a workload have caused.
pub(crate) struct SampledEvents {
    pub(crate) seen: Vec<SeenCauses>,
    pub(crate) short_lived: ShortLived,
    pub(crate) commits: u64,
}

/// Returns whether a job's replicas run in virtual time.
pub fn is_simulated(job: &Job) -> bool {
    job.scenario.work.is_virtual() || job.has_simulated_life()
}

/// Samples a simulated job for about `time`. A long life runs once, however long it takes.
pub(crate) fn sample(job: &Job, time: Duration) -> Result<(LocatableSamples, LoadRecord), ProfileError> {
    if let Work::LongLife(span) = job.scenario.work {
        return sample_life(job, span);
    }
    let workload = workload_of(job);
    let protocol = protocol_of(job);
    keep_free_pages();
    let mut fastest = costs_of(workload.measure(&protocol))?;
    for _ in 0..TIMED_NS / fastest.whole_ns.max(1) {
        fastest.cpu_ns = fastest.cpu_ns.min(costs_of(workload.measure(&protocol))?.cpu_ns);
    }
    let longest = time + patient(LONGEST_EXTENSION);
    let enough = Enough { samples: WANTED_SAMPLES, shortest: time, longest };
    let (sampled, runs) = sample_workload(&workload, &protocol, enough)?;
    let cpu_ns = (fastest.commits >= MIN_COMMITS).then(|| fastest.cpu_ns as f64 / fastest.commits as f64);
    Ok((sampled, record_of(runs * fastest.commits, cpu_ns)))
}

fn workload_of(job: &Job) -> Workload {
    let path = CodePath::named(&job.scenario.name).filter(|_| job.scenario.work == Work::Path);
    path.map_or_else(|| Workload::Scenario(job.scenario.clone().into()), Workload::Path)
}

/// Samples the allocations and other events of a job. Returns `None` if its work is not for commits.
pub(crate) fn causes(job: &Job, record: &LoadRecord) -> Option<SampledEvents> {
    if !job.scenario.work.is_virtual() || record.cpu_ns_per_commit.is_none() {
        return None;
    }
    sample_events(&workload_of(job), &protocol_of(job), Duration::from_nanos(TIMED_NS))
}

/// Repeats a workload for `time`, and samples its counted events.
pub(crate) fn sample_events(
    workload: &Workload,
    protocol: &Registration,
    time: Duration,
) -> Option<SampledEvents> {
    let causes = Causes::start_for_measured_parts()?;
    let started = Instant::now();
    let mut commits = 0;
    while let WorkloadOutcome::Measured(costs) = workload.run_unchecked(protocol, PLAIN_SEED, || ()) {
        commits += costs.commits;
        if started.elapsed() >= time {
            break;
        }
    }
    let (seen, short_lived) = causes.stop_with_frees();
    Some(SampledEvents { seen, short_lived, commits })
}

/// Repeats a workload without its check, and returns the samples and the number of runs.
pub(crate) fn sample_workload(
    workload: &Workload,
    protocol: &Registration,
    enough: Enough,
) -> Result<(LocatableSamples, u64), ProfileError> {
    let sampling = Sampling::start_for_threads()?;
    let started = Instant::now();
    let earlier_samples = samples_taken();
    let mut runs = 0;
    loop {
        costs_of(workload.run_unchecked(protocol, PLAIN_SEED, tick_this_thread))?;
        let samples = (samples_taken() - earlier_samples) as f64;
        runs += 1;
        let length = if samples < enough.samples { enough.longest } else { enough.shortest };
        if started.elapsed() >= length || interrupt::requested() {
            return Ok((sampling.stop_with_details()?, runs));
        }
    }
}

fn sample_life(job: &Job, span: Lifespan) -> Result<(LocatableSamples, LoadRecord), ProfileError> {
    let sampling = Sampling::start_for_threads()?;
    let life = isolated(&*job.protocol, || {
        let _ticking = tick_this_thread();
        simulated_life(job, span, &mut |_| ())
    })?;
    require_safe(&life.safety)?;
    let cpu_ns = life.slices_ns.iter().sum::<f64>() / life.commands().max(1) as f64;
    Ok((sampling.stop_with_details()?, record_of(life.commands(), Some(cpu_ns))))
}

fn costs_of(outcome: WorkloadOutcome) -> Result<Costs, RunError> {
    match outcome {
        WorkloadOutcome::Measured(costs) => Ok(costs),
        WorkloadOutcome::Unsafe(violations) => Err(RunError::Unsafe(violations)),
        WorkloadOutcome::Failed(reason) => Err(RunError::Failed(reason)),
        WorkloadOutcome::Unsupported => Err(RunError::Failed("the protocol has no such benchmark".into())),
    }
}

fn record_of(commits: u64, cpu_ns_per_commit: Option<f64>) -> LoadRecord {
    let cpu_ns_per_commit = cpu_ns_per_commit.map(ValueWithInterval::exactly);
    LoadRecord { commits, cpu_ns_per_commit, waits: None, runtime: None, disturbed: Vec::new() }
}
