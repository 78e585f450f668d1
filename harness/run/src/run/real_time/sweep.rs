//! Closed loops over sizes of the cluster and numbers of clients.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use consensus_bench_data::analysis::{Rounds, scalability};
use consensus_bench_data::results::{Outcome, ScenarioResult};
use consensus_bench_data::scenario::{Scenario, StorageConfig, Sweep};
use consensus_bench_load::interrupt;
use consensus_bench_load::progress::Progress;
use protocol_core::check_size;

use super::super::RunError;
use super::closed::ClosedStage;
use crate::pair::Job;
use crate::place::is_server;
use crate::run::block::{BlockShape, MeasuredRound, launch_serving, measure_closed};
use crate::run::core_use::CoreUse;

/// Commands of the round that shows how fast a combination is, per client and at least.
const PROBE_PER_CLIENT: u64 = 10;
const PROBE_AT_LEAST: u64 = 500;

/// A shared machine's speed changes within seconds. So the rounds of a combination are spread over this many passes through
/// all combinations, where clusters start quickly.
const PASSES: usize = 4;

/// Measures every combination, and fills the result with the cells and the law fitted to them.
pub(crate) fn run(
    job: &Job,
    sweep: &Sweep,
    folder: &Path,
    progress: &Progress,
    result: &mut ScenarioResult,
) -> Result<(), RunError> {
    let pair = &job.pair;
    sweep.replicas.iter().try_for_each(|&replicas| check_size(&pair.protocol.descriptor(), replicas))?;
    // Over slow links or with a log, the round that warms a cluster up takes longer than the rounds that count.
    let is_in_memory =
        pair.scenario.network.delay_ms == 0.0 && pair.scenario.storage == StorageConfig::Memory;
    let is_quick = is_in_memory && job.placement.place.is_none() && !is_server(&*pair.protocol);
    let passes = if is_quick { PASSES.min(sweep.rounds) } else { 1 };
    let (mut measured, mut shapes, mut waited) = (Vec::new(), BTreeMap::new(), Vec::new());
    for pass in 0..passes {
        let rounds = (sweep.rounds + pass) / passes;
        for &replicas in sweep.replicas.iter().take_while(|_| !interrupt::requested()) {
            let scenario = Scenario { replicas, ..pair.scenario.clone() };
            let closed = launch_serving(pair, &scenario, folder)?;
            result.fsync = closed.stage().fsync();
            let before = CoreUse::of(&**closed.stage().cluster());
            for &clients in sweep.clients.iter().take_while(|_| !interrupt::requested()) {
                progress.step(&format!("{replicas} replicas, {clients} clients"));
                // The first pass decides how many commands a round has. In the others, sizing only warms the cluster up.
                let sized = shape_of_round(&closed, clients, sweep)?;
                let shape = *shapes.entry((replicas, clients)).or_insert(sized);
                let block = measure_closed(&closed, BlockShape { rounds, ..shape })?;
                let rounds_per_s = block.rounds.iter().map(MeasuredRound::per_s).collect();
                measured.push(Rounds { replicas, clients, rounds_per_s });
            }
            waited.push(CoreUse::of(&**closed.stage().cluster()).share_waited_since(&before));
            result.safety.include(closed.check()?);
            if let Some(stopped) = closed.stage().replica_stopped() {
                return Err(stopped);
            }
        }
    }
    if interrupt::requested() {
        result.outcome = Outcome::Interrupted;
    }
    if result.safety.violations.is_empty() {
        let (found, metrics) = scalability(&measured, pair.scenario.seed);
        result.scalability = Some(found);
        result.metrics = metrics;
        result.disturbed.extend(CoreUse::disturbance(&waited, &pair.scenario));
    }
    Ok(())
}

/// A round with as many commands as take the sweep's time.
fn shape_of_round(closed: &ClosedStage, clients: usize, sweep: &Sweep) -> Result<BlockShape, RunError> {
    let probe = (clients as u64 * PROBE_PER_CLIENT).max(PROBE_AT_LEAST);
    BlockShape::round(clients, probe).sized_to(closed, Duration::from_secs_f64(sweep.round_s), 2)
}
