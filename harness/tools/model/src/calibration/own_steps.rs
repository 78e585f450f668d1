//! Fits a protocol's costs to the time of each replica's own steps.
//!
//! A real cluster in one process shows only the sum over its replicas. Many divisions of that sum fit equally well, but
//! the rate of a deployment depends on the leader's part alone.

use std::time::Duration;

use consensus_bench_run::runner::RunError;
use consensus_bench_run::suite::Registration;
use consensus_bench_run::{TimedCluster, TimedLoop};
use protocol_core::{Order, Settings, SimulationSpec};

use super::{FittedCell, WorkCosts, fit, within};

/// The delay of the links. Without one, no virtual time would pass, and no timer would expire.
const ONE_WAY: Duration = Duration::from_micros(250);
const SEED: u64 = 1;
/// The length of a loop: commits per client, and the limits of their total. The longest loops span the intervals at
/// which libraries compact their logs.
const COMMITS_PER_CLIENT: u64 = 40;
const MIN_COMMITS: u64 = 256;
const MAX_COMMITS: u64 = 20_480;

/// Times the steps of the closed loops that `real` measured, `repetitions` times each, and fits costs to them. A loop
/// is shortened if it took more than `longest_s` in real time. `known` has the costs of cryptography.
///
/// Returns the costs and the cells of the fit, or `None` if the protocol's steps cannot be timed.
pub(super) fn fit_own_steps(
    registration: &Registration,
    real: &[FittedCell],
    known: &WorkCosts,
    repetitions: usize,
    longest_s: f64,
) -> Result<Option<(WorkCosts, Vec<FittedCell>)>, RunError> {
    // A step of a replica program mostly waits for its pipes.
    if registration.protocol.is_program() {
        return Ok(None);
    }
    let descriptor = registration.protocol.descriptor();
    let settings = Settings::checked(registration.settings.clone(), &descriptor)?;
    let cluster = |cells: &[FittedCell]| {
        let spec = SimulationSpec::uniform(cells[0].replicas, ONE_WAY, SEED);
        TimedCluster {
            protocol: &*registration.protocol,
            spec: SimulationSpec {
                timing: spec.timing.set_by(&settings),
                settings: settings.clone(),
                ..spec
            },
            payload_bytes: cells[0].payload_bytes,
            // The loop with the most clients comes first, so that the warm-up lets all buffers grow.
            loops: cells.iter().rev().map(|cell| (cell.clients, commits_of(cell, longest_s))).collect(),
        }
    };
    let on_one_cluster =
        |a: &FittedCell, b: &FittedCell| (a.replicas, a.payload_bytes) == (b.replicas, b.payload_bytes);
    let clusters: Vec<TimedCluster> = real.chunk_by(on_one_cluster).map(cluster).collect();
    let mut shortest: Vec<TimedLoop> = Vec::new();
    // The clusters take turns, so that a slow period of the machine does not cover all repetitions of one.
    for _ in 0..repetitions {
        let mut loops = Vec::new();
        for cluster in &clusters {
            match cluster.run() {
                Ok(Some(timed)) => loops.extend(timed),
                Ok(None) => return Ok(None),
                // Gossip may miss a replica, and then a closed loop never ends.
                Err(RunError::Stalled(_)) if descriptor.order == Order::Set => return Ok(None),
                Err(error) => return Err(error),
            }
        }
        if shortest.is_empty() {
            shortest = loops;
        } else {
            shortest.iter_mut().zip(loops).for_each(|(kept, repeated)| kept.keep_shortest(repeated));
        }
    }
    let mut cells: Vec<FittedCell> = shortest.iter().flat_map(TimedLoop::cells).collect();
    let known = WorkCosts { mac_ns: within(&cells, *known).mac_ns, ..*known };
    Ok(fit(&mut cells, &known).map(|costs| (costs, cells)))
}

/// Returns the length of a timed loop. It depends on a measurement only for slow protocols, so that calibrations
/// usually time the same steps.
fn commits_of(real: &FittedCell, longest_s: f64) -> u64 {
    let usual = (real.clients as u64 * COMMITS_PER_CLIENT).clamp(MIN_COMMITS, MAX_COMMITS);
    usual.min((longest_s * 1e9 / real.measured_ns) as u64).max(real.clients as u64)
}
