//! Episodes: the events of a plan as they run, each group on a cluster of its own and with every default filled in.

use std::ops::Range;

use super::super::Procedure;
use super::event::{Event, nanos};

/// What the episode of a timeline is called in tables and metrics.
pub const TIMELINE: &str = "timeline";

/// Events on one cluster, repeated under a constant load.
#[derive(Clone, Debug, PartialEq)]
pub struct Episode {
    /// The name in tables and metrics.
    pub name: String,
    /// The members of its cluster when it begins.
    pub members: usize,
    /// Cycles in real time, seeds in virtual time.
    pub repeats: usize,
    /// In the order in which they begin.
    pub events: Vec<Event>,
    /// What happens around them.
    pub load: EventLoad,
}

/// The constant load under which events happen, and the times around them.
#[derive(Clone, Debug, PartialEq)]
pub struct EventLoad {
    /// Whose time passes.
    pub clock: Clock,
    /// Requests per second.
    pub rate_per_s: f64,
    /// The undisturbed time before the events.
    pub before_s: f64,
    /// How long a fault lasts, unless it has its own time.
    pub for_s: f64,
    /// How long the cluster is watched afterwards.
    pub after_s: f64,
    /// Cycles or seeds, unless an event has its own number.
    pub repeats: usize,
}

/// Whose time passes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Clock {
    /// The machine's.
    Real,
    /// A simulation's.
    Virtual {
        /// A built-in topology, or the path of a file.
        topology: String,
        /// The clients that share the rate.
        clients: usize,
    },
}

impl Episode {
    /// A sentence on one of its events. On a timeline it begins with the event's line, name and time.
    pub fn about(&self, event: &Event, sentence: &str) -> String {
        match self.is_timeline() {
            true => {
                event.line.before(format!("{} at {} s: {sentence}", event.name(), event.at_s.unwrap_or(0.0)))
            }
            false => sentence.into(),
        }
    }

    /// Its faults: the events that no operator carries out.
    pub fn faults(&self) -> impl Iterator<Item = &Event> {
        self.events.iter().filter(|event| event.procedure().is_none())
    }

    /// What an operator does in it.
    pub fn procedures(&self) -> impl Iterator<Item = Procedure> {
        self.events.iter().filter_map(Event::procedure)
    }

    /// The replicas that are launched: the members, and one for each that joins.
    pub fn replicas(&self) -> usize {
        self.members + self.procedures().filter(|procedure| procedure.needs_spare()).count()
    }

    /// The size of the application's state, where it has one.
    pub fn state_bytes(&self) -> Option<u64> {
        self.procedures().find_map(Procedure::state_bytes)
    }

    /// Whether its events share a cluster, each at its time.
    pub fn is_timeline(&self) -> bool {
        self.name == TIMELINE
    }

    /// When an event is planned to be in force, in nanoseconds after the undisturbed time. A procedure takes as long as it
    /// takes.
    pub fn span_ns(&self, event: &Event) -> Range<u64> {
        let begin = nanos(event.at_s.unwrap_or(0.0));
        let lasts = if event.procedure().is_some() { 0.0 } else { event.for_s.unwrap_or(self.load.for_s) };
        begin..begin + nanos(lasts)
    }

    /// How long one cycle takes at least, in seconds.
    pub fn cycle_s(&self) -> f64 {
        let last_ns = self.events.iter().map(|event| self.span_ns(event).end).max().unwrap_or(0);
        self.load.before_s + last_ns as f64 / 1e9 + self.load.after_s
    }
}
