//! A protocol that does nothing. Its response time and CPU time are the harness's overhead, which every other row
//! includes: the generator, the hand-over to the cluster's thread, the driver and the application. It is in this crate
//! because its driver must be optimised like those of the protocols.
//!
//! If a scenario has sockets or a log, it makes the minimum use of them that a replicated commit needs: one round trip
//! to a second replica, and one concurrent flush.

use std::collections::VecDeque;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use protocol_core::{
    Boot, Cluster, Command, Descriptor, DriverOptions, Effects, Family, Input, LaunchError, LaunchSpec,
    Message, NetworkKind, Protocol, Replica, ReplicaId, Replicas, Slot, StorageSpec, SyncToken, Time, View,
    Wire, WireError,
};

/// The name of the protocol that does nothing, whose row is the instrument's floor.
pub const NO_OP: &str = "no-op";

const LEADER: ReplicaId = ReplicaId(0);
const FOLLOWER: ReplicaId = ReplicaId(1);

/// The protocol that does nothing. Regardless of the scenario's cluster size, it has one replica that applies each
/// command immediately, or two replicas if the network uses sockets.
pub struct NoOp;

#[async_trait]
impl Protocol for NoOp {
    fn descriptor(&self) -> Descriptor {
        Descriptor {
            implementation: "the instrument's floor",
            commit_means: "applied at once by one replica",
            ..Descriptor::new(NO_OP, Family::Quorum)
        }
    }

    fn promise(&self) -> &'static str {
        "nothing: this row is the instrument's floor"
    }

    async fn launch(&self, spec: LaunchSpec) -> Result<Arc<dyn Cluster>, LaunchError> {
        let has_socket = spec.network.kind != NetworkKind::Channel;
        let has_log = spec.storage != StorageSpec::Memory;
        let make = move |_: Boot<Command>| Ok(NoOpReplica { has_socket, has_log, ..NoOpReplica::default() });
        let replicas = Replicas::new(DriverOptions::of(&self.descriptor()), make);
        replicas.launch(&LaunchSpec { replicas: 1 + usize::from(has_socket), ..spec }).await
    }
}

/// The no-op replica. Its counters count commands since the launch.
#[derive(Default)]
struct NoOpReplica {
    has_socket: bool,
    has_log: bool,
    /// Commands that wait for the follower's answer or for the flush.
    waiting: VecDeque<Command>,
    answered: u64,
    flushed: u64,
    applied: u64,
}

impl NoOpReplica {
    fn apply(&mut self, command: Command, effects: &mut Effects<Self>) {
        effects.deliver(Slot(self.applied), command);
        self.applied += 1;
    }

    fn accept_commands(&mut self, commands: Vec<Command>, effects: &mut Effects<Self>) {
        effects.proposed();
        if !self.has_socket && !self.has_log {
            return commands.into_iter().for_each(|command| self.apply(command, effects));
        }
        for command in commands {
            if self.has_socket {
                effects.send(FOLLOWER, RoundTrip(Some(command.clone())));
            }
            if self.has_log {
                effects.persist(command.clone());
            }
            self.waiting.push_back(command);
        }
        if self.has_log {
            effects.sync(SyncToken(self.applied + self.waiting.len() as u64));
        }
    }
}

impl Replica for NoOpReplica {
    type Message = RoundTrip;
    type Record = Command;
    const FIFO: bool = true;

    fn step(&mut self, _now: Time, input: Input<RoundTrip>, effects: &mut Effects<Self>) {
        match input {
            Input::Start => effects.new_view(View(0), Some(LEADER)),
            Input::Requests(commands) => self.accept_commands(commands, effects),
            Input::Message { message: RoundTrip(Some(command)), .. } => {
                self.apply(command, effects);
                effects.send(LEADER, RoundTrip(None));
            }
            Input::Message { message: RoundTrip(None), .. } => self.answered += 1,
            Input::Synced(token) => self.flushed = token.0,
            _ => {}
        }
    }

    fn flush(&mut self, _now: Time, effects: &mut Effects<Self>) {
        while (!self.has_socket || self.applied < self.answered)
            && (!self.has_log || self.applied < self.flushed)
            && let Some(command) = self.waiting.pop_front()
        {
            self.apply(command, effects);
        }
    }
}

/// A command on its way to the follower, or the empty answer.
#[derive(Clone)]
struct RoundTrip(Option<Command>);

impl Message for RoundTrip {}

impl Wire for RoundTrip {
    fn encode(&self, buffer: &mut Vec<u8>) {
        self.0.iter().for_each(|command| command.encode(buffer));
    }

    fn decode(bytes: Bytes) -> Result<Self, WireError> {
        (!bytes.is_empty()).then(|| Command::decode(bytes)).transpose().map(RoundTrip)
    }

    fn encoded_len(&self) -> usize {
        self.0.as_ref().map_or(0, Command::encoded_len)
    }
}
