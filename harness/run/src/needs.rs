//! Estimates the resources that a job needs, before it starts: its requests in flight, its logs and its states. The
//! estimates are rather too low than too high, so an admitted job may still need more.

mod logs;

use std::path::Path;

use consensus_bench_data::machine::{file_system, reservable_memory_bytes, shared_memory_bytes};
use consensus_bench_data::scenario::{
    Clock, Episode, ExactPlan, Lifespan, Phase, PhaseKind, Scenario, StorageConfig, Sweep, TransportKind,
    Work,
};
use consensus_bench_data::summary::fixed_commands;
use consensus_bench_load::generator::Recorder;
use consensus_bench_load::quantity::in_unit;
use protocol_core::open_files;
use protocol_live::Server;

use crate::costs::CostModel;
use crate::job::Job;
use crate::place::is_server;
use crate::{events, groups, life, pilot};
use logs::{Commands, Logs};

/// The highest throughput of any cluster on one machine. Requests above it form a backlog.
const MAX_COMMITS_PER_S: f64 = 5e6;
const MAX_BYTES_PER_S: f64 = 2e9;
/// The memory of a request in flight apart from its payload, on each replica that has it.
const BYTES_PER_REQUEST: f64 = 200.0;
/// The memory of each traced request around an event.
const BYTES_PER_TRACED_REQUEST: f64 = 64.0;
/// The fastest library takes this long to simulate one commit on one replica.
const SIMULATED_COMMIT_S: f64 = 1e-7;
/// The time to simulate one request on one replica around events, and the memory that the simulation keeps per request.
const SIMULATED_EVENT_REQUEST_S: f64 = 1.5e-6;
const BYTES_PER_SIMULATED_REQUEST: f64 = 400.0;
/// The memory that an open loop in virtual time keeps of each request for its numbers.
const BYTES_PER_COUNTED_REQUEST: f64 = 8.0;
/// The memory that remains of an interval with few requests, and of a phase: the machine's delays and the phase's results.
const BYTES_PER_PACKED_INTERVAL: f64 = 5e3;
const BYTES_PER_PHASE: f64 = 250e3;
/// The share of the timeout for which an overloaded cluster is given work.
const SUBMITTED_SHARE: f64 = 0.25;
/// The time within which the commands of an open loop share a batch.
const BATCH_S: f64 = 1e-3;
/// The number of in-memory copies of a state in addition to one per replica. They are in messages and on the way to
/// logs.
const COPIES_IN_TRANSIT: f64 = 6.0;
/// The number of copies of a state on each replica's disk while its log is rewritten.
const COPIES_ON_DISK: f64 = 2.0;

/// The minimum resources that a job, or a run of several jobs, needs.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Needs {
    /// The duration in real time.
    pub seconds: f64,
    /// The peak memory.
    pub memory_bytes: f64,
    /// The peak disk space for logs.
    pub disk_bytes: f64,
}

impl Needs {
    /// Returns the needs of running `self` and then `next`.
    pub fn then(self, next: Needs) -> Needs {
        Needs {
            seconds: self.seconds + next.seconds,
            memory_bytes: self.memory_bytes.max(next.memory_bytes),
            disk_bytes: self.disk_bytes.max(next.disk_bytes),
        }
    }

    /// Returns the needs of `self` and `other` if their clusters exist at once, and their loads take turns.
    pub(crate) fn beside(self, other: Needs) -> Needs {
        Needs {
            seconds: self.seconds + other.seconds,
            memory_bytes: self.memory_bytes + other.memory_bytes,
            disk_bytes: self.disk_bytes + other.disk_bytes,
        }
    }

    /// Fails with a message such as "3 GB of memory, but only 2 GB is available" if the needs exceed `memory_bytes`, or the
    /// room in `folder`.
    pub(crate) fn check(self, memory_bytes: u64, folder: &Path) -> Result<(), String> {
        check_fits("memory", self.memory_bytes, Some(memory_bytes))?;
        check_fits("disk", self.disk_bytes, folder.ancestors().find_map(file_system::free_bytes))
    }

    fn new(seconds: f64, memory_bytes: f64) -> Needs {
        Needs { seconds, memory_bytes, disk_bytes: 0.0 }
    }
}

