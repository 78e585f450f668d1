//! The safety check of every run. No number is reported without it.
//!
//! - Agreement: live replicas applied the same commands in the same slots (checked by a chain of digests).
//! - Durability: every acknowledged command is applied on every live replica.
//! - Exactly once: a slot is delivered once, and a command is delivered again only if a client resent it.
//! - Validity: nothing is applied that no client sent, and a sample of each log has the payload that was sent.
//!
//! If replicas share no order ([`Order::Set`], gossip), an update is acknowledged once every live replica has it. A
//! replica that restarted after a crash may lack it, but a replica that never crashed must have it. Updates that
//! reached only some replicas were not acknowledged. Their number is a metric (completeness), not a violation.
//!
//! Registers are checked by their reads: see [`Registers`](super::Registers).

use protocol_core::{AppliedLog, CommandId, IdSet, Observation, Order, ReplicaId};

use super::Safety;

/// The maximum number of ids that a message lists.
const MAX_LISTED_IDS: usize = 5;

/// The clients' record of a run: the commands that were sent and acknowledged.
#[derive(Clone, Debug)]
pub struct Claims {
    /// The exclusive upper bound of the ids that were sent.
    pub submitted: u64,
    /// The ids that were acknowledged.
    pub acknowledged: IdSet,
}

/// Runs [`check`], but returns an error instead of a violation if replicas only lack the end of another replica's log.
/// Such replicas have stopped catching up, but nothing is lost.
pub fn check_unless_behind(
    logs: &[(ReplicaId, AppliedLog)],
    observation: &Observation,
    claims: &Claims,
) -> Result<Safety, String> {
    let safety = check(logs, observation, claims);
    let Some((_, longest)) = logs.iter().max_by_key(|(_, log)| log.delivered()) else { return Ok(safety) };
    let lacks = |log: &AppliedLog| claims.acknowledged.difference(log.ids()).any(|id| !log.is_read(id));
    let is_behind = |log: &AppliedLog| {
        let is_beginning =
            log.last_slot() < longest.last_slot() && log.ids().difference(longest.ids()).next().is_none();
        // A slot holds one command at most, so a replica that lacks more commands than slots has gaps.
        let end = |log: &AppliedLog| log.last_slot().map_or(0, |slot| slot.0.saturating_add(1));
        let has_gaps = longest.delivered() - log.delivered() > end(longest).saturating_sub(end(log));
        log.order() == Order::Total && is_beginning && !has_gaps && lacks(log)
    };
    let behind: Vec<_> = logs.iter().filter(|(_, log)| is_behind(log)).collect();
    match behind.first() {
        Some((id, log)) if behind.len() == safety.violations.len() => Err(format!(
            "replica {id} is behind and makes no progress: it applied {} of {} commands",
            log.delivered(),
            longest.delivered()
        )),
        _ => Ok(safety),
    }
}

/// Describes the first replica that stopped by itself, for example because its disk is full.
pub fn stopped(observation: &Observation) -> Option<String> {
    let failures = observation.replicas.iter().map(|replica| &replica.failure).enumerate();
    failures.filter_map(|(id, failure)| Some(format!("replica {id} stopped: {}", failure.as_ref()?))).next()
}

/// Checks the logs of live replicas.
pub fn check(logs: &[(ReplicaId, AppliedLog)], observation: &Observation, claims: &Claims) -> Safety {
    let mut violations = Vec::new();
    let mut lost = 0;
    let mut applied_twice = 0;
    let longest = logs.iter().max_by_key(|(_, log)| log.delivered());
    for (id, log) in logs {
        violations.extend(log.violations().iter().map(|what| format!("replica {id}: {what}")));
        if let Some((reference_id, reference)) = longest {
            violations.extend(describe_divergence(*id, log, *reference_id, reference));
        }
        if must_have_all_commands(log, *id, observation) {
            // A read may have been answered without a log entry.
            let missing = || claims.acknowledged.difference(log.ids()).filter(|id| !log.is_read(*id));
            lost = lost.max(missing().count() as u64);
            if let Some(names) = format_ids(missing()) {
                violations.push(format!("replica {id} did not apply acknowledged {names}"));
            }
        }
        let sent = |id: &CommandId| id.0 >= claims.submitted;
        if let Some(names) = format_ids(log.ids().difference(&IdSet::default()).filter(sent)) {
            violations.push(format!("replica {id} applied commands that no client sent: {names}"));
        }
        applied_twice = applied_twice.max(log.duplicates().saturating_sub(observation.resubmissions));
        if log.duplicates() > observation.resubmissions {
            violations.push(format!(
                "replica {id} delivered {} duplicate commands, but clients resent only {}",
                log.duplicates(),
                observation.resubmissions
            ));
        }
    }
    Safety {
        checked: true,
        violations,
        submitted: claims.submitted,
        acknowledged: claims.acknowledged.len(),
        applied: logs.iter().map(|(_, log)| log.ids().len()).max().unwrap_or(0),
        duplicates: logs.iter().map(|(_, log)| log.duplicates()).max().unwrap_or(0),
        replicas: logs.len(),
        lost,
        applied_twice,
        registers: None,
    }
}

