//! Estimates the resources that a job needs, before it starts. The estimates are lower bounds: a refused job would not
//! have fitted, and an admitted job may still need more.

use std::path::Path;

use consensus_bench_data::machine::{file_system, free_memory_bytes};
use consensus_bench_data::plan::{Clock, Episode, Plan, Work};
use consensus_bench_data::scenario::{Phase, StorageConfig, TransportKind};
use consensus_bench_load::quantity::in_unit;
use protocol_core::open_files;
use protocol_live::Server;

use super::groups;
use crate::job::Job;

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

    fn new(seconds: f64, memory_bytes: f64) -> Needs {
        Needs { seconds, memory_bytes, disk_bytes: 0.0 }
    }
}

impl Job {
    /// Estimates the job's needs, with logs in `folder`. Returns an error that names the resource if this process has
    /// too little of it. The needs of many groups are estimated by starting a few.
    pub fn needs(&self, folder: &Path) -> Result<Needs, String> {
        let scenario = &self.plan;
        let parts: Vec<Needs> = match &self.plan.work {
            Work::Groups { counts } => {
                let memory_bytes = groups::estimate_memory(self, counts.first().copied().unwrap_or(1))?;
                vec![Needs::new(groups::IDLE_DURATION.as_secs_f64() * counts.len() as f64, memory_bytes)]
            }
            Work::Events { .. } => {
                self.plan.episodes().iter().map(|episode| episode_needs(scenario, episode)).collect()
            }
            // A life's duration depends only on the protocol's speed, so it has no lower bound.
            Work::LongLife(_) => {
                vec![Needs::new(0.0, in_flight_bytes(scenario, scenario.replicas as f64, 256.0))]
            }
            Work::FixedWork(_) => {
                vec![Needs::new(
                    0.0,
                    in_flight_bytes(scenario, scenario.replicas as f64, scenario.clients as f64),
                )]
            }
            Work::Scalability(sweep) => {
                let seconds = sweep.rounds as f64 * sweep.round_s;
                cells(&sweep.replicas, &sweep.clients)
                    .map(|(replicas, clients)| {
                        Needs::new(seconds, in_flight_bytes(scenario, replicas, clients))
                    })
                    .collect()
            }
            Work::Exact(plan) => {
                let commits = (plan.warm_up_commits + plan.commits) as f64 * plan.topologies.len() as f64;
                let of_cell = |(replicas, clients): (f64, f64)| {
                    Needs::new(
                        commits * replicas * SIMULATED_COMMIT_S,
                        in_flight_bytes(scenario, replicas, clients),
                    )
                };
                cells(&plan.replicas, &plan.clients).map(of_cell).collect()
            }
            _ => scenario.phases.iter().map(|phase| phase_needs(scenario, phase)).collect(),
        };
        let needs = parts.into_iter().fold(Needs::default(), Needs::then);
        check_fits("memory", needs.memory_bytes, Some(free_memory_bytes()))?;
        check_fits("disk", needs.disk_bytes, folder.ancestors().find_map(file_system::free_bytes))?;
        open_files::reserve(self.open_files()).map_err(|error| error.to_string())?;
        Ok(needs)
    }

    /// Returns the number of files that this process opens for the job's largest cluster in real time.
    fn open_files(&self) -> usize {
        let scenario = &self.plan;
        let is_real = |episode: &&Episode| matches!(episode.load.clock, Clock::Real);
        let replicas = match &self.plan.work {
            Work::Exact(_) => None,
            Work::Events { .. } => self.plan.episodes().iter().filter(is_real).map(Episode::replicas).max(),
            Work::Scalability(sweep) => sweep.replicas.iter().copied().max(),
            _ => Some(scenario.replicas),
        };
        let Some(replicas) = replicas.filter(|_| self.plan.deployment.is_none()) else { return 0 };
        let logs = if scenario.storage == StorageConfig::Wal { replicas } else { 0 };
        match Server::behind(&*self.protocol) {
            Some(server) => server.open_files(replicas, &self.checked_settings().unwrap_or_default()),
            None if self.plan.placement.place.is_some() => 2 * replicas,
            None if scenario.network.kind == TransportKind::Tcp => open_files::of_tcp_links(replicas) + logs,
            None => logs,
        }
    }
}

fn cells<'a>(replicas: &'a [usize], clients: &'a [usize]) -> impl Iterator<Item = (f64, f64)> + 'a {
    replicas.iter().flat_map(|&size| clients.iter().map(move |&count| (size as f64, count as f64)))
}

/// Returns the memory of `requests` requests in flight in a cluster. Replicas in one process may share a payload.
fn in_flight_bytes(plan: &Plan, replicas: f64, requests: f64) -> f64 {
    requests * (plan.payload_bytes as f64 + replicas * BYTES_PER_REQUEST)
}

/// Returns the memory of the requests that queue up until they time out.
fn backlog_bytes(plan: &Plan, rate_per_s: f64, seconds: f64) -> f64 {
    let most_per_s = MAX_COMMITS_PER_S.min(MAX_BYTES_PER_S / plan.payload_bytes as f64);
    let piled_up = (rate_per_s - most_per_s) * seconds.min(plan.timeout().as_secs_f64());
    in_flight_bytes(plan, 1.0, piled_up.clamp(1.0, plan.max_in_flight.max(1) as f64))
}

fn phase_needs(plan: &Plan, phase: &Phase) -> Needs {
    // The safety check keeps a bit for each command on each replica.
    let ids = phase.rate_per_s.min(MAX_COMMITS_PER_S) * phase.duration_s * plan.replicas as f64 / 8.0;
    Needs::new(phase.duration_s, backlog_bytes(plan, phase.rate_per_s, phase.duration_s) + ids)
}

fn episode_needs(plan: &Plan, episode: &Episode) -> Needs {
    let replicas = episode.replicas() as f64;
    let rate_per_s = episode.load.rate_per_s;
    let state = episode.state_bytes().unwrap_or(0) as f64;
    let seconds = episode.cycle_s() * episode.repeats as f64;
    let copies = state * (replicas + COPIES_IN_TRANSIT);
    match episode.load.clock {
        Clock::Real => Needs {
            seconds,
            memory_bytes: copies
                + backlog_bytes(plan, rate_per_s, seconds)
                + rate_per_s * seconds * BYTES_PER_TRACED_REQUEST,
            disk_bytes: state * replicas * COPIES_ON_DISK,
        },
        Clock::Virtual { .. } => {
            let requests = in_flight_bytes(plan, 1.0, rate_per_s * episode.load.before_s);
            let traced = rate_per_s * episode.cycle_s() * BYTES_PER_SIMULATED_REQUEST;
            Needs::new(
                rate_per_s * seconds * replicas * SIMULATED_EVENT_REQUEST_S,
                copies + requests + traced,
            )
        }
    }
}

fn check_fits(what: &str, needed: f64, free: Option<u64>) -> Result<(), String> {
    let Some(free) = free.filter(|&free| (free as f64) < needed) else { return Ok(()) };
    let [needed, free] = [needed, free as f64].map(|bytes| in_unit(bytes, "bytes"));
    Err(format!(
        "it needs {needed} of {what}, but only {free} is available to this process: use a smaller size, payload or rate"
    ))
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
        let scenario = Plan { payload_bytes: 1_000_000, timeout_ms: 10_000.0, ..Plan::named("a") };
        assert_eq!(backlog_bytes(&scenario, 1_000.0, 60.0), 1_000_200.0);
        assert_eq!(backlog_bytes(&scenario, 3_000.0, 60.0), 10_000.0 * 1_000_200.0);
    }
}
