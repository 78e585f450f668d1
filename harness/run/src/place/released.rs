//! Reads a placement from a name, because a registration is a released type and has no field for it.

use consensus_bench_data::plan::{Placement, placement_of};

/// Returns the placement of the named protocol, with the hosts and generators that the program chose for all its runs.
pub(crate) fn registered_placement(name: &str) -> Placement {
    placement_of(name)
}
