//! Throughput from fixed work: one cluster commits a fixed number of commands in a closed loop, and that number is
//! divided by the time.
//!
//! The work is done in short turns, which alternate with those of the scenario's other protocols. A slow period of the
//! machine therefore slows them all. The turns are grouped into rounds, whose range shows how much the rate varied.
//!
//! The loop has no latency target, and its clients run on the cluster's thread. A protocol whose cost grows
//! with its age has a lower throughput in more work.

use std::path::Path;
use std::time::Duration;

use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::results::{Metric, Outcome, ScenarioResult};
use consensus_bench_data::scenario::Lifespan;
use consensus_bench_data::summary::{fewer_clients, fixed_commands};
use consensus_bench_load::generator::Turns;
use consensus_bench_load::interrupt;
use consensus_bench_load::progress::Progress;

use super::closed::ClosedStage;
use crate::core_use::CoreUse;
use crate::job::Job;
use crate::real_time::block::{BlockShape, MeasuredRound, launch_serving, measure_closed};
use crate::runner::RunError;

const ROUNDS: u64 = 5;
/// A round has up to this many turns, or more if they would exceed `MAX_COMMANDS_PER_TURN`.
const USUAL_TURNS_PER_ROUND: u64 = 10;
const MAX_COMMANDS_PER_TURN: u64 = 10_000;
/// The number of commands that a client should send in a turn. With fewer, the start and the end of the turn, when not
/// all clients are busy, would lower the rate.
const COMMANDS_PER_CLIENT_AND_TURN: u64 = 12;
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

/// The turns of one round.
type Round = Vec<MeasuredRound>;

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
        let in_time = warm_up.sized_to(self.closed, Duration::from_secs_f64(work.limit_s), 0)?.commands;
        let commands = fixed_commands(work).min(in_time);

        let log_bytes = || Ok::<_, RunError>(self.closed.stage().observe()?.total().log_bytes);
        let logged_before = log_bytes()?;
        let counted_before = self.closed.counts();
        let rounds = self.commit(clients, commands)?;
        let counts = self.closed.counts() - counted_before;
        if rounds.is_empty() {
            return Ok(Vec::new());
        }
        let committed = commits(&rounds.concat());
        let logged = log_bytes()?.saturating_sub(logged_before);
        let with_fewer = self.commit(fewer, commands / FEWER_CLIENTS_DIVISOR)?;

        let metrics = [
            over_rounds(metric::THROUGHPUT_PER_S, &rounds, per_s),
            over_rounds(metric::FEWER_CLIENTS_PER_S, &with_fewer, per_s),
            over_rounds(metric::CPU_NS_PER_COMMIT, &rounds, cpu_ns_per_commit),
            Some(Metric::measured(metric::SUCCESS_RATIO, counts.success(), None, counts.due)),
            Some(Metric::measured(metric::LOG_BYTES_PER_COMMIT, logged as f64 / committed, None, 1)),
            Some(Metric::measured(metric::FIXED_COMMANDS, committed, None, 1)),
        ];
        Ok(metrics.into_iter().flatten().collect())
    }

    /// Commits the commands in turns. After an interrupt, returns the rounds that are complete.
    fn commit(&mut self, clients: usize, commands: u64) -> Result<Vec<Round>, RunError> {
        let mut rounds = Vec::new();
        for (number, sizes) in turn_sizes(clients, commands).into_iter().enumerate() {
            self.progress.step(&format!("{clients} in flight, round {} of {ROUNDS}", number + 1));
            let mut round = Round::new();
            for commands in sizes {
                self.await_turn();
                if interrupt::requested() {
                    return Ok(rounds);
                }
                let cluster = &**self.closed.stage().cluster();
                let before = CoreUse::of(cluster);
                round.extend(measure_closed(self.closed, BlockShape::round(clients, commands))?.rounds);
                self.waited.push(CoreUse::of(cluster).share_waited_since(&before));
            }
            rounds.push(round);
        }
        Ok(rounds)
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

/// Returns the value of all turns together, with the lowest and the highest value of a round as its bounds.
fn over_rounds(key: &Key, rounds: &[Round], of: fn(&[MeasuredRound]) -> Option<f64>) -> Option<Metric> {
    let each: Vec<f64> = rounds.iter().map(|round| of(round)).collect::<Option<_>>()?;
    let range = each.iter().copied().reduce(f64::min).zip(each.iter().copied().reduce(f64::max))?;
    Some(Metric::measured(key, of(&rounds.concat())?, Some(range), each.len() as u64))
}

fn commits(turns: &[MeasuredRound]) -> f64 {
    turns.iter().map(|turn| turn.commits as f64).sum()
}

fn per_s(turns: &[MeasuredRound]) -> Option<f64> {
    Some(commits(turns) / turns.iter().map(|turn| turn.took.as_secs_f64()).sum::<f64>())
}

fn cpu_ns_per_commit(turns: &[MeasuredRound]) -> Option<f64> {
    let spent: u64 = turns.iter().map(|turn| turn.cpu_ns).sum::<Option<u64>>()?;
    (spent > 0).then(|| spent as f64 / commits(turns))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn turns_add_up_to_the_work() {
        for (clients, commands, turns) in
            [(256, 300_000, 50), (2_048, 500_003, 20), (64, 1_001, 5), (256, 4_000_000, 400)]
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
        let turn = |ms| MeasuredRound { commits: 100, took: Duration::from_millis(ms), cpu_ns: Some(5_000) };
        let rounds = [[125, 125], [125, 1_375], [125, 125]].map(|round| round.map(turn).to_vec());
        let rate = over_rounds(metric::THROUGHPUT_PER_S, &rounds, per_s).unwrap();
        assert_eq!((rate.value, rate.lower, rate.upper), (300.0, Some(200.0 / 1.5), Some(800.0)));
        assert_eq!(over_rounds(metric::CPU_NS_PER_COMMIT, &rounds, cpu_ns_per_commit).unwrap().value, 50.0);
        assert_eq!(over_rounds(metric::THROUGHPUT_PER_S, &[], per_s), None);
    }
}
