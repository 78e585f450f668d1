//! Estimates how long a job takes on an idle machine: the times of its scenario, its cluster's waiting, and computing at the
//! protocol's speed.

mod speed;
mod waiting;

use std::collections::BTreeMap;

use consensus_bench_data::scenario::{
    Clock, Episode, ExactPlan, FaultTarget, KneeSearch, Lifespan, PhaseKind, Scenario, StorageConfig, Sweep,
    Work,
};
use protocol_core::Order;

use crate::events;
use crate::groups::{IDLE_DURATION, MAX_BUSY_COMMANDS, MAX_BUSY_DURATION};
use crate::job::Job;
use crate::life::{LIVES, default_commands};
use crate::place::is_server;
use crate::real_time::{fixed_work, ladder, sweep};
use speed::{MANY_CLIENTS, Speed};
use waiting::{Waiting, measure_flush_s};

/// The time to start, check and stop a cluster: of a library, of gossip with its overlay, and of servers or on other hosts.
const LIBRARY_CLUSTER_S: f64 = 0.05;
const GOSSIP_CLUSTER_S: f64 = 0.6;
const SERVER_CLUSTER_S: f64 = 4.0;
/// The time to read the heap of a second cluster.
const OWN_HEAP_S: f64 = 0.6;
/// The share of a stress phase's ramp that runs before the cluster breaks.
const STRESS_SHARE: f64 = 0.6;
/// The computing time of a long life, of a closed loop in real time, and of one with a log, as multiples of a simulated loop.
const LIFE_FACTOR: f64 = 2.0;
const REAL_TIME_FACTOR: f64 = 1.4;
const LOG_FACTOR: f64 = 1.8;
/// The time by which a cycle outlasts its scenario: the fault's offset, the election and the catch-up.
const RECOVERY_S: f64 = 0.25;
/// The response times that a recovery takes on top of that.
const RESPONSES_PER_RECOVERY: f64 = 4.0;
/// The response times in which a long life in real time sizes its slices.
const RESPONSES_BEFORE_LIFE: f64 = 8.0;
/// The number of clients of a long life in real time.
const LIFE_CLIENTS: usize = 256;
/// The share of the faults in which gossip loses an update, and so waits for its timeout.
const LOSING_SHARE: f64 = 0.4;
/// The rate at which a state is built, stored and copied, apart from its time on a link, in virtual and in real time.
const STATE_BYTES_PER_S: f64 = 70e6;
const REAL_STATE_BYTES_PER_S: f64 = 25e6;
/// The time to launch, check and stop one group, in commits of a single client.
const COMMITS_PER_GROUP: f64 = 50.0;
/// The longest such time of all groups. More groups would not fit their thread, and are not launched.
const MAX_GROUPS_S: f64 = 6.0;
/// The simulated time of an exact cell apart from its commits: the election, and the recovery from a crash.
const CELL_VIRTUAL_S: f64 = 3.0;
/// The size of a usual workload.
const PATH_COMMITS: f64 = 5_000.0;
const PATH_CLIENTS: usize = 8;
/// The time of a workload's growth, in runs of a usual workload.
const RUNS_PER_GROWTH: f64 = 3.0;

/// Estimates durations, and remembers what it has measured.
#[derive(Default)]
pub struct Estimator {
    /// The speeds by protocol, settings and payload.
    speeds: BTreeMap<String, Speed>,
    flush_s: Option<f64>,
}

impl Estimator {
    /// Returns the seconds that a job takes.
    pub fn job_s(&mut self, job: &Job) -> f64 {
        let scenario = &job.scenario;
        match &scenario.work {
            Work::Load | Work::Latency => self.load_s(job),
            Work::Resources => self.load_s(job) + self.start_s(job) + OWN_HEAP_S,
            Work::Throughput(search) => self.throughput_s(job, search),
            Work::Scalability(sweep) => self.sweep_s(job, sweep),
            Work::Exact(exact) => self.exact_s(job, exact),
            Work::Groups { counts } => self.groups_s(job, counts),
            Work::LongLife(span) => self.life_s(job, *span),
            Work::FixedWork(work) => {
                self.start_s(job)
                    + fixed_work::usual_s(*work, scenario.clients, |clients| self.commit_s(job, clients))
            }
            Work::Path => self.path_s(job),
            Work::Events { .. } => {
                let runs =
                    |one: &&Episode| matches!(events::refusal(job, scenario.placement.place, one), Ok(None));
                scenario.episodes().iter().filter(runs).map(|episode| self.episode_s(job, episode)).sum()
            }
        }
    }

