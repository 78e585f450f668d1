//! The configuration of a cluster in real time.

use serde::{Deserialize, Serialize};

use crate::network::NetworkSpec;
use crate::settings::Settings;
use crate::storage::StorageSpec;
use crate::timing::Timing;

/// Everything needed to launch a cluster.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LaunchSpec {
    /// The number of replicas.
    pub replicas: usize,
    /// The network between the replicas.
    pub network: NetworkSpec,
    /// The storage for the replicas' logs.
    pub storage: StorageSpec,
    /// The failure-detection times, with the settings already applied by [`Timing::set_by`].
    pub timing: Timing,
    /// The values of the tunables.
    pub settings: Settings,
    /// The seed of all randomness that the benchmark controls.
    pub seed: u64,
}

impl LaunchSpec {
    /// Returns the spec of a cluster in one process, without delays and without a disk.
    pub fn in_memory(replicas: usize) -> Self {
        LaunchSpec {
            replicas,
            network: NetworkSpec::channel(),
            storage: StorageSpec::Memory,
            timing: Timing::default(),
            settings: Settings::default(),
            seed: 1,
        }
    }
}
