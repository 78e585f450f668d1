//! The answers of phases of load: the response times under a constant load, and the course of a stress test.

use consensus_bench_data::metric::{self, Area, Key, TimeBase, Variant};
use consensus_bench_data::results::{
    FEWEST_BEYOND, FOLLOWS_MARK, NO_OP, Number, NumberKind, PhaseResult, ScenarioResult,
};
use consensus_bench_data::scenario::PhaseKind;
use consensus_bench_run::measure::{outlasted_stress, overloaded_ns};
use protocol_core::Operation;

use super::command::run_command;
use super::conditions::keeps_no_log;
use super::grid::{Case, Grid};
use super::{Answer, Extent, NamedRows, description_or};
use crate::column::{Column, Shown};
use crate::{is_stress, offered_rates, quantity};

/// A suggested run takes this multiple of the samples that it needs, because stalls of the machine exclude some.
const SAMPLE_MARGIN: f64 = 4.0 / 3.0;
const PER_COMMIT_LEGEND: &str = "CPU time per commit holds at this rate only: it is mostly wake-ups at a low rate, and 1 ÷ rate on a saturated core. CPU time and allocations exclude the load generator.";

/// The percentile that every table of response times has, with its quantile.
const P99: (&Key, f64) = (metric::RESPONSE_NS_P99, 0.99);

/// Returns the percentiles above the median, in ascending order and with their quantiles.
pub(super) fn upper_percentiles() -> Vec<(&'static Key, f64)> {
    let all = metric::RESPONSE_PERCENTILES.into_iter().chain(metric::FURTHER_PERCENTILES);
    let mut upper: Vec<_> = all.filter(|(_, quantile)| *quantile > 0.5).collect();
    upper.sort_by(|a, b| a.1.total_cmp(&b.1));
    upper
}

pub(super) fn load(first: &ScenarioResult, named: &NamedRows) -> Answer {
    let mut answer = if is_stress(first) { stress(first, named) } else { constant(first, named) };
    let count = first.scenario.phases.iter().filter(|phase| phase.kind != PhaseKind::WarmUp).count();
    if count > 1 && named.extent != Extent::Short {
        answer.grids.insert(1, phases(named));
    }
    answer
}

fn stress(first: &ScenarioResult, named: &NamedRows) -> Answer {
    let columns = [
        Column::text("steady load", offered_rate),
        Column::new("steady p99", |row: &ScenarioResult| {
            row.number(metric::RESPONSE_NS_P99).map(without_interval)
        }),
        Column::number("breaking point", ScenarioResult::breaking_point),
        Column::text("overloaded", |row| Some(quantity::in_unit(overloaded_ns(row)?, "ns"))),
        Column::number("time to recover", |row: &ScenarioResult| {
            row.recovery_time().filter(|_| !outlasted_stress(row))
        }),
        Column::text("final p99", last_p99),
    ];
    let mut intervals = named.shown.iter().flat_map(|row| &row.phases).flat_map(|phase| &phase.intervals);
    let mut notes = Vec::new();
    if intervals.any(|one| one.failed > 0) {
        let most = quantity::count(first.scenario.max_in_flight as f64);
        notes.push(format!(
            "Requests beyond {most} in flight are dropped unsent; the time to recover is then a lower bound"
        ));
    }
    let mut grid = Grid::of_rows("", named, &columns);
    if named.extent != Extent::Short {
        grid.findings = stress_findings(first, named);
    }
    Answer {
        about: "a steady load, a ramp beyond the breaking point, and the steady load again".into(),
        grids: [grid].into_iter().chain(measured_phase_details(named)).collect(),
        notes,
    }
}

fn stress_findings(first: &ScenarioResult, named: &NamedRows) -> Vec<String> {
    let recovery = named.names(|row| !outlasted_stress(row)).map_or("", |_| {
        " The overload went on for the time beside it. The time to recover counts from then until p99 is within 10 % of \
         its steady value, or stays within the target."
    });
    let definitions =
        format!("The breaking point is the rate that first missed {}.{recovery}", describe_target(first));
    let remedies = named.shown.iter().filter(|row| outlasted_stress(row)).map(|row| {
        let limit =
            row.metric(metric::ESTIMATED_CAPACITY_PER_S).map(|found| quantity::in_unit(found.value, "1/s"));
        let limit = limit.map(|limit| format!(" beyond {limit}, where a short probe puts its limit"));
        format!(
            "{} did not break: raise the rate of the stress phase{}.",
            named.name(row),
            limit.unwrap_or_default()
        )
    });
    let samples = samples_note(first, named, &[P99]);
    remedies.chain([definitions]).chain(samples).collect()
}

