//! A block of a closed loop: a warm-up and some rounds, whose lengths follow the response times.

use std::time::Duration;

use hdrhistogram::Histogram;

use super::closed_loop::clock;
use super::{ClosedLoop, ClosedLoopError, LoopLength, RunningLoop};
use crate::interrupt;
use crate::ledger::{Tally, Waits};

/// A round may take this long before the cluster counts as hung.
pub const ROUND_LIMIT: Duration = Duration::from_secs(60);
/// The time for which a block may run on for its slowest answers, unless its shape says otherwise.
const USUAL_PATIENCE: Duration = Duration::from_secs(20);

/// The size of a block.
#[derive(Clone, Copy, Debug)]
pub struct BlockShape {
    /// The number of clients, each with one request in flight.
    pub clients: usize,
    /// The fewest commands in each round. With a multiple of the clients, a round has whole bursts of answers.
    pub commands: u64,
    /// The number of rounds, which are timed separately.
    pub rounds: usize,
    /// The time limit for a round.
    pub limit: Duration,
    /// The time up to which the block is lengthened for its slowest answers.
    pub patience: Duration,
}

impl BlockShape {
    /// Returns a shape of one round with at least `commands` commands, and equally many for each client.
    pub fn round(clients: usize, commands: u64) -> BlockShape {
        let commands = commands.max(1).next_multiple_of(clients as u64);
        BlockShape { clients, commands, rounds: 1, limit: ROUND_LIMIT, patience: USUAL_PATIENCE }
    }

    /// Returns the shape with rounds that take about `length` at this rate, and have at least `fewest_each` commands for each
    /// client.
    pub fn lasting(self, length: Duration, per_s: f64, fewest_each: u64) -> BlockShape {
        let clients = self.clients as u64;
        let each = (per_s * length.as_secs_f64()) as u64 / clients;
        BlockShape { commands: each.max(fewest_each).max(1) * clients, ..self }
    }

    /// Returns the commands of the warm-up and of each round that these waits call for, as far as they fit into `time`.
    fn plan(&self, waits: &Waits, time: Duration) -> (u64, u64) {
        let affordable = waits.implied_per_s(self.clients) * time.as_secs_f64();
        let wanted = LoopLength::for_tail(waits.tail_commands(self.clients), affordable);
        let in_bursts = |commands: u64| commands.max(1).next_multiple_of(self.clients as u64);

        // The first answers have waited behind the requests of all clients, which were sent at once.
        (in_bursts(wanted.warm_up), self.commands.max(in_bursts(wanted.measured / self.rounds as u64)))
    }
}

/// The measurements of a block.
#[derive(Clone, Debug)]
pub struct ClosedBlock {
    /// The number of commits in each round.
    pub commands: u64,
    /// The time of each round.
    pub rounds: Vec<Duration>,
    /// The requests that were due in the rounds, and in earlier rounds that were too short for a rate.
    pub requests: Tally<Histogram<u64>>,
    /// The commits per second that follow from the clients' waits, if the rounds were too short for the slowest answers.
    pub implied_per_s: Option<f64>,
}

impl ClosedBlock {
    /// Returns the commits of all rounds.
    pub fn commits(&self) -> u64 {
        self.commands * self.rounds.len() as u64
    }

    /// Returns the time of all rounds.
    pub fn took(&self) -> Duration {
        self.rounds.iter().sum()
    }

    /// Returns the commits per second of each round.
    pub fn rounds_per_s(&self) -> Vec<f64> {
        self.rounds.iter().map(|took| self.commands as f64 / took.as_secs_f64().max(1e-9)).collect()
    }

    /// Returns the commits per second of all rounds. If they were too short, a rate that the waits contradict is lowered.
    pub fn throughput_per_s(&self) -> f64 {
        let counted = self.commits() as f64 / self.took().as_secs_f64().max(1e-9);
        counted.min(self.implied_per_s.unwrap_or(f64::INFINITY))
    }
}

impl ClosedLoop {
    /// Starts the clients, measures a block, and stops them. If the rounds prove too short for the slowest answers, they
    /// become part of the warm-up of longer ones.
    pub async fn measure(&self, shape: BlockShape) -> Result<ClosedBlock, ClosedLoopError> {
        let started = clock();
        let answered_before = self.counts().answered;
        let (mut warm_up, mut commands) = shape.plan(&self.waits(shape.clients), shape.patience);
        let running = self.start(shape.clients, warm_up, commands, shape.rounds);

        let mut rounds = Vec::new();
        let mut requests = running.record(shape, &mut rounds).await?;
        let is_long_enough = loop {
            let waits = self.waits(shape.clients);
            let length = LoopLength { warm_up, measured: commands * shape.rounds as u64 };
            if length.covers(waits.tail_commands(shape.clients)) {
                break true;
            }

            // Another attempt needs at least the time of those before it.
            let spent = clock() - started;
            let time_left = shape.patience.saturating_sub(spent);
            if time_left < spent || interrupt::requested() {
                break false;
            }
            let (wanted_warm_up, wanted_commands) = shape.plan(&waits, time_left);
            let warmed_up = self.counts().answered - answered_before;
            warm_up = wanted_warm_up.max(warmed_up + shape.clients as u64);
            commands = wanted_commands.max(commands);
            running.record_again(warm_up - warmed_up, commands, shape.rounds);
            requests.append(&running.record(shape, &mut rounds).await?);
        };
        running.stop().await?;

        let implied_per_s =
            if is_long_enough { None } else { Some(self.waits(shape.clients).implied_per_s(shape.clients)) };
        Ok(ClosedBlock { commands, rounds, requests, implied_per_s })
    }
}

impl RunningLoop {
    /// Waits for the planned rounds, puts their times into `rounds`, and returns their requests.
    async fn record(
        &self,
        shape: BlockShape,
        rounds: &mut Vec<Duration>,
    ) -> Result<Tally<Histogram<u64>>, ClosedLoopError> {
        rounds.clear();
        while rounds.len() < shape.rounds {
            rounds.extend(self.next_rounds(shape.limit).await?);
        }
        self.take_requests().await
    }
}
