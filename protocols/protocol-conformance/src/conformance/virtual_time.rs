//! Helpers for driving a cluster in virtual time, for the checks and for an adapter's own tests.
#![allow(
    dead_code,
    clippy::unwrap_used,
    clippy::expect_used,
    reason = "tests fail by panicking, and each takes what it needs"
)]

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use protocol_core::{
    Answered, AppliedLog, Command, CommandId, Fault, Protocol, ReplicaId, Settings, Simulation,
    SimulationSpec, Time,
};

use super::failure::{Clock, brief, record_wait};

/// A deadline that is never reached.
pub const NEVER: Time = Time(u64::MAX);
pub const MILLISECOND: u64 = 1_000_000;
/// The size of each command's payload.
pub const PAYLOAD_BYTES: u64 = 128;
/// The time within which a command is answered if it ever is, whatever fault preceded it.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(300);
/// The interval at which the replicas' logs are polled.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Returns a command whose payload is derived from its id.
pub fn command(id: u64) -> Command {
    Command::new(CommandId(id), &id.to_be_bytes().repeat(PAYLOAD_BYTES as usize / 8))
}

/// Submits these commands at the current time.
pub fn submit(simulation: &mut dyn Simulation, ids: Range<u64>) {
    let now = simulation.now();
    ids.for_each(|id| simulation.submit(now, command(id), NEVER));
}

/// Submits each command after the previous one is answered, asserts that all are committed, and returns the answers.
pub fn one_by_one(simulation: &mut dyn Simulation, ids: Range<u64>) -> Vec<Answered> {
    let one = |id| {
        submit(simulation, id..id + 1);
        let until = simulation.now() + ANSWER_TIMEOUT;
        assert!(
            simulation.run_until_answer(until),
            "command {id} got no answer: {}",
            brief(&simulation.observe())
        );
        let answers = simulation.take_answers();
        assert!(answers.len() == 1 && answers[0].id == CommandId(id), "answers to command {id}: {answers:?}");
        assert!(answers[0].outcome.is_ok(), "command {id} was not committed: {:?}", answers[0].outcome);
        answers[0]
    };
    ids.map(one).collect()
}

/// Commits commands with [`one_by_one`], and returns their latencies in nanoseconds.
pub fn closed_loop(simulation: &mut dyn Simulation, ids: Range<u64>) -> Vec<u64> {
    let answers = one_by_one(simulation, ids);
    answers.iter().map(|answer| answer.answered.0 - answer.submitted.0).collect()
}

/// Advances the simulation by `time`.
pub fn run_for(simulation: &mut dyn Simulation, time: Duration) {
    let until = simulation.now() + time;
    simulation.run_until(until);
}

/// Advances the simulation for so long that a replica which gives up on its quorum after a few seconds has done so.
pub(super) fn outlast_timeouts(simulation: &mut dyn Simulation) {
    const WAIT: Duration = Duration::from_secs(10);
    run_for(simulation, WAIT);
    record_wait(WAIT, Clock::Virtual);
}

/// Runs until these commands are answered, and asserts that each is committed once and that no other command is
/// answered.
pub fn all_answered(simulation: &mut dyn Simulation, ids: Range<u64>) -> Vec<Answered> {
    let until = simulation.now() + ANSWER_TIMEOUT;
    let mut answers = BTreeMap::new();
    while (answers.len() as u64) < ids.end - ids.start {
        assert!(
            simulation.run_until_answer(until),
            "some of commands {ids:?} got no answer: {}",
            brief(&simulation.observe())
        );
        for answer in simulation.take_answers() {
            assert!(
                ids.contains(&answer.id.0) && answer.outcome.is_ok(),
                "expected a commit of one of commands {ids:?}, but got {answer:?}"
            );
            assert!(answers.insert(answer.id, answer).is_none(), "{:?} was answered twice", answer.id);
        }
    }
    answers.into_values().collect()
}

