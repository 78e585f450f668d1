//! A minimal library that runs one task for a test.

use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;
use protocol_core::{
    ClusterSpec, Command, Content, Descriptor, DriverOptions, Encoded, Family, LaunchError, Protocol,
    ReplicaId, Replicas, WireError,
};
use protocol_tokio::{Library, Port, Reply};

type Task = Pin<Box<dyn Future<Output = ()> + Send>>;

pub struct Ping(pub Bytes);

impl Content for Ping {
    fn encode(&self, buffer: &mut Vec<u8>) {
        buffer.extend_from_slice(&self.0);
    }

    fn decode(bytes: Bytes) -> Result<Self, WireError> {
        Ok(Ping(bytes))
    }
}

pub fn ping() -> Encoded<Ping> {
    Encoded::new(Ping(Bytes::from_static(b"ping")))
}

/// A library that answers each call with its request.
pub struct Echo;

impl Library for Echo {
    type Message = Encoded<Ping>;
    type Record = Command;

    fn propose(&mut self, _: Vec<Command>) {}

    fn serve(&mut self, _: ReplicaId, request: Encoded<Ping>, reply: Reply<Echo>) {
        reply.send(request);
    }
}

/// A protocol that runs a task, which receives the port and the records that have survived a crash.
pub struct Probe(Arc<dyn Fn(Port<Echo>, Vec<Command>) -> Task + Send + Sync>);

impl Probe {
    /// Returns a protocol whose replica 0 runs this task after each start.
    pub fn new<F>(task: impl Fn(Port<Echo>, Vec<Command>) -> F + Send + Sync + 'static) -> Probe
    where
        F: Future<Output = ()> + Send + 'static,
    {
        Probe(Arc::new(move |port, records| Box::pin(task(port, records))))
    }
}

impl Protocol for Probe {
    fn descriptor(&self) -> Descriptor {
        Descriptor { cluster_sizes: (1, 3), ..Descriptor::new("probe", Family::Raft) }
    }

    fn replicas(&self, spec: ClusterSpec) -> Result<Replicas, LaunchError> {
        let descriptor = self.descriptor();
        let task = self.0.clone();
        protocol_tokio::replicas(&descriptor, &spec, DriverOptions::of(&descriptor), move |port, boot| {
            if boot.id == ReplicaId(0) {
                tokio::spawn(task(port, boot.records));
            }
            async { Ok(Echo) }
        })
    }
}
