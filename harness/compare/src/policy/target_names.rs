//! Lists the metrics that real runs measure, so that a typo in a threshold rule is found before anything runs.

use std::path::Path;

use consensus_bench_data::metric::{self, Key, Part, Variant};
use consensus_bench_data::scenario::Work;
use consensus_bench_run::job::Job;

use super::{Policy, PolicyError};
use crate::verdict::Tier;

impl Policy {
    /// Refuses thresholds for metrics that these jobs do not measure. Metrics that only some runs have are accepted.
    /// Nothing is checked if a job runs in virtual time, where metric names depend on the topologies.
    /// [`Policy::check_names`] does the full check once there are results.
    pub fn check_targets(&self, path: &Path, jobs: &[Job]) -> Result<(), PolicyError> {
        if jobs.iter().any(|job| job.scenario.work.is_virtual()) {
            return Ok(());
        }
        let of_job = |job: &Job| {
            let row = job.id();
            possible_metrics(job).into_iter().map(move |name| (row.clone(), name))
        };
        let known: Vec<(String, String)> = jobs.iter().flat_map(of_job).collect();
        self.check_names(path, Tier::Targets, known.iter().map(|(row, name)| (row.as_str(), name.as_str())))
    }
}

/// Returns the metrics that a real run may have.
fn possible_metrics(job: &Job) -> Vec<String> {
    let after = |part: Part, keys: &[&Key]| keys.iter().map(|key| key.at(part.clone())).collect::<Vec<_>>();
    let with_extremes =
        |key: &&Key| [Variant::Plain, Variant::Lowest, Variant::Highest].map(|variant| key.with(variant));
    let of_faults: Vec<Key> = metric::FAULTS.iter().flat_map(with_extremes).collect();
    let of_faults: Vec<&Key> = of_faults.iter().collect();
    let own: Vec<Key> = match &job.scenario.work {
        Work::Groups { counts } => {
            counts.iter().flat_map(|&count| after(Part::Groups(count), metric::GROUPS)).collect()
        }
        Work::Events { .. } => job
            .scenario
            .episodes()
            .into_iter()
            .flat_map(|episode| after(Part::Episode(episode.name), &of_faults))
            .collect(),
        Work::Scalability(sweep) => {
            let of_size = |&size: &usize| {
                let of_clients = |&clients| after(Part::Loop { replicas: size, clients }, metric::PHASES);
                let peaks = after(Part::Size(size), metric::SIZES);
                sweep.clients.iter().flat_map(of_clients).chain(peaks).collect::<Vec<_>>()
            };
            sweep.replicas.iter().flat_map(of_size).collect()
        }
        _ => Vec::new(),
    };
    let of_phases = metric::PHASES.iter().copied().cloned().chain(metric::phase_variants());
    of_phases.chain(own).map(|key| key.to_string()).collect()
}
