//! The findings that rules produce.

use std::collections::BTreeMap;

use super::facts::Facts;
use consensus_bench_data::metric::Key;
use consensus_bench_data::results::{
    Bottleneck, Cell, Change, Confidence, Effect, Evidence, Resource, Severity,
};

/// A problem that a rule found in one set of facts.
#[derive(Clone, Debug, PartialEq)]
pub struct Finding {
    /// The name of the rule, which has a page of explanation.
    pub rule: &'static str,
    /// The cell in which the problem was found; see [`Facts::cell`].
    pub cell: Option<Cell>,
    /// The resource that was scarce.
    pub resource: Resource,
    /// The importance of the problem.
    pub severity: Severity,
    /// The share (0 to 1) of the throughput, response time or cost that the problem accounts for. A fix can gain at
    /// most this much.
    pub impact: f64,
    /// The rule's confidence in the cause.
    pub confidence: Confidence,
    /// A sentence with the observation and its meaning.
    pub reason: String,
    /// The numbers that support the reason. The number with a threshold comes first.
    pub evidence: Vec<Evidence>,
    /// The recommended change. It is `None` for a symptom, whose cause another rule has to find.
    pub change: Option<Change>,
    /// Other settings that have to change together with the recommended one.
    pub with: BTreeMap<String, f64>,
    /// The expected effect of the change, if simple arithmetic predicts it.
    pub expected: Option<Effect>,
}

impl Finding {
    /// Creates a finding without a change, which is a symptom. Rules add details with the builder methods.
    pub fn new(rule: &'static str, resource: Resource, severity: Severity, reason: String) -> Self {
        Finding {
            rule,
            cell: None,
            resource,
            severity,
            impact: 0.0,
            confidence: Confidence::Medium,
            reason,
            evidence: Vec::new(),
            change: None,
            with: BTreeMap::new(),
            expected: None,
        }
    }

    /// Sets the impact, clamped to a share from 0 to 1.
    pub(crate) fn impact(self, share: f64) -> Self {
        Finding { impact: if share.is_finite() { share.clamp(0.0, 1.0) } else { 0.0 }, ..self }
    }

    /// Sets the confidence.
    pub(crate) fn confidence(self, confidence: Confidence) -> Self {
        Finding { confidence, ..self }
    }

    /// Sets the recommended change.
    pub fn change(self, change: Change) -> Self {
        Finding { change: Some(change), ..self }
    }

    /// Sets the expected effect.
    pub(crate) fn expected(self, expected: Option<Effect>) -> Self {
        Finding { expected, ..self }
    }

    /// Adds a value from `facts` as evidence, with the threshold that it was compared with.
    pub fn seen(mut self, facts: &Facts, what: &str, value: f64, threshold: Option<f64>, unit: &str) -> Self {
        let source = facts.source.clone();
        self.evidence.push(Evidence { what: what.into(), value, threshold, unit: unit.into(), source });
        self
    }

    /// Adds functions from a profile as evidence.
    pub(crate) fn functions(mut self, functions: &[Evidence]) -> Self {
        self.evidence.extend_from_slice(functions);
        self
    }

    /// Adds a setting as evidence.
    pub fn set(mut self, name: &str, value: f64) -> Self {
        let unit = name.rsplit('_').next().unwrap_or_default().into();
        let source = "settings".into();
        self.evidence.push(Evidence { what: name.into(), value, threshold: None, unit, source });
        self
    }

    /// Converts the finding to the form that results store.
    pub fn bottleneck(&self) -> Bottleneck {
        let first = self.evidence.first();
        Bottleneck {
            resource: self.resource,
            severity: self.severity,
            value: first.map_or(f64::NAN, |seen| seen.value),
            threshold: first.and_then(|seen| seen.threshold).unwrap_or_default(),
            unit: first.map_or_else(String::new, |seen| seen.unit.clone()),
            evidence: self.reason.clone(),
            rule: self.rule.into(),
            impact: Some(self.impact),
        }
    }
}

/// Returns an effect whose ratio was calculated from measurements, or `None` unless both ends are positive and finite.
pub fn by_arithmetic(key: &Key, lower: f64, upper: f64, basis: &str) -> Option<Effect> {
    let (lower, upper) = (lower.min(upper), lower.max(upper));
    // The midpoint of two ratios is their geometric mean.
    let ratio = (lower * upper).sqrt();
    let is_one = [lower, upper, ratio].iter().all(|number| number.is_finite() && *number > 0.0);
    is_one.then(|| Effect { metric: key.to_string(), ratio, lower, upper, basis: basis.into() })
}

/// Returns the best possible effect of a change. Only a trial can show how much of it is achieved.
pub(crate) fn best_case_effect(key: &Key, ratio: f64, condition: &str) -> Option<Effect> {
    by_arithmetic(key, ratio, ratio, &format!("the best case, in which {condition}"))
}

/// Formats a time given in nanoseconds for display.
pub fn format_duration(ns: f64) -> String {
    match ns {
        ns if ns >= 1e9 => format!("{:.2} s", ns / 1e9),
        ns if ns >= 1e6 => format!("{:.2} ms", ns / 1e6),
        ns => format!("{:.1} µs", ns / 1e3),
    }
}
