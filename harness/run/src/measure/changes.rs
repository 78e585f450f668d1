//! The cost of an operator's procedure apart from the outage, and its theoretical minimum.

use consensus_bench_data::cycles::{combine, without_bounds};
use consensus_bench_data::metric;
use consensus_bench_data::results::Metric;
use consensus_bench_data::scenario::{Clock, Procedure};
use protocol_core::{Counters, MessageKind};

/// The measurements of the procedures in one cycle.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ProcedureCosts {
    /// The time from the start of the first procedure to the end of the last.
    pub(crate) took_ns: u64,
    /// The counters of all replicas, from the start until the end of the observation.
    pub(crate) sent: Counters,
    /// The leader's CPU time during the procedures, or `None` if the leader has no process of its own.
    pub(crate) leader_cpu_ns: Option<u64>,
}

/// Returns the metrics of the procedures over their cycles.
pub(crate) fn procedure_metrics(has_state: bool, changes: &[ProcedureCosts], clock: &Clock) -> Vec<Metric> {
    let mut metrics = combine(metric::CHANGED_NS, clock, changes.iter().map(|one| one.took_ns));
    if has_state {
        let bytes = changes.iter().map(|one| one.sent.of(MessageKind::StateTransfer).bytes);
        let cpu_ns = changes.iter().filter_map(|one| one.leader_cpu_ns);
        metrics.extend(combine(metric::SNAPSHOT_BYTES_SENT, clock, bytes));
        metrics.extend(combine(metric::LEADER_CPU_NS, clock, cpu_ns));
    }
    metrics
}

/// Returns the time needed to transfer the state over a link with `bandwidth` bytes per second.
pub(crate) fn transfer_floor(
    state_bytes: Option<u64>,
    bandwidth: Option<f64>,
    clock: &Clock,
) -> Option<Metric> {
    Some(without_bounds(metric::CHANGED_NS_FLOOR, clock, state_bytes? as f64 * 1e9 / bandwidth?, 1))
}

/// Returns the minimum numbers of messages and one-way delays for a procedure in Raft. `members` is the size before the
/// change, and a new member is assumed to need no catching up. An entry makes a round trip to the other live members of
/// the new configuration; a successor is told to start an election and is elected (Ongaro, 2014, §4.1 and §3.10).
pub(crate) fn procedure_floor(procedure: Procedure, members: u64) -> Option<(u64, u64)> {
    let round = |members: u64| 2 * (members - 1);
    match procedure {
        Procedure::Add => Some((round(members + 1), 2)),
        Procedure::RemoveFollower => Some((round(members - 1), 2)),
        Procedure::ReplaceDead => Some((2 * round(members), 4)),
        Procedure::MoveLeader => Some((1 + round(members), 3)),
        Procedure::RemoveLeader => Some((1 + round(members) + round(members - 1), 5)),
        _ => None,
    }
}
