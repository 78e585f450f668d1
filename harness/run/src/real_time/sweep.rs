//! Runs closed loops for combinations of cluster size and client count.
//!
//! Unless a combination's rounds are spread over several passes, its interval misses noise that lasts for
//! minutes. At low client counts, batching makes throughput grow faster than the Universal Scalability Law
//! allows, which shows as a poor fit.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use consensus_bench_data::analysis::{CellRounds, scalability};
use consensus_bench_data::results::{Outcome, ScenarioResult};
use consensus_bench_data::scenario::{Scenario, StorageConfig, Sweep};
use consensus_bench_load::interrupt;
use consensus_bench_load::progress::Progress;
use protocol_core::check_size;

use super::closed::ClosedStage;
use crate::core_use::CoreUse;
use crate::job::Job;
use crate::place::is_server;
use crate::real_time::block::{BlockShape, MeasuredRound, launch_serving, measure_closed};
use crate::runner::RunError;

/// The commands per client, and the minimum total, of the round that estimates a combination's speed.
const PROBE_COMMANDS_PER_CLIENT: u64 = 10;
const MIN_PROBE_COMMANDS: u64 = 500;
/// The fewest commands per client in a measured round.
const MIN_COMMANDS_PER_CLIENT: u64 = 2;

/// The number of passes through all combinations over which a combination's rounds are spread, if clusters start
/// quickly and each pass gets two rounds. This is done because a shared machine's speed changes within seconds.
const PASSES: usize = 4;

/// Measures every combination, and stores the cells and the scalability law fitted to them in `result`.
pub(crate) fn run(
    job: &Job,
    sweep: &Sweep,
    folder: &Path,
    progress: &Progress,
    row: &mut ScenarioResult,
) -> Result<(), RunError> {
    sweep.replicas.iter().try_for_each(|&replicas| check_size(&job.protocol.descriptor(), replicas))?;
    let passes = passes(job, sweep);
    let mut measured = Vec::new();
    let mut shapes = BTreeMap::new();
    let mut waited = Vec::new();
    for pass in 0..passes {
        let rounds = (sweep.rounds + pass) / passes;
        for &replicas in sweep.replicas.iter().take_while(|_| !interrupt::requested()) {
            let scenario = Scenario { replicas, ..job.scenario.clone() };
            let closed = launch_serving(job, &scenario, folder)?;
            row.fsync = closed.stage().fsync();
            let before = CoreUse::of(&**closed.stage().cluster());
            for &clients in sweep.clients.iter().take_while(|_| !interrupt::requested()) {
                progress.step(&format!("{replicas} replicas, {clients} clients"));
                // The first pass fixes the number of commands per round. In later passes, sizing only warms up the
                // cluster.
                let mut on_error = |_: &RunError| closed.check_after_exit(job, &mut row.safety);
                let sized = shape_of_round(&closed, clients, sweep).inspect_err(&mut on_error)?;
                let shape = *shapes.entry((replicas, clients)).or_insert(sized);
                let block = measure_closed(&closed, BlockShape { rounds, ..shape }).inspect_err(on_error)?;
                let rounds_per_s = block.rounds.iter().map(MeasuredRound::per_s).collect();
                measured.push(CellRounds { replicas, clients, rounds_per_s });
            }
            waited.push(CoreUse::of(&**closed.stage().cluster()).share_waited_since(&before));
            row.safety.include(closed.check()?);
            if let Some(stopped) = closed.stage().replica_stopped() {
                return Err(stopped);
            }
        }
    }
    if interrupt::requested() {
        row.outcome = Outcome::Interrupted;
    }
    if row.safety.violations.is_empty() {
        let (found, metrics) = scalability(&measured, job.scenario.seed);
        row.scalability = Some(found);
        row.metrics = metrics;
        row.disturbed.extend(CoreUse::disturbance(&waited));
    }
    Ok(())
}

/// Returns the number of passes through all combinations.
pub(crate) fn passes(job: &Job, sweep: &Sweep) -> usize {
    // Over slow links or with a log, the warm-up round takes longer than the measured rounds.
    let is_in_memory = job.scenario.network.delay_ms == 0.0 && job.scenario.storage == StorageConfig::Memory;
    let is_quick = is_in_memory && job.scenario.placement.place.is_none() && !is_server(&*job.protocol);
    if is_quick { PASSES.min(sweep.rounds.div_ceil(2)) } else { 1 }
}

/// Returns the seconds of a combination in all passes, if a commit takes `commit_s`.
pub(crate) fn cell_s(job: &Job, sweep: &Sweep, clients: usize, commit_s: f64) -> f64 {
    let round_s = sweep.round_s.max((MIN_COMMANDS_PER_CLIENT * clients as u64) as f64 * commit_s);
    (passes(job, sweep) as u64 * probe_commands(clients)) as f64 * commit_s + sweep.rounds as f64 * round_s
}

fn probe_commands(clients: usize) -> u64 {
    (clients as u64 * PROBE_COMMANDS_PER_CLIENT).max(MIN_PROBE_COMMANDS)
}

/// Returns the shape of a round that takes about the sweep's round time.
fn shape_of_round(closed: &ClosedStage, clients: usize, sweep: &Sweep) -> Result<BlockShape, RunError> {
    let length = Duration::from_secs_f64(sweep.round_s);
    BlockShape::round(clients, probe_commands(clients)).sized_to(closed, length, MIN_COMMANDS_PER_CLIENT)
}
