//! Strikes: faults that wait for a decisive moment, such as an election, and affect the replica involved in it.

use std::fmt;
use std::time::Duration;

use consensus_bench_common::control::all_links;
use consensus_bench_common::control::live_leader;
use protocol_core::{Fault, MessageKind, Observation, ReplicaId, ReplicaStatus, Time};

use super::event::ScheduleEvent;
use super::operator::OperatorTask;

/// If a strike's moment has not come after this long, the strike hits the leader, so that elections keep happening.
const MOMENT_TIMEOUT: Duration = Duration::from_millis(600);

/// The kind of moment that a strike waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Trigger {
    Election,
    /// A replica sends a message while no running replica leads.
    Vote,
    Proposal,
    /// A replica begins a flush.
    Flush,
    /// A replica applies a command.
    Commit,
}

/// The fault that a strike applies to the replica involved in its moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StrikeFault {
    /// The replica is cut off, and the messages that it has just sent are lost.
    Isolate,
    /// The replica is cut off together with the replica whose number is this much higher, wrapping around.
    IsolateWith(u32),
    /// The replica is cut off together with this many of the last replicas.
    IsolateWithLast(u32),
    /// The replica crashes, and the messages that it has just sent are lost.
    Crash,
    /// The replica crashes and restarts at once. Its messages still arrive.
    Reboot,
    /// All replicas crash and restart at once.
    RebootAll,
    Pause,
    /// The operator begins a task on the replica whose number is this much higher, wrapping around.
    Task(OperatorTask, u32),
}

/// One fault at one moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Strike {
    /// The delay after the previous strike before this one starts to wait for its moment.
    pub(super) wait_us: u64,
    pub(super) trigger: Trigger,
    pub(super) fault: StrikeFault,
    /// The duration of the fault, or `None` if the next strike ends it.
    pub(super) lasts_us: Option<u64>,
}

impl Trigger {
    pub(super) const ALL: [Trigger; 5] =
        [Trigger::Election, Trigger::Vote, Trigger::Proposal, Trigger::Flush, Trigger::Commit];

    /// Returns the replica at which this moment occurred between two observations.
    fn replica(self, before: &Observation, now: &Observation) -> Option<ReplicaId> {
        let is_live = |id: &ReplicaId| now.replicas[id.index()].live;
        let leader = live_leader(now);
        let count: fn(&ReplicaStatus) -> u64 = match self {
            Trigger::Election => {
                return leader.filter(|_| now.leader != before.leader || now.view > before.view);
            }
            Trigger::Vote if leader.is_some() => return None,
            Trigger::Vote => |status| status.counters.of(MessageKind::Protocol).messages,
            Trigger::Proposal => |status| status.counters.proposals,
            Trigger::Flush => |status| status.counters.syncs,
            Trigger::Commit => |status| status.delivered,
        };
        let rose = |id: &ReplicaId| count(&now.replicas[id.index()]) > count(&before.replicas[id.index()]);
        // A replica that replays its log commits nothing.
        let candidates = ReplicaId::all(now.replicas.len()).filter(is_live).filter(rose);
        leader
            .filter(rose)
            .or_else(|| candidates.filter(|_| self != Trigger::Commit || leader.is_none()).last())
    }
}

