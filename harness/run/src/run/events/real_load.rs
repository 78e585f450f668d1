//! The constant load on a cluster that is given events in real time.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::mpsc::{Sender, channel};
use std::time::{Duration, Instant};

use consensus_bench_data::scenario::{Phase, PhaseKind};
use consensus_bench_load::interrupt;
use consensus_bench_load::load::{Book, Pacer, Trace};
use consensus_bench_load::progress::Progress;
use protocol_core::Cluster;

use super::super::open::OpenLoad;
use super::super::{Pair, RunError, Stage};
use crate::safety::{Claims, Registers};

/// The load is sent in phases of this length, until the last cycle is over.
const SLICE_S: f64 = 1.0;
/// The load stops soon after the last cycle: a phase ends this long after the cycles are planned to,
const MARGIN_S: f64 = 0.05;
/// and if they take longer, the further phases are short.
const LATE_SLICE_S: f64 = 0.25;

/// Does something to a cluster under so many requests per second, given the start of all times and what clients know.
/// That is planned to take so many seconds. Returns what came of it, and what the load recorded.
pub(super) fn under_load<T>(
    pair: &Pair,
    (rate_per_s, planned_s): (f64, f64),
    stage: &Stage,
    progress: &Progress,
    act: impl FnOnce(Instant, Arc<Book>) -> T,
) -> Result<(T, LoadRecord), RunError> {
    let (started, has_started) = channel();
    let over = Arc::new(AtomicBool::new(false));
    let mut open = OpenLoad::of(pair)?;
    open.progress = progress.of_load();
    let load = FaultLoad { open, rate_per_s, planned_s, started, over: over.clone() };
    let load = stage.start_load(move |cluster| load.drive(cluster))?;
    let patience = pair.limits.start + pair.limits.grace;
    let acted =
        interrupt::receive(&has_started, patience, Duration::ZERO).map(|(epoch, book)| act(epoch, book));
    over.store(true, Relaxed);
    // When the load ends before it started, its own error says why.
    let load = load.wait(pair.scenario.timeout() * 2 + patience).map_err(|error| stage.cause_of(error))?;
    Ok((acted.map_err(|_| RunError::NoFirstCommit(patience))?, load))
}

/// What is sent, and to whom it is told.
struct FaultLoad {
    open: OpenLoad,
    rate_per_s: f64,
    planned_s: f64,
    /// Gets the start of all times, and the book, once the cluster serves.
    started: Sender<(Instant, Arc<Book>)>,
    over: Arc<AtomicBool>,
}

/// What became of it.
pub(super) struct LoadRecord {
    pub(super) claims: Claims,
    pub(super) trace: Trace,
    pub(super) registers: Option<Registers>,
}

impl FaultLoad {
    /// Sends until it is over, on its own thread.
    fn drive(self, cluster: &Arc<dyn Cluster>) -> Result<LoadRecord, RunError> {
        let FaultLoad { open, rate_per_s, .. } = self;
        let clients = open.start_with(cluster, Pacer::start(), Book::traced)?;
        self.started.send((clients.pacer.epoch(), clients.book.clone())).ok();
        let began = Instant::now();
        for slice in 0.. {
            if self.over.load(Relaxed) {
                break;
            }
            let left_s = self.planned_s - began.elapsed().as_secs_f64();
            let left_s = if left_s > 0.0 { left_s + MARGIN_S } else { LATE_SLICE_S };
            // A whole number of requests keeps the rate.
            let duration_s = ((left_s * rate_per_s).ceil() / rate_per_s).min(SLICE_S);
            let phase = Phase { kind: PhaseKind::Steady, duration_s, requests: None, rate_per_s, ramp: None };
            clients.run(slice, &phase);
        }
        let book = clients.finish();
        let claims = Claims { submitted: book.submitted(), acknowledged: book.acknowledged() };
        Ok(LoadRecord { claims, trace: book.take_trace_apart(), registers: book.take_registers() })
    }
}
