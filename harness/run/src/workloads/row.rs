//! Runs a path like any scenario, so that `run`, baselines and the history take its name.

use consensus_bench_data::metric::TOTAL_CPU_NS;
use consensus_bench_data::metric::WORKLOAD_COUNTS;
use consensus_bench_data::results::{Metric, ScenarioResult};
use consensus_bench_data::scenario::{Scenario, StorageConfig, Work};

use super::{Check, CodePath, PLAIN_SEED, Workload, WorkloadOutcome};
use crate::job::Job;
use crate::runner::RunError;
use crate::suite::Registration;

const NO_SUCH_PATH: &str = "the protocol has no such path";

impl CodePath {
    /// Returns the path as a scenario. Of that scenario, only the seed may be changed.
    pub fn scenario(&self) -> Scenario {
        Scenario {
            about: self.about.into(),
            replicas: self.replicas,
            payload_bytes: self.payload_bytes,
            storage: StorageConfig::Wal,
            seed: PLAIN_SEED,
            work: Work::Path,
            ..Scenario::named(self.name)
        }
    }
}

impl Job {
    /// Returns the reason why the job's path can't run, or `None` if it can.
    pub(crate) fn path_refusal(&self) -> Option<&'static str> {
        (self.measure_path() == WorkloadOutcome::Unsupported).then_some(NO_SUCH_PATH)
    }

    /// Adds the costs of the job's path to its row. The check for a refusal has been the warm-up.
    pub(crate) fn run_path(&self, row: &mut ScenarioResult) -> Result<(), RunError> {
        match self.measure_path() {
            WorkloadOutcome::Measured(costs) => {
                // The time of this thread has none of a replica program's work.
                if !self.protocol.is_program() {
                    row.metrics.push(Metric::measured(TOTAL_CPU_NS, costs.cpu_ns as f64, None, 1));
                }
                row.metrics.extend(
                    WORKLOAD_COUNTS
                        .iter()
                        .filter_map(|key| Some(Metric::exact(key, *costs.counts.get(key.name())?))),
                );
            }
            WorkloadOutcome::Unsafe(violations) => row.safety.violations.push(violations),
            WorkloadOutcome::Failed(reason) => return Err(RunError::Failed(reason)),
            WorkloadOutcome::Unsupported => return Err(RunError::Failed(NO_SUCH_PATH.into())),
        }
        row.safety.checked = true;
        Ok(())
    }

    fn measure_path(&self) -> WorkloadOutcome {
        let path = CodePath::named(&self.scenario.name).map(Workload::Path);
        path.map_or(WorkloadOutcome::Unsupported, |path| {
            path.run_within_budget(&protocol_of(self), self.scenario.seed, Check::Whole)
        })
    }
}

/// Returns a job's protocol with the job's settings.
pub fn protocol_of(job: &Job) -> Registration {
    Registration {
        name: job.name.clone(),
        protocol: job.protocol.clone(),
        settings: job.settings.clone(),
        place: job.scenario.placement.place,
        microbenchmarks: Vec::new(),
    }
}
