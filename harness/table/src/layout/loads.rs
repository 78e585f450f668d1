//! The columns of open loops: phases of load, latency, resources, the throughput search, and many groups.

use consensus_bench_data::metric::{self, Key, Part, Variant};
use consensus_bench_data::plan::{Work, groups_in};
use consensus_bench_data::results::{CurvePoint, FOLLOWS_MARK, Metric, Number, NumberKind};
use consensus_bench_data::row::Row;
use consensus_bench_data::scenario::PhaseKind;
use consensus_bench_data::summary::{MEMORY_COMMANDS, resident_memory};
use consensus_bench_run::measure::overloaded_ns;

use super::{Headline, Layout, describe_open_loop, description_or};
use crate::column::{Column, Shown};
use crate::latency::latency_table;
use crate::phases::phases_table;
use crate::quantity;
use crate::resources::resources_table;
use crate::series::{GROUPS, series_table};
use crate::throughput::{sustained_text, throughput_table};

pub(super) fn load(first: &Row, shown: &[&Row]) -> Layout {
    let is_stress = first.plan.phases.iter().any(|phase| phase.kind == PhaseKind::Stress);
    let (about, short) = if is_stress {
        let columns = vec![
            offered_rate_column().with_heading("steady load"),
            Column::new("steady p99", |row| row.number(metric::RESPONSE_NS_P99).map(without_interval)),
            Column::number("breaking point", |row| row.breaking_point()),
            Column::text("overloaded", |row| Some(quantity::in_unit(overloaded_ns(row)?, "ns"))),
            Column::number("time to recover", |row| row.recovery_time()),
            Column::text("final p99", last_p99),
        ];
        ("a steady load, a ramp beyond the breaking point, and the steady load again".into(), columns)
    } else if is_rising(first) {
        let reached = Column::number("reached", |row| row.reached_rate());
        ("a load that rises for as long as requests succeed".into(), vec![offered_rate_column(), reached])
    } else {
        response_time_columns(first, shown)
    };
    let headline = if is_rising(first) {
        Headline { metric: metric::MAXIMUM_PER_S.clone(), head: "highest rate reached".into() }
    } else if shown.iter().any(|row| row.breaking_point().is_some()) {
        Headline { metric: metric::BREAKING_POINT_PER_S.clone(), head: "breaking point".into() }
    } else {
        response_headline(shown)
    };
    let has_failures =
        |row: &&Row| row.phases.iter().flat_map(|phase| &phase.intervals).any(|one| one.failed > 0);
    let notes = Vec::from_iter((is_stress && shown.iter().any(has_failures)).then(|| {
        let most = quantity::count(first.plan.max_in_flight as f64);
        format!(
            "Requests beyond {most} in flight are dropped unsent; the time to recover is then a lower bound"
        )
    }));
    Layout { notes, about, short, headline, details: vec![phases_table], ..measured_phase_layout(first) }
}

pub(super) fn latency(first: &Row, shown: &[&Row]) -> Layout {
    let (about, short) = response_time_columns(first, shown);
    Layout {
        about,
        short,
        headline: response_headline(shown),
        conditions: describe_open_loop(first),
        details: vec![latency_table],
        ..Layout::default()
    }
}

pub(super) fn resources(first: &Row, shown: &[&Row]) -> Layout {
    let costs = [metric::MESSAGES_PER_COMMIT, metric::BYTES_PER_COMMIT, metric::ALLOCATIONS_PER_COMMIT]
        .map(Column::metric);
    let is_library = |row: &Row| row.metric(metric::MESSAGES_PER_COMMIT).is_some();
    let is_placed = shown.iter().any(|row| is_library(row) && resident_memory(row).is_some());
    let resident = if is_placed { "resident, with harness" } else { metric::RSS_BYTES_MAX.quantity().head };
    let memory = [
        Column::metric(metric::OWN_HEAP_BYTES)
            .with_heading(format!("heap at {} commands", quantity::count(MEMORY_COMMANDS as f64))),
        Column::number(resident, resident_memory),
    ];
    let memory = memory.into_iter().filter(|column| shown.iter().any(|row| column.of(row).is_some()));
    Layout {
        about: description_or(first, "what a commit takes"),
        short: with_rate_and_cpu(costs.into_iter().chain(memory)),
        headline: Headline::for_metric(metric::CPU_NS_PER_COMMIT),
        details: vec![|rows| resources_table(rows)],
        ..measured_phase_layout(first)
    }
}

