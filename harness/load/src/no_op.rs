//! A protocol that does nothing. Its response time and CPU time are the instrument's own, and are part of every other
//! row: the generator, the hand-over to the cluster's thread, the driver and the application. It is in this crate
//! because its driver has to be optimised like those of the protocols.

use std::sync::Arc;

use async_trait::async_trait;
use protocol_core::{
    Boot, Cluster, Command, Descriptor, DriverOptions, Effects, Family, Input, LaunchError, LaunchSpec,
    Message, Protocol, Replica, ReplicaId, Replicas, Slot, Time, View, Wire, WireError,
};

/// The name of the protocol that does nothing, whose row is the instrument's floor.
pub const NO_OP: &str = "no-op";

/// One replica that applies each command at once, whatever size a scenario asks for.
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
        let replicas = Replicas::new(DriverOptions::of(&self.descriptor()), |_: Boot<Command>| Ok(Alone(0)));
        replicas.launch(&LaunchSpec { replicas: 1, ..spec }).await
    }
}

/// The replica, with its next slot.
struct Alone(u64);

impl Replica for Alone {
    type Message = NoMessage;
    type Record = Command;

    fn step(&mut self, _now: Time, input: Input<NoMessage>, effects: &mut Effects<Self>) {
        match input {
            Input::Start => effects.new_view(View(0), Some(ReplicaId(0))),
            Input::Requests(commands) => {
                effects.proposed();
                for command in commands {
                    effects.deliver(Slot(self.0), command);
                    self.0 += 1;
                }
            }
            _ => {}
        }
    }
}

#[derive(Clone)]
struct NoMessage;

impl Message for NoMessage {}

impl Wire for NoMessage {
    fn encode(&self, _buffer: &mut Vec<u8>) {}

    fn decode(_bytes: bytes::Bytes) -> Result<Self, WireError> {
        Ok(NoMessage)
    }

    fn encoded_len(&self) -> usize {
        0
    }
}