/// Shows a number without its confidence interval, for which the table has no room. The details have it.
fn without_interval(mut number: Number) -> Shown {
    // The table has a column for the success.
    let value = Number { success: None, ..number.clone() }.short_text();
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

pub(super) fn constant(first: &ScenarioResult, named: &NamedRows) -> Answer {
    let samples = samples_note(first, named, &[P99]);
    let about = if asks_for_reads(named) {
        "response times of reads and of writes".into()
    } else {
        description_or(first, "response times")
    };
    let times = response_times("", named).with_findings(samples);
    Answer {
        about,
        grids: [times].into_iter().chain(named.details([per_commit(named)])).collect(),
        notes: Vec::new(),
    }
}

/// Returns the response times of the measured phase. If the samples are too few for p99, the highest percentile that
/// they allow stands beside it.
pub(super) fn response_times(caption: &str, named: &NamedRows) -> Grid {
    let is_split = asks_for_reads(named);
    let mut keys = Vec::new();
    if is_split {
        keys.extend([
            metric::READ_RESPONSE_NS_P50,
            metric::READ_RESPONSE_NS_P99,
            metric::WRITE_RESPONSE_NS_P50,
            metric::WRITE_RESPONSE_NS_P99,
        ]);
    }
    if named.is_detailed() {
        keys.extend(
            [metric::RESPONSE_NS_P50].into_iter().chain(upper_percentiles().into_iter().map(|(key, _)| key)),
        );
        keys.push(metric::THROUGHPUT_PER_S);
    } else if !is_split {
        let mut lower =
            upper_percentiles().into_iter().rev().filter(|one| one.1 <= P99.1).map(|(key, _)| key);
        let highest = lower.find(|key| !lacks(named, key)).filter(|key| *key != metric::RESPONSE_NS_P99);
        keys.extend(
            [Some(metric::RESPONSE_NS_P50), highest, Some(metric::RESPONSE_NS_P99)].into_iter().flatten(),
        );
    }
    let columns: Vec<_> = [offered_rate_column()]
        .into_iter()
        .chain(keys.into_iter().chain([metric::SUCCESS_RATIO]).map(Column::metric))
        .chain((!is_split).then(cpu_column))
        .collect();
    Grid::of_rows(caption, named, &columns)
}

/// Returns the detailed tables of the measured phase, for an answer whose own tables are about something else.
pub(super) fn measured_phase_details(named: &NamedRows) -> Vec<Grid> {
    named.details([response_times("Response times in the measured phase", named), per_commit(named)])
}

/// Returns the costs of a commit in the measured phase.
pub(super) fn per_commit(named: &NamedRows) -> Grid {
    let is_gossip = named.shown.iter().any(|row| keeps_no_log(row));
    let mut columns = Vec::new();
    for key in metric::costs_in(TimeBase::Real) {
        // Control messages are a main cost of gossip.
        let is_main = !key.quantity().is_detail || is_gossip && key == metric::CONTROL_MESSAGES_PER_COMMIT;
        if !is_main && !named.is_detailed() {
            continue;
        }
        columns.push(match key.quantity().area {
            Area::Log => storage_column(named, key),
            _ => Column::below_caption(key),
        });
        columns.extend(named.details([Column::headed("÷ floor", &key.with(Variant::OverFloor))]));
    }
    columns.extend(
        named.details(
            [metric::COMMANDS_PER_PROPOSAL, metric::MESSAGES_PER_WAKE_UP].map(Column::below_caption),
        ),
    );

    Grid::of_rows("For each commit at this rate, wake-ups included", named, &columns)
        .with_findings(named.details([PER_COMMIT_LEGEND.into()]))
}

/// Returns a column that is empty for a row without a log on disk. The details also have what such a row asked for.
pub(super) fn storage_column(named: &NamedRows, key: &'static Key) -> Column {
    let is_detailed = named.is_detailed();
    Column::number(key.quantity().column, move |row: &ScenarioResult| {
        row.number(key).filter(|_| is_detailed || row.fsync.is_some())
    })
}

/// Returns the column with the offered rates of the measured phases, which may differ between protocols.
pub(super) fn offered_rate_column() -> Column {
    Column::new("offered", |row| Some(Shown::text(offered_rate(row)?).standing_for(metric::THROUGHPUT_PER_S)))
}

fn offered_rate(row: &ScenarioResult) -> Option<String> {
    offered_rates(row.measured_intervals())
}

/// Returns whether the run set a share of reads, and has their response times. Registers read under any load, while the
/// protocols beside them may have no reads.
pub(super) fn asks_for_reads(named: &NamedRows) -> bool {
    let reads = |row: &&ScenarioResult| {
        row.settings.contains_key(Operation::READ_PERCENT.name)
            && row.metric(metric::READ_RESPONSE_NS_P50).is_some()
    };
    let writes_only = |row: &&ScenarioResult| row.read_percent().is_none() && row.protocol != NO_OP;
    named.shown.iter().any(reads) && !named.shown.iter().any(writes_only)
}

/// Returns the column with the CPU usage at a constant load. Below saturation most CPU time is spent on wake-ups, so it
/// is not the cost of a commit.
pub(super) fn cpu_column() -> Column {
    Column::new("CPU, of\na core", |row: &ScenarioResult| {
        let cpu = row.number(metric::CPU_NS_PER_COMMIT).filter(|cpu| cpu.kind.is_value())?;
        let share = quantity::share(cpu.metric.value * row.metric(metric::THROUGHPUT_PER_S)?.value / 1e9);
        let text = if cpu.follows.is_empty() { share } else { format!("{share} {FOLLOWS_MARK}") };
        Some(Shown::text(text).standing_for(metric::CPU_NS_PER_COMMIT))
    })
}

/// Returns a line for each phase. The warm-up is a detail.
fn phases(named: &NamedRows) -> Grid {
    let case = |row, phase: &PhaseResult| {
        let plain = |key: &Key| phase.metrics.iter().find(|metric| metric.key == key);
        let success = plain(metric::SUCCESS_RATIO).map(|success| success.value);
        let time = |key: &Key| ScenarioResult::number_in_phase(row, phase, key).map(Shown::from);
        let cells = vec![
            named.is_detailed().then(|| Shown::in_unit(phase.duration_s * 1e9, "ns")),
            offered_rates(&phase.intervals).map(Shown::text),
            plain(metric::THROUGHPUT_PER_S).map(|rate| Shown::in_unit(rate.value, "1/s")),
            time(metric::RESPONSE_NS_P50),
            time(metric::RESPONSE_NS_P99),
            success.map(|success| Shown::text(quantity::share(success))),
        ];
        Case { row, keys: vec![phase.phase.name().replace('_', "-")], cells }
    };
    let cases = named.shown.iter().flat_map(|&row| {
        row.phases
            .iter()
            .filter(|phase| phase.phase != PhaseKind::WarmUp || named.is_detailed())
            .map(move |phase| case(row, phase))
    });
    Grid::listed(
        "Each phase",
        named,
        &["phase"],
        &["length", "offered", "committed", "p50", "p99", "success"],
        cases,
    )
}

/// Describes a row's latency target, as in `p99 ≤ 100 ms with 95 % success`.
pub(super) fn describe_target(row: &ScenarioResult) -> String {
    let target = row.scenario.target;
    format!("p99 ≤ {} ms with {} success", target.response_p99_ms, quantity::share(target.success))
}

/// Returns whether a row has too few samples for a percentile.
fn lacks(named: &NamedRows, key: &Key) -> bool {
    named.shown.iter().filter_map(|row| row.number(key)).any(|number| number.kind == NumberKind::Absent)
}

/// Says how many samples the missing ones among these percentiles need, and which flags give them.
pub(super) fn samples_note(
    first: &ScenarioResult,
    named: &NamedRows,
    percentiles: &[(&Key, f64)],
) -> Option<String> {
    let phase = first.scenario.measured_phases().next()?;
    let missing = percentiles.iter().filter(|(key, _)| lacks(named, key));
    let needs: Vec<_> =
        missing.map(|(key, quantile)| (key, (FEWEST_BEYOND / (1.0 - quantile)).round())).collect();
    let samples = (needs.last()?.1 * SAMPLE_MARGIN).round();
    let needs: Vec<_> = needs
        .iter()
        .map(|(key, samples)| format!("{} needs {samples} samples", key.quantity().head))
        .collect();
    let seconds = (samples / phase.rate_per_s).ceil();
    let faster = match phase.requests {
        Some(_) => String::new(),
        None => format!(" or `--rate {}`", (samples / phase.duration_s).ceil()),
    };
    Some(format!(
        "{}: add `--samples {samples}` ({seconds} s for each protocol){faster} to {}.",
        needs.join(", and "),
        run_command(named, &["--samples"])
    ))
}
