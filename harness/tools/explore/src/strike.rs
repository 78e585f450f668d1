//! Strikes: faults that wait for a decisive moment, such as an election, and affect the replica involved in it.

use std::fmt;
use std::time::Duration;

use protocol_core::{Fault, MessageKind, Observation, ReplicaId, ReplicaStatus, Time};

use super::event::Event;
use super::operator::Task;

/// If a strike's moment has not come after this long, the strike hits the leader, so that elections keep happening.
const PATIENCE: Duration = Duration::from_millis(600);

/// The moment that a strike waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Moment {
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
pub(super) enum Blow {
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
    Operator(Task, u32),
}

/// One fault at one moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Strike {
    /// The delay after the previous strike before this one starts to wait for its moment.
    pub(super) wait_us: u64,
    pub(super) moment: Moment,
    pub(super) blow: Blow,
    /// The duration of the fault, or `None` if the next strike ends it.
    pub(super) lasts_us: Option<u64>,
}

impl Moment {
    pub(super) const ALL: [Moment; 5] =
        [Moment::Election, Moment::Vote, Moment::Proposal, Moment::Flush, Moment::Commit];

    /// Returns the replica at which this moment occurred between two observations.
    fn replica(self, before: &Observation, now: &Observation) -> Option<ReplicaId> {
        let is_live = |id: &ReplicaId| now.replicas[id.index()].live;
        let leader = now.leader.filter(is_live);
        let count: fn(&ReplicaStatus) -> u64 = match self {
            Moment::Election => {
                return leader.filter(|_| now.leader != before.leader || now.view > before.view);
            }
            Moment::Vote if leader.is_some() => return None,
            Moment::Vote => |status| status.counters.of(MessageKind::Protocol).messages,
            Moment::Proposal => |status| status.counters.proposals,
            Moment::Flush => |status| status.counters.syncs,
            Moment::Commit => |status| status.delivered,
        };
        let rose = |id: &ReplicaId| count(&now.replicas[id.index()]) > count(&before.replicas[id.index()]);
        // A replica that replays its log commits nothing.
        let candidates = ReplicaId::all(now.replicas.len()).filter(is_live).filter(rose);
        leader
            .filter(rose)
            .or_else(|| candidates.filter(|_| self != Moment::Commit || leader.is_none()).last())
    }
}

impl Blow {
    /// Returns the events that begin the fault, and the events that end it.
    fn events(self, id: ReplicaId, replicas: usize) -> (Vec<Event>, Vec<Event>) {
        let behind = |places: u32| ReplicaId((id.0 + places) % replicas as u32);
        let all = || ReplicaId::all(replicas);
        let cut_off = |side: &[ReplicaId]| {
            let links = all().flat_map(|from| all().map(move |to| (from, to)));
            let cut = links.filter(|(from, to)| side.contains(from) != side.contains(to));
            (
                Vec::from_iter(cut.map(|(from, to)| Event::Fault(Fault::Cut { from, to }))),
                faults([Fault::Heal]),
            )
        };
        match self {
            Blow::Isolate => cut_off(&[id]),
            Blow::IsolateWith(places) => cut_off(&[id, behind(places)]),
            Blow::IsolateWithLast(count) => {
                cut_off(&Vec::from_iter(all().skip(replicas.saturating_sub(count as usize)).chain([id])))
            }
            Blow::Crash => (faults([Fault::Crash(id)]), faults([Fault::Restart(id)])),
            Blow::Reboot => (faults([Fault::Crash(id), Fault::Restart(id)]), Vec::new()),
            Blow::RebootAll => (faults(all().map(Fault::Crash).chain(all().map(Fault::Restart))), Vec::new()),
            Blow::Pause => (faults([Fault::Pause(id)]), faults([Fault::Resume(id)])),
            Blow::Operator(task, places) => (vec![Event::Operator(task, behind(places))], Vec::new()),
        }
    }
}

fn faults(faults: impl IntoIterator<Item = Fault>) -> Vec<Event> {
    faults.into_iter().map(Event::Fault).collect()
}

/// The actions that are due now.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Due {
    /// The replica whose messages in flight are dropped.
    pub(super) silenced: Option<ReplicaId>,
    pub(super) events: Vec<Event>,
}

/// Issues the strikes of a schedule in order.
pub(super) struct Striker {
    /// The remaining strikes, in reverse order.
    strikes: Vec<Strike>,
    struck_at: Time,
    before: Option<Observation>,
    /// The events that end faults, with their times. An event without a time happens at the next strike.
    ends: Vec<(Option<Time>, Event)>,
}

impl Striker {
    pub(super) fn new(strikes: &[Strike]) -> Striker {
        let strikes = strikes.iter().rev().copied().collect();
        Striker { strikes, struck_at: Time(0), before: None, ends: Vec::new() }
    }

