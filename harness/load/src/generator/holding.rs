//! The cluster on which the tests of both loops run.

use std::sync::Mutex;

use async_trait::async_trait;
use protocol_core::{AppliedLog, Cluster, Fault, FaultError, Observation, ReplicaId, Request, locked};

/// A cluster that keeps its requests until the test answers them.
#[derive(Default)]
pub(super) struct Holding(pub(super) Mutex<Vec<Request>>);

#[async_trait]
impl Cluster for Holding {
    fn submit(&self, request: Request) {
        locked(&self.0).push(request);
    }

    async fn inject(&self, _: Fault) -> Result<(), FaultError> {
        Ok(())
    }

    fn observe(&self) -> Observation {
        Observation::default()
    }

    fn audit(&self) -> Vec<(ReplicaId, AppliedLog)> {
        Vec::new()
    }

    async fn stop(&self) {}
}
