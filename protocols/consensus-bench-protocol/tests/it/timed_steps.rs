//! Tests that the time of a step, an encoding and a decoding is charged to the replica that spends it.

use std::cell::Cell;
use std::time::Duration;

use bytes::Bytes;
use protocol_core::{
    Command, CommandId, DriverOptions, Effects, Input, Message, Replica, ReplicaId, SimulatedCluster,
    SimulationSpec, Time, Wire, WireError,
};

const ENCODING_NS: u64 = 10;
const DECODING_NS: u64 = 200;
const REQUEST_NS: u64 = 3_000;
const MESSAGE_NS: u64 = 40_000;

thread_local! {
    /// A clock that advances only when it is read or the toy protocol works.
    static CLOCK: Cell<u64> = const { Cell::new(0) };
}

fn spend(ns: u64) -> u64 {
    CLOCK.replace(CLOCK.get() + ns)
}

#[derive(Clone, Debug)]
struct Word(Command);

impl Wire for Word {
    fn encode(&self, buffer: &mut Vec<u8>) {
        spend(ENCODING_NS);
        self.0.encode(buffer);
    }
    fn decode(bytes: Bytes) -> Result<Self, WireError> {
        spend(DECODING_NS);
        Command::decode(bytes).map(Word)
    }
    fn encoded_len(&self) -> usize {
        self.0.encoded_len()
    }
}

impl Message for Word {}

/// A toy replica that sends each command from replica 0 to the two others.
struct Forwarder;

impl Replica for Forwarder {
    type Message = Word;
    type Record = Command;

    fn step(&mut self, _: Time, input: Input<Word>, effects: &mut Effects<Self>) {
        match input {
            Input::Requests(commands) => {
                spend(REQUEST_NS);
                commands.into_iter().for_each(|command| effects.broadcast(ReplicaId(0), 3, &Word(command)));
            }
            Input::Message { .. } => _ = spend(MESSAGE_NS),
            _ => {}
        }
    }
}

#[test]
fn the_sender_pays_for_encoding_and_the_receiver_for_decoding() {
    let spec = SimulationSpec::uniform(3, Duration::from_millis(1), 1);
    let mut simulation =
        SimulatedCluster::launch(&spec, DriverOptions::default(), |_| Ok(Forwarder)).unwrap();
    assert!(simulation.time_steps(|| spend(7)));
    simulation.submit(Time(0), Command::new(CommandId(0), &[0; 100]), Time(u64::MAX));
    simulation.run_until(Time(0) + Duration::from_secs(1));
    let mut spent = [(0, 0, 0); 3];
    for step in simulation.take_timed_steps() {
        let (ns, requests, bytes) = spent[step.replica];
        spent[step.replica] = (ns + step.ns, requests + step.requests, bytes + step.received_bytes);
    }
    let follower = (DECODING_NS + MESSAGE_NS, 0, 112);
    assert_eq!(spent, [(REQUEST_NS + 2 * ENCODING_NS, 1, 0), follower, follower]);
}
