//! The application that runs on top of every protocol. It applies commands and records their order, so that agreement
//! can be checked.
//!
//! It ignores duplicate commands, as the Raft paper requires of state machines, because a client may resend a command after a
//! change of leader. Command ids are dense, so the safety check costs one bit for each command and replica.

use std::sync::{Arc, Mutex, MutexGuard};

use bytes::{Buf, BufMut, Bytes};
use serde::{Deserialize, Serialize};

use crate::change::Standing;
use crate::client_rule::ClientRule;
use crate::command::{Command, CommandId};
use crate::id_set::IdSet;
use crate::lock::locked;
use crate::operation::Mix;
use crate::registers::Registers;
use crate::replica::{Change, Members, Slot, Time};
use crate::state_data::{self, StateData};
use crate::tunable::Tunable;
use crate::wire::WireError;

/// The result of applying a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Applied {
    /// The command took effect.
    New,
    /// The command had no effect, because a client had resent it and its id was already applied in an earlier slot.
    Duplicate,
}

/// The kind of agreement that a protocol's replicas provide.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Order {
    /// All replicas apply the same commands in the same slots.
    #[default]
    Total,
    /// All replicas apply the same commands in any order, as in gossip. Slots have no meaning.
    Set,
    /// Reads are linearizable, as in quorum registers. The logs need not agree, because each replica applies only the
    /// commands that reach it.
    Reads,
    /// A read may miss earlier writes, as in eventually consistent stores. As with [`Reads`](Order::Reads), the logs
    /// need not agree.
    Eventual,
}

impl Order {
    /// Returns whether agreement can be checked from the replicas' logs, which then all eventually contain every
    /// acknowledged command. Otherwise a replica may miss a write forever, and only reads can be checked.
    pub fn shows_in_logs(self) -> bool {
        matches!(self, Order::Total | Order::Set)
    }
}

/// A summary of the commands that a replica has applied: a digest chain, one bit per id, and any violations.
///
/// The digest chains `xxh3(id ++ payload)` with the slot, so two replicas with the same digest after
/// the same number of deliveries applied the same commands in the same slots.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppliedLog {
    order: Order,
    last_slot: Option<Slot>,
    delivered: u64,
    digest: u64,
    checkpoints: Vec<u64>,
    ids: IdSet,
    duplicates: u64,
    violations: Vec<String>,
    /// The registers that commands read and write, if commands have keys.
    #[serde(default)]
    registers: Option<Registers>,
    #[serde(default)]
    sample: Sample,
}

/// The id, payload size and digest of one applied command. The choice of command depends on the snapshots that a
/// replica has installed, so all samples compare equal.
#[derive(Clone, Copy, Debug, Default, Eq, Serialize, Deserialize)]
struct Sample(Option<(u64, usize, u64)>);

impl PartialEq for Sample {
    fn eq(&self, _: &Sample) -> bool {
        true
    }
}

impl AppliedLog {
    /// The number of deliveries between stored digests of the chain, which are used to find where two logs diverge.
    pub const CHECKPOINT_EVERY: u64 = 1024;
    const MAX_VIOLATIONS: usize = 8;

    /// Creates an empty log for a protocol with this order.
    pub fn new(order: Order) -> Self {
        AppliedLog { order, ..AppliedLog::default() }
    }

    /// Returns the kind of agreement between this log and those of the other replicas.
    pub fn order(&self) -> Order {
        self.order
    }

    /// Applies the command that the protocol put into `slot`.
    pub fn apply(&mut self, slot: Slot, command: &Command) -> Applied {
        if self.order == Order::Total {
            self.extend_chain(slot, command);
        } else {
            self.digest = self.digest.wrapping_add(command.digest());
        }
        self.delivered += 1;
        let id = command.id();
        if self.delivered.is_power_of_two() {
            self.sample = Sample(Some((id.0, command.payload().len(), command.digest())));
        }
        if self.ids.insert(id) {
            if let Some(registers) = &mut self.registers {
                registers.apply(id);
            }
            return Applied::New;
        }
        if id.0 >= IdSet::LIMIT {
            self.violate(format!("slot {} holds command id {}, which no run assigns", slot.0, id.0));
        }
        self.duplicates += 1;
        Applied::Duplicate
    }

    fn extend_chain(&mut self, slot: Slot, command: &Command) {
        if self.last_slot.is_some_and(|last| slot <= last) {
            self.violate(format!(
                "slot {} delivered after slot {}",
                slot.0,
                self.last_slot.map_or(0, |last| last.0)
            ));
        }
        self.last_slot = Some(slot);
        self.digest = next_digest(self.digest, slot, command.digest());
        if (self.delivered + 1).is_multiple_of(Self::CHECKPOINT_EVERY) {
            self.checkpoints.push(self.digest);
        }
    }

