//! The tables of throughput: the maximum and the sustainable rate, and then latency by rate.

use consensus_bench_data::escape::printable;
use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::results::{CurvePoint, KneeLimit, Metric, ScenarioResult, ThroughputSummary};
use consensus_bench_data::scenario::Work;
use consensus_bench_data::summary::cpu_at;

use super::quantity::{self, NOTHING};
use super::{Table, shown_rows};

const SUMMARY_HEADS: [&str; 6] =
    ["protocol", "average", "maximum", "optimal", "sustained", "next rate tried,\nand its result"];
const CURVE_HEADS: [&str; 8] =
    ["protocol", "offered", "achieved", "success", "p50", "p99", "CPU/commit", "target"];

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

/// Renders the throughput summaries and the curves of the rows. Returns an empty string if no row has a summary.
pub(crate) fn throughput_table(rows: &[&ScenarioResult]) -> String {
    let rows: Vec<(&ScenarioResult, &ThroughputSummary)> =
        shown_rows(rows).filter_map(|result| Some((result, result.throughput.as_ref()?))).collect();
    let Some((_, first)) = rows.first() else { return String::new() };
    let mut summary = Table::new(&SUMMARY_HEADS);
    summary.add_rows(rows.iter().map(|(result, found)| summary_row(result, found)));
    let mut curve = Table::new(&CURVE_HEADS);
    for (result, found) in &rows {
        let name = &result.row_name();
        curve.add_rows(found.curve.iter().map(|point| curve_row(name, point, cpu_at(result, point))));
    }
    format!(
        "Commits per second\n{}\nSustained: the highest rate that kept p99 ≤ {} and {} success for this long, without a growing queue.\nOptimal: the best interval of \
         the ramp that reached this success ratio.\n\nLatency against throughput\n{}",
        summary.terminal(),
        latency_targets(rows.iter().map(|(row, _)| *row)).unwrap_or_default(),
        quantity::share(first.knee.target_success),
        curve.terminal()
    )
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

fn summary_row(row: &ScenarioResult, found: &ThroughputSummary) -> Vec<String> {
    let knee = &found.knee;
    let rate = |key: &Key, value: Option<f64>| {
        let metric = row.metric(key).cloned().or(value.map(|value| Metric::measured(key, value, None, 1)));
        metric.map_or_else(|| NOTHING.into(), |metric| row.number_of(&metric).to_string())
    };
    let broke = |rate| format!("{}: not sustained", quantity::count(rate));
    let why_not = match limit_of_search(row) {
        Some(why) => why.into(),
        None => knee.broke_at_per_s.map_or_else(|| NOTHING.into(), broke),
    };
    vec![
        row.row_name(),
        quantity::count(found.average_per_s),
        rate(metric::MAXIMUM_PER_S, Some(found.maximum_per_s)),
        rate(metric::OPTIMAL_PER_S, found.optimal_per_s),
        sustained_text(row).unwrap_or_else(|| NOTHING.into()),
        why_not,
    ]
}

fn curve_row(name: &str, point: &CurvePoint, cpu_ns: Option<f64>) -> Vec<String> {
    let time = |nanos: u64| quantity::in_unit(nanos as f64, "ns");
    let verdict = match point {
        CurvePoint { generator_kept_up: false, .. } => "not sent",
        CurvePoint { held: false, .. } => "broke",
        CurvePoint { confirming: true, .. } => "confirmed",
        _ => "held",
    };
    vec![
        name.into(),
        quantity::count(point.offered_per_s),
        quantity::count(point.achieved_per_s),
        quantity::share(point.success),
        time(point.p50_ns),
        time(point.p99_ns),
        cpu_ns.map_or_else(|| NOTHING.into(), |cpu_ns| quantity::in_unit(cpu_ns, "ns")),
        verdict.into(),
    ]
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

#[cfg(test)]
mod tests {
    use consensus_bench_data::results::Knee;

    use super::*;

    fn point(offered_per_s: f64, held: bool, generator_kept_up: bool, confirming: bool) -> CurvePoint {
        CurvePoint {
            offered_per_s,
            achieved_per_s: offered_per_s * 0.99,
            success: if held { 1.0 } else { 0.91 },
            p50_ns: 40_000,
            p99_ns: if held { 900_000 } else { 150_000_000 },
            held,
            generator_kept_up,
            confirming,
        }
    }

    #[test]
    fn the_knee_stands_with_its_bracket_or_with_what_ended_the_search() {
        let mut results = crate::samples::rows();
        for (result, limit) in results.iter_mut().zip([KneeLimit::Target, KneeLimit::Generator]) {
            let at_target = limit == KneeLimit::Target;
            result.throughput = Some(ThroughputSummary {
                average_per_s: 162_000.0,
                maximum_per_s: 299_000.0,
                optimal_per_s: at_target.then_some(298_000.0),
                knee: Knee {
                    target_p99_ms: 100.0,
                    target_success: 0.95,
                    sustainable_per_s: Some(566_000.0),
                    broke_at_per_s: at_target.then_some(617_000.0),
                    limit,
                },
                curve: vec![
                    point(100_000.0, true, true, false),
                    point(566_000.0, true, true, true),
                    point(617_000.0, false, at_target, false),
                ],
            });
        }
        insta::assert_snapshot!(throughput_table(&results.iter().collect::<Vec<_>>()));
        assert_eq!(throughput_table(&[]), "");

        results[1].protocol = "swim".into();
        results[1].throughput.as_mut().unwrap().knee.target_p99_ms = 1_000.0;
        let table = throughput_table(&Vec::from_iter(&results));
        assert!(table.contains("p99 ≤ 100 ms (swim: 1000 ms) and"), "{table}");
    }
}
