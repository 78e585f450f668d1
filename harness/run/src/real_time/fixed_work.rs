//! Throughput from fixed work: one cluster commits a fixed number of commands in a closed loop, and that number is
//! divided by the time.
//!
//! The work is done in short turns, which alternate with those of the scenario's other protocols. A slow period of the
//! machine therefore slows them all. The turns are grouped into rounds, whose range shows how much the rate varied. Each turn
//! has a short warm-up of its own, and is longer if slow answers call for that.
//!
//! The loop has no latency target, and its clients run on the cluster's thread. A protocol whose cost grows
//! with its age has a lower throughput in more work.

use std::path::Path;
use std::time::Duration;

use consensus_bench_data::metric::{self, Form, Key};
use consensus_bench_data::results::{Metric, Outcome, ScenarioResult};
use consensus_bench_data::scenario::Lifespan;
use consensus_bench_data::summary::{fewer_clients, fixed_commands};
use consensus_bench_load::generator::Turns;
use consensus_bench_load::interrupt;
use consensus_bench_load::ledger::Tally;
use consensus_bench_load::progress::Progress;
use hdrhistogram::Histogram;

use super::closed::ClosedStage;
use crate::core_use::CoreUse;
use crate::job::Job;
use crate::real_time::block::{
    BlockShape, MeasuredBlock, launch_serving, measure_closed, request_metrics, size_rounds,
};
use crate::runner::RunError;

const ROUNDS: u64 = 5;
/// A round has up to this many turns, or more if they would exceed `MAX_COMMANDS_PER_TURN`.
const USUAL_TURNS_PER_ROUND: u64 = 10;
const MAX_COMMANDS_PER_TURN: u64 = 10_000;
/// The number of commands that a client should send in a turn. With fewer, much of the time would go into the unmeasured ones.
const COMMANDS_PER_CLIENT_AND_TURN: u64 = 32;
/// The work with fewer clients only checks a ranking, so it is smaller by this factor.
const FEWER_CLIENTS_DIVISOR: u64 = 8;
const WARM_UP_COMMANDS_PER_CLIENT: u64 = 4;

/// Returns the seconds of the work, if a commit takes `commit_s` with a number of clients.
pub(crate) fn usual_s(work: Lifespan, clients: usize, mut commit_s: impl FnMut(usize) -> f64) -> f64 {
    let fewer = fewer_clients(clients);
    let [usual_s, with_fewer_s] = [commit_s(clients), commit_s(fewer)];
    let commands = fixed_commands(work).min((work.limit_s / usual_s) as u64);
    let warm_up = WARM_UP_COMMANDS_PER_CLIENT * clients as u64;
    (warm_up + commands.max(ROUNDS * clients as u64)) as f64 * usual_s
        + (commands / FEWER_CLIENTS_DIVISOR).max(ROUNDS * fewer as u64) as f64 * with_fewer_s
}

/// The sums of some turns.
struct Round {
    commits: u64,
    took: Duration,
    /// The CPU time of the commits, or `None` if that of a turn is unknown.
    cpu_ns: Option<f64>,
    requests: Tally<Histogram<u64>>,
    /// The rate that follows from the clients' waits, if a turn was too short for the slowest answers.
    implied_per_s: Option<f64>,
}

impl Round {
    fn of_turn(turn: MeasuredBlock) -> Round {
        let commits = turn.block.commits();
        Round {
            commits,
            took: turn.block.took(),
            cpu_ns: turn.cpu_ns_per_commit.map(|ns| ns * commits as f64),
            requests: turn.block.requests,
            implied_per_s: turn.block.implied_per_s,
        }
    }

    fn add(mut self, other: &Round) -> Round {
        self.commits += other.commits;
        self.took += other.took;
        self.cpu_ns = self.cpu_ns.zip(other.cpu_ns).map(|(own, other)| own + other);
        self.requests.append(&other.requests);
        self.implied_per_s = other.implied_per_s.or(self.implied_per_s);
        self
    }

    fn metrics(&self) -> Vec<Metric> {
        let measured = |key: &Key, value| Metric::measured(key, value, None, 1);
        let commits = self.commits as f64;
        let mut metrics = vec![measured(metric::THROUGHPUT_PER_S, commits / self.took.as_secs_f64())];
        metrics.extend(self.cpu_ns.map(|ns| measured(metric::CPU_NS_PER_COMMIT, ns / commits)));
        metrics.extend(request_metrics(&self.requests));
        metrics
    }
}