impl Job {
    /// Estimates the needs of one of `rows` jobs whose clusters exist at once.
    pub(crate) fn needs_among(&self, rows: usize, folder: &Path) -> Result<Needs, String> {
        let logs = &mut Logs::of(self, rows);
        let parts: Vec<Needs> = match &self.scenario.work {
            Work::Groups { counts } => {
                let memory_bytes = groups::estimate_memory(self, counts.first().copied().unwrap_or(1))?;
                vec![Needs::new(groups::IDLE_DURATION.as_secs_f64() * counts.len() as f64, memory_bytes)]
            }
            Work::Events { .. } => {
                self.scenario.episodes().iter().map(|one| episode_needs(self, one, logs)).collect()
            }
            Work::LongLife(span) => {
                let commands = span.commands.or(life::default_commands(self).ok());
                vec![closed_needs(self, Lifespan { commands, ..*span }, life::BURST_SIZE as usize, logs)]
            }
            Work::FixedWork(work) => vec![closed_needs(self, *work, self.scenario.clients, logs)],
            Work::Scalability(sweep) => sweep_needs(self, sweep, logs),
            Work::Exact(plan) => exact_needs(self, plan, logs),
            _ => vec![load_needs(self, logs)],
        };
        let needs = parts.into_iter().fold(Needs::default(), Needs::then);
        // A limit of address space applies to each process by itself.
        let processes = if is_server(&*self.protocol) { self.scenario.replicas as u64 } else { 1 };
        let free = shared_memory_bytes().min(reservable_memory_bytes().saturating_mul(processes));
        needs
            .check(free, folder)
            .map_err(|lack| format!("it needs {lack}: use a smaller size, payload, rate or duration"))?;
        open_files::reserve(self.open_files()).map_err(|error| error.to_string())?;
        Ok(needs)
    }

    /// Returns the number of files that this process opens for the job's largest cluster in real time.
    fn open_files(&self) -> usize {
        let scenario = &self.scenario;
        let is_real = |episode: &&Episode| matches!(episode.load.clock, Clock::Real);
        let replicas = match &self.scenario.work {
            Work::Exact(_) => None,
            Work::Events { .. } => {
                self.scenario.episodes().iter().filter(is_real).map(Episode::replicas).max()
            }
            Work::Scalability(sweep) => sweep.replicas.iter().copied().max(),
            _ => Some(scenario.replicas),
        };
        let Some(replicas) = replicas.filter(|_| self.scenario.deployment.is_none()) else { return 0 };
        let logs = if scenario.storage == StorageConfig::Wal { replicas } else { 0 };
        match Server::behind(&*self.protocol) {
            Some(server) => server.open_files(replicas, &self.checked_settings().unwrap_or_default()),
            None if self.scenario.placement.place.is_some() => 2 * replicas,
            None if scenario.network.kind == TransportKind::Tcp => open_files::of_tcp_links(replicas) + logs,
            None => logs,
        }
    }
}

/// Returns the needs of one closed loop in real time.
fn closed_needs(job: &Job, work: Lifespan, clients: usize, logs: &mut Logs) -> Needs {
    let Scenario { replicas, .. } = job.scenario;
    let commit_s = least_commit_s(job, clients);
    let count = (fixed_commands(work) as f64).min(work.limit_s / commit_s);
    let kept = logs.bytes(Commands { replicas, count, limit_s: work.limit_s, at_once: clients });
    // A life chooses its clients by their speed.
    let seconds = if matches!(job.scenario.work, Work::FixedWork(_)) { count * commit_s } else { 0.0 };
    Needs::new(seconds, kept + in_flight_bytes(&job.scenario, replicas as f64, clients as f64))
}

/// Returns the time from one commit to the next that the links allow a closed loop.
fn least_commit_s(job: &Job, clients: usize) -> f64 {
    (pilot::least_response_s(job) / clients.max(1) as f64).max(pilot::transfer_s(&job.scenario))
}

/// Returns the needs of each size, whose cluster serves all numbers of clients.
fn sweep_needs(job: &Job, sweep: &Sweep, logs: &mut Logs) -> Vec<Needs> {
    let limit_s = (sweep.rounds * sweep.clients.len()) as f64 * sweep.round_s;
    let clients = sweep.clients.iter().copied().max().unwrap_or(1);
    let count = limit_s * MAX_COMMITS_PER_S.min(1.0 / least_commit_s(job, clients));
    let of_size = |&replicas: &usize| {
        let kept = logs.bytes(Commands { replicas, count, limit_s, at_once: clients });
        Needs::new(limit_s, kept + in_flight_bytes(&job.scenario, replicas as f64, clients as f64))
    };
    sweep.replicas.iter().map(of_size).collect()
}

