//! The steps of a bench target, with their durations.

use consensus_bench_run::job::Job;
use consensus_bench_run::job::Limits;
use consensus_bench_run::settle::job_of;

use super::args::BenchArgs;
use super::closed::{MEASUREMENT_TIME, WARM_UP_TIME};
use super::target_scenario::TargetScenario;
use crate::session::Agenda;

/// The time of one of Criterion's benchmarks beside its warm-up and its samples: the launch, the analysis and the plots.
pub(super) const ANALYSIS_S: f64 = 0.4;
/// The least number of runs in which Criterion times a workload.
const MIN_PATH_RUNS: f64 = 18.0;
/// The response times for which a closed loop waits beside its samples: its check, and the least size of its rounds.
const RESPONSES_OF_LOOP: f64 = 100.0;
/// The time in which a protocol's capacity is probed for a rising load.
const CAPACITY_PROBE_S: f64 = 1.0;

/// Adds a step for each benchmark of a scenario that Criterion times, or that is profiled.
pub(super) fn add_timed(agenda: &mut Agenda, scenario: &TargetScenario, args: &BenchArgs) {
    for protocol in scenario.suite.all() {
        for id in scenario.timed_ids(protocol, args) {
            let mut seconds = args.sampling_s(WARM_UP_TIME, MEASUREMENT_TIME) + ANALYSIS_S;
            let job = job_of(protocol, &scenario.scenario, Limits::default());
            if let Some(path) = scenario.timed_path() {
                seconds += MIN_PATH_RUNS * agenda.estimator.path_s(&job);
                if args.wants_growth() {
                    agenda.add_growth(path, protocol);
                }
            } else if !job.scenario.work.is_virtual() {
                let estimator = &mut agenda.estimator;
                seconds += estimator.start_s(&job) + RESPONSES_OF_LOOP * estimator.commit_s(&job, 1);
            }
            agenda.add(id, seconds);
        }
    }
}

/// Adds the steps of those jobs that can run. `is_scaled` says whether their loads are scaled to each protocol.
pub(super) fn add_rows(agenda: &mut Agenda, mut jobs: Vec<(String, Job)>, is_scaled: bool) {
    jobs.retain(|(_, job)| job.check_support().is_ok() && job.refusal().is_none());
    let is_probed = |job: &Job| is_scaled && job.scenario.phases.iter().any(|phase| phase.ramp.is_some());
    agenda.add_jobs(&jobs, |job, _| if is_probed(job) { CAPACITY_PROBE_S } else { 0.0 });
}
