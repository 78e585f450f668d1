//! Every value of a tier, as tables that name each metric as rules and acceptances do.

use crate::verdict::{Report, Scope, Tier, TierReport};

use super::rivals::ratio_text;
use super::value::Value;
use super::words::{sanitize, sides};

/// The values of one tier.
pub struct Listing<'a> {
    /// The tier.
    pub tier: &'a TierReport,
    /// The headings of the cells.
    pub heads: Vec<String>,
    /// The values with their cells, the worst first.
    pub lines: Vec<(Value<'a>, Vec<String>)>,
}

/// Returns a listing for each tier. It leaves out only what is equal on both sides. The costs of two protocols have a ratio instead of a change and a verdict.
pub fn listings(report: &Report) -> impl Iterator<Item = Listing<'_>> {
    let tiers = report.tiers.iter().filter(|tier| report.scope == Scope::Gate || !tier.findings.is_empty());
    tiers.map(|tier| listing(report, tier))
}

fn listing<'a>(report: &Report, tier: &'a TierReport) -> Listing<'a> {
    let mut values: Vec<Value<'_>> =
        tier.findings.iter().map(|finding| Value { tier: tier.tier, finding }).collect();
    values.retain(|value| !value.is_equal() || value.library_text().is_some() || tier.tier == Tier::Targets);
    values.sort_by(Value::by_size);
    let has_metrics = values.iter().any(|value| value.finding.change().is_some());
    let has_base = has_metrics && tier.tier != Tier::Targets;
    let has_intervals = values.iter().any(|value| value.finding.shift().is_some());
    let is_change = report.scope != Scope::Protocols;
    let has_verdict = |value: &Value<'_>| is_change || !value.is_cost();
    let [base, head] = if is_change { ["base", "head"].map(String::from) } else { sides(report) };
    let columns = [
        ("row", true),
        ("metric", has_metrics),
        (&*base, has_base),
        (&*head, has_metrics),
        ("ratio", has_base && !is_change),
        ("change", has_base && is_change),
        ("library", is_change && values.iter().any(|value| value.library_text().is_some())),
        ("95 % interval", has_intervals && is_change),
        ("tolerance", (has_intervals || values.iter().any(Value::is_tolerated_change)) && is_change),
        ("verdict", is_change || values.iter().any(has_verdict)),
    ];
    let line = |value: Value<'_>| {
        let [base, head] = value.sides_text();
        let cells = [
            sanitize(&value.finding.row),
            sanitize(value.finding.metric_name()),
            base,
            head,
            ratio_text(&value),
            value.change_text(),
            value.library_text().unwrap_or_default(),
            value.interval_text().unwrap_or_default(),
            value.tolerance_text(),
            if has_verdict(&value) { value.verdict_text() } else { String::new() },
        ];
        cells.into_iter().zip(columns).filter_map(|(cell, (_, is_shown))| is_shown.then_some(cell)).collect()
    };
    Listing {
        tier,
        heads: columns
            .into_iter()
            .filter(|(_, is_shown)| *is_shown)
            .map(|(head, _)| head.to_string())
            .collect(),
        lines: values.into_iter().map(|value| (value, line(value))).collect(),
    }
}
