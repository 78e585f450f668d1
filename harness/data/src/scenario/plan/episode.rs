//! Episodes: the events of a plan as they run, each group on a cluster of its own and with every default filled in.

use super::super::Procedure;
use super::Event;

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

    /// When an event begins and ends, in seconds after the undisturbed time. A procedure takes as long as it takes.
    pub fn span_s(&self, event: &Event) -> (f64, f64) {
        let begin = event.at_s.unwrap_or(0.0);
        let lasts = if event.procedure().is_some() { 0.0 } else { event.for_s.unwrap_or(self.load.for_s) };
        (begin, begin + lasts)
    }

    /// How long one cycle takes at least, in seconds.
    pub fn cycle_s(&self) -> f64 {
        let last = self.events.iter().map(|event| self.span_s(event).1).fold(0.0, f64::max);
        self.load.before_s + last + self.load.after_s
    }
}
