//! A running cluster with a closed loop, which runs rounds of a given number of commands and clients.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use consensus_bench_data::results::Safety;
use consensus_bench_data::scenario::Scenario;
use consensus_bench_load::generator::{ClosedLoop, ClosedLoopError, SpanTotals};
use consensus_bench_load::ledger::{Counts, Tally};

use super::after_exit::check_after_exit;
use super::stage::Stage;
use crate::job::Job;
use crate::runner::RunError;
use crate::safety::Claims;

/// The interval at which a round checks whether the cluster still accepts commands.
const REFUSAL_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// A cluster with its closed loop.
pub struct ClosedStage {
    stage: Stage,
    clients: Arc<ClosedLoop>,
}

/// Checks a loop's reads and writes so far, so that no timed round has to. Returns the heap that the check holds.
pub(crate) fn check_operations(closed: &ClosedStage) -> u64 {
    closed.clients.check_operations()
}

impl ClosedStage {
    /// Launches the job's protocol for a scenario.
    pub fn start(job: &Job, scenario: &Scenario, folder: &Path) -> Result<ClosedStage, RunError> {
        let stage = Stage::start(job, scenario, folder)?;
        let cluster = stage.cluster().clone();
        let runtime = stage.runtime().clone();
        let maker = job.with_scenario(scenario.clone()).command_maker()?;
        let clients = Arc::new(ClosedLoop::of_workload(cluster, runtime, maker, scenario.timeout()));
        Ok(ClosedStage { stage, clients })
    }

    /// Commits `commands` commands with `clients` requests in flight, within `limit`, and returns how long that took.
    pub fn round(&self, clients: usize, commands: u64, limit: Duration) -> Result<Duration, RunError> {
        let closed_loop = self.clients.clone();
        let round = async move { closed_loop.round(clients, commands, limit).await };
        self.watch(round, limit)
    }

    /// Runs a round and also returns the tally of its requests.
    pub fn timed_round(
        &self,
        clients: usize,
        commands: u64,
        limit: Duration,
    ) -> Result<(Duration, Tally), RunError> {
        let closed_loop = self.clients.clone();
        let round = async move { closed_loop.timed_round(clients, commands, limit).await };
        self.watch(round, limit)
    }

    /// Returns the counts of all requests so far.
    pub(crate) fn counts(&self) -> Counts {
        self.clients.counts()
    }

    /// Runs a round until it ends or the cluster accepts no more commands.
    fn watch<T: Send + 'static>(
        &self,
        round: impl Future<Output = Result<T, ClosedLoopError>> + Send + 'static,
        limit: Duration,
    ) -> Result<T, RunError> {
        let cluster = self.stage.cluster().clone();
        let watched = async move {
            let mut round = std::pin::pin!(round);
            loop {
                if let Ok(ended) = tokio::time::timeout(REFUSAL_CHECK_INTERVAL, &mut round).await {
                    return ended.map_err(RunError::from);
                }
                if let Some(why) = cluster.refuses() {
                    return Err(RunError::Failed(why));
                }
            }
        };
        let ended = self.stage.call("closed loop", limit + Duration::from_secs(1), watched)?;
        ended.map_err(|error| self.stage.cause_of(error))
    }

    /// Adds `iterations` of a busy loop to every command from now on.
    pub fn burn(&self, iterations: u64) {
        self.clients.burn(iterations);
    }

    /// Starts summing the parts of the service time of acknowledged commands.
    pub fn watch_spans(&self) {
        self.clients.watch_spans();
    }

    /// Stops summing and returns the sums since [`watch_spans`](ClosedStage::watch_spans), or `None` if it was not
    /// called. The sums do not include the total service time.
    pub fn take_spans(&self) -> Option<SpanTotals> {
        self.clients.take_spans()
    }

    /// Checks the safety of all rounds so far.
    pub fn check(&self) -> Result<Safety, RunError> {
        let claims =
            Claims { submitted: self.clients.submitted(), acknowledged: self.clients.acknowledged() };
        let mut safety = self.stage.check_load(claims, 0)?;
        if let Some(registers) = self.clients.registers() {
            registers.judge(&mut safety);
        }
        Ok(safety)
    }

    /// Adds the violations of all rounds so far to `safety`, if a round has failed because a node exited.
    pub(crate) fn check_after_exit(&self, job: &Job, safety: &mut Safety) {
        let claims =
            Claims { submitted: self.clients.submitted(), acknowledged: self.clients.acknowledged() };
        check_after_exit(job, &self.stage, &claims, 0, self.clients.registers(), safety);
    }

    /// Returns the underlying stage.
    pub fn stage(&self) -> &Stage {
        &self.stage
    }
}
