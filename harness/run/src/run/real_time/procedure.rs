//! An operator's procedure on the machine's own clock.

use std::path::Path;
use std::time::Duration;

use consensus_bench_data::results::{FaultResult, Safety};
use consensus_bench_data::scenario::{FaultPlan, Procedure, Scenario};
use consensus_bench_load::interrupt;
use consensus_bench_load::progress::Progress;
use protocol_core::{Change, ChangeError, Fault, Observation, ReplicaId, Standing};

use super::super::operator::{Operated, Script};
use super::super::{Pair, RunError};
use super::failover::Sights;
use super::fault_load::under_load;
use super::scene::{Scene, sleep};
use super::stage::Stage;
use crate::measure::{change_metrics, fault_cycle, fault_metrics, transfer_floor};

/// Carries it out in every cycle, with so many replicas.
pub(crate) fn measure(
    pair: &Pair,
    plan: &FaultPlan,
    (procedure, replicas): (Procedure, usize),
    folder: &Path,
    (found, safety): (&mut FaultResult, &mut Safety),
) -> Result<(), RunError> {
    let FaultPlan { before_s, after_s, .. } = *plan;
    let bandwidth = pair.scenario.network.bandwidth_bytes_per_s;
    let mut changes = Vec::new();
    for cycle in 0..plan.cycles {
        let script = Script { procedure, cycle, before_s, after_s, limit: pair.limits.settle, bandwidth };
        // Replicas answer nothing while they copy a state.
        let pair = &Pair { limits: pair.limits.for_start_of(script.limit_with_state()), ..pair.clone() };
        let stage = Stage::launch(pair, &Scenario { replicas, ..pair.scenario.clone() }, folder)?;
        let follow = |mut scene: &Scene| script.follow(&mut scene);
        let (_, seen, load) =
            under_load(pair, plan, (&stage, &Sights::default()), &Progress::default(), follow)?;
        let (marks, change) = seen?;
        let mut checked = stage.check(load.claims)?;
        if !checked.checked {
            return Err(interrupted());
        }
        if let Some(registers) = load.registers {
            registers.judge(&mut checked);
        }
        safety.include(checked);
        stage.replica_stopped().map_or(Ok(()), Err)?;
        found.cycles.push(fault_cycle(&load.trace.together(), &marks));
        changes.push(change);
    }
    found.metrics = fault_metrics(&found.cycles, true, pair.scenario.seed);
    found.metrics.extend(change_metrics(procedure, &found.cycles, &changes, pair.scenario.seed));
    found.metrics.extend(transfer_floor(procedure, bandwidth));
    Ok(())
}

fn interrupted() -> RunError {
    RunError::Failed("interrupted".into())
}

impl Operated for &Scene<'_> {
    const LOOK_EVERY: Duration = Duration::from_micros(500);

    fn now_ns(&self) -> u64 {
        Scene::now_ns(self)
    }

    fn pass(&mut self, time: Duration) -> Result<(), RunError> {
        sleep(time.as_secs_f64());
        if interrupt::requested() { Err(interrupted()) } else { Ok(()) }
    }

    fn observe(&self) -> Result<Observation, RunError> {
        self.stage.observe()
    }

    fn standing(&self, id: ReplicaId) -> Result<Standing, RunError> {
        self.stage.ask("standing", move |cluster| cluster.standing(id))
    }

    fn inject(&mut self, fault: Fault) -> Result<(), RunError> {
        Ok(self.stage.inject(fault)??)
    }

    fn change(&mut self, at: ReplicaId, change: Change) -> Result<Result<(), ChangeError>, RunError> {
        self.stage.ask("change", move |cluster| cluster.change(at, change))
    }

    fn cpu_ns(&self, id: ReplicaId) -> Option<u64> {
        let all = self.stage.ask("processes", |cluster| cluster.processes()).ok()?;
        all.iter().find(|process| process.replica == id).map(|process| process.cpu_ns)
    }
}
