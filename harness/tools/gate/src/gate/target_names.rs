//! Lists the metrics that real runs measure, so that a typo in a threshold rule is found before anything runs.

use std::path::Path;

use consensus_bench_data::inner::ToInner;
use consensus_bench_data::metric::{Key, Part};
use consensus_bench_data::plan::Work;
use consensus_bench_data::results::{KnownMetric, OF_FAULTS, OF_GROUPS, OF_PHASES, OF_SIZES};
use consensus_bench_run::job::Job;

use crate::policy::{Policy, PolicyError};
use crate::report::Tier;

impl Policy {
    /// Refuses thresholds for metrics that these jobs do not measure. Metrics that only some runs have are accepted.
    /// Nothing is checked if a job runs in virtual time, where metric names depend on the topologies.
    /// [`Policy::check_names`] does the full check once there are results.
    pub fn check_targets(&self, path: &Path, jobs: &[impl ToInner<Job>]) -> Result<(), PolicyError> {
        let jobs = Vec::from_iter(jobs.iter().map(ToInner::to_inner));
        if jobs.iter().any(|job| job.plan.work.is_virtual()) {
            return Ok(());
        }
        let of_job = |job: &Job| {
            let row = job.id();
            possible_metrics(job).into_iter().map(move |name| (row.clone(), name))
        };
        let known: Vec<(String, String)> = jobs.iter().flat_map(|job| of_job(job)).collect();
        self.check_names(path, Tier::Targets, known.iter().map(|(row, name)| (row.as_str(), name.as_str())))
    }
}

/// Returns the metrics that a real run may have.
fn possible_metrics(job: &Job) -> Vec<String> {
    let after = |part: Part, metrics: &[KnownMetric]| {
        metrics.iter().map(|metric| Key::of(metric.name).at(part.clone()).name()).collect::<Vec<_>>()
    };
    let own: Vec<String> = match &job.plan.work {
        Work::Groups { counts } => {
            counts.iter().flat_map(|&count| after(Part::Groups(count), OF_GROUPS)).collect()
        }
        Work::Events { .. } => job
            .plan
            .episodes()
            .into_iter()
            .flat_map(|episode| after(Part::Episode(episode.name), OF_FAULTS))
            .collect(),
        Work::Scalability(sweep) => {
            let of_size = |&size: &usize| {
                let of_clients =
                    |&clients| Part::Loop { replicas: size, clients }.name_of("throughput_per_s");
                let peaks = after(Part::Size(size), OF_SIZES);
                sweep.clients.iter().map(of_clients).chain(peaks).collect::<Vec<_>>()
            };
            sweep.replicas.iter().flat_map(of_size).collect()
        }
        _ => Vec::new(),
    };
    OF_PHASES.iter().map(|metric| metric.name.to_string()).chain(own).collect()
}
