//! The outcome of a comparison with stored results: its findings, the same in the form of its JSON, and its report.

use std::collections::BTreeMap;

use crate::findings::Findings;
use crate::policy::Policy;
use crate::rows::{JudgedComparison, RanMetric, RanRow, RelativeChange, Verdict, rows_not_compared};
use crate::verdict::{Finding, FindingVerdict, Objection, Report, Scope, Tier, VerdictEffect};
use crate::view::{Value, full_text, screen, verdict_of};
use consensus_bench_data::results::Class;
use consensus_bench_process::exit::EXIT_BASELINE;

/// The outcome of a comparison with stored results.
#[derive(Clone, Debug)]
pub struct Outcome {
    /// The stored numbers with the verdicts, as JSON has them.
    pub judged: JudgedComparison,
    pub(crate) findings: Findings,
    /// The stored rows that could not be given to the comparison, each with the reason.
    pub(crate) not_judged: Vec<(String, String)>,
    /// The name that findings give each stored row.
    pub(crate) row_names: BTreeMap<String, String>,
    pub(crate) notes: Vec<String>,
    /// Whether the base lacks something that it should have.
    pub(crate) is_incomplete: bool,
    /// The cause and the remedy, if the disk had no room for a program.
    pub(crate) no_room: Option<String>,
    /// Whether the head's program may be older than its sources.
    pub(crate) may_miss_change: bool,
    /// The stored rows of the head that have served nothing, which is worse however its program performs now.
    pub(crate) idle_rows: Vec<String>,
}

impl Outcome {
    /// Creates the outcome of stored rows without any findings.
    pub(crate) fn new(judged: JudgedComparison) -> Outcome {
        let rows = judged.comparison.rows.iter();
        let idle = rows.filter(|row| row.metrics.iter().any(|metric| metric.verdict == Verdict::Worse));
        Outcome {
            idle_rows: idle.map(|row| row.name.clone()).collect(),
            judged,
            findings: Findings::default(),
            not_judged: Vec::new(),
            row_names: BTreeMap::new(),
            notes: Vec::new(),
            is_incomplete: false,
            no_room: None,
            may_miss_change: false,
        }
    }

    /// Returns the report.
    pub fn report(&self, policy: &Policy) -> Report {
        let comparison = &self.judged.comparison;
        let not_judged: Vec<_> = self
            .not_judged
            .iter()
            .map(|(name, reason)| (self.row_name(name).into(), reason.clone()))
            .collect();
        let mut report = self.findings.report(
            Scope::Stored,
            [&comparison.a, &comparison.b].map(String::clone),
            &not_judged,
            policy,
        );
        report.notes.clone_from(&self.notes);
        let idle = |name: &String| (Objection::Loss, format!("{} served no requests", self.row_name(name)));
        report.obstacles.extend(self.idle_rows.first().map(idle).into_iter().chain(self.lack_of_verdict()));
        report.with_own_commands()
    }

    /// Returns the text of the outcome's report. With `is_whole`, it has every value and every stored number.
    pub fn text(&self, report: &Report, is_whole: bool) -> String {
        if is_whole {
            format!("{}\n\n{}", full_text(report), self.judged.shown(true))
        } else {
            screen(report)
        }
    }

    fn row_name<'a>(&'a self, stored_name: &'a str) -> &'a str {
        self.row_names.get(stored_name).map_or(stored_name, String::as_str)
    }

