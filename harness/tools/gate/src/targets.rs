//! Tier 3: thresholds on real runs. A metric's confidence interval decides whether its threshold is met, missed or
//! inconclusive.

use std::collections::BTreeSet;
use std::time::Instant;

use consensus_bench_data::exact_values::row_of;
use consensus_bench_data::metric::Key;
use consensus_bench_data::results::{Better, Metric, Outcome, ScenarioResult, reason_not_to_compare};
use consensus_bench_data::threshold::{ThresholdOutcome, kept};
use consensus_bench_load::progress::Progress;
use consensus_bench_owned::Temporary;
use consensus_bench_run::admission::jobs_of;
use consensus_bench_run::job::Limits;

use crate::counting::runnable_scenarios;
use crate::error::GateError;
use crate::sides::io_error;
use crate::tiers::{Gate, status_after_skipping};
use consensus_bench_compare::policy::Policy;
use consensus_bench_compare::verdict::{
    Change, Fact, Finding, FindingVerdict, Omission, Tier, TierReport, VerdictEffect,
};

impl Gate<'_> {
    pub(crate) fn targets(&mut self, progress: &impl Fn(&str)) -> Result<TierReport, GateError> {
        let policy = &self.options.policy;
        let nothing = |omission, reason: String| Ok(TierReport::new(Tier::Targets).omitted(omission, reason));
        let scenarios = policy.scenarios_named(&policy.targets.scenarios)?;
        if scenarios.is_empty() {
            return nothing(
                Omission::TurnedOff,
                "the policy names no scenario: `[targets]` has an empty `scenarios`".into(),
            );
        }
        let named = &policy.targets.protocols;
        let protocols: Vec<String> = named.iter().filter(|name| self.is_reached(name)).cloned().collect();
        if protocols.is_empty() && !named.is_empty() {
            let how = if self.reached.is_some() { "is reached by the change" } else { "was selected" };
            return nothing(Omission::Unreached, format!("none of {} {how}", named.join(", ")));
        }
        let suite =
            self.suite.select(self.reached.as_ref().filter(|_| named.is_empty()).unwrap_or(&protocols))?;
        let (scenarios, mut notes) = runnable_scenarios(&suite, scenarios);
        let mut jobs = jobs_of(&suite, &scenarios, Limits::default())?;
        // As in `run`, a protocol that can't run a scenario has no row, unless the policy asks for it by name.
        jobs.retain(|job| {
            let refusal = job.refusal().filter(|_| named.is_empty());
            notes.extend(refusal.iter().map(|why| format!("{}: not run: {why}", job.id())));
            refusal.is_none()
        });
        if jobs.is_empty() && !notes.is_empty() {
            return nothing(Omission::Unsupported, notes.join("; "));
        }
        if !jobs.iter().any(|job| policy.has_target(&job.id())) {
            return nothing(
                Omission::TurnedOff,
                "no rule of the policy sets a target for the scenarios that run".into(),
            );
        }
        let folder = Temporary::folder().map_err(|source| io_error("folder for logs", source))?;
        let mut results = Vec::new();
        let mut left_out = Vec::new();
        let limit = self.time.deadline_for(Tier::Targets);
        for job in jobs {
            if Instant::now() > limit {
                notes.push(format!(
                    "{}: the time budget ran out before it started (`minutes` in [budget] of the policy)",
                    job.id()
                ));
                left_out.push(job.id());
                continue;
            }
            progress(&format!("targets/{}", job.id()));
            results.push(job.run_sleeping(folder.path(), &Progress::default()));
        }
        let whole = notes.is_empty() && results.iter().all(|result| reason_not_to_compare(result).is_none());
        if whole && self.options.protocols.is_empty() && self.reached.is_none() {
            let of_result = |result: &ScenarioResult| {
                let row = row_of(result);
                result.metrics.iter().map(|metric| (row.clone(), metric.key.to_string())).collect::<Vec<_>>()
            };
            let names: Vec<(String, String)> = results.iter().flat_map(of_result).collect();
            self.check_names(
                Tier::Targets,
                names.iter().map(|(row, metric)| (row.as_str(), metric.as_str())),
            )?;
        }
        let (judged, findings) = judge_targets(&results, policy);
        Ok(TierReport {
            status: status_after_skipping(Tier::Targets, &left_out, policy),
            judged,
            findings,
            notes,
            ..TierReport::new(Tier::Targets)
        })
    }
}

