//! A real-time cluster whose replicas run in a child process.

use std::sync::Arc;
use std::time::Instant;

use async_trait::async_trait;
use protocol_core::{
    AppliedLog, Change, ChangeError, ClientRule, Cluster, DiskFault, DiskFaultError, DiskSeen, Fault,
    FaultError, LiveError, Mix, Observation, ProcessUse, ReplicaId, Request, Standing,
};

use crate::link::Link;

/// A wrapper that adds the child's CPU time and failure to the contract's cluster.
pub(crate) struct ProgramCluster {
    pub(crate) inner: Arc<dyn Cluster>,
    pub(crate) link: Arc<Link>,
}

#[async_trait]
impl Cluster for ProgramCluster {
    /// Returns a process that cannot be observed, because the live child's usage includes the cost of the pipe. It has the
    /// CPU time of the children, which would otherwise count as that of other programs that disturb the run.
    fn processes(&self) -> Vec<ProcessUse> {
        let cpu_ns = self.link.cpu_ns_of_children();
        vec![ProcessUse { replica: ReplicaId(0), process: 0, cpu_ns, resident_bytes: 0, stored_bytes: 0 }]
    }

    fn cpu_ns_by_replay(&self, until: Instant) -> Option<u64> {
        self.link.replay_until(until)
    }

    fn refuses(&self) -> Option<String> {
        self.link.failure().map(String::from)
    }

    fn observe(&self) -> Observation {
        let mut observation = self.inner.observe();
        if let Some(failure) = self.link.failure() {
            observation.replicas.iter_mut().for_each(|replica| replica.failure = Some(failure.into()));
        }
        observation
    }

    async fn stop(&self) {
        self.inner.stop().await;
        self.link.close();
    }

    fn submit(&self, request: Request) {
        self.inner.submit(request);
    }

    async fn inject(&self, fault: Fault) -> Result<(), FaultError> {
        self.inner.inject(fault).await
    }

    async fn break_disk(&self, id: ReplicaId, fault: DiskFault) -> Result<(), DiskFaultError> {
        self.inner.break_disk(id, fault).await
    }

    fn disk_seen(&self, id: ReplicaId) -> DiskSeen {
        self.inner.disk_seen(id)
    }

    fn change(&self, at: ReplicaId, change: Change) -> Result<(), ChangeError> {
        self.inner.change(at, change)
    }

    fn standing(&self, id: ReplicaId) -> Standing {
        self.inner.standing(id)
    }

    fn set_live(&self, name: &str, value: f64) -> Result<(), LiveError> {
        self.inner.set_live(name, value)
    }

    fn audit(&self) -> Vec<(ReplicaId, AppliedLog)> {
        self.inner.audit()
    }

    fn mix(&self) -> Option<Mix> {
        self.inner.mix()
    }

    fn client_rule(&self) -> ClientRule {
        self.inner.client_rule()
    }
}
