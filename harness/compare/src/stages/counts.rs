//! Judges the counts of a pairing: which of its benchmarks fail, which exist on one side only, and which counts have
//! changed.

use crate::counts::CountError;
use crate::counts::side::Counted;
use crate::sides::{BASE, ComparisonError, HEAD, run_concurrently};
use crate::timings::workloads::{SURVEY_SEEDS, Surveyed};
use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::scenario::Scenario;
use consensus_bench_run::workloads::WorkloadOutcome::{self, Failed, Measured, Unsafe, Unsupported};
use consensus_bench_run::workloads::{PLAIN_SEED, Workload};

use super::counted_rows::{across_harnesses, judge_rows};
use crate::benchmark::Benchmark;
use crate::findings::{Findings, removal_finding, row_finding};
use crate::pairing::{CompareOptions, Pairing};
use crate::seeds::{SeededRow, judge_workload_counts};
use crate::verdict::{Finding, FindingVerdict, ROW_IS_GONE, Tier, VerdictEffect, add_part, as_known};

/// Adds the findings on a pairing's counts.
pub(crate) fn judge(
    pairing: &Pairing,
    surveyed: &[Surveyed],
    options: &CompareOptions<'_>,
    found: &mut Findings,
) {
    let sides = pairing.counted_sides();
    add_part(&mut found.counts, judge_workload_counts(&pairing.name, sides, surveyed, options.policy));
    if pairing.has_two_protocols() {
        // Two protocols need not have the same counts.
        found.counts.findings.retain(|one| one.verdict != FindingVerdict::Missing || one.metric.is_none());
    }
    // The failure of a scenario is reported with its row.
    for one in surveyed.iter().filter(|one| matches!(one.workload, Workload::Path(_))) {
        let row = SeededRow::of_workload(Tier::Exact, &pairing.name, sides, one, options.policy);
        let is_expected = (pairing.has_two_protocols() || one.refusal.is_some())
            && matches!(one.outcomes, [Measured(_), Unsupported] | [Unsupported, Measured(_)]);
        if !is_expected {
            found.counts.findings.extend(without_counts(&row, &one.outcomes, options));
        }
    }
    for benchmark in &pairing.benchmarks {
        if let Benchmark::Rows(counted) = benchmark {
            add_part(&mut found.counts, judge_rows(counted, options.policy));
        }
        let Benchmark::Counted(scenario) = benchmark else { continue };
        for pairing in
            scenario.read_percent.map_or_else(|| vec![pairing.clone()], |percent| pairing.reading(percent))
        {
            if let Err(error) = judge_scenario(&pairing, scenario, options, found) {
                found.add_failure(Tier::Exact, &pairing.row(&scenario.name), &error, options.policy);
            }
        }
    }
    found.counts.findings.retain(|finding| finding.effect != VerdictEffect::Ignore);
}

/// Runs a scenario in virtual time on both sides, and judges the counts of its rows.
fn judge_scenario(
    pairing: &Pairing,
    scenario: &Scenario,
    options: &CompareOptions<'_>,
    found: &mut Findings,
) -> Result<(), ComparisonError> {
    let row = SeededRow {
        tier: Tier::Exact,
        name: pairing.row(&scenario.name),
        sides: pairing.counted_sides().map(Some),
        counted: Counted::Row(scenario),
        policy: options.policy,
    };
    let mut answers = run_concurrently(None, &[BASE, HEAD], |side| row.run(side, &[PLAIN_SEED]));
    let outcomes = [answers.remove(0)?.remove(0), answers.remove(0)?.remove(0)];
    let [Measured(base), Measured(head)] = &outcomes else {
        found.counts.findings.extend(without_counts(&row, &outcomes, options));
        found.unsupported.extend((outcomes[HEAD] == Unsupported).then_some(row.name));
        return Ok(());
    };
    // A change may send one type of message instead of another, so a type that is gone is no loss.
    let is_kept = |name: &&String| {
        head.counts.contains_key(*name)
            || !(pairing.has_two_protocols() || Key::parse(name).is(metric::SENT_PER_COMMIT))
    };
    let rules = row.rules(
        base.counts.keys().filter(is_kept).map(|name| (name.as_str(), Key::parse(name).quantity().better)),
    );
    add_part(
        &mut found.counts,
        match base.counts == head.counts {
            true => row.equal(&base.counts, &rules),
            false if pairing.note_on_harness().is_some() => {
                across_harnesses(row.simulate([&base.counts, &head.counts], rules), &scenario.work)
            }
            false => row.simulate([&base.counts, &head.counts], rules),
        },
    );
    Ok(())
}

/// Returns the finding for a row of which a side has no counts.
fn without_counts(
    row: &SeededRow<'_>,
    outcomes: &[WorkloadOutcome; 2],
    options: &CompareOptions<'_>,
) -> Option<Finding> {
    let finding = |verdict, reason: &str| row_finding(Tier::Exact, &row.name, verdict, reason, row.policy);
    let failure = |side: usize| {
        row.failure(CountError::Seed { side, seed: SURVEY_SEEDS[0], outcome: outcomes[side].clone() })
    };
    Some(match outcomes {
        [Unsafe(_), Unsafe(violations)] if options.tolerates_known => row
            .excess_of_head(&outcomes[HEAD])
            .unwrap_or_else(|| as_known(finding(FindingVerdict::Unsafe, violations))),
        [Measured(_), Failed(_) | Unsafe(_)] if row.sides.iter().all(Option::is_some) => failure(HEAD),
        [_, Unsafe(violations)] => finding(FindingVerdict::Unsafe, violations),
        [Measured(_), Failed(reason)] => finding(FindingVerdict::Missing, &format!("it failed: {reason}")),
        [Measured(_), Unsupported] => removal_finding(Tier::Exact, &row.name, ROW_IS_GONE, row.policy),
        [_, Failed(reason)] => row.excess_of_head(&outcomes[HEAD]).unwrap_or_else(|| {
            let reason = format!("it failed, and has no counts in the base either: {reason}");
            finding(FindingVerdict::Inconclusive, &reason)
        }),
        [Measured(_), Measured(_)] | [_, Unsupported] => return None,
        [Failed(_) | Unsafe(_), Measured(_)] => failure(BASE),
        [Unsupported, Measured(_)] => finding(FindingVerdict::New, "the base has no such path"),
    })
}
