//! Answers which of two protocols is faster, with both values and their ratio. Neither is a change of the other, so nothing is
//! worse, and nobody has to remove a loss.

use std::collections::BTreeSet;

use consensus_bench_data::metric::{THROUGHPUT_PER_S, TOTAL_CPU_NS};
use consensus_bench_table::Table;

use super::value::{Value, values};
use super::words::{sanitize, sides};
use crate::benchmark::COMMIT;
use crate::verdict::{Report, Tier};

/// Returns the values that the table shows: the timings outside the workloads, and the largest difference of each other cost in each
/// mode of reads.
fn shown(report: &Report) -> Vec<Value<'_>> {
    let mut all: Vec<Value<'_>> =
        values(report).filter(|value| value.is_cost() && value.sides().iter().all(Option::is_some)).collect();
    let is_of_load = |value: &Value<'_>| value.tier == Tier::Paired && !value.finding.is_on(TOTAL_CPU_NS);
    let key = |value: &Value<'_>| {
        (
            value.finding.row.benchmark() != COMMIT,
            !is_of_load(value),
            !is_of_load(value) && !value.is_change(),
            value.rank(),
        )
    };
    all.sort_by(|a, b| key(a).cmp(&key(b)).then(b.finding.size().total_cmp(&a.finding.size())));
    let mut costs = BTreeSet::new();
    all.retain(|value| costs.insert((value.finding.row.subject(), value.cost())) || is_of_load(value));
    all
}

/// Returns the base's value divided by the head's, and the ends of its interval if it has any width.
fn ratio_of(value: &Value<'_>) -> Option<(f64, Option<[f64; 2]>)> {
    let inverse = |relative: f64| (1.0 + relative).recip();
    let interval = value
        .finding
        .shift()
        .filter(|shift| shift.lower < shift.upper)
        .map(|shift| [shift.upper, shift.lower].map(inverse));
    Some((inverse(value.change()?), interval)).filter(|(ratio, _)| ratio.is_finite())
}

/// Formats a ratio with about three digits.
fn digits(ratio: f64) -> String {
    let decimals = if ratio > 0.0 { (2.0 - ratio.log10().floor()).clamp(0.0, 6.0) } else { 0.0 };
    format!("{ratio:.*}", decimals as usize)
}

/// Formats the ratio with its interval, or returns an empty text if there is none.
pub(super) fn ratio_text(value: &Value<'_>) -> String {
    let Some((ratio, interval)) = ratio_of(value) else { return String::new() };
    match interval.map(|ends| ends.map(digits)) {
        Some([lower, upper]) if lower != upper => format!("{} [{lower}, {upper}]", digits(ratio)),
        _ => digits(ratio),
    }
}

/// Describes a cost in one line: each protocol with its value, and their ratio.
pub(super) fn describe(report: &Report, value: &Value<'_>) -> String {
    let [base, head] = sides(report);
    let [of_base, of_head] = value.sides_text();
    match ratio_text(value) {
        ratio if ratio.is_empty() => format!("{base} {of_base}, {head} {of_head}"),
        ratio => format!("{base} {of_base}, {head} {of_head}, ratio {ratio}"),
    }
}

/// Returns the answer in one line, or `None` if nothing was measured.
pub(super) fn answer(report: &Report) -> Option<String> {
    let [base, head] = sides(report);
    let (first, (ratio, _)) = shown(report).into_iter().find_map(|value| Some((value, ratio_of(&value)?)))?;
    let (more, less, times) =
        if ratio >= 1.0 { (&base, &head, ratio) } else { (&head, &base, ratio.recip()) };
    let times = digits(times);
    let benchmark = first.finding.row.without_protocol();
    let place = if benchmark == COMMIT { String::new() } else { format!(" in {benchmark}") };
    Some(match (first.finding.is_on(THROUGHPUT_PER_S), first.is_change()) {
        (true, true) => format!("{more} commits {times} times as many commands per second as {less}{place}"),
        (true, false) => {
            format!("Neither {base} nor {head} is shown to commit more commands per second{place}")
        }
        (false, true) => format!("{more} has {times} times the {} of {less}{place}", first.cost()),
        (false, false) if first.is_count() => format!("{base} and {head} are not shown to differ"),
        (false, false) => format!("{base} and {head} are not shown to differ in {}{place}", first.cost()),
    })
}

/// Returns the table of both values and their ratios.
pub(super) fn table(report: &Report) -> Table {
    let [base, head] = sides(report);
    let cells = |value: &Value<'_>| {
        let [of_base, of_head] = value.sides_text();
        let part = value.part().map(|part| format!(" ({part})")).unwrap_or_default();
        let benchmark = sanitize(&(value.finding.row.without_protocol() + &part));
        [benchmark, value.cost(), of_base, of_head, ratio_text(value)]
    };
    Table::new(&["benchmark", "", &base, &head, "ratio"])
        .right_aligned(&[2, 3])
        .with_rows(shown(report).iter().map(cells))
}

/// Returns the sentence that explains the table, or an empty text if there is no table.
pub(super) fn legend(report: &Report) -> String {
    let [base, head] = sides(report);
    match shown(report).is_empty() {
        true => String::new(),
        false => format!(
            "The ratio is {base} / {head}, with its 95 % interval. A cost of the workloads is shown where it differs most."
        ),
    }
}
