//! The parts of the gate's JSON report that the studies read, and the rule for when a change is caught.

use std::path::Path;
use std::{fmt, fs};

use anyhow::{Context, Result};
use serde::Deserialize;

use crate::change::{Change, Kind};

/// The metrics in which a loss of liveness shows.
const WAITS: [&str; 2] = ["wait_ns_mean", "unavailability_ns"];

/// A report of the gate.
#[derive(Deserialize)]
pub struct Report {
    pub verdict: String,
    tiers: Vec<Tier>,
}

#[derive(Deserialize)]
struct Tier {
    tier: String,
    findings: Vec<Finding>,
}

/// The verdict on one metric of one row.
#[derive(Deserialize)]
pub struct Finding {
    row: String,
    metric: String,
    verdict: String,
    effect: String,
    base: Option<f64>,
    head: Option<f64>,
    shift: Option<Shift>,
    reason: Option<String>,
}

#[derive(Deserialize)]
struct Shift {
    relative: f64,
}

impl Report {
    pub fn read(path: &Path) -> Result<Report> {
        serde_json::from_slice(&fs::read(path)?).with_context(|| path.display().to_string())
    }

    /// Returns whether the gate lets the change through.
    pub fn passes(&self) -> bool {
        matches!(self.verdict.as_str(), "pass" | "inconclusive")
    }

    /// Returns whether the change is blocked by its own effect.
    pub fn catches(&self, change: &Change) -> bool {
        self.largest(|finding| finding.catches(change)).is_some()
    }

    /// Says whether the change is caught, and by what.
    pub fn describe_catch(&self, change: &Change) -> String {
        match (self.largest(|finding| finding.catches(change)), self.largest(Finding::blocks)) {
            (Some(own), _) => format!("caught by {own}"),
            (None, Some(other)) => format!("missed, though blocked by {other}"),
            (None, None) => "missed".into(),
        }
    }

    /// Describes the largest wanted finding of the first tier that has any.
    pub fn largest(&self, is_wanted: impl Fn(&Finding) -> bool) -> Option<String> {
        let size = |finding: &Finding| finding.relative().map_or(f64::INFINITY, f64::abs);
        self.tiers.iter().find_map(|tier| {
            let wanted = tier.findings.iter().filter(|finding| is_wanted(finding));
            let largest = wanted.min_by(|a, b| size(b).total_cmp(&size(a)))?;
            Some(format!("{}: {largest}", tier.tier))
        })
    }
}

impl Finding {
    pub fn blocks(&self) -> bool {
        self.effect == "block"
            && matches!(self.verdict.as_str(), "unsafe" | "regressed" | "changed" | "missing")
    }

    /// Returns whether this is a gain in a metric that the change worsens.
    pub fn undoes(&self, change: &Change) -> bool {
        self.verdict == "improved" && change.worsens.contains(&self.metric)
    }

    fn catches(&self, change: &Change) -> bool {
        let is_of_protocol =
            self.row.split('/').nth(1).is_some_and(|name| name.starts_with(&change.protocol));
        let is_own = match (self.verdict.as_str(), change.kind) {
            ("unsafe", Kind::Safety | Kind::Liveness) => true,
            // A finding without a metric is about a run that did not finish.
            ("regressed" | "missing", Kind::Safety | Kind::Liveness) if self.metric.is_empty() => true,
            ("regressed", Kind::Liveness) if WAITS.contains(&self.metric.as_str()) => true,
            ("regressed", _) => change.worsens.contains(&self.metric),
            _ => false,
        };
        self.blocks() && is_of_protocol && is_own
    }

    fn relative(&self) -> Option<f64> {
        self.shift.as_ref().map(|shift| shift.relative).or_else(|| Some(self.head? / self.base? - 1.0))
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(relative) = self.relative() {
            return write!(f, "{} {} {:+.1} %", self.row, self.metric, 100.0 * relative);
        }
        let reason = self.reason.as_deref().and_then(|reason| reason.split([';', '\n']).next());
        let subject = format!("{} {} {}", self.verdict, self.row, self.metric);
        write!(f, "{} ({})", subject.trim_end(), reason.unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_blocking_regression_in_its_own_metric_catches_a_performance_bug() {
        let bug =
            toml::from_str("protocol = 'abd'\nkind = 'performance'\nworsens = ['total_flushes']").unwrap();
        let catches = |row: &str, metric: &str, verdict: &str, effect: &str| {
            let finding = json!({ "row": row, "metric": metric, "verdict": verdict, "effect": effect });
            serde_json::from_value::<Finding>(finding).unwrap().catches(&bug)
        };
        assert!(catches("idle/abd", "total_flushes", "regressed", "block"));
        assert!(!catches("idle/swim", "total_flushes", "regressed", "block"));
        assert!(!catches("idle/abd", "wait_ns_mean", "regressed", "block"));
        assert!(!catches("idle/abd", "total_flushes", "changed", "block"));
        assert!(!catches("idle/abd", "total_flushes", "regressed", "warn"));
    }
}
