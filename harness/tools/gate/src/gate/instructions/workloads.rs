//! Counts the instructions of the workloads in the programs of both sides, and names the functions that grew.

use std::collections::BTreeMap;
use std::time::Instant;

use consensus_bench_data::metric::TOTAL_INSTRUCTIONS;
use consensus_bench_judge::seeds::SeededRow;
use consensus_bench_load::quantity::{count, in_unit};
use consensus_bench_paired::counted_side::CountedSide;
use consensus_bench_paired::counts::{CountComparison, Effort, Values};
use consensus_bench_paired::workloads::Surveyed;
use consensus_bench_paired::{BASE, ComparisonError, HEAD, SideSetup, run_concurrently};
use consensus_bench_profile::short_name;
use consensus_bench_run::workloads::{Costs, PLAIN_SEED, Workload, WorkloadOutcome};

use super::callgrind::Executed;
use super::library::{self, Alike};
use super::runs::Runs;
use super::{InstructionsError, ROW_PREFIX, countable_protocols, unmeasured};
use crate::gate::error::GateError;
use crate::gate::listings::Listings;
use crate::gate::tiers::{Gate, status_after_skipping};
use crate::policy::{Policy, instructions_rule, listed_benchmarks, listed_workloads};
use crate::report::{
    Explanation, FindingVerdict, Tier, TierReport, TierStatus, VerdictEffect, add_part, without_passed,
};

/// A workload that takes longer is left out, because callgrind slows it down about fifty times.
const LONGEST_COUNTED_NS: u64 = 1_000_000_000;
const MAX_NAMED_FUNCTIONS: usize = 3;
/// A function is named if it has at least this share of the growth.
const MIN_SHARE_OF_GROWTH: f64 = 0.15;
/// The named functions together must have a share of the growth in this range. More means that code has only moved.
const EXPLAINED_SHARE: std::ops::RangeInclusive<f64> = 0.5..=1.5;

impl Gate<'_> {
    /// Adds the workloads to the tier's report. They are judged only against a base.
    pub(super) fn add_workloads(
        &mut self,
        mut report: TierReport,
        progress: &impl Fn(&str),
    ) -> Result<TierReport, GateError> {
        let policy = &self.options.policy;
        let workloads = listed_workloads(&self.options.policy)?;
        if workloads.is_empty() || report.status != TierStatus::Ran {
            return Ok(report);
        }
        let Some(built) = self.build_programs(progress)? else { return Ok(report) };
        let listings = Listings::of(&built)?;
        let until = self.time.deadline_for(Tier::Instructions);
        let mut out_of_time = Vec::new();
        let mut of_head = Vec::new();
        for protocol in countable_protocols(self.suite).iter().filter(|name| self.is_reached(name)) {
            let Some(pairing) = listings.pairing(protocol, None) else { continue };
            let pairing = pairing.with_listed(&listed_benchmarks(policy)?);
            if Instant::now() >= until {
                out_of_time.push(workloads[0].row(protocol));
                continue;
            }
            progress(&format!("instructions of the workloads of {protocol}"));
            let sides = pairing.sides.each_ref();
            report.notes.extend(pairing.note_on_harness().filter(|note| !report.notes.contains(note)));
            // The other tiers report a workload that fails.
            let Ok(surveyed) = self.surveys.of(&pairing) else {
                report.notes.push(format!(
                    "{protocol}: its workloads are not counted, because one of the programs can't run them"
                ));
                continue;
            };
            if surveyed.iter().any(|one| one.costs().is_some() && !one.behaves_alike()) {
                leave_to_workloads(&mut report, &format!("{ROW_PREFIX}{protocol}"));
            }
            let mut counted = Vec::new();
            // A head that has become very slow is left to the paired tier, if that runs.
            let is_timed = self.options.tiers.contains(&Tier::Paired) && policy.runs(Tier::Paired);
            for (one, [base, head]) in surveyed.iter().filter_map(|one| Some((one, one.costs()?))) {
                if base.whole_ns <= LONGEST_COUNTED_NS && (head.whole_ns <= LONGEST_COUNTED_NS || !is_timed) {
                    counted.push(one);
                    continue;
                }
                let [before, after] = [base, head].map(|costs| in_unit(costs.whole_ns as f64, "ns"));
                let row = one.workload.row(protocol);
                report
                    .notes
                    .push(format!("{row} is too long for callgrind: one run takes {before} → {after}"));
            }
            let runs = first_runs(sides, &counted, policy)?;
            let alike =
                counted.iter().filter(|one| one.behaves_alike() && Instant::now() < until).map(|one| Alike {
                    workload: &one.workload,
                    totals: runs.each_ref().map(|side| side.of(&one.workload)[&PLAIN_SEED].total as f64),
                });
            report.notes.extend(library::notes(sides, alike.collect()));
            for one in counted {
                of_head.push(Executed::clone(&runs[HEAD].of(&one.workload)[&PLAIN_SEED]));
                let row = SeededRow::of_workload(
                    Tier::Instructions,
                    protocol,
                    sides.map(CountedSide::Program),
                    one,
                    policy,
                );
                if Instant::now() >= until && is_suspect(&row.name, one, &runs, policy) {
                    out_of_time.push(row.name);
                } else if row.effect_of(TOTAL_INSTRUCTIONS.name()) != VerdictEffect::Ignore {
                    add_part(&mut report, without_passed(judge_workload(&row, one, &runs)));
                }
            }
        }
        if out_of_time.is_empty() {
            report.notes.extend(unmeasured::note(&self.sides.commits, &built.head, &of_head));
        }
        Ok(TierReport { status: status_after_skipping(Tier::Instructions, &out_of_time, policy), ..report })
    }
}

