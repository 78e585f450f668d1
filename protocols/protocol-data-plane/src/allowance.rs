//! What a run may write to a cluster that others run and need, so that it never fills it.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use protocol_core::{Command, Operation, locked};

use crate::members::Members;
use crate::refusals::Refusals;
use crate::service::Room;
use crate::tunables::LIMIT_MB;

/// Between two looks at how full the nodes are.
const LOOK_EVERY: Duration = Duration::from_millis(100);
/// A run takes this part of the room that was left. Removing what it wrote may take as much again, as etcd keeps the history
/// of its keys; so more than half always stays for others.
const PART: u64 = 4;
/// What a server keeps beside a value, about: its key, and when it was written.
const ASIDE: u64 = 300;
const MB: f64 = 1e6;

/// The room that a run has.
pub struct Allowance {
    /// How full each node was before it.
    before: Vec<Option<Room>>,
    /// Bytes that it may take.
    most: u64,
    /// What sets that limit, and how it is raised.
    because: String,
    /// Bytes that it took: as the nodes said last, and what was written since.
    taken: Mutex<u64>,
    refusals: Arc<Refusals>,
}

impl Allowance {
    /// A run that may write so many megabytes. Nodes that take no writes, or have no room, are left alone.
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
        let (most, because) = match of_room {
            Some((left, used, all)) if left / PART < limit => (
                left / PART,
                format!(
                    "a quarter of what was free ({} of {} were used), so that others can keep writing; give it more \
                     space, or send less",
                    in_mb(used),
                    in_mb(all)
                ),
            ),
            _ => (limit, format!("the limit; raise it with --set {}=N", LIMIT_MB.name)),
        };
        Ok(Allowance { before, most, because, taken: Mutex::new(0), refusals })
    }

    /// Bytes that the run may take.
    pub fn most(&self) -> u64 {
        self.most
    }

    /// Whether there is room for one more request; if not, no other is sent either.
    pub(crate) fn admits(&self, operation: Operation, command: &Command) -> bool {
        if matches!(operation, Operation::Read { .. }) {
            return true;
        }
        let mut taken = locked(&self.taken);
        let with_it = *taken + command.encoded().len() as u64 + ASIDE;
        if with_it > self.most {
            drop(taken);
            self.end();
            return false;
        }
        *taken = with_it;
        true
    }

    fn end(&self) {
        let (most, because) = (in_mb(self.most), &self.because);
        self.refusals.end_with(&format!("this run stopped when it had written {most}: {because}"));
    }

    /// Looks at the nodes as long as the run lasts.
    pub async fn watch(self: Arc<Self>, members: Arc<Members>) {
        loop {
            tokio::time::sleep(LOOK_EVERY).await;
            self.look(&members.rooms().await);
        }
    }

    fn look(&self, now: &[Option<Room>]) {
        if let Some(words) = now.iter().flatten().find_map(|room| room.closed.as_deref()) {
            self.refusals.end_with(&format!("it accepts no more writes: {words}"));
        }
        // A node that does not answer may have grown.
        let Some(grown) = self.grown(now) else { return };
        *locked(&self.taken) = grown;
        if grown > self.most {
            self.end();
        }
    }

    /// By how much a node grew, at most; none if one does not tell.
    fn grown(&self, now: &[Option<Room>]) -> Option<u64> {
        let both = self.before.iter().zip(now).map(|(before, now)| before.as_ref().zip(now.as_ref()));
        let grown = both.map(|both| both.map(|(before, now)| now.used.saturating_sub(before.used)));
        grown.collect::<Option<Vec<u64>>>()?.into_iter().max()
    }

    /// What stays after everything was removed, in words; nothing where no node grew.
    pub fn remains(&self, now: &[Option<Room>]) -> Option<String> {
        let grown = self.grown(now).filter(|&grown| grown > 0)?;
        let fullest = now.iter().flatten().max_by_key(|room| room.used)?;
        let of = fullest.most.map_or_else(String::new, |most| format!(" of {}", in_mb(most)));
        Some(format!("it grew by {}, to {}{of}", in_mb(grown), in_mb(fullest.used)))
    }
}

/// Bytes in megabytes, for people.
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
    fn a_quarter_of_the_fullest_node_is_taken_and_no_more() {
        let allowance =
            allowance(&[room(4_000_000, Some(20_000_000)), room(0, Some(20_000_000))], 256.0).unwrap();
        assert_eq!(allowance.most(), 4_000_000);
        assert_eq!(writes(&allowance, 100, 100_000), 39);
        let why = allowance.refusals.end().unwrap();
        assert!(why.contains("written 4.0 MB") && why.contains("4.0 MB of 20.0 MB were used"), "{why}");
        assert!(allowance.admits(Operation::Read { key: 1 }, &Command::new(CommandId(1), &[])));
    }

    #[test]
    fn what_nodes_say_counts_more_than_what_was_sent() {
        let allowance = allowance(&[room(1_000_000, None)], 1.0).unwrap();
        assert_eq!(writes(&allowance, 9, 100_000), 9);
        allowance.look(&[room(1_000_100, None)]);
        assert_eq!(writes(&allowance, 9, 100_000), 9, "registers are written again and again");
        allowance.look(&[None]);
        assert!(allowance.refusals.end().is_none());
        allowance.look(&[room(2_100_000, None)]);
        assert!(allowance.refusals.end().unwrap().contains("limit_mb"));
        assert_eq!(allowance.remains(&[room(2_100_000, None)]).unwrap(), "it grew by 1.1 MB, to 2.1 MB");
        assert_eq!(allowance.remains(&[room(900_000, None)]), None);
    }

    #[test]
    fn nodes_that_are_full_or_closed_are_left_alone() {
        let error = allowance(&[room(7, Some(9)), room(2_000_000, Some(1_000_000))], 1.0).err().unwrap();
        assert_eq!(error, "it is full: 2.0 MB of 1.0 MB");
        let closed = Some(Room { closed: Some("alarm:NOSPACE".into()), ..Room::default() });
        assert!(allowance(&[None, closed.clone()], 1.0).err().unwrap().contains("alarm:NOSPACE"));
        let allowance = allowance(&[None], 1.0).unwrap();
        allowance.look(&[closed]);
        assert!(allowance.refusals.end().unwrap().contains("alarm:NOSPACE"));
    }
}
