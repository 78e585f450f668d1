//! The table of a stress scenario's phases, with the breaking point and the recovery time.

use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::results::{Interval, PhaseResult, ScenarioResult};
use consensus_bench_data::scenario::PhaseKind;
use consensus_bench_run::measure::generator_kept_up;

use super::numbers::format_value;
use super::quantity::{self, NOTHING};
use super::{Table, shown_rows};

const HEADS: [&str; 8] = ["protocol", "phase", "seconds", "offered/s", "commits/s", "p50", "p99", "success"];

/// Renders one line per phase. Rows are skipped unless they have a steady phase and a stress or recovery phase.
pub(crate) fn phases_table(rows: &[&ScenarioResult]) -> String {
    let has = |row: &ScenarioResult, kind| row.phases.iter().any(|phase| phase.phase == kind);
    let rows: Vec<&ScenarioResult> = shown_rows(rows)
        .filter(|row| has(row, PhaseKind::Stress) || has(row, PhaseKind::Recovery))
        .filter(|row| has(row, PhaseKind::Steady))
        .collect();
    if rows.is_empty() {
        return String::new();
    }
    let mut table = Table::new(&HEADS);
    for row in &rows {
        table.add_rows(row.phases.iter().map(|phase| cells(row, phase)));
    }
    let findings: Vec<String> = rows.iter().map(|row| describe_stress_result(row)).collect();
    format!("Phases\n{}\n{}", table.terminal(), findings.join("\n"))
}

fn cells(row: &ScenarioResult, phase: &PhaseResult) -> Vec<String> {
    let metric = |key: &Key| phase.metrics.iter().find(|metric| metric.key == key);
    let count = |key: &Key| metric(key).map_or_else(|| NOTHING.into(), |one| quantity::count(one.value));
    let success = metric(metric::SUCCESS_RATIO).map(|success| success.value);
    let time =
        |key: &Key| format_value(phase.headline(key).map(|metric| row.number_with_success(metric, success)));
    let offered = phase.intervals.iter().map(|interval| interval.offered_per_s);
    let (low, high) =
        offered.fold((f64::INFINITY, 0.0), |(low, high): (f64, f64), rate| (low.min(rate), high.max(rate)));
    let offered = match phase.intervals.is_empty() {
        true => NOTHING.into(),
        false if low == high => quantity::count(low),
        false => format!("{} to {}", quantity::count(low), quantity::count(high)),
    };
    vec![
        row.row_name(),
        phase.phase.name().into(),
        format!("{:.1}", phase.duration_s),
        offered,
        count(metric::THROUGHPUT_PER_S),
        time(metric::RESPONSE_NS_P50),
        time(metric::RESPONSE_NS_P99),
        metric(metric::SUCCESS_RATIO).map_or_else(|| NOTHING.into(), |one| quantity::share(one.value)),
    ]
}

fn describe_stress_result(row: &ScenarioResult) -> String {
    let target = &row.scenario.target;
    let broke = match row.metric(metric::BREAKING_POINT_PER_S) {
        Some(point) => format!(
            "breaks at {}/s (sustained {}/s)",
            quantity::count(point.value),
            quantity::count(point.lower.unwrap_or(0.0))
        ),
        None => {
            let stress = row.phases.iter().filter(|phase| phase.phase == PhaseKind::Stress);
            let intervals: Vec<&Interval> = stress.flat_map(|phase| &phase.intervals).collect();
            let sent = intervals.iter().take_while(|interval| generator_kept_up(interval));
            let highest = sent.map(|interval| interval.offered_per_s).fold(0.0, f64::max);
            let all = intervals.iter().all(|interval| generator_kept_up(interval));
            let limit = if all { "" } else { ", the generator's limit," };
            format!("did not break up to {}/s{limit}", quantity::count(highest))
        }
    };
    let recovers = row.phases.iter().any(|phase| phase.phase == PhaseKind::Recovery);
    let back = match row.metric(metric::RECOVERY_NS) {
        Some(time) => format!(
            "; p99 back within 10 % of steady {} to {} after the overload",
            quantity::in_unit(time.value, "ns"),
            quantity::in_unit(time.upper.unwrap_or(time.value), "ns")
        ),
        None if recovers => "; p99 not back within 10 % of steady by the end of the run".into(),
        None => String::new(),
    };
    format!(
        "{}: {broke} by p99 ≤ {} ms and {} success{back}",
        row.row_name(),
        target.response_p99_ms,
        quantity::share(target.success)
    )
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::results::Metric;

    use super::*;

    #[test]
    fn phases_stand_in_order_with_where_it_broke_and_how_it_came_back() {
        let mut results = crate::samples::rows();
        for result in &mut results {
            let steady = result.phases[1].clone();
            for kind in [PhaseKind::Stress, PhaseKind::Recovery] {
                result.phases.push(PhaseResult { phase: kind, ..steady.clone() });
            }
        }
        let metric =
            |name, value, lower, upper| Metric::measured(&Key::parse(name), value, Some((lower, upper)), 12);
        results[0].metrics.push(metric("breaking_point_per_s", 575e3, 500e3, 575e3));
        results[0].metrics.push(metric("recovery_ns", 350e6, 350e6, 400e6));
        insta::assert_snapshot!(phases_table(&results.iter().collect::<Vec<_>>()));
        assert_eq!(phases_table(&[]), "");
    }
}
