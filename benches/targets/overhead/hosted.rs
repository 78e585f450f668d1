//! openraft on the tokio host in real time, which shows the cost of the host.

use protocol_core::{ClusterSpec, LaunchError, Protocol, Replicas};

/// A protocol that is launched from its replicas, even if it has a cluster of its own.
pub struct Hosted(pub std::sync::Arc<dyn Protocol>);

impl Protocol for Hosted {
    protocol_core::forward_description!(0);

    fn replicas(&self, spec: ClusterSpec) -> Result<Replicas, LaunchError> {
        self.0.replicas(spec)
    }
}
