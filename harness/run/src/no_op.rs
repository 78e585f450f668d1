//! A protocol that does nothing. Its response time and CPU time are the instrument's own, and are part of every other
//! row: the generator, the hand-over to the cluster's thread, the driver and the application.

use std::sync::Arc;

use async_trait::async_trait;
use consensus_bench_data::plan::{Plan, Work};
use consensus_bench_data::results::NO_OP;
use consensus_bench_data::scenario::Measure;
use protocol_core::{
    Boot, Cluster, Command, Descriptor, DriverOptions, Effects, Family, Input, LaunchError, LaunchSpec,
    Message, Protocol, Replica, ReplicaId, Replicas, Slot, Time, View, Wire, WireError,
};

/// One replica that applies each command at once, whatever size a scenario asks for.
pub(crate) struct NoOp;

/// Whether the instrument's floor is a row of this plan's table: under a constant load in this process.
pub(crate) fn has_floor(plan: &Plan) -> bool {
    let scenario = &plan.scenario;
    matches!(scenario.measure, Measure::Load | Measure::Latency | Measure::Resources)
        && scenario.phases.iter().all(|phase| phase.ramp.is_none())
        && scenario.hooks.is_empty()
        && plan.work == Work::Loads
        && plan.read_percent.is_none()
        && plan.placement == Default::default()
}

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
