//! Verdicts: the outcome of a row's safety check, compared with the system's documented guarantees.
//!
//! A verdict is derived from fields that results have always stored, so old and new results get the same verdict.

use std::fmt;
use std::time::Duration;

use super::{Outcome, Safety};
use crate::results::ScenarioResult;
use crate::scenario::DiskTrouble;

const REDIS_DOCS: &str = "https://redis.io/docs/latest/operate/oss_and_stack/management/sentinel/";
const VALKEY_DOCS: &str = "https://valkey.io/topics/sentinel/";
const MANIFEST_SOURCE: &str = "its manifest states `acknowledged = \"one-node\"`";
/// The guarantees that results store for the durability `one-node`: the first for a log, the second for registers.
const ONE_NODE_GUARANTEES: [&str; 2] =
    ["acknowledged commands are on one node", "registers whose latest write is on one node"];
/// Pages that guarantee the durability of acknowledged writes, keyed by the first word of the implementation's name.
/// They are only cited and do not affect the verdict.
const GUARANTEE_DOCS: [(&str, &str); 4] = [
    ("etcd", "https://etcd.io/docs/v3.5/learning/api_guarantees/"),
    ("zookeeper", "https://zookeeper.apache.org/doc/current/zookeeperProgrammers.html"),
    ("rabbitmq", "https://www.rabbitmq.com/docs/quorum-queues#data-safety"),
    ("nats", "https://docs.nats.io/nats-concepts/jetstream"),
];
/// The text that follows `replica 2` when the safety check reports a loss.
const LOSS_MARKER: &str = " did not apply acknowledged ";

/// The judgement of whether a system kept its guarantees in one row.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Verdict {
    /// The safety check did not run.
    Unchecked,
    /// The safety check found no violation.
    #[non_exhaustive]
    Kept {
        /// The counts of submitted, acknowledged and lost commands.
        writes: Writes,
    },
    /// Faults caused the loss of acknowledged writes, and the system's documentation allows this.
    #[non_exhaustive]
    LostAsDocumented {
        /// The counts of submitted, acknowledged and lost commands.
        writes: Writes,
        /// The documentation page that allows the loss, or a note that the manifest allows it.
        source: &'static str,
    },
    /// Reads missed acknowledged writes, in registers that do not guarantee linearizability.
    #[non_exhaustive]
    StaleReads {
        /// A lower bound on the number of reads that returned an old value.
        stale_reads: u64,
        /// Reads and writes that were checked.
        operations: u64,
        /// The documentation page that allows stale reads. It is `None` for libraries, whose adapters declare the
        /// guarantee.
        source: Option<&'static str>,
    },
    /// The safety check found a violation of the system's guarantee.
    #[non_exhaustive]
    BrokePromise {
        /// The counts of submitted, acknowledged and lost commands.
        writes: Writes,
        /// The documentation page that states the guarantee. It is `None` for libraries, whose adapters declare the
        /// guarantee.
        source: Option<&'static str>,
    },
}

/// The counts behind a verdict, over all clusters of a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Writes {
    /// Commands that clients sent.
    pub submitted: u64,
    /// Commands that were acknowledged.
    pub acknowledged: u64,
    /// The highest number of acknowledged commands that any one replica lacks.
    pub lost: u64,
    /// The clients' timeout. The longer clients wait, the more commands a deposed leader can still acknowledge.
    pub timeout: Duration,
}

