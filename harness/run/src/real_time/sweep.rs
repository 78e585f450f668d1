//! Runs closed loops for combinations of cluster size and client count.
//!
//! Unless a combination's rounds are spread over several passes, its interval misses noise that lasts for
//! minutes. At low client counts, batching makes throughput grow faster than the Universal Scalability Law
//! allows, which shows as a poor fit.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use consensus_bench_data::analysis::{CellRounds, scalability};
use consensus_bench_data::metric::{self, Part};
use consensus_bench_data::results::{Metric, Outcome, Scalability, ScenarioResult};
use consensus_bench_data::scenario::{Scenario, StorageConfig, Sweep};
use consensus_bench_load::interrupt;
use consensus_bench_load::ledger::Tally;
use consensus_bench_load::progress::Progress;
use hdrhistogram::Histogram;
use protocol_core::check_size;

use super::closed::ClosedStage;
use crate::core_use::CoreUse;
use crate::job::Job;
use crate::place::is_server;
use crate::real_time::block::{BlockShape, ClosedBlock, launch_serving, request_metrics};
use crate::runner::RunError;

/// The commands per client, and the minimum total, of the round that estimates a combination's speed.
const PROBE_COMMANDS_PER_CLIENT: u64 = 10;
const MIN_PROBE_COMMANDS: u64 = 500;
/// The time after which a slow system need not reach that minimum.
const PROBE_S: f64 = 5.0;
/// The fewest commands per client in a measured round.
const MIN_COMMANDS_PER_CLIENT: u64 = 2;
/// The commands per client before and after the rounds of a pass, while the clients start and their last requests end.
const UNMEASURED_COMMANDS_PER_CLIENT: u64 = 3;
/// All rounds together last this multiple of the probe's tail, so that they have enough of the slow answers.
const MEASURED_TAILS: u32 = 32;
/// The length up to which a round grows for that.
const LONGEST_ROUND: Duration = Duration::from_secs(5);

/// The number of passes through all combinations over which a combination's rounds are spread, if clusters start
/// quickly and each pass gets two rounds. This is done because a shared machine's speed changes within seconds.
const PASSES: usize = 4;

/// The measurements of one combination in all passes so far.
struct Combination {
    /// The shape of the first pass, which later ones keep.
    shape: BlockShape,
    requests: Tally<Histogram<u64>>,
    /// The rate that follows from the clients' waits, if a pass was too short for the slowest answers.
    implied_per_s: Option<f64>,
}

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
    let mut combinations = BTreeMap::new();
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
                // In later passes, sizing only warms up the cluster.
                let known = combinations.get(&(replicas, clients)).map(|known: &Combination| known.shape);
                let block = shape_of_round(&closed, clients, sweep).and_then(|sized| {
                    let shape = known.unwrap_or(sized);
                    Ok((shape, closed.measure(BlockShape { rounds, ..shape })?))
                });
                // An interrupt may have cut the block short.
                if interrupt::requested() {
                    break;
                }
                let (shape, block) = block.inspect_err(|_| closed.check_after_exit(job, &mut row.safety))?;

                let combination = combinations.entry((replicas, clients)).or_insert_with(|| Combination {
                    shape,
                    requests: Tally::up_to(scenario.timeout()),
                    implied_per_s: None,
                });
                combination.include(&block);
                measured.push(CellRounds { replicas, clients, rounds_per_s: block.rounds_per_s() });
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
        row.metrics = metrics;
        for (&(replicas, clients), combination) in &combinations {
            row.metrics.extend(combination.metrics(replicas, clients, &found));
        }
        row.scalability = Some(found);
        row.disturbed.extend(CoreUse::disturbance(&waited));
    }
    Ok(())
}

impl Combination {
    fn include(&mut self, block: &ClosedBlock) {
        self.requests.append(&block.requests);
        self.implied_per_s = block.implied_per_s.or(self.implied_per_s);
    }

    /// Returns the metrics beside the rate.
    fn metrics(&self, replicas: usize, clients: usize, found: &Scalability) -> Vec<Metric> {
        let part = Part::Loop { replicas, clients };
        let mut metrics: Vec<_> =
            request_metrics(&self.requests).iter().map(|one| part.listed(one)).collect();
        if let Some(per_s) = self.implied_per_s {
            let implied = Metric::measured(metric::IMPLIED_PER_S, per_s, None, 1);
            metrics.push(part.listed(&implied));
            if found.best_of(replicas).is_some_and(|best| best.clients == clients) {
                metrics.push(Part::Size(replicas).listed(&implied));
            }
        }
        metrics
    }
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
    let unmeasured =
        probe_commands(clients, 1.0 / commit_s) + UNMEASURED_COMMANDS_PER_CLIENT * clients as u64;
    (passes(job, sweep) as u64 * unmeasured) as f64 * commit_s + sweep.rounds as f64 * round_s
}

fn probe_commands(clients: usize, per_s: f64) -> u64 {
    (clients as u64 * PROBE_COMMANDS_PER_CLIENT).max(MIN_PROBE_COMMANDS.min((per_s * PROBE_S) as u64))
}

/// Returns the shape of a round that takes about the sweep's round time, or longer if some answers are slow beside that.
fn shape_of_round(closed: &ClosedStage, clients: usize, sweep: &Sweep) -> Result<BlockShape, RunError> {
    let first = BlockShape::round(clients, probe_commands(clients, 0.0));
    let mut waits = closed.probe(first)?;
    let probe = BlockShape::round(clients, probe_commands(clients, waits.implied_per_s(clients)));
    if probe.commands > 2 * first.commands {
        waits = closed.probe(probe)?;
    }

    let for_tail = (waits.tail() * MEASURED_TAILS).div_f64(sweep.rounds as f64).min(LONGEST_ROUND);
    let length = Duration::from_secs_f64(sweep.round_s).max(for_tail);
    let shape = probe.lasting(length, waits.implied_per_s(clients), MIN_COMMANDS_PER_CLIENT);
    Ok(BlockShape { patience: shape.patience.max(2 * length.mul_f64(sweep.rounds as f64)), ..shape })
}
