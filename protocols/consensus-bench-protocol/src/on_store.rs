//! A wrapper that keeps a protocol's logs in a third-party store.

use std::sync::Arc;

use crate::launch_error::LaunchError;
use crate::protocol::Protocol;
use crate::replicas::{ClusterSpec, Replicas};
use crate::simulation::{Simulation, SimulationSpec};
use crate::storage::Store;

/// A protocol whose replicas keep their logs in a [`Store`]. The wrapped protocol must implement
/// [`replicas`](Protocol::replicas). Virtual time is not affected.
#[derive(Clone)]
pub struct OnStore {
    protocol: Arc<dyn Protocol>,
    store: Arc<dyn Store>,
}

impl OnStore {
    /// Wraps `protocol` so that it keeps its logs in `store`.
    pub fn new(protocol: impl Protocol + 'static, store: impl Store) -> Self {
        OnStore { protocol: Arc::new(protocol), store: Arc::new(store) }
    }
}

impl Protocol for OnStore {
    crate::forward_description!(protocol);

    fn replicas(&self, spec: ClusterSpec) -> Result<Replicas, LaunchError> {
        Ok(self.protocol.replicas(spec)?.on_store(self.store.clone()))
    }

    fn simulate(&self, spec: &SimulationSpec) -> Result<Box<dyn Simulation>, LaunchError> {
        self.protocol.simulate(spec)
    }
}