/// Returns the verdict for a row of this or an older version.
pub fn verdict_of(row: &ScenarioResult) -> Verdict {
    let safety = &row.safety;
    let writes = Writes {
        submitted: safety.submitted,
        acknowledged: safety.acknowledged,
        lost: safety.lost,
        timeout: Duration::try_from_secs_f64(row.scenario.timeout_ms / 1e3).unwrap_or_default(),
    };
    let documented = ONE_NODE_GUARANTEES.contains(&row.promise.as_str()).then(|| {
        match product_name(&row.implementation) {
            // Valkey uses the Redis adapter, under a name that the user chooses.
            "redis" if row.protocol.to_lowercase().contains("valkey") => VALKEY_DOCS,
            "redis" => REDIS_DOCS,
            _ => MANIFEST_SOURCE,
        }
    });
    let is_flagged = row.outcome == Outcome::Unsafe || !safety.violations.is_empty();
    if let Some(source) = documented.filter(|_| is_allowed_loss(row)) {
        return Verdict::LostAsDocumented { writes, source };
    }
    if is_flagged {
        let promise = GUARANTEE_DOCS.iter().find(|(name, _)| *name == product_name(&row.implementation));
        return Verdict::BrokePromise { writes, source: promise.map(|&(_, page)| page) };
    }
    match safety.registers {
        _ if !safety.checked => Verdict::Unchecked,
        Some(found) if found.violated_keys > 0 => Verdict::StaleReads {
            stale_reads: found.stale_reads,
            operations: found.operations,
            source: documented,
        },
        _ => Verdict::Kept { writes },
    }
}

/// Returns whether a system with this guarantee may lose acknowledged writes under this fault. Only a system that
/// acknowledges before it replicates may do so. Writes in the memory of a majority are lost only if operating systems
/// fail, and such faults are not injected into servers.
pub fn allows_loss(promise: &str, fault: &str) -> bool {
    ONE_NODE_GUARANTEES.contains(&promise) && !fault.starts_with(DiskTrouble::Control.name())
}

/// Returns whether a guarantee covers crashes of processes, but not of machines.
pub fn excludes_power_failures(promise: &str) -> bool {
    protocol_core::Descriptor::WITHOUT_POWER_FAILURES.contains(&promise)
}

/// Returns whether the check found only that all replicas lack the same acknowledged commands. Diverging replicas and
/// commands applied twice are worse than a loss.
pub fn is_only_loss(safety: &Safety) -> bool {
    let without_replica = |violation: &'_ String| {
        let (who, commands) = violation.split_once(LOSS_MARKER)?;
        Some((who.rsplit_once("replica ")?.0.to_string(), commands.to_string()))
    };
    let Some(losses) = safety.violations.iter().map(without_replica).collect::<Option<Vec<_>>>() else {
        return false;
    };
    let is_everywhere = |loss| losses.iter().filter(|&other| other == loss).count() >= safety.replicas;
    safety.lost > 0 && safety.applied_twice == 0 && losses.iter().all(is_everywhere)
}

/// Returns whether writes were lost, all losses occurred under faults that allow them, and the check found nothing
/// else.
fn is_allowed_loss(row: &ScenarioResult) -> bool {
    let allowed = row.faults.iter().filter(|fault| allows_loss(&row.promise, &fault.fault));
    is_only_loss(&row.safety) && allowed.map(|fault| fault.lost).sum::<u64>() == row.safety.lost
}

fn product_name(implementation: &str) -> &str {
    implementation.split([' ', ',']).next().unwrap_or_default()
}

impl Verdict {
    /// Returns whether the system violated its guarantee.
    pub fn broke_promise(&self) -> bool {
        matches!(self, Verdict::BrokePromise { .. })
    }

    /// Returns whether the system lost acknowledged writes in a way that its documentation allows.
    pub fn is_documented_loss(&self) -> bool {
        matches!(self, Verdict::LostAsDocumented { .. })
    }

