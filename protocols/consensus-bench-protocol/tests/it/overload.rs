//! Tests that replicas do not work on requests whose clients have given up, in real and virtual time.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use protocol_core::{
    Answered, Answers, Boot, ClientRule, Command, CommandId, Committed, DriverOptions, Effects, Fault, Input,
    LaunchError, LaunchSpec, Replica, ReplicaCluster, ReplicaId, Reply, Request, SimulatedCluster,
    Simulation, SimulationSpec, Slot, SubmitError, Time, TimerId, submit_and_wait,
};
use tokio::sync::mpsc;

use super::NoMessage;

const SECOND: u64 = 1_000_000_000;
const TICK: Duration = Duration::from_millis(1);
const COMMANDS_PER_TICK: usize = 10;
const CAPACITY_PER_S: u64 = 10_000;

/// A replica that accepts every command, and delivers them from a queue at a fixed rate.
#[derive(Default)]
struct Queue {
    commands: VecDeque<Command>,
}

impl Replica for Queue {
    type Message = NoMessage;
    type Record = Command;

    fn step(&mut self, _: Time, input: Input<NoMessage>, effects: &mut Effects<Self>) {
        match input {
            Input::Requests(commands) => self.commands.extend(commands),
            Input::Start | Input::Timer(_) => {
                for command in self.commands.drain(..self.commands.len().min(COMMANDS_PER_TICK)) {
                    effects.deliver(Slot(command.id().0), command);
                }
                effects.set_timer(TimerId(0), TICK);
            }
            _ => {}
        }
    }
}

fn queue(_: Boot<Command>) -> Result<Queue, LaunchError> {
    Ok(Queue::default())
}

fn command(id: u64) -> Command {
    Command::new(CommandId(id), b"")
}

fn simulate(clients: ClientRule) -> Box<dyn Simulation> {
    let options = DriverOptions { clients, ..DriverOptions::default() };
    SimulatedCluster::launch(&SimulationSpec::uniform(1, TICK, 1), options, queue).unwrap()
}

#[test]
fn a_simulated_cluster_serves_a_low_load_again_after_an_overload() {
    let everyone = ClientRule::Everyone { matching: 1 };
    for rule in [ClientRule::Leader, ClientRule::Coordinator, everyone, ClientRule::Broadcast] {
        let mut simulation = simulate(rule);
        let overload = (0..3 * SECOND).step_by((SECOND / (4 * CAPACITY_PER_S)) as usize);
        let low_load = (3 * SECOND..5 * SECOND).step_by(SECOND as usize / 500);
        let times: Vec<u64> = overload.chain(low_load).collect();
        for (id, &at) in (0..).zip(&times) {
            simulation.submit(Time(at), command(id), Time(at + SECOND));
        }
        simulation.run_until(Time(6 * SECOND));

        let answers = simulation.take_answers();
        let took = |answer: &Answered| answer.answered.0 - answer.submitted.0;
        let in_time = answers.iter().filter(|answer| answer.outcome.is_ok() && took(answer) <= SECOND);
        let delivered = simulation.observe().replicas[0].delivered;
        assert_eq!(in_time.count() as u64, delivered, "{rule:?}: every delivery has a client");
        assert!(delivered >= 3 * CAPACITY_PER_S, "{rule:?}: only {delivered} deliveries");
        assert_eq!(answers.len(), times.len(), "{rule:?}");
        for answer in answers.iter().filter(|answer| answer.submitted.0 >= 4 * SECOND) {
            assert!(answer.outcome.is_ok() && took(answer) < SECOND / 100, "{rule:?}: {answer:?}");
        }
    }
}

/// Returns the answers in time per second, for the requests of the fourth second of a constant rate.
fn served_later(rate_per_s: u64, timeout: u64, client_delay: Duration) -> u64 {
    const SECONDS: u64 = 5;
    let mut spec = SimulationSpec::uniform(1, TICK, 1);
    spec.client_delays = vec![client_delay];
    let mut simulation = SimulatedCluster::launch(&spec, DriverOptions::default(), queue).unwrap();
    for (id, at) in (0..).zip((0..SECONDS * SECOND).step_by((SECOND / rate_per_s) as usize)) {
        simulation.submit(Time(at), command(id), Time(at + timeout));
    }
    simulation.run_until(Time(SECONDS * SECOND + timeout));
    let is_served = |answer: &&Answered| {
        let is_later = (3 * SECOND..4 * SECOND).contains(&answer.submitted.0);
        is_later && answer.outcome.is_ok() && answer.answered.0 - answer.submitted.0 <= timeout
    };
    simulation.take_answers().iter().filter(is_served).count() as u64
}

#[test]
fn an_overloaded_cluster_keeps_serving_even_if_its_first_window_outlasts_the_timeout() {
    let served = served_later(4 * CAPACITY_PER_S, SECOND / 4, Duration::ZERO);
    assert!(served >= CAPACITY_PER_S * 9 / 10, "{served}");
}

#[test]
fn a_long_latency_is_not_mistaken_for_an_overload() {
    assert_eq!(served_later(8_000, 2 * SECOND, Duration::from_millis(350)), 8_000);
}

#[test]
fn a_simulated_replica_does_not_receive_expired_requests() {
    let mut simulation = simulate(ClientRule::Leader);
    simulation.inject(Fault::Pause(ReplicaId(0))).unwrap();
    simulation.submit(Time(0), command(0), Time(SECOND));
    simulation.submit(Time(0), command(1), Time(3 * SECOND));
    simulation.run_until(Time(2 * SECOND));
    simulation.inject(Fault::Resume(ReplicaId(0))).unwrap();
    simulation.run_until(Time(3 * SECOND));
    let outcomes: Vec<_> = simulation.take_answers().iter().map(|answer| answer.outcome).collect();
    assert_eq!(outcomes, [Err(SubmitError::TimedOut), Ok(Slot(1))]);
    assert_eq!(simulation.observe().replicas[0].delivered, 1);
}

struct Outcomes(mpsc::UnboundedSender<Result<Committed, SubmitError>>);

impl Answers for Outcomes {
    fn answer(&self, _: CommandId, outcome: Result<Committed, SubmitError>) {
        self.0.send(outcome).ok();
    }
}

#[tokio::test]
#[expect(clippy::disallowed_methods, reason = "a deadline of the real clock")]
async fn a_real_replica_does_not_receive_expired_requests() {
    let spec = LaunchSpec::in_memory(1);
    let cluster = ReplicaCluster::launch(&spec, DriverOptions::default(), queue).await.unwrap();
    let (sender, mut outcomes) = mpsc::unbounded_channel();
    let now = Instant::now();
    let reply = Reply::new(CommandId(0), Arc::new(Outcomes(sender)));
    cluster.submit(Request::new(command(0), now, now, reply));
    submit_and_wait(&*cluster, command(1)).await.unwrap();
    assert_eq!(outcomes.recv().await, Some(Err(SubmitError::TimedOut)));
    assert_eq!(cluster.observe().replicas[0].delivered, 1);
    cluster.stop().await;
}
