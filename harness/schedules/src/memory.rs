//! Checks that a cluster's memory stays bounded in a long run without faults.
//!
//! Logs grow and are compacted, caches expire, and collections double. The run is therefore divided into parts, each as
//! long as all earlier parts together, and memory counts as unbounded only if its peak rises from each part to the
//! next. Two rises are not enough: the two caches of iroh-gossip each double their table once, one after the other.

use std::time::Duration;

use consensus_bench_common::command_maker::CommandMaker;
use consensus_bench_common::quantity;
use consensus_bench_common::resources::thread_live_bytes;
use consensus_bench_common::stoppable::simulate;
use protocol_core::{
    CommandId, Operation, Order, Protocol, Role, Settings, SimulationSpec, StorageSpec, Tunable,
};

use super::operator::OperatorTask;
use super::outcome::ExploreError;
use super::schedule::Schedule;

/// The prefix of the violation's message.
pub const MEMORY_GROWTH_PREFIX: &str = "memory grows without bound";

/// The total number of commands at the end of each part. The first part is longer than the usual interval of log
/// compaction, and at two minutes also longer than gossip usually remembers messages.
const PART_ENDS: [u64; 4] = [30_000, 60_000, 120_000, 240_000];
/// The number of commands in a burst. It is small, so that even the first part has over a thousand batches.
const BURST_SIZE: u64 = 25;
const BURST_INTERVAL: Duration = Duration::from_millis(100);
/// Clients wait this long for the answers to a burst.
const BURST_TIMEOUT: Duration = Duration::from_secs(30);
const PAYLOAD_BYTES: usize = 16;
/// The tolerated growth. The application of each replica keeps up to one bit per command.
const TOLERATED_BYTES_PER_COMMAND: f64 = 2.0;
/// The longest snapshot interval, in whatever unit the tunable has. Longer ones are shortened to this.
const MAX_SNAPSHOT_INTERVAL: f64 = 1_000.0;
/// The run ends without a finding after this many events.
const MAX_EVENTS: u64 = 50_000_000;

/// Returns the reason why a long run cannot check the protocol's memory, or `None` if it can.
pub(super) fn skip_reason(protocol: &dyn Protocol) -> Option<&'static str> {
    let descriptor = protocol.descriptor();
    let compacts = OperatorTask::Compact.is_supported(protocol)
        || descriptor.lists(&StorageSpec::COMPACTION)
        || descriptor.tunables.iter().any(is_snapshot_interval);
    if protocol.is_program() {
        Some("the replicas run in other processes")
    } else if descriptor.order == Order::Total && !compacts {
        Some("the adapter never compacts its log")
    } else {
        thread_live_bytes().is_none().then_some("this program has no `CountingAllocator`")
    }
}

/// Runs a new cluster with the schedule's size and seed. Describes the growth of its memory if it is unbounded.
pub(super) fn find_growth(
    protocol: &dyn Protocol,
    settings: &Settings,
    schedule: &Schedule,
) -> Result<Option<String>, ExploreError> {
    let descriptor = protocol.descriptor();
    let mut values = settings.values().clone();
    // Otherwise the application would accumulate keys and the answers to reads.
    values.retain(|name, _| {
        ![Operation::KEYS.name, Operation::READ_PERCENT_OF_LOG.name].contains(&name.as_str())
    });
    for interval in descriptor.tunables.iter().filter(|tunable| is_snapshot_interval(tunable)) {
        values.insert(
            interval.name.into(),
            settings.get(interval).min(MAX_SNAPSHOT_INTERVAL).max(interval.range.0),
        );
    }
    let settings = Settings::checked(values, &descriptor)?;
    // The cluster has no durable logs, because simulated disks use memory too.
    let usual = SimulationSpec::uniform(schedule.replicas, Duration::from_millis(1), schedule.seed);
    let maker = CommandMaker::of(&descriptor, &settings, PAYLOAD_BYTES);
    let before = thread_live_bytes().unwrap_or(0);
    let mut simulation =
        simulate(protocol, &SimulationSpec { timing: usual.timing.set_by(&settings), settings, ..usual })?;
    simulation.limit_events(MAX_EVENTS);
    let mut peaks = [0; PART_ENDS.len()];
    for first in (0..PART_ENDS[PART_ENDS.len() - 1]).step_by(BURST_SIZE as usize) {
        let now = simulation.now();
        (first..first + BURST_SIZE)
            .for_each(|id| simulation.submit(now, maker.command(CommandId(id)), now + BURST_TIMEOUT));
        let mut answered = 0;
        while answered < BURST_SIZE && simulation.run_until_answer(now + BURST_TIMEOUT) {
            answered += simulation.take_answers().len() as u64;
        }
        // Pending commands would count as memory, so give up. Other schedules detect stalls.
        if answered < BURST_SIZE {
            return Ok(None);
        }
        simulation.run_until(now + BURST_INTERVAL);
        let part = PART_ENDS.partition_point(|&end| end <= first);
        peaks[part] = (thread_live_bytes().unwrap_or(0) - before).max(peaks[part]);
        let is_over = first + BURST_SIZE == PART_ENDS[part];
        if is_over && min_rise(&peaks[..=part], schedule.replicas) <= TOLERATED_BYTES_PER_COMMAND {
            return Ok(None);
        }
    }
    let [first, .., last] = peaks.map(|bytes| quantity::in_unit(bytes as f64, "bytes"));
    let [fewest, .., most] = PART_ENDS;
    Ok(Some(format!(
        "{MEMORY_GROWTH_PREFIX}: each replica keeps at least {:.0} bytes for each command; the cluster had up to {first} within {fewest} \
         commands, and {last} within {most}",
        min_rise(&peaks, schedule.replicas)
    )))
}

fn is_snapshot_interval(tunable: &Tunable) -> bool {
    tunable.role == Role::SnapshotInterval
}

/// Returns the smallest rise of the peak from one part to the next, in bytes per command and replica.
fn min_rise(peaks: &[i64], replicas: usize) -> f64 {
    let rise =
        |part: usize| (peaks[part] - peaks[part - 1]) as f64 / (PART_ENDS[part] - PART_ENDS[part - 1]) as f64;
    (1..peaks.len()).map(rise).fold(f64::INFINITY, f64::min) / replicas as f64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_rises_do_not_count_as_unbounded_growth() {
        assert_eq!(min_rise(&[19, 24, 30, 30].map(|mb| mb << 20), 3), 0.0);
        assert_eq!(min_rise(&PART_ENDS.map(|commands| 1_000_000 + 3 * 8 * commands as i64), 3), 8.0);
    }
}
