//! Events that can happen to a cluster under load: their form in scenario files, and the actions that implement them.

use std::cmp::Ordering;
use std::time::Duration;

use consensus_bench_common::control::all_links;
use protocol_core::{Action, Behaviour, DiskFault, Fault, ReplicaId};
use schemars::JsonSchema;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::measure::{DEFAULT_EXTRA_DELAY_MS, DEFAULT_LOSS};
use super::named::{Named, two_ends};
use super::{DiskTrouble, FaultKind, FaultTarget, Procedure};

/// The default size of the state of a replica that joins or returns.
const DEFAULT_STATE_MB: u64 = 10;
/// The default size of a clock jump.
const DEFAULT_JUMP_MS: f64 = 10_000.0;

/// A fault or procedure that is applied to a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Event {
    /// The kind of event.
    #[schemars(with = "String")]
    pub kind: EventKind,
    /// The replicas that a fault affects, chosen by their roles when it begins. A procedure has no `target`.
    #[serde(default, deserialize_with = "named_target", skip_serializing_if = "Option::is_none")]
    pub target: Option<FaultTarget>,
    /// On a timeline, the single replica that a fault affects, instead of a `target`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replica: Option<Named>,
    /// On a timeline, the two ends of the single link that a fault affects, instead of a `target`.
    #[serde(default, deserialize_with = "two_ends", skip_serializing_if = "Option::is_none")]
    pub link: Option<[Named; 2]>,
    /// The start time on a timeline, in seconds after the undisturbed period.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at_s: Option<f64>,
    /// The duration of a fault, which overrides the scenario's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub for_s: Option<f64>,
    /// The size of the event's cluster, which overrides the scenario's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replicas: Option<usize>,
    /// The number of repetitions, which overrides the scenario's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cycles: Option<usize>,
    /// `loss`: the share of messages that are lost, in both directions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub loss: Option<f64>,
    /// `slow` and `disk_slow`: the delay that is added to each message or fsync.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub extra_delay_ms: Option<f64>,
    /// `join` and `return`: the size of the application's state.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state_mb: Option<u64>,
    /// `clock_jump`: the time by which the clock jumps ahead.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub jump_ms: Option<f64>,
    /// The line of the event in the scenario file.
    #[serde(skip)]
    pub line: SourceLine,
}

/// The line at which an event begins in its file, for error messages. All lines compare equal, so that an event's
/// position does not affect equality.
#[derive(Clone, Copy, Debug, Default)]
pub struct SourceLine(pub Option<usize>);

impl PartialEq for SourceLine {
    fn eq(&self, _: &SourceLine) -> bool {
        true
    }
}

impl SourceLine {
    /// Prepends the line number to `text`, if it is known.
    pub fn before(self, text: String) -> String {
        self.0.map(|line| format!("line {line}: ")).unwrap_or_default() + &text
    }
}

/// An exclusive fault state, which only one fault at a time can cause on a replica. A second fault of the same sort
/// would have no effect on that replica, so it needs another replica. All other faults can overlap.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ExclusiveFault {
    /// The disk stalls, fails or is full.
    Disk,
    /// The replica is Byzantine.
    Behaviour,
    /// The process is paused.
    Pause,
    /// The process is not running.
    Down,
}

/// The kind of an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EventKind {
    /// A fault of replicas or of their links.
    Fault(FaultKind),
    /// A fault of the replicas' disks.
    Disk(DiskTrouble),
    /// A change of the members or of the leader.
    Change(Procedure),
    /// A new member needs a snapshot.
    Join,
    /// A member that was down needs a snapshot.
    Return,
    /// The clocks of replicas jump ahead.
    ClockJump,
}

impl EventKind {
    /// Returns all kinds.
    pub fn all() -> impl Iterator<Item = EventKind> {
        let faults = FaultKind::ALL.into_iter().map(EventKind::Fault);
        let disks = DiskTrouble::ALL.into_iter().chain([DiskTrouble::Control]).map(EventKind::Disk);
        let changes = Procedure::CHANGES.into_iter().map(EventKind::Change);
        faults.chain(disks).chain(changes).chain([EventKind::Join, EventKind::Return, EventKind::ClockJump])
    }

