//! The answers of phases of load: the response times under a constant load, and the course of a stress test.

use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::results::{
    FEWEST_BEYOND, FOLLOWS_MARK, NO_OP, NumberKind, PhaseResult, ScenarioResult,
};
use consensus_bench_data::scenario::PhaseKind;
use consensus_bench_run::measure::outlasted_stress;
use protocol_core::Operation;

use super::grid::{Case, Grid};
use super::{Answer, NamedRows, run_command};
use crate::column::{Column, Shown};
use crate::is_stress;
use crate::layout::{description_or, offered_rate_column, offered_rates};
use crate::quantity;

/// The percentiles above the median that tables show, with their quantiles.
pub(super) const PERCENTILES: [(&Key, f64); 6] = [
    (metric::RESPONSE_NS_P75, 0.75),
    (metric::RESPONSE_NS_P90, 0.9),
    (metric::RESPONSE_NS_P95, 0.95),
    (metric::RESPONSE_NS_P99, 0.99),
    (metric::RESPONSE_NS_P999, 0.999),
    (metric::RESPONSE_NS_P9999, 0.9999),
];
/// The number of those percentiles up to p99.
const UP_TO_P99: usize = 4;
/// A suggested run takes this multiple of the samples that it needs, because stalls of the machine exclude some.
const SAMPLE_MARGIN: f64 = 4.0 / 3.0;

pub(super) fn load(first: &ScenarioResult, named: &NamedRows) -> Answer {
    let mut answer = if is_stress(first) { stress(first, named) } else { constant(first, named) };
    if first.scenario.phases.iter().filter(|phase| phase.kind != PhaseKind::WarmUp).count() > 1 {
        answer.grids.push(phases(named));
    }
    answer
}

fn stress(first: &ScenarioResult, named: &NamedRows) -> Answer {
    let mut answer = Answer::of_layout(named);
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
    let samples = samples_note(first, named, &PERCENTILES[UP_TO_P99 - 1..UP_TO_P99]);
    if let Some(grid) = answer.grids.first_mut() {
        grid.findings.extend(remedies.chain([definitions]).chain(samples));
    }
    answer
}

/// Returns the response times of the measured phase. If the samples are too few for p99, the highest percentile that
/// they allow stands beside it.
pub(super) fn constant(first: &ScenarioResult, named: &NamedRows) -> Answer {
    let is_split = asks_for_reads(named);
    let times = if is_split {
        vec![
            metric::READ_RESPONSE_NS_P50,
            metric::READ_RESPONSE_NS_P99,
            metric::WRITE_RESPONSE_NS_P50,
            metric::WRITE_RESPONSE_NS_P99,
        ]
    } else {
        let mut lower = PERCENTILES[..UP_TO_P99].iter().rev().map(|(key, _)| *key);
        let highest = lower.find(|key| !lacks(named, key)).filter(|key| *key != metric::RESPONSE_NS_P99);
        [Some(metric::RESPONSE_NS_P50), highest, Some(metric::RESPONSE_NS_P99)]
            .into_iter()
            .flatten()
            .collect()
    };
    let columns: Vec<_> = [offered_rate_column()]
        .into_iter()
        .chain(times.into_iter().chain([metric::SUCCESS_RATIO]).map(Column::metric))
        .chain((!is_split).then(cpu_column))
        .collect();
    let samples = samples_note(first, named, &PERCENTILES[UP_TO_P99 - 1..UP_TO_P99]);
    let about = if is_split {
        "response times of reads and of writes".into()
    } else {
        description_or(first, "response times")
    };
    let grids = vec![Grid::of_rows("", named, &columns).with_findings(samples)];
    Answer { about, grids, notes: Vec::new() }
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
    Column::text("CPU, of\na core", |row| {
        let cpu = row.number(metric::CPU_NS_PER_COMMIT).filter(|cpu| cpu.kind.is_value())?;
        let share = quantity::share(cpu.metric.value * row.metric(metric::THROUGHPUT_PER_S)?.value / 1e9);
        Some(if cpu.follows.is_empty() { share } else { format!("{share} {FOLLOWS_MARK}") })
    })
}

/// Returns a line for each phase after the warm-up.
fn phases(named: &NamedRows) -> Grid {
    let case = |row, phase: &PhaseResult| {
        let plain = |key: &Key| phase.metrics.iter().find(|metric| metric.key == key);
        let success = plain(metric::SUCCESS_RATIO).map(|success| success.value);
        let time = |key: &Key| {
            Some(Shown::from(ScenarioResult::number_with_success(row, phase.headline(key)?, success)))
        };
        let cells = vec![
            offered_rates(&phase.intervals).map(Shown::text),
            plain(metric::THROUGHPUT_PER_S).map(|rate| Shown::in_unit(rate.value, "1/s")),
            time(metric::RESPONSE_NS_P50),
            time(metric::RESPONSE_NS_P99),
            success.map(|success| Shown::text(quantity::share(success))),
        ];
        Case { row, keys: vec![phase.phase.name().replace('_', "-")], cells }
    };
    let cases = named.shown.iter().flat_map(|&row| {
        row.phases.iter().filter(|phase| phase.phase != PhaseKind::WarmUp).map(move |phase| case(row, phase))
    });
    Grid::listed("Each phase", named, &["phase"], &["offered", "committed", "p50", "p99", "success"], cases)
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
        run_command(first)
    ))
}
