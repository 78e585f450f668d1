//! Every value of a tier, as tables that name each metric as rules and acceptances do.

use crate::verdict::{FindingVerdict, Report, Scope, Tier, TierReport};

use super::value::Value;
use super::words::sanitize;

/// The values of one tier.
pub struct Listing<'a> {
    /// The tier.
    pub tier: &'a TierReport,
    /// The headings of the cells.
    pub heads: Vec<&'static str>,
    /// The values with their cells, the worst first.
    pub lines: Vec<(Value<'a>, Vec<String>)>,
}

/// Returns a listing for each tier. It leaves out what has passed without an interval, unless that is a threshold or
/// has the library's own change.
pub fn listings(report: &Report) -> impl Iterator<Item = Listing<'_>> {
    report.tiers.iter().filter(|tier| report.scope == Scope::Gate || !tier.findings.is_empty()).map(listing)
}

fn listing(tier: &TierReport) -> Listing<'_> {
    let mut values: Vec<Value<'_>> =
        tier.findings.iter().map(|finding| Value { tier: tier.tier, finding }).collect();
    values.retain(|value| {
        value.finding.verdict() != FindingVerdict::Passed
            || value.finding.shift().is_some()
            || value.library_text().is_some()
            || tier.tier == Tier::Targets
    });
    values.sort_by(Value::by_size);
    let has_metrics = values.iter().any(|value| value.finding.change().is_some());
    let has_base = has_metrics && tier.tier != Tier::Targets;
    let has_intervals = values.iter().any(|value| value.finding.shift().is_some());
    let columns = [
        ("row", true),
        ("metric", has_metrics),
        ("base", has_base),
        ("head", has_metrics),
        ("change", has_base),
        ("library", values.iter().any(|value| value.library_text().is_some())),
        ("95 % interval", has_intervals),
        ("tolerance", has_intervals),
        ("verdict", true),
    ];
    let line = |value: Value<'_>| {
        let [base, head] = value.sides_text();
        let cells = [
            sanitize(&value.finding.row),
            sanitize(value.finding.metric_name()),
            base,
            head,
            value.change_text(),
            value.library_text().unwrap_or_default(),
            value.interval_text().unwrap_or_default(),
            value.tolerance_text(),
            value.verdict_text(),
        ];
        cells.into_iter().zip(columns).filter_map(|(cell, (_, is_shown))| is_shown.then_some(cell)).collect()
    };
    Listing {
        tier,
        heads: columns.into_iter().filter_map(|(head, is_shown)| is_shown.then_some(head)).collect(),
        lines: values.into_iter().map(|value| (value, line(value))).collect(),
    }
}
