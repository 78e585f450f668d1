//! A trace of the replicas' inputs and effects, for comparing two runs with the same seed. A non-deterministic replica
//! can be neither replayed nor counted exactly, so its author needs to see where the runs diverge.

use std::sync::{Arc, Mutex, MutexGuard};

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::super::node::InboxItem;
use super::SimulatedCluster;
use crate::cluster::Observation;
use crate::command::Command;
use crate::lock::locked;
use crate::replica::{Delivery, EffectQueues, Replica, ReplicaId, Time, TimerChange};
use crate::wire::Wire;

/// The maximum number of events kept as text, which take some tens of megabytes. Later events only update a digest.
const MAX_KEPT_EVENTS: usize = 200_000;
/// The maximum number of a round's inputs that a report names.
const MAX_NAMED_INPUTS: usize = 3;
const REMEDY: &str = "look for a static, a memory address, an environment variable, the order of a `HashMap` (use a \
                      `BTreeMap`), a real clock, or random numbers without the run's seed. The tokio host controls the \
                      last three, except in `ahash`, `hashbrown` and `fastrand`";

/// The events of one run. Clones share the events, so they can be read after the simulation is dropped.
#[derive(Clone, Debug, Default)]
pub struct Trace {
    record: Arc<Mutex<TraceLog>>,
}

#[derive(Debug, Default)]
struct TraceLog {
    kept: Vec<TraceEvent>,
    /// The number and the digest of the events after the kept ones.
    others: (u64, u64),
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct TraceEvent {
    at: Time,
    replica: ReplicaId,
    /// Whether the event is an input rather than an effect.
    given: bool,
    what: String,
}

impl Trace {
    /// Records a replica's input, such as `a message of 40 bytes from replica 1`.
    pub fn given(&self, at: Time, replica: ReplicaId, what: String) {
        self.push(TraceEvent { at, replica, given: true, what });
    }

    /// Records an effect of a replica's latest input, such as `applied command 7`.
    pub fn did(&self, at: Time, replica: ReplicaId, what: String) {
        self.push(TraceEvent { at, replica, given: false, what });
    }

    /// Records the progress of every replica. For a simulation that cannot be [traced](crate::Simulation::trace),
    /// observations at regular intervals show when two runs diverge, and at which replica.
    pub fn look(&self, at: Time, seen: &Observation) {
        for (replica, status) in ReplicaId::all(seen.replicas.len()).zip(&seen.replicas) {
            let sent: u64 = status.counters.traffic.iter().map(|traffic| traffic.messages).sum();
            let delivered = status.delivered;
            let digest = status.digest as u32;
            let what = format!("had sent {sent} messages and applied {delivered} commands ({digest:08x})");
            self.did(at, replica, what);
        }
    }

    /// Compares two runs with the same seed, and returns `None` if they are equal. Otherwise it returns a message that
    /// reports the non-determinism, with the first differing event and a remedy.
    pub fn difference(&self, again: &Trace) -> Option<String> {
        if Arc::ptr_eq(&self.record, &again.record) {
            return None;
        }
        let one = self.lock();
        let other = again.lock();
        let most = one.kept.len().max(other.kept.len());
        let parts = (0..most).find(|&index| one.kept.get(index) != other.kept.get(index));
        let what = match parts {
            Some(index) => {
                describe_divergence(&one.kept[..index], [one.kept.get(index), other.kept.get(index)])
            }
            None if one.others == other.others => return None,
            None => format!("after {most} equal events"),
        };
        Some(format!("this replica is not deterministic: two runs of one seed diverge {what}; {REMEDY}"))
    }

    /// Returns the trace as text, for another process.
    #[doc(hidden)]
    pub fn to_text(&self) -> String {
        let record = self.lock();
        let line = |TraceEvent { at, replica, given, what }: &TraceEvent| {
            format!("{} {replica} {given} {}\n", at.0, what.replace('\n', " "))
        };
        let (count, digest) = record.others;
        [format!("{count} {digest}\n")].into_iter().chain(record.kept.iter().map(line)).collect()
    }

    /// Parses the result of [`to_text`](Trace::to_text).
    #[doc(hidden)]
    pub fn from_text(text: &str) -> Option<Trace> {
        let event = |line: &str| {
            let mut fields = line.splitn(4, ' ');
            let at = Time(fields.next()?.parse().ok()?);
            let replica = ReplicaId(fields.next()?.parse().ok()?);
            Some(TraceEvent { at, replica, given: fields.next()?.parse().ok()?, what: fields.next()?.into() })
        };
        let mut lines = text.lines();
        let (count, digest) = lines.next()?.split_once(' ')?;
        let others = (count.parse().ok()?, digest.parse().ok()?);
        let kept = lines.map(event).collect::<Option<_>>()?;
        Some(Trace { record: Arc::new(Mutex::new(TraceLog { kept, others })) })
    }

