//! Limits the data that a run writes to an externally managed cluster, so that the run never fills the cluster.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use protocol_core::{Command, Operation, locked};

use crate::members::Members;
use crate::refusals::Refusals;
use crate::service::Room;
use crate::tunables::LIMIT_MB;

/// The interval between two polls of the nodes' storage usage.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The divisor of the free space that gives a run's budget. Deleting the run's data may use as much again, because etcd
/// keeps the history of its keys. At least half of the free space therefore remains for other users.
const FREE_SPACE_DIVISOR: u64 = 4;
/// The approximate number of bytes that a server stores in addition to a value: the key and the time of the write.
const ENTRY_OVERHEAD_BYTES: u64 = 300;
const MB: f64 = 1e6;

/// The storage budget of a run.
pub struct Allowance {
    /// The storage usage of each node before the run.
    before: Vec<Option<Room>>,
    /// The number of bytes that the run may use.
    max_bytes: u64,
    /// The reason for that limit, and advice on raising it.
    limit_reason: String,
    /// The number of bytes used: the growth that the nodes last reported, plus the bytes written since.
    used_bytes: Mutex<u64>,
    refusals: Arc<Refusals>,
}

impl Allowance {
    /// Creates a budget of at most `limit_mb` megabytes. Fails if a node rejects writes or is full.
    pub fn new(before: Vec<Option<Room>>, limit_mb: f64, refusals: Arc<Refusals>) -> Result<Self, String> {
        let known = || before.iter().flatten();
        if let Some(words) = known().find_map(|room| room.closed.as_deref()) {
            return Err(format!("it currently rejects writes: {words}"));
        }
        let left = |room: &Room| Some((room.most?.saturating_sub(room.used), room.used, room.most?));
        let of_room = known().filter_map(left).min();
        if let Some((0, used, most)) = of_room {
            return Err(format!("it is full: {} of {}", in_mb(used), in_mb(most)));
        }
        let limit = (limit_mb * MB) as u64;
        let (max_bytes, limit_reason) = match of_room {
            Some((left, used, all)) if left / FREE_SPACE_DIVISOR < limit => (
                left / FREE_SPACE_DIVISOR,
                format!(
                    "a quarter of what was free ({} of {} were used), so that others can keep writing; give \
                     the cluster more space, or send less data",
                    in_mb(used),
                    in_mb(all)
                ),
            ),
            _ => (limit, format!("the limit; raise it with --set {}=N", LIMIT_MB.name)),
        };
        Ok(Allowance { before, max_bytes, limit_reason, used_bytes: Mutex::new(0), refusals })
    }

    /// Returns the number of bytes that the run may use.
    pub fn most(&self) -> u64 {
        self.max_bytes
    }

    /// Returns whether the budget allows this request. If it does not, the run sends no further requests.
    pub(crate) fn admits(&self, operation: Operation, command: &Command) -> bool {
        if matches!(operation, Operation::Read { .. }) {
            return true;
        }
        let mut used_bytes = locked(&self.used_bytes);
        let with_it = *used_bytes + command.encoded().len() as u64 + ENTRY_OVERHEAD_BYTES;
        if with_it > self.max_bytes {
            drop(used_bytes);
            self.stop_run();
            return false;
        }
        *used_bytes = with_it;
        true
    }

    fn stop_run(&self) {
        let most = in_mb(self.max_bytes);
        let limit_reason = &self.limit_reason;
        self.refusals.end_with(&format!("this run stopped when it had written {most}: {limit_reason}"));
    }