    /// Returns the name used in scenario files.
    pub fn name(self) -> String {
        match self {
            EventKind::Fault(kind) => kind.name().into(),
            EventKind::Disk(trouble) => trouble.name().into(),
            EventKind::Change(procedure) => procedure.name(),
            EventKind::Join => "join".into(),
            EventKind::Return => "return".into(),
            EventKind::ClockJump => "clock_jump".into(),
        }
    }

    /// Returns whether this kind of event is possible only in a simulation.
    pub fn needs_virtual_time(self) -> bool {
        self == EventKind::ClockJump
    }

    /// Returns whether replicas need a log on disk, because the event restarts a replica or affects its disk.
    pub fn needs_log(self) -> bool {
        match self {
            EventKind::Fault(kind) => kind == FaultKind::Crash,
            EventKind::Disk(_) | EventKind::Change(_) | EventKind::Join | EventKind::Return => true,
            EventKind::ClockJump => false,
        }
    }
}

impl Event {
    /// Creates an event of this kind with default values.
    pub fn new(kind: EventKind, target: Option<FaultTarget>) -> Event {
        Event {
            kind,
            target,
            replica: None,
            link: None,
            at_s: None,
            for_s: None,
            replicas: None,
            cycles: None,
            loss: None,
            extra_delay_ms: None,
            state_mb: None,
            jump_ms: None,
            line: SourceLine(None),
        }
    }

    /// Returns the name used in tables and metrics, such as `crash_leader`, `add_member`, `join_10mb` or
    /// `cut_link_0_2`.
    pub fn name(&self) -> String {
        let kind = self.kind.name();
        match (self.procedure(), self.target, self.replica, self.link) {
            (Some(procedure), ..) => procedure.name(),
            (_, Some(target), ..) => format!("{kind}_{}", target.name()),
            (_, _, Some(replica), _) => format!("{kind}_replica_{replica}"),
            (.., Some([one, other])) => format!("{kind}_link_{one}_{other}"),
            _ => kind,
        }
    }

    /// Returns the event's `replica` or the two ends of its `link`. The iterator is empty if the event has neither.
    pub fn named(&self) -> impl Iterator<Item = Named> + use<> {
        self.replica.into_iter().chain(self.link.into_iter().flatten())
    }

    /// Returns the keys that only some kinds of event accept, each with its value, its range, and whether this kind
    /// accepts it.
    pub(crate) fn kind_specific_keys(&self) -> Vec<KindSpecificKey> {
        let is_slow =
            matches!(self.kind, EventKind::Fault(FaultKind::Slow) | EventKind::Disk(DiskTrouble::Slow));
        let has_state = matches!(self.kind, EventKind::Join | EventKind::Return);
        let loses = self.kind == EventKind::Fault(FaultKind::Loss);
        let state_mb = self.state_mb.map(|size| size as f64);
        let most_mb = protocol_core::MOST_STATE_BYTES as f64 / 1e6;
        vec![
            ("for_s", self.for_s, (0.05, 3_600.0, "0.05 to 3600"), self.procedure().is_none()),
            ("loss", self.loss, (0.0, 1.0, "0 to 1"), loses),
            ("extra_delay_ms", self.extra_delay_ms, (0.0, 60_000.0, "0 to 60000"), is_slow),
            ("state_mb", state_mb, (1.0, most_mb, "1 to 2000"), has_state),
            ("jump_ms", self.jump_ms, (1.0, 8.64e7, "1 to 86400000"), self.kind == EventKind::ClockJump),
        ]
    }

