//! A job with one of the benchmark's knobs doubled.

use consensus_bench_data::plan::Work;
use consensus_bench_data::results::Knob;
use consensus_bench_data::scenario::Phase;
use consensus_bench_run::job::Job;

/// The setting that all adapters with a log have for their compaction.
const COMPACTION: &str = "compaction_mib";

/// The job with this knob doubled; none where it does not have the knob.
pub(super) fn doubled(job: &Job, knob: Knob) -> Option<Job> {
    let mut other = job.clone();
    match knob {
        Knob::FaultLength => double_faults(&mut other),
        Knob::Rate => double_rate(&mut other),
        Knob::Timeout if job.pair.scenario.phases.is_empty() && job.episodes().is_empty() => {}
        Knob::Timeout => other.pair.scenario.timeout_ms *= 2.0,
        Knob::Duration => double_duration(&mut other),
        Knob::Compaction => {
            let tunable =
                job.pair.protocol.descriptor().tunables.iter().find(|one| one.name == COMPACTION)?;
            *other.pair.settings.entry(COMPACTION.into()).or_insert(tunable.default) *= 2.0;
        }
        _ => {}
    }
    let is_same = other.pair.scenario == job.pair.scenario && other.pair.settings == job.pair.settings;
    (!is_same || other.work != job.work).then_some(other)
}

fn double_faults(job: &mut Job) {
    if job.work.events().all(|event| event.procedure().is_some()) {
        return;
    }
    job.change_work(|work| {
        if let Work::Events { load, faults, timeline } = work {
            load.for_s *= 2.0;
            // Events of a timeline keep their order and their overlaps.
            for event in faults.iter_mut().chain(timeline) {
                [&mut event.for_s, &mut event.at_s].into_iter().flatten().for_each(|seconds| *seconds *= 2.0);
            }
        }
    });
}

fn double_requests(phase: &mut Phase) {
    phase.requests = phase.requests.map(|requests| 2 * requests);
}

fn double_rate(job: &mut Job) {
    job.change_work(|work| match work {
        Work::Events { load, .. } => load.rate_per_s *= 2.0,
        Work::Throughput(search) => search.start_per_s = search.highest_per_s.min(2.0 * search.start_per_s),
        _ => {}
    });
    for phase in &mut job.pair.scenario.phases {
        phase.rate_per_s *= 2.0;
        phase.ramp.iter_mut().for_each(|ramp| ramp.increment_per_s *= 2.0);
        double_requests(phase);
    }
}

fn double_duration(job: &mut Job) {
    let double = |times: [&mut f64; 2]| times.into_iter().for_each(|seconds| *seconds *= 2.0);
    job.change_work(|work| match work {
        Work::Events { load, .. } => double([&mut load.before_s, &mut load.after_s]),
        Work::Throughput(search) => double([&mut search.probe_s, &mut search.confirm_s]),
        Work::Scalability(sweep) => sweep.round_s *= 2.0,
        Work::Exact(plan) => plan.commits *= 2,
        Work::Load | Work::Latency | Work::Resources | Work::Groups { .. } => {}
    });
    for phase in &mut job.pair.scenario.phases {
        phase.duration_s *= 2.0;
        double_requests(phase);
    }
}
