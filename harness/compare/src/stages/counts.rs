//! Judges the counts of a pairing: which of its benchmarks fail, which exist on one side only, and which counts have
//! changed.

use crate::counts::CountError;
use crate::counts::side::Counted;
use crate::sides::{BASE, ComparisonError, HEAD, run_concurrently};
use crate::timings::workloads::{SURVEY_SEEDS, Surveyed};
use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::results::Better;
use consensus_bench_data::scenario::Scenario;
use consensus_bench_run::workloads::WorkloadOutcome::{self, Failed, Measured, Unsafe, Unsupported};
use consensus_bench_run::workloads::{PLAIN_SEED, Workload};

use super::counted_rows::{across_harnesses, judge_rows};
use crate::benchmark::Benchmark;
use crate::findings::Findings;
use crate::pairing::{CompareOptions, Pairing};
use crate::seeds::{SeededRow, judge_workload_counts};
use crate::verdict::{Excuse, Fact, Finding, FindingVerdict, Omission, ROW_IS_GONE, Tier, VerdictEffect};

/// Adds the findings on a pairing's counts.
pub(crate) fn judge(
    pairing: &Pairing,
    surveyed: &[Surveyed],
    options: &CompareOptions<'_>,
    found: &mut Findings,
) {
    let sides = pairing.counted_sides();
    found.counts.include(judge_workload_counts(&pairing.name, sides, surveyed, options.policy));
    if pairing.has_two_protocols() {
        // Two protocols need not have the same counts.
        found
            .counts
            .findings
            .retain(|one| one.change().is_none_or(|change| change.verdict != FindingVerdict::Missing));
    }
    for one in surveyed.iter().filter(|one| one.costs().is_none()) {
        let row = SeededRow::of_workload(Tier::Exact, &pairing.name, sides, one, options.policy);
        let is_expected = (pairing.has_two_protocols() || one.refusal.is_some())
            && matches!(one.outcomes, [Measured(_), Unsupported] | [Unsupported, Measured(_)]);
        // The failure of a scenario is reported with its row.
        if !is_expected && matches!(one.workload, Workload::Path(_)) {
            found.counts.findings.extend(without_counts(&row, &one.outcomes, options));
        }
        found.excuse(Tier::Exact, &row.name, Omission::Unsupported);
    }
    for one in surveyed {
        let row = SeededRow::of_workload(Tier::Exact, &pairing.name, sides, one, options.policy);
        let counts = one.costs().into_iter().flat_map(|[base, _]| base.counts.keys());
        if row.rules(counts.map(|metric| (metric.as_str(), Better::Lower))).is_empty() {
            found.excuse(Tier::Exact, &row.name, Omission::TurnedOff);
        }
    }
    for benchmark in &pairing.benchmarks {
        if let Benchmark::Rows(counted) = benchmark {
            let part = judge_rows(counted, options.policy);
            // The rows have their values already, so only the policy can leave none to judge.
            found.excuse(Tier::Exact, &pairing.row(benchmark.name()), Omission::TurnedOff);
            found.counts.include(part);
        }
        let Benchmark::Counted(scenario) = benchmark else { continue };
        let modes =
            scenario.read_percent.map_or_else(|| vec![pairing.clone()], |percent| pairing.reading(percent));
        for pairing in modes {
            if let Err(error) = judge_scenario(&pairing, scenario, options, found) {
                found.add_failure(Tier::Exact, &pairing.row(&scenario.name), &error, options.policy);
            }
        }
        // Each mode that the protocol has is judged or has failed.
        found.excuse(Tier::Exact, &pairing.row(&scenario.name), Omission::Unsupported);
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
    found.counts.include(match base.counts == head.counts {
        true => row.equal(&base.counts, &rules),
        false if pairing.note_on_harness().is_some() => {
            across_harnesses(row.simulate([&base.counts, &head.counts], rules), &scenario.work)
        }
        false => row.simulate([&base.counts, &head.counts], rules),
    });
    Ok(())
}

/// Returns the finding for a row of which a side has no counts, or `None` if neither side has the row.
fn without_counts(
    row: &SeededRow<'_>,
    outcomes: &[WorkloadOutcome; 2],
    options: &CompareOptions<'_>,
) -> Option<Finding> {
    let failure = |side: usize| {
        row.failure(CountError::Seed { side, seed: SURVEY_SEEDS[0], outcome: outcomes[side].clone() })
    };
    let known = |fact: Fact, reason: &str| {
        row.excess_of_head(&outcomes[HEAD]).unwrap_or_else(|| row.about(fact, reason).excused(Excuse::Known))
    };
    Some(match outcomes {
        [Unsafe(_), Unsafe(violations)] if options.tolerates_known => {
            known(Fact::Violation(None), violations)
        }
        [Measured(_), Failed(_) | Unsafe(_)] if row.sides.iter().all(Option::is_some) => failure(HEAD),
        [_, Unsafe(violations)] => row.about(Fact::Violation(None), violations),
        [Failed(_) | Unsafe(_), Failed(reason)] => {
            known(Fact::Failure, &format!("it fails in the base too: {reason}"))
        }
        [_, Failed(reason)] => row.about(Fact::Failure, &format!("it failed: {reason}")),
        [Measured(_), Unsupported] => row.about(Fact::Removal, ROW_IS_GONE),
        [Measured(_), Measured(_)] | [_, Unsupported] => return None,
        [Failed(_) | Unsafe(_), Measured(_)] => failure(BASE),
        [Unsupported, Measured(_)] => row.about(Fact::Omitted(Omission::New), "the base has no such path"),
    })
}