    /// Returns the operator's procedure, or `None` for a fault.
    pub fn procedure(&self) -> Option<Procedure> {
        let megabytes = self.state_mb.unwrap_or(DEFAULT_STATE_MB);
        match self.kind {
            EventKind::Change(procedure) => Some(procedure),
            EventKind::Join => Some(Procedure::Join(megabytes)),
            EventKind::Return => Some(Procedure::Return(megabytes)),
            _ => None,
        }
    }

    /// Returns the disk fault, or `None` for other events.
    pub fn disk_trouble(&self) -> Option<DiskTrouble> {
        if let EventKind::Disk(trouble) = self.kind { Some(trouble) } else { None }
    }

    /// Returns the Byzantine behaviour, or `None` for other events.
    pub fn behaviour(&self) -> Option<Behaviour> {
        if let EventKind::Fault(kind) = self.kind { kind.behaviour() } else { None }
    }

    /// Returns whether the affected replicas stop taking part in the protocol. Slow and lossy replicas still take part,
    /// and so do the two ends of a single faulty link.
    pub fn silences(&self) -> bool {
        self.link.is_none() && self.blocks_completely()
    }

    /// Returns whether the event blocks a single link completely, in at least one direction.
    pub fn severs(&self) -> bool {
        self.link.is_some() && self.blocks_completely()
    }

    fn blocks_completely(&self) -> bool {
        match self.kind {
            EventKind::Disk(trouble) => !matches!(trouble, DiskTrouble::Control | DiskTrouble::Slow),
            EventKind::Fault(FaultKind::Loss) => self.loss.unwrap_or(DEFAULT_LOSS) >= 1.0,
            EventKind::Fault(kind) => kind != FaultKind::Slow,
            _ => false,
        }
    }

    /// Returns the exclusive state that the event causes on the affected replicas, or `None` if several such faults can
    /// overlap.
    pub fn exclusive_fault(&self) -> Option<ExclusiveFault> {
        match self.kind {
            EventKind::Fault(FaultKind::Crash) | EventKind::Disk(DiskTrouble::PowerFailure) => {
                Some(ExclusiveFault::Down)
            }
            EventKind::Fault(FaultKind::Pause) => Some(ExclusiveFault::Pause),
            EventKind::Disk(_) if self.silences() => Some(ExclusiveFault::Disk),
            _ => self.behaviour().map(|_| ExclusiveFault::Behaviour),
        }
    }

    /// Orders events on a timeline by time and then by content, so that their order in the file does not matter.
    ///
    /// Among simultaneous faults, those that stop a replica come last, so that the replica is still running for the
    /// other faults. Among simultaneous procedures, those that remove a member come last, so that the quorum is kept.
    pub fn order(&self, other: &Event) -> Ordering {
        let key = |event: &Event| {
            let procedure = event.procedure().map(|procedure| match procedure {
                Procedure::Return(_) | Procedure::ReplaceDead => 0,
                Procedure::MoveLeader => 2,
                Procedure::RemoveFollower | Procedure::RemoveLeader => 3,
                _ => 1,
            });
            // Targets with the fewest candidates are resolved first, and named replicas before all of them.
            let targets =
                [FaultTarget::Majority, FaultTarget::Leader, FaultTarget::Minority, FaultTarget::Follower];
            let target = targets.iter().position(|&target| event.target == Some(target));
            // The bit patterns of non-negative floats sort in the same order as their values.
            let values = [event.for_s, event.loss, event.extra_delay_ms, event.jump_ms]
                .map(|one| one.map(f64::to_bits));
            (
                nanos(event.at_s.unwrap_or(0.0)),
                procedure,
                event.exclusive_fault(),
                target,
                event.name(),
                values,
            )
        };
        key(self).cmp(&key(other))
    }

    /// Returns the delay that a slow link or disk adds, or by which a clock jumps, in milliseconds.
    pub fn delay_ms(&self) -> Option<f64> {
        match self.kind {
            EventKind::Fault(FaultKind::Slow) => Some(self.extra_delay_ms.unwrap_or(DEFAULT_EXTRA_DELAY_MS)),
            EventKind::ClockJump => Some(self.jump_ms.unwrap_or(DEFAULT_JUMP_MS)),
            _ => match self.on_replica(ReplicaId(0))? {
                Action::Disk(_, DiskFault::Slow(delay)) => Some(delay.as_nanos() as f64 / 1e6),
                _ => None,
            },
        }
    }

