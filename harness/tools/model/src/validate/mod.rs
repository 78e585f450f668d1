//! Measures the error of virtual time, by running the same loads in real time and in virtual time with this machine's
//! calibrated costs.

mod loads;
mod real;
mod simulated;
mod text;

use std::path::Path;

use serde::{Deserialize, Serialize};

pub(crate) use loads::loads;
pub use loads::{ValidationLoad, ValidationLoadKind};
pub(crate) use text::markdown;
pub use text::text;

use consensus_bench_data::scenario::StorageConfig;
use consensus_bench_load::interrupt;
use consensus_bench_run::place;
use consensus_bench_run::runner::RunError;
use consensus_bench_run::suite::Registration;

use crate::calibration::{Calibration, is_not_simulated};

/// The amount of real-time measurement in a validation.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct ValidationEffort {
    /// The number of real runs of each load.
    pub blocks: usize,
    /// The length of each run, in seconds.
    pub block_s: f64,
}

/// A quantity that is compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ComparedQuantity {
    /// Commits per second.
    Throughput,
    /// Commits per second of CPU time. For a cluster that is always busy, this is the throughput that it would have if
    /// no other program ran.
    PerCpuSecond,
    /// Median response time.
    P50,
    /// 99th percentile of the response time.
    P99,
    /// The time from the leader's crash until a command sent after the crash is acknowledged.
    Recovery,
}

impl ComparedQuantity {
    /// Returns the name used in tables.
    pub fn name(self) -> &'static str {
        match self {
            ComparedQuantity::Throughput => "throughput",
            ComparedQuantity::PerCpuSecond => "commits/CPU second",
            ComparedQuantity::P50 => "p50",
            ComparedQuantity::P99 => "p99",
            ComparedQuantity::Recovery => "recovery",
        }
    }

    /// Returns the unit of the values.
    pub fn unit(self) -> &'static str {
        match self {
            ComparedQuantity::Throughput | ComparedQuantity::PerCpuSecond => "1/s",
            ComparedQuantity::P50 | ComparedQuantity::P99 | ComparedQuantity::Recovery => "ns",
        }
    }
}

/// One quantity of one load: its real value, its virtual value, and the error of the virtual value.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ValidatedQuantity {
    /// The protocol's name.
    pub protocol: String,
    /// The load's name.
    pub load: String,
    /// The quantity that is compared.
    pub quantity: ComparedQuantity,
    /// Median of the real blocks, in [`ComparedQuantity::unit`].
    pub real: f64,
    /// The lowest and the highest value of the blocks. So few blocks allow no narrower interval.
    pub real_range: (f64, f64),
    /// The value in virtual time.
    pub simulated: f64,
    /// The relative error: simulated ÷ real − 1.
    pub error: f64,
    /// The largest acceptable error, or `None` if there is no limit.
    pub aim: Option<f64>,
    /// The number of real blocks.
    pub blocks: usize,
    /// The number of those blocks that the machine disturbed.
    pub disturbed_blocks: usize,
}

impl ValidatedQuantity {
    /// Returns whether the error is within the aim, or `None` if there is no aim.
    pub(crate) fn is_met(&self) -> Option<bool> {
        self.aim.map(|aim| self.error.abs() <= aim)
    }

    /// Returns the largest relative distance of a real block from the median.
    pub(crate) fn real_spread(&self) -> f64 {
        (self.real - self.real_range.0).max(self.real_range.1 - self.real) / self.real
    }

    /// Returns whether the real blocks vary by more than the aim, and so cannot show whether it is met.
    pub(crate) fn is_blurred(&self) -> bool {
        self.aim.is_some_and(|aim| self.real_spread() > aim)
    }
}

