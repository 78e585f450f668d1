//! Judges the rows of a scenario in virtual time that both sides have already counted.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use crate::counts::Values;
use crate::counts::side::{Counted, CountedSide};
use crate::sides::{BASE, HEAD, SideSetup};
use consensus_bench_data::exact_values::{exact_metrics, row_of};
use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::results::{Better, NumberKind, ScenarioResult};
use consensus_bench_data::scenario::Work;
use consensus_bench_run::workloads::PLAIN_SEED;

use crate::benchmark::{Benchmark, CountedRows};
use crate::pairing::{OTHER_HARNESS, Pairing};
use crate::policy::Policy;
use crate::seeds::SeededRow;
use crate::verdict::{FindingVerdict, Tier, TierReport, VerdictEffect};

impl Pairing {
    /// Creates the pairing whose only benchmark is a row of each side.
    pub fn of_rows(counted: CountedRows) -> Pairing {
        let sides = counted.rows.each_ref().map(|row| SideSetup {
            program: PathBuf::new(),
            protocol: row.protocol.clone(),
            settings: row.settings.clone(),
        });
        Pairing { benchmarks: vec![Benchmark::Rows(counted.into())], ..Pairing::new(sides) }
    }
}

/// Judges the counts of a row of each side.
pub(crate) fn judge_rows(
    CountedRows { rows, programs, has_other_harness }: &CountedRows,
    policy: &Policy,
) -> TierReport {
    let rows = rows.each_ref();
    let setups = [BASE, HEAD].map(|side| {
        let ScenarioResult { protocol, settings, .. } = rows[side];
        Some(SideSetup {
            program: programs[side].clone()?,
            protocol: protocol.clone(),
            settings: settings.clone(),
        })
    });
    let mut report = judge_row_counts(
        rows,
        setups.each_ref().map(|setup| setup.as_ref().map(CountedSide::Program)),
        policy,
    );
    mark_bounds(&mut report, rows);
    if !has_other_harness {
        return report;
    }
    let mut report = across_harnesses(report, &rows[HEAD].scenario.work);
    report.notes.push(OTHER_HARNESS.into());
    report
}

/// Marks the values that are only lower bounds. A bound of the head shows no gain, because the true value may be any higher.
fn mark_bounds(report: &mut TierReport, rows: [&ScenarioResult; 2]) {
    let bounds = rows.map(|row| {
        let classify = row.classifier();
        let bounded = row.metrics.iter().filter(|metric| classify(metric).kind == NumberKind::AtLeast);
        bounded.map(|metric| &metric.key).collect::<BTreeSet<_>>()
    });
    for finding in &mut report.findings {
        let is_gain = finding.is_gain();
        let Some(change) = finding.change_mut() else { continue };
        change.are_bounds = bounds.each_ref().map(|keys| keys.contains(&change.metric));
        if is_gain && change.are_bounds[HEAD] && change.better == Better::Lower {
            change.verdict = FindingVerdict::Inconclusive;
            finding.effect = VerdictEffect::Warn;
            finding.reason = Some("the head's value is only a lower bound".into());
        }
    }
}

/// Returns a report on rows that different harnesses have counted. A workload's script says what is counted, but in a scenario
/// the harness chooses the requests that count, so a change there is inconclusive. So is one of allocated bytes, which include
/// the simulator's buffers.
pub(crate) fn across_harnesses(mut report: TierReport, work: &Work) -> TierReport {
    for finding in &mut report.findings {
        let reason = match finding.metric() {
            Some(key) if key.has_quantity_of(metric::ALLOCATED_BYTES_PER_COMMIT) => {
                "it includes the buffers of two different simulators"
            }
            Some(_) if *work != Work::Path => "two different harnesses chose the requests that count",
            _ => continue,
        };
        if finding.is_loss() || finding.is_gain() {
            finding.change_mut().into_iter().for_each(|change| change.verdict = FindingVerdict::Inconclusive);
            finding.effect = VerdictEffect::Warn;
            finding.reason = Some(reason.into());
        }
    }
    report
}