/// Judges the results of real runs. Returns the number of metrics with a threshold, and their findings. Such a metric
/// is reported as missing if a row lacks it while other rows have it, and so is a run that failed.
pub(crate) fn judge_targets(rows: &[ScenarioResult], policy: &Policy) -> (usize, Vec<Finding>) {
    let keys: BTreeSet<_> =
        rows.iter().flat_map(|result| &result.metrics).map(|metric| &metric.key).collect();
    let mut findings = Vec::new();
    for result in rows {
        let row = row_of(result);
        if let Some(reason) = reason_not_to_compare(result) {
            findings.push(unmeasured_row_finding(&row, result, reason, policy));
            continue;
        }
        findings.extend(keys.iter().filter_map(|key| match result.metric(key) {
            Some(metric) => judge(&row, metric, result, policy),
            None => missing_metric_finding(&row, key, policy),
        }));
    }
    (findings.len(), findings)
}

fn unmeasured_row_finding(row: &str, result: &ScenarioResult, reason: String, policy: &Policy) -> Finding {
    let effect = policy.ruling(Tier::Targets, row, "").effect;
    let (fact, effect) = match result.outcome {
        Outcome::Unsafe => (Fact::Violation(None), policy.safety.effect),
        Outcome::Failed { .. } => (Fact::Failure, effect),
        Outcome::Interrupted | Outcome::Completed => (Fact::Omitted(Omission::Error), effect),
    };
    Finding::new(row, fact, effect).because(reason)
}

fn missing_metric_finding(row: &str, key: &Key, policy: &Policy) -> Option<Finding> {
    let ruling = policy.ruling(Tier::Targets, row, key.name());
    if ruling.effect == VerdictEffect::Ignore || !ruling.is_target() {
        return None;
    }
    let change = Change { owner: ruling.owner, verdict: FindingVerdict::Missing, ..Change::of(key) };
    Some(Finding::new(row, Fact::Change(change), ruling.effect).because("this metric was not measured"))
}

