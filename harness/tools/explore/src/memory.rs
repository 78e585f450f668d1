//! Whether the memory that a cluster keeps stays bounded in a long run without faults.
//!
//! Logs grow and are compacted, caches expire, and collections double. So the run has parts, each as long as all before it, and
//! memory is unbounded only if its peak rises from each part to the next. Two rises prove nothing: the two caches of iroh-gossip
//! each double their table once, one after the other.

use std::time::Duration;

use consensus_bench_load::resources::kept_by_thread;
use consensus_bench_load::workload::Workload;
use consensus_bench_run::place::is_program;
use consensus_bench_run::run::simulate;
use consensus_bench_table::quantity;
use protocol_core::{
    CommandId, Operation, Order, Protocol, Role, Settings, SimulationSpec, StorageSpec, Tunable,
};

use super::operator::Task;
use super::outcome::ExploreError;
use super::timeline::Timeline;

/// How the violation begins.
pub(super) const GROWS: &str = "memory grows without bound";

/// The commands up to the end of each part. The first part is longer than the usual compaction of a log, and at two minutes
/// also longer than the usual time for which gossip remembers messages.
const PARTS: [u64; 4] = [30_000, 60_000, 120_000, 240_000];
/// Few, so that the first part also has over a thousand batches.
const BURST: u64 = 25;
const BURST_EVERY: Duration = Duration::from_millis(100);
/// Clients wait this long for the answers to a burst.
const PATIENCE: Duration = Duration::from_secs(30);
const PAYLOAD_BYTES: usize = 16;
/// The application of each replica keeps up to a bit for each command.
const TOLERATED_BYTES_PER_COMMAND: f64 = 2.0;
/// A snapshot interval that is longer than this is shortened, whatever its unit.
const LONGEST_INTERVAL: f64 = 1_000.0;
/// The run ends without a finding after this many events.
const MOST_EVENTS: u64 = 50_000_000;

/// Why a long run can say nothing about a protocol's memory; none if it can.
pub(super) fn why_unchecked(protocol: &dyn Protocol) -> Option<&'static str> {
    let descriptor = protocol.descriptor();
    let compacts = Task::Compact.is_supported(protocol)
        || descriptor.lists(&StorageSpec::COMPACTION)
        || descriptor.tunables.iter().any(is_interval);
    if is_program(protocol) {
        Some("it is in another process")
    } else if descriptor.order == Order::Total && !compacts {
        Some("the adapter never compacts its log")
    } else {
        kept_by_thread().is_none().then_some("this program has no `CountingAllocator`")
    }
}

/// Runs a new cluster of the schedule's size and seed, and says how its memory grew if that has no bound.
pub(super) fn growth(
    protocol: &dyn Protocol,
    settings: &Settings,
    schedule: &Timeline,
) -> Result<Option<String>, ExploreError> {
    let descriptor = protocol.descriptor();
    let mut values = settings.values().clone();
    // The application would fill with keys, and with the answers to reads.
    values.retain(|name, _| {
        ![Operation::KEYS.name, Operation::READ_PERCENT_OF_LOG.name].contains(&name.as_str())
    });
    for interval in descriptor.tunables.iter().filter(|tunable| is_interval(tunable)) {
        values
            .insert(interval.name.into(), settings.get(interval).min(LONGEST_INTERVAL).max(interval.range.0));
    }
    let settings = Settings::checked(values, &descriptor)?;
    // Without logs, because simulated disks are in memory too.
    let usual = SimulationSpec::uniform(schedule.replicas, Duration::from_millis(1), schedule.seed);
    let workload = Workload::of(&descriptor, &settings, PAYLOAD_BYTES);
    let before = kept_by_thread().unwrap_or(0);
    let mut simulation =
        simulate(protocol, &SimulationSpec { timing: usual.timing.set_by(&settings), settings, ..usual })?;
    simulation.limit_events(MOST_EVENTS);
    let mut peaks = [0; PARTS.len()];
    for first in (0..PARTS[PARTS.len() - 1]).step_by(BURST as usize) {
        let now = simulation.now();
        (first..first + BURST)
            .for_each(|id| simulation.submit(now, workload.command(CommandId(id)), now + PATIENCE));
        let mut answered = 0;
        while answered < BURST && simulation.run_until_answer(now + PATIENCE) {
            answered += simulation.take_answers().len() as u64;
        }
        // Commands that wait would be counted, and other schedules look for stalls.
        if answered < BURST {
            return Ok(None);
        }
        simulation.run_until(now + BURST_EVERY);
        let part = PARTS.partition_point(|&end| end <= first);
        peaks[part] = (kept_by_thread().unwrap_or(0) - before).max(peaks[part]);
        let is_over = first + BURST == PARTS[part];
        if is_over && least_rise(&peaks[..=part], schedule.replicas) <= TOLERATED_BYTES_PER_COMMAND {
            return Ok(None);
        }
    }
    let [first, .., last] = peaks.map(|bytes| quantity::in_unit(bytes as f64, "bytes"));
    let [fewest, .., most] = PARTS;
    Ok(Some(format!(
        "{GROWS}: each replica keeps at least {:.0} bytes for each command; the cluster had up to {first} within {fewest} \
         commands, and {last} within {most}",
        least_rise(&peaks, schedule.replicas)
    )))
}

fn is_interval(tunable: &Tunable) -> bool {
    tunable.role == Role::SnapshotInterval
}

/// The smallest rise from the peak of a part to that of the next, in bytes for each command and replica.
fn least_rise(peaks: &[i64], replicas: usize) -> f64 {
    let rise = |part: usize| (peaks[part] - peaks[part - 1]) as f64 / (PARTS[part] - PARTS[part - 1]) as f64;
    (1..peaks.len()).map(rise).fold(f64::INFINITY, f64::min) / replicas as f64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_steps_are_no_growth() {
        assert_eq!(least_rise(&[19, 24, 30, 30].map(|mb| mb << 20), 3), 0.0);
        assert_eq!(least_rise(&PARTS.map(|commands| 1_000_000 + 3 * 8 * commands as i64), 3), 8.0);
    }
}
