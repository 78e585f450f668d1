//! A closed loop on stage: rounds of this many commands with this many clients.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use consensus_bench_data::results::Safety;
use consensus_bench_data::scenario::Scenario;
use consensus_bench_load::load::{ClosedLoop, SpanTotals};

use super::super::{Pair, RunError};
use super::stage::Stage;
use crate::safety::Claims;

/// A cluster with its closed loop.
pub struct ClosedStage {
    stage: Stage,
    clients: Arc<ClosedLoop>,
}

impl ClosedStage {
    /// Launches the pair's protocol for a scenario.
    pub fn launch(pair: &Pair, scenario: &Scenario, folder: &Path) -> Result<ClosedStage, RunError> {
        let stage = Stage::launch(pair, scenario, folder)?;
        let (cluster, runtime) = (stage.cluster().clone(), stage.runtime().clone());
        let workload = Pair { scenario: scenario.clone(), ..pair.clone() }.workload()?;
        let clients = Arc::new(ClosedLoop::of_workload(cluster, runtime, workload, scenario.timeout()));
        Ok(ClosedStage { stage, clients })
    }

    /// Commits `commands` with `clients` requests in flight, within `limit`; how long that took.
    pub fn round(&self, clients: usize, commands: u64, limit: Duration) -> Result<Duration, RunError> {
        let closed_loop = self.clients.clone();
        let round = async move { closed_loop.round(clients, commands, limit).await };
        let took = self.stage.call("closed loop", limit + Duration::from_secs(1), round)?;
        took.map_err(|error| self.stage.cause_of(error.into()))
    }

    /// The same; also how long each of the commands took.
    pub fn timed_round(
        &self,
        clients: usize,
        commands: u64,
        limit: Duration,
    ) -> Result<(Duration, Vec<Duration>), RunError> {
        let closed_loop = self.clients.clone();
        let round = async move { closed_loop.timed_round(clients, commands, limit).await };
        let times = self.stage.call("closed loop", limit + Duration::from_secs(1), round)?;
        times.map_err(|error| self.stage.cause_of(error.into()))
    }

    /// Makes every command from now on cost this many iterations of an empty loop more.
    pub fn burn(&self, iterations: u64) {
        self.clients.burn(iterations);
    }

    /// From now on sums up where the time of acknowledged commands goes.
    pub fn watch_spans(&self) {
        self.clients.watch_spans();
    }

    /// The sums since [`watch_spans`](ClosedStage::watch_spans), without the service time; none if they were
    /// not asked for. Watching is over.
    pub fn take_spans(&self) -> Option<SpanTotals> {
        self.clients.take_spans()
    }

    /// Checks what the cluster did in all rounds so far.
    pub fn check(&self) -> Result<Safety, RunError> {
        let claims =
            Claims { submitted: self.clients.submitted(), acknowledged: self.clients.acknowledged() };
        let mut safety = self.stage.check_load(claims, 0)?;
        if let Some(registers) = self.clients.registers() {
            registers.judge(&mut safety);
        }
        Ok(safety)
    }

    /// CPU time that the processes of its nodes took so far; none when they are threads of this one, or out of sight.
    pub fn cpu_of_processes(&self) -> Option<u64> {
        let processes = self.stage().cluster().processes();
        let are_seen = !processes.is_empty() && processes.iter().all(|one| one.process != 0);
        are_seen.then(|| processes.iter().map(|one| one.cpu_ns).sum())
    }

    /// The stage below.
    pub fn stage(&self) -> &Stage {
        &self.stage
    }
}
