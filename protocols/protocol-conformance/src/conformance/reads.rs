//! Checks of reads in log-based protocols, whether or not the reads go through the log.
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "tests fail by panicking")]

use std::collections::BTreeMap;
use std::time::Duration;

use protocol_core::{
    Answered, Fault, Mix, Operation, Protocol, ReplicaId, Settings, Simulation, SimulationSpec, Tunable,
};

use super::failure::{Clock, brief, not_tried, record_wait};
use super::size;
use super::virtual_time::{NEVER, command, one_by_one, run_for, submit};

/// The time within which an isolated leader learns that it no longer leads.
const STEP_DOWN_TIMEOUT: Duration = Duration::from_secs(10);
/// The time within which another replica must become the leader.
const FAILOVER_TIMEOUT: Duration = Duration::from_secs(300);
/// The time within which a read is answered if it waits for no write. `READ_AFTER_WRITE_TIMEOUT` applies if it does.
const READ_TIMEOUT: Duration = Duration::from_secs(10);
const READ_AFTER_WRITE_TIMEOUT: Duration = Duration::from_secs(300);
/// The interval at which the leader is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// A cluster with one register, and the ids of its reads and writes.
struct RegisterCluster {
    simulation: Box<dyn Simulation>,
    mix: Mix,
    next_id: u64,
}

impl RegisterCluster {
    /// Launches the cluster, or returns `None` if the protocol does not support reads or this `flag`.
    fn launch(protocol: &dyn Protocol, flag: Option<&Tunable>) -> Option<RegisterCluster> {
        let descriptor = protocol.descriptor();
        let lists = |tunable: &Tunable| descriptor.tunables.iter().any(|listed| listed.name == tunable.name);
        if !lists(&Operation::READ_PERCENT_OF_LOG) || !flag.is_none_or(lists) {
            return None;
        }
        let set = [(Operation::READ_PERCENT_OF_LOG.name, 50.0)].into_iter();
        let set = set.chain(flag.map(|flag| (flag.name, 1.0)));
        let values: BTreeMap<String, f64> = set.map(|(name, value)| (name.to_string(), value)).collect();
        let settings = Settings::checked(values, &descriptor).unwrap().or(&Operation::KEYS, 1.0);
        let mix = Mix::of_log(&settings)?;
        let mut spec = SimulationSpec::uniform(size(protocol), Duration::from_millis(1), 1);
        spec.settings = settings;
        spec.durable = true;
        Some(RegisterCluster { simulation: protocol.simulate(&spec).unwrap(), mix, next_id: 0 })
    }

    /// Returns the id of the next read, or of the next write if `reads` is false.
    fn take_id(&mut self, reads: bool) -> u64 {
        let ids = (self.next_id..).map(protocol_core::CommandId);
        let id = ids.into_iter().find(|id| self.mix.is_read(*id) == reads).unwrap().0;
        self.next_id = id + 1;
        id
    }

    fn write(&mut self) -> u64 {
        let id = self.take_id(false);
        one_by_one(&mut *self.simulation, id..id + 1);
        id
    }

    fn read(&mut self) -> u64 {
        let id = self.take_id(true);
        one_by_one(&mut *self.simulation, id..id + 1)[0].output
    }

    /// Reads before anything is written. A leader may delay reads until it has committed an entry in its term, so a
    /// write follows if the read waits. The read may then see that write.
    fn read_first(&mut self) {
        let read = self.take_id(true);
        submit(&mut *self.simulation, read..read + 1);
        let until = self.simulation.now() + READ_TIMEOUT;
        let mut sent = vec![read];
        if !self.simulation.run_until_answer(until) {
            let write = self.take_id(false);
            submit(&mut *self.simulation, write..write + 1);
            sent.push(write);
        }
        let until = self.simulation.now() + READ_AFTER_WRITE_TIMEOUT;
        let mut answers = self.simulation.take_answers();
        while answers.len() < sent.len() {
            let answered = self.simulation.run_until_answer(until);
            assert!(answered, "the first read or write got no answer: {}", brief(&self.simulation.observe()));
            answers.extend(self.simulation.take_answers());
        }
        answers.sort_by_key(|answer| answer.id);
        let good = answers.iter().map(|answer| answer.outcome.is_ok().then_some(answer.id.0));
        assert!(good.eq(sent.iter().copied().map(Some)), "answers to commands {sent:?}: {answers:?}");
        let found = answers[0].output;
        let was_written = sent[1..].iter().any(|&write| found == write + 1);
        assert!(found == 0 || was_written, "the first read returned {found}, which no one wrote");
    }