    fn push(&self, event: TraceEvent) {
        let mut record = self.lock();
        if record.kept.len() < MAX_KEPT_EVENTS {
            return record.kept.push(event);
        }
        let place = event.at.0 ^ u64::from(event.replica.0).rotate_left(48);
        let (count, digest) = record.others;
        let digest = xxh3_64_with_seed(event.what.as_bytes(), digest ^ place);
        record.others = (count + 1, digest);
    }

    fn extend(&self, earlier: &Trace) {
        earlier.lock().kept.iter().for_each(|event| self.push(event.clone()));
    }

    fn lock(&self) -> MutexGuard<'_, TraceLog> {
        locked(&self.record)
    }
}

/// Describes where two runs diverge: the time, the replica, its inputs, and its effect in each run. `shared` holds the
/// common events before that point.
fn describe_divergence(shared: &[TraceEvent], events: [Option<&TraceEvent>; 2]) -> String {
    // A round begins with its inputs. If one run has an effect where the other has the next input, the first run did
    // more in that round.
    let more = events.into_iter().flatten().min_by_key(|event| (event.given, event.at));
    let Some(TraceEvent { at, replica, given, .. }) = more else { return String::new() };
    let of_round = |event: &TraceEvent| (event.at, event.replica) == (*at, *replica);
    let what =
        |event: Option<&TraceEvent>| match event.filter(|event| of_round(event) && event.given == *given) {
            Some(event) => event.what.clone(),
            None => "nothing more".into(),
        };
    let [first, second] = events.map(what);
    let at_ms = at.0 as f64 / 1e6;
    if *given {
        return format!(
            "at {at_ms:.3} ms, where replica {replica} received {first}, and the second time {second}"
        );
    }
    let round = shared.iter().rev().take_while(|event| of_round(event)).filter(|event| event.given);
    let mut inputs: Vec<&str> = round.map(|event| event.what.as_str()).take(MAX_NAMED_INPUTS).collect();
    inputs.reverse();
    let inputs = if inputs.is_empty() { String::new() } else { format!(", given {},", inputs.join(", ")) };
    format!("at {at_ms:.3} ms, where replica {replica}{inputs} {first}, and the second time {second}")
}

fn format_digest(value: &impl Wire) -> String {
    let mut bytes = Vec::with_capacity(value.encoded_len());
    value.encode(&mut bytes);
    format!("{} bytes ({:08x})", bytes.len(), xxh3_64(&bytes) as u32)
}

fn format_ids(commands: &[Command]) -> String {
    let ids: Vec<String> = commands.iter().map(|command| command.id().0.to_string()).collect();
    ids.join(", ")
}

// These functions are not inlined, so that they do not enlarge the event loop.
impl<R: Replica> SimulatedCluster<R> {
    /// Records the replicas' start, and all events from now on, in `trace`.
    pub(in crate::simulation) fn trace_from_the_start(&mut self, trace: &Trace) {
        trace.extend(&self.starts);
        self.trace = Some(trace.clone());
    }

    #[cold]
    #[inline(never)]
    pub(in crate::simulation) fn trace_commands(&self, id: ReplicaId, commands: &[Command]) {
        if let Some(trace) = &self.trace {
            trace.given(Time(self.now), id, format!("clients' commands {}", format_ids(commands)));
        }
    }