    /// Processes an observation of the cluster, and returns the actions that are due.
    pub(super) fn look(&mut self, at: Time, now: Observation) -> Due {
        let mut due = Due::default();
        let hit = self.next_target(at, &now);
        let is_over = |(end, _): &mut (Option<Time>, Event)| end.map_or(hit.is_some(), |end| end <= at);
        due.events.extend(self.ends.extract_if(.., is_over).map(|(_, event)| event));
        if let Some((id, strike)) = hit.and_then(|id| Some((id, self.strikes.pop()?))) {
            let (begin, end) = strike.blow.events(id, now.replicas.len());
            let until = strike.lasts_us.map(|lasts_us| at + Duration::from_micros(lasts_us));
            self.ends.extend(end.into_iter().map(|event| (until, event)));
            self.struck_at = at;
            due.silenced = matches!(strike.blow, Blow::Isolate | Blow::Crash).then_some(id);
            due.events.extend(begin);
        }
        self.before = Some(now);
        due
    }

    fn next_target(&self, at: Time, now: &Observation) -> Option<ReplicaId> {
        let strike = self.strikes.last()?;
        let from = self.struck_at + Duration::from_micros(strike.wait_us);
        let had_it = strike.moment.replica(self.before.as_ref().filter(|_| at >= from)?, now);
        had_it.or_else(|| (at >= from + PATIENCE).then(|| now.leader.unwrap_or(ReplicaId(0))))
    }

    /// Returns the faults that test whether an acknowledged command survives without `holders`, the replicas that had
    /// it on disk. All replicas crash, and the holders stay down while the others elect a leader.
    pub(super) fn doubt(&mut self, at: Time, holders: &[ReplicaId], replicas: usize) -> Vec<Event> {
        const OTHERS_BACK: Duration = Duration::from_millis(30);
        const HOLDERS_BACK: Duration = Duration::from_millis(1_000);
        self.ends.clear();
        for id in ReplicaId::all(replicas) {
            let back = at + if holders.contains(&id) { HOLDERS_BACK } else { OTHERS_BACK };
            self.ends.push((Some(back), Event::Fault(Fault::Restart(id))));
        }
        self.struck_at = at + HOLDERS_BACK;
        faults([Fault::Heal].into_iter().chain(ReplicaId::all(replicas).map(Fault::Crash)))
    }
}

impl fmt::Display for Strike {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let moment = match self.moment {
            Moment::Election => "is elected",
            Moment::Vote => "sends a message during an election",
            Moment::Proposal => "proposes",
            Moment::Flush => "begins a flush",
            Moment::Commit => "commits",
        };
        write!(f, "after {:.3} ms, when replica r {moment}: ", self.wait_us as f64 / 1e3)?;
        match self.blow {
            Blow::Isolate => write!(f, "cut r off and lose its messages"),
            Blow::IsolateWith(places) => write!(f, "cut r and r + {places} off"),
            Blow::IsolateWithLast(count) => write!(f, "cut r and the last {count} off"),
            Blow::Crash => write!(f, "crash r and lose its messages"),
            Blow::Pause => write!(f, "pause r"),
            Blow::Reboot => return write!(f, "crash and restart r"),
            Blow::RebootAll => return write!(f, "crash and restart all"),
            Blow::Operator(task, places) => return write!(f, "{task} r + {places}"),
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
        let strike = Strike { wait_us: 0, moment: Moment::Election, blow: Blow::Crash, lasts_us: None };
        let mut striker = Striker::new(&[strike; 2]);
        let mut look = |at_ms, leader| striker.look(Time(0) + Duration::from_millis(at_ms), led_by(leader));
        assert_eq!((look(1, 0), look(2, 0)), (Due::default(), Due::default()));
        let [one, two] = [1, 2].map(ReplicaId);
        assert_eq!(look(3, 1), Due { silenced: Some(one), events: faults([Fault::Crash(one)]) });
        assert_eq!(look(4, 1), Due::default());
        assert_eq!(look(5, 2).events, faults([Fault::Restart(one), Fault::Crash(two)]));
        assert_eq!(look(5_000, 0), Due::default(), "no strike is left");
    }

    #[test]
    fn strike_fires_after_a_timeout_and_ends_on_time() {
        let strike =
            Strike { wait_us: 1_000, moment: Moment::Flush, blow: Blow::Pause, lasts_us: Some(7_000) };
        let mut striker = Striker::new(&[strike]);
        let mut look = |at_ms| striker.look(Time(0) + Duration::from_millis(at_ms), led_by(2)).events;
        assert_eq!([look(1), look(600)].concat(), []);
        assert_eq!((look(601), look(607)), (faults([Fault::Pause(ReplicaId(2))]), Vec::new()));
        assert_eq!(look(608), faults([Fault::Resume(ReplicaId(2))]));
    }
}
