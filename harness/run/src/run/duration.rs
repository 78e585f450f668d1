//! Estimates how long a job takes on an idle machine. Waiting follows from the plan, and computing from the protocol's
//! [`Speed`].

mod speed;

use std::collections::BTreeMap;

use consensus_bench_data::plan::{Clock, Episode, Lifespan, Plan, Work};
use consensus_bench_data::scenario::{ExactPlan, KneeSearch, PhaseKind, StorageConfig, Sweep};
use protocol_core::Order;

use super::events;
use super::groups::IDLE_DURATION;
use super::life::{LIVES, default_commands};
use super::real_time::ladder::usual_s;
use super::real_time::sweep::passes;
use crate::job::Job;
use crate::place::is_server;
use speed::{MANY_CLIENTS, Speed};

/// The time to start, check and stop a cluster: of a library, of gossip with its overlay, and of servers or on other hosts.
const LIBRARY_CLUSTER_S: f64 = 0.05;
const GOSSIP_CLUSTER_S: f64 = 0.6;
const SERVER_CLUSTER_S: f64 = 4.0;
/// The time to read the heap of a second cluster.
const OWN_HEAP_S: f64 = 0.6;
/// The share of a stress phase's ramp that runs before the cluster breaks.
const STRESS_SHARE: f64 = 0.6;
/// The time of a sweep's cell, as a multiple of its measured rounds. Other rounds size them.
const SWEEP_FACTOR: f64 = 1.4;
/// The time of a long life, of fixed work with its second loop, and of a loop with a log, as multiples of a plain closed loop.
const LIFE_FACTOR: f64 = 2.0;
const FIXED_WORK_FACTOR: f64 = 1.6;
const LOG_FACTOR: f64 = 1.8;
/// The time by which a cycle outlasts its plan: the fault's offset, the election and the catch-up.
const RECOVERY_S: f64 = 0.25;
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

/// Estimates durations, and remembers the speed of each protocol.
#[derive(Default)]
pub struct Estimator {
    speeds: BTreeMap<String, Speed>,
}