/// The results of a validation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Validation {
    /// The time of the calibration, in seconds since 1970.
    pub calibrated_unix_s: u64,
    /// The disturbances of the calibration, which make its costs unreliable.
    pub calibration_disturbed: Vec<String>,
    /// The number and length of the real runs of each load.
    pub effort: ValidationEffort,
    /// The loads' names and descriptions.
    pub loads: Vec<(String, String)>,
    /// All comparisons, ordered by protocol and then by load.
    pub comparisons: Vec<ValidatedQuantity>,
    /// The protocols and loads that were not compared, with the reasons.
    pub not_compared: Vec<(String, String)>,
}

impl Validation {
    /// Returns the number of aims that are met and the total number of aims, first for all comparisons and then only
    /// for those whose real blocks vary by less than the aim.
    pub(crate) fn met(&self) -> ((usize, usize), (usize, usize)) {
        let count = |rows: &[&ValidatedQuantity]| {
            (rows.iter().filter(|row| row.is_met() == Some(true)).count(), rows.len())
        };
        let aimed: Vec<&ValidatedQuantity> =
            self.comparisons.iter().filter(|row| row.aim.is_some()).collect();
        let sharp: Vec<&ValidatedQuantity> = aimed.iter().copied().filter(|row| !row.is_blurred()).collect();
        (count(&aimed), count(&sharp))
    }
}

/// Compares real and virtual time for each protocol and load. `folder` is for logs, and `step` is called with a
/// description of each step.
///
/// The real blocks of all loads are interleaved, so that a temporary disturbance of the machine affects one block of
/// each load rather than all blocks of one.
pub fn validate(
    protocols: &[Registration],
    loads: &[ValidationLoad],
    calibration: &Calibration,
    effort: ValidationEffort,
    folder: &Path,
    step: impl Fn(&str),
) -> Result<Validation, RunError> {
    let mut validation = Validation {
        calibrated_unix_s: calibration.calibrated_unix_s,
        calibration_disturbed: calibration.disturbances(),
        effort,
        loads: loads.iter().map(|load| (load.name.into(), load.about.into())).collect(),
        comparisons: Vec::new(),
        not_compared: Vec::new(),
    };
    for registration in protocols {
        let name = &registration.name;
        step(name);
        let core = stand_in_library(registration, protocols);
        let suits = |load: &&ValidationLoad| core.is_none() || load.is_for_servers();
        let loads: Vec<&ValidationLoad> = loads.iter().filter(suits).collect();
        if let Err(error) = simulated::check_can_simulate(core.unwrap_or(registration), calibration) {
            if !is_not_simulated(&error) {
                return Err(error);
            }
            validation.not_compared.push((name.clone(), error.to_string()));
            continue;
        }
        let mut blocks: Vec<Vec<real::Block>> = vec![Vec::new(); loads.len()];
        for round in 0..effort.blocks {
            for (load, blocks) in loads.iter().copied().zip(&mut blocks) {
                if interrupt::requested() {
                    break;
                }
                step(&format!("{name}, real, block {} of {}: {}", round + 1, effort.blocks, load.name));
                blocks.push(real::run(registration, core, load, calibration, effort, round, folder)?);
            }
        }
        for (load, blocks) in loads.iter().copied().zip(&blocks) {
            step(&format!("{name}, virtual: {}", load.name));
            for (quantity, value) in simulated::run(registration, core, load, calibration, blocks)? {
                if quantity == ComparedQuantity::P99
                    && load.scenario(registration).storage == StorageConfig::Wal
                {
                    let reason = "virtual time samples only a few dozen measured flushes, too few for a p99";
                    validation.not_compared.push((format!("{name}, {}, p99", load.name), reason.into()));
                    continue;
                }
                match compare(name, load, quantity, value, blocks) {
                    Some(row) => validation.comparisons.push(match core {
                        // A server's difference from its library is not an error of virtual time, so there is no aim.
                        Some(core) => {
                            let protocol = format!("{name}, virtual: {}", core.name);
                            ValidatedQuantity { protocol, aim: None, ..row }
                        }
                        None => row,
                    }),
                    None => validation.not_compared.push((
                        format!("{name}, {}, {}", load.name, quantity.name()),
                        "real time produced no number".into(),
                    )),
                }
            }
        }
    }
    Ok(validation)
}

