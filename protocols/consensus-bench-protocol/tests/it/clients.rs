//! Tests of every client rule in real and virtual time, with toy replicas that follow the rule or violate it.

use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, Bytes};
use protocol_core::{
    Answered, Boot, ClientRule, Cluster, Command, CommandId, DriverOptions, Effects, Fault, Input,
    LaunchError, LaunchSpec, Message, Order, Rejection, Replica, ReplicaCluster, ReplicaId, Seal,
    SimulatedCluster, SimulationSpec, Slot, SubmitError, Time, Wire, WireError, submit_and_wait,
};

const SEAL: &[u8] = b"sealed";
const MILLISECOND: Duration = Duration::from_millis(1);

#[derive(Clone, Debug)]
struct Update(Command);

impl Wire for Update {
    fn encode(&self, buffer: &mut Vec<u8>) {
        self.0.encode(buffer);
    }
    fn decode(bytes: Bytes) -> Result<Self, WireError> {
        Command::decode(bytes).map(Update)
    }
    fn encoded_len(&self) -> usize {
        self.0.encoded_len()
    }
}

impl Message for Update {}

/// The way in which a toy replica handles a command.
#[derive(Clone, Copy)]
enum Handling {
    /// Delivers the command. The first `byzantine` replicas reply with a wrong slot instead.
    Answer { byzantine: u32 },
    /// Delivers the command, and broadcasts it for the other replicas to deliver.
    Spread,
    /// Accepts the command, and never answers.
    Keep,
}

struct Toy {
    me: ReplicaId,
    replicas: usize,
    handling: Handling,
}

impl Replica for Toy {
    type Message = Update;
    type Record = Command;

    fn step(&mut self, _: Time, input: Input<Update>, effects: &mut Effects<Self>) {
        match input {
            Input::Requests(commands) => commands.into_iter().for_each(|command| self.take(command, effects)),
            Input::Message { message: Update(command), .. } => effects.deliver(Slot(0), command),
            _ => {}
        }
    }
}

impl Toy {
    fn take(&self, command: Command, effects: &mut Effects<Self>) {
        let Ok((command, seal)) = command.unsealed(SEAL.len()) else {
            return effects.reject(Rejection { command: command.id(), leader: None });
        };
        assert_eq!(seal, SEAL);
        match self.handling {
            Handling::Answer { byzantine } if self.me.0 < byzantine => {
                effects.reply(command.id(), Slot(1_000 + u64::from(self.me.0)), 0);
            }
            Handling::Answer { .. } => {
                let output = command.payload().get_u8().into();
                effects.reply(command.id(), Slot(command.id().0), output);
                effects.deliver(Slot(0), command);
            }
            Handling::Keep => effects.proposed(),
            Handling::Spread => {
                effects.broadcast(self.me, self.replicas, &Update(command.clone()));
                effects.deliver(Slot(0), command);
            }
        }
    }
}

fn options(clients: ClientRule) -> DriverOptions {
    let seal = Some(Seal::new(|_| Bytes::from_static(SEAL)));
    DriverOptions { clients, seal, order: Order::Set, ..DriverOptions::default() }
}

fn toys(handling: Handling) -> impl Fn(Boot<Command>) -> Result<Toy, LaunchError> + Send + Sync {
    move |boot| Ok(Toy { me: boot.id, replicas: boot.replicas, handling })
}

fn command(id: u64) -> Command {
    Command::new(CommandId(id), &[42])
}

/// Submits one command to four simulated replicas, after crashing those in `down`. The replicas are 1 ms apart, and the
/// client is i + 1 ms away from replica i.
fn simulated(rule: ClientRule, handling: Handling, down: &[u32]) -> Option<Answered> {
    let client_delays = (1..=4).map(|number| MILLISECOND * number).collect();
    let spec = SimulationSpec { client_delays, ..SimulationSpec::uniform(4, MILLISECOND, 1) };
    let mut simulation = SimulatedCluster::launch(&spec, options(rule), toys(handling)).unwrap();
    for &id in down {
        simulation.inject(Fault::Crash(ReplicaId(id))).unwrap();
    }
    simulation.submit(Time(0), command(2), Time(1_000_000_000));
    simulation.run_until(Time(2_000_000_000));
    let mut answers = simulation.take_answers();
    assert!(answers.len() <= 1, "{answers:?}");
    answers.pop()
}

