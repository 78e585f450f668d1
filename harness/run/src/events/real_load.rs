//! The constant load on a cluster during events in real time.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::mpsc::{Sender, channel};
use std::time::{Duration, Instant};

use consensus_bench_data::scenario::{Phase, PhaseKind};
use consensus_bench_load::generator::{Pacer, RequestTracker, SentRequest, Trace};
use consensus_bench_load::interrupt;
use consensus_bench_load::progress::Progress;
use protocol_core::Cluster;

use crate::job::Job;
use crate::real_time::open::OpenLoad;
use crate::runner::RunError;
use crate::safety::{Claims, Registers};
use crate::{RunningLoad, Stage};

/// The load is sent in phases of this length, until the last cycle is over.
const SLICE_S: f64 = 1.0;
/// The time by which a phase outlasts the planned end of the cycles, so that the load stops soon after the last cycle.
const MARGIN_S: f64 = 0.05;
/// The length of the further phases if the cycles take longer than planned.
const LATE_SLICE_S: f64 = 0.25;

/// Runs `act` while the cluster is under `rate_per_s` requests per second. `act` receives the load's epoch and tracker,
/// and is planned to take `planned_s` seconds. Returns its result once the last request has been sent.
pub(super) fn under_load<T>(
    job: &Job,
    rate_per_s: f64,
    planned_s: f64,
    stage: &Stage,
    progress: &Progress,
    act: impl FnOnce(Instant, Arc<RequestTracker>) -> T,
) -> Result<(T, EndingLoad), RunError> {
    let (started, has_started) = channel();
    let over = Arc::new(AtomicBool::new(false));
    let mut open = OpenLoad::of(job)?;
    open.progress = progress.of_load();
    let load = FaultLoad { open, rate_per_s, planned_s, started, over: over.clone() };
    let load = stage.start_load(move |cluster| load.drive(cluster))?;
    let patience = job.limits.start + job.limits.grace;
    let acted = interrupt::receive(&has_started, patience, Duration::ZERO)
        .map(|(epoch, tracker)| act(epoch, tracker));
    over.store(true, Relaxed);
    let load = EndingLoad { load, limit: job.scenario.timeout() * 2 + patience };
    let Ok(acted) = acted else {
        // If the load failed before it started, its own error gives the reason.
        load.wait(stage)?;
        return Err(RunError::NoFirstCommit(patience));
    };
    // The load closes the channel behind its last request.
    interrupt::receive(&has_started, load.limit, Duration::ZERO).ok();
    Ok((acted, load))
}

/// A load that sends no more, and whose last requests may still be open.
pub(super) struct EndingLoad {
    load: RunningLoad<FaultLoadRecord>,
    limit: Duration,
}

impl EndingLoad {
    /// Waits until every request has ended, and returns the load's record.
    pub(super) fn wait(self, stage: &Stage) -> Result<FaultLoadRecord, RunError> {
        self.load.wait(self.limit).map_err(|error| stage.cause_of(error))
    }
}

/// The parameters of the load, and its channels to the caller.
struct FaultLoad {
    open: OpenLoad,
    rate_per_s: f64,
    planned_s: f64,
    /// The channel that receives the epoch and the tracker once the cluster serves. It is closed when sending ends.
    started: Sender<(Instant, Arc<RequestTracker>)>,
    over: Arc<AtomicBool>,
}

/// The data that the load recorded.
pub(super) struct FaultLoadRecord {
    pub(super) claims: Claims,
    pub(super) trace: Trace,
    pub(super) sent: Vec<SentRequest>,
    pub(super) registers: Option<Registers>,
}

impl FaultLoad {
    /// Sends requests on the load's own thread until `over` is set.
    fn drive(self, cluster: &Arc<dyn Cluster>) -> Result<FaultLoadRecord, RunError> {
        let FaultLoad { open, rate_per_s, .. } = self;
        let clients = open.start_with(cluster, Pacer::start(), RequestTracker::traced)?;
        self.started.send((clients.pacer.epoch(), clients.tracker.clone())).ok();
        let began = Instant::now();
        for slice in 0.. {
            if self.over.load(Relaxed) {
                break;
            }
            let left_s = self.planned_s - began.elapsed().as_secs_f64();
            let left_s = if left_s > 0.0 { left_s + MARGIN_S } else { LATE_SLICE_S };
            // A whole number of requests keeps the rate exact.
            let duration_s = ((left_s * rate_per_s).ceil() / rate_per_s).min(SLICE_S);
            let phase = Phase { kind: PhaseKind::Steady, duration_s, requests: None, rate_per_s, ramp: None };
            clients.send_unmeasured(slice, &phase);
        }
        drop(self.started);
        let tracker = clients.finish();
        let claims = Claims { submitted: tracker.submitted(), acknowledged: tracker.acknowledged() };
        let trace = tracker.take_trace();
        let sent = tracker.take_sent();
        Ok(FaultLoadRecord { claims, trace, sent, registers: tracker.take_registers() })
    }
}
