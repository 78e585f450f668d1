//! Exports one failover in the trace event format of Perfetto and Chrome's viewer. The trace shows the stages of the
//! outage, the state of each replica and every request.

use std::cell::RefCell;

use consensus_bench_data::results::FaultCycle;
use consensus_bench_load::ledger::RequestEnd;
use protocol_core::Observation;
use serde_json::{Value, json};

use crate::control::{live_leader, view};
use crate::measure::{FaultMarks, Succession};

/// The time shown before the fault and after the first answer.
const MARGIN_NS: u64 = 200_000_000;
/// The maximum number of requests in a trace. More would make the file slow to open.
const MAX_REQUESTS: usize = 20_000;

/// The part of an observation that the trace shows.
#[derive(Clone, Debug, PartialEq, Eq)]
struct TracedState {
    leader: Option<usize>,
    term: u64,
    live: Vec<bool>,
}

/// The observed states of the cluster, each with the time at which it was first seen.
#[derive(Debug, Default)]
pub(super) struct StateHistory(RefCell<Vec<(u64, TracedState)>>);

impl StateHistory {
    pub(super) fn record(&self, at_ns: u64, now: &Observation) {
        let live: Vec<bool> = now.replicas.iter().map(|one| one.live).collect();
        let leader = live_leader(now).map(|leader| leader.index());
        let state = TracedState { leader, term: view(now), live };
        let mut seen = self.0.borrow_mut();
        if seen.last().is_none_or(|(_, last)| *last != state) {
            seen.push((at_ns, state));
        }
    }
}

/// All data of one cycle of a fault.
pub(super) struct Failover<'a> {
    /// The title at the top of the trace.
    pub(super) title: String,
    pub(super) marks: &'a FaultMarks,
    pub(super) succession: &'a Succession,
    pub(super) cycle: &'a FaultCycle,
    pub(super) states: &'a StateHistory,
    pub(super) requests: &'a [RequestEnd],
}

/// The process id in the trace. Viewers treat process 0 and thread 0 as a machine's idle time.
const PROCESS_ID: u64 = 1;
/// The tracks of the trace, from top to bottom. Requests get as many tracks as they need.
const FAULT_TRACK: u64 = 1;
const OUTAGE_TRACK: u64 = 2;
const FIRST_REPLICA_TRACK: u64 = 3;

impl Failover<'_> {
    /// Returns the whole trace.
    pub(super) fn trace(&self) -> Value {
        let mut events = vec![
            name_event("process_name", FAULT_TRACK, &self.title),
            name_event("thread_name", FAULT_TRACK, "fault"),
            name_event("thread_name", OUTAGE_TRACK, "outage"),
        ];
        events.extend(self.outage());
        events.extend(self.replicas());
        events.extend(self.requests());
        json!({ "traceEvents": events, "displayTimeUnit": "ms" })
    }

    fn starts_ns(&self) -> u64 {
        self.marks.fault_ns.saturating_sub(MARGIN_NS).max(self.marks.calm_ns)
    }

    fn ends_ns(&self) -> u64 {
        let served = self.cycle.first_commit_ns.unwrap_or(self.marks.watched_ns - self.marks.fault_ns);
        (self.marks.fault_ns + served + MARGIN_NS).min(self.marks.watched_ns)
    }

    /// Converts a time to microseconds since the trace's start, the unit of the format.
    fn to_trace_us(&self, at_ns: u64) -> f64 {
        at_ns.saturating_sub(self.starts_ns()) as f64 / 1e3
    }

    fn slice(&self, name: &str, track: u64, from: u64, to: u64) -> Value {
        let from = from.max(self.starts_ns());
        let to = to.min(self.ends_ns());
        json!({
            "ph": "X", "name": name, "pid": PROCESS_ID, "tid": track,
            "ts": self.to_trace_us(from), "dur": to.saturating_sub(from) as f64 / 1e3,
        })
    }

    fn outage(&self) -> Vec<Value> {
        let FaultMarks { fault_ns, end_ns, .. } = *self.marks;
        let mut events = vec![self.slice("fault", FAULT_TRACK, fault_ns, end_ns)];
        let served = self.cycle.first_commit_ns;
        let steps = [
            ("until others notice", self.succession.new_term_ns),
            ("until a leader is elected", self.succession.new_leader_ns),
            ("until a client is answered", served),
        ];
        let mut from = fault_ns;
        for (name, since_fault) in steps {
            let Some(to) = since_fault.map(|ns| fault_ns + ns).filter(|&to| to > from) else { continue };
            events.push(self.slice(name, OUTAGE_TRACK, from, to));
            from = to;
        }
        events
    }

    fn replicas(&self) -> Vec<Value> {
        let states = self.states.0.borrow();
        let count = states.first().map_or(0, |(_, state)| state.live.len());
        let mut events = Vec::new();
        for replica in 0..count {
            let track = FIRST_REPLICA_TRACK + replica as u64;
            events.push(name_event("thread_name", track, &format!("replica {replica}")));
            let mut last: Option<(u64, String)> = None;
            for (at, state) in states.iter() {
                let name = match state {
                    state if !state.live[replica] => "down".to_string(),
                    state if state.leader == Some(replica) => format!("leads, term {}", state.term),
                    _ => "follows".into(),
                };
                if last.as_ref().is_none_or(|(_, known)| *known != name)
                    && let Some((from, known)) = last.replace((*at, name))
                {
                    events.push(self.slice(&known, track, from, *at));
                }
            }
            events.extend(last.map(|(from, name)| self.slice(&name, track, from, u64::MAX)));
        }
        // Drop slices outside the trace, which have length 0.
        events.retain(|event| event["ph"] == "M" || event["dur"].as_f64() > Some(0.0));
        events
    }

    fn requests(&self) -> Vec<Value> {
        let span = self.starts_ns()..self.ends_ns();
        let shown = self.requests.iter().filter(|one| span.contains(&one.due_ns)).take(MAX_REQUESTS);
        let ends = |(id, one): (usize, &RequestEnd)| {
            let name = if one.is_answered() { "request" } else { "failed" };
            let end = |phase: &str, at| {
                json!({
                    "ph": phase, "cat": "request", "name": name, "id2": { "local": id.to_string() },
                    "pid": PROCESS_ID, "tid": FAULT_TRACK, "ts": self.to_trace_us(at),
                })
            };
            [end("b", one.due_ns), end("e", one.ended_ns.min(self.ends_ns()))]
        };
        shown.enumerate().flat_map(ends).collect()
    }
}

