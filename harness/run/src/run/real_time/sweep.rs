//! Closed loops over sizes of the cluster and numbers of clients.

use std::path::Path;
use std::time::Duration;

use consensus_bench_data::analysis::{Rounds, scalability};
use consensus_bench_data::results::{Outcome, ScenarioResult};
use consensus_bench_data::scenario::{Scenario, Sweep};
use consensus_bench_load::interrupt;
use consensus_bench_load::progress::Progress;
use protocol_core::check_size;

use super::super::{Pair, RunError};
use super::closed::ClosedStage;
use crate::run::block::{BlockShape, MeasuredRound, launch_serving, measure_closed};

/// Commands of the round that shows how fast a combination is, per client and at least.
const PROBE_PER_CLIENT: u64 = 10;
const PROBE_AT_LEAST: u64 = 500;

/// Measures every combination, and fills the result with the cells and the law fitted to them.
pub(crate) fn run(
    pair: &Pair,
    sweep: &Sweep,
    folder: &Path,
    progress: &Progress,
    result: &mut ScenarioResult,
) -> Result<(), RunError> {
    let mut measured = Vec::new();
    for &replicas in &sweep.replicas {
        check_size(&pair.protocol.descriptor(), replicas)?;
        let scenario = Scenario { replicas, ..pair.scenario.clone() };
        let closed = launch_serving(pair, &scenario, folder)?;
        result.fsync = closed.stage().fsync();
        for &clients in &sweep.clients {
            if interrupt::requested() {
                result.outcome = Outcome::Interrupted;
                break;
            }
            progress.step(&format!("{replicas} replicas, {clients} clients"));
            let rounds_per_s = rounds(&closed, clients, sweep)?;
            measured.push(Rounds { replicas, clients, rounds_per_s });
        }
        result.safety.include(closed.check()?);
        if let Some(stopped) = closed.stage().replica_stopped() {
            return Err(stopped);
        }
    }
    if result.safety.violations.is_empty() {
        let (found, metrics) = scalability(&measured, pair.scenario.seed);
        result.scalability = Some(found);
        result.metrics = metrics;
    }
    Ok(())
}

/// Commits per second of each round, all of the same number of commands.
fn rounds(closed: &ClosedStage, clients: usize, sweep: &Sweep) -> Result<Vec<f64>, RunError> {
    let probe = (clients as u64 * PROBE_PER_CLIENT).max(PROBE_AT_LEAST);
    let shape =
        BlockShape::round(clients, probe).sized_to(closed, Duration::from_secs_f64(sweep.round_s), 2)?;
    let block = measure_closed(closed, BlockShape { rounds: sweep.rounds, ..shape })?;
    Ok(block.rounds.iter().map(MeasuredRound::per_s).collect())
}