    /// Returns the objection if a regression could have been missed. A damaged baseline never passes.
    fn lack_of_verdict(&self) -> Option<(Objection, String)> {
        if let Some(reason) = &self.no_room {
            return Some((Objection::NoRoom, reason.clone()));
        }
        let JudgedComparison { comparison, side_by_side } = &self.judged;
        let open = rows_not_compared(&self.judged);
        let stored = comparison.rows.iter().flat_map(|row| &row.metrics).map(|metric| metric.verdict);
        let mut verdicts =
            stored.chain(side_by_side.iter().flat_map(|row| &row.metrics).map(|metric| metric.verdict));
        // A timing that is too noisy fails nothing, even if it is the only one.
        let has_verdict = verdicts.any(|verdict| verdict != Verdict::Unknown)
            || open.is_empty() && self.findings.iter().any(|finding| finding.shift.is_some());
        let is_damaged = self.is_incomplete
            || side_by_side.iter().any(|row| row.lost_program)
            || self.findings.failures.iter().any(|(_, error)| error.exit_code() == EXIT_BASELINE);
        let others = if open.len() > 1 { format!(" and {} more", open.len() - 1) } else { String::new() };
        Some(match open.first() {
            _ if is_damaged => {
                (Objection::NoBaseline, format!("`{}` is incomplete or unusable", comparison.a))
            }
            _ if !has_verdict && comparison.rows.is_empty() => {
                (Objection::NoBaseline, "nothing could be compared".into())
            }
            _ if !has_verdict => (Objection::Gap, "nothing could be judged".into()),
            Some(name) => (Objection::Gap, format!("{}{others} could not be compared", self.row_name(name))),
            None if self.may_miss_change => {
                (Objection::Gap, "the head's program may be older than its sources".into())
            }
            None => return None,
        })
    }

    /// Adds the findings on the stored counts of the row with this name.
    pub(crate) fn add_counts(&mut self, name: &str, found: Findings) {
        self.set_verdicts_of_counts(name, &found);
        self.findings.include(found);
    }

    fn set_verdicts_of_counts(&mut self, name: &str, found: &Findings) {
        let verdicts: BTreeMap<&str, Verdict> =
            found.counts.findings.iter().map(|one| (one.metric_name(), verdict_of(one))).collect();
        let rows = self.judged.comparison.rows.iter_mut().filter(|row| row.name == name);
        for metric in rows.flat_map(|row| &mut row.metrics).filter(|metric| metric.class == Class::Exact) {
            metric.verdict = match verdicts.get(metric.name.as_str()).or(verdicts.get("")) {
                Some(Verdict::Unknown) => Verdict::Differs,
                verdict => verdict.copied().unwrap_or(Verdict::Same),
            };
        }
    }

    /// Adds the findings of a pairing, which may have judged the stored row with this name.
    pub(crate) fn add(&mut self, stored_name: Option<&str>, found: Findings) {
        let mut rows: Vec<RanRow> = Vec::new();
        for finding in found.iter().chain(&found.busy) {
            let name = stored_name.map_or_else(
                || format!("{} {}", finding.row.benchmark(), finding.row.without_benchmark()),
                String::from,
            );
            let place = rows.iter().position(|row| row.name == name).unwrap_or_else(|| {
                rows.push(RanRow { name, metrics: Vec::new(), why_not: None, lost_program: false });
                rows.len() - 1
            });
            // A workload that is new, or that fails on both sides, hides no regression.
            let may_hide = stored_name.is_some()
                || finding.verdict == FindingVerdict::Missing && finding.effect == VerdictEffect::Block
                || found.failures.iter().any(|(row, _)| finding.row == *row);
            match finding.metric.is_none() || finding.verdict == FindingVerdict::Missing {
                true if may_hide => rows[place].why_not = finding.details(),
                true => {}
                false => rows[place].metrics.push(ran_metric(finding)),
            }
        }
        rows.retain(|row| !row.metrics.is_empty() || row.why_not.is_some());
        match stored_name {
            Some(name) if rows.is_empty() && (found.lacks_workloads || !found.unsupported.is_empty()) => {
                self.add_not_run(not_run(name, "one of the programs has no such workload".into(), false));
            }
            Some(name) if rows.is_empty() && !found.timings.notes.is_empty() => {
                self.judged.enter(not_run(name, found.timings.notes.join("; "), false));
            }
            Some(name) if rows.is_empty() && found.counts.findings.is_empty() => {
                self.judged.comparison.rows.retain(|row| row.name != name);
                self.notes.push(format!("The policy ignores {name}."));
            }
            // The programs are the same and the policy ignores the timings, so the stored counts alone decide.
            Some(name) if rows.is_empty() => {
                for row in self.judged.comparison.rows.iter_mut().filter(|row| row.name == name) {
                    row.metrics.retain(|metric| metric.class == Class::Exact);
                }
            }
            Some(name) if !found.counts.findings.is_empty() => self.set_verdicts_of_counts(name, &found),
            _ => {}
        }
        rows.into_iter().for_each(|row| self.judged.enter(row));
        self.findings.include(found);
    }

