//! Clusters without the harness: for measurements that look at single commands.

use std::path::Path;
use std::sync::Arc;

use protocol_core::{Cluster, LaunchError, LaunchSpec, NetworkSpec, Protocol, StorageSpec, Tunable};

/// The size of the cluster.
pub const NODES: usize = 3;
/// One at a time.
pub const COMMANDS: u64 = 200;
/// Of a bench target that is only to be tried.
pub const COMMANDS_OF_TRIAL: u64 = 20;
/// The payload of every command.
pub const PAYLOAD: [u8; 64] = [7; 64];

/// A cluster with its data in this folder, and with this tunable if it has it: libraries count their flushes anyway, and
/// have no proxy.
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

/// Whether a protocol has a tunable.
pub fn has(protocol: &dyn Protocol, tunable: &Tunable) -> bool {
    protocol.descriptor().tunables.iter().any(|one| one.name == tunable.name)
}