    /// Records a violation. Only the first few are kept.
    pub fn violate(&mut self, what: String) {
        if self.violations.len() < Self::MAX_VIOLATIONS {
            self.violations.push(what);
        }
    }

    /// Returns whether a command is a read. A read changes nothing, and may have been answered without being applied.
    pub fn is_read(&self, id: CommandId) -> bool {
        self.registers.as_ref().is_some_and(|registers| registers.is_read(id))
    }

    /// Returns the output of a command that is answered now: the register's value for a read, and 0 otherwise.
    pub fn output(&self, id: CommandId) -> u64 {
        self.registers.as_ref().map_or(0, |registers| registers.read(id))
    }

    /// Returns the last applied slot and the current output of a read that bypasses the log.
    pub fn read_now(&self, id: CommandId) -> (Slot, u64) {
        (self.last_slot.unwrap_or(Slot(0)), self.output(id))
    }

    /// Returns the output that a command had when it was applied, or `None` if it is no longer stored.
    pub(crate) fn recorded_output(&self, id: CommandId) -> Option<u64> {
        self.registers.as_ref().map_or(Some(0), |registers| registers.recorded_output(id))
    }

    /// Returns the slot of the latest delivery.
    pub fn last_slot(&self) -> Option<Slot> {
        self.last_slot
    }

    /// Returns the number of deliveries so far, including duplicates.
    pub fn delivered(&self) -> u64 {
        self.delivered
    }

    /// Returns the digest after [`delivered`](AppliedLog::delivered) deliveries. It covers the chain if there is a
    /// total order, and only the commands otherwise.
    pub fn digest(&self) -> u64 {
        self.digest
    }

    /// Returns the ids of the commands that took effect.
    pub fn ids(&self) -> &IdSet {
        &self.ids
    }

    /// Returns the number of deliveries that had no effect because a client had resent the command.
    pub fn duplicates(&self) -> u64 {
        self.duplicates
    }

    /// Returns the id, payload size and [digest](Command::digest) of one applied command, for comparison with the
    /// command that the client sent. The digests of the logs show only that replicas agree with each other.
    #[doc(hidden)]
    pub fn sample(&self) -> Option<(CommandId, usize, u64)> {
        self.sample.0.map(|(id, bytes, digest)| (CommandId(id), bytes, digest))
    }

    /// Returns the violations that were detected on this replica alone.
    pub fn violations(&self) -> &[String] {
        &self.violations
    }

    /// Compares the common prefix of two logs.
    ///
    /// Returns `Ok(true)` if both end at the same point, and `Ok(false)` if one is ahead but no difference is visible.
    /// Otherwise the error is the range of deliveries in which they diverge. The logs of register protocols always
    /// agree, because only their reads are checked.
    pub fn agrees_with(&self, other: &AppliedLog) -> Result<bool, std::ops::Range<u64>> {
        match self.order {
            Order::Total => self.compare_chains(other),
            // While the sets differ, each replica may still receive the commands that it lacks.
            Order::Set if self.ids != other.ids => Ok(false),
            Order::Set if self.digest == other.digest || self.duplicates + other.duplicates > 0 => Ok(true),
            Order::Set => Err(0..self.delivered),
            Order::Reads | Order::Eventual => Ok(true),
        }
    }

    fn compare_chains(&self, other: &AppliedLog) -> Result<bool, std::ops::Range<u64>> {
        let parted = self.checkpoints.iter().zip(&other.checkpoints).position(|(a, b)| a != b);
        if let Some(index) = parted {
            let start = index as u64 * Self::CHECKPOINT_EVERY;
            return Err(start..start + Self::CHECKPOINT_EVERY);
        }
        if self.delivered != other.delivered {
            return Ok(false);
        }
        if self.digest == other.digest {
            return Ok(true);
        }
        let start = self.checkpoints.len() as u64 * Self::CHECKPOINT_EVERY;
        Err(start..self.delivered)
    }

    fn encode(&self) -> Bytes {
        let (full, words) = self.ids.parts();
        let mut buffer = Vec::with_capacity(64 + 8 * (self.checkpoints.len() + words.len()));
        buffer.put_u64_le(self.last_slot.map_or(u64::MAX, |slot| slot.0));
        buffer.put_u64_le(self.delivered);
        buffer.put_u64_le(self.digest);
        buffer.put_u64_le(self.duplicates);
        buffer.put_u64_le(full);
        for list in [&self.checkpoints, &words] {
            buffer.put_u64_le(list.len() as u64);
            list.iter().for_each(|&word| buffer.put_u64_le(word));
        }
        if let Some(registers) = &self.registers {
            registers.to_words().into_iter().for_each(|word| buffer.put_u64_le(word));
        }
        buffer.into()
    }

