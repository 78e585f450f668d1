//! Reads of protocols whose commands are entries of a log, with or without an entry of their own.
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "tests fail by panicking")]

use std::collections::BTreeMap;
use std::time::Duration;

use protocol_core::{
    Answered, Fault, Mix, Operation, Protocol, ReplicaId, Settings, Simulation, SimulationSpec, Tunable,
};

use super::failure::brief;
use super::virtual_time::{NEVER, command, one_by_one, run_for, submit};
use super::{not_tried, size};

/// By now a replica that was cut off knows that it leads no longer.
const SUCCEEDED: Duration = Duration::from_secs(10);
/// By now another replica leads, if any ever does.
const REPLACED: Duration = Duration::from_secs(300);
/// By now a read is answered that waits for no write, and by now one that does.
const READ_ALONE: Duration = Duration::from_secs(10);
const READ_AFTER_WRITE: Duration = Duration::from_secs(300);
/// Between two looks at who leads.
const LOOK_INTERVAL: Duration = Duration::from_millis(1);

/// A cluster with one register, and the ids of its reads and writes.
struct Readable {
    simulation: Box<dyn Simulation>,
    mix: Mix,
    next_id: u64,
}

impl Readable {
    /// None where no command can read.
    fn of(protocol: &dyn Protocol, flag: Option<&Tunable>) -> Option<Readable> {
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
        (spec.settings, spec.durable) = (settings, true);
        Some(Readable { simulation: protocol.simulate(&spec).unwrap(), mix, next_id: 0 })
    }

    /// The id of the next command that reads, or of one that writes.
    fn next(&mut self, reads: bool) -> u64 {
        let ids = (self.next_id..).map(protocol_core::CommandId);
        let id = ids.into_iter().find(|id| self.mix.is_read(*id) == reads).unwrap().0;
        self.next_id = id + 1;
        id
    }

    fn write(&mut self) -> u64 {
        let id = self.next(false);
        one_by_one(&mut *self.simulation, id..id + 1);
        id
    }

    fn read(&mut self) -> u64 {
        let id = self.next(true);
        one_by_one(&mut *self.simulation, id..id + 1)[0].output
    }

    /// Reads before anything is written. A leader may hold reads back until it has committed an entry in its term, so a read
    /// that waits is joined by a write, and may then see it.
    fn read_first(&mut self) {
        let read = self.next(true);
        submit(&mut *self.simulation, read..read + 1);
        let until = self.simulation.now() + READ_ALONE;
        let mut sent = vec![read];
        if !self.simulation.run_until_answer(until) {
            let write = self.next(false);
            submit(&mut *self.simulation, write..write + 1);
            sent.push(write);
        }
        let until = self.simulation.now() + READ_AFTER_WRITE;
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

    /// Has a client ask the replica that led, for as long as that takes it to know better; what it was answered.
    fn read_from(&mut self, replica: ReplicaId) -> Vec<Answered> {
        let until = self.simulation.now() + SUCCEEDED;
        while self.simulation.now() < until {
            let id = self.next(true);
            let now = self.simulation.now();
            assert!(
                self.simulation.submit_to(replica, now, command(id), NEVER),
                "no read can be sent to replica {replica}"
            );
            run_for(&mut *self.simulation, LOOK_INTERVAL);
        }
        self.simulation.take_answers()
    }
}

/// A read sees the last write, in each way that the protocol has of answering reads.
pub fn a_read_sees_the_last_write(protocol: &dyn Protocol) {
    for flag in [None, Some(Operation::LOG_READS), Some(Operation::LEASE_READS)] {
        let Some(mut cluster) = Readable::of(protocol, flag.as_ref()) else {
            not_tried(protocol, "a_read_sees_the_last_write", "its tunables do not offer this read mode");
            continue;
        };
        cluster.read_first();
        for _ in 0..20 {
            let written = cluster.write();
            assert_eq!(
                [cluster.read(), cluster.read()],
                [written + 1; 2],
                "values of two reads after command {written} had written"
            );
        }
    }
}

/// A leader that was cut off, while another one takes writes, answers no read with what it holds.
pub fn a_leader_that_was_replaced_answers_no_read(protocol: &dyn Protocol) {
    let Some(old) = stale_reads(protocol, None) else {
        return not_tried(
            protocol,
            "a_leader_that_was_replaced_answers_no_read",
            "it does not support reads",
        );
    };
    assert_eq!(old, 0, "reads that the old leader answered with an overwritten value");
}

/// Cuts a leader off, has the next one take a write, and counts the reads that the old one answers without it. None where
/// there are no such reads, or clients ask no leader.
pub fn stale_reads(protocol: &dyn Protocol, flag: Option<&Tunable>) -> Option<usize> {
    let mut cluster = Readable::of(protocol, flag)?;
    cluster.write();
    let old = cluster.simulation.observe().leader?;
    let now = cluster.simulation.now();
    let id = cluster.next(true);
    if !cluster.simulation.submit_to(old, now, command(id), NEVER) {
        return None;
    }
    run_for(&mut *cluster.simulation, Duration::from_secs(1));
    cluster.simulation.take_answers();
    for peer in ReplicaId::all(size(protocol)).filter(|&peer| peer != old) {
        cluster.simulation.inject(Fault::Cut { from: old, to: peer }).unwrap();
        cluster.simulation.inject(Fault::Cut { from: peer, to: old }).unwrap();
    }
    let until = cluster.simulation.now() + REPLACED;
    while cluster.simulation.observe().leader == Some(old) {
        assert!(
            cluster.simulation.now() < until,
            "a leader that was cut off is not replaced within {REPLACED:?}"
        );
        run_for(&mut *cluster.simulation, LOOK_INTERVAL);
    }
    let written = cluster.write();
    let answers = cluster.read_from(old);
    Some(answers.iter().filter(|read| read.outcome.is_ok() && read.output <= written).count())
}