    /// Returns the seconds of one run of a usual workload for the job's protocol.
    pub fn path_s(&mut self, job: &Job) -> f64 {
        PATH_COMMITS * self.speed(job).commit_s(job.protocol.descriptor().size_for(3), PATH_CLIENTS)
    }

    /// Returns the seconds in which the growth of a usual workload is measured for the job's protocol.
    pub fn growth_s(&mut self, job: &Job) -> f64 {
        RUNS_PER_GROWTH * self.path_s(job)
    }

    /// Returns the seconds in which a cluster in real time is launched, commits its first command, is checked and stops.
    pub fn start_s(&mut self, job: &Job) -> f64 {
        cluster_s(job) + self.waiting(job, 1).start_s
    }

    /// Returns the seconds from one commit to the next in a closed loop in real time.
    pub fn commit_s(&mut self, job: &Job, clients: usize) -> f64 {
        let factor = if job.scenario.storage == StorageConfig::Wal { LOG_FACTOR } else { 1.0 };
        let computing_s =
            REAL_TIME_FACTOR * factor * self.speed(job).commit_s(job.scenario.replicas, clients);
        computing_s + self.waiting(job, clients).commit_s
    }

    fn speed(&mut self, job: &Job) -> Speed {
        let key = format!("{} {:?} {}", job.name, job.settings, job.scenario.payload_bytes);
        *self.speeds.entry(key).or_insert_with(|| Speed::of(job))
    }

    fn waiting(&mut self, job: &Job, clients: usize) -> Waiting {
        let has_log = job.scenario.storage == StorageConfig::Wal;
        let flush_s = if has_log { *self.flush_s.get_or_insert_with(measure_flush_s) } else { 0.0 };
        Waiting::of(job, clients, flush_s)
    }

    /// Returns the seconds of a cluster with its phases, until the last request is answered or has timed out.
    fn load_s(&mut self, job: &Job) -> f64 {
        let scenario = &job.scenario;
        let Some(last) = scenario.phases.last() else { return self.start_s(job) };
        let timeout_s = scenario.timeout().as_secs_f64();
        let most_open = ((last.rate_per_s * timeout_s) as usize).min(scenario.max_in_flight).max(1);
        let utilisation = last.rate_per_s * self.commit_s(job, most_open);
        let backlog_s = (utilisation - 1.0).max(0.0) * last.duration_s;
        self.start_s(job) + phases_s(scenario) + (self.commit_s(job, 1) + backlog_s).min(timeout_s)
    }

    fn sweep_s(&mut self, job: &Job, plan: &Sweep) -> f64 {
        let mut seconds = 0.0;
        for &replicas in &plan.replicas {
            let sized = job.with_scenario(Scenario { replicas, ..job.scenario.clone() });
            seconds += sweep::passes(job, plan) as f64 * self.start_s(&sized);
            for &clients in &plan.clients {
                seconds += sweep::cell_s(job, plan, clients, self.commit_s(&sized, clients));
            }
        }
        seconds
    }

    fn throughput_s(&mut self, job: &Job, search: &KneeSearch) -> f64 {
        let warm_ups = job.scenario.phases.iter().filter(|phase| phase.kind == PhaseKind::WarmUp);
        let fresh_cluster_s = self.start_s(job) + warm_ups.map(|phase| phase.duration_s).sum::<f64>();
        // Each probe waits for its last answers.
        let response_s = self.commit_s(job, 1);
        let search = KneeSearch {
            probe_s: search.probe_s + response_s,
            confirm_s: search.confirm_s + response_s,
            ..*search
        };
        self.load_s(job) + ladder::usual_s(&search, fresh_cluster_s)
    }

    fn exact_s(&mut self, job: &Job, exact: &ExactPlan) -> f64 {
        let speed = self.speed(job);
        let commits = (exact.warm_up_commits + exact.commits) as f64;
        let of_size = |&replicas: &usize| {
            let closed = exact.clients.iter().map(|&clients| {
                exact.closed_loop_commits(clients) as f64 * speed.commit_s(replicas, clients)
            });
            let open = exact.rates_per_s.iter().map(|rate_per_s| {
                commits * speed.commit_s(replicas, 1)
                    + exact.commits as f64 / rate_per_s * speed.idle_s(replicas)
            });
            closed.chain(open).map(|cell_s| cell_s + CELL_VIRTUAL_S * speed.idle_s(replicas)).sum::<f64>()
        };
        exact.topologies.len() as f64 * exact.replicas.iter().map(of_size).sum::<f64>()
    }

