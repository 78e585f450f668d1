//! Clients with one command in flight each, on a cluster in virtual time.

use std::collections::BTreeMap;
use std::time::Duration;

use consensus_bench_run::safety::{Claims, Registers, check};
use protocol_core::{
    Answered, CommandId, CommandSource, IdSet, LaunchError, Protocol, Settings, Simulation, SimulationSpec,
    Time,
};

use crate::Routine;

const REPLICAS: usize = 3;
const CLIENTS: usize = 64;
const PAYLOAD_BYTES: usize = 128;
/// Enough commits to elect a leader, fill the batches and grow the buffers to their steady size.
const WARM_UP_COMMITS: usize = 512;
const COMMITS: usize = 1024;
const ONE_WAY: Duration = Duration::from_micros(250);
const SEED: u64 = 1;
/// The clients' timeout. Gossip may miss a replica, and the answer would then never come.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(10);
/// The time without any answer after which the run counts as stalled.
const STALL_TIMEOUT: Duration = Duration::from_secs(600);
/// The time that replicas have to catch up before they are compared.
const SETTLE_TIME: Duration = Duration::from_secs(10);

/// A closed loop past its warm-up. One operation is one commit.
pub struct ClosedLoop {
    simulation: Box<dyn Simulation>,
    commands: CommandSource,
    next_id: u64,
    /// The send time of each command, by id.
    sent: Vec<Time>,
    /// The answers in order of arrival.
    answers: Vec<Answered>,
    acknowledged: usize,
    stalled: bool,
    registers: Option<Registers>,
}

impl ClosedLoop {
    /// Starts and warms up the smallest cluster of at least three replicas that the protocol supports.
    pub fn start(protocol: &dyn Protocol) -> Result<ClosedLoop, LaunchError> {
        let descriptor = protocol.descriptor();
        let spec = SimulationSpec::uniform(descriptor.size_for(REPLICAS), ONE_WAY, SEED);
        let settings = Settings::checked(BTreeMap::new(), &descriptor)?;
        // Reserve room for every answer and for a last batch that overshoots, because reallocations would be counted.
        let room = 2 * (WARM_UP_COMMITS + COMMITS + CLIENTS);
        let mut clients = ClosedLoop {
            simulation: protocol.simulate(&spec)?,
            commands: CommandSource::default(),
            next_id: 0,
            sent: Vec::with_capacity(room),
            answers: Vec::with_capacity(room),
            acknowledged: 0,
            stalled: false,
            registers: Registers::of(&descriptor, &settings),
        };
        (0..CLIENTS).for_each(|_| clients.send(Time(0)));
        clients.commit(WARM_UP_COMMITS);
        Ok(clients)
    }

    fn send(&mut self, at: Time) {
        let command = self.commands.command(CommandId(self.next_id), &[0x5A; PAYLOAD_BYTES]);
        self.next_id += 1;
        self.sent.push(at);
        self.simulation.submit(at, command, at + CLIENT_TIMEOUT);
    }

    /// Commits at least `commits` commands, and returns the actual number. Other commands are still in flight at the
    /// end.
    fn commit(&mut self, commits: usize) -> usize {
        let before = self.acknowledged;
        while self.acknowledged - before < commits && !self.stalled {
            self.stalled = !self.simulation.run_until_answer(self.simulation.now() + STALL_TIMEOUT);
            for answered in self.simulation.take_answers() {
                self.answers.push(answered);
                self.acknowledged += usize::from(answered.outcome.is_ok());
                self.send(answered.answered);
            }
        }
        self.acknowledged - before
    }

    /// Replays the requests and answers to the register checker in order of time, and returns its violations.
    fn check_registers(&self, registers: Registers) -> Vec<String> {
        let mut registers = registers;
        let mut sent = (0..).map(CommandId).zip(&self.sent).peekable();
        for answered in &self.answers {
            while let Some((id, at)) = sent.next_if(|(_, at)| **at < answered.answered) {
                registers.invoke(id, at.0);
            }
            let output = answered.outcome.is_ok().then_some(answered.output);
            registers.answer(answered.id, answered.answered.0, output);
        }
        registers.broken()
    }
}

impl Routine for ClosedLoop {
    fn run(&mut self) -> u64 {
        self.commit(COMMITS) as u64
    }

    fn check(&mut self) -> Result<(), String> {
        if self.stalled {
            return Err(format!("no answer for {STALL_TIMEOUT:?} of virtual time"));
        }
        self.simulation.run_until(self.simulation.now() + SETTLE_TIME);
        self.answers.extend(self.simulation.take_answers());
        let mut acknowledged = IdSet::default();
        let answers = self.answers.iter().filter(|answered| answered.outcome.is_ok());
        answers.for_each(|answered| {
            acknowledged.insert(answered.id);
        });
        let claims = Claims { submitted: self.next_id, acknowledged };
        let mut broken = check(&self.simulation.audit(), &self.simulation.observe(), &claims).violations;
        if let Some(registers) = self.registers.take() {
            broken.extend(self.check_registers(registers));
        }
        if broken.is_empty() { Ok(()) } else { Err(broken.join("; ")) }
    }
}