/// Returns the conflicts between totally ordered logs. Replicas may lag, so they need not have settled.
pub fn conflicts(logs: &[(ReplicaId, AppliedLog)]) -> Vec<String> {
    let Some((longest_id, longest)) = logs.iter().max_by_key(|(_, log)| log.delivered()) else {
        return Vec::new();
    };
    let conflict = |(id, log): &(ReplicaId, AppliedLog)| {
        describe_divergence(*id, log, *longest_id, longest).or_else(|| {
            let names = format_ids(log.ids().difference(longest.ids()))?;
            Some(format!("replica {id} applied {names}, which the longer log of replica {longest_id} lacks"))
        })
    };
    logs.iter().filter(|(_, log)| log.order() == Order::Total).filter_map(conflict).collect()
}

/// Returns whether a replica must have applied every acknowledged command.
fn must_have_all_commands(log: &AppliedLog, id: ReplicaId, observation: &Observation) -> bool {
    match log.order() {
        Order::Total => true,
        Order::Set => observation.replicas.get(id.index()).is_none_or(|status| status.restarts == 0),
        // A write to a register may be superseded before it reaches every replica.
        Order::Reads | Order::Eventual => false,
    }
}

fn describe_divergence(
    id: ReplicaId,
    log: &AppliedLog,
    other: ReplicaId,
    reference: &AppliedLog,
) -> Option<String> {
    let range = log.agrees_with(reference).err()?;
    let mine = format_ids(log.ids().difference(reference.ids()));
    let theirs = format_ids(reference.ids().difference(log.ids()));
    let what = match (mine, theirs) {
        (None, None) => "the same commands in another order, or with other payloads".to_string(),
        (mine, theirs) => format!(
            "only on {id}: {}; only on {other}: {}",
            mine.unwrap_or_else(|| "none".into()),
            theirs.unwrap_or_else(|| "none".into())
        ),
    };
    Some(format!(
        "replicas {id} and {other} diverge within deliveries {} to {}: {what}",
        range.start, range.end
    ))
}