/// Judges a metric against its threshold. Returns `None` if it has no threshold.
fn judge(row: &str, metric: &Metric, result: &ScenarioResult, policy: &Policy) -> Option<Finding> {
    let ruling = policy.ruling(Tier::Targets, row, metric.key.name());
    if ruling.effect == VerdictEffect::Ignore || !ruling.is_target() {
        return None;
    }
    let most = ruling.at_most.unwrap_or(f64::INFINITY);
    let least = ruling.at_least.unwrap_or(f64::NEG_INFINITY);
    let verdict = match kept(result, metric, least, most) {
        ThresholdOutcome::Yes => FindingVerdict::Passed,
        ThresholdOutcome::No => FindingVerdict::Regressed,
        ThresholdOutcome::Unknown => FindingVerdict::Inconclusive,
    };
    let reported = |value: f64| metric.key.quantity().text(value, &metric.unit);
    let target = match (ruling.at_most, ruling.at_least) {
        (Some(most), Some(least)) => format!("target: {} to {}", reported(least), reported(most)),
        (Some(most), None) => format!("target: at most {}", reported(most)),
        (None, least) => format!("target: at least {}", reported(least.unwrap_or_default())),
    };
    let disturbed = result.disturbed.join("; ");
    let disturbed = if disturbed.is_empty() { disturbed } else { format!("; disturbed: {disturbed}") };
    let change = Change {
        unit: metric.unit.clone(),
        better: if ruling.at_most.is_some() { Better::Lower } else { Better::Higher },
        verdict,
        // There is no base value. The threshold is stated in the reason.
        head: Some(metric.value),
        owner: ruling.owner,
        ..Change::of(&metric.key)
    };
    Some(Finding::new(row, Fact::Change(change), ruling.effect).because(format!("{target}{disturbed}")))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use consensus_bench_data::files;
    use consensus_bench_data::results::Class;

    use super::*;

    const TARGET: &str = "[[rule]]\ntier = \"targets\"\nmetric = \"response_ns_p99\"\nat_most = 100.0\n";

    /// Returns a row with two metrics, one of which has a threshold.
    fn result(protocol: &str, value: f64, lower: f64, upper: f64) -> ScenarioResult {
        let run = files::sample_run();
        let mut result = run.results[0].clone();
        result.protocol = protocol.into();
        result.outcome = Outcome::Completed;
        result.disturbed = Vec::new();
        result.metrics.truncate(2);
        for (metric, name) in result.metrics.iter_mut().zip(["response_ns_p99", "other_ns"]) {
            metric.key = Key::parse(name);
            metric.class = Class::Wall;
            metric.unit = "ns".into();
            metric.value = value;
            metric.lower = Some(lower);
            metric.upper = Some(upper);
        }
        result
    }

    fn verdicts(rows: &[ScenarioResult], policy: &str) -> Vec<(String, FindingVerdict, VerdictEffect)> {
        let policy = Policy::parse(Path::new("p"), policy).unwrap();
        let reported = |finding: &Finding| {
            (format!("{} {}", finding.row, finding.metric_name()), finding.verdict(), finding.effect)
        };
        judge_targets(rows, &policy).1.iter().map(reported).collect()
    }

    #[test]
    fn the_whole_interval_decides() {
        let one = |lower, upper| verdicts(&[result("a", 99.0, lower, upper)], TARGET)[0].1;
        assert_eq!(one(90.0, 100.0), FindingVerdict::Passed);
        assert_eq!(one(90.0, 101.0), FindingVerdict::Inconclusive);
        assert_eq!(one(100.5, 101.0), FindingVerdict::Regressed);
        let disturbed = ScenarioResult { disturbed: vec!["busy".into()], ..result("a", 500.0, 400.0, 600.0) };
        let policy = Policy::parse(Path::new("p"), TARGET).unwrap();
        let (_, found) = judge_targets(&[disturbed], &policy);
        assert_eq!(found[0].verdict(), FindingVerdict::Inconclusive);
        assert_eq!(found[0].reason.as_deref(), Some("target: at most 100 ns; disturbed: busy"));
        assert_eq!(
            (found[0].change().unwrap().base, found[0].change().unwrap().head),
            (None, Some(500.0)),
            "a target is not a value of the base"
        );
    }

    #[test]
    fn violation_blocks_even_if_thresholds_only_warn() {
        let broken = ScenarioResult { outcome: Outcome::Unsafe, ..result("a", 50.0, 40.0, 60.0) };
        let found = verdicts(&[broken], &format!("[targets]\neffect = \"warn\"\n{TARGET}"));
        assert_eq!(found.len(), 1);
        assert_eq!((found[0].1, found[0].2), (FindingVerdict::Unsafe, VerdictEffect::Block));
    }

    #[test]
    fn a_run_that_failed_and_a_metric_that_is_gone_are_missing() {
        let failed = Outcome::Failed { reason: "no leader".into() };
        let failed = ScenarioResult { outcome: failed, ..result("a", 50.0, 40.0, 60.0) };
        let mut without = result("b", 50.0, 40.0, 60.0);
        without.metrics.remove(0);
        let whole = result("c", 50.0, 40.0, 60.0);
        let found = verdicts(&[failed, without, whole], TARGET);
        let found: Vec<_> = found.iter().map(|(name, verdict, _)| (name.as_str(), *verdict)).collect();
        use FindingVerdict::{Missing, Passed};
        let scenario = &result("a", 1.0, 1.0, 1.0).scenario.name;
        let expected = [("a ", Missing), ("b response_ns_p99", Missing), ("c response_ns_p99", Passed)];
        let expected = expected.map(|(name, verdict)| (format!("{scenario}/{name}"), verdict));
        assert_eq!(found, expected.each_ref().map(|(name, verdict)| (name.as_str(), *verdict)));
    }
}
