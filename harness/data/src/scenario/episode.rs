//! Episodes: groups of a scenario's events, with all defaults filled in. Each episode runs on its own cluster.

use std::ops::Range;

use super::Procedure;
use super::event::{Event, nanos};

/// The name of a timeline's episode in tables and metrics.
pub const TIMELINE: &str = "timeline";

/// Events on one cluster, repeated under a constant load.
#[derive(Clone, Debug, PartialEq)]
pub struct Episode {
    /// The name in tables and metrics.
    pub name: String,
    /// The initial number of members of the cluster.
    pub members: usize,
    /// The number of cycles in real time, or of seeds in virtual time.
    pub repeats: usize,
    /// The events, in order of their start times.
    pub events: Vec<Event>,
    /// The load and the times before and after the events.
    pub load: EventLoad,
}

/// The constant load under which events happen, and the times around them.
#[derive(Clone, Debug, PartialEq)]
pub struct EventLoad {
    /// The choice of real or virtual time.
    pub clock: Clock,
    /// Requests per second.
    pub rate_per_s: f64,
    /// The undisturbed time before the events.
    pub before_s: f64,
    /// The duration of a fault, unless the event sets its own.
    pub for_s: f64,
    /// The observation time after the events.
    pub after_s: f64,
    /// The number of cycles or seeds, unless an event sets its own.
    pub repeats: usize,
}

/// The clock that an episode runs on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Clock {
    /// Real time.
    Real,
    /// Virtual time in a simulation.
    Virtual {
        /// A built-in topology, or the path of a file.
        topology: String,
        /// The number of clients that share the rate.
        clients: usize,
    },
}

impl Episode {
    /// Returns `sentence` as a message about `event`. On a timeline, the event's line, name and time are prepended.
    pub fn about(&self, event: &Event, sentence: &str) -> String {
        match self.is_timeline() {
            true => {
                event.line.before(format!("{} at {} s: {sentence}", event.name(), event.at_s.unwrap_or(0.0)))
            }
            false => sentence.into(),
        }
    }

    /// Returns the faults, which are all events that are not procedures.
    pub fn faults(&self) -> impl Iterator<Item = &Event> {
        self.events.iter().filter(|event| event.procedure().is_none())
    }

    /// Returns the procedures that an operator performs in this episode.
    pub fn procedures(&self) -> impl Iterator<Item = Procedure> {
        self.events.iter().filter_map(Event::procedure)
    }

    /// Returns the number of replicas to launch: the initial members, plus one for each replica that joins.
    pub fn replicas(&self) -> usize {
        self.members + self.procedures().filter(|procedure| procedure.needs_spare()).count()
    }

    /// Returns the size of the application's state, if a procedure sets one.
    pub fn state_bytes(&self) -> Option<u64> {
        self.procedures().find_map(Procedure::state_bytes)
    }

    /// Returns whether this episode is a timeline, whose events happen to one cluster at given times.
    pub fn is_timeline(&self) -> bool {
        self.name == TIMELINE
    }

    /// Returns the planned time span of an event, in nanoseconds after the undisturbed time. The span of a procedure is
    /// empty, because its duration is not known in advance.
    pub fn span_ns(&self, event: &Event) -> Range<u64> {
        let begin = nanos(event.at_s.unwrap_or(0.0));
        let lasts = if event.procedure().is_some() { 0.0 } else { event.for_s.unwrap_or(self.load.for_s) };
        begin..begin + nanos(lasts)
    }

    /// Returns the minimum duration of one cycle, in seconds.
    pub fn cycle_s(&self) -> f64 {
        let last_ns = self.events.iter().map(|event| self.span_ns(event).end).max().unwrap_or(0);
        self.load.before_s + last_ns as f64 / 1e9 + self.load.after_s
    }
}
