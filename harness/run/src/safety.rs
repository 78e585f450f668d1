//! The wait for lagging replicas that precedes the [safety check](consensus_bench_common::safety::logs) of a run in real time.

use std::sync::Arc;
use std::time::Duration;

use protocol_core::{AppliedLog, Cluster, IdSet, Observation, Order, ReplicaId};

pub(crate) use consensus_bench_common::safety::logs::conflicts;
pub use consensus_bench_common::safety::logs::{Claims, check, check_unless_behind, stopped};
pub use consensus_bench_load::safety::{Registers, linearizable, search, transactions};

use consensus_bench_data::results::Safety;
use consensus_bench_load::command_maker::CommandMaker;
use consensus_bench_load::interrupt;

const POLL_INTERVAL: Duration = Duration::from_millis(2);
/// The time that replicas get to catch up after Ctrl-C.
const INTERRUPT_GRACE: Duration = Duration::from_millis(1_000);

/// Waits until all live replicas have caught up with each other, and checks their logs against the clients' record.
/// Lagging replicas get `limit`, and more for as long as they make progress.
pub(crate) async fn settle_and_check(cluster: Arc<dyn Cluster>, claims: Claims, limit: Duration) -> Safety {
    loop {
        match settle(cluster.clone(), claims.clone(), 0, limit).await {
            SettleOutcome::Progressing => {}
            SettleOutcome::Interrupted => return Safety::default(),
            SettleOutcome::CaughtUp | SettleOutcome::NoProgress => {
                let observation = cluster.observe();
                return check(&cluster.audit(), &observation, &claims);
            }
        }
    }
}

/// The outcome of a wait for lagging replicas.
pub(crate) enum SettleOutcome {
    /// The replicas are at the same point, and have delivered enough.
    CaughtUp,
    /// The replicas make no progress, a process has exited, or there is nothing to wait for.
    NoProgress,
    /// The replicas are still catching up.
    Progressing,
    /// The wait was interrupted, so the logs cannot be judged.
    Interrupted,
}

/// Waits at most `limit` until all live replicas are at the same point, with at least `deliveries` deliveries.
pub(crate) async fn settle(
    cluster: Arc<dyn Cluster>,
    claims: Claims,
    deliveries: u64,
    limit: Duration,
) -> SettleOutcome {
    // Without a total order there is nothing to wait for. A set's acknowledged updates had already reached every
    // replica, and its other updates may never do so. Registers are not checked by their logs.
    if cluster.order() != Order::Total {
        return SettleOutcome::NoProgress;
    }
    let entries = match cluster.mix() {
        Some(mix) => {
            claims.acknowledged.difference(&IdSet::default()).filter(|id| !mix.is_read(*id)).count() as u64
        }
        None => claims.acknowledged.len(),
    };
    let began = tokio::time::Instant::now();
    let mut halfway = None;
    loop {
        let now = cluster.observe();
        if is_settled(&now, entries.max(deliveries)) {
            return SettleOutcome::CaughtUp;
        }
        if stopped(&now).is_some() && cluster.refuses().is_some() {
            return SettleOutcome::NoProgress;
        }
        if interrupt::is_overdue(INTERRUPT_GRACE) {
            return SettleOutcome::Interrupted;
        }
        if began.elapsed() >= limit / 2 {
            let progress = progress(&now, claims.submitted);
            match (began.elapsed() >= limit, progress > *halfway.get_or_insert(progress)) {
                (true, true) => return SettleOutcome::Progressing,
                (true, false) => return SettleOutcome::NoProgress,
                (false, _) => {}
            }
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Returns whether all live replicas are at the same point, with at least `deliveries` deliveries.
pub(crate) fn is_settled(observation: &Observation, deliveries: u64) -> bool {
    let mut live = observation.replicas.iter().filter(|replica| replica.live && !replica.corrupted);
    let Some(first) = live.next() else { return true };
    first.delivered >= deliveries && live.all(|replica| replica.delivered == first.delivered)
}

/// Returns a count that rises while replicas catch up. It is bounded even if a replica delivers commands forever.
pub(crate) fn progress(observation: &Observation, submitted: u64) -> u64 {
    let most = submitted.saturating_add(observation.resubmissions);
    observation.replicas.iter().map(|replica| replica.delivered.min(most)).sum()
}

/// Describes the first replica whose log has a payload that no client sent.
pub(crate) fn describe_wrong_payload<'a>(
    logs: impl IntoIterator<Item = &'a (ReplicaId, AppliedLog)>,
    maker: &CommandMaker,
) -> Option<String> {
    logs.into_iter().find_map(|(id, log)| Some(format!("replica {id} {}", maker.other_payload(log)?)))
}
