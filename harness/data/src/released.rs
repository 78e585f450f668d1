//! Placement as in released versions. A registration can't gain fields, so the protocol's name includes the place, and
//! statics hold the hosts and generators.

use std::sync::OnceLock;

use crate::scenario::place::PLACE_SEPARATOR;
use crate::scenario::{Place, Placement};

static HOSTS: OnceLock<String> = OnceLock::new();
static GENERATORS: OnceLock<u64> = OnceLock::new();

/// Returns the place in the protocol's name, with the hosts and generators that the program set for all its runs.
pub fn placement_of(protocol: &str) -> Placement {
    Placement { place: Place::in_name(protocol), hosts: HOSTS.get().cloned(), generators: generators() }
}

/// Sets the hosts, overriding those from the environment. `list` holds comma-separated names, each optionally followed
/// by `=` and an address.
pub fn use_hosts(list: &str) {
    HOSTS.set(list.into()).ok();
}

/// Sets the number of generators that send each subsequent load.
pub fn use_generators(count: u64) {
    GENERATORS.set(count).ok();
}

/// Returns the number set by [`use_generators`], or `None` if this process sends the load.
pub fn generators() -> Option<u64> {
    GENERATORS.get().copied()
}

impl Place {
    /// Returns the place in a protocol's name, or `None` if its replicas are threads of one process.
    pub fn in_name(protocol: &str) -> Option<Place> {
        let (_, place) = protocol.rsplit_once(PLACE_SEPARATOR)?;
        Place::ALL.into_iter().find(|known| known.name() == place)
    }
}