async fn real(rule: ClientRule, handling: Handling, down: &[u32]) -> Result<(Slot, u64), SubmitError> {
    let cluster: Arc<dyn Cluster> =
        ReplicaCluster::launch(&LaunchSpec::in_memory(4), options(rule), toys(handling)).await.unwrap();
    for &id in down {
        cluster.inject(Fault::Crash(ReplicaId(id))).await.unwrap();
    }
    let committed = submit_and_wait(&*cluster, command(2)).await;
    cluster.stop().await;
    committed.map(|committed| (committed.slot, committed.output))
}

#[tokio::test]
async fn enough_matching_answers_complete_the_request() {
    let rule = ClientRule::Everyone { matching: 2 };
    let handling = Handling::Answer { byzantine: 1 };
    let answered = simulated(rule, handling, &[]).unwrap();
    assert_eq!((answered.outcome, answered.output), (Ok(Slot(2)), 42));
    // The Byzantine replica answers first, and then the second and third replicas agree.
    assert_eq!(answered.answered, Time(6_000_000));
    assert_eq!(real(rule, handling, &[]).await, Ok((Slot(2), 42)));
}

#[tokio::test]
async fn answers_that_can_never_agree_are_a_failure() {
    let rule = ClientRule::Everyone { matching: 2 };
    let handling = Handling::Answer { byzantine: 3 };
    assert_eq!(simulated(rule, handling, &[]).unwrap().outcome, Err(SubmitError::Unavailable));
    assert_eq!(real(rule, handling, &[]).await, Err(SubmitError::Unavailable));
}

#[tokio::test]
async fn crashed_coordinator_is_skipped() {
    let rule = ClientRule::Coordinator;
    let handling = Handling::Answer { byzantine: 0 };
    let answered = simulated(rule, handling, &[2]).unwrap();
    // The time is a round trip to replica 2, the retry delay, and a round trip to replica 3.
    assert_eq!((answered.outcome, answered.answered), (Ok(Slot(2)), Time((3 + 3 + 5 + 4 + 4) * 1_000_000)));
    assert_eq!(real(rule, handling, &[2]).await, Ok((Slot(2), 42)));
}

/// The command is not retried, because it might then take effect twice.
#[tokio::test]
async fn accepted_command_is_lost_when_its_coordinator_crashes() {
    let rule = ClientRule::Coordinator;
    let handling = Handling::Keep;
    let spec = SimulationSpec::uniform(4, MILLISECOND, 1);
    let mut simulation = SimulatedCluster::launch(&spec, options(rule), toys(handling)).unwrap();
    simulation.submit(Time(0), command(2), Time(1_000_000_000));
    simulation.run_until(Time(500));
    simulation.inject(Fault::Crash(ReplicaId(2))).unwrap();
    simulation.run_until(Time(2_000_000_000));
    let outcomes: Vec<_> = simulation.take_answers().iter().map(|answer| answer.outcome).collect();
    assert_eq!(outcomes, [Err(SubmitError::Lost)]);

    let cluster: Arc<dyn Cluster> =
        ReplicaCluster::launch(&LaunchSpec::in_memory(4), options(rule), toys(handling)).await.unwrap();
    let submitted = {
        let cluster = cluster.clone();
        tokio::spawn(async move { submit_and_wait(&*cluster, command(2)).await })
    };
    while cluster.observe().total().proposals == 0 {
        tokio::time::sleep(MILLISECOND).await;
    }
    cluster.inject(Fault::Crash(ReplicaId(2))).await.unwrap();
    assert_eq!(submitted.await.unwrap().unwrap_err(), SubmitError::Lost);
    cluster.stop().await;
}

#[tokio::test]
async fn a_broadcast_is_over_once_every_live_replica_has_it() {
    let answered = simulated(ClientRule::Broadcast, Handling::Spread, &[0]).unwrap();
    assert_eq!(answered.outcome, Ok(Slot(0)));
    assert_eq!((answered.taken_up, answered.answered), (Time(3_000_000), Time(4_000_000)));
    let spread = answered.spread.unwrap();
    assert_eq!((spread.half, spread.most), (Time(4_000_000), Time(0)), "one of four is down");
    assert_eq!(real(ClientRule::Broadcast, Handling::Spread, &[0]).await, Ok((Slot(0), 0)));
}

#[tokio::test]
async fn broadcast_starts_at_the_next_replica_if_its_origin_is_down() {
    let answered = simulated(ClientRule::Broadcast, Handling::Spread, &[2]).unwrap();
    assert_eq!(answered.outcome, Ok(Slot(0)));
    assert_eq!(real(ClientRule::Broadcast, Handling::Spread, &[2]).await, Ok((Slot(0), 0)));
}
