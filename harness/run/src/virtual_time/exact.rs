//! Closed loops in virtual time. They use no real clock, threads or sampling, so every number is an exact count.

use std::time::Duration;

use consensus_bench_data::escape::printable;
use consensus_bench_data::results::{
    CellLoad, ExactCell, ExactResult, Metric, Outcome, Places, Safety, ScenarioResult,
};
use consensus_bench_data::scenario::ExactPlan;
use consensus_bench_data::{metric, topology};
use consensus_bench_load::generator::LoopLength;
use consensus_bench_load::interrupt;
use consensus_bench_load::progress::Progress;
use protocol_core::{Answered, ClientRule, CommandId, Fault, Observation, Order, SimulationSpec, Time};

use super::clients::VirtualClients;
use super::closed_loop::{Patience, VirtualClosedLoop};
use super::exact_open;
use super::flushes::flushes_in_sequence;
use super::reads::measure_read_costs;
use super::simulated::{spec, uniform_delay};
use super::usage::MachineUsage;
use crate::costs::{CostModel, doubts_about_costs};
use crate::job::Job;
use crate::measure::{
    ExactRecord, LinkTimes, closed_loop_metrics, conduct, dissemination_metrics, exact_metrics, growth_fits,
    growth_metrics, message_variant_metrics, remove_floor_ratios,
};
use crate::reading::reads_bypass_log;
use crate::resources::ThreadHeapCounts;
use crate::runner::RunError;
use crate::safety::is_settled;

/// The time limit for lagging replicas to catch up after the last answer, and the polling interval.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(60);
const CATCH_UP_POLL_INTERVAL: Duration = Duration::from_millis(1);

