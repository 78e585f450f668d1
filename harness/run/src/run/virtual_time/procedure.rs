//! An operator's procedure in virtual time: once per seed under load, and once without to count its messages.

use std::time::Duration;

use consensus_bench_data::results::{FaultCycle, FaultResult, Metric, Safety};
use consensus_bench_data::scenario::{Procedure, VirtualFaultPlan};
use protocol_core::{
    Change, ChangeError, Fault, MessageKind, Observation, ReplicaId, SimulationSpec, Standing,
};
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

use super::super::operator::{Operated, Script};
use super::super::{Pair, RunError};
use super::fault_load::VirtualLoad;
use super::simulated::{spec, uniform_delay};
use crate::measure::{change_floor, change_metrics, fault_cycle, transfer_floor, virtual_fault_metrics};

/// Virtual time that a cluster has for each step.
const LIMIT: Duration = Duration::from_secs(60);
/// Of links whose topology names none, where a state travels: 1 Gbit/s.
const BANDWIDTH: f64 = 125e6;

/// Carries it out under every seed, with so many replicas; returns the events that this took.
pub(crate) fn measure(
    pair: &Pair,
    plan: &VirtualFaultPlan,
    (procedure, replicas): (Procedure, usize),
    (found, safety): (&mut FaultResult, &mut Safety),
) -> Result<u64, RunError> {
    let VirtualFaultPlan { before_s, after_s, .. } = *plan;
    let mut spec = spec(pair, &plan.topology, replicas, pair.scenario.seed)?;
    let links = spec.links.iter_mut().flatten().filter(|_| procedure.state_bytes().is_some());
    let bandwidth = links.map(|link| *link.bandwidth.get_or_insert(BANDWIDTH)).max_by(f64::total_cmp);
    let mut events = 0;
    let mut run = |cycle: usize, is_loaded: bool| {
        let seed = spec.seed.wrapping_add(cycle as u64);
        let (spec, mut random) = (SimulationSpec { seed, ..spec.clone() }, ChaCha8Rng::seed_from_u64(seed));
        let mut load = VirtualLoad::start(&*pair.protocol, &spec, (&pair.scenario, plan), &mut random)?;
        load.pass(spec.timing.election_max)?;
        if !is_loaded {
            load.stop_sending();
        }
        let (marks, change) =
            Script { procedure, cycle, before_s, after_s, limit: LIMIT, bandwidth }.follow(&mut load)?;
        safety.include(load.end());
        events += load.clients.simulation.events();
        Ok::<_, RunError>((FaultCycle { seed: Some(seed), ..fault_cycle(&load.trace(), &marks) }, change))
    };
    let (cycles, changes): (Vec<_>, Vec<_>) =
        (0..plan.seeds).map(|cycle| run(cycle, true)).collect::<Result<_, _>>()?;
    let mut metrics = virtual_fault_metrics(&cycles, true);
    // It has no end that the cluster waits for.
    metrics
        .retain(|metric| !metric.name.starts_with("recovered") && !metric.name.starts_with("first_commit"));
    let own = change_metrics(procedure, &cycles, &changes, spec.seed)
        .into_iter()
        .chain(transfer_floor(procedure, bandwidth));
    metrics.extend(own.map(|metric| Metric { n: metric.n, ..Metric::exact(&metric.name, metric.value) }));
    let calm = cycles.iter().map(|cycle| cycle.p99_before_ns).max();
    metrics.extend(calm.map(|ns| Metric::exact("response_ns_p99_before", ns as f64)));
    if let Some((messages, delays)) = change_floor(procedure, pair.scenario.replicas as u64) {
        let (_, alone) = run(0, false)?;
        metrics
            .push(Metric::exact("messages_per_change", alone.sent.of(MessageKind::Protocol).messages as f64));
        metrics.push(Metric::exact("messages_per_change_floor", messages as f64));
        metrics
            .extend(uniform_delay(&spec).map(|ns| Metric::exact("changed_ns_floor", (delays * ns) as f64)));
    }
    (found.cycles, found.metrics) = (cycles, metrics);
    Ok(events)
}

impl Operated for VirtualLoad {
    const LOOK_EVERY: Duration = Duration::from_micros(50);

    fn now_ns(&self) -> u64 {
        self.clients.now().0
    }

    fn pass(&mut self, time: Duration) -> Result<(), RunError> {
        self.advance(time.as_nanos() as u64);
        Ok(())
    }

    fn observe(&self) -> Result<Observation, RunError> {
        Ok(self.clients.simulation.observe())
    }

    fn standing(&self, id: ReplicaId) -> Result<Standing, RunError> {
        Ok(self.clients.simulation.standing(id))
    }

    fn inject(&mut self, fault: Fault) -> Result<(), RunError> {
        Ok(self.clients.simulation.inject(fault)?)
    }

    fn change(&mut self, at: ReplicaId, change: Change) -> Result<Result<(), ChangeError>, RunError> {
        Ok(self.clients.simulation.change(at, change))
    }
}
