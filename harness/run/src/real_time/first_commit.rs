//! Waits for a cluster's first commit.

use std::sync::Arc;
use std::time::{Duration, Instant};

use consensus_bench_load::generator::{Pacer, RequestTracker};
use consensus_bench_load::interrupt;
use protocol_core::{Answers, Cluster, Command, Reply, Request};

use crate::runner::RunError;

/// The time to wait for a first command's answer before sending another command.
const RESEND_INTERVAL: Duration = Duration::from_secs(1);
/// The number of late answers that shows that lateness is systematic. The first commands, sent a second apart, may only
/// have waited for a leader.
const MAX_LATE_ANSWERS: u64 = 30;
/// The delay before the next command after a first command has failed.
const RETRY_DELAY_NS: u64 = 10_000_000;

/// Sends one command after another until one is acknowledged, which implies a leader. It does not wait out any
/// command's timeout, because gossip may lose the first command permanently.
pub(crate) fn await_first_commit(
    pacer: &Pacer,
    cluster: &Arc<dyn Cluster>,
    tracker: &Arc<RequestTracker>,
    payload: &[u8],
    limit: Duration,
) -> Result<(), RunError> {
    let deadline = Instant::now() + limit;
    let answered_before = tracker.total().answered;
    let late_before = tracker.late();
    let is_answered = || tracker.total().answered > answered_before;
    while Instant::now() < deadline && !interrupt::requested() {
        if let Some(why) = cluster.refuses() {
            return Err(RunError::Failed(why));
        }
        let now = pacer.now_ns();
        if let Some(id) = tracker.send(now, now) {
            let answers: Arc<dyn Answers> = tracker.clone();
            let command = Command::new(id, tracker.payload_of(id, payload));
            cluster.submit(Request::new(command, Instant::now(), deadline, Reply::new(id, answers)));
        }
        let next = deadline.min(Instant::now() + RESEND_INTERVAL);
        while tracker.open() > 0 && !is_answered() && Instant::now() < next {
            pacer.sleep_until(pacer.now_ns() + 200_000);
        }
        if is_answered() {
            return Ok(());
        }
        if tracker.late() >= late_before + MAX_LATE_ANSWERS {
            let timeout = tracker.timeout();
            return Err(RunError::Failed(format!(
                "commands are acknowledged, but none within the time-out of {timeout:?}: give the scenario a longer `timeout_ms`"
            )));
        }
        // Pause, so that an immediate refusal does not cause a busy loop.
        pacer.sleep_until(pacer.now_ns() + RETRY_DELAY_NS);
    }
    Err(RunError::NoFirstCommit(limit))
}