/// Runs until all live replicas agree and have applied at least `commands` commands, or until a long timeout.
pub fn settle(simulation: &mut dyn Simulation, commands: u64) {
    let until = simulation.now() + ANSWER_TIMEOUT;
    let same = |simulation: &dyn Simulation| {
        let logs = simulation.audit();
        let agree = |log: &AppliedLog| log.ids().len() >= commands && log.agrees_with(&logs[0].1) == Ok(true);
        logs.iter().all(|(_, log)| agree(log))
    };
    while simulation.now() < until && !same(simulation) {
        run_for(simulation, POLL_INTERVAL);
    }
}

/// Returns the leader, or the first replica if there is none.
pub fn leader(simulation: &dyn Simulation) -> ReplicaId {
    simulation.observe().leader.unwrap_or(ReplicaId(0))
}

pub fn crash(simulation: &mut dyn Simulation, replicas: impl IntoIterator<Item = ReplicaId>) {
    replicas.into_iter().for_each(|id| simulation.inject(Fault::Crash(id)).unwrap());
}

pub fn restart(simulation: &mut dyn Simulation, replicas: impl IntoIterator<Item = ReplicaId>) {
    for id in replicas {
        super::failure::before_a_restart();
        simulation.inject(Fault::Restart(id)).unwrap();
    }
}

/// Asserts that `live` replicas are running and have applied the same `commands` commands. A command may be delivered
/// twice only if a client has resent it.
pub fn assert_agree(simulation: &dyn Simulation, live: usize, commands: u64) {
    let logs = simulation.audit();
    let resubmissions = simulation.observe().resubmissions;
    assert_eq!(logs.len(), live, "live replicas");
    for (id, log) in &logs {
        assert_eq!(
            log.ids().len(),
            commands,
            "commands that replica {id} applied ({})",
            brief(&simulation.observe())
        );
        assert_eq!(
            log.agrees_with(&logs[0].1),
            Ok(true),
            "whether replica {id} applied the same commands as the first replica"
        );
        assert_eq!(log.violations(), [] as [String; 0], "rules violated by the deliveries of replica {id}");
        assert_eq!(
            log.delivered(),
            commands + log.duplicates(),
            "deliveries of replica {id}, compared with the commands sent including retries"
        );
        assert!(
            log.duplicates() <= resubmissions,
            "replica {id} delivered a command twice that was sent only once"
        );
    }
}

/// Asserts the same as [`assert_agree`], and that no command was delivered twice. This is for protocols that remove
/// duplicates themselves.
pub fn assert_agree_once(simulation: &dyn Simulation, live: usize, commands: u64) {
    assert_agree(simulation, live, commands);
    for (id, log) in simulation.audit() {
        assert_eq!(log.duplicates(), 0, "commands that replica {id} delivered twice");
    }
}

pub fn assert_no_one_accused(simulation: &dyn Simulation) {
    for replica in simulation.observe().replicas {
        assert!(replica.misbehaviour.is_empty(), "a replica accuses another: {:?}", replica.misbehaviour);
    }
}

/// Makes heartbeats and elections so rare that none happens during a measurement.
pub fn quiet(mut spec: SimulationSpec) -> SimulationSpec {
    spec.timing.heartbeat = Duration::from_secs(1_000);
    spec.timing.election_min = Duration::from_secs(10_000);
    spec.timing.election_max = Duration::from_secs(20_000);
    spec
}

/// Sets the jitter and the fraction of lost messages on every link.
pub fn lossy(spec: &mut SimulationSpec, jitter: Duration, loss: f64) {
    for link in spec.links.iter_mut().flatten() {
        link.jitter = jitter;
        link.loss = loss;
    }
}

pub fn settings(protocol: &dyn Protocol, values: &[(&str, f64)]) -> Settings {
    let values = values.iter().map(|&(name, value)| (name.to_string(), value)).collect();
    Settings::checked(values, &protocol.descriptor()).unwrap()
}
