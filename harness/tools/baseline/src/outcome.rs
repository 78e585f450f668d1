//! The outcome of a comparison with stored results: its findings, the same in the released form, and its exit code.

use std::collections::BTreeMap;

use consensus_bench_compare::answer::Answer;
use consensus_bench_compare::value::{Value, verdict_of};
use consensus_bench_compare::{JudgedComparison, RanMetric, RanRow, RelativeChange, Verdict};
use consensus_bench_data::results::Class;
use consensus_bench_judge::Findings;
use consensus_bench_judge::report::{Finding, FindingVerdict, VerdictEffect};
use consensus_bench_paired::ComparisonError;
use consensus_bench_process::exit::{EXIT_BASELINE, EXIT_OK, EXIT_REGRESSION, EXIT_TOOL, EXIT_UNSAFE};

/// The outcome of a comparison with stored results.
#[derive(Clone, Debug)]
pub struct Outcome {
    /// The findings, ready to be shown.
    pub answer: Answer,
    /// The stored numbers with the verdicts, as JSON has them.
    pub judged: JudgedComparison,
    /// Whether the base lacks something that it should have.
    pub(crate) is_incomplete: bool,
    /// Whether the head's program may be older than its sources.
    pub(crate) may_miss_change: bool,
    /// Whether a stored row of the head has served nothing, which is worse however its program performs now.
    pub(crate) has_idle_head: bool,
}

impl Outcome {
    /// Returns the exit code of the verdicts, except that a failure, a violation or a damaged baseline never passes.
    pub fn exit_code(&self, fail_on_regression: bool) -> u8 {
        let findings = &self.answer.findings;
        let has_failed = |one: &Finding| one.metric.is_empty() && !findings.unsupported.contains(&one.row);
        let is_damaged = self.is_incomplete
            || self.judged.side_by_side.iter().any(|row| row.lost_program)
            || findings.failures.iter().any(|(_, error)| error.exit_code() == EXIT_BASELINE);
        match self.judged.exit_code(fail_on_regression) {
            _ if self.blocking(FindingVerdict::Unsafe).next().is_some() => EXIT_UNSAFE,
            _ if self.blocking(FindingVerdict::Missing).any(has_failed) => EXIT_TOOL,
            _ if fail_on_regression && self.has_regressed() => EXIT_REGRESSION,
            _ if findings.failures.iter().any(|(_, error)| matches!(error, ComparisonError::NoRoom(_))) => {
                EXIT_TOOL
            }
            _ if is_damaged || fail_on_regression && self.may_miss_change => EXIT_BASELINE,
            // The policy only warns of these regressions.
            EXIT_REGRESSION => self.judged.not_compared().map_or(EXIT_OK, |_| EXIT_BASELINE),
            // A timing that is too noisy fails nothing, even if it is the only one.
            EXIT_BASELINE
                if findings.iter().any(|one| one.shift.is_some()) && self.judged.not_compared().is_none() =>
            {
                EXIT_OK
            }
            code => code,
        }
    }

    /// Returns whether there is a regression that the policy blocks.
    pub fn has_regressed(&self) -> bool {
        self.has_idle_head || self.blocking(FindingVerdict::Regressed).next().is_some()
    }

    fn blocking(&self, verdict: FindingVerdict) -> impl Iterator<Item = &Finding> {
        self.answer
            .findings
            .iter()
            .filter(move |one| one.verdict == verdict && one.effect == VerdictEffect::Block)
    }

    /// Returns the text of the screen. With `all`, the text has every change and every stored number.
    pub fn screen(&self, all: bool) -> String {
        if all {
            format!("{}\n\n{}", self.answer.full_text(), self.judged.shown(true))
        } else {
            self.answer.screen()
        }
    }

    /// Adds the findings on the stored counts of the row with this name.
    pub(crate) fn add_counts(&mut self, name: &str, found: Findings) {
        self.set_verdicts_of_counts(name, &found);
        self.answer.findings.include(found);
    }

    fn set_verdicts_of_counts(&mut self, name: &str, found: &Findings) {
        let verdicts: BTreeMap<&str, Verdict> =
            found.counts.findings.iter().map(|one| (one.metric.as_str(), verdict_of(one))).collect();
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
            let name = stored_name.map_or_else(|| finding.row.replacen('/', " ", 1), String::from);
            let place = rows.iter().position(|row| row.name == name).unwrap_or_else(|| {
                rows.push(RanRow { name, metrics: Vec::new(), why_not: None, lost_program: false });
                rows.len() - 1
            });
            // A workload that is new, or that fails on both sides, hides no regression.
            let may_hide = stored_name.is_some()
                || finding.verdict == FindingVerdict::Missing && finding.effect == VerdictEffect::Block
                || found.failures.iter().any(|(row, error)| *row == finding.row && !error.is_unsupported());
            match finding.metric.is_empty() || finding.verdict == FindingVerdict::Missing {
                true if may_hide => rows[place].why_not.clone_from(&finding.reason),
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
                self.answer.notes.push(format!("The policy ignores {name}."));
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
        self.answer.findings.include(found);
    }

    /// Reports those of the named rows that their protocols lack as not compared.
    pub fn require_rows(&mut self, names: &[String]) {
        for name in names {
            if self.answer.findings.unsupported.contains(name) {
                self.add_not_run(not_run(name, "the protocol has no such benchmark".into(), false));
            }
        }
    }

    /// Adds a row that could not be run.
    pub(crate) fn add_not_run(&mut self, row: RanRow) {
        self.answer.not_judged.extend(row.why_not.clone().map(|reason| (row.name.clone(), reason)));
        self.judged.enter(row);
    }
}

/// Returns a row without verdicts.
pub(crate) fn not_run(name: &str, reason: String, lost_program: bool) -> RanRow {
    RanRow { name: name.into(), metrics: Vec::new(), why_not: Some(reason), lost_program }
}

fn ran_metric(finding: &Finding) -> RanMetric {
    let change = Value { finding, is_count: false, causes: &[] }.change().unwrap_or_default();
    let [lower, upper] = finding.shift.map_or([change; 2], |shift| [shift.lower, shift.upper]);
    RanMetric {
        name: finding.metric.clone(),
        ratio: 1.0 + change,
        change: RelativeChange { lower, upper },
        pairs: finding.shift.map_or(0, |shift| shift.pairs),
        verdict: verdict_of(finding),
    }
}

#[cfg(test)]
mod tests {
    use FindingVerdict::{Inconclusive, Missing, Passed, Regressed, Unsafe};
    use VerdictEffect::{Block, Warn};
    use consensus_bench_compare::compare_rows;
    use consensus_bench_store::NamedRuns;

    use super::*;

    /// Returns the exit codes without and with `--fail-on-regression`, for one finding beside one that has passed.
    fn codes(metric: &str, verdict: FindingVerdict, effect: VerdictEffect) -> [u8; 2] {
        let none = NamedRuns { name: String::new(), runs: Vec::new() };
        let judged = JudgedComparison { comparison: compare_rows(&none, &none), side_by_side: Vec::new() };
        let mut outcome = Outcome {
            answer: Answer::default(),
            judged,
            is_incomplete: false,
            may_miss_change: false,
            has_idle_head: false,
        };
        let mut found = Findings::default();
        for (metric, verdict) in [("p50", Passed), (metric, verdict)] {
            let reason = Some("why".into());
            found.timings.findings.push(Finding {
                metric: metric.into(),
                verdict,
                reason,
                ..Finding::about("load/a", effect)
            });
        }
        outcome.add(Some("load a"), found);
        [false, true].map(|fails| outcome.exit_code(fails))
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
