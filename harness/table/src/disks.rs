//! The table of disk faults, with a row per fault and protocol, in real and in virtual time.

use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::results::Topic;
use consensus_bench_data::results::{FaultResult, Metric, ScenarioResult};

use super::numbers::{fault_number, with_cycle_count};
use super::quantity;
use super::sheet::{Sheet, describe_violation, fault_lines};

const HEADS: [&str; 8] = [
    "fault",
    "protocol",
    "outage",
    "served\nbefore\ntime-out",
    "another\nleads",
    "serves\nreads",
    "the replica",
    "fsyncs held\nor failed",
];

const LEGEND: &str = "Medians over the cycles, timed from the start of the fault. Another leads: time until a new leader was elected;\n\
                      never: none was before the fault ended; rotates: the proposer rotates anyway, so none is replaced. Serves reads:\n\
                      whether the replica still served local reads at the end of the fault. The replica: goes on: it resumes when its\n\
                      disk recovers; stops: it shuts itself down; stays dead: it runs, but applies nothing until it is restarted;\n\
                      ignores errors: it keeps writing while every fsync fails; runs on after error: it neither stops nor needs a\n\
                      restart, although an fsync error may have dropped data; commands missing: acknowledged commands did not reach\n\
                      every replica. Control: the same run without a fault. Outage: the longest time without a commit, during or after\n\
                      the fault. Served before time-out: the share of the requests during the fault that succeeded.";

pub(super) const DISKS: Sheet = Sheet {
    title: "When a disk fails",
    legend: LEGEND,
    heads: &HEADS,
    lines: |result| fault_lines(result, &[Topic::Disks], metric::STOPPED_SHARE, cells),
};

fn cells(row: &ScenarioResult, fault: &FaultResult) -> Vec<Option<String>> {
    let seen = DiskSights::in_row(row, fault);
    let available = fault_number(row, fault, metric::AVAILABILITY_RATIO).map(|number| number.value_text());
    vec![
        seen.unavailable,
        available,
        seen.another_leads,
        seen.answers_reads,
        Some(seen.replica),
        seen.witness,
    ]
}

/// The observed effects of a disk fault, as text. A field is `None` if it was not measured.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct DiskSights {
    /// The duration of the outage.
    pub unavailable: Option<String>,
    /// The time until another replica replaced the affected leader.
    pub another_leads: Option<String>,
    /// Whether the replica still answered reads.
    pub answers_reads: Option<String>,
    /// The fate of the replica and of the commands that it had acknowledged.
    pub replica: String,
    /// The number of fsyncs that the fault delayed or failed.
    pub witness: Option<String>,
}

impl DiskSights {
    /// Describes a measured fault, using its row to qualify the numbers.
    pub(crate) fn in_row(row: &ScenarioResult, fault: &FaultResult) -> Self {
        let number = |key: &Key| fault_number(row, fault, key);
        let metric = |key: &Key| fault.metric(key);
        let time = |key: &Key| number(key).map(|number| with_cycle_count(number.to_string(), &number, fault));
        let witness = [metric::FLUSHES_HELD, metric::FLUSHES_FAILED].into_iter().filter_map(metric);
        let witness = witness.map(|metric| metric.value).fold(0.0, f64::max);
        DiskSights {
            unavailable: time(metric::UNAVAILABILITY_NS),
            another_leads: metric(metric::LEADER_ROTATES_SHARE)
                .map(|_| "rotates".into())
                .or_else(|| time(metric::NEW_LEADER_NS))
                .or_else(|| {
                    metric(metric::REPLACED_SHARE).map(|share| format_cycle_share(share, "yes", "never"))
                }),
            answers_reads: metric(metric::READS_ANSWERED_SHARE)
                .map(|share| format_cycle_share(share, "yes", "no")),
            replica: describe_violation(fault)
                .or_else(|| {
                    describe_failed_replica(
                        metric(metric::STOPPED_SHARE),
                        metric(metric::RESTART_NEEDED_SHARE),
                    )
                })
                .unwrap_or_else(|| describe_surviving_replica(fault, metric(metric::FLUSHES_FAILED)).into()),
            witness: (witness > 0.0).then(|| quantity::count(witness)),
        }
    }
}

/// Formats a share of the cycles as `all` or `none`, or as `all` with a count if only some cycles are included.
fn format_cycle_share(share: &Metric, all: &str, none: &str) -> String {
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

    use super::*;
    use crate::series::series_table;

    fn sights(metrics: &[(&str, f64)]) -> DiskSights {
        let metrics = metrics
            .iter()
            .map(|&(name, value)| Metric::measured(&Key::parse(name), value, None, 3))
            .collect();
        DiskSights::in_row(
            &consensus_bench_data::files::sample_run().results[0],
            &FaultResult { metrics, ..FaultResult::empty("flush_error_leader".into(), true) },
        )
    }

    #[test]
    fn replica_surviving_fsync_errors_is_flagged() {
        assert_eq!(sights(&[("flushes_held", 1.0), ("flushes_failed", 0.0)]).replica, "goes on");
        assert_eq!(sights(&[("flushes_failed", 1.0)]).replica, "runs on after error");
        assert_eq!(sights(&[("flushes_failed", 3_880.0)]).replica, "ignores errors");
        assert_eq!(sights(&[("flushes_failed", 1.0), ("restart_needed_share", 1.0)]).replica, "stays dead");
    }

    #[test]
    fn rotating_proposer_does_not_count_as_replaced() {
        let seen = sights(&[("leader_rotates_share", 1.0), ("new_leader_ns", 2.46e6)]);
        assert_eq!(seen.another_leads.as_deref(), Some("rotates"));
    }

    #[test]
    fn what_never_happened_is_said() {
        let mut results = [crate::samples::planned("{ kind = 'disks' }")];
        let fault = |name: &str, metrics: &[(&str, f64)]| FaultResult {
            metrics: metrics
                .iter()
                .map(|&(name, value)| Metric::measured(&Key::parse(name), value, None, 10))
                .collect(),
            ..FaultResult::empty(name.into(), true)
        };
        let unavailable = "unavailability_ns";
        let reads = "reads_answered_share";
        let stalled = [
            (unavailable, 1e7),
            ("availability_ratio", 0.99),
            ("replaced_share", 0.0),
            (reads, 1.0),
            ("flushes_held", 3.0),
        ];
        let restarted = [("stopped_share", 0.9), ("restart_needed_share", 0.1), ("flushes_failed", 1.0)];
        results[0].faults = vec![
            fault("disk_stall_leader", &stalled),
            fault("flush_error_follower", &[&[(unavailable, 1e6), (reads, 0.0)], &restarted[..]].concat()),
            FaultResult { not_measured: Some("out of reach".into()), ..fault("disk_full_leader", &[]) },
        ];
        let shown = series_table(&DISKS, &[&results[0]]);
        assert!(shown.lines().all(|line| line.chars().count() <= 120), "{shown}");
        insta::assert_snapshot!(shown);
        assert_eq!(series_table(&DISKS, &[]), "");
    }
}