impl Estimator {
    /// Returns the seconds that a job takes.
    pub fn job_s(&mut self, job: &Job) -> f64 {
        let plan = &job.plan;
        match &plan.work {
            Work::Load | Work::Latency => cluster_s(job) + phases_s(plan),
            Work::Resources => 2.0 * cluster_s(job) + phases_s(plan) + OWN_HEAP_S,
            Work::Throughput(search) => throughput_s(job, search),
            Work::Scalability(sweep) => sweep_s(job, sweep),
            Work::Exact(exact) => self.exact_s(job, exact),
            Work::Groups { counts } => self.groups_s(job, counts),
            Work::LongLife(span) => self.life_s(job, *span),
            Work::FixedWork(work) => self.fixed_work_s(job, *work),
            Work::Path => self.path_s(job),
            Work::Events { .. } => {
                let runs =
                    |one: &&Episode| matches!(events::refusal(job, plan.placement.place, one), Ok(None));
                plan.episodes().iter().filter(runs).map(|episode| self.episode_s(job, episode)).sum()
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

    fn speed(&mut self, job: &Job) -> Speed {
        *self.speeds.entry(job.name.clone()).or_insert_with(|| Speed::of(job))
    }

    fn exact_s(&mut self, job: &Job, exact: &ExactPlan) -> f64 {
        let speed = self.speed(job);
        let commits = (exact.warm_up_commits + exact.commits) as f64;
        let of_size = |&replicas: &usize| {
            let closed = exact.clients.iter().map(|&clients| commits * speed.commit_s(replicas, clients));
            let open = exact.rates_per_s.iter().map(|_| commits * speed.commit_s(replicas, 1));
            closed.chain(open).map(|cell_s| cell_s + CELL_VIRTUAL_S * speed.idle_s(replicas)).sum::<f64>()
        };
        exact.topologies.len() as f64 * exact.replicas.iter().map(of_size).sum::<f64>()
    }

    fn groups_s(&mut self, job: &Job, counts: &[u64]) -> f64 {
        let group_s = COMMITS_PER_GROUP * self.speed(job).commit_s(job.plan.replicas, 1);
        // The largest counts are first tried with fewer groups, and slow protocols are busy for longer.
        counts
            .iter()
            .map(|&count| 1.25 * IDLE_DURATION.as_secs_f64() + (count as f64 * group_s).min(MAX_GROUPS_S))
            .sum()
    }

    fn life_s(&mut self, job: &Job, span: Lifespan) -> f64 {
        let commands = span.commands.or(default_commands(job).ok()).unwrap_or(Lifespan::USUAL_COMMANDS);
        let life_s = (LIFE_FACTOR * self.closed_loop_s(job, commands)).min(span.limit_s);
        if job.has_simulated_life() { LIVES as f64 * life_s } else { cluster_s(job) + life_s }
    }

    fn fixed_work_s(&mut self, job: &Job, work: Lifespan) -> f64 {
        let commands = work.commands.unwrap_or(Lifespan::USUAL_COMMANDS);
        cluster_s(job) + (FIXED_WORK_FACTOR * self.closed_loop_s(job, commands)).min(work.limit_s)
    }

    /// Returns the seconds in which many clients commit `commands`.
    fn closed_loop_s(&mut self, job: &Job, commands: u64) -> f64 {
        let factor = if job.plan.storage == StorageConfig::Wal { LOG_FACTOR } else { 1.0 };
        factor
            * commands as f64
            * self.speed(job).commit_s(job.plan.replicas, job.plan.clients.max(MANY_CLIENTS))
    }

    fn episode_s(&mut self, job: &Job, episode: &Episode) -> f64 {
        let state_bytes = episode.state_bytes().unwrap_or(0) as f64;
        let cycle_s = episode.cycle_s() + RECOVERY_S;
        let each_s = match episode.load.clock {
            Clock::Real => {
                let link_s = job.plan.network.bandwidth_bytes_per_s.map_or(0.0, |rate| state_bytes / rate);
                let may_lose = job.protocol.descriptor().order == Order::Set;
                let timeout_s = if may_lose { LOSING_SHARE * job.plan.timeout().as_secs_f64() } else { 0.0 };
                let state_s = state_bytes / REAL_STATE_BYTES_PER_S;
                cluster_s(job) + cycle_s + state_s + link_s + timeout_s / events::clusters_at_once(job) as f64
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
    let is_slow = is_server(&*job.protocol) && job.plan.placement.place.is_none();
    if is_slow || job.plan.placement.hosts.is_some() {
        SERVER_CLUSTER_S
    } else if job.protocol.descriptor().order == Order::Set {
        GOSSIP_CLUSTER_S
    } else {
        LIBRARY_CLUSTER_S
    }
}

fn phases_s(plan: &Plan) -> f64 {
    let share = |kind, has_ramp| if kind == PhaseKind::Stress && has_ramp { STRESS_SHARE } else { 1.0 };
    plan.phases.iter().map(|phase| share(phase.kind, phase.ramp.is_some()) * phase.duration_s).sum()
}

fn sweep_s(job: &Job, sweep: &Sweep) -> f64 {
    let cells_s = sweep.clients.len() as f64 * SWEEP_FACTOR * sweep.rounds as f64 * sweep.round_s;
    sweep.replicas.len() as f64 * (passes(job, sweep) as f64 * cluster_s(job) + cells_s)
}

fn throughput_s(job: &Job, search: &KneeSearch) -> f64 {
    let warm_ups = job.plan.phases.iter().filter(|phase| phase.kind == PhaseKind::WarmUp);
    let fresh_cluster_s = cluster_s(job) + warm_ups.map(|phase| phase.duration_s).sum::<f64>();
    cluster_s(job) + phases_s(&job.plan) + usual_s(search, fresh_cluster_s)
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::plan::Plans;
    use consensus_bench_load::reference::REFERENCE;

    use super::*;
    use crate::job::Limits;
    use crate::settle::job_of;
    use crate::suite::Suite;

    #[test]
    fn every_built_in_scenario_has_an_estimate_and_waiting_follows_its_plan() {
        let suite = Suite::default();
        let mut estimator = Estimator::default();
        for plan in Plans::of_profile("quick").unwrap().all {
            let job = job_of(suite.get(REFERENCE).unwrap(), &plan, Limits::default());
            let seconds = estimator.job_s(&job);
            assert!(seconds.is_finite() && (seconds > 0.0 || job.refusal().is_some()), "{}", plan.name);
            if plan.name == "low_load" {
                assert_eq!(seconds, 3.5 + LIBRARY_CLUSTER_S);
            }
        }
    }
}
