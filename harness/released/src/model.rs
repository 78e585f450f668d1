//! Models, and their validation.

use std::path::Path;
use std::time::Duration;

use consensus_bench_data::scenario::StorageConfig;
use consensus_bench_model::expectation;
use consensus_bench_model::model::{MeasuredCells, cells};
use consensus_bench_model::validate::{
    self, ComparedQuantity, Validation, ValidationEffort, ValidationLoadKind,
};
use consensus_bench_run::costs::Calibration;
use consensus_bench_run::run::RunError;
use consensus_bench_run::suite::Registration;

use crate::convert;
use crate::results::ScenarioResult;
use crate::scenario::Scenario;

/// One load on one kind of cluster.
#[derive(Clone, Debug)]
pub struct Load {
    /// Name, as given to `--load`.
    pub name: &'static str,
    /// A description of the load.
    pub about: &'static str,
    /// The way in which requests arrive.
    pub kind: ValidationLoadKind,
    /// One-way delay of every link, in milliseconds.
    pub delay_ms: f64,
    /// The storage of the logs.
    pub storage: StorageConfig,
}

crate::mirror! {
    Load, validate::ValidationLoad;
    equal: name, about, kind, delay_ms, storage;
}

impl Load {
    /// Returns the largest acceptable error of a quantity under this load, or `None` if there is no limit. The
    /// throughput of an open loop is not compared, because below saturation it equals the offered rate.
    pub fn aim(&self, quantity: ComparedQuantity) -> Option<f64> {
        validate::ValidationLoad::from(self).aim(quantity)
    }

    /// Returns whether the load is light enough for servers, whose commits take a thousand times as long as those of
    /// libraries.
    pub fn is_for_servers(&self) -> bool {
        validate::ValidationLoad::from(self).is_for_servers()
    }

    /// Returns the median idle time between requests.
    pub fn pause(&self) -> Duration {
        validate::ValidationLoad::from(self).pause()
    }

    /// Returns the load's scenario for a protocol, without phases. It has three replicas, or the nearest size that the
    /// protocol supports.
    pub fn scenario(&self, registration: &Registration) -> Scenario {
        validate::ValidationLoad::from(self).scenario(registration).into()
    }
}

/// Returns all loads.
pub fn loads() -> Vec<Load> {
    convert(validate::loads())
}

/// Compares real and virtual time for each protocol and load. `folder` is for logs, and `step` is called with a
/// description of each step.
///
/// The real blocks of all loads are interleaved, so that a temporary disturbance of the machine affects one block of
/// each load rather than all blocks of one.
pub fn validate(
    protocols: &[Registration],
    loads: &[Load],
    calibration: &Calibration,
    effort: ValidationEffort,
    folder: &Path,
    step: impl Fn(&str),
) -> Result<Validation, RunError> {
    validate::validate(protocols, &convert(loads), calibration, effort, folder, step)
}

/// Compares the stored predictions with `results`, and returns a line for each prediction that was measured.
pub fn against(home: &Path, results: &[ScenarioResult]) -> Vec<String> {
    expectation::against(home, &convert(results))
}

/// Returns the cells of all results of a protocol, grouped by environment in the order of the results.
///
/// Results that did not complete or that violated a guarantee have no numbers and give no cells. Probes and phases in
/// which the generator fell behind are skipped, because they do not measure the cluster. Cells with the same size and
/// load are merged by their geometric mean.
pub fn cells(protocol: &str, results: &[ScenarioResult]) -> Vec<MeasuredCells> {
    cells::cells(protocol, &convert(results))
}