    /// Returns the URL of the documentation, or the note on the manifest, that the verdict is based on.
    pub fn source(&self) -> Option<&'static str> {
        match *self {
            Verdict::LostAsDocumented { source, .. } => Some(source),
            Verdict::StaleReads { source, .. } | Verdict::BrokePromise { source, .. } => source,
            Verdict::Unchecked | Verdict::Kept { .. } => None,
        }
    }

    /// Returns a short label for a table cell.
    pub fn label(&self) -> &'static str {
        match self {
            Verdict::Unchecked => "not checked",
            Verdict::Kept { .. } => "kept its promise",
            Verdict::LostAsDocumented { .. } => "lost, as documented",
            Verdict::StaleReads { .. } => "stale reads, which it allows",
            Verdict::BrokePromise { .. } => "broke its promise",
        }
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let page = self.source().map(|source| format!(": {source}")).unwrap_or_default();
        let of = |writes: &Writes| {
            format!(
                "{} of {} acknowledged writes",
                format_count(writes.lost),
                format_count(writes.acknowledged)
            )
        };
        let sent = |writes: &Writes| format!("{} submitted", format_count(writes.submitted));
        match self {
            Verdict::Unchecked => write!(out, "safety was not checked"),
            Verdict::Kept { writes } => {
                write!(
                    out,
                    "kept its promise ({} acknowledged, {})",
                    format_count(writes.acknowledged),
                    sent(writes)
                )
            }
            Verdict::LostAsDocumented { writes, .. } => write!(
                out,
                "lost {}, as documented{page} ({}; the count depends on the clients' time-out of {} s)",
                of(writes),
                sent(writes),
                writes.timeout.as_secs_f64()
            ),
            Verdict::StaleReads { stale_reads, operations, .. } => write!(
                out,
                "at least {} of {} operations were stale reads, which it allows{page}",
                format_count(*stale_reads),
                format_count(*operations)
            ),
            Verdict::BrokePromise { writes, .. } if writes.lost > 0 => write!(
                out,
                "broke its promise{page} (a replica lacks {}; {}, with a time-out of {} s)",
                of(writes),
                sent(writes),
                writes.timeout.as_secs_f64()
            ),
            Verdict::BrokePromise { writes, .. } => write!(out, "broke its promise{page} ({})", sent(writes)),
        }
    }
}

/// Formats a count with thousands separators: `2,400`.
fn format_count(count: u64) -> String {
    match count / 1_000 {
        0 => count.to_string(),
        thousands => format!("{},{:03}", format_count(thousands), count % 1_000),
    }
}

/// Returns the reason why a result cannot be compared or saved in a baseline, or `None` if it can.
pub fn reason_not_to_compare(row: &ScenarioResult) -> Option<String> {
    if let Some(reason) = row.exact.as_ref().and_then(|exact| exact.not_simulated.as_ref()) {
        return Some(format!("it was not measured: {reason}"));
    }
    match &row.outcome {
        Outcome::Completed if !row.safety.checked => Some("its safety was not checked".into()),
        Outcome::Unsafe if verdict_of(row).is_documented_loss() => {
            Some("it lost writes, as documented".into())
        }
        Outcome::Completed if !row.safety.violations.is_empty() => Some("it violated safety".into()),
        Outcome::Completed => None,
        Outcome::Interrupted => Some("it was interrupted".into()),
        Outcome::Failed { reason } => Some(format!("it failed: {reason}")),
        Outcome::Unsafe => Some("it violated safety".into()),
    }
}

#[cfg(test)]
mod tests {

    use super::*;
    use crate::files;
    use crate::results::{FaultResult, RegisterCheck};

    /// Returns a row with a loss as older versions stored it: unsafe, with a violation for each of these replicas.
    fn row_with_loss(implementation: &str, fault: &str, replicas: &[u32]) -> ScenarioResult {
        let mut row = files::sample_run().results.remove(0);
        let violation = |id| format!("{fault}: replica {id}{LOSS_MARKER}command 1, 2, 3, 4, 5 and 543 more");
        row.implementation = implementation.into();
        if implementation.starts_with("redis 7") {
            row.promise = ONE_NODE_GUARANTEES[0].into();
        }
        row.scenario.timeout_ms = 20_000.0;
        row.outcome = Outcome::Unsafe;
        row.faults = vec![FaultResult { lost: 548, ..FaultResult::empty(fault.into(), true) }];
        row.safety = Safety {
            checked: true,
            violations: replicas.iter().map(violation).collect(),
            submitted: 1_002_450,
            acknowledged: 2_400,
            replicas: 3,
            lost: 548,
            ..Safety::default()
        };
        row
    }