/// Withdraws the verdicts on a closed loop whose sides behave differently, because that loop has only one seed.
fn leave_to_workloads(report: &mut TierReport, row: &str) {
    let verdicts = [FindingVerdict::Regressed, FindingVerdict::Improved];
    let withdrawn =
        report.findings.extract_if(.., |found| found.row == row && verdicts.contains(&found.verdict)).count();
    if withdrawn > 0 {
        report.judged -= withdrawn;
        report.notes.push(format!(
            "{row} has one seed, and the sides behave differently, so the workloads decide instead"
        ));
    }
}

/// Counts all workloads under the plain seed, and then the suspects among them under their first fresh seeds.
fn first_runs<'a>(
    sides: [&'a SideSetup; 2],
    counted: &[&Surveyed],
    policy: &Policy,
) -> Result<[Runs<'a>; 2], GateError> {
    let has_seeds = [BASE, HEAD].map(|side| counted.iter().all(|one| one.has_seeds()[side]));
    let runs = sides.map(|side| Runs::new(side, has_seeds.contains(&false)));
    let all: Vec<Workload> = counted.iter().map(|one| one.workload.clone()).collect();
    let mut ended = run_concurrently(None, &[BASE, HEAD], |side| {
        runs[side].add(&all, &[PLAIN_SEED]).map_err(|error| InstructionsError::Failed {
            command: format!("valgrind --tool=callgrind: the workloads of {}", sides[side].protocol),
            source_folder: sides[side].program.clone(),
            reason: error.reason(),
        })
    });
    ended.remove(0).map_err(GateError::InstructionsOfBase)?;
    ended.remove(0)?;
    let suspects: Vec<Workload> = counted
        .iter()
        .filter(|one| is_suspect(&one.workload.row(&sides[HEAD].protocol), one, &runs, policy))
        .map(|one| one.workload.clone())
        .collect();
    let seeded: Vec<usize> = [BASE, HEAD].into_iter().filter(|&side| has_seeds[side]).collect();
    // The judge asks again for a run that fails here, and reports it with its seed.
    run_concurrently(None, &seeded, |side| {
        runs[side].add(&suspects, &Effort::CALLGRIND.first_fresh_seeds()).ok()
    });
    Ok(runs)
}

