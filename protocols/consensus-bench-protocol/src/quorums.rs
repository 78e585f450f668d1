//! Quorum sizes.

use std::collections::BTreeMap;

use crate::launch_error::LaunchError;
use crate::settings::Settings;

/// The quorum size of each step of a protocol, keyed by the step's name:
///
/// - `commit`: the replicas whose logs or votes commit a command
/// - `election`, `view_change`: the replicas that choose a leader
/// - `write`, `read`: the replicas whose answers each phase of a register waits for
/// - `reply`: the equal answers that a client waits for, if replicas may be Byzantine
///
/// A protocol may add other steps. The map is empty for a protocol that involves every live replica instead of quorums.
pub type Quorums = BTreeMap<&'static str, usize>;

/// Returns an empty map, for protocols without quorums, such as gossip.
pub fn no_quorums(_replicas: usize, _: &Settings) -> Result<Quorums, LaunchError> {
    Ok(Quorums::new())
}
