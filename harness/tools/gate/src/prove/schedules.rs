//! Runs the fault schedules of a proof with the head's program. The base's program then shows whether the change caused
//! a violation.

use consensus_bench_run::suite::Registration;
use consensus_bench_schedules::ExploreError;

use super::{Proof, ProveError, unsafe_base_error};
use crate::batch::Batch;
use crate::error::GateError;
use crate::sides::BuiltPrograms;

use consensus_bench_compare::verdict::{Omission, Tier, TierReport, VerdictEffect};

/// After a violation, the base runs at least this many schedules of the same kind, because a change of timing can move
/// a bug of the base to other seeds.
const MIN_BASE_SCHEDULES: u64 = 1_000;

/// Runs `count` schedules of each kind, until one violates a guarantee.
pub(super) fn run(
    proof: &mut Proof,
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
    for batch in batches {
        let explored = batch.run_in(&built.head, name, progress)?;
        report.judged += explored.schedules as usize;
        report.findings.extend(batch.findings(name, &explored, VerdictEffect::Block));
        if explored.findings.is_empty() {
            continue;
        }
        let again = Batch { count: (3 * explored.schedules).max(MIN_BASE_SCHEDULES), ..batch };
        match again.run_in(&built.base, name, |what| progress(&format!("base: {what}"))) {
            Ok(of_base) => {
                let found = again.findings(name, &of_base, VerdictEffect::Block);
                if let Some(first) = found.iter().find(|found| found.harm().is_some()) {
                    return Err(unsafe_base_error(&first.details().unwrap_or_default()));
                }
                let run = of_base.schedules;
                report
                    .notes
                    .push(format!("the base has no violation in the first {run} schedules of this kind"));
            }
            Err(error) => report.notes.push(format!("the base could not run these schedules: {error}")),
        }
        break;
    }
    if report.findings.is_empty() && (report.judged as u64) < proof.schedules[0] {
        let reason = format!("only {} of {} schedules reached a verdict", report.judged, proof.schedules[0]);
        return Ok(report.omitted(Omission::Error, reason));
    }
    Ok(report)
}
