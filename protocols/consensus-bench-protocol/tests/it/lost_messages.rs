//! Tests that the simulator frees the messages that no replica will receive. They would otherwise count as a leak of
//! the protocol.

use std::time::Duration;

use protocol_core::{
    Command, CommandId, DriverOptions, Effects, Fault, Input, Replica, ReplicaId, SimulatedCluster,
    SimulationSpec, Time,
};

use crate::Word;

const RECEIVER: ReplicaId = ReplicaId(1);
const ONE_WAY: Duration = Duration::from_millis(10);

/// A replica that sends its one message when it gets a request.
struct Sender(Option<Word>);

impl Replica for Sender {
    type Message = Word;
    type Record = Command;
    const FIFO: bool = true;

    fn step(&mut self, _: Time, input: Input<Word>, effects: &mut Effects<Self>) {
        if let Input::Requests(_) = input {
            effects.send(RECEIVER, self.0.take().unwrap());
        }
    }
}

#[test]
fn a_message_that_is_never_received_is_freed() {
    let crash = Fault::Crash(RECEIVER);
    let cases: [(&[Fault], Option<Fault>); 3] = [
        (&[crash], None),
        (&[crash, Fault::Restart(RECEIVER)], None),
        (&[Fault::Pause(RECEIVER)], Some(crash)),
    ];
    for (on_its_way, after_its_arrival) in cases {
        let content = Command::new(CommandId(0), b"content");
        let for_first_replica = std::sync::Mutex::new(Some(Word(content.clone())));
        let make = move |_| Ok(Sender(for_first_replica.lock().unwrap().take()));
        let mut spec = SimulationSpec::uniform(2, ONE_WAY, 1);
        spec.durable = true;
        let mut simulation = SimulatedCluster::launch(&spec, DriverOptions::default(), make).unwrap();
        simulation.submit(Time(0), Command::new(CommandId(0), b""), Time(u64::MAX));
        simulation.run_until(Time(0) + ONE_WAY / 2);
        assert!(!content.encoded().is_unique());

        on_its_way.iter().for_each(|&fault| simulation.inject(fault).unwrap());
        simulation.run_until(Time(0) + 2 * ONE_WAY);
        after_its_arrival.into_iter().for_each(|fault| simulation.inject(fault).unwrap());
        assert!(content.encoded().is_unique(), "{on_its_way:?}");
    }
}