    /// Polls the nodes' storage usage for as long as the run lasts.
    pub async fn watch(self: Arc<Self>, members: Arc<Members>) {
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            self.update_usage(&members.rooms().await);
        }
    }

    fn update_usage(&self, now: &[Option<Room>]) {
        if let Some(words) = now.iter().flatten().find_map(|room| room.closed.as_deref()) {
            self.refusals.end_with(&format!("it accepts no more writes: {words}"));
        }
        // A node that does not answer may have grown, so keep the current estimate.
        let Some(grown) = self.max_growth(now) else { return };
        *locked(&self.used_bytes) = grown;
        if grown > self.max_bytes {
            self.stop_run();
        }
    }

    /// Returns the largest growth of any node in bytes, or `None` if a node does not report its usage.
    fn max_growth(&self, now: &[Option<Room>]) -> Option<u64> {
        let both = self.before.iter().zip(now).map(|(before, now)| before.as_ref().zip(now.as_ref()));
        let grown = both.map(|both| both.map(|(before, now)| now.used.saturating_sub(before.used)));
        grown.collect::<Option<Vec<u64>>>()?.into_iter().max()
    }

    /// Describes the growth that remains after the run's data was deleted, or returns `None` if no node grew.
    pub fn remains(&self, now: &[Option<Room>]) -> Option<String> {
        let grown = self.max_growth(now).filter(|&grown| grown > 0)?;
        let fullest = now.iter().flatten().max_by_key(|room| room.used)?;
        let of = fullest.most.map_or_else(String::new, |most| format!(" of {}", in_mb(most)));
        Some(format!("it grew by {}, to {}{of}", in_mb(grown), in_mb(fullest.used)))
    }
}

/// Formats a number of bytes as megabytes or gigabytes.
pub fn in_mb(bytes: u64) -> String {
    match bytes as f64 / MB {
        mb @ ..100.0 => format!("{mb:.1} MB"),
        mb @ ..10_000.0 => format!("{mb:.0} MB"),
        mb => format!("{:.0} GB", mb / 1e3),
    }
}

#[cfg(test)]
mod tests {
    use protocol_core::CommandId;

    use super::*;

    fn room(used: u64, most: Option<u64>) -> Option<Room> {
        Some(Room { used, most, closed: None })
    }

    fn allowance(before: &[Option<Room>], limit_mb: f64) -> Result<Allowance, String> {
        Allowance::new(before.into(), limit_mb, Arc::default())
    }

    fn writes(allowance: &Allowance, count: usize, bytes: usize) -> usize {
        let command = Command::new(CommandId(1), &vec![0; bytes]);
        (0..count).take_while(|_| allowance.admits(Operation::Append, &command)).count()
    }

    #[test]
    fn budget_is_a_quarter_of_the_smallest_free_space() {
        let allowance =
            allowance(&[room(4_000_000, Some(20_000_000)), room(0, Some(20_000_000))], 256.0).unwrap();
        assert_eq!(allowance.most(), 4_000_000);
        assert_eq!(writes(&allowance, 100, 100_000), 39);
        let why = allowance.refusals.end().unwrap();
        assert!(why.contains("written 4.0 MB") && why.contains("4.0 MB of 20.0 MB were used"), "{why}");
        assert!(allowance.admits(Operation::Read { key: 1 }, &Command::new(CommandId(1), &[])));
    }

    #[test]
    fn reported_usage_overrides_the_estimate() {
        let allowance = allowance(&[room(1_000_000, None)], 1.0).unwrap();
        assert_eq!(writes(&allowance, 9, 100_000), 9);
        allowance.update_usage(&[room(1_000_100, None)]);
        assert_eq!(writes(&allowance, 9, 100_000), 9, "registers are written again and again");
        allowance.update_usage(&[None]);
        assert!(allowance.refusals.end().is_none());
        allowance.update_usage(&[room(2_100_000, None)]);
        assert!(allowance.refusals.end().unwrap().contains("limit_mb"));
        assert_eq!(allowance.remains(&[room(2_100_000, None)]).unwrap(), "it grew by 1.1 MB, to 2.1 MB");
        assert_eq!(allowance.remains(&[room(900_000, None)]), None);
    }

    #[test]
    fn full_or_read_only_nodes_are_refused() {
        let error = allowance(&[room(7, Some(9)), room(2_000_000, Some(1_000_000))], 1.0).err().unwrap();
        assert_eq!(error, "it is full: 2.0 MB of 1.0 MB");
        let closed = Some(Room { closed: Some("alarm:NOSPACE".into()), ..Room::default() });
        assert!(allowance(&[None, closed.clone()], 1.0).err().unwrap().contains("alarm:NOSPACE"));
        let allowance = allowance(&[None], 1.0).unwrap();
        allowance.update_usage(&[closed]);
        assert!(allowance.refusals.end().unwrap().contains("alarm:NOSPACE"));
    }
}
