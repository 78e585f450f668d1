//! What the safety check of a row means, held against what the system's makers promise.
//!
//! A verdict is derived from what results have always stored, so older results get the same one as new results.

use std::fmt;
use std::time::Duration;

use super::{Outcome, Safety, ScenarioResult};
use crate::scenario::DiskTrouble;

const REDIS: &str = "https://redis.io/docs/latest/operate/oss_and_stack/management/sentinel/";
const VALKEY: &str = "https://valkey.io/topics/sentinel/";
const MANIFEST: &str = "its manifest states `acknowledged = \"one-node\"`";
/// The promises that results store for the durability `one-node`, of a log and of registers.
const ON_ONE_NODE: [&str; 2] =
    ["acknowledged commands are on one node", "registers whose latest write is on one node"];
/// Pages that say that acknowledged writes are kept, by the first word of an implementation. They are cited, and decide nothing.
const PROMISES: [(&str, &str); 4] = [
    ("etcd", "https://etcd.io/docs/v3.5/learning/api_guarantees/"),
    ("zookeeper", "https://zookeeper.apache.org/doc/current/zookeeperProgrammers.html"),
    ("rabbitmq", "https://www.rabbitmq.com/docs/quorum-queues#data-safety"),
    ("nats", "https://docs.nats.io/nats-concepts/jetstream"),
];
/// How the safety check words a loss, after `replica 2`.
const LACKS: &str = " did not apply acknowledged ";

/// Whether a system kept its promises in one row.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Verdict {
    /// The safety check did not run.
    Unchecked,
    /// The safety check found nothing.
    #[non_exhaustive]
    Kept {
        /// What clients sent and were told.
        writes: Writes,
    },
    /// Faults took acknowledged writes, and the makers document that they can.
    #[non_exhaustive]
    LostAsDocumented {
        /// What clients sent and were told.
        writes: Writes,
        /// The makers' page that says so, or that the manifest does.
        source: &'static str,
    },
    /// Reads missed acknowledged writes, of registers that do not promise to be linearizable.
    #[non_exhaustive]
    StaleReads {
        /// Reads that returned an old value, at the least.
        stale_reads: u64,
        /// Reads and writes that were checked.
        operations: u64,
        /// The makers' page that allows it; none for libraries, whose adapters declare it.
        source: Option<&'static str>,
    },
    /// The safety check found something that the system promises not to do.
    #[non_exhaustive]
    BrokePromise {
        /// What clients sent and were told.
        writes: Writes,
        /// The makers' page with the promise; none for libraries, whose adapters declare it.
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
    /// Acknowledged commands that are missing, on the replica that misses most.
    pub lost: u64,
    /// How long clients waited for an answer. The longer they wait, the more a deposed leader can still acknowledge.
    pub timeout: Duration,
}

