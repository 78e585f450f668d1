//! Closed loops in virtual time. They use no real clock, threads or sampling, so every number is an exact count.

use std::time::Duration;

use consensus_bench_data::escape::printable;
use consensus_bench_data::results::{ExactCell, ExactResult, Metric, Outcome, Places, Safety};
use consensus_bench_data::row::Row;
use consensus_bench_data::scenario::ExactPlan;
use consensus_bench_data::{metric, topology};
use consensus_bench_load::interrupt;
use consensus_bench_load::progress::Progress;
use protocol_core::{Answered, ClientRule, CommandId, Fault, Observation, Order, SimulationSpec, Time};

use super::super::RunError;
use super::clients::VirtualClients;
use super::exact_open;
use super::flushes::flushes_in_sequence;
use super::reads::measure_read_costs;
use super::simulated::{NEVER, spec, uniform_delay};
use super::usage::MachineUsage;
use crate::costs::{CostModel, doubts_about_costs};
use crate::job::Job;
use crate::measure::{
    Dissemination, ExactRecord, LagSums, Latencies, LinkTimes, closed_loop_metrics, conduct,
    dissemination_metrics, exact_metrics, growth_fits, growth_metrics, message_variant_metrics,
    remove_floor_ratios,
};
use crate::reading::reads_bypass_log;
use crate::resources::ThreadHeapCounts;
use crate::safety::is_settled;

/// The number of observations of the cluster while commands are counted.
const OBSERVATIONS: u64 = 32;
/// An update that has not reached every replica within this time is incomplete. It is longer than any repair on any of
/// the topologies, and independent of the scenario's timeout, which is for real time.
const SPREAD_TIMEOUT: Duration = Duration::from_secs(10);
/// The most answers for each client that a loop awaits after its warm-up, until the warm-up's requests have ended. A
/// request that is slower still may have been starved, and then ends only with the load.
const MAX_ANSWERS_AFTER_WARM_UP: usize = 4;
/// The time limit for lagging replicas to catch up after the last answer, and the polling interval.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(60);
const CATCH_UP_POLL_INTERVAL: Duration = Duration::from_millis(1);

/// Measures every combination of the plan.
pub(crate) fn run(job: &Job, plan: &ExactPlan, progress: &Progress, row: &mut Row) -> Result<(), RunError> {
    let mut found = ExactResult::default();
    let model = CostModel::of_pair(job, plan)?;
    for topology in &plan.topologies {
        for &replicas in &plan.replicas {
            for &clients in &plan.clients {
                if interrupt::requested() {
                    row.outcome = Outcome::Interrupted;
                    break;
                }
                progress.step(&format!("{}, {replicas} replicas, {clients} clients", printable(topology)));
                let combination = Combination { job, plan, model, topology, replicas, clients };
                let (cell, safety, events) = combination.count()?;
                found.events += events;
                found.cells.push(cell);
                row.safety.include(safety);
            }
        }
    }
    let spec =
        |topology: &str, replicas| Combination { job, plan, model, topology, replicas, clients: 0 }.spec();
    exact_open::run(job, plan, progress, spec, &mut found, row)?;
    if plan.costs.is_calibrated() {
        exact_open::mark_as_wall_clock(&mut found.cells);
        row.disturbed.extend(doubts_about_costs(job)?);
    }
    if row.safety.violations.is_empty() {
        found.growth = growth_fits(&found.cells, job.protocol.descriptor().floors);
        let places = Places::of_topologies(plan.topologies.iter().map(|reference| {
            // An unreadable topology has already caused a failure above.
            let name =
                topology::resolve(reference).map_or_else(|_| reference.clone(), |topology| topology.name);
            (reference.as_str(), name)
        }));
        let growth = growth_metrics(&found.growth, &places);
        row.metrics = found.cells.iter().flat_map(|cell| cell.listed(&places)).chain(growth).collect();
        row.exact = Some(found);
    }
    Ok(())
}

/// Measures the messages that an idle cluster sends, which is the cost of each of many groups.
fn idle_messages(job: &Job, spec: &SimulationSpec) -> Result<Metric, RunError> {
    const SECONDS: u64 = 3;
    let mut simulation = super::stoppable::simulate(&*job.protocol, spec)?;
    let [before, after] = [SECONDS, 2 * SECONDS].map(|seconds| {
        simulation.run_until(Time(0) + Duration::from_secs(seconds));
        simulation.observe().total().traffic.iter().map(|traffic| traffic.messages).sum::<u64>()
    });
    Ok(Metric::exact(metric::IDLE_MESSAGES_PER_S, (after - before) as f64 / SECONDS as f64))
}

