//! What a fault of a disk leaves behind, beside the outage.

use std::time::Duration;

use consensus_bench_data::scenario::DiskTrouble;
use protocol_core::{Fault, Observation, ReplicaId, patient};

use super::super::blow::{Blow, Setback};
use super::super::standing::is_led;
use super::scene::Scene;
use crate::measure::DiskCycle;

/// How long the cluster and the replica may take to come back by themselves, before the replica is restarted.
const PATIENCE: Duration = Duration::from_secs(10);

impl Scene<'_> {
    /// Looks at what the fault did, once it is over, and starts the replica again if it stopped.
    pub(super) fn disk_cycle(&self, trouble: DiskTrouble, id: ReplicaId) -> Result<DiskCycle, Setback> {
        let seen = self.stage.disk_seen(id)?;
        let stopped = !self.is_live(id)?;
        if trouble.needs_witness() && seen.held + seen.failed == 0 {
            return Err(Setback::Unseen);
        }
        if stopped {
            self.strike(&[Blow::Fault(Fault::Restart(id))])?;
        }
        Ok(DiskCycle { seen, stopped, ..DiskCycle::default() })
    }

    /// Restarts a replica that keeps the cluster from this, or itself, although its disk works again.
    pub(super) fn or_start_again(
        &self,
        (id, cycle): (ReplicaId, &mut DiskCycle),
        came_back: impl Fn(Duration) -> Result<bool, Setback>,
    ) -> Result<(), Setback> {
        if !cycle.restart_needed && !came_back(patient(PATIENCE))? {
            cycle.restart_needed = true;
            self.start_again(id)?;
        }
        Ok(())
    }

    /// Restarts all replicas at once: what only their memory held is gone then.
    pub(super) fn restart_all(&self, replicas: usize, limit: Duration) -> Result<(), Setback> {
        let all = || ReplicaId::all(replicas);
        for id in all() {
            if self.is_live(id)? {
                self.strike(&[Blow::Fault(Fault::Crash(id))])?;
            }
        }
        all().try_for_each(|id| self.strike(&[Blow::Fault(Fault::Restart(id))]))?;
        let are_back = |now: &Observation| is_led(now) && now.replicas.iter().all(|replica| replica.live);
        self.wait_until(limit, are_back)?;
        Ok(())
    }
}