/// Commits the work with the scenario's clients, then a part of it with fewer clients, and fills the row.
pub(crate) fn run(
    job: &Job,
    work: Lifespan,
    turns: Option<Box<dyn Turns + Send>>,
    folder: &Path,
    progress: &Progress,
    row: &mut ScenarioResult,
) -> Result<(), RunError> {
    let closed = launch_serving(job, &job.scenario, folder)?;
    row.fsync = closed.stage().fsync();
    let mut runner = Runner { closed: &closed, turns, progress, waited: Vec::new() };
    let metrics = runner.measure(job, work).inspect_err(|_| closed.check_after_exit(job, &mut row.safety))?;
    // The check would disturb another protocol's turn.
    runner.await_turn();
    row.safety.include(closed.check()?);
    if let Some(stopped) = closed.stage().replica_stopped().filter(|_| row.safety.violations.is_empty()) {
        return Err(stopped);
    }
    if interrupt::requested() {
        row.outcome = Outcome::Interrupted;
    }
    row.metrics = metrics;
    row.disturbed.extend(CoreUse::disturbance(&runner.waited));
    Ok(())
}

struct Runner<'a> {
    closed: &'a ClosedStage,
    turns: Option<Box<dyn Turns + Send>>,
    progress: &'a Progress,
    /// The share of each turn in which other programs had the cluster's core.
    waited: Vec<f64>,
}

impl Runner<'_> {
    fn measure(&mut self, job: &Job, work: Lifespan) -> Result<Vec<Metric>, RunError> {
        let clients = job.scenario.clients;
        let fewer = fewer_clients(job.scenario.clients);
        self.await_turn();
        let warm_up = BlockShape::round(clients, WARM_UP_COMMANDS_PER_CLIENT * clients as u64);
        let limit = Duration::from_secs_f64(work.limit_s);
        let commands = fixed_commands(work).min(size_rounds(self.closed, warm_up, limit, 0)?.commands);

        let log_bytes = || Ok::<_, RunError>(self.closed.stage().observe()?.total().log_bytes);
        let logged_before = log_bytes()?;
        let answered_before = self.closed.counts().answered;
        let Some((all, mut metrics)) = over_rounds(self.commit(clients, commands, limit)?) else {
            return Ok(Vec::new());
        };
        let logged = log_bytes()?.saturating_sub(logged_before);
        let answered = self.closed.counts().answered - answered_before;
        metrics.push(Metric::measured(
            metric::LOG_BYTES_PER_COMMIT,
            logged as f64 / answered as f64,
            None,
            1,
        ));
        metrics.push(Metric::measured(metric::FIXED_COMMANDS, all.commits as f64, None, 1));
        metrics
            .extend(all.implied_per_s.map(|per_s| Metric::measured(metric::IMPLIED_PER_S, per_s, None, 1)));

        // A bound can't check a ranking.
        let with_fewer = over_rounds(self.commit(fewer, commands / FEWER_CLIENTS_DIVISOR, limit)?);
        if let Some((_, of_fewer)) = with_fewer.filter(|(all, _)| all.implied_per_s.is_none()) {
            let rate = of_fewer.into_iter().find(|one| one.key == metric::THROUGHPUT_PER_S);
            metrics.extend(rate.map(|rate| Metric { key: metric::FEWER_CLIENTS_PER_S.clone(), ..rate }));
        }
        Ok(metrics)
    }

    /// Commits the commands in turns, which slow answers may lengthen up to `limit` in all. After an interrupt, returns the
    /// rounds that are complete.
    fn commit(&mut self, clients: usize, commands: u64, limit: Duration) -> Result<Vec<Round>, RunError> {
        let shape = BlockShape { patience: limit / ROUNDS as u32, ..BlockShape::round(clients, 1) };
        let mut rounds = Vec::new();
        for (number, sizes) in turn_sizes(clients, commands).into_iter().enumerate() {
            self.progress.step(&format!("{clients} in flight, round {} of {ROUNDS}", number + 1));
            let Some(round) = self.round(shape, &sizes)? else { break };
            rounds.push(round);
        }
        Ok(rounds)
    }

    /// Runs turns of these sizes, and returns `None` after an interrupt. A turn that was lengthened takes the place of the next.
    fn round(&mut self, shape: BlockShape, sizes: &[u64]) -> Result<Option<Round>, RunError> {
        let mut round: Option<Round> = None;
        let mut planned = 0;
        for size in sizes {
            planned += size;
            let committed = round.as_ref().map_or(0, |round| round.commits);
            if committed >= planned {
                continue;
            }
            self.await_turn();
            if interrupt::requested() {
                return Ok(None);
            }

            let cluster = &**self.closed.stage().cluster();
            let before = CoreUse::of(cluster);
            let turn = measure_closed(self.closed, BlockShape { commands: planned - committed, ..shape });
            // An interrupt may have cut the turn short.
            if interrupt::requested() {
                return Ok(None);
            }
            let turn = turn?;
            self.waited.push(CoreUse::of(cluster).share_waited_since(&before));

            // A turn that is still too short has used up the time of the round.
            let is_too_short = turn.block.implied_per_s.is_some();
            round = Some(round.iter().fold(Round::of_turn(turn), Round::add));
            if is_too_short {
                break;
            }
        }
        Ok(round)
    }

    fn await_turn(&mut self) {
        self.turns.iter_mut().for_each(|turns| turns.wait());
    }
}

