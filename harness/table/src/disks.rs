//! Describes what a replica did when its disk failed.

use consensus_bench_data::metric;
use consensus_bench_data::results::{FaultResult, Metric};

use crate::faults::describe_violation;

pub(crate) const LEGEND: &str = "A replica that goes on resumes when its disk recovers, one that stops shuts itself down, and one \
    that stays dead runs but applies nothing until it is restarted. One that ignores errors keeps writing while every \
    fsync fails. One that runs on after an error neither stops nor needs a restart, although data may have been dropped. \
    Where the proposer rotates anyway, no leader is replaced.";

/// Describes the fate of the replica and of the commands that it had acknowledged. Returns `None` if no disk failed.
pub(crate) fn describe_replica(fault: &FaultResult) -> Option<String> {
    let stopped = fault.metric(metric::STOPPED_SHARE)?;
    let failure = describe_violation(fault)
        .or_else(|| describe_failed_replica(Some(stopped), fault.metric(metric::RESTART_NEEDED_SHARE)));
    Some(
        failure.unwrap_or_else(|| {
            describe_surviving_replica(fault, fault.metric(metric::FLUSHES_FAILED)).into()
        }),
    )
}

/// Formats a share of the cycles as `all` or `none`, or as `all` with a count if only some cycles are included.
pub(crate) fn format_cycle_share(share: &Metric, all: &str, none: &str) -> String {
    let happened = (share.value * share.n as f64).round() as u64;
    match happened {
        0 => none.into(),
        _ if happened == share.n => all.into(),
        _ => format!("{all} ({happened}/{})", share.n),
    }
}

/// Describes a replica that stopped or needed a restart, or returns `None` if neither happened.
fn describe_failed_replica(stopped: Option<&Metric>, restart_needed: Option<&Metric>) -> Option<String> {
    let of = |share: Option<&Metric>, what: &str| {
        share.map(|share| format_cycle_share(share, what, "")).filter(|said| !said.is_empty())
    };
    let said = [of(stopped, "stops"), of(restart_needed, "stays dead")];
    let said = said.into_iter().flatten().collect::<Vec<_>>().join(", ");
    (!said.is_empty()).then_some(said)
}

/// Describes a replica that stayed in service. A replica that reacts to an error attempts only a few fsyncs. A replica
/// that ignores the error keeps calling fsync for later writes, although it may batch several writes into one call.
fn describe_surviving_replica(fault: &FaultResult, flushes_failed: Option<&Metric>) -> &'static str {
    const WRITES_PER_FLUSH: f64 = 10.0;
    let writes = fault.cycles.iter().map(|cycle| cycle.acknowledged_during).max().unwrap_or(0) as f64;
    match flushes_failed.map_or(0.0, |failed| failed.value) {
        0.0 => "goes on",
        failed if failed * WRITES_PER_FLUSH >= writes && failed > WRITES_PER_FLUSH => "ignores errors",
        _ => "runs on after error",
    }
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::metric::Key;

    use super::*;

    fn replica(metrics: &[(&str, f64)]) -> String {
        let metrics = metrics.iter().chain(&[("stopped_share", 0.0)]);
        let metrics =
            metrics.map(|&(name, value)| Metric::measured(&Key::parse(name), value, None, 3)).collect();
        describe_replica(&FaultResult { metrics, ..FaultResult::empty("flush_error_leader".into(), true) })
            .unwrap()
    }

    #[test]
    fn replica_surviving_fsync_errors_is_flagged() {
        assert_eq!(replica(&[("flushes_held", 1.0), ("flushes_failed", 0.0)]), "goes on");
        assert_eq!(replica(&[("flushes_failed", 1.0)]), "runs on after error");
        assert_eq!(replica(&[("flushes_failed", 3_880.0)]), "ignores errors");
        assert_eq!(replica(&[("flushes_failed", 1.0), ("restart_needed_share", 1.0)]), "stays dead");
    }
}