    /// Decodes the state in a snapshot, which must come from a replica of the same cluster.
    fn decode_snapshot(&self, mut bytes: Bytes) -> Result<Self, WireError> {
        let last_slot = read_u64(&mut bytes)?;
        let [delivered, digest, duplicates, full] = {
            let mut next = || read_u64(&mut bytes);
            [next()?, next()?, next()?, next()?]
        };
        let mut list = || -> Result<Vec<u64>, WireError> {
            let length = read_u64(&mut bytes)?;
            (0..length).map(|_| read_u64(&mut bytes)).collect()
        };
        let checkpoints = list()?;
        let words = list()?;
        let mut of_registers = Vec::with_capacity(bytes.len() / 8);
        while !bytes.is_empty() {
            of_registers.push(read_u64(&mut bytes)?);
        }
        Ok(AppliedLog {
            order: self.order,
            last_slot: (last_slot != u64::MAX).then_some(Slot(last_slot)),
            delivered,
            digest,
            checkpoints,
            ids: IdSet::from_parts(full, words),
            duplicates,
            violations: self.violations.clone(),
            registers: self.registers.as_ref().map(|registers| registers.with_words(&of_registers)),
            sample: self.sample,
        })
    }
}

fn read_u64(snapshot: &mut Bytes) -> Result<u64, WireError> {
    snapshot.try_get_u64_le().map_err(|short| WireError::Truncated {
        what: "snapshot of the application",
        need: short.requested,
        have: short.available,
    })
}

/// Computes the next digest of the chain by multiplying and folding the previous digest, the slot and the command's
/// digest. The hash is not cryptographic, as it only needs to detect bugs.
fn next_digest(digest: u64, slot: Slot, command: u64) -> u64 {
    const ODD_MIXER: u64 = 0x9E37_79B9_7F4A_7C15;
    let mixed = u128::from(digest ^ command).wrapping_mul(u128::from(ODD_MIXER))
        ^ u128::from(slot.0.wrapping_add(ODD_MIXER)).wrapping_mul(u128::from(command | 1));
    ((mixed >> 64) as u64 ^ mixed as u64).rotate_left(23).wrapping_add(digest)
}

/// The application of one replica. It is shared between the replica, which takes snapshots, and the code that applies
/// and audits commands.
#[derive(Clone, Debug, Default)]
pub struct Application {
    log: Arc<Mutex<AppliedLog>>,
    standing: Arc<Mutex<Standing>>,
    data: Arc<StateData>,
    /// The time at which the replica started, for [`Boot::now`](crate::Boot::now).
    started: Time,
}

impl Application {
    /// The tunable that delays applying committed entries, for adapters whose library keeps working in the meantime.
    pub const DELAY: Tunable = Tunable::linear("apply_delay_ms", (0.0, 60_000.0), 0.0)
        .about("a slow state machine: committed entries wait this long before they are applied")
        .trades("the load itself");

    /// Creates an empty application for a protocol with this order.
    pub fn new(order: Order) -> Self {
        Self::started_at(order, Time::default())
    }

    /// Creates an empty application for a replica that starts at `now`.
    pub(crate) fn started_at(order: Order, now: Time) -> Self {
        Application {
            log: Arc::new(Mutex::new(AppliedLog::new(order))),
            standing: Arc::default(),
            data: Arc::default(),
            started: now,
        }
    }

    /// Adds registers that commands read and write, if there is a `mix`. If clients collect answers from all replicas,
    /// the outputs of reads are stored for requests that arrive late.
    pub fn with_registers(self, mix: Option<Mix>, clients: ClientRule) -> Self {
        let answers_late = matches!(clients, ClientRule::Everyone { .. });
        self.log().registers = mix.map(|mix| Registers::new(mix, answers_late));
        self
    }

    /// Returns the time at which the replica started.
    pub(crate) fn start_time(&self) -> Time {
        self.started
    }