fn is_suspect(row: &str, surveyed: &Surveyed, runs: &[Runs<'_>; 2], policy: &Policy) -> bool {
    let [base, head] = runs.each_ref().map(|side| side.of(&surveyed.workload)[&PLAIN_SEED].total as f64);
    instructions_rule(policy, row, surveyed.behaves_alike()).matters(base, head)
}

/// Judges the instructions of a workload, and names the functions behind a regression.
fn judge_workload(row: &SeededRow<'_>, surveyed: &Surveyed, runs: &[Runs<'_>; 2]) -> TierReport {
    let workload = &surveyed.workload;
    let run = |side: usize, seeds: &[u64]| {
        let checked = row.run(side, seeds)?;
        if checked.iter().any(|outcome| outcome.costs().is_none()) {
            return Ok(checked);
        }
        runs[side]
            .add(std::slice::from_ref(workload), seeds)
            .map_err(|error| ComparisonError::of_side(side, error))?;
        let executed = runs[side].of(workload);
        let outcome = |seed| {
            WorkloadOutcome::Measured(Costs { counts: values_of(&executed[seed]), ..Costs::default() })
        };
        Ok(seeds.iter().map(outcome).collect())
    };
    let plain = runs.each_ref().map(|side| values_of(&side.of(workload)[&PLAIN_SEED]));
    let mut report = row.judge(&CountComparison {
        plain: plain.each_ref(),
        has_seeds: surveyed.has_seeds(),
        rules: [(
            TOTAL_INSTRUCTIONS.to_string(),
            instructions_rule(row.policy, &row.name, surveyed.behaves_alike()),
        )]
        .into(),
        effort: Effort::CALLGRIND,
        run: &run,
    });
    for finding in report.findings.iter_mut().filter(|_| !surveyed.behaves_alike()) {
        if finding.verdict == FindingVerdict::Passed && finding.shift.is_none() {
            finding.verdict = FindingVerdict::Inconclusive;
            finding.effect = VerdictEffect::Warn;
            finding.reason = Some("the sides behave differently, so one seed rules out no loss".into());
        }
    }
    for finding in report.findings.iter_mut().filter(|finding| finding.verdict == FindingVerdict::Regressed) {
        let [base, head] = runs.each_ref().map(|side| side.of(workload));
        let pairs: Vec<[&Executed; 2]> =
            base.values().zip(head.values()).map(|(base, head)| [&**base, &**head]).collect();
        // The verdict rests on the fresh seeds, if both sides have any.
        finding.explanation = grown_functions(&pairs[usize::from(pairs.len() > 1)..]).unwrap_or_default();
    }
    report
}

fn values_of(executed: &Executed) -> Values {
    [(TOTAL_INSTRUCTIONS.to_string(), executed.total as f64)].into()
}

/// Names the functions whose mean instructions grew most, or returns `None` if they do not explain the whole growth.
fn grown_functions(pairs: &[[&Executed; 2]]) -> Option<Explanation> {
    let mut added = BTreeMap::<String, f64>::new();
    for (side, sign) in [(BASE, -1.0), (HEAD, 1.0)] {
        for (name, own) in pairs.iter().flat_map(|pair| &pair[side].functions) {
            *added.entry(short_name(name)).or_default() += sign * *own as f64 / pairs.len() as f64;
        }
    }
    let growth: f64 = added.values().sum();
    let mut grown: Vec<_> =
        added.into_iter().filter(|(_, added)| *added >= MIN_SHARE_OF_GROWTH * growth).collect();
    grown.sort_by(|a, b| b.1.total_cmp(&a.1));
    grown.truncate(MAX_NAMED_FUNCTIONS);
    let explained: f64 = grown.iter().map(|(_, added)| added).sum();
    let causes = grown.iter().map(|(name, added)| format!("+{} in {name}", count(*added))).collect();
    let function = grown.into_iter().next().map(|(name, _)| name);
    EXPLAINED_SHARE.contains(&(explained / growth)).then_some(Explanation { function, causes, graph: None })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_function_is_named_only_if_it_explains_the_growth() {
        let executed = |step: u64, scan: u64| Executed {
            total: step + scan,
            functions: [("raft::Raft<T>::step".into(), step), ("raft::log::scan".into(), scan)].into(),
            ..Executed::default()
        };
        let named = |step, scan| grown_functions(&[[&executed(900, 100), &executed(step, scan)]]);
        assert_eq!(named(905, 195).unwrap().causes, ["+95.0 in scan"]);
        assert_eq!(named(1_020, 0), None, "`scan` was inlined");
    }
}