    /// Reports those of the named rows that their protocols lack as not compared.
    pub fn require_rows(&mut self, names: &[String]) {
        for name in names {
            if self.findings.unsupported.contains(name) {
                self.add_not_run(not_run(name, "the protocol has no such benchmark".into(), false));
            }
        }
    }

    /// Adds a row that could not be run.
    pub(crate) fn add_not_run(&mut self, row: RanRow) {
        self.not_judged.extend(row.why_not.clone().map(|reason| (row.name.clone(), reason)));
        self.judged.enter(row);
    }
}

/// Returns a row without verdicts.
pub(crate) fn not_run(name: &str, reason: String, lost_program: bool) -> RanRow {
    RanRow { name: name.into(), metrics: Vec::new(), why_not: Some(reason), lost_program }
}

fn ran_metric(finding: &Finding) -> RanMetric {
    let change = Value { tier: Tier::Paired, finding }.change().unwrap_or_default();
    let [lower, upper] = finding.shift.map_or([change; 2], |shift| [shift.lower, shift.upper]);
    RanMetric {
        name: finding.metric_name().into(),
        ratio: 1.0 + change,
        change: RelativeChange { lower, upper },
        pairs: finding.shift.map_or(0, |shift| shift.pairs),
        verdict: verdict_of(finding),
    }
}

#[cfg(test)]
mod tests {
    use crate::rows::compare_rows;
    use crate::verdict::Demands;
    use FindingVerdict::{Inconclusive, Missing, Passed, Regressed, Unsafe};
    use VerdictEffect::{Block, Warn};
    use consensus_bench_data::metric::Key;
    use consensus_bench_store::NamedRuns;

    use super::*;

    /// Returns the exit codes without and with `--fail-on-regression`, for one finding beside one that has passed.
    fn codes(metric: &str, verdict: FindingVerdict, effect: VerdictEffect) -> [u8; 2] {
        let none = NamedRuns { name: String::new(), runs: Vec::new() };
        let judged = JudgedComparison { comparison: compare_rows(&none, &none), side_by_side: Vec::new() };
        let mut outcome = Outcome::new(judged);
        let mut found = Findings::default();
        for (metric, verdict) in [("p50", Passed), (metric, verdict)] {
            let reason = Some("why".into());
            found.timings.findings.push(Finding {
                metric: (!metric.is_empty()).then(|| Key::parse(metric)),
                verdict,
                reason,
                ..Finding::about("load/a", effect)
            });
        }
        outcome.add(Some("load a"), found);
        let report = outcome.report(&Policy::shipped().unwrap());
        [false, true].map(|fails_on_regression| {
            Report { demands: Demands { fails_on_regression, is_strict: false }, ..report.clone() }
                .exit_code()
        })
    }

    #[test]
    fn exit_codes_follow_the_verdicts_and_their_effects() {
        assert_eq!(codes("cpu", Regressed, Block), [0, 3]);
        assert_eq!(codes("cpu", Regressed, Warn), [0, 0]);
        assert_eq!(codes("cpu", Inconclusive, Block), [0, 0]);
        assert_eq!(codes("", Inconclusive, Warn), [0, 5]);
        assert_eq!(codes("", Missing, Block), [1, 1]);
        assert_eq!(codes("", Unsafe, Block), [6, 6]);
    }
}
