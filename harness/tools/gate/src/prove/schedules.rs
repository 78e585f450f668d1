//! Runs the fault schedules of a proof with the head's program. The base's program then shows whether the change caused
//! a violation.
//!
//! A released library may stall under a rare schedule, which must not rule out every proof. So a stall can be
//! [known](crate::known), as in the gate. No other violation can.

use std::collections::BTreeSet;

use consensus_bench_process::child::ChildError;
use consensus_bench_run::suite::Registration;
use consensus_bench_schedules::{ExploreError, FailingSeed, Promise};

use super::{Proof, ProveError, unsafe_base_error};
use crate::base_schedules::{Base, Comparison};
use crate::batch::{Batch, BatchResult};
use crate::error::GateError;
use crate::known::KnownFailures;
use crate::sides::BuiltPrograms;

use consensus_bench_compare::verdict::{Omission, Tier, TierReport, VerdictEffect};

/// After a violation, the base runs at least this many schedules of the same kind, because a change of timing can move
/// a bug of the base to other seeds.
const MIN_BASE_SCHEDULES: u64 = 1_000;
/// A batch ends if more of its schedules stall. Such stalls are not rare, and each takes long.
const MAX_STALLS: usize = 20;

/// Runs `count` schedules of each kind, until one violates a guarantee.
pub(super) fn run(
    proof: &mut Proof,
    mut base: Base<'_, '_>,
    built: &BuiltPrograms,
    registration: &Registration,
    count: u64,
    progress: &impl Fn(&str),
) -> Result<TierReport, ProveError> {
    let name = &registration.name;
    let batches =
        Batch::all(registration, count, count).map_err(|error| GateError::from(ExploreError::from(error)))?;
    let total =
        |is_meant: fn(&&Batch) -> bool| batches.iter().filter(is_meant).map(|batch| batch.count).sum();
    proof.schedules = [total(|_| true), total(|batch| batch.byzantine > 0)];
    let mut report = TierReport::new(Tier::Safety);
    let mut known = KnownFailures::default();
    let mut kinds_of_base = BTreeSet::new();
    for batch in batches {
        let mut stalled = BatchResult::default();
        let mut explored = batch.run_filtered(&built.head, name, progress, |found| {
            let may_be_known = is_stall(found) && stalled.findings.len() < MAX_STALLS;
            stalled.findings.extend(may_be_known.then(|| found.clone()));
            Ok::<_, ChildError>(!may_be_known)
        })?;
        report.judged += explored.schedules as usize;
        if explored.findings.is_empty() && !stalled.findings.is_empty() {
            let why_new = match base.compare(batch, name, &stalled, &mut kinds_of_base, progress) {
                Ok(Comparison::Known { head, base }) => {
                    known.add(&head, &base, |seed| batch.row_and_command(name, seed).1);
                    None
                }
                Ok(Comparison::New(blame)) => {
                    stalled.findings.retain(|found| blame.seeds.contains(&found.seed));
                    Some(blame.reason)
                }
                Ok(Comparison::NoBase) => Some("the base has no such protocol".into()),
                Err(error) => Some(format!("the base could not run these schedules: {error}")),
            };
            if let Some(why) = why_new {
                explored.findings = stalled.findings;
                report.findings.extend(batch.findings(name, &explored, VerdictEffect::Block));
                report.notes.push(why);
                break;
            }
        }
        report.findings.extend(batch.findings(name, &explored, VerdictEffect::Block));
        let Some(first) = explored.findings.first() else { continue };
        let is_as_grave = |found: &FailingSeed| Ok::<_, ChildError>(is_stall(first) || !is_stall(found));
        let again = Batch { count: (3 * explored.schedules).max(MIN_BASE_SCHEDULES), ..batch };
        match again.run_filtered(&built.base, name, |what| progress(&format!("base: {what}")), is_as_grave) {
            Ok(of_base) => {
                let found = again.findings(name, &of_base, VerdictEffect::Block);
                if let Some(first) = found.iter().find(|found| found.harm().is_some()) {
                    return Err(unsafe_base_error(&first.details().unwrap_or_default()));
                }
                let run = of_base.schedules;
                report.notes.push(format!(
                    "the base has no such violation in the first {run} schedules of this kind"
                ));
            }
            Err(error) => report.notes.push(format!("the base could not run these schedules: {error}")),
        }
        break;
    }
    if report.findings.is_empty() && (report.judged as u64) < proof.schedules[0] {
        let reason = format!("only {} of {} schedules reached a verdict", report.judged, proof.schedules[0]);
        return Ok(report.omitted(Omission::Error, reason));
    }
    if report.findings.is_empty() && !known.has_a_pass_among(report.judged as u64) {
        return Err(unsafe_base_error("every schedule stalls"));
    }
    report.findings.extend(known.finding(name, report.judged as u64));
    Ok(report)
}

fn is_stall(found: &FailingSeed) -> bool {
    found.violations.iter().all(|violation| violation.promise == Promise::Liveness)
}