pub(super) fn throughput(first: &Row) -> Layout {
    let mut short = vec![
        Column::text(metric::SUSTAINABLE_PER_S.quantity().head, sustained_text),
        Column::metric(metric::SATURATED_CPU_NS_PER_COMMIT),
    ];
    let mut notes = Vec::new();
    let measured = first.plan.measured_phase().map(|index| &first.plan.phases[index]);
    if measured.is_some_and(|phase| phase.ramp.is_none()) {
        short.extend([
            offered_rate_column(),
            Column::metric(metric::RESPONSE_NS_P50),
            Column::metric(metric::RESPONSE_NS_P99),
        ]);
    } else {
        short.extend([
            half_load_column("a medium rate", metric::THROUGHPUT_PER_S, |point| point.offered_per_s),
            half_load_column("p50 there", metric::RESPONSE_NS_P50, |point| point.p50_ns as f64),
            half_load_column("p99 there", metric::RESPONSE_NS_P99, |point| point.p99_ns as f64),
        ]);
        notes.push("p50 and p99 are medians of short probes on young clusters, and miss pauses that are rarer or come later".into());
    }
    Layout {
        about: "the highest rate that met the target in an endurance run, and the CPU time at saturation"
            .into(),
        short,
        notes,
        headline: Headline::for_metric(metric::SUSTAINABLE_PER_S),
        details: vec![throughput_table],
        ..measured_phase_layout(first)
    }
}

