//! Judges the differences between two tables of single values, such as the committed counts and the present ones, for every
//! command. Counts that depend on a seed are judged in [`seeds`](crate::seeds).

use crate::counts::CountRule;
use consensus_bench_data::exact_values::ExactValues;
use consensus_bench_data::metric::Key;
use consensus_bench_data::results::Better;

use crate::policy::Policy;
use crate::verdict::{
    Change, Drift, Fact, Finding, FindingVerdict, Omission, ROW_IS_GONE, Tier, VerdictEffect,
};

/// The unit and direction of a metric.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnitAndDirection {
    /// Unit.
    pub unit: String,
    /// The direction in which the metric is better.
    pub better: Better,
}

/// The source of the reference values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReferenceSource<'a> {
    /// The values are committed. Any change must be committed too, with this command.
    Committed(&'a str),
    /// The values were measured on the base commit. A value that is not worse passes.
    Base,
}

/// Judges every metric of every row. Returns the number of values judged, and the findings.
pub fn judge_values(
    tier: Tier,
    old: &ExactValues,
    new: &ExactValues,
    reference: ReferenceSource<'_>,
    known: impl Fn(&str, &str) -> Option<UnitAndDirection>,
    policy: &Policy,
) -> (usize, Vec<Finding>) {
    let mut judged = 0;
    let mut findings = Vec::new();
    let of_row = |row: &str, drift: Drift, of_base: Fact, [what, remedy]: [&str; 2]| {
        let effect = policy.ruling(tier, row, "").effect;
        match reference {
            ReferenceSource::Committed(command) => Finding::new(row, Fact::Outdated(drift), effect)
                .because(format!("{what}; `{command}` {remedy}")),
            ReferenceSource::Base if of_base == Fact::Removal => {
                Finding::new(row, of_base, effect).because(what)
            }
            ReferenceSource::Base => Finding::new(row, of_base, effect),
        }
    };
    for row in old.rows_beyond(new) {
        findings.push(of_row(row, Drift::Row, Fact::Removal, [ROW_IS_GONE, "removes it"]));
    }
    for row in new.rows() {
        let is_new = Fact::Omitted(Omission::New);
        if old.row(row).is_none() {
            findings.push(of_row(row, Drift::Row, is_new, ["this row is not committed", "adds it"]));
            continue;
        }
        // Counts of different work are not comparable.
        if has_task_changed(old, new, row) {
            let words = ["its scenario has changed, so its counts are not compared", "commits the new ones"];
            findings.push(of_row(row, Drift::Scenario, is_new, words));
            continue;
        }

        for (metric, [base, head]) in old.beside(new, row) {
            let ruling = policy.ruling(tier, row, metric);
            let UnitAndDirection { unit, better } = known(row, metric)
                .unwrap_or(UnitAndDirection { unit: String::new(), better: Better::Neither });
            let rule = policy.record_rule(tier, row, metric, better);
            let change = Change {
                unit,
                better,
                base,
                head,
                tolerance: rule.tolerance,
                owner: ruling.owner,
                ..Change::of(&Key::parse(metric))
            };
            judged += usize::from(ruling.effect != VerdictEffect::Ignore && change.base.is_some());
            let differing = judge_value(change, rule, reference);
            findings.extend(
                differing.map(|(fact, reason)| Finding { reason, ..Finding::new(row, fact, ruling.effect) }),
            );
        }
    }
    findings.retain(|finding| finding.effect != VerdictEffect::Ignore);
    (judged, findings)
}

/// Returns whether both sides record a row's task, and the tasks differ.
pub fn has_task_changed(old: &ExactValues, new: &ExactValues, row: &str) -> bool {
    old.task(row).zip(new.task(row)).is_some_and(|(old, new)| old != new)
}