/// Returns the number of commands in each turn of each round. They add up to `commands`, unless that is too few to give
/// every client a command in every round. In all turns but the last, all clients get equally many.
fn turn_sizes(clients: usize, commands: u64) -> Vec<Vec<u64>> {
    let commands = commands.max(ROUNDS * clients as u64);
    let fitting = commands / (ROUNDS * COMMANDS_PER_CLIENT_AND_TURN * clients as u64);
    let per_round = fitting.clamp(1, USUAL_TURNS_PER_ROUND.max(commands / (ROUNDS * MAX_COMMANDS_PER_TURN)));
    let all = ROUNDS * per_round;
    let each = commands / clients as u64;
    let mut sizes: Vec<_> = (0..all).map(|turn| (each + turn) / all * clients as u64).collect();
    sizes[all as usize - 1] += commands % clients as u64;
    sizes.chunks(per_round as usize).map(<[u64]>::to_vec).collect()
}

/// Returns the sum of the rounds and its metrics, whose bounds are the lowest and the highest value of a round.
fn over_rounds(mut rounds: Vec<Round>) -> Option<(Round, Vec<Metric>)> {
    let of_rounds: Vec<Metric> = rounds.iter().flat_map(Round::metrics).collect();
    let last = rounds.pop()?;
    let all = rounds.iter().fold(last, Round::add);

    let mut metrics = all.metrics();
    // The observations of a percentile and of the success are the requests.
    for metric in metrics.iter_mut().filter(|metric| metric.key.quantity().form == Form::Value) {
        let values = || of_rounds.iter().filter(|one| one.key == metric.key).map(|one| one.value);
        metric.lower = values().reduce(f64::min);
        metric.upper = values().reduce(f64::max);
        metric.n = values().count() as u64;
    }
    Some((all, metrics))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn turns_add_up_to_the_work() {
        for (clients, commands, turns) in
            [(256, 300_000, 35), (2_048, 500_003, 5), (64, 1_001, 5), (256, 4_000_000, 400)]
        {
            let sizes = turn_sizes(clients, commands);
            assert_eq!((sizes.len(), sizes.concat().len()), (5, turns));
            assert_eq!(sizes.concat().iter().sum::<u64>(), commands);
            assert!(sizes.concat()[..turns - 1].iter().all(|size| size.is_multiple_of(clients as u64)));
        }
        assert_eq!(turn_sizes(256, 3), [[256]; 5]);
    }

    #[test]
    fn a_pause_in_one_round_lowers_the_rate_and_widens_its_range() {
        let round = |ms| Round {
            commits: 200,
            took: Duration::from_millis(ms),
            cpu_ns: Some(10_000.0),
            requests: Tally::up_to(Duration::from_secs(1)),
            implied_per_s: None,
        };
        let (_, metrics) = over_rounds([250, 1_500, 250].map(round).into()).unwrap();

        let [rate, cpu] = &metrics[..] else { panic!("{metrics:?}") };
        assert_eq!((rate.value, rate.lower, rate.upper), (300.0, Some(200.0 / 1.5), Some(800.0)));
        assert_eq!(cpu.value, 50.0);
        assert!(over_rounds(Vec::new()).is_none());
    }
}