    #[test]
    fn a_documented_loss_has_its_source_its_counts_and_the_time_out() {
        let old = row_with_loss("redis 7.0.15", "pause_leader", &[0, 1, 2]);
        assert_eq!(
            verdict_of(&old).to_string(),
            format!(
                "lost 548 of 2,400 acknowledged writes, as documented: {REDIS_DOCS} (1,002,450 submitted; the count \
                 depends on the clients' time-out of 20 s)"
            )
        );
        let new = ScenarioResult {
            outcome: Outcome::Completed,
            ..row_with_loss("redis 7.0.15", "pause_leader", &[])
        };
        assert_eq!(verdict_of(&new), verdict_of(&old));
        let valkey = ScenarioResult { protocol: "redis-valkey".into(), ..old };
        assert_eq!(verdict_of(&valkey).source(), Some(VALKEY_DOCS));
    }

    #[test]
    fn anything_beyond_the_documented_loss_is_a_violation() {
        let mut without_fault = row_with_loss("redis 7.0.15", "pause_leader", &[0, 1, 2]);
        let mut diverged = without_fault.clone();
        let mut twice = without_fault.clone();
        without_fault.faults.clear();
        diverged.safety.violations.push("pause_leader: replicas 0 and 1 diverge".into());
        twice.safety.applied_twice = 1;
        let on_one = row_with_loss("redis 7.0.15", "pause_leader", &[1]);
        let control = row_with_loss("redis 7.0.15", "control_leader", &[0, 1, 2]);
        let others = ["nats 2.10.27", "raft 0.7"].map(|name| row_with_loss(name, "pause_leader", &[0, 1, 2]));
        for row in [without_fault, diverged, twice, on_one, control].iter().chain(&others) {
            assert!(verdict_of(row).broke_promise(), "{}: {:?}", row.implementation, row.safety);
        }
    }

    #[test]
    fn verdict_depends_on_the_guarantee_not_the_name() {
        let mut row = row_with_loss("redis with a Raft module", "pause_leader", &[0, 1, 2]);
        assert!(verdict_of(&row).broke_promise());
        row.implementation = "my store".into();
        row.promise = ONE_NODE_GUARANTEES[0].into();
        assert_eq!(
            (verdict_of(&row).is_documented_loss(), verdict_of(&row).source()),
            (true, Some(MANIFEST_SOURCE))
        );
    }

    #[test]
    fn violation_cites_the_page_with_the_guarantee() {
        assert_eq!(
            verdict_of(&row_with_loss("etcd 3.5.0", "cut_leader", &[1])).to_string(),
            "broke its promise: https://etcd.io/docs/v3.5/learning/api_guarantees/ (a replica lacks 548 of 2,400 \
             acknowledged writes; 1,002,450 submitted, with a time-out of 20 s)"
        );
    }

    #[test]
    fn a_row_without_findings_is_kept_only_if_it_was_checked() {
        let mut row = ScenarioResult {
            outcome: Outcome::Completed,
            ..row_with_loss("redis 7.0.15", "cut_leader", &[])
        };
        row.safety.lost = 0;
        row.faults[0].lost = 0;
        assert_eq!(
            verdict_of(&row).to_string(),
            "kept its promise (2,400 acknowledged, 1,002,450 submitted)"
        );
        let stale = RegisterCheck { operations: 90, violated_keys: 2, stale_reads: 5, ..Default::default() };
        row.safety.registers = Some(stale);
        assert_eq!(
            verdict_of(&row).to_string(),
            format!("at least 5 of 90 operations were stale reads, which it allows: {REDIS_DOCS}")
        );
        row.safety.checked = false;
        assert_eq!(verdict_of(&row), Verdict::Unchecked);
    }
}