pub(super) fn groups(first: &Row, rows: &[&Row]) -> Layout {
    let count = rows.iter().flat_map(|row| groups_in(row)).find(|&count| count > 1).unwrap_or(1);
    let percentiles = [metric::BUSY_RESPONSE_NS_P99, metric::BUSY_RESPONSE_NS_P50];
    let [p99, p50] = percentiles.map(|key| key.at(Part::Groups(count)));
    let (metric, name) = if has_number(rows, &p99) { (p99, "p99") } else { (p50, "p50") };
    Layout {
        sheet: Some(&GROUPS),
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
fn response_headline(shown: &[&Row]) -> Headline {
    let is_too_short =
        !has_number(shown, metric::RESPONSE_NS_P99) && has_number(shown, metric::RESPONSE_NS_P50);
    Headline::for_metric(if is_too_short { metric::RESPONSE_NS_P50 } else { metric::RESPONSE_NS_P99 })
}

fn has_number(rows: &[&Row], key: &Key) -> bool {
    rows.iter().filter_map(|row| row.number(key)).any(|number| number.kind != NumberKind::Absent)
}

/// Returns whether a row's load rises during its measured phase.
pub fn is_rising(row: &Row) -> bool {
    let phase = row.plan.measured_phase().and_then(|index| row.plan.phases.get(index));
    row.plan.work == Work::Load && phase.is_some_and(|phase| phase.ramp.is_some())
}

/// Returns the layout with the full table of a measured phase.
fn measured_phase_layout(first: &Row) -> Layout {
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

/// Returns the description and the columns for response times. Reads and writes get separate columns only if every row
/// has both, because registers read under any load while the protocols beside them may have no reads.
fn response_time_columns(first: &Row, shown: &[&Row]) -> (String, Vec<Column>) {
    let all_read =
        !shown.is_empty() && shown.iter().all(|row| row.metric(metric::READ_RESPONSE_NS_P50).is_some());
    let (what, medians): (_, &[&Key]) = match all_read {
        true => (
            "response times of reads and writes",
            &[metric::READ_RESPONSE_NS_P50, metric::WRITE_RESPONSE_NS_P50],
        ),
        false => ("response times", &[metric::RESPONSE_NS_P50]),
    };
    (
        description_or(first, what),
        with_rate_and_cpu(
            medians
                .iter()
                .copied()
                .chain([metric::RESPONSE_NS_P99, metric::SUCCESS_RATIO])
                .map(Column::metric),
        ),
    )
}

/// Surrounds the columns of a constant load with its rate and the CPU usage at that rate. Below saturation most CPU
/// time is spent on wake-ups, so it is not shown as the cost of a commit.
fn with_rate_and_cpu(columns: impl Iterator<Item = Column>) -> Vec<Column> {
    let busy = Column::text("CPU, of a core", |row| {
        let cpu = row.number(metric::CPU_NS_PER_COMMIT).filter(|cpu| cpu.kind.is_value())?;
        let share = quantity::share(cpu.metric.value * row.metric(metric::THROUGHPUT_PER_S)?.value / 1e9);
        Some(if cpu.follows.is_empty() { share } else { format!("{share} {FOLLOWS_MARK}") })
    });
    [offered_rate_column()].into_iter().chain(columns).chain([busy]).collect()
}

/// Shows a number without its confidence interval, for which the short table has no room. The full tables show it.
fn without_interval(mut number: Number) -> Shown {
    let value = number.short_text();
    number.metric.lower = None;
    number.metric.upper = None;
    Shown { value, ..number.into() }
}

/// Returns the median p99 of the last intervals of the recovery phase. An overload may have raised the p99 permanently.
fn last_p99(row: &Row) -> Option<String> {
    let recovery = row.phases.iter().find(|phase| phase.phase == PhaseKind::Recovery)?;
    let last = recovery.intervals.iter().rev().take(5).filter(|interval| interval.succeeded > 0);
    let mut times: Vec<_> = last.map(|interval| interval.p99_ns).collect();
    times.sort_unstable();
    Some(quantity::in_unit(*times.get(times.len() / 2)? as f64, "ns"))
}

/// Returns the column with the offered rates of the measured phase, which may differ between protocols.
fn offered_rate_column() -> Column {
    Column::text("offered", |row| {
        let intervals = &row.phases.get(row.plan.measured_phase()?)?.intervals;
        let first = intervals.first()?.offered_per_s;
        let highest = intervals.iter().map(|interval| interval.offered_per_s).fold(first, f64::max);
        let from = if highest > first { format!("{} to ", quantity::count(first)) } else { String::new() };
        Some(from + &quantity::in_unit(highest, "1/s"))
    })
}

/// Returns the column with the messages per commit and their ratio to the floor.
fn messages_column() -> Column {
    Column::new(format!("{} (÷ floor)", metric::MESSAGES_PER_COMMIT.quantity().head), |row| {
        let mut shown = Shown::from(row.number(metric::MESSAGES_PER_COMMIT)?);
        if let Some(over) = row.metric(&metric::MESSAGES_PER_COMMIT.with(Variant::OverFloor)) {
            shown.value += &format!(" ({})", quantity::count(over.value));
        }
        Some(shown)
    })
}

/// Returns a column with a value from the point of the curve nearest to half the highest rate. At the highest rate
/// itself, response times are mostly queueing and depend on how close the last probes came to the capacity.
fn half_load_column(head: &str, key: &'static Key, of: fn(&CurvePoint) -> f64) -> Column {
    Column::number(head, move |row| {
        let (found, Work::Throughput(search)) = (row.throughput.as_ref()?, &row.plan.work) else {
            return None;
        };
        let half = found.knee.sustainable_per_s? / 2.0;
        let distance = |point: &&CurvePoint| (point.offered_per_s - half).abs();
        let held = found.curve.iter().filter(|point| point.held);
        let point = held.min_by(|a, b| distance(a).total_cmp(&distance(b)))?;
        let samples = (point.offered_per_s * search.probe_s).max(2.0) as u64;
        Some(Number::of(&Metric::measured(key, of(point), None, samples)))
    })
}
