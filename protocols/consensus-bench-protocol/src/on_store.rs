//! A wrapper that keeps a protocol's logs in a third-party store.

use std::sync::Arc;
use std::time::Duration;

use crate::descriptor::Descriptor;
use crate::launch_error::LaunchError;
use crate::protocol::Protocol;
use crate::replica::Change;
use crate::replicas::{ClusterSpec, Replicas};
use crate::settings::Settings;
use crate::simulation::{Simulation, SimulationSpec};
use crate::storage::Store;
use crate::timing::Timing;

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
    fn descriptor(&self) -> Descriptor {
        self.protocol.descriptor()
    }

    fn promise(&self) -> &'static str {
        self.protocol.promise()
    }

    fn recovers_when_idle(&self) -> bool {
        self.protocol.recovers_when_idle()
    }

    fn survives_power_failure(&self) -> bool {
        self.protocol.survives_power_failure()
    }

    fn timing(&self, scenario: Timing, settings: &Settings) -> Timing {
        self.protocol.timing(scenario, settings)
    }

    fn election_window(&self, timing: Timing, settings: &Settings) -> (Duration, Duration) {
        self.protocol.election_window(timing, settings)
    }

    fn supports(&self, change: &Change) -> bool {
        self.protocol.supports(change)
    }

    fn rare_settings(&self) -> &'static [(crate::Tunable, &'static [f64])] {
        self.protocol.rare_settings()
    }

    fn slowest_start(&self) -> Duration {
        self.protocol.slowest_start()
    }

    fn replicas(&self, spec: ClusterSpec) -> Result<Replicas, LaunchError> {
        Ok(self.protocol.replicas(spec)?.on_store(self.store.clone()))
    }

    fn simulate(&self, spec: &SimulationSpec) -> Result<Box<dyn Simulation>, LaunchError> {
        self.protocol.simulate(spec)
    }
}
