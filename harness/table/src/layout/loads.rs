//! The columns of open loops: phases of load, latency, resources, the throughput search, and many groups.

use consensus_bench_data::metric::{self, Key, Part, Variant};
use consensus_bench_data::results::groups_in;
use consensus_bench_data::results::{Interval, Number, NumberKind, ScenarioResult};
use consensus_bench_data::scenario::{PhaseKind, Work};
use consensus_bench_run::measure::{outlasted_stress, overloaded_ns};

use super::{Headline, Layout, describe_open_loop};
use crate::column::{Column, Shown};
use crate::latency::latency_table;
use crate::phases::phases_table;
use crate::resources::resources_table;
use crate::series::{GROUPS, series_table};
use crate::throughput::throughput_table;
use crate::{is_stress, quantity};

pub(super) fn load(first: &ScenarioResult, shown: &[&ScenarioResult]) -> Layout {
    let is_stress = is_stress(first);
    let (about, short) = if is_stress {
        let columns = vec![
            offered_rate_column().with_heading("steady load"),
            Column::new("steady p99", |row| row.number(metric::RESPONSE_NS_P99).map(without_interval)),
            Column::number("breaking point", |row| row.breaking_point()),
            Column::text("overloaded", |row| Some(quantity::in_unit(overloaded_ns(row)?, "ns"))),
            Column::number("time to recover", |row| row.recovery_time().filter(|_| !outlasted_stress(row))),
            Column::text("final p99", last_p99),
        ];
        ("a steady load, a ramp beyond the breaking point, and the steady load again".into(), columns)
    } else {
        Default::default()
    };
    let headline = if is_rising(first) {
        Headline { metric: metric::MAXIMUM_PER_S.clone(), head: "highest rate reached".into() }
    } else if shown.iter().any(|row| row.breaking_point().is_some()) {
        Headline { metric: metric::BREAKING_POINT_PER_S.clone(), head: "breaking point".into() }
    } else {
        response_headline(shown)
    };
    let has_failures = |row: &&ScenarioResult| {
        row.phases.iter().flat_map(|phase| &phase.intervals).any(|one| one.failed > 0)
    };
    let notes = Vec::from_iter((is_stress && shown.iter().any(has_failures)).then(|| {
        let most = quantity::count(first.scenario.max_in_flight as f64);
        format!(
            "Requests beyond {most} in flight are dropped unsent; the time to recover is then a lower bound"
        )
    }));
    Layout { notes, about, short, headline, details: vec![phases_table], ..measured_phase_layout(first) }
}

pub(super) fn latency(first: &ScenarioResult, shown: &[&ScenarioResult]) -> Layout {
    Layout {
        headline: response_headline(shown),
        conditions: describe_open_loop(first),
        details: vec![latency_table],
        ..Layout::default()
    }
}

pub(super) fn resources(first: &ScenarioResult) -> Layout {
    Layout {
        headline: Headline::for_metric(metric::CPU_NS_PER_COMMIT),
        details: vec![|rows| resources_table(rows)],
        ..measured_phase_layout(first)
    }
}

pub(super) fn throughput(first: &ScenarioResult) -> Layout {
    Layout {
        headline: Headline::for_metric(metric::SUSTAINABLE_PER_S),
        details: vec![throughput_table],
        ..measured_phase_layout(first)
    }
}

pub(super) fn groups(first: &ScenarioResult, rows: &[&ScenarioResult]) -> Layout {
    let count = rows.iter().flat_map(|row| groups_in(row)).find(|&count| count > 1).unwrap_or(1);
    let percentiles = [metric::BUSY_RESPONSE_NS_P99, metric::BUSY_RESPONSE_NS_P50];
    let [p99, p50] = percentiles.map(|key| key.at(Part::Groups(count)));
    let (metric, name) = if has_number(rows, &p99) { (p99, "p99") } else { (p50, "p50") };
    Layout {
        headline: Headline {
            metric,
            head: format!("{name}, {}", quantity::counted(count as usize, "group")),
        },
        conditions: describe_open_loop(first),
        details: vec![|rows| series_table(&GROUPS, rows)],
        ..Layout::default()
    }
}