fn name_event(what: &str, track: u64, name: &str) -> Value {
    json!({ "ph": "M", "name": what, "pid": PROCESS_ID, "tid": track, "args": { "name": name } })
}

#[cfg(test)]
mod tests {
    use protocol_core::{ReplicaId, ReplicaStatus, View};

    use super::*;
    use crate::measure::{CyclePeriods, fault_cycle};

    const MS: u64 = 1_000_000;

    fn seen(leader: Option<u32>, term: u64, live: [bool; 3]) -> Observation {
        let replicas = live.map(|live| ReplicaStatus { live, ..ReplicaStatus::default() }).into();
        Observation {
            leader: leader.map(ReplicaId),
            view: Some(View(term)),
            replicas,
            ..Observation::default()
        }
    }

    #[test]
    fn a_trace_has_the_steps_of_the_outage_the_replicas_and_the_requests() {
        let marks = FaultMarks {
            replicas: vec![0],
            calm_ns: 0,
            fault_ns: 1_000 * MS,
            end_ns: 2_000 * MS,
            ended_ns: 2_000 * MS,
            watched_ns: 3_000 * MS,
            tolerated: true,
            views: 1,
        };
        let requests: Vec<RequestEnd> = (0..300)
            .map(|number| number * 10 * MS)
            .map(|due| {
                let served = if (1_000 * MS..1_400 * MS).contains(&due) { 1_400 * MS } else { due };
                RequestEnd::answered(due, served + MS)
            })
            .collect();
        let states = StateHistory::default();
        states.record(0, &seen(Some(0), 1, [true; 3]));
        states.record(1_001 * MS, &seen(None, 1, [false, true, true]));
        states.record(1_300 * MS, &seen(Some(2), 2, [false, true, true]));
        states.record(1_302 * MS, &seen(Some(2), 2, [false, true, true]));
        let succession = Succession { new_term_ns: Some(250 * MS), new_leader_ns: Some(300 * MS) };
        let during = Vec::from_iter(Some(marks.fault_ns..marks.end_ns));
        let periods = CyclePeriods {
            since_ns: marks.fault_ns,
            held_ns: marks.fault_ns,
            in_force: during.clone(),
            during,
        };
        let cycle = fault_cycle(&requests, &marks, &periods);
        let title = "toy".into();
        let succession = &succession;
        let failover = Failover {
            title,
            marks: &marks,
            succession,
            cycle: &cycle,
            states: &states,
            requests: &requests,
        };
        let trace = failover.trace();
        let events = trace["traceEvents"].as_array().unwrap();
        let slices: Vec<String> = events
            .iter()
            .filter(|event| event["ph"] == "X")
            .map(|event| format!("{}: {} {}", event["tid"], event["name"], event["dur"]))
            .collect();
        assert_eq!(
            slices,
            [
                "1: \"fault\" 601000.0",
                "2: \"until others notice\" 250000.0",
                "2: \"until a leader is elected\" 50000.0",
                "2: \"until a client is answered\" 101000.0",
                "3: \"leads, term 1\" 201000.0",
                "3: \"down\" 600000.0",
                "4: \"follows\" 801000.0",
                "5: \"follows\" 500000.0",
                "5: \"leads, term 2\" 301000.0",
            ]
        );
        assert!(
            events.iter().all(|event| event["pid"] == 1 && event["tid"].as_u64() > Some(0)),
            "{events:?}"
        );
        // There is a request every 10 ms from 0.8 s to 1.601 s, each with a begin event and an end event.
        assert_eq!(events.iter().filter(|event| event["cat"] == "request").count(), 2 * 81);
    }
}
