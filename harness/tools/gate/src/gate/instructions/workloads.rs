//! Counts the instructions of the workloads in the programs of both sides, and names the functions that grew.

use std::collections::BTreeMap;
use std::time::Instant;

use consensus_bench_compare::ExactValues;
use consensus_bench_data::metric::TOTAL_INSTRUCTIONS;
use consensus_bench_load::quantity::{count, in_unit};
use consensus_bench_paired::SideSetup;
use consensus_bench_paired::request::{ChildRequest, WorkloadsRequest};
use consensus_bench_paired::workloads::{END_OF_WORKLOAD, SURVEY_TIMEOUT, survey};
use consensus_bench_process::child::{ChildError, ask_within};
use consensus_bench_profile::short_name;
use consensus_bench_run::workloads::{METERED_FUNCTION, Workload, WorkloadOutcome};

use super::callgrind::{self, Executed};
use super::program::NO_SYMBOLS;
use super::{InstructionsError, countable_protocols, judge, unmeasured};
use crate::gate::error::GateError;
use crate::gate::paired::Listings;
use crate::gate::tiers::{Gate, status_after_skipping};
use crate::gate::values::ReferenceSource;
use crate::policy::Policy;
use crate::report::{Finding, FindingVerdict, Tier, TierReport, TierStatus, VerdictEffect};

/// A workload that takes longer is left out, because callgrind slows it down about fifty times.
const LONGEST_COUNTED_NS: u64 = 1_000_000_000;
const MAX_NAMED_FUNCTIONS: usize = 3;
/// A function is named if it has at least this share of the growth.
const MIN_SHARE_OF_GROWTH: f64 = 0.15;

impl Gate<'_> {
    /// Adds the workloads to the tier's report. They are judged only against a base.
    pub(super) fn add_workloads(
        &mut self,
        mut report: TierReport,
        progress: &impl Fn(&str),
    ) -> Result<TierReport, GateError> {
        let (policy, workloads) = (&self.options.policy, self.options.policy.workloads()?);
        if workloads.is_empty() || report.status != TierStatus::Ran {
            return Ok(report);
        }
        let Some(built) = self.build_programs(progress)? else { return Ok(report) };
        let (listings, until) = (Listings::of(&built)?, self.time.deadline_for(Tier::Instructions));
        let (mut out_of_time, mut of_head) = (Vec::new(), Vec::new());
        for protocol in countable_protocols(self.suite).iter().filter(|name| self.is_reached(name)) {
            let Some(sides) = listings.sides(protocol, None, &built, policy) else { continue };
            if Instant::now() >= until {
                out_of_time.push(workloads[0].row(protocol));
                continue;
            }
            progress(&format!("instructions of the workloads of {protocol}"));
            let sides = [&sides.base, &sides.head];
            // The other tiers report a workload that fails.
            let Ok(surveyed) = survey(sides, &workloads) else {
                report.notes.push(format!(
                    "{protocol}: its workloads are not counted, because one of the programs can't run them"
                ));
                continue;
            };
            let mut counted = Vec::new();
            // A head that has become very slow is left to the paired tier, if that runs.
            let is_timed = self.options.tiers.contains(&Tier::Paired) && policy.runs(Tier::Paired);
            for (one, [base, head]) in surveyed.iter().filter_map(|one| Some((one, one.costs()?))) {
                if base.whole_ns <= LONGEST_COUNTED_NS && (head.whole_ns <= LONGEST_COUNTED_NS || !is_timed) {
                    counted.push(one.workload.clone());
                    continue;
                }
                let [before, after] = [base, head].map(|costs| in_unit(costs.whole_ns as f64, "ns"));
                let row = one.workload.row(protocol);
                report
                    .notes
                    .push(format!("{row} is too long for callgrind: one run takes {before} → {after}"));
            }
            let (judged, findings, executed) = judge_workloads(sides, &counted, policy)?;
            report.judged += judged;
            report.findings.extend(findings);
            of_head.extend(executed);
        }
        if out_of_time.is_empty() {
            report.notes.extend(unmeasured::note(&self.sides.commits, &built.head, &of_head));
        }
        Ok(TierReport { status: status_after_skipping(Tier::Instructions, &out_of_time, policy), ..report })
    }
}