/// Returns the p99 as the headline, or the median if there were too few requests for a p99.
fn response_headline(shown: &[&ScenarioResult]) -> Headline {
    let is_too_short =
        !has_number(shown, metric::RESPONSE_NS_P99) && has_number(shown, metric::RESPONSE_NS_P50);
    Headline::for_metric(if is_too_short { metric::RESPONSE_NS_P50 } else { metric::RESPONSE_NS_P99 })
}

fn has_number(rows: &[&ScenarioResult], key: &Key) -> bool {
    rows.iter().filter_map(|row| row.number(key)).any(|number| number.kind != NumberKind::Absent)
}

/// Returns whether a row's load rises during its measured phase.
pub fn is_rising(row: &ScenarioResult) -> bool {
    row.scenario.work == Work::Load && row.scenario.measured_ramp().is_some()
}

/// Returns the layout with the full table of a measured phase.
fn measured_phase_layout(first: &ScenarioResult) -> Layout {
    let served = [
        metric::THROUGHPUT_PER_S,
        metric::RESPONSE_NS_P50,
        metric::RESPONSE_NS_P95,
        metric::RESPONSE_NS_P99,
        metric::RESPONSE_NS_P999,
        metric::SUCCESS_RATIO,
    ];
    let costs = [
        messages_column(),
        Column::metric(metric::BYTES_PER_COMMIT),
        Column::metric(metric::CPU_NS_PER_COMMIT),
    ];
    let full = served.map(Column::metric).into_iter().chain(costs).collect();
    Layout { conditions: describe_open_loop(first), full, ..Layout::default() }
}

/// Shows a number without its confidence interval, for which the short table has no room. The full tables show it.
fn without_interval(mut number: Number) -> Shown {
    let value = number.short_text();
    number.metric.lower = None;
    number.metric.upper = None;
    Shown { value, ..number.into() }
}

/// Returns the median p99 of the last intervals of the recovery phase. An overload may have raised the p99 permanently.
fn last_p99(row: &ScenarioResult) -> Option<String> {
    let recovery = row.phases.iter().find(|phase| phase.phase == PhaseKind::Recovery)?;
    let last = recovery.intervals.iter().rev().take(5).filter(|interval| interval.succeeded > 0);
    let mut times: Vec<_> = last.map(|interval| interval.p99_ns).collect();
    times.sort_unstable();
    Some(quantity::in_unit(*times.get(times.len() / 2)? as f64, "ns"))
}

/// Returns the column with the offered rates of the measured phases, which may differ between protocols.
pub(crate) fn offered_rate_column() -> Column {
    Column::text("offered", |row| offered_rates(row.measured_intervals()))
}

/// Formats the rate that these intervals offered, as a range if it changed.
pub fn offered_rates<'a>(intervals: impl IntoIterator<Item = &'a Interval>) -> Option<String> {
    let rates: Vec<f64> = intervals.into_iter().map(|interval| interval.offered_per_s).collect();
    let lowest = rates.iter().copied().reduce(f64::min)?;
    let highest = rates.into_iter().fold(lowest, f64::max);
    let from = if highest > lowest { format!("{} to ", quantity::count(lowest)) } else { String::new() };
    Some(from + &quantity::in_unit(highest, "1/s"))
}

/// Returns the column with the messages per commit and their ratio to the floor.
fn messages_column() -> Column {
    Column::new(format!("{} (÷ floor)", metric::MESSAGES_PER_COMMIT.quantity().head), |row| {
        let mut shown = Shown::from(row.number(metric::MESSAGES_PER_COMMIT)?);
        if let Some(over) = row.metric(metric::MESSAGES_PER_COMMIT.with(Variant::OverFloor)) {
            shown.value += &format!(" ({})", quantity::count(over.value));
        }
        Some(shown)
    })
}