struct Combination<'a> {
    job: &'a Job,
    plan: &'a ExactPlan,
    model: CostModel,
    topology: &'a str,
    replicas: usize,
    clients: usize,
}

impl Combination<'_> {
    fn spec(&self) -> Result<SimulationSpec, RunError> {
        let CostModel { costs, cores, .. } = self.model;
        let spec = spec(self.job, self.topology, self.replicas, self.job.plan.seed)?;
        Ok(SimulationSpec { costs, cores, ..spec })
    }

    fn count(&self) -> Result<(ExactCell, Safety, u64), RunError> {
        let spec = self.spec()?;
        let descriptor = self.job.protocol.descriptor();
        // Gossip may miss a replica, and then no answer would ever come.
        let spreads = descriptor.order == Order::Set;
        // A protocol that tolerates no crash cannot recover.
        let recovers = self.plan.recovery && (descriptor.tolerates)(self.replicas, &spec.settings) > 0;
        let mut run = VirtualClosedLoop {
            clients: VirtualClients::start(&*self.job.protocol, &spec, self.job.plan.payload_bytes)?,
            timeout: spreads.then_some(SPREAD_TIMEOUT),
            spreading: Dissemination::default(),
            looks: None,
            first_counted: CommandId(0),
        };
        run.warm_up(self.clients, self.plan.warm_up_commits.max(1))?;
        let (before, started, heap_before) = run.snapshot();
        let sent_before = run.clients.simulation.sent();
        let usage_before = MachineUsage::read(&*run.clients.simulation);
        run.spreading = Dissemination::default();
        run.looks = Some(LagSums::default());
        let latencies = run.commit(self.plan.commits)?;
        let (after, ended, heap_after) = run.snapshot();
        let variants = run.clients.simulation.sent().since(&sent_before);
        let usage = MachineUsage::read(&*run.clients.simulation);
        let looks = run.looks.take().unwrap_or_default();
        run.clients.drain()?;
        let spreading = std::mem::take(&mut run.spreading);
        let catches_up = !self.plan.recovery && descriptor.order == Order::Total;
        let caught_up_ns = catches_up.then(|| run.catch_up()).flatten();
        let recovery_ns = if recovers && !spreads { Some(run.recover()?) } else { None };
        let churn = if recovers && spreads { Some(run.churn(self.replicas)?) } else { None };
        let record = ExactRecord {
            latencies: &latencies,
            before: &before,
            after: &after,
            virtual_ns: ended.0 - started.0,
            recovery_ns,
            heap: heap_after.zip(heap_before).map(|(after, before)| after - before),
            floors: (descriptor.floors)(self.replicas),
            one_way_ns: uniform_delay(&spec),
        };
        let links = LinkTimes::of_spec(&spec, &record.floors, after.leader);
        let mut metrics = match spreads {
            // The cost of updates that did not reach every replica is divided among those that did.
            true => exact_metrics(&record)
                .into_iter()
                .chain(dissemination_metrics(&spreading, &record, churn))
                .collect(),
            // Reads that bypass the log are never proposed, but still share the costs.
            false if reads_bypass_log(&descriptor, &spec.settings) => {
                let mut metrics = exact_metrics(&record);
                remove_floor_ratios(&mut metrics);
                metrics
            }
            false => closed_loop_metrics(&record),
        };
        metrics.extend(usage.metrics_since(&usage_before, &self.job.plan, latencies.count()));
        metrics.extend(caught_up_ns.map(|ns| Metric::exact(metric::CAUGHT_UP_NS, ns as f64)));
        let mut safety = run.clients.check()?;
        let is_smallest = self.plan.replicas.iter().all(|&size| size >= self.replicas);
        if is_smallest {
            metrics.extend(message_variant_metrics(&variants, &record, &metrics));
        }
        if let Some(one_way_ns) = uniform_delay(&spec).filter(|_| self.clients == 1 && is_smallest) {
            metrics.push(idle_messages(self.job, &spec)?);
            metrics.extend(measure_read_costs(self.job, &spec, one_way_ns, &mut safety)?);
            // On slower links, message delays would hide the flushes.
            if self.topology == "lan" {
                metrics.extend(flushes_in_sequence(self.job, &spec, &mut safety)?);
            }
        }
        let cell = ExactCell {
            topology: self.topology.into(),
            replicas: self.replicas,
            clients: self.clients,
            offered_per_s: None,
            commits: latencies.count(),
            metrics,
            conduct: Some(conduct((&before, &after), &looks, spec.timing, links)),
        };
        Ok((cell, safety, run.clients.simulation.events()))
    }
}

