//! Series of procedures: changes of members, and replicas that need a snapshot. Every cycle has a new cluster.

use std::path::Path;

use consensus_bench_data::machine::{file_system, free_memory_bytes};
use consensus_bench_data::results::{ExactResult, FaultResult, Outcome, ScenarioResult};
use consensus_bench_data::scenario::{Measure, Procedure};
use consensus_bench_load::interrupt;
use consensus_bench_load::progress::Progress;
use consensus_bench_load::quantity::in_unit;
use protocol_core::LaunchError;

use super::operator::is_supported;
use super::{Pair, RunError, real_time, virtual_time};
use crate::measure::{fault_metrics_of_scenario, keep_one_timeline};

/// Copies of the state in memory beside one for each replica: in messages, and on the way to logs.
const COPIES_UNDER_WAY: u64 = 6;
/// Copies on the disk of each replica, while its log is rewritten.
const COPIES_ON_DISK: u64 = 2;

/// Carries out every procedure, and fills the result with what was measured.
pub(super) fn run(
    pair: &Pair,
    procedures: &[Procedure],
    folder: &Path,
    progress: &Progress,
    result: &mut ScenarioResult,
) -> Result<(), RunError> {
    let mut failed = Vec::new();
    result.exact = pair.scenario.measure.is_virtual().then(ExactResult::default);
    // Where nothing runs, nothing goes wrong.
    result.safety.checked = true;
    for &procedure in procedures.iter().take_while(|_| !interrupt::requested()) {
        let mut found = FaultResult::empty(procedure.name(), true);
        progress.step(&found.fault);
        match measure(pair, procedure, folder, &mut found, result) {
            Ok(()) => keep_one_timeline(&mut found.cycles),
            Err(_) if interrupt::requested() => break,
            Err(error) => {
                found.not_measured = Some(error.to_string());
                if !matches!(error, RunError::Settings(LaunchError::NotSimulated { .. })) {
                    failed.push(format!("{}: {error}", found.fault));
                }
            }
        }
        result.faults.push(found);
    }
    result.metrics = fault_metrics_of_scenario(&result.faults);
    let has = |ending: &str| result.metrics.iter().any(|metric| metric.name.ends_with(ending));
    if result.exact.is_none() && has("snapshot_bytes_sent") && !has("leader_cpu_ns") {
        result.disturbed.push(
            "replicas share a thread, so all wait while one copies a state: add `--place processes`".into(),
        );
    }
    if !failed.is_empty() {
        result.outcome = Outcome::Failed { reason: failed.join("; ") };
    } else if interrupt::requested() {
        result.outcome = Outcome::Interrupted;
    }
    Ok(())
}

fn measure(
    pair: &Pair,
    procedure: Procedure,
    folder: &Path,
    found: &mut FaultResult,
    result: &mut ScenarioResult,
) -> Result<(), RunError> {
    if !is_supported(procedure, &*pair.protocol) {
        found.not_measured = Some("unsupported by its adapter".into());
        return Ok(());
    }
    let replicas = pair.scenario.replicas + usize::from(procedure.needs_spare());
    let copies = |count: u64| procedure.state_bytes().unwrap_or(0).saturating_mul(count);
    check_room("memory", copies(replicas as u64 + COPIES_UNDER_WAY), Some(free_memory_bytes()))?;
    let mut safety = Default::default();
    let ended = match &pair.scenario.measure {
        Measure::FaultTolerance(plan) => {
            check_room("disk", copies(replicas as u64 * COPIES_ON_DISK), file_system::free_bytes(folder))?;
            real_time::procedure::measure(pair, plan, (procedure, replicas), folder, (found, &mut safety))
        }
        Measure::VirtualFaultTolerance(plan) => {
            let events =
                virtual_time::procedure::measure(pair, plan, (procedure, replicas), (found, &mut safety));
            events.map(|events| result.exact.get_or_insert_default().events += events)
        }
        _ => unreachable!("only plans of faults have procedures"),
    };
    // A cycle that fails does not hide what an earlier one lost.
    if safety.checked {
        found.note_check(&mut safety);
        result.safety.include(safety);
    }
    ended
}

fn check_room(what: &str, needed: u64, free: Option<u64>) -> Result<(), RunError> {
    let Some(free) = free.filter(|&free| free < needed) else { return Ok(()) };
    let [needed, free] = [needed, free].map(|bytes| in_unit(bytes as f64, "bytes"));
    Err(RunError::Failed(format!(
        "the copies of this state take {needed} of {what}, and {free} are free: take a smaller `--size`, or fewer replicas"
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_state_that_does_not_fit_is_refused() {
        assert!(check_room("disk", 5, Some(5)).is_ok() && check_room("disk", 5, None).is_ok());
        let refused = check_room("disk", 8_000_000_000, Some(2_000_000_000)).unwrap_err().to_string();
        assert!(refused.contains("8.00 GB of disk, and 2.00 GB are free"), "{refused}");
    }
}
