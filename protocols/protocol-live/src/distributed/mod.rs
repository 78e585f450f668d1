//! Runs each replica of a library in a separate process, instead of all on one thread.
//!
//! The program starts itself once for every replica. Each such process launches its protocol for one
//! [`Seat`](protocol_core::Seat) and serves the coordinator, which runs the clients and injects the faults: a crash is
//! `SIGKILL`, and a pause is `SIGSTOP`. Replicas may be on other hosts, where the same program starts and stops them.

mod cluster;

use std::io;
use std::net::TcpListener;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use cluster::DistributedCluster;
use protocol_core::{
    Change, Cluster, Descriptor, LaunchError, LaunchSpec, Protocol, Seat, Settings, Simulation,
    SimulationSpec, Timing,
};
use protocol_data_plane::replicas::{self, Guest, Invitation};

use crate::assignment::{Assignment, Start};
use crate::hosts::{Agent, Hosts, NodeKind};

/// Runs one replica until its coordinator disconnects.
pub fn serve(protocol: &dyn Protocol, assignment: Assignment) -> io::Result<()> {
    let Assignment { replica, addresses, control, password, spec } = assignment;
    let bind = |address| {
        TcpListener::bind(address)
            .map_err(|error| io::Error::new(error.kind(), format!("{address}: {error}")))
    };
    let seat = Seat::new(replica, bind(addresses[replica.index()])?, addresses);
    replicas::serve(protocol, spec, replica, seat, bind(control)?, password)
}

/// A protocol whose replicas have a process each.
pub struct Distributed {
    protocol: Arc<dyn Protocol>,
    start: Arc<Start>,
    agent: Agent,
    hosts: Arc<Hosts>,
}

impl Distributed {
    /// Wraps a protocol so that its replicas are placed on `hosts` round-robin. On other hosts `agent` starts them.
    pub fn new(protocol: Arc<dyn Protocol>, start: Arc<Start>, agent: Agent, hosts: Arc<Hosts>) -> Self {
        Distributed { protocol, start, agent, hosts }
    }
}

#[async_trait]
impl Protocol for Distributed {
    fn descriptor(&self) -> Descriptor {
        self.protocol.descriptor()
    }

    fn promise(&self) -> &'static str {
        self.protocol.promise()
    }

    fn survives_power_failure(&self) -> bool {
        self.protocol.survives_power_failure()
    }

    fn election_window(&self, timing: Timing, settings: &Settings) -> (Duration, Duration) {
        self.protocol.election_window(timing, settings)
    }

    fn supports(&self, change: &Change) -> bool {
        self.protocol.supports(change)
    }

    fn slowest_start(&self) -> Duration {
        self.protocol.slowest_start()
    }

    async fn launch(&self, spec: LaunchSpec) -> Result<Arc<dyn Cluster>, LaunchError> {
        let hosts = (self.hosts)().map_err(|error| LaunchError::Library(error.to_string()))?;
        let node_kind = NodeKind::Replicas(self.start.clone());
        Ok(DistributedCluster::launch(self.protocol.descriptor(), spec, &node_kind, &self.agent, &hosts)
            .await?)
    }

    async fn join(&self, invitation: &str) -> Result<Arc<dyn Cluster>, LaunchError> {
        let failed =
            |error: io::Error| LaunchError::Library(format!("the replicas can't be reached: {error}"));
        let invitation: Invitation =
            serde_json::from_str(invitation).map_err(|error| LaunchError::Library(error.to_string()))?;
        Ok(Guest::join(invitation).await.map_err(failed)?)
    }

    fn simulate(&self, _: &SimulationSpec) -> Result<Box<dyn Simulation>, LaunchError> {
        let why = "virtual time has no processes; name the protocol without its place";
        Err(LaunchError::NotSimulated { protocol: self.descriptor().name, why })
    }
}
