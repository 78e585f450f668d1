//! Launches clusters without the harness, for measurements of individual commands.

use std::path::Path;
use std::sync::Arc;

use protocol_core::{Cluster, LaunchError, LaunchSpec, NetworkSpec, Protocol, StorageSpec, Tunable};

/// The size of the cluster.
pub const NODES: usize = 3;
/// The number of commands, which are sent one at a time.
pub const COMMANDS: u64 = 200;
/// The number of commands when a bench target is run only as a test.
pub const COMMANDS_OF_TRIAL: u64 = 20;
/// The payload of every command.
pub const PAYLOAD: [u8; 64] = [7; 64];

/// Launches a cluster with its data in `folder`. The tunable is set only if the protocol has it: libraries always count
/// their flushes, and have no proxy.
pub async fn launch(
    protocol: &dyn Protocol,
    folder: &Path,
    (tunable, value): (&Tunable, f64),
) -> Result<Arc<dyn Cluster>, LaunchError> {
    let mut spec = LaunchSpec::in_memory(NODES);
    spec.network = NetworkSpec::tcp();
    spec.storage = StorageSpec::Wal { folder: folder.into() };
    if has(protocol, tunable) {
        spec.settings = spec.settings.or(tunable, value);
    }
    protocol.launch(spec).await
}

/// Returns whether a protocol has a tunable.
pub fn has(protocol: &dyn Protocol, tunable: &Tunable) -> bool {
    protocol.descriptor().tunables.iter().any(|one| one.name == tunable.name)
}