impl StrikeFault {
    /// Returns the events that begin the fault, and the events that end it.
    fn events(self, id: ReplicaId, replicas: usize) -> (Vec<ScheduleEvent>, Vec<ScheduleEvent>) {
        let behind = |places: u32| ReplicaId((id.0 + places) % replicas as u32);
        let all = || ReplicaId::all(replicas);
        let cut_off = |side: &[ReplicaId]| {
            let cut = all_links(replicas).filter(|(from, to)| side.contains(from) != side.contains(to));
            (fault_events(cut.map(|(from, to)| Fault::Cut { from, to })), fault_events([Fault::Heal]))
        };
        match self {
            StrikeFault::Isolate => cut_off(&[id]),
            StrikeFault::IsolateWith(places) => cut_off(&[id, behind(places)]),
            StrikeFault::IsolateWithLast(count) => {
                cut_off(&all().skip(replicas.saturating_sub(count as usize)).chain([id]).collect::<Vec<_>>())
            }
            StrikeFault::Crash => (fault_events([Fault::Crash(id)]), fault_events([Fault::Restart(id)])),
            StrikeFault::Reboot => (fault_events([Fault::Crash(id), Fault::Restart(id)]), Vec::new()),
            StrikeFault::RebootAll => {
                (fault_events(all().map(Fault::Crash).chain(all().map(Fault::Restart))), Vec::new())
            }
            StrikeFault::Pause => (fault_events([Fault::Pause(id)]), fault_events([Fault::Resume(id)])),
            StrikeFault::Task(task, places) => (vec![ScheduleEvent::Task(task, behind(places))], Vec::new()),
        }
    }
}

fn fault_events(faults: impl IntoIterator<Item = Fault>) -> Vec<ScheduleEvent> {
    faults.into_iter().map(ScheduleEvent::Fault).collect()
}

/// The actions that are due now.
#[derive(Debug, Default, PartialEq)]
pub(super) struct DueActions {
    /// The replica whose messages in flight are dropped.
    pub(super) silenced: Option<ReplicaId>,
    pub(super) events: Vec<ScheduleEvent>,
}

/// Issues the strikes of a schedule in order.
pub(super) struct StrikeQueue {
    /// The remaining strikes, in reverse order.
    strikes: Vec<Strike>,
    struck_at: Time,
    before: Option<Observation>,
    /// The events that end faults, with their times. An event without a time happens at the next strike.
    ends: Vec<(Option<Time>, ScheduleEvent)>,
}

impl StrikeQueue {
    pub(super) fn new(strikes: &[Strike]) -> StrikeQueue {
        let strikes = strikes.iter().rev().copied().collect();
        StrikeQueue { strikes, struck_at: Time(0), before: None, ends: Vec::new() }
    }

    /// Processes an observation of the cluster, and returns the actions that are due.
    pub(super) fn poll(&mut self, at: Time, now: Observation) -> DueActions {
        let mut due = DueActions::default();
        let hit = self.next_target(at, &now);
        let is_over = |(end, _): &mut (Option<Time>, _)| end.map_or(hit.is_some(), |end| end <= at);
        due.events.extend(self.ends.extract_if(.., is_over).map(|(_, event)| event));
        if let Some((id, strike)) = hit.and_then(|id| Some((id, self.strikes.pop()?))) {
            let (begin, end) = strike.fault.events(id, now.replicas.len());
            let until = strike.lasts_us.map(|lasts_us| at + Duration::from_micros(lasts_us));
            self.ends.extend(end.into_iter().map(|event| (until, event)));
            self.struck_at = at;
            due.silenced = matches!(strike.fault, StrikeFault::Isolate | StrikeFault::Crash).then_some(id);
            due.events.extend(begin);
        }
        self.before = Some(now);
        due
    }

    fn next_target(&self, at: Time, now: &Observation) -> Option<ReplicaId> {
        let strike = self.strikes.last()?;
        let from = self.struck_at + Duration::from_micros(strike.wait_us);
        let had_it = strike.trigger.replica(self.before.as_ref().filter(|_| at >= from)?, now);
        had_it.or_else(|| (at >= from + MOMENT_TIMEOUT).then(|| now.leader.unwrap_or(ReplicaId(0))))
    }