    /// Locks and returns the log, even if another thread panicked while holding the lock.
    pub fn log(&self) -> MutexGuard<'_, AppliedLog> {
        locked(&self.log)
    }

    /// Returns a copy of the log for an audit. A direct call to `clone` would be compiled again with every adapter.
    pub(crate) fn copy_of_log(&self) -> AppliedLog {
        self.log().clone()
    }

    /// Returns the last applied slot, and the encoded state at that slot for another replica to
    /// [`restore`](Application::restore).
    pub fn snapshot(&self) -> (Option<Slot>, Bytes) {
        let log = self.log();
        (log.last_slot(), self.data.attach(log.encode(), self.lock_standing().state_bytes))
    }

    /// Replaces the state with a snapshot. Violations that this replica has already recorded are kept.
    pub fn restore(&self, snapshot: Bytes) -> Result<(), WireError> {
        let (applied, state_bytes) = state_data::detach(snapshot.clone())?;
        let mut log = self.log();
        *log = log.decode_snapshot(applied)?;
        self.data.keep(snapshot);
        self.lock_standing().state_bytes = state_bytes;
        Ok(())
    }

    /// Performs the application's part of a change. Call this before passing the change to the replica.
    pub fn prepare(&self, change: &Change) {
        if let Change::Compact { state_bytes } = *change {
            self.lock_standing().state_bytes = state_bytes;
            // Create the data now rather than when a follower first needs a snapshot.
            self.snapshot();
        }
    }

    /// Records that the replica has applied these members, from its log or from a snapshot. Joint configurations are
    /// not recorded.
    pub fn note_members(&self, members: Members) {
        self.lock_standing().members = Some(members);
    }

    /// Records that the replica has finished a [`Change::Compact`].
    pub fn note_compaction(&self) {
        self.lock_standing().compactions += 1;
    }

    /// Returns the replica's membership and compaction state.
    pub fn standing(&self) -> Standing {
        self.lock_standing().clone()
    }

    fn lock_standing(&self) -> MutexGuard<'_, Standing> {
        locked(&self.standing)
    }

    /// Returns whether the command has taken effect on this replica.
    pub fn has_applied(&self, id: CommandId) -> bool {
        self.log().ids().contains(id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn applied(ids: impl IntoIterator<Item = u64>) -> AppliedLog {
        let mut log = AppliedLog::default();
        for (slot, id) in ids.into_iter().enumerate() {
            log.apply(Slot(slot as u64 + 1), &Command::new(CommandId(id), b"payload"));
        }
        log
    }

    #[test]
    fn logs_with_equal_prefixes_agree() {
        assert_eq!(applied(0..3000).agrees_with(&applied(0..3000)), Ok(true));
        assert_eq!(applied(0..3000).agrees_with(&applied(0..2500)), Ok(false));
    }

    #[test]
    fn two_commands_swapped_are_found_within_one_checkpoint() {
        let swapped = (0..3000).map(|id| match id {
            1500 => 1501,
            1501 => 1500,
            other => other,
        });
        assert_eq!(applied(0..3000).agrees_with(&applied(swapped)), Err(1024..2048));
    }

    #[test]
    fn the_same_command_with_another_payload_does_not_agree() {
        let mut a = AppliedLog::default();
        let mut b = AppliedLog::default();
        a.apply(Slot(1), &Command::new(CommandId(0), b"yes"));
        b.apply(Slot(1), &Command::new(CommandId(0), b"no"));
        assert_eq!(a.agrees_with(&b), Err(0..1));
    }

    #[test]
    fn a_resent_command_takes_effect_once() {
        let log = applied([7, 8, 7]);
        assert_eq!((log.delivered(), log.ids().len(), log.duplicates()), (3, 2, 1));
        assert!(log.violations().is_empty());
    }

    #[test]
    fn unordered_logs_agree_if_they_have_the_same_commands() {
        let of = |ids: [u64; 3]| {
            let mut log = AppliedLog::new(Order::Set);
            for id in ids {
                log.apply(Slot(0), &Command::new(CommandId(id), b"payload"));
            }
            log
        };
        assert_eq!(of([1, 2, 3]).agrees_with(&of([3, 1, 2])), Ok(true));
        assert_eq!(of([1, 2, 3]).agrees_with(&of([1, 2, 4])), Ok(false));
        let mut other = of([1, 2, 4]);
        other.apply(Slot(0), &Command::new(CommandId(3), b"another payload"));
        let mut one = of([1, 2, 3]);
        one.apply(Slot(0), &Command::new(CommandId(4), b"payload"));
        assert_eq!(one.agrees_with(&other), Err(0..4));
        assert!(one.violations().is_empty());
    }

    #[test]
    fn a_slot_delivered_twice_is_a_violation() {
        let mut log = applied([0, 1]);
        log.apply(Slot(2), &Command::new(CommandId(1), b"payload"));
        assert_eq!(log.violations().len(), 1);
    }

    #[test]
    fn a_snapshot_carries_the_whole_state() {
        let from = Application::default();
        let to = Application::default();
        *from.log() = applied((0..5000).chain([3]));
        let (slot, snapshot) = from.snapshot();
        assert_eq!(slot, Some(Slot(5001)));
        to.restore(snapshot.clone()).unwrap();
        assert_eq!(to.log().agrees_with(&from.log()), Ok(true));
        assert_eq!(to.log().duplicates(), 1);
        assert!(to.restore(snapshot.slice(..snapshot.len() - 1)).is_err());
    }
}
