//! A running cluster with a closed loop, for callers that are not on its runtime.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use consensus_bench_data::results::Safety;
use consensus_bench_data::scenario::Scenario;
use consensus_bench_load::generator::{
    BlockShape, ClosedBlock, ClosedLoop, ClosedLoopError, ROUND_LIMIT, RunningLoop, SpanTotals,
};
use consensus_bench_load::interrupt;
use consensus_bench_load::ledger::{Counts, Tally, Waits};
use hdrhistogram::Histogram;

use super::after_exit::check_after_exit;
use super::stage::Stage;
use crate::host::{HostError, INTERRUPT_GRACE};
use crate::job::Job;
use crate::runner::RunError;
use crate::safety::Claims;

/// The interval at which a wait checks whether the cluster still accepts commands.
const REFUSAL_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// A cluster with its closed loop.
pub struct ClosedStage {
    stage: Stage,
    clients: Arc<ClosedLoop>,
}

/// Clients that run round after round, for a caller that looks at the cluster between them.
pub struct RunningClients<'a> {
    closed: &'a ClosedStage,
    running: Arc<RunningLoop>,
}

impl RunningClients<'_> {
    /// Waits for the end of a round, and returns the times of all rounds that have ended since the last call.
    pub fn next_rounds(&self) -> Result<Vec<Duration>, RunError> {
        let running = self.running.clone();
        self.closed.watch(async move { running.next_rounds(ROUND_LIMIT).await }, ROUND_LIMIT)
    }

    /// Stops the clients once the requests of all rounds have ended, and returns these requests.
    pub fn stop(self) -> Result<Tally<Histogram<u64>>, RunError> {
        let running = self.running;
        let stopping = async move {
            let requests = running.take_requests().await?;
            running.stop().await?;
            Ok(requests)
        };
        self.closed.watch(stopping, ROUND_LIMIT)
    }
}

impl ClosedStage {
    /// Launches the job's protocol for a scenario.
    pub fn start(job: &Job, scenario: &Scenario, folder: &Path) -> Result<ClosedStage, RunError> {
        let stage = Stage::start(job, scenario, folder)?;
        let cluster = stage.cluster().clone();
        let runtime = stage.runtime().clone();
        let maker = job.with_scenario(scenario.clone()).command_maker()?;
        let clients = Arc::new(ClosedLoop::new(cluster, runtime, maker, scenario.timeout()));
        Ok(ClosedStage { stage, clients })
    }

    /// Commits exactly `commands` commands with up to `clients` requests in flight, within `limit`.
    pub fn commit(&self, clients: usize, commands: u64, limit: Duration) -> Result<(), RunError> {
        let closed_loop = self.clients.clone();
        self.watch(async move { closed_loop.commit(clients, commands, limit).await }, limit)
    }

    /// Commits one round of a shape as a probe, and returns the clients' waits.
    pub fn probe(&self, shape: BlockShape) -> Result<Waits, RunError> {
        self.commit(shape.clients, shape.commands, shape.limit)?;
        Ok(self.clients.waits(shape.clients))
    }

    /// Measures a block, from the start of the clients to their stop.
    pub fn measure(&self, shape: BlockShape) -> Result<ClosedBlock, RunError> {
        let closed_loop = self.clients.clone();
        self.watch(async move { closed_loop.measure(shape).await }, shape.limit)
    }

    /// Starts `clients` clients. After `warm_up` answers, they record rounds of `commands` answers until they are stopped.
    pub fn run(&self, clients: usize, warm_up: u64, commands: u64) -> Result<RunningClients<'_>, RunError> {
        let closed_loop = self.clients.clone();
        let starting = async move { Ok(closed_loop.start(clients, warm_up, commands, usize::MAX)) };
        Ok(RunningClients { closed: self, running: Arc::new(self.watch(starting, ROUND_LIMIT)?) })
    }

    /// Returns the counts of all requests so far.
    pub fn counts(&self) -> Counts {
        self.clients.counts()
    }

    /// Returns the waits of the latest runs with this many clients.
    pub fn waits(&self, clients: usize) -> Waits {
        self.clients.waits(clients)
    }

    /// Checks the reads and writes so far, so that no timed round has to. Returns the heap that the check holds.
    pub(crate) fn check_operations(&self) -> u64 {
        self.clients.check_operations()
    }

    /// Runs `work` until it ends or the cluster accepts no more commands. The work has time limits of its own, and `limit` is
    /// the time for which the cluster may block its thread.
    fn watch<T: Send + 'static>(
        &self,
        work: impl Future<Output = Result<T, ClosedLoopError>> + Send + 'static,
        limit: Duration,
    ) -> Result<T, RunError> {
        const WHAT: &str = "closed loop";
        let mut work = Box::pin(work);
        let mut interrupted: Option<Instant> = None;
        loop {
            let step = async move { (tokio::time::timeout(REFUSAL_CHECK_INTERVAL, &mut work).await, work) };
            work = match self.stage.call(WHAT, limit + Duration::from_secs(1), step)? {
                (Ok(ended), _) => return ended.map_err(|error| self.stage.cause_of(error.into())),
                (Err(_), unfinished) => unfinished,
            };

            if let Some(why) = self.stage.cluster().refuses() {
                return Err(RunError::Failed(why));
            }
            if interrupt::requested() {
                let waited = interrupted.get_or_insert_with(Instant::now).elapsed();
                if waited + REFUSAL_CHECK_INTERVAL > INTERRUPT_GRACE {
                    return Err(HostError::Hung { what: WHAT, limit }.into());
                }
            }
        }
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