/// Returns the needs of each closed and each open loop, which all have a cluster of their own.
fn exact_needs(job: &Job, exact: &ExactPlan, logs: &mut Logs) -> Vec<Needs> {
    let scenario = &job.scenario;
    let count = (exact.warm_up_commits + exact.commits) as f64;
    // Costs that can't be read fail the run, which reports the reason.
    let request_s = CostModel::of_pair(job, exact).map_or(0.0, |model| model.costs.request_ns / 1e9);
    let mut parts = Vec::new();
    for &replicas in &exact.replicas {
        let seconds = count * (exact.topologies.len() * replicas) as f64 * SIMULATED_COMMIT_S;
        let commands = Commands { replicas, count, limit_s: f64::INFINITY, at_once: 1 };
        for &clients in &exact.clients {
            let count = exact.closed_loop_commits(clients) as f64;
            let kept = logs.bytes(Commands { count, at_once: clients, ..commands });
            parts
                .push(Needs::new(seconds, kept + in_flight_bytes(scenario, replicas as f64, clients as f64)));
        }
        for &rate_per_s in &exact.rates_per_s {
            let served = (1.0 / (rate_per_s * request_s)).min(1.0);
            let backlog = (count * (1.0 - served)).min(rate_per_s * scenario.timeout().as_secs_f64());
            let kept =
                logs.bytes(Commands { count: count * served, at_once: batch_of(rate_per_s), ..commands });
            let own = in_flight_bytes(scenario, 1.0, backlog) + count * BYTES_PER_COUNTED_REQUEST;
            parts.push(Needs::new(seconds, kept + own));
        }
    }
    parts
}

/// Returns the needs of the phases, which share a cluster, and of a search for the highest rate.
fn load_needs(job: &Job, logs: &mut Logs) -> Needs {
    let scenario = &job.scenario;
    let mean_rate = |phase: &Phase| phase.rate_per_s.midpoint(phase.last_rate_per_s()).min(MAX_COMMITS_PER_S);
    let mut limit_s: f64 = scenario.phases.iter().map(|phase| phase.duration_s).sum();
    let mut count: f64 = scenario.phases.iter().map(|phase| mean_rate(phase) * phase.duration_s).sum();
    if let Work::Throughput(search) = &scenario.work {
        limit_s = limit_s.max(search.confirm_s);
        count = count.max(search.highest_per_s * search.confirm_s);
    }
    let at_once = batch_of(count / limit_s);
    let kept = logs.bytes(Commands { replicas: scenario.replicas, count, limit_s, at_once });
    let of_phase = |phase| {
        let overload = logs.capacity_per_s().map_or(0.0, |per_s| overload_bytes(scenario, phase, per_s));
        phase_needs(job, phase).then(Needs::new(0.0, overload))
    };
    let phases = scenario.phases.iter().map(of_phase).fold(Needs::default(), Needs::then);
    phases.beside(Needs::new(0.0, kept + records_bytes(scenario)))
}

/// Returns the memory of the phases' records. Those of the current phase can take any time, and the others are packed.
fn records_bytes(scenario: &Scenario) -> f64 {
    let intervals = || scenario.phases.iter().map(Phase::most_intervals);
    let recording = intervals().max().unwrap_or(0) * Recorder::bytes(scenario.timeout());
    let packed = intervals().sum::<usize>() as f64 * BYTES_PER_PACKED_INTERVAL;
    recording as f64 + packed + scenario.phases.len() as f64 * BYTES_PER_PHASE
}

/// Returns the memory of the requests that exceed a cluster's capacity. Those that wait in front of it have no payload yet.
fn overload_bytes(scenario: &Scenario, phase: &Phase, capacity_per_s: f64) -> f64 {
    // Any other ramp turns back when requests fail.
    let rate_per_s = if phase.kind == PhaseKind::Stress { phase.last_rate_per_s() } else { phase.rate_per_s };
    let seconds = phase.duration_s.min(scenario.timeout().as_secs_f64());
    let waiting = ((rate_per_s - capacity_per_s) * seconds).clamp(0.0, scenario.max_in_flight as f64);
    let submitted = waiting.min(SUBMITTED_SHARE * capacity_per_s * seconds);
    waiting * BYTES_PER_REQUEST + submitted * scenario.payload_bytes as f64
}

fn batch_of(rate_per_s: f64) -> usize {
    ((rate_per_s * BATCH_S) as usize).max(1)
}