/// Judges the exact metrics of two rows of a scenario. A side is `None` if its program is not at hand.
fn judge_row_counts(
    rows: [&ScenarioResult; 2],
    sides: [Option<CountedSide<'_>>; 2],
    policy: &Policy,
) -> TierReport {
    let counted = Counted::Row(&rows[HEAD].scenario);
    let mut row = SeededRow { tier: Tier::Exact, name: row_of(rows[HEAD]), sides, counted, policy };
    let plain = rows.map(exact_metrics);
    let directions: BTreeMap<&Key, Better> =
        rows[HEAD].metrics.iter().map(|one| (&one.key, one.better)).collect();
    // A change may send one type of message instead of another, so a type that is gone is no loss.
    let is_kept = |key: &Key| !key.is(metric::SENT_PER_COMMIT) || directions.contains_key(key);
    let metrics =
        rows[BASE].metrics.iter().filter(|one| plain[BASE].contains_key(one.key.name()) && is_kept(&one.key));
    let rules =
        row.rules(metrics.map(|one| (one.key.name(), *directions.get(&one.key).unwrap_or(&one.better))));
    if rules.keys().all(|metric| plain[BASE].get(metric) == plain[HEAD].get(metric)) {
        return TierReport { notes: Vec::new(), ..row.equal(&plain[BASE], &rules) };
    }
    let again =
        sides.map(|side| Some(side?.count(counted, &[PLAIN_SEED]).ok()?.first()?.costs()?.counts.clone()));
    // A kept program no longer stands for its row if a file that it reads has changed, such as a replica program.
    let reproduces = |side: usize| {
        let is_nearer = |now: &Values, metric: &String| {
            let distances =
                plain.each_ref().map(|stored| Some((stored.get(metric)? - now.get(metric)?).abs()));
            distances[side].zip(distances[HEAD - side]).is_none_or(|(own, other)| own <= other)
        };
        let values = |metric| plain[BASE].get(metric).zip(plain[HEAD].get(metric));
        let mut suspects = rules
            .iter()
            .filter(|(metric, rule)| values(*metric).is_some_and(|(base, head)| rule.matters(*base, *head)));
        again[side].as_ref().is_some_and(|now| suspects.all(|(metric, _)| is_nearer(now, metric)))
    };
    row.sides = match [BASE, HEAD].map(reproduces) {
        // Any version of the protocol shows how far seeds move its counts.
        [false, false] => [None, sides[HEAD].filter(|_| again[HEAD].is_some())],
        usable => [BASE, HEAD].map(|side| sides[side].filter(|_| usable[side])),
    };
    row.simulate(plain.each_ref(), rules)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::verdict::{Change, Fact, Finding};

    #[test]
    fn across_harnesses_only_the_counts_of_a_script_block() {
        let findings = ["allocated_bytes_per_commit", "allocations_per_commit"].map(|name| {
            let change = Change::of(&Key::parse(&format!("lan_replicas_13_clients_64_{name}")));
            Finding::new(
                "wan/a",
                Fact::Change(change.judged(FindingVerdict::Regressed, [1.0, 2.0])),
                VerdictEffect::Block,
            )
        });
        let report = TierReport { findings: findings.into(), ..TierReport::new(Tier::Exact) };
        let effects = |work| {
            across_harnesses(report.clone(), &work).findings.iter().map(|one| one.effect).collect::<Vec<_>>()
        };
        assert_eq!(effects(Work::Path), [VerdictEffect::Warn, VerdictEffect::Block]);
        assert_eq!(effects(Work::Exact(Default::default())), [VerdictEffect::Warn; 2]);
    }

    #[test]
    fn a_time_out_is_shown_as_a_bound_and_is_no_gain() {
        use consensus_bench_data::results::{Class, Metric};

        let row = |latency_ns: f64, success: f64| {
            let mut row = consensus_bench_data::files::sample_run().results.remove(0);
            let like = Metric { class: Class::Exact, lower: None, upper: None, ..row.metrics[0].clone() };
            row.metrics = [(metric::CLIENT_LATENCY_NS_P99, latency_ns), (metric::SUCCESS_RATIO, success)]
                .map(|(key, value)| Metric {
                    key: key.clone(),
                    value,
                    better: key.quantity().better,
                    ..like.clone()
                })
                .into();
            row
        };
        let counted = CountedRows {
            rows: [row(202e6, 1.0), row(59e6, 0.6)],
            programs: [None, None],
            has_other_harness: false,
        };
        let report = judge_rows(&counted, &Policy::shipped().unwrap());
        let finding = report.findings.iter().find(|one| one.is_on(metric::CLIENT_LATENCY_NS_P99)).unwrap();
        assert_eq!(finding.verdict(), FindingVerdict::Inconclusive);
        assert_eq!(crate::view::Value { tier: Tier::Exact, finding }.sides_text(), ["202 ms", "≥ 59.0 ms"]);
    }
}