    fn groups_s(&mut self, job: &Job, counts: &[u64]) -> f64 {
        let group_s = COMMITS_PER_GROUP * self.speed(job).commit_s(job.scenario.replicas, 1);
        let Waiting { start_s, commit_s } = self.waiting(job, job.scenario.clients);
        let waiting_s = start_s + (MAX_BUSY_COMMANDS as f64 * commit_s).min(MAX_BUSY_DURATION.as_secs_f64());
        // The largest counts are first tried with fewer groups, and slow protocols are busy for longer.
        counts
            .iter()
            .map(|&count| {
                waiting_s + 1.25 * IDLE_DURATION.as_secs_f64() + (count as f64 * group_s).min(MAX_GROUPS_S)
            })
            .sum()
    }

    fn life_s(&mut self, job: &Job, span: Lifespan) -> f64 {
        let commands = span.commands.or(default_commands(job).ok()).unwrap_or(Lifespan::USUAL_COMMANDS);
        if job.has_simulated_life() {
            let commit_s = self.speed(job).commit_s(job.scenario.replicas, MANY_CLIENTS);
            return LIVES as f64 * (LIFE_FACTOR * commands as f64 * commit_s).min(span.limit_s);
        }
        let life_s = (commands as f64 * self.commit_s(job, LIFE_CLIENTS)).min(span.limit_s);
        self.start_s(job) + RESPONSES_BEFORE_LIFE * self.commit_s(job, 1) + life_s
    }

    /// Returns the seconds by which a cycle in real time outlasts its scenario, because it waits for answers or for an election.
    fn recovery_s(&mut self, job: &Job, episode: &Episode) -> f64 {
        let strikes_leader = episode.events.iter().any(|event| event.target == Some(FaultTarget::Leader));
        let election_s = if strikes_leader { job.timing().election_min.as_secs_f64() } else { 0.0 };
        let planned_s = episode.cycle_s() - episode.load.before_s - episode.load.after_s;
        (election_s - planned_s).max(0.0) + RESPONSES_PER_RECOVERY * self.commit_s(job, 1)
    }

    fn episode_s(&mut self, job: &Job, episode: &Episode) -> f64 {
        let state_bytes = episode.state_bytes().unwrap_or(0) as f64;
        let cycle_s = episode.cycle_s() + RECOVERY_S;
        let each_s = match episode.load.clock {
            Clock::Real => {
                let link_s =
                    job.scenario.network.bandwidth_bytes_per_s.map_or(0.0, |rate| state_bytes / rate);
                let may_lose = job.protocol.descriptor().order == Order::Set;
                let timeout_s =
                    if may_lose { LOSING_SHARE * job.scenario.timeout().as_secs_f64() } else { 0.0 };
                let state_s = state_bytes / REAL_STATE_BYTES_PER_S;
                self.start_s(job)
                    + cycle_s
                    + self.recovery_s(job, episode)
                    + state_s
                    + link_s
                    + timeout_s / events::clusters_at_once(job) as f64
            }
            Clock::Virtual { .. } => {
                let speed = self.speed(job);
                let replicas = episode.replicas();
                cycle_s * (episode.load.rate_per_s * speed.commit_s(replicas, 1) + speed.idle_s(replicas))
                    + state_bytes / STATE_BYTES_PER_S
            }
        };
        episode.repeats as f64 * each_s
    }
}

fn cluster_s(job: &Job) -> f64 {
    let is_slow = is_server(&*job.protocol) && job.scenario.placement.place.is_none();
    if is_slow || job.scenario.placement.hosts.is_some() {
        SERVER_CLUSTER_S
    } else if job.protocol.descriptor().order == Order::Set {
        GOSSIP_CLUSTER_S
    } else {
        LIBRARY_CLUSTER_S
    }
}

fn phases_s(scenario: &Scenario) -> f64 {
    let share = |kind, has_ramp| if kind == PhaseKind::Stress && has_ramp { STRESS_SHARE } else { 1.0 };
    scenario.phases.iter().map(|phase| share(phase.kind, phase.ramp.is_some()) * phase.duration_s).sum()
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::scenario::Scenarios;
    use consensus_bench_load::reference::REFERENCE;

    use super::*;
    use crate::job::Limits;
    use crate::settle::job_of;
    use crate::suite::Suite;

    #[test]
    fn every_built_in_scenario_has_an_estimate_and_waiting_follows_its_plan() {
        let suite = Suite::default();
        let mut estimator = Estimator::default();
        for scenario in Scenarios::of_profile("quick").unwrap().all {
            let job = job_of(suite.get(REFERENCE).unwrap(), &scenario, Limits::default());
            let seconds = estimator.job_s(&job);
            assert!(seconds.is_finite() && (seconds > 0.0 || job.refusal().is_some()), "{}", scenario.name);
            if scenario.name == "low_load" {
                assert!(seconds >= 3.5 + LIBRARY_CLUSTER_S, "{seconds}");
            }
        }
    }
}