/// Judges one value. Returns what it shows and why, or `None` if it is unchanged.
fn judge_value(
    change: Change,
    rule: CountRule,
    reference: ReferenceSource<'_>,
) -> Option<(Fact, Option<String>)> {
    let (verdict, reason) = match (change.base, change.head, reference) {
        (_, None, _) => (FindingVerdict::Missing, Some("this metric no longer exists".to_string())),
        (None, _, ReferenceSource::Base) => (FindingVerdict::New, None),
        (None, _, ReferenceSource::Committed(command)) => {
            (FindingVerdict::Missing, Some(format!("this metric is not committed; `{command}` adds it")))
        }
        (Some(old), Some(new), _) if old == new => return None,
        // A reference is fixed, so the tolerance refers to it in both directions.
        (Some(old), Some(new), _) if !(CountRule { better: Better::Neither, ..rule }).matters(old, new) => {
            return Some((Fact::Change(change), None));
        }
        (Some(old), Some(new), ReferenceSource::Base) => (rule.direction(old, new), None),
        (_, _, ReferenceSource::Committed(command)) => (
            FindingVerdict::Changed,
            Some(format!("the committed count is out of date; `{command}` renews it")),
        ),
    };
    let change = Change { verdict, ..change };
    let fact = if reference == ReferenceSource::Base {
        Fact::Change(change)
    } else {
        Fact::Outdated(Drift::Count(change))
    };
    Some((fact, reason))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::path::Path;

    use super::*;

    fn values(rows: &[(&str, &[(&str, f64)])]) -> ExactValues {
        let row = |(name, metrics): &(&str, &[(&str, f64)])| {
            (name.to_string(), metrics.iter().map(|(name, value)| (name.to_string(), *value)).collect())
        };
        ExactValues::from(rows.iter().map(row).collect::<BTreeMap<_, _>>())
    }

    fn verdicts(reference: ReferenceSource<'_>, policy: &str) -> Vec<(String, FindingVerdict)> {
        let old = values(&[
            ("cost/a", &[("gone", 1.0), ("less", 4.0), ("more", 4.0), ("odd", 4.0), ("same", 4.0)]),
            ("cost/b", &[("same", 1.0)]),
        ]);
        let new = values(&[
            ("cost/a", &[("fresh", 1.0), ("less", 2.0), ("more", 5.0), ("odd", 5.0), ("same", 4.0)]),
            ("cost/c", &[("same", 1.0)]),
        ]);
        let known = |_: &str, metric: &str| {
            let better = if metric == "odd" { Better::Neither } else { Better::Lower };
            Some(UnitAndDirection { unit: "1".into(), better })
        };
        let policy = Policy::parse(Path::new("p"), policy).unwrap();
        let (judged, found) = judge_values(Tier::Exact, &old, &new, reference, known, &policy);
        // Ignored metrics are not counted as judged.
        let ignored = policy.rules.iter().filter(|rule| rule.effect == Some(VerdictEffect::Ignore)).count();
        assert_eq!(judged + ignored, 5);
        let name =
            |finding: &Finding| format!("{} {}", finding.row, finding.metric_name()).trim().to_string();
        found.iter().map(|finding| (name(finding), finding.verdict())).collect()
    }

    #[test]
    fn a_difference_from_committed_values_fails_but_is_no_regression() {
        use FindingVerdict::{Changed, Missing};
        let found = verdicts(ReferenceSource::Committed("cargo consensus-bench baseline exact"), "");
        let expected = [
            ("cost/b", Missing),
            ("cost/a gone", Missing),
            ("cost/a less", Changed),
            ("cost/a more", Changed),
            ("cost/a odd", Changed),
            ("cost/a fresh", Missing),
            ("cost/c", Missing),
        ];
        assert_eq!(found, expected.map(|(name, verdict)| (name.to_string(), verdict)));
    }

    #[test]
    fn against_the_base_only_worse_or_missing_values_fail() {
        use FindingVerdict::{Improved, Missing, New, Regressed};
        let found = verdicts(ReferenceSource::Base, "");
        let expected = [
            ("cost/b", Missing),
            ("cost/a gone", Missing),
            ("cost/a less", Improved),
            ("cost/a more", Regressed),
            ("cost/a odd", New),
            ("cost/a fresh", New),
            ("cost/c", New),
        ];
        assert_eq!(found, expected.map(|(name, verdict)| (name.to_string(), verdict)));
    }

    #[test]
    fn every_change_is_reported_and_the_tolerance_chooses_its_verdict() {
        let one = |before, now, tolerance: &str| {
            let side = |value| values(&[("cost/a", &[("m", value)])]);
            let policy = Policy::parse(Path::new("p"), &format!("[exact]\ntolerance = {tolerance}")).unwrap();
            let known = |_: &str, _: &str| Some(UnitAndDirection { unit: "1".into(), better: Better::Lower });
            let judge =
                judge_values(Tier::Exact, &side(before), &side(now), ReferenceSource::Base, known, &policy);
            judge.1.first().map(|finding| finding.verdict())
        };
        assert_eq!(one(1000.0, 1000.0, "0.01"), None);
        assert_eq!(one(1000.0, 1010.0, "0.01"), Some(FindingVerdict::Passed));
        assert_eq!(one(1000.0, 1010.001, "0.01"), Some(FindingVerdict::Regressed));
        assert_eq!(one(1000.0, 990.0, "0.01"), Some(FindingVerdict::Passed));
        assert_eq!(one(1000.0, 989.999, "0.01"), Some(FindingVerdict::Improved));
        assert_eq!(one(0.0, 0.001, "0.01"), Some(FindingVerdict::Regressed));
        assert_eq!(one(0.0, 0.0, "0.01"), None);
        // A product that is not exact in binary: 0.07 · 1.01.
        assert_eq!(one(0.07, 0.0707, "0.01"), Some(FindingVerdict::Passed));
        assert_eq!(one(3.0, 3.0 + 1.0 / 1024.0, "0.0"), Some(FindingVerdict::Regressed));
    }

    #[test]
    fn changes_from_and_to_zero_are_judged() {
        let side =
            |lost: f64, regained: f64| values(&[("faults/a", &[("lost", lost), ("regained", regained)])]);
        let known = |_: &str, _: &str| Some(UnitAndDirection { unit: "1".into(), better: Better::Lower });
        let policy = Policy::shipped().unwrap();
        let (_, found) = judge_values(
            Tier::Exact,
            &side(0.0, 3.0),
            &side(2.0, 0.0),
            ReferenceSource::Base,
            known,
            &policy,
        );
        let verdicts: Vec<_> =
            found.iter().map(|finding| (finding.metric_name(), finding.verdict())).collect();
        assert_eq!(verdicts, [("lost", FindingVerdict::Regressed), ("regained", FindingVerdict::Improved)]);
    }

    #[test]
    fn only_ignored_changes_are_not_reported() {
        let policy = "[exact]\ntolerance = 0.25\n[[rule]]\nmetric = \"less\"\neffect = \"ignore\"";
        let reported = verdicts(ReferenceSource::Base, policy);
        assert!(reported.contains(&("cost/a more".into(), FindingVerdict::Passed)), "{reported:?}");
        assert!(reported.iter().all(|(name, _)| name != "cost/a less"), "{reported:?}");
    }
}
