//! An open loop on a running cluster: its configuration, its start, and the safety check of its requests.

use std::sync::Arc;
use std::time::Duration;

use consensus_bench_data::machine::{ThreadOwner, keep_to_cores_of};
use consensus_bench_data::results::Safety;
use consensus_bench_data::scenario::{Arrivals, Phase};
use consensus_bench_load::command_maker::CommandMaker;
use consensus_bench_load::generator::{Control, OpenLoop, Pacer, RequestTracker, SentPhase, run_phase};
use consensus_bench_load::progress::Progress;
use protocol_core::Cluster;

use super::first_commit::await_first_commit;
use super::stage::Stage;
use crate::job::Job;
use crate::runner::RunError;
use crate::safety::Claims;

/// The open loop of a job, before it starts on the load's thread.
pub struct OpenLoad {
    /// The arrival process.
    pub arrivals: Arrivals,
    /// The handle to which progress is reported.
    pub progress: Progress,
    maker: CommandMaker,
    timeout: Duration,
    max_in_flight: usize,
    seed: u64,
    start_limit: Duration,
}

impl OpenLoad {
    /// Creates the load that the job's scenario and settings describe.
    pub fn of(job: &Job) -> Result<OpenLoad, RunError> {
        let scenario = &job.scenario;
        Ok(OpenLoad {
            arrivals: scenario.arrivals,
            progress: Progress::default(),
            maker: job.command_maker()?,
            timeout: scenario.timeout(),
            max_in_flight: scenario.max_in_flight,
            seed: scenario.seed,
            start_limit: job.limits.start,
        })
    }

    /// Makes this thread the generator, and returns after the cluster's first commit.
    pub fn start(self, cluster: &Arc<dyn Cluster>) -> Result<OpenClients, RunError> {
        self.start_with(cluster, Pacer::start(), |tracker| tracker)
    }

    /// Starts the load on an existing clock. `adapt` configures what the tracker records.
    pub(crate) fn start_with(
        self,
        cluster: &Arc<dyn Cluster>,
        pacer: Pacer,
        adapt: impl FnOnce(RequestTracker) -> RequestTracker,
    ) -> Result<OpenClients, RunError> {
        keep_to_cores_of(ThreadOwner::Generator);
        let tracker =
            RequestTracker::new(pacer.epoch(), self.timeout, self.max_in_flight).of_workload(&self.maker);
        let tracker = Arc::new(adapt(tracker));
        await_first_commit(&pacer, cluster, &tracker, self.maker.payload(), self.start_limit)?;
        Ok(OpenClients { pacer, tracker, cluster: cluster.clone(), load: self })
    }
}

/// The clients of an open loop, on a cluster that has made its first commit.
pub struct OpenClients {
    /// The generator's clock.
    pub pacer: Pacer,
    /// The record of the requests and their outcomes.
    pub tracker: Arc<RequestTracker>,
    cluster: Arc<dyn Cluster>,
    load: OpenLoad,
}

impl OpenClients {
    /// Returns the inputs of the phase with this number. Phases with different numbers get different arrivals.
    pub(crate) fn open_loop(&self, number: u64) -> OpenLoop<'_> {
        let OpenLoad { arrivals, progress, maker, timeout, seed, .. } = &self.load;
        OpenLoop {
            cluster: &self.cluster,
            book: &self.tracker,
            arrivals: *arrivals,
            payload: maker.payload(),
            timeout: *timeout,
            seed: seed.wrapping_add(number << 32),
            progress,
        }
    }

    /// Sends the phase with this number.
    pub fn send(&self, number: u64, phase: &Phase) -> SentPhase {
        run_phase(&self.pacer, &self.open_loop(number), phase, Control::Alone)
    }

    /// Sends a phase without keeping the records of its intervals, and returns its length in nanoseconds.
    pub fn send_unmeasured(&self, number: u64, phase: &Phase) -> u64 {
        let sent = self.send(number, phase);
        sent.intervals.iter().for_each(|interval| self.tracker.discard(interval.window));
        sent.duration_ns()
    }

    /// Waits until every request has ended.
    pub fn finish(self) -> Arc<RequestTracker> {
        self.tracker.drain(&self.pacer);
        self.tracker
    }
}

/// Checks the replicas' logs and the clients' reads against a tracker in which all requests have ended.
pub fn check_tracker(stage: &Stage, tracker: &RequestTracker) -> Result<Safety, RunError> {
    let mut safety =
        stage.check(Claims { submitted: tracker.submitted(), acknowledged: tracker.acknowledged() })?;
    if let Some(registers) = tracker.take_registers() {
        registers.judge(&mut safety);
    }
    Ok(safety)
}