/// The verdict on a row, of this version or an older one.
pub fn verdict_of(result: &ScenarioResult) -> Verdict {
    let safety = &result.safety;
    let writes = Writes {
        submitted: safety.submitted,
        acknowledged: safety.acknowledged,
        lost: safety.lost,
        timeout: Duration::try_from_secs_f64(result.scenario.timeout_ms / 1e3).unwrap_or_default(),
    };
    let documented =
        ON_ONE_NODE.contains(&result.promise.as_str()).then(|| match product(&result.implementation) {
            // Valkey is run by the adapter of Redis, under a name that the user gives it.
            "redis" if result.protocol.to_lowercase().contains("valkey") => VALKEY,
            "redis" => REDIS,
            _ => MANIFEST,
        });
    let is_flagged = result.outcome == Outcome::Unsafe || !safety.violations.is_empty();
    if let Some(source) = documented.filter(|_| faults_explain_all(result)) {
        return Verdict::LostAsDocumented { writes, source };
    }
    if is_flagged {
        let promise = PROMISES.iter().find(|(name, _)| *name == product(&result.implementation));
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

/// Whether a system with this promise may lose acknowledged writes by this fault. Only one that replicates after it acknowledges
/// may. Writes in the memory of a majority are lost only by failures of operating systems, which servers are not given.
pub fn allows_loss(promise: &str, fault: &str) -> bool {
    ON_ONE_NODE.contains(&promise) && !fault.starts_with(DiskTrouble::Control.name())
}

/// Whether the makers of a built-in server, as results name it, document that this fault can take acknowledged writes. A server by
/// manifest may have any name, so verdicts do not use this.
pub fn may_lose_writes(implementation: &str, fault: &str) -> bool {
    product(implementation) == "redis" && allows_loss(ON_ONE_NODE[0], fault)
}

/// Whether all that a check found is that every replica lacks the same acknowledged commands. Replicas that differ from
/// each other, or that applied something twice, are more than a loss.
pub fn is_only_loss(safety: &Safety) -> bool {
    let without_replica = |violation: &'_ String| {
        let (who, commands) = violation.split_once(LACKS)?;
        Some((who.rsplit_once("replica ")?.0.to_string(), commands.to_string()))
    };
    let Some(losses) = safety.violations.iter().map(without_replica).collect::<Option<Vec<_>>>() else {
        return false;
    };
    let is_everywhere = |loss| losses.iter().filter(|&other| other == loss).count() >= safety.replicas;
    safety.lost > 0 && safety.applied_twice == 0 && losses.iter().all(is_everywhere)
}

/// Whether writes were lost, only under faults that may take them, and nothing else was found.
fn faults_explain_all(result: &ScenarioResult) -> bool {
    let allowed = result.faults.iter().filter(|fault| allows_loss(&result.promise, &fault.fault));
    is_only_loss(&result.safety) && allowed.map(|fault| fault.lost).sum::<u64>() == result.safety.lost
}

fn product(implementation: &str) -> &str {
    implementation.split([' ', ',']).next().unwrap_or_default()
}

impl Verdict {
    /// Whether the system did something that it promises not to do.
    pub fn broke_promise(&self) -> bool {
        matches!(self, Verdict::BrokePromise { .. })
    }

    /// Whether it lost acknowledged writes in a way that its makers document.
    pub fn is_documented_loss(&self) -> bool {
        matches!(self, Verdict::LostAsDocumented { .. })
    }

    /// The address of the makers' page that the verdict rests on.
    pub fn source(&self) -> Option<&'static str> {
        match *self {
            Verdict::LostAsDocumented { source, .. } => Some(source),
            Verdict::StaleReads { source, .. } | Verdict::BrokePromise { source, .. } => source,
            Verdict::Unchecked | Verdict::Kept { .. } => None,
        }
    }

    /// A few words for the cell of a table.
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
            format!("{} of {} acknowledged writes", grouped(writes.lost), grouped(writes.acknowledged))
        };
        let sent = |writes: &Writes| format!("{} submitted", grouped(writes.submitted));
        match self {
            Verdict::Unchecked => write!(out, "safety was not checked"),
            Verdict::Kept { writes } => {
                write!(
                    out,
                    "kept its promise ({} acknowledged, {})",
                    grouped(writes.acknowledged),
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
                grouped(*stale_reads),
                grouped(*operations)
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

/// A count with all its digits: `2,400`.
fn grouped(count: u64) -> String {
    match count / 1_000 {
        0 => count.to_string(),
        thousands => format!("{},{:03}", grouped(thousands), count % 1_000),
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::files;
    use crate::results::{FaultResult, RegisterCheck};

    /// A row as older versions stored a loss: unsafe, with a violation for each of these replicas.
    fn lost(implementation: &str, fault: &str, replicas: &[u32]) -> ScenarioResult {
        let mut row = files::parse_results(Path::new("sample"), files::SAMPLE).unwrap().results.remove(0);
        let violation = |id| format!("{fault}: replica {id}{LACKS}command 1, 2, 3, 4, 5 and 543 more");
        row.implementation = implementation.into();
        if implementation.starts_with("redis 7") {
            row.promise = ON_ONE_NODE[0].into();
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
        let old = lost("redis 7.0.15", "pause_leader", &[0, 1, 2]);
        assert_eq!(
            verdict_of(&old).to_string(),
            format!(
                "lost 548 of 2,400 acknowledged writes, as documented: {REDIS} (1,002,450 submitted; the count \
                 depends on the clients' time-out of 20 s)"
            )
        );
        let new = ScenarioResult { outcome: Outcome::Completed, ..lost("redis 7.0.15", "pause_leader", &[]) };
        assert_eq!(verdict_of(&new), verdict_of(&old));
        let valkey = ScenarioResult { protocol: "redis-valkey".into(), ..old };
        assert_eq!(verdict_of(&valkey).source(), Some(VALKEY));
    }

    #[test]
    fn anything_beyond_the_documented_loss_breaks_the_promise() {
        let mut without_fault = lost("redis 7.0.15", "pause_leader", &[0, 1, 2]);
        let (mut diverged, mut twice) = (without_fault.clone(), without_fault.clone());
        without_fault.faults.clear();
        diverged.safety.violations.push("pause_leader: replicas 0 and 1 diverge".into());
        twice.safety.applied_twice = 1;
        let on_one = lost("redis 7.0.15", "pause_leader", &[1]);
        let control = lost("redis 7.0.15", "control_leader", &[0, 1, 2]);
        let others = ["nats 2.10.27", "raft 0.7"].map(|name| lost(name, "pause_leader", &[0, 1, 2]));
        for row in [without_fault, diverged, twice, on_one, control].iter().chain(&others) {
            assert!(verdict_of(row).broke_promise(), "{}: {:?}", row.implementation, row.safety);
        }
    }

    #[test]
    fn the_promise_decides_and_no_name_does() {
        let mut row = lost("redis with a Raft module", "pause_leader", &[0, 1, 2]);
        assert!(verdict_of(&row).broke_promise());
        (row.implementation, row.promise) = ("my store".into(), ON_ONE_NODE[0].into());
        assert_eq!(
            (verdict_of(&row).is_documented_loss(), verdict_of(&row).source()),
            (true, Some(MANIFEST))
        );
    }

    #[test]
    fn a_broken_promise_names_the_page_that_made_it() {
        assert_eq!(
            verdict_of(&lost("etcd 3.5.0", "cut_leader", &[1])).to_string(),
            "broke its promise: https://etcd.io/docs/v3.5/learning/api_guarantees/ (a replica lacks 548 of 2,400 \
             acknowledged writes; 1,002,450 submitted, with a time-out of 20 s)"
        );
    }

    #[test]
    fn a_row_without_findings_is_kept_only_if_it_was_checked() {
        let mut row =
            ScenarioResult { outcome: Outcome::Completed, ..lost("redis 7.0.15", "cut_leader", &[]) };
        (row.safety.lost, row.faults[0].lost) = (0, 0);
        assert_eq!(
            verdict_of(&row).to_string(),
            "kept its promise (2,400 acknowledged, 1,002,450 submitted)"
        );
        let stale = RegisterCheck { operations: 90, violated_keys: 2, stale_reads: 5, ..Default::default() };
        row.safety.registers = Some(stale);
        assert_eq!(
            verdict_of(&row).to_string(),
            format!("at least 5 of 90 operations were stale reads, which it allows: {REDIS}")
        );
        row.safety.checked = false;
        assert_eq!(verdict_of(&row), Verdict::Unchecked);
    }
}