    /// Returns the share of messages that a lossy link drops.
    pub fn lost_share(&self) -> Option<f64> {
        (self.kind == EventKind::Fault(FaultKind::Loss)).then(|| self.loss.unwrap_or(DEFAULT_LOSS))
    }

    /// Returns the action for one affected replica. For faults of links, see [`Event::on_links`].
    pub fn on_replica(&self, id: ReplicaId) -> Option<Action> {
        Some(match (self.kind, self.behaviour()) {
            (_, Some(behaviour)) => Action::Fault(Fault::Corrupt(id, behaviour)),
            (EventKind::Fault(FaultKind::Crash), _) => Action::Fault(Fault::Crash(id)),
            (EventKind::Fault(FaultKind::Pause), _) => Action::Fault(Fault::Pause(id)),
            (EventKind::Disk(trouble), _) => Action::Disk(
                id,
                self.extra_delay_ms.map_or(trouble.fault(), |ms| DiskFault::Slow(millis(ms))),
            ),
            (EventKind::ClockJump, _) => {
                Action::JumpClock(id, millis(self.jump_ms.unwrap_or(DEFAULT_JUMP_MS)))
            }
            _ => return None,
        })
    }

    /// Returns the link faults that the event causes in a cluster of `replicas` replicas. [`Fault::Heal`] ends all of
    /// them. For a fault of a single link, `hit` holds the link's two ends.
    pub fn on_links(&self, replicas: usize, leader: Option<ReplicaId>, hit: &[ReplicaId]) -> Vec<Fault> {
        let EventKind::Fault(kind) = self.kind else { return Vec::new() };
        let all = || ReplicaId::all(replicas);
        let (senders, receivers) = match self.link {
            Some(_) => (&hit[..hit.len().min(1)], Vec::from_iter(hit.last().copied())),
            None => (hit, all().collect()),
        };
        let outgoing = || senders.iter().flat_map(|&from| receivers.iter().map(move |&to| (from, to)));
        let incoming = || outgoing().map(|(from, to)| (to, from));
        let links: Vec<_> = match kind {
            FaultKind::Cut | FaultKind::Loss | FaultKind::Slow => outgoing().chain(incoming()).collect(),
            FaultKind::CutOutgoing => outgoing().collect(),
            FaultKind::CutIncoming => incoming().collect(),
            FaultKind::PartialConnectivity => {
                let hub = all().find(|&id| Some(id) != leader);
                all_links(replicas).filter(|&(from, to)| Some(from) != hub && Some(to) != hub).collect()
            }
            _ => Vec::new(),
        };
        let loss = self.loss.unwrap_or(DEFAULT_LOSS);
        let extra_delay = millis(self.extra_delay_ms.unwrap_or(DEFAULT_EXTRA_DELAY_MS));
        let fault = |(from, to)| match kind {
            FaultKind::Loss => Fault::Degrade { from, to, extra_delay: Duration::ZERO, loss },
            FaultKind::Slow => Fault::Degrade { from, to, extra_delay, loss: 0.0 },
            _ => Fault::Cut { from, to },
        };
        links.into_iter().filter(|(from, to)| from != to).map(fault).collect()
    }
}

/// A key's name, its value, its range (bounds and description), and whether the event's kind accepts the key.
pub(crate) type KindSpecificKey = (&'static str, Option<f64>, (f64, f64, &'static str), bool);

/// Converts seconds to whole nanoseconds, so that sums such as 0.1 + 0.2 compare equal to 0.3.
pub fn nanos(seconds: f64) -> u64 {
    (seconds * 1e9).round() as u64
}

fn millis(ms: f64) -> Duration {
    Duration::from_secs_f64(ms / 1e3)
}

