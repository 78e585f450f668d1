//! Runs the fault schedules of a proof with the head's program. The base's program then shows whether the change caused
//! a violation.
//!
//! A released library may stall under a rare schedule, which must not rule out every proof. So a stall can be
//! [known](crate::known), as in the gate. No other violation can.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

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
        let (explored, mut stalled) = run_despite_stalls(batch, &built.head, name, progress)?;
        report.judged += explored.schedules as usize;
        report.findings.extend(batch.findings(name, &explored, VerdictEffect::Block));
        if !explored.findings.is_empty() {
            let again = Batch { count: (3 * explored.schedules).max(MIN_BASE_SCHEDULES), ..batch };
            report.notes.push(clear_base(again, &built.base, name, progress)?);
            break;
        }
        let Some(first) = stalled.findings.first() else { continue };
        let repeat = |seed| batch.row_and_command(name, seed).1;
        let ran = Batch { count: explored.schedules, ..batch };
        match base.compare(ran, name, &stalled, &mut kinds_of_base, progress) {
            Ok(Comparison::Known { head, base }) => {
                let stalls = stalled.findings.len();
                if stalls > MAX_STALLS || stalls as u64 >= ran.count {
                    let command = repeat(first.seed);
                    let how = format!("it stalls too often; `cargo consensus-bench {command}`");
                    return Err(unsafe_base_error(&how));
                }
                known.add(&head, &base, repeat);
            }
            Ok(Comparison::New(blame)) => {
                stalled.findings.retain(|found| blame.seeds.contains(&found.seed));
                report.findings.extend(batch.findings(name, &stalled, VerdictEffect::Block));
                report.notes.push(blame.reason);
                break;
            }
            Ok(Comparison::NoBase) => {
                return Ok(report.omitted(Omission::Error, "the base has no such protocol"));
            }
            Err(error) => {
                let reason = format!("a schedule stalls, and the base could not be compared: {error}");
                return Ok(report.omitted(Omission::Error, reason));
            }
        }
    }
    if report.findings.is_empty() && (report.judged as u64) < proof.schedules[0] {
        let reason = format!("only {} of {} schedules reached a verdict", report.judged, proof.schedules[0]);
        return Ok(report.omitted(Omission::Error, reason));
    }
    report.findings.extend(known.finding(name, report.judged as u64));
    Ok(report)
}

/// Runs a batch until a schedule has a graver violation than a stall, or too many stall. Returns the stalls separately.
fn run_despite_stalls(
    batch: Batch,
    program: &Path,
    name: &str,
    progress: &impl Fn(&str),
) -> Result<(BatchResult, BatchResult), ChildError> {
    let mut stalled = BatchResult::default();
    let mut explored = batch.run(name, progress, |asked| {
        let mut group = batch.request(Command::new(program), asked)?;
        stalled.findings.extend(group.findings.iter().filter(|found| is_stall(found)).cloned());
        group.findings.retain(|found| !is_stall(found) || stalled.findings.len() > MAX_STALLS);
        Ok::<_, ChildError>(group)
    })?;
    explored.findings.retain(|found| !is_stall(found));
    Ok((explored, stalled))
}

/// Returns a note on the base's schedules, or an error if one of them has a graver violation than a stall.
fn clear_base(
    batch: Batch,
    program: &Path,
    name: &str,
    progress: &impl Fn(&str),
) -> Result<String, ProveError> {
    let progress = |what: &str| progress(&format!("base: {what}"));
    let of_base =
        match batch.run_filtered(program, name, progress, |found| Ok::<_, ChildError>(!is_stall(found))) {
            Ok(of_base) => of_base,
            Err(error) => return Ok(format!("the base could not run these schedules: {error}")),
        };
    match batch.findings(name, &of_base, VerdictEffect::Block).iter().find(|found| found.harm().is_some()) {
        Some(first) => Err(unsafe_base_error(&first.details().unwrap_or_default())),
        None => Ok(format!(
            "the base has no such violation in the first {} schedules of this kind",
            of_base.schedules
        )),
    }
}

fn is_stall(found: &FailingSeed) -> bool {
    found.violations.iter().all(|violation| violation.promise == Promise::Liveness)
}