/// A closed loop on one simulation.
pub(crate) struct VirtualClosedLoop {
    pub(crate) clients: VirtualClients,
    /// The clients' timeout, or `None` to wait indefinitely.
    timeout: Option<Duration>,
    /// The spread of commands that must reach every replica.
    spreading: Dissemination,
    /// The observations of the cluster while commands are counted, and `None` before and after.
    looks: Option<LagSums>,
    /// The first request after the warm-up.
    first_counted: CommandId,
}

impl VirtualClosedLoop {
    pub(crate) fn send(&mut self, at: Time) {
        self.clients.send(at, self.timeout.map_or(NEVER, |timeout| at + timeout));
    }

    /// Ends `commits` commands with `clients` in flight, and keeps up the load until the requests that were sent
    /// meanwhile have ended too. They have waited for the cluster's start, or behind others that did.
    fn warm_up(&mut self, clients: usize, commits: u64) -> Result<(), RunError> {
        (0..clients).for_each(|_| self.send(self.clients.now()));
        let mut ended = 0;
        let mut open = clients;
        while ended + self.spreading.late() < commits {
            self.first_counted = CommandId(self.clients.submitted());
            let answers = self.replace_answered()?;
            answers.iter().for_each(|answered| self.spreading.record(answered));
            ended += answers.iter().filter(|answered| answered.outcome.is_ok()).count() as u64;
            open = clients.saturating_sub(answers.len());
        }
        let mut awaited = 0;
        while open > 0 && awaited < MAX_ANSWERS_AFTER_WARM_UP * clients {
            let answers = self.replace_answered()?;
            let of_warm_up = answers.iter().filter(|answered| answered.id < self.first_counted);
            open = open.saturating_sub(of_warm_up.count());
            awaited += answers.len();
        }
        Ok(())
    }

    /// Waits for the next answers, and sends a new request for each.
    fn replace_answered(&mut self) -> Result<Vec<Answered>, RunError> {
        let answers = self.clients.wait()?;
        answers.iter().for_each(|answered| self.send(answered.answered));
        Ok(answers)
    }

    /// Commits `commits` commands that were sent after the warm-up. The last commands stay in flight.
    fn commit(&mut self, commits: u64) -> Result<Latencies, RunError> {
        let mut latencies = Latencies::default();
        let before = self.spreading.late();
        let look_every = (commits / OBSERVATIONS).max(1);
        let mut next_look = look_every;
        while latencies.count() + self.spreading.late() - before < commits {
            if latencies.count() >= next_look {
                next_look = latencies.count() + look_every;
                let observed = self.clients.simulation.observe();
                self.looks.iter_mut().for_each(|looks| looks.take(&observed));
            }
            for answered in self.replace_answered()? {
                if answered.id < self.first_counted {
                    continue;
                }
                self.spreading.record(&answered);
                if answered.outcome.is_ok() {
                    latencies.record(&answered);
                    if self.clients.is_write(answered.id) {
                        latencies.record_write(&answered);
                    }
                }
            }
        }
        Ok(latencies)
    }

    fn snapshot(&self) -> (Observation, Time, Option<ThreadHeapCounts>) {
        (self.clients.simulation.observe(), self.clients.now(), self.clients.heap())
    }

    /// Returns the time until all replicas have caught up with each other, or `None` if one does not.
    fn catch_up(&mut self) -> Option<u64> {
        let began = self.clients.now();
        while !is_settled(&self.clients.simulation.observe(), 0) {
            let now = self.clients.now();
            if now >= began + CATCH_UP_TIMEOUT {
                return None;
            }
            self.clients.simulation.run_until(now + CATCH_UP_POLL_INTERVAL);
        }
        Some(self.clients.now().0 - began.0)
    }

    /// Crashes the leader, or without a leader the replica that would get the next command. Returns the time until a
    /// command sent at that moment is committed.
    fn recover(&mut self) -> Result<u64, RunError> {
        // Look up the leader now, not at the end of the counting, because leadership may rotate.
        let (now, crashed, _) = self.snapshot();
        let turn = ClientRule::home(CommandId(self.clients.submitted()), now.replicas.len());
        let leader = now.leader.or(self.clients.has_registers().then_some(turn));
        let Some(leader) = leader else { return Err(RunError::NoLeader(Default::default())) };
        self.clients.simulation.inject(Fault::Crash(leader))?;
        self.send(crashed);
        self.clients.drain()?;
        Ok(self.clients.now().0 - crashed.0)
    }
}
