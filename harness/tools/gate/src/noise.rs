//! The file in which `calibrate noise` stores how a machine's noise affects paired verdicts. The gate quotes it
//! beside a regression, which blocks in any case.

mod error_rates;

use std::collections::BTreeMap;
use std::path::Path;

use consensus_bench_data::files::{Document, FileError, write_atomically};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use thiserror::Error;

pub(crate) use self::error_rates::RecordedSides;
use consensus_bench_compare::policy::PairedPolicy;

/// The file's name in the folder of a machine's baselines.
pub(crate) const NOISE_FILE: &str = "noise.json";
/// Version of the schema of [`Noise`].
pub(crate) const NOISE_SCHEMA_VERSION: u32 = 2;
const DOCUMENT: Document = Document { what: "noise of a machine", version: NOISE_SCHEMA_VERSION };

/// The noise of one machine.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Noise {
    /// The `NOISE_SCHEMA_VERSION` of the program that wrote the file.
    pub schema_version: u32,
    /// The fingerprint of the machine.
    pub fingerprint: String,
    /// The time of the measurement, in seconds since 1970.
    pub measured_unix_s: u64,
    /// CPU time of a block, in milliseconds.
    pub block_ms: f64,
    /// The number of pairs in a window's screening stage.
    pub screen_pairs: usize,
    /// The number of pairs in a window's confirmation stage.
    pub confirm_pairs: usize,
    /// The significance level of one window.
    pub significance: f64,
    /// The noise by row (`commit/raft-rs`) and metric.
    pub benches: BTreeMap<String, BTreeMap<String, BenchNoise>>,
}

/// The noise of one metric of one benchmark.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct BenchNoise {
    /// Tolerated relative change.
    pub tolerance: f64,
    /// Rounds of processes that were recorded.
    pub rounds: usize,
    /// The number of windows (simulated comparisons) that were resampled from the rounds.
    pub windows: usize,
    /// The number of windows in which a program was judged worse or better than its own copy.
    pub false_alarms: usize,
    /// The relative change that a window detects in 80 of 100 cases, as the median over all windows.
    pub detectable: f64,
    /// The injected slow-downs.
    pub effects: Vec<DetectedEffect>,
}

/// An injected slow-down.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct DetectedEffect {
    /// The requested relative slow-down of the CPU time per commit.
    pub asked: f64,
    /// The measured change of this metric over all rounds.
    pub measured: f64,
    /// The fraction of windows that reported a regression.
    pub detected: f64,
}

/// The reason why a machine's noise is not known.
#[derive(Debug, Error)]
#[allow(missing_docs)]
pub enum NoiseError {
    /// The file is missing or unusable.
    #[error(transparent)]
    File(#[from] FileError),
    /// The file was measured on another machine.
    #[error(
        "{path}: measured on another machine ({measured_on}, this one is {here}): `cargo consensus-bench calibrate noise` measures this one"
    )]
    OtherMachine { path: String, measured_on: String, here: String },
}

impl Noise {
    /// Reads the noise of this machine. Returns `None` if it was not measured.
    pub fn read(path: &Path, fingerprint: &str) -> Result<Option<Noise>, NoiseError> {
        let noise: Noise = match DOCUMENT.read(path) {
            Err(FileError::Missing { .. }) => return Ok(None),
            noise => noise?,
        };
        if noise.fingerprint != fingerprint {
            let path = path.display().to_string();
            let measured_on = noise.fingerprint;
            let here = fingerprint.to_string();
            return Err(NoiseError::OtherMachine { path, measured_on, here });
        }
        Ok(Some(noise))
    }

    /// Parses the text of a noise file; `path` names it in errors.
    pub fn parse(path: &Path, text: &[u8]) -> Result<Noise, FileError> {
        DOCUMENT.parse(path, text)
    }

    /// Writes the file atomically.
    pub fn write(&self, path: &Path) -> Result<(), FileError> {
        let text = serde_json::to_string_pretty(self)
            .map_err(|error| FileError::NotJson { path: path.into(), reason: error.to_string() })?;
        write_atomically(path, (text + "\n").as_bytes())
    }

    /// Returns whether the noise was measured under rules that match the policy. Otherwise its false alarm rate does
    /// not apply.
    pub(crate) fn is_of(&self, policy: &PairedPolicy) -> bool {
        self.block_ms == policy.block_ms
            && self.screen_pairs == policy.screen_pairs
            && self.confirm_pairs == policy.confirm_pairs
            && self.significance >= policy.significance
    }

    /// Returns the noise of a row's metric.
    pub fn of(&self, row: &str, metric: &str) -> Option<&BenchNoise> {
        self.benches.get(row)?.get(metric)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use consensus_bench_compare::policy::Policy;

    #[test]
    fn noise_counts_only_for_the_rules_that_it_was_measured_with() {
        let policy = Policy::shipped().unwrap().paired;
        let noise = Noise {
            schema_version: NOISE_SCHEMA_VERSION,
            fingerprint: "0f3a9c21d4e7".into(),
            measured_unix_s: 0,
            block_ms: policy.block_ms,
            screen_pairs: policy.screen_pairs,
            confirm_pairs: policy.confirm_pairs,
            significance: policy.significance,
            benches: BTreeMap::new(),
        };
        assert!(noise.is_of(&policy));
        // No false alarm at a looser significance level implies none at a stricter one.
        assert!(noise.is_of(&PairedPolicy { significance: 0.5 * policy.significance, ..policy.clone() }));
        assert!(!noise.is_of(&PairedPolicy { significance: 2.0 * policy.significance, ..policy.clone() }));
        assert!(!noise.is_of(&PairedPolicy { confirm_pairs: policy.confirm_pairs + 1, ..policy.clone() }));
        assert!(!noise.is_of(&PairedPolicy { block_ms: 2.0 * policy.block_ms, ..policy }));
    }
}