/// Returns the library that stands in for a server in virtual time: the one with the server's protocol, if it is being
/// validated too.
fn stand_in_library<'a>(one: &Registration, protocols: &'a [Registration]) -> Option<&'a Registration> {
    let core = place::core_of(&*one.protocol)?;
    protocols.iter().find(|other| other.name == core)
}

fn compare(
    protocol: &str,
    load: &ValidationLoad,
    quantity: ComparedQuantity,
    simulated: f64,
    blocks: &[real::Block],
) -> Option<ValidatedQuantity> {
    let of_block = |block: &real::Block| {
        block.values.iter().find(|(known, _)| *known == quantity).map(|&(_, value)| (value, block.disturbed))
    };
    let found: Vec<(f64, bool)> = blocks.iter().filter_map(of_block).collect();
    let mut values: Vec<f64> = found.iter().map(|&(value, _)| value).collect();
    values.sort_by(f64::total_cmp);
    let first = *values.first()?;
    let last = *values.last()?;
    let middle = values.len() / 2;
    let real =
        if values.len() % 2 == 1 { values[middle] } else { (values[middle - 1] + values[middle]) / 2.0 };
    Some(ValidatedQuantity {
        protocol: protocol.into(),
        load: load.name.into(),
        quantity,
        real,
        real_range: (first, last),
        simulated,
        error: simulated / real - 1.0,
        aim: load.aim(quantity),
        blocks: values.len(),
        disturbed_blocks: found.iter().filter(|(_, disturbed)| *disturbed).count(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(real: f64, range: (f64, f64), simulated: f64, aim: Option<f64>) -> ValidatedQuantity {
        ValidatedQuantity {
            protocol: "p".into(),
            load: "l".into(),
            quantity: ComparedQuantity::P50,
            real,
            real_range: range,
            simulated,
            error: simulated / real - 1.0,
            aim,
            blocks: 3,
            disturbed_blocks: 0,
        }
    }

    #[test]
    fn aim_is_checked_against_error_and_block_spread() {
        let met = row(100.0, (98.0, 103.0), 109.0, Some(0.1));
        assert_eq!((met.is_met(), met.is_blurred()), (Some(true), false));
        let missed = row(100.0, (80.0, 103.0), 80.0, Some(0.1));
        assert_eq!((missed.is_met(), missed.is_blurred()), (Some(false), true));
        assert_eq!(row(1.0, (0.0, 9.0), 5.0, None).is_met(), None);
        let validation = Validation {
            calibrated_unix_s: 0,
            calibration_disturbed: Vec::new(),
            effort: ValidationEffort { blocks: 3, block_s: 1.0 },
            loads: Vec::new(),
            comparisons: vec![met, missed, row(1.0, (1.0, 1.0), 5.0, None)],
            not_compared: Vec::new(),
        };
        assert_eq!(validation.met(), ((1, 2), (1, 1)));
    }

    #[test]
    fn the_real_number_is_the_median_of_the_blocks_that_have_one() {
        let block = |value: Option<f64>, disturbed| real::Block {
            values: value.map(|value| (ComparedQuantity::Throughput, value)).into_iter().collect(),
            disturbed,
            flushes: Vec::new(),
            slowness: 1.0,
        };
        let blocks = [block(Some(90.0), true), block(None, true), block(Some(110.0), false)];
        let load = &loads()[0];
        let row = compare("p", load, ComparedQuantity::Throughput, 120.0, &blocks).unwrap();
        assert_eq!(
            (row.real, row.real_range, row.blocks, row.disturbed_blocks),
            (100.0, (90.0, 110.0), 2, 1)
        );
        assert!((row.error - 0.2).abs() < 1e-12);
        assert!(compare("p", load, ComparedQuantity::Recovery, 1.0, &blocks).is_none());
    }
}
