//! The steps of `profile`, with their durations.

use consensus_bench_data::scenario::Work;
use consensus_bench_load::progress::Step;
use consensus_bench_run::duration::Estimator;
use consensus_bench_run::job::Job;
use consensus_bench_run::workloads::{CodePath, PATHS, protocol_of};

use super::MakeProfile;
use crate::is_simulated;

/// The time of a profile in real time beside its samples: the warm-up, the symbols, the causes and the sensitivity.
const AROUND_REAL_S: f64 = 5.0;
/// The response times that its rounds wait for beside that.
const RESPONSES_AROUND_REAL: f64 = 100.0;
/// The time of a profile in virtual time beside its samples.
const AROUND_SIMULATED_S: f64 = 0.6;
/// The further runs that time a scenario and count its events. A short workload also needs them for enough samples.
const SCENARIO_RUNS: f64 = 4.0;
const WORKLOAD_RUNS: f64 = 35.0;

impl MakeProfile {
    /// Returns the steps in their order. Growth comes first in virtual time, because it may rule out a profile.
    pub(super) fn steps(&self, jobs: &[Job]) -> Vec<Step> {
        let mut estimator = Estimator::default();
        let sampled_s = self.duration.as_secs_f64() / jobs.len() as f64;
        let mut profile = |job: &Job| match is_simulated(job) {
            true => {
                let runs = if job.scenario.work == Work::Path { WORKLOAD_RUNS } else { SCENARIO_RUNS };
                sampled_s + AROUND_SIMULATED_S + runs * estimator.job_s(job)
            }
            false => {
                let waiting_s = RESPONSES_AROUND_REAL * estimator.commit_s(job, 1);
                sampled_s + AROUND_REAL_S + estimator.start_s(job) + waiting_s
            }
        };
        let profiles: Vec<_> = jobs.iter().map(|job| Step::new(profile_step(job), profile(job))).collect();
        let growth = self.growing_paths(jobs).into_iter().filter(|_| !self.allocations);
        let growth = growth.map(|path| Step::new(growth_step(path), estimator.growth_s(&jobs[0]))).collect();
        if jobs.iter().all(is_simulated) { [growth, profiles] } else { [profiles, growth] }.concat()
    }

    /// Returns the workloads whose growth is measured: those of the jobs, or with `--growth` all that their protocol has.
    pub(super) fn growing_paths(&self, jobs: &[Job]) -> Vec<&'static CodePath> {
        let protocol = protocol_of(&jobs[0]);
        let is_profiled =
            |name| jobs.iter().any(|job| job.scenario.work == Work::Path && job.scenario.name == name);
        let grows = |path: &&CodePath| !path.at_each_size().is_empty() && path.is_taken_by(&protocol);
        PATHS.iter().filter(|path| self.growth || is_profiled(path.name)).filter(grows).collect()
    }
}

pub(super) fn profile_step(job: &Job) -> String {
    format!("profile of {}", job.id())
}

pub(super) fn growth_step(path: &CodePath) -> String {
    format!("growth of {}", path.name)
}
