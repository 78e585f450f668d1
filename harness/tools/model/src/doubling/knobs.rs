//! Doubles one of the benchmark's knobs in a job.

use consensus_bench_data::results::Knob;
use consensus_bench_data::scenario::{Phase, Scenario, Work};
use consensus_bench_data::summary::fixed_commands;
use consensus_bench_run::job::Job;

/// The name of the compaction setting, which all adapters with a log have.
const COMPACTION_SETTING: &str = "compaction_mib";

/// Returns the job with this knob doubled, or `None` if the job does not have the knob.
pub(super) fn with_knob_doubled(job: &Job, knob: Knob) -> Option<Job> {
    let mut scenario = job.scenario.clone();
    let mut settings = job.settings.clone();
    match knob {
        Knob::FaultLength => double_faults(&mut scenario),
        Knob::Rate => double_rate(&mut scenario),
        Knob::Timeout if !has_timeout(&job.scenario.work) => {}
        Knob::Timeout => scenario.timeout_ms *= 2.0,
        Knob::Duration => double_duration(&mut scenario),
        // A long-life run keeps its log in memory and compacts it by taking snapshots.
        Knob::Compaction if matches!(job.scenario.work, Work::LongLife(_)) => {
            let tunables = job.protocol.descriptor().tunables;
            let interval = tunables.iter().find(|one| one.role == protocol_core::Role::SnapshotInterval)?;
            *settings.entry(interval.name.into()).or_insert(interval.default) *= 2.0;
        }
        Knob::Compaction => {
            let tunable =
                job.protocol.descriptor().tunables.iter().find(|one| one.name == COMPACTION_SETTING)?;
            *settings.entry(COMPACTION_SETTING.into()).or_insert(tunable.default) *= 2.0;
        }
    }
    let is_same = scenario == job.scenario && settings == job.settings;
    (!is_same).then(|| Job { settings, ..job.with_scenario(scenario) })
}

/// Returns whether the scenario's timeout applies to any client of this work.
fn has_timeout(work: &Work) -> bool {
    match work {
        Work::Load | Work::Latency | Work::Resources | Work::Throughput(_) => true,
        Work::Scalability(_) | Work::FixedWork(_) | Work::Events { .. } => true,
        Work::Exact(plan) => !plan.rates_per_s.is_empty(),
        Work::Groups { .. } | Work::LongLife(_) | Work::Path => false,
    }
}

/// Returns the phases that the scenario runs.
fn phases_mut(scenario: &mut Scenario) -> &mut [Phase] {
    if scenario.work.needs_phases() { &mut scenario.phases } else { &mut [] }
}

fn double_faults(scenario: &mut Scenario) {
    if scenario.work.events().all(|event| event.procedure().is_some()) {
        return;
    }
    if let Work::Events { load, faults, timeline } = &mut scenario.work {
        load.for_s *= 2.0;
        // Events of a timeline keep their order and their overlaps.
        for event in faults.iter_mut().chain(timeline) {
            [&mut event.for_s, &mut event.at_s].into_iter().flatten().for_each(|seconds| *seconds *= 2.0);
        }
    }
}

fn double_requests(phase: &mut Phase) {
    phase.requests = phase.requests.map(|requests| 2 * requests);
}

fn double_rate(scenario: &mut Scenario) {
    match &mut scenario.work {
        Work::Events { load, .. } => load.rate_per_s *= 2.0,
        Work::Throughput(search) => search.start_per_s = search.highest_per_s.min(2.0 * search.start_per_s),
        Work::Exact(exact) => exact.rates_per_s.iter_mut().for_each(|rate_per_s| *rate_per_s *= 2.0),
        Work::Load
        | Work::Latency
        | Work::Resources
        | Work::Scalability(_)
        | Work::Groups { .. }
        | Work::LongLife(_)
        | Work::FixedWork(_)
        | Work::Path => {}
    }
    for phase in phases_mut(scenario) {
        phase.rate_per_s *= 2.0;
        phase.ramp.iter_mut().for_each(|ramp| ramp.increment_per_s *= 2.0);
        double_requests(phase);
    }
}

fn double_duration(scenario: &mut Scenario) {
    let double = |times: [&mut f64; 2]| times.into_iter().for_each(|seconds| *seconds *= 2.0);
    match &mut scenario.work {
        Work::Events { load, .. } => double([&mut load.before_s, &mut load.after_s]),
        Work::Throughput(search) => double([&mut search.probe_s, &mut search.confirm_s]),
        Work::Scalability(sweep) => sweep.round_s *= 2.0,
        Work::Exact(exact) => exact.commits *= 2,
        Work::FixedWork(work) => {
            (work.commands, work.limit_s) = (Some(2 * fixed_commands(*work)), 2.0 * work.limit_s)
        }
        Work::Load
        | Work::Latency
        | Work::Resources
        | Work::Groups { .. }
        | Work::LongLife(_)
        | Work::Path => {}
    }
    for phase in phases_mut(scenario) {
        phase.duration_s *= 2.0;
        double_requests(phase);
    }
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::scenario::{ExactPlan, KneeSearch, Scenarios, Sweep, disk_faults};
    use consensus_bench_run::job::Limits;
    use consensus_bench_run::settle::job_of;
    use consensus_bench_run::suite::Suite;

    use super::*;

    fn scenario(keys: &str) -> Scenario {
        Scenarios::parse("test", &format!("[[scenario]]\nname = 'one'\n{keys}")).unwrap().all.remove(0)
    }

    #[test]
    fn every_kind_of_work_has_the_knobs_that_it_uses_and_no_others() {
        use Knob::{Duration, FaultLength, Rate, Timeout};
        let phases = scenario("phase = [{ kind = 'steady', duration_s = 1, rate_per_s = 100 }]");
        let crash = scenario(
            "storage = 'wal'\nmeasure = { kind = 'fault_tolerance', fault = [{ kind = 'crash', target = 'leader' }] }",
        );
        let on_disks = Work::apart(crash.work.event_load().unwrap().clone(), disk_faults());
        let cases: [(Work, &[Knob]); 10] = [
            (Work::Load, &[Rate, Timeout, Duration]),
            (Work::Latency, &[Rate, Timeout, Duration]),
            (Work::Resources, &[Rate, Timeout, Duration]),
            (Work::Throughput(KneeSearch::default()), &[Rate, Timeout, Duration]),
            (Work::Scalability(Sweep::default()), &[Timeout, Duration]),
            (Work::Exact(ExactPlan::default()), &[Duration]),
            (
                Work::Exact(ExactPlan { rates_per_s: vec![50.0], ..ExactPlan::default() }),
                &[Rate, Timeout, Duration],
            ),
            (Work::Groups { counts: vec![2] }, &[]),
            (crash.work, &[FaultLength, Rate, Timeout, Duration]),
            (on_disks, &[FaultLength, Rate, Timeout, Duration]),
        ];
        for (work, expected) in cases {
            let mut job = job_of(Suite::default().get("reference").unwrap(), &phases, Limits::default());
            job = job.with_scenario(Scenario { work, ..job.scenario.clone() });
            let knobs = Knob::ALL.into_iter().filter(|&knob| with_knob_doubled(&job, knob).is_some());
            assert_eq!(knobs.collect::<Vec<_>>(), expected, "{:?}", job.scenario.work);
        }
    }
}