    /// Records a replica's effects at the end of a round.
    #[cold]
    #[inline(never)]
    pub(in crate::simulation) fn trace_effects(&self, id: ReplicaId) {
        let Some(trace) = &self.trace else { return };
        let did = |what: String| trace.did(Time(self.now), id, what);
        let EffectQueues { sends, held, records, checkpoint, sync, timers, deliveries, .. } =
            &self.nodes[id.index()].effects;
        let EffectQueues { replies, rejections, view, .. } = &self.nodes[id.index()].effects;
        for (to, message) in sends {
            did(format!("sent replica {to} {}", format_digest(message)));
        }
        for (_, to, message) in held {
            did(format!("kept {} for replica {to} until a flush", format_digest(message)));
        }
        for record in checkpoint.iter().flatten() {
            did(format!("rewrote its log with {}", format_digest(record)));
        }
        records.iter().for_each(|record| did(format!("wrote {} to its log", format_digest(record))));
        sync.iter().for_each(|token| did(format!("asked for flush {}", token.0)));
        for timer in timers {
            did(match timer {
                TimerChange::Set(timer, after) => format!("set timer {} to {after:?}", timer.0),
                TimerChange::Cancel(timer) => format!("cancelled timer {}", timer.0),
            });
        }
        for delivery in deliveries {
            did(match delivery {
                Delivery::Command(slot, command) => {
                    format!("applied command {} in slot {}", command.id().0, slot.0)
                }
                Delivery::Snapshot(bytes) => format!("installed a snapshot of {} bytes", bytes.len()),
            });
        }
        replies.iter().for_each(|(command, ..)| did(format!("answered command {}", command.0)));
        rejections.iter().for_each(|refused| did(format!("refused command {}", refused.command.0)));
        view.iter().for_each(|(view, leader)| {
            did(match leader {
                Some(leader) => format!("entered view {} with leader {leader}", view.0),
                None => format!("entered view {} without a leader", view.0),
            });
        });
    }
}

/// Records an input as text. Requests are skipped, because they are traced when they are passed to the replica.
#[cold]
#[inline(never)]
pub(in crate::simulation) fn trace_item(trace: &Trace, at: u64, id: ReplicaId, item: &InboxItem) {
    let what = match item {
        InboxItem::Message { from, bytes, .. } => format!("a message of {bytes} bytes from replica {from}"),
        InboxItem::Timer(timer) => format!("timer {}", timer.0),
        InboxItem::Synced(token) => format!("the end of flush {}", token.0),
        InboxItem::FlushFailed(token) => format!("the failure of flush {}", token.0),
        InboxItem::Link(peer, true) => format!("the link to replica {peer}, which is up"),
        InboxItem::Link(peer, false) => format!("the link to replica {peer}, which is down"),
        InboxItem::Corrupt(behaviour) => format!("the behaviour {behaviour:?}"),
        InboxItem::Change(change) => format!("the change {change:?}"),
        InboxItem::Tune(name, value) => format!("{name} = {value}"),
        InboxItem::Request(_) | InboxItem::LingerOver => return,
    };
    trace.given(Time(at), id, what);
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: ReplicaId = ReplicaId(1);

    fn trace(events: &[(u64, &str)]) -> Trace {
        let trace = Trace::default();
        for &(at, what) in events {
            match what.strip_prefix("given ") {
                Some(input) => trace.given(Time(at), SECOND, input.into()),
                None => trace.did(Time(at), SECOND, what.into()),
            }
        }
        trace
    }

    fn difference(one: &[(u64, &str)], other: &[(u64, &str)]) -> Option<String> {
        let found = trace(one).difference(&trace(other))?;
        let (_, place) = found.split_once("two runs of one seed diverge ").unwrap();
        Some(place.split_once("; ").unwrap().0.into())
    }

    #[test]
    fn difference_names_the_first_differing_event_and_its_inputs() {
        let one = [(1_500_000, "given timer 3"), (1_500_000, "sent a"), (1_500_000, "sent b")];
        let other = [one[0], one[2], one[1]];
        assert_eq!(difference(&one, &one), None);
        let copy = Trace::from_text(&trace(&one).to_text()).unwrap();
        assert_eq!((copy.difference(&trace(&one)), copy.difference(&trace(&other)).is_some()), (None, true));
        let swapped = "at 1.500 ms, where replica 1, given timer 3, sent a, and the second time sent b";
        assert_eq!(difference(&one, &other).unwrap(), swapped);
        let less = [one[0], one[1], (2_000_000, "given timer 4")];
        let more = "at 1.500 ms, where replica 1, given timer 3, sent b, and the second time nothing more";
        assert_eq!(difference(&one, &less).unwrap(), more);
        let late = [(1_500_000, "given timer 5")];
        let outside = "at 1.500 ms, where replica 1 received timer 3, and the second time timer 5";
        assert_eq!(difference(&one, &late).unwrap(), outside);
    }

    #[test]
    fn events_beyond_the_limit_are_compared_by_digest() {
        let long = |last: &str| {
            let trace = Trace::default();
            (0..MAX_KEPT_EVENTS as u64).for_each(|at| trace.did(Time(at), SECOND, String::new()));
            trace.did(Time(0), SECOND, last.into());
            trace
        };
        assert_eq!(long("x").difference(&long("x")), None);
        assert!(long("x").difference(&long("y")).unwrap().contains("after 200000 equal events"));
    }
}