/// Returns the memory of `requests` requests in flight in a cluster. Replicas in one process may share a payload.
fn in_flight_bytes(scenario: &Scenario, replicas: f64, requests: f64) -> f64 {
    requests * (scenario.payload_bytes as f64 + replicas * BYTES_PER_REQUEST)
}

/// Returns the memory of the requests that queue up until they time out.
fn backlog_bytes(scenario: &Scenario, rate_per_s: f64, seconds: f64) -> f64 {
    let most_per_s = MAX_COMMITS_PER_S.min(MAX_BYTES_PER_S / scenario.payload_bytes as f64);
    let most_per_s = most_per_s.min(1.0 / pilot::transfer_s(scenario));
    let piled_up = (rate_per_s - most_per_s) * seconds.min(scenario.timeout().as_secs_f64());
    in_flight_bytes(scenario, 1.0, piled_up.clamp(1.0, scenario.max_in_flight.max(1) as f64))
}

fn phase_needs(job: &Job, phase: &Phase) -> Needs {
    let scenario = &job.scenario;
    // The safety check keeps a bit for each command on each replica.
    let ids = phase.rate_per_s.min(MAX_COMMITS_PER_S) * phase.duration_s * scenario.replicas as f64 / 8.0;
    let on_links = phase.rate_per_s * pilot::least_response_s(job).min(phase.duration_s);
    let on_links = in_flight_bytes(scenario, 1.0, on_links.min(scenario.max_in_flight as f64));
    Needs::new(
        phase.duration_s,
        backlog_bytes(scenario, phase.rate_per_s, phase.duration_s).max(on_links) + ids,
    )
}

fn episode_needs(job: &Job, episode: &Episode, logs: &mut Logs) -> Needs {
    let scenario = &job.scenario;
    let replicas = episode.replicas() as f64;
    let rate_per_s = episode.load.rate_per_s;
    let state = episode.state_bytes().unwrap_or(0) as f64;
    let seconds = episode.cycle_s() * episode.repeats as f64;
    let commands = Commands {
        replicas: episode.replicas(),
        count: rate_per_s * episode.cycle_s(),
        limit_s: if scenario.work.is_virtual() { f64::INFINITY } else { episode.cycle_s() },
        at_once: batch_of(rate_per_s),
    };
    let held = state * (replicas + COPIES_IN_TRANSIT) + logs.bytes(commands);
    match episode.load.clock {
        Clock::Real => Needs {
            seconds,
            memory_bytes: held * events::clusters_at_once(job).min(episode.repeats) as f64
                + backlog_bytes(scenario, rate_per_s, seconds)
                + rate_per_s * seconds * BYTES_PER_TRACED_REQUEST,
            disk_bytes: state * replicas * COPIES_ON_DISK,
        },
        Clock::Virtual { .. } => {
            let requests = in_flight_bytes(scenario, 1.0, rate_per_s * episode.load.before_s);
            let traced = rate_per_s * episode.cycle_s() * BYTES_PER_SIMULATED_REQUEST;
            Needs::new(rate_per_s * seconds * replicas * SIMULATED_EVENT_REQUEST_S, held + requests + traced)
        }
    }
}

fn check_fits(what: &str, needed: f64, free: Option<u64>) -> Result<(), String> {
    let Some(free) = free.filter(|&free| (free as f64) < needed) else { return Ok(()) };
    let [needed, free] = [needed, free as f64].map(|bytes| in_unit(bytes, "bytes"));
    Err(format!("{needed} of {what}, but only {free} is available to this process"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_does_not_fit_is_refused() {
        assert!(check_fits("disk", 5.0, Some(5)).is_ok() && check_fits("disk", 5.0, None).is_ok());
        let refused = check_fits("disk", 8e9, Some(2_000_000_000)).unwrap_err();
        assert!(
            refused.contains("8.00 GB of disk, but only 2.00 GB is available to this process"),
            "{refused}"
        );
    }

    #[test]
    fn backlog_is_assumed_only_beyond_any_machines_capacity() {
        let scenario = Scenario { payload_bytes: 1_000_000, timeout_ms: 10_000.0, ..Scenario::named("a") };
        assert_eq!(backlog_bytes(&scenario, 1_000.0, 60.0), 1_000_200.0);
        assert_eq!(backlog_bytes(&scenario, 3_000.0, 60.0), 10_000.0 * 1_000_200.0);
    }
}