/// Formats the first few ids and the number of the rest, or returns `None` if there are no ids.
fn format_ids(ids: impl Iterator<Item = CommandId>) -> Option<String> {
    let mut names = Vec::new();
    let mut count = 0usize;
    for id in ids {
        count += 1;
        if names.len() < MAX_LISTED_IDS {
            names.push(id.0.to_string());
        }
    }
    match count.checked_sub(names.len()) {
        _ if count == 0 => None,
        Some(0) | None => Some(format!("command {}", names.join(", "))),
        Some(more) => Some(format!("command {} and {more} more", names.join(", "))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use protocol_core::{Command, ReplicaStatus, Slot};

    /// A test case: the slots and ids of each replica, the acknowledged ids, the resubmissions, and the expected
    /// message.
    type Case<'a> = (&'a [&'a [(u64, u64)]], &'a [u64], u64, &'a str);

    fn log(entries: &[(u64, u64)]) -> AppliedLog {
        let mut log = AppliedLog::default();
        for &(slot, id) in entries {
            log.apply(Slot(slot), &Command::new(CommandId(id), b"x"));
        }
        log
    }

    fn verdict(logs: &[&[(u64, u64)]], acknowledged: &[u64], resubmissions: u64) -> Vec<String> {
        let logs: Vec<_> =
            logs.iter().enumerate().map(|(id, entries)| (ReplicaId(id as u32), log(entries))).collect();
        let claims =
            Claims { submitted: 10, acknowledged: acknowledged.iter().map(|&id| CommandId(id)).collect() };
        let observation = Observation { resubmissions, ..Observation::default() };
        check(&logs, &observation, &claims).violations
    }

    #[test]
    fn replicas_that_agree_on_what_was_acknowledged_are_safe() {
        assert_eq!(verdict(&[&[(1, 0), (2, 1)], &[(1, 0), (2, 1)]], &[0, 1], 0), [""; 0]);
    }

    #[test]
    fn each_violation_is_reported_with_the_difference() {
        let cases: [Case; 5] = [
            (&[&[(1, 0), (2, 1)], &[(1, 1), (2, 0)]], &[], 0, "same commands in another order"),
            (&[&[(1, 0), (2, 1)], &[(1, 0), (2, 2)]], &[], 0, "only on 0: command 1; only on 1: command 2"),
            (&[&[(1, 0)], &[(1, 0)]], &[0, 3], 0, "replica 1 did not apply acknowledged command 3"),
            (&[&[(1, 11)]], &[], 0, "replica 0 applied commands that no client sent: command 11"),
            (&[&[(1, 0), (2, 0)]], &[], 0, "delivered 1 duplicate commands, but clients resent only 0"),
        ];
        for (logs, acknowledged, resubmissions, expected) in cases {
            let violations = verdict(logs, acknowledged, resubmissions);
            assert!(violations.iter().any(|violation| violation.contains(expected)), "{violations:?}");
        }
        assert_eq!(verdict(&[&[(1, 0), (2, 0)]], &[0], 1), [""; 0], "a resent command may come again");
    }

    #[test]
    fn only_restarted_gossip_replicas_may_lack_acknowledged_updates() {
        let set = |ids: &[u64]| {
            let mut log = AppliedLog::new(Order::Set);
            for &id in ids {
                log.apply(Slot(0), &Command::new(CommandId(id), b"x"));
            }
            log
        };
        let logs = [(ReplicaId(0), set(&[0, 1])), (ReplicaId(1), set(&[1]))];
        let claims =
            Claims { submitted: 2, acknowledged: [CommandId(0), CommandId(1)].into_iter().collect() };
        let found = |restarts| {
            let status = ReplicaStatus { restarts, ..ReplicaStatus::default() };
            let replicas = vec![ReplicaStatus::default(), status];
            check(&logs, &Observation { replicas, ..Observation::default() }, &claims)
        };
        assert_eq!(found(1).violations, [""; 0]);
        let lost = found(0);
        assert_eq!((lost.lost, lost.violations.len()), (1, 1), "{lost:?}");
    }

    #[test]
    fn missing_end_is_lag_but_a_gap_is_unsafe() {
        let claims = Claims { submitted: 4, acknowledged: (0..3).map(CommandId).collect() };
        let verdict = |whole: &[(u64, u64)], other: &[(u64, u64)]| {
            let logs = [(ReplicaId(0), log(whole)), (ReplicaId(1), log(other))];
            check_unless_behind(&logs, &Observation::default(), &claims).map(|safety| safety.lost)
        };
        let all = [(1, 0), (2, 1), (3, 2)];
        assert_eq!(verdict(&all, &all), Ok(0));
        assert_eq!(
            verdict(&all, &all[..1]),
            Err("replica 1 is behind and makes no progress: it applied 1 of 3 commands".into())
        );
        assert_eq!(verdict(&all, &[(1, 0), (3, 2)]), Ok(1));
        assert_eq!(verdict(&all, &[(2, 1)]), Ok(2), "it lacks the end, and has a gap too");
        assert_eq!(verdict(&all[..2], &all[..1]), Ok(2), "no replica has the last command");
    }

    #[test]
    fn failed_replica_is_reported() {
        let status = ReplicaStatus { failure: Some("disk full".into()), ..ReplicaStatus::default() };
        let observation = Observation { replicas: vec![status], ..Observation::default() };
        assert_eq!(stopped(&observation).as_deref(), Some("replica 0 stopped: disk full"));
        assert_eq!(stopped(&Observation::default()), None);
    }
}