/// Measures every combination of the plan.
pub(crate) fn run(
    job: &Job,
    plan: &ExactPlan,
    progress: &Progress,
    row: &mut ScenarioResult,
) -> Result<(), RunError> {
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

/// Runs a load as it is run for a combination, and returns the answers after its warm-up.
pub(crate) fn answers_of_load(
    job: &Job,
    plan: &ExactPlan,
    spec: &SimulationSpec,
    load: CellLoad,
) -> Result<Vec<Answered>, RunError> {
    let kept = match load {
        CellLoad::RatePerS(rate_per_s) => {
            let mut cluster = exact_open::warmed_up(job, plan, spec)?;
            cluster.clients.kept_answers = Some(Vec::new());
            exact_open::offer(job, plan, &mut cluster, rate_per_s);
            cluster.clients.kept_answers.take()
        }
        CellLoad::Clients(count) => {
            let mut clients = VirtualClients::start(&*job.protocol, spec, job.scenario.payload_bytes)?;
            let mut closed =
                VirtualClosedLoop::start(&mut clients, count, Patience::Timeout(job.scenario.timeout()));
            closed.warm_up(plan.warm_up_commits.max(1))?;
            closed.clients.kept_answers = Some(Vec::new());
            closed.measure(plan.closed_loop_requests(count))?;
            clients.kept_answers.take()
        }
    };
    Ok(kept.unwrap_or_default())
}

/// Measures the messages that an idle cluster sends, which is the cost of each of many groups.
fn idle_messages(job: &Job, spec: &SimulationSpec) -> Result<Metric, RunError> {
    const SECONDS: u64 = 3;
    let mut simulation = super::meter::simulate(&*job.protocol, spec)?;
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
        let spec = spec(self.job, self.topology, self.replicas, self.job.scenario.seed)?;
        Ok(SimulationSpec { costs, cores, ..spec })
    }

    fn count(&self) -> Result<(ExactCell, Safety, u64), RunError> {
        let measured = self.plan.closed_loop_requests(self.clients);
        self.count_with(LoopLength { warm_up: self.plan.warm_up_commits.max(1), measured })
    }

    /// Counts a loop of this length, or begins again with a longer one if its slowest answers need that.
    fn count_with(&self, length: LoopLength) -> Result<(ExactCell, Safety, u64), RunError> {
        let spec = self.spec()?;
        let descriptor = self.job.protocol.descriptor();
        // Gossip may miss a replica, and then no answer would ever come.
        let spreads = descriptor.order == Order::Set;
        // A protocol that tolerates no crash cannot recover.
        let recovers = self.plan.recovery && (descriptor.tolerates)(self.replicas, &spec.settings) > 0;
        let mut clients = VirtualClients::start(&*self.job.protocol, &spec, self.job.scenario.payload_bytes)?;
        let mut load = VirtualClosedLoop::start(
            &mut clients,
            self.clients,
            if spreads {
                Patience::Deadline(ExactPlan::SPREAD_TIMEOUT)
            } else {
                Patience::Timeout(self.job.scenario.timeout())
            },
        );
        load.warm_up(length.warm_up)?;
        let (before, heap_before) = snapshot(load.clients);
        let sent_before = load.clients.simulation.sent();
        let usage_before = MachineUsage::read(&*load.clients.simulation);
        let window = load.measure(length.measured)?;
        let (after, heap_after) = snapshot(load.clients);
        let variants = load.clients.simulation.sent().since(&sent_before);
        let usage = MachineUsage::read(&*load.clients.simulation);
        let closed = load.finish(window)?;

        // The rate of gossip says only how soon clients give up the updates that miss a replica.
        let is_too_short = !spreads && !closed.is_covered_by(length);
        if is_too_short && let Some(longer) = closed.longer_than(length) {
            // The longer run may not repeat a violation.
            let safety = clients.check()?;
            drop((clients, closed));
            let (cell, mut of_longer, events) = self.count_with(longer)?;
            of_longer.violations.extend(safety.violations);
            return Ok((cell, of_longer, events));
        }

        let counted = closed.record;
        let catches_up = !self.plan.recovery && descriptor.order == Order::Total;
        let caught_up_ns = catches_up.then(|| catch_up(&mut clients)).flatten();
        let recovery_ns = if recovers && !spreads { recover(&mut clients)? } else { None };
        let churn = if recovers && spreads && !descriptor.particulars.never_restarts {
            Some(clients.churn(self.replicas)?)
        } else {
            None
        };
        let record = ExactRecord {
            latencies: &counted.latencies,
            before: &before,
            after: &after,
            virtual_ns: counted.duration_ns,
            recovery_ns,
            heap: heap_after.zip(heap_before).map(|(after, before)| after - before),
            floors: (descriptor.floors)(self.replicas),
            one_way_ns: uniform_delay(&spec),
        };
        let links = LinkTimes::of_spec(&spec, &record.floors, after.leader);
        let mut metrics = match spreads {
            // The cost of updates that did not reach every replica is divided among those that did.
            true => exact_metrics(&record).into_iter().chain(dissemination_metrics(&record, churn)).collect(),
            // Reads that bypass the log are never proposed, but still share the costs.
            false if reads_bypass_log(&descriptor, &spec.settings) => {
                let mut metrics = exact_metrics(&record);
                remove_floor_ratios(&mut metrics);
                metrics
            }
            false => closed_loop_metrics(&record),
        };
        metrics.extend(usage.metrics_since(&usage_before, &self.job.scenario, counted.counts().answered));
        metrics.extend(caught_up_ns.map(|ns| Metric::exact(metric::CAUGHT_UP_NS, ns as f64)));
        if is_too_short {
            metrics.push(Metric::exact(metric::IMPLIED_PER_S, closed.implied_per_s));
        }
        let mut safety = clients.check()?;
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
            commits: counted.counts().answered,
            metrics,
            conduct: Some(conduct((&before, &after), &counted.looks, spec.timing, links)),
        };
        Ok((cell, safety, clients.simulation.events()))
    }
}

fn snapshot(clients: &VirtualClients) -> (Observation, Option<ThreadHeapCounts>) {
    (clients.simulation.observe(), clients.heap())
}

/// Returns the time until all replicas have caught up with each other, or `None` if one does not.
fn catch_up(clients: &mut VirtualClients) -> Option<u64> {
    let began = clients.now();
    while !is_settled(&clients.simulation.observe(), 0) {
        let now = clients.now();
        if now >= began + CATCH_UP_TIMEOUT {
            return None;
        }
        clients.simulation.run_until(now + CATCH_UP_POLL_INTERVAL);
    }
    Some(clients.now().0 - began.0)
}

/// Crashes the leader, or without a leader the replica that would get the next command. Returns the time until a
/// command sent at that moment is committed, or `None` if the cluster drops that command.
fn recover(clients: &mut VirtualClients) -> Result<Option<u64>, RunError> {
    // Look up the leader now, not at the end of the counting, because leadership may rotate.
    let now = clients.simulation.observe();
    let crashed = clients.now();
    let turn = ClientRule::home(CommandId(clients.submitted()), now.replicas.len());
    let leader = now.leader.or(clients.has_registers().then_some(turn));
    let Some(leader) = leader else { return Err(RunError::NoLeader(Default::default())) };
    clients.simulation.inject(Fault::Crash(leader))?;
    Ok(clients.send_and_wait()?.map(|_| clients.now().0 - crashed.0))
}
