//! The known answers for resident memory. One amount is planted before and after a larger one, because memory that an
//! earlier row has freed must neither count for a row nor hide its own.

use std::collections::BTreeMap;

use consensus_bench_data::metric;
use consensus_bench_data::scenario::Scenarios;
use consensus_bench_data::summary::MEMORY_COMMANDS;
use consensus_bench_load::reference::{KEPT, KEPT_COMMANDS, REFERENCE};

use super::{AccuracyError, Experiment, KnownAnswer, LOOSE_TOLERANCE};

/// The error that is tolerated for a small amount. It covers the driver, the clients and the stacks of their threads.
const TOLERATED_BYTES: f64 = 2e6;
/// The factor by which the larger amount exceeds the planted one.
const LARGER_FACTOR: f64 = 4.0;
/// The most that the reference protocol retains for a command.
const MAX_KEPT_BYTES: f64 = 65_536.0;
/// The duration of each phase. The memory is measured after them, on another cluster.
const PHASE_S: f64 = 0.5;

/// Returns the experiments for `kept_bytes` per command, in the order in which they run.
pub(super) fn experiments(scenarios: &Scenarios, kept_bytes: f64) -> Result<[Experiment; 3], AccuracyError> {
    let larger = (LARGER_FACTOR * kept_bytes).min(MAX_KEPT_BYTES);
    Ok([
        experiment(scenarios, "resident memory", kept_bytes)?,
        experiment(scenarios, "resident memory, a larger row", larger)?,
        experiment(scenarios, "resident memory, after that row", kept_bytes)?,
    ])
}

fn experiment(
    scenarios: &Scenarios,
    quantity: &'static str,
    kept_bytes: f64,
) -> Result<Experiment, AccuracyError> {
    let mut scenario = scenarios.take("resources")?;
    scenario.replicas = 1;
    scenario.phases.iter_mut().for_each(|phase| phase.duration_s = PHASE_S);
    let bytes = kept_bytes * MEMORY_COMMANDS as f64;
    let truth = Some((bytes, LOOSE_TOLERANCE.max(TOLERATED_BYTES / bytes)));
    let answers = vec![KnownAnswer { quantity, metric: metric::RSS_BYTES_ADDED, truth }];
    let experiment = Experiment { protocol: REFERENCE, settings: BTreeMap::new(), scenario, answers };
    Ok(experiment.with_setting(KEPT, kept_bytes).with_setting(KEPT_COMMANDS, MEMORY_COMMANDS as f64))
}
