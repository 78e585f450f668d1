//! Where released versions ran a protocol: its name has the place, and statics have the hosts and generators.

use std::sync::OnceLock;

use crate::scenario::place::AT;
use crate::scenario::{Place, Where};

static HOSTS: OnceLock<String> = OnceLock::new();
static GENERATORS: OnceLock<u64> = OnceLock::new();

/// Where a protocol of this name runs, and what the program chose for all of its runs.
pub fn placement_of(protocol: &str) -> Where {
    Where { place: Place::in_name(protocol), hosts: HOSTS.get().cloned(), generators: generators() }
}

/// Uses these hosts instead of those of the environment: names separated by commas, each perhaps with its address
/// behind `=`.
pub fn use_hosts(list: &str) {
    HOSTS.set(list.into()).ok();
}

/// Has this many generators send each load from now on.
pub fn use_generators(count: u64) {
    GENERATORS.set(count).ok();
}

/// What [`use_generators`] chose; none when this process sends the load.
pub fn generators() -> Option<u64> {
    GENERATORS.get().copied()
}

impl Place {
    /// Where a protocol of this name runs; none when its replicas are threads of one process.
    pub fn in_name(protocol: &str) -> Option<Place> {
        let (_, place) = protocol.rsplit_once(AT)?;
        Place::ALL.into_iter().find(|known| known.name() == place)
    }
}