/// Returns the number of counts judged, the findings, and what the head has executed.
fn judge_workloads(
    [base, head]: [&SideSetup; 2],
    workloads: &[Workload],
    policy: &Policy,
) -> Result<(usize, Vec<Finding>, Vec<Executed>), GateError> {
    let (of_base, of_head) = std::thread::scope(|scope| {
        let other = scope.spawn(|| count_workloads(base, workloads));
        let of_head = count_workloads(head, workloads);
        (other.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)), of_head)
    });
    let (of_base, of_head) = (of_base.map_err(GateError::InstructionsOfBase)?, of_head?);
    let rows = Vec::from_iter(workloads.iter().map(|workload| workload.row(&head.protocol)));
    let values = |all: &[Executed]| -> ExactValues {
        let value = |(row, one): (&String, &Executed)| {
            (row.clone(), TOTAL_INSTRUCTIONS.to_string(), one.total as f64)
        };
        rows.iter().zip(all).map(value).collect()
    };
    let (judged, mut findings) = judge(&values(&of_base), &values(&of_head), ReferenceSource::Base, policy);
    if findings.iter().any(|finding| finding.verdict == FindingVerdict::Regressed) {
        // A library may hash with random keys or run threads, so the base is counted again as a control.
        let again = count_workloads(base, workloads).map_err(GateError::InstructionsOfBase)?;
        for finding in findings.iter_mut().filter(|finding| finding.verdict == FindingVerdict::Regressed) {
            let Some(index) = rows.iter().position(|row| *row == finding.row) else { continue };
            explain(finding, [&of_base[index], &again[index], &of_head[index]]);
        }
    }
    Ok((judged, findings, of_head))
}

/// Names the functions that grew, or withdraws the regression if two counts of the base differ by a good part of it.
fn explain(finding: &mut Finding, [base, again, head]: [&Executed; 3]) {
    let growth = head.total.saturating_sub(base.total.max(again.total)) as f64;
    if growth <= finding.tolerance * base.total as f64
        || 3.0 * base.total.abs_diff(again.total) as f64 > growth
    {
        let [one, other] = [base.total, again.total].map(|total| count(total as f64));
        (finding.verdict, finding.effect) = (FindingVerdict::Inconclusive, VerdictEffect::Warn);
        finding.reason = Some(format!("two counts of the base differ too: {one} and {other}"));
        return;
    }
    let mut added = BTreeMap::<String, f64>::new();
    for (side, sign) in [(base, -1.0), (head, 1.0)] {
        side.functions
            .iter()
            .for_each(|(name, own)| *added.entry(short_name(name)).or_default() += sign * *own as f64);
    }
    let mut grown =
        Vec::from_iter(added.into_iter().filter(|(_, added)| *added >= MIN_SHARE_OF_GROWTH * growth));
    grown.sort_by(|a, b| b.1.total_cmp(&a.1));
    let lines =
        grown.iter().take(MAX_NAMED_FUNCTIONS).map(|(name, added)| format!("+{} in {name}", count(*added)));
    finding.reason = Some(Vec::from_iter(lines).join("; ")).filter(|reason| !reason.is_empty());
}

/// Runs the workloads in one process under callgrind, which writes a file after each.
fn count_workloads(side: &SideSetup, workloads: &[Workload]) -> Result<Vec<Executed>, InstructionsError> {
    if workloads.is_empty() {
        return Ok(Vec::new());
    }
    let failed = |reason: String| InstructionsError::Failed {
        command: format!("valgrind --tool=callgrind: the workloads of {}", side.protocol),
        source_folder: side.program.clone(),
        reason,
    };
    let folder = tempfile::tempdir().map_err(|error| failed(error.to_string()))?;
    let file = folder.path().join("counts");
    let command = callgrind::command(
        &side.program,
        METERED_FUNCTION,
        &file,
        &[format!("--dump-before=*{END_OF_WORKLOAD}*")],
    );
    let request = ChildRequest::Workloads(Box::new(WorkloadsRequest::new(side, workloads)));
    ask_within::<Vec<WorkloadOutcome>>(command, &side.program, &request, SURVEY_TIMEOUT)
        .map_err(|error: ChildError| failed(error.reason()))?;
    let read = |number: usize| {
        let text =
            std::fs::read(file.with_extension(number.to_string())).map_err(|_| failed(NO_SYMBOLS.into()))?;
        Ok(Executed::parse(&String::from_utf8_lossy(&text)))
    };
    (1..=workloads.len()).map(read).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_regression_names_its_functions_unless_the_base_varies_as_much() {
        let executed = |step: u64, scan: u64| Executed {
            total: step + scan,
            functions: [("raft::Raft<T>::step".into(), step), ("raft::log::scan".into(), scan)].into(),
            ..Executed::default()
        };
        let explained = |again: u64| {
            let mut finding = Finding {
                verdict: FindingVerdict::Regressed,
                tolerance: 0.01,
                ..Finding::about("idle/a", VerdictEffect::Block)
            };
            explain(&mut finding, [&executed(900, 100), &executed(again, 100), &executed(905, 195)]);
            (finding.verdict, finding.effect, finding.reason.unwrap())
        };
        assert_eq!(explained(901), (FindingVerdict::Regressed, VerdictEffect::Block, "+95.0 in scan".into()));
        let (verdict, effect, _) = explained(850);
        assert_eq!((verdict, effect), (FindingVerdict::Inconclusive, VerdictEffect::Warn));
    }
}
