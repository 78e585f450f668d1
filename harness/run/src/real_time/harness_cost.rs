//! Measures the CPU time per commit that the harness's clients and driver add to every library in this process. It is
//! the CPU time of a saturated reference protocol minus its planted work.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use consensus_bench_data::metric;
use consensus_bench_data::results::{Metric, ScenarioResult};
use consensus_bench_data::scenario::{Scenario, StorageConfig};
use consensus_bench_load::reference::{REFERENCE, Reference, WORK};
use consensus_bench_owned::Temporary;

use crate::job::Job;
use crate::real_time::block::measure_open;
use crate::runner::RunError;

/// The planted work per command. With less, the generator could not saturate the reference protocol, whose time would
/// then go into wake-ups.
const WORK_US: f64 = 2.0;
/// The maximum payload size. Larger commands would fill the memory at this rate.
const MAX_PAYLOAD_BYTES: usize = 1_024;
const WARM_UP: Duration = Duration::from_millis(20);
const DURATION: Duration = Duration::from_millis(150);

/// Adds the metric if the result has the saturated CPU time of a library without a log.
pub(super) fn measure(job: &Job, folder: &Path, row: &mut ScenarioResult) -> Result<(), RunError> {
    let own = &job.scenario;
    if !job.is_in_this_process()
        || own.storage != StorageConfig::Memory
        || row.metric(metric::SATURATED_CPU_NS_PER_COMMIT).is_none()
    {
        return Ok(());
    }
    let job = Job {
        name: REFERENCE.into(),
        protocol: Arc::new(Reference),
        scenario: Scenario {
            replicas: 1,
            payload_bytes: own.payload_bytes.min(MAX_PAYLOAD_BYTES),
            ..Scenario::named("harness")
        },
        settings: [(WORK.name.into(), WORK_US)].into(),
        limits: job.limits,
        variant: Vec::new(),
        may_spin: false,
    };
    let scratch = Temporary::folder_in(folder).map_err(|source| RunError::Io {
        what: "folder for logs in",
        path: folder.into(),
        source,
    })?;
    let measured = measure_open(&job, 1e6 / WORK_US, WARM_UP, DURATION, scratch.path())?;
    let beyond_work =
        measured.metric(metric::CPU_NS_PER_COMMIT).map(|cpu| (cpu.value - 1e3 * WORK_US).max(0.0));
    row.metrics
        .extend(beyond_work.map(|ns| Metric::measured(metric::HARNESS_CPU_NS_PER_COMMIT, ns, None, 1)));
    Ok(())
}