    /// Sends reads to a former leader until it must have noticed its replacement, and returns the answers.
    fn read_from(&mut self, replica: ReplicaId) -> Vec<Answered> {
        let until = self.simulation.now() + STEP_DOWN_TIMEOUT;
        while self.simulation.now() < until {
            let id = self.take_id(true);
            let now = self.simulation.now();
            assert!(
                self.simulation.submit_to(replica, now, command(id), NEVER),
                "no read can be sent to replica {replica}"
            );
            run_for(&mut *self.simulation, POLL_INTERVAL);
        }
        record_wait(STEP_DOWN_TIMEOUT, Clock::Virtual);
        self.simulation.take_answers()
    }
}

/// Checks that a read sees the last write, in each of the protocol's read modes.
pub fn a_read_sees_the_last_write(protocol: &dyn Protocol) {
    for flag in [None, Some(Operation::LOG_READS), Some(Operation::LEASE_READS)] {
        let Some(mut cluster) = RegisterCluster::launch(protocol, flag.as_ref()) else {
            not_tried("a read mode", "its tunables do not offer this read mode");
            continue;
        };
        cluster.read_first();
        for _ in 0..20 {
            let written = cluster.write();
            assert_eq!(
                [cluster.read(), cluster.read()],
                [written + 1; 2],
                "values of two reads after the write of command {written}"
            );
        }
    }
}

/// Checks that an isolated leader answers no read with stale data while another leader accepts writes.
pub fn a_leader_that_was_replaced_answers_no_read(protocol: &dyn Protocol) {
    let Some(old) = stale_reads(protocol, None) else {
        let why = "it does not support reads, or its clients do not follow a leader";
        return not_tried("a_leader_that_was_replaced_answers_no_read", why);
    };
    assert_eq!(old, 0, "reads that the old leader answered with an overwritten value");
}

/// Isolates the leader, commits a write at the next leader, and returns the number of stale reads that the old leader
/// answers. Returns `None` if the read mode is unsupported, or clients do not follow a leader.
pub fn stale_reads(protocol: &dyn Protocol, flag: Option<&Tunable>) -> Option<usize> {
    let mut cluster = RegisterCluster::launch(protocol, flag)?;
    cluster.write();
    let old = cluster.simulation.observe().leader?;
    let now = cluster.simulation.now();
    let id = cluster.take_id(true);
    if !cluster.simulation.submit_to(old, now, command(id), NEVER) {
        return None;
    }
    run_for(&mut *cluster.simulation, Duration::from_secs(1));
    cluster.simulation.take_answers();
    for peer in ReplicaId::all(size(protocol)).filter(|&peer| peer != old) {
        cluster.simulation.inject(Fault::Cut { from: old, to: peer }).unwrap();
        cluster.simulation.inject(Fault::Cut { from: peer, to: old }).unwrap();
    }
    let until = cluster.simulation.now() + FAILOVER_TIMEOUT;
    while cluster.simulation.observe().leader == Some(old) {
        assert!(
            cluster.simulation.now() < until,
            "a leader that was cut off is not replaced within {FAILOVER_TIMEOUT:?}"
        );
        run_for(&mut *cluster.simulation, POLL_INTERVAL);
    }
    let written = cluster.write();
    let answers = cluster.read_from(old);
    Some(answers.iter().filter(|read| read.outcome.is_ok() && read.output <= written).count())
}
