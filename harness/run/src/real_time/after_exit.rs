//! Checks the safety of a run that ended because a node exited by itself.
//!
//! The other nodes may never catch up with each other, so a command counts as lost only if none of them gets it
//! although they have a leader.

use std::time::{Duration, Instant};

use consensus_bench_data::results::{Safety, allows_loss};
use consensus_bench_load::interrupt;
use protocol_core::{IdSet, Order, patient};

use super::stage::Stage;
use crate::control::live_leader;
use crate::job::Job;
use crate::safety::{Claims, Registers, check, stopped};

/// The wait before the logs are read again.
const REREAD_DELAY: Duration = Duration::from_millis(500);
/// The time that logs get to become equally long. Otherwise their last commands can't be compared.
const LEVEL_TIMEOUT: Duration = Duration::from_secs(2);

/// Adds the check of the remaining nodes to `safety`, if a node has exited and the check finds a violation.
/// `sent_again` is the number of commands that other generators resent.
pub(crate) fn check_after_exit(
    job: &Job,
    stage: &Stage,
    claims: &Claims,
    sent_again: u64,
    registers: Option<Registers>,
    safety: &mut Safety,
) {
    // The logs of a failed replica program are no evidence about its protocol.
    if job.protocol.is_program() || stage.cluster().refuses().is_none() {
        return;
    }
    let mut found = check_remaining_logs(job, stage, claims, sent_again).unwrap_or_default();
    if let Some(registers) = registers {
        registers.judge(&mut found);
    }
    if !found.violations.is_empty() {
        let submitted = claims.submitted;
        let acknowledged = claims.acknowledged.len();
        safety.include(Safety { checked: true, submitted, acknowledged, ..found });
    }
}

/// Returns `None` if no node has exited, or if too few remain to be read.
fn check_remaining_logs(job: &Job, stage: &Stage, claims: &Claims, sent_again: u64) -> Option<Safety> {
    let began = Instant::now();
    let limits = stage.limits();
    let may_lose = allows_loss(job.protocol.promise(), "") || stage.cluster().order() != Order::Total;
    let mut missing = claims.clone();
    loop {
        let mut now = stage.observe().ok()?;
        let live = now.replicas.iter().filter(|replica| replica.live).count();
        if stopped(&now).is_none() || 2 * live <= now.replicas.len() || interrupt::requested() {
            return None;
        }
        now.resubmissions += sent_again;
        let cluster = stage.cluster().clone();
        let logs =
            stage.call("safety check", limits.settle + limits.grace, async move { cluster.audit() }).ok()?;
        for (_, log) in &logs {
            missing.acknowledged = missing.acknowledged.difference(log.ids()).collect();
        }
        // The leader, or a node that could not be read, may have been the only one to apply the last commands.
        let has_leader = live_leader(&now).is_some() && logs.iter().any(|(id, _)| Some(*id) == now.leader);
        if may_lose || !has_leader {
            missing.acknowledged = IdSet::default();
        }
        let found = check(&logs, &now, &missing);
        let are_level = logs.windows(2).all(|two| two[0].1.delivered() == two[1].1.delivered());
        let may_level = !are_level && found.violations.is_empty() && began.elapsed() < patient(LEVEL_TIMEOUT);
        if found.lost == 0 && !may_level || began.elapsed() >= limits.settle {
            return Some(found);
        }
        std::thread::sleep(REREAD_DELAY);
    }
}
