//! The plan of a measurement. Files, flags and released types resolve into a plan once, and whatever runs reads only the
//! plan.

mod deployment;
mod episode;
mod event;
mod named;
mod work;

pub use deployment::{CardRate, Deployment};
pub use episode::{Clock, Episode, EventLoad, TIMELINE};
pub use event::{Event, EventKind, Line, Seizure, nanos};
pub use named::Named;
pub use work::{Lifespan, Work, disk_faults, joinings, member_changes};

use super::{Place, Scenario};

/// A scenario with all that its file and the command line say about it.
#[derive(Clone, Debug, PartialEq)]
pub struct Plan {
    /// The cluster, its links and its load.
    pub scenario: Scenario,
    /// What is done under that load. It changes only through [`Plan::change_work`] and [`Plan::with_work`].
    pub work: Work,
    /// The percentage of requests that are reads; none leaves that to the protocol's settings.
    pub read_percent: Option<f64>,
    /// The machines of a cluster in virtual time; none leaves it to the topology and the costs.
    pub deployment: Option<Deployment>,
    /// Where replicas and generators run.
    pub placement: Where,
}

/// Where the scenarios of a file run, unless the command line says something else.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Where {
    /// Where replicas run, instead of all in one process.
    pub place: Option<Place>,
    /// Hosts of that place, separated by commas.
    pub hosts: Option<String>,
    /// Processes that send the load together.
    pub generators: Option<u64>,
}

impl Plan {
    /// Changes the work, and with it what the scenario says of the work.
    pub fn change_work(&mut self, change: impl FnOnce(&mut Work)) {
        let is_described_by_work = self.scenario.about == self.work.description();
        change(&mut self.work);
        if is_described_by_work {
            self.scenario.about = self.work.description();
        }
        self.work.write_into(&mut self.scenario);
    }

    /// The plan with other work.
    pub fn with_work(mut self, work: Work) -> Plan {
        self.change_work(|own| *own = work);
        self
    }
}