    /// Returns the faults that test whether an acknowledged command survives without `holders`, the replicas that had
    /// it on disk. All replicas crash, and the holders stay down while the others elect a leader.
    pub(super) fn test_durability(&mut self, at: Time, holders: &[ReplicaId], replicas: usize) -> Vec<Fault> {
        const OTHERS_DOWNTIME: Duration = Duration::from_millis(30);
        const HOLDERS_DOWNTIME: Duration = Duration::from_millis(1_000);
        self.ends.clear();
        for id in ReplicaId::all(replicas) {
            let back = at + if holders.contains(&id) { HOLDERS_DOWNTIME } else { OTHERS_DOWNTIME };
            self.ends.push((Some(back), ScheduleEvent::Fault(Fault::Restart(id))));
        }
        self.struck_at = at + HOLDERS_DOWNTIME;
        [Fault::Heal].into_iter().chain(ReplicaId::all(replicas).map(Fault::Crash)).collect()
    }
}

impl fmt::Display for Strike {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let trigger = match self.trigger {
            Trigger::Election => "is elected",
            Trigger::Vote => "sends a message during an election",
            Trigger::Proposal => "proposes",
            Trigger::Flush => "begins a flush",
            Trigger::Commit => "commits",
        };
        write!(f, "after {:.3} ms, when replica r {trigger}: ", self.wait_us as f64 / 1e3)?;
        match self.fault {
            StrikeFault::Isolate => write!(f, "cut r off and lose its messages"),
            StrikeFault::IsolateWith(places) => write!(f, "cut r and r + {places} off"),
            StrikeFault::IsolateWithLast(count) => write!(f, "cut r and the last {count} off"),
            StrikeFault::Crash => write!(f, "crash r and lose its messages"),
            StrikeFault::Pause => write!(f, "pause r"),
            StrikeFault::Reboot => return write!(f, "crash and restart r"),
            StrikeFault::RebootAll => return write!(f, "crash and restart all"),
            StrikeFault::Task(task, places) => return write!(f, "{task} r + {places}"),
        }?;
        match self.lasts_us {
            Some(lasts_us) => write!(f, " for {:.3} ms", lasts_us as f64 / 1e3),
            None => write!(f, " until the next strike"),
        }
    }
}

#[cfg(test)]
mod tests {
    use protocol_core::View;

    use super::*;

    fn led_by(leader: u32) -> Observation {
        let replicas = vec![ReplicaStatus { live: true, ..ReplicaStatus::default() }; 3];
        let (leader, view) = (Some(ReplicaId(leader)), Some(View(leader.into())));
        Observation { leader, view, replicas, resubmissions: 0 }
    }

    #[test]
    fn strike_hits_the_new_leader_and_ends_the_previous_fault() {
        let strike =
            Strike { wait_us: 0, trigger: Trigger::Election, fault: StrikeFault::Crash, lasts_us: None };
        let mut strikes = StrikeQueue::new(&[strike; 2]);
        let mut poll = |at_ms, leader| strikes.poll(Time(0) + Duration::from_millis(at_ms), led_by(leader));
        assert_eq!((poll(1, 0), poll(2, 0)), (DueActions::default(), DueActions::default()));
        let [one, two] = [1, 2].map(ReplicaId);
        assert_eq!(poll(3, 1), DueActions { silenced: Some(one), events: fault_events([Fault::Crash(one)]) });
        assert_eq!(poll(4, 1), DueActions::default());
        assert_eq!(poll(5, 2).events, fault_events([Fault::Restart(one), Fault::Crash(two)]));
        assert_eq!(poll(5_000, 0), DueActions::default(), "no strike is left");
    }

    #[test]
    fn strike_fires_after_a_timeout_and_ends_on_time() {
        let strike = Strike {
            wait_us: 1_000,
            trigger: Trigger::Flush,
            fault: StrikeFault::Pause,
            lasts_us: Some(7_000),
        };
        let mut strikes = StrikeQueue::new(&[strike]);
        let mut poll = |at_ms| strikes.poll(Time(0) + Duration::from_millis(at_ms), led_by(2)).events;
        assert_eq!([poll(1), poll(600)].concat(), []);
        assert_eq!((poll(601), poll(607)), (fault_events([Fault::Pause(ReplicaId(2))]), Vec::new()));
        assert_eq!(poll(608), fault_events([Fault::Resume(ReplicaId(2))]));
    }
}