impl Serialize for EventKind {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.name())
    }
}

// All keys of an event may be on one line, so each error message names its key.
impl<'de> Deserialize<'de> for EventKind {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let refused = |reason: String| D::Error::custom(format!("kind: {reason}"));
        let name = String::deserialize(deserializer).map_err(|error| refused(error.to_string()))?;
        EventKind::all().find(|kind| kind.name() == name).ok_or_else(|| {
            let known: Vec<String> = EventKind::all().map(|kind| kind.name().to_string()).collect();
            let offer = crate::text::offer(&name, known.iter().map(String::as_str), "docs/guides/faults.md");
            refused(format!("unknown variant `{name}`; {offer}"))
        })
    }
}

fn named_target<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<FaultTarget>, D::Error> {
    let written = serde_json::Value::deserialize(deserializer)?;
    Option::deserialize(&written).map_err(|error| {
        // The suggestion for a misspelt role would otherwise turn `follower_2` into `follower`, which is any follower.
        let is_numbered =
            |name: &str| name.starts_with("follower") && name.ends_with(|last: char| last.is_ascii_digit());
        D::Error::custom(
            match Named::deserialize(&written).is_ok() || written.as_str().is_some_and(is_numbered) {
                true => format!(
                    "`target` takes a role, not a single replica: write `replica = {written}` instead, in a \
                 `[[scenario.measure.event]]`"
                ),
                false => format!("target: {error}"),
            },
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fault_applies_to_its_links_or_its_replica() {
        let one = ReplicaId(1);
        let others = [ReplicaId(0), ReplicaId(2)];
        let event = |kind| Event::new(kind, Some(FaultTarget::Leader));
        let cut = |from, to| Fault::Cut { from, to };
        for (kind, links) in [
            (FaultKind::CutOutgoing, others.map(|to| cut(one, to))),
            (FaultKind::CutIncoming, others.map(|from| cut(from, one))),
            // Replica 0 is the hub, so only the link between the two other replicas is cut.
            (FaultKind::PartialConnectivity, [cut(one, others[1]), cut(others[1], one)]),
        ] {
            assert_eq!(event(EventKind::Fault(kind)).on_links(3, Some(one), &[one]), links, "{kind:?}");
        }
        assert_eq!(
            event(EventKind::Fault(FaultKind::Crash)).on_replica(one),
            Some(Action::Fault(Fault::Crash(one)))
        );
        let slow = Event { extra_delay_ms: Some(7.0), ..event(EventKind::Disk(DiskTrouble::Slow)) };
        assert_eq!(slow.on_replica(one), Some(Action::Disk(one, DiskFault::Slow(Duration::from_millis(7)))));
    }

    #[test]
    fn a_fault_of_one_link_leaves_all_others_alone() {
        let one = ReplicaId(3);
        let other = ReplicaId(1);
        let [there, back] = [(one, other), (other, one)].map(|(from, to)| Fault::Cut { from, to });
        for (kind, links) in [
            (FaultKind::Cut, vec![there, back]),
            (FaultKind::CutOutgoing, vec![there]),
            (FaultKind::CutIncoming, vec![back]),
        ] {
            let link = Some([Named::Leader, Named::Number(1)]);
            let event = Event { link, ..Event::new(EventKind::Fault(kind), None) };
            assert_eq!(event.on_links(5, Some(one), &[one, other]), links, "{kind:?}");
            assert!(event.severs() && !event.silences());
        }
    }

    #[test]
    fn every_kind_parses_by_name_and_has_an_effect() {
        for kind in EventKind::all() {
            assert_eq!(serde_json::from_value::<EventKind>(kind.name().into()).unwrap(), kind);
            let event = Event::new(kind, None);
            let one = ReplicaId(1);
            let hits = event.on_replica(one).is_some() || !event.on_links(3, Some(one), &[one]).is_empty();
            assert_ne!(hits, event.procedure().is_some(), "{kind:?}");
        }
    }
}
