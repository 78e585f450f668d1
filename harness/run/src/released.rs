//! Converts released types to jobs.

use consensus_bench_data::plan::{Where, Work, placement_of};

use crate::pair::{Job, Pair};

impl From<Pair> for Job {
    fn from(pair: Pair) -> Job {
        let (work, placement) = (Work::from(&pair.scenario), placement_of(&pair.name));
        Job { work, deployment: None, placement, may_spin: true, pair }
    }
}

/// Returns the placement of the named protocol, with the hosts and generators that the program chose for all its runs.
pub(crate) fn registered_placement(name: &str) -> Where {
    placement_of(name)
}
