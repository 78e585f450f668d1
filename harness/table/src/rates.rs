//! Describes the rates that a row was offered and that it sustained.

use consensus_bench_data::escape::printable;
use consensus_bench_data::metric;
use consensus_bench_data::results::{Interval, KneeLimit, ScenarioResult};
use consensus_bench_data::scenario::Work;

use crate::quantity;

/// Returns whether a row's load rises during its measured phase.
pub fn is_rising(row: &ScenarioResult) -> bool {
    row.scenario.work == Work::Load && row.scenario.measured_ramp().is_some()
}

/// Formats the rate that these intervals offered, as a range if it changed.
pub fn offered_rates<'a>(intervals: impl IntoIterator<Item = &'a Interval>) -> Option<String> {
    let rates: Vec<f64> = intervals.into_iter().map(|interval| interval.offered_per_s).collect();
    let lowest = rates.iter().copied().reduce(f64::min)?;
    let highest = rates.into_iter().fold(lowest, f64::max);
    let from = if highest > lowest { format!("{} to ", quantity::count(lowest)) } else { String::new() };
    Some(from + &quantity::in_unit(highest, "1/s"))
}

/// Returns the limit that ended the search for the highest rate, or `None` if the system under test was the limit.
pub(crate) fn limit_of_search(row: &ScenarioResult) -> Option<&'static str> {
    let knee = row.throughput.as_ref()?.knee;
    // An external cluster may have a rate limit below the scenario's highest rate.
    let is_limited = match &row.scenario.work {
        Work::Throughput(search) => knee.sustainable_per_s < Some(search.highest_per_s),
        _ => false,
    };
    match knee.limit {
        KneeLimit::Target => None,
        KneeLimit::Generator => Some("generator's limit"),
        KneeLimit::HighestRate if is_limited => Some("limit_per_s was reached"),
        KneeLimit::HighestRate => Some("highest rate allowed"),
    }
}

/// Returns the p99 target of the first search, followed by those that differ, as in `100 ms (swim: 1000 ms)`. Returns
/// `None` if no row has a search.
pub fn latency_targets<'a>(rows: impl Iterator<Item = &'a ScenarioResult>) -> Option<String> {
    let mut targets = rows.filter_map(|row| Some((row, row.throughput.as_ref()?.knee.target_p99_ms)));
    let (_, first_ms) = targets.next()?;
    let others = targets.filter(|&(_, ms)| ms != first_ms);
    let others: Vec<_> = others.map(|(row, ms)| format!("{}: {ms} ms", printable(&row.protocol))).collect();
    Some(if others.is_empty() {
        format!("{first_ms} ms")
    } else {
        format!("{first_ms} ms ({})", others.join(", "))
    })
}

/// Formats the highest rate of a search with the length of its endurance run, as in `52.0k/s for 10.0 s`. Earlier
/// versions had no such run, so their rates are called estimates.
pub fn sustained_text(row: &ScenarioResult) -> Option<String> {
    let rate = row.number(metric::SUSTAINABLE_PER_S)?.value_text();
    Some(match row.number(metric::SUSTAINED_FOR_NS) {
        Some(held) => format!("{rate} for {}", held.value_text()),
        None => format!("{rate}, estimated"),
    })
}
