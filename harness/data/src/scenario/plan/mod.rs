//! The plan of a measurement. Files, flags and released types are resolved into a plan once, and the code that runs the
//! measurement reads only the plan.

mod deployment;
mod episode;
mod event;
mod named;
mod work;

pub use deployment::{CardRate, Deployment};
pub use episode::{Clock, Episode, EventLoad, TIMELINE};
pub use event::{Event, EventKind, ExclusiveFault, Line, all_links, nanos};
pub use named::Named;
pub use work::{Lifespan, Work, disk_faults, joining_events, member_changes};

use super::{Place, Scenario};

/// A scenario together with all further settings from its file and the command line.
#[derive(Clone, Debug, PartialEq)]
pub struct Plan {
    /// The cluster, its links and its load.
    pub scenario: Scenario,
    /// The work done under that load. Change it only through [`Plan::change_work`] and [`Plan::with_work`].
    pub work: Work,
    /// The percentage of requests that are reads. If `None`, the protocol's settings decide.
    pub read_percent: Option<f64>,
    /// The machines of a cluster in virtual time. If `None`, only the topology and the costs apply.
    pub deployment: Option<Deployment>,
    /// The placement of replicas and generators.
    pub placement: Where,
}

/// The placement of a file's scenarios, unless the command line overrides it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Where {
    /// The place where replicas run. If `None`, they all run in one process.
    pub place: Option<Place>,
    /// Hosts of that place, separated by commas.
    pub hosts: Option<String>,
    /// The number of processes that generate the load together.
    pub generators: Option<u64>,
}

impl Plan {
    /// Changes the work, and updates the scenario to match.
    pub fn change_work(&mut self, change: impl FnOnce(&mut Work)) {
        let is_described_by_work = self.scenario.about == self.work.description();
        change(&mut self.work);
        if is_described_by_work {
            self.scenario.about = self.work.description();
        }
        self.work.write_into(&mut self.scenario);
    }

    /// Returns the plan with its work replaced.
    pub fn with_work(mut self, work: Work) -> Plan {
        self.change_work(|own| *own = work);
        self
    }
}
