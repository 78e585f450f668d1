//! The tables of the latency measurement: all percentiles, and the breakdown of a request's time.

use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::results::ScenarioResult;
use consensus_bench_load::generator::LatencyPart;

use super::numbers::{format_with_bounds, render_wide_table};
use super::quantity::{self, NOTHING};
use super::{Table, shown_rows};

const PERCENTILES: [&Key; 9] = [
    metric::RESPONSE_NS_MEAN,
    metric::RESPONSE_NS_SD,
    metric::RESPONSE_NS_P50,
    metric::RESPONSE_NS_P75,
    metric::RESPONSE_NS_P90,
    metric::RESPONSE_NS_P95,
    metric::RESPONSE_NS_P99,
    metric::RESPONSE_NS_P999,
    metric::RESPONSE_NS_P9999,
];
const PART_HEADS: [&str; 8] = [
    "protocol",
    "submission",
    "replication",
    "quorum\nwait",
    "application",
    "answer",
    "sum =\nservice",
    "fsync part\nof the wait",
];

/// Renders the percentiles and the breakdown of the rows that have them. Returns an empty string if no row does.
pub(crate) fn latency_table(rows: &[&ScenarioResult]) -> String {
    let rows: Vec<&ScenarioResult> =
        shown_rows(rows).filter(|result| result.metric(metric::RESPONSE_NS_MEAN).is_some()).collect();
    if rows.is_empty() {
        return String::new();
    }
    let heads: Vec<&str> =
        std::iter::once("protocol").chain(PERCENTILES.map(|key| key.quantity().head)).collect();
    let mut percentiles = Vec::new();
    let mut parts = Table::new(&PART_HEADS);
    for result in &rows {
        let shown = |key: &Key| format_with_bounds(result.metric(key).map(|metric| result.number_of(metric)));
        let cells = PERCENTILES.map(shown);
        percentiles.push(std::iter::once(result.row_name()).chain(cells).collect::<Vec<_>>());
        parts.add_row(part_row(result));
    }
    let samples = rows[0].metric(metric::RESPONSE_NS_MEAN).map_or(0, |metric| metric.n);
    let with_stalls = match rows.iter().any(|result| result.left_out_share().is_some()) {
        true => ", including requests during machine stalls",
        false => "",
    };
    format!(
        "Response time, {samples} samples{with_stalls}\n{}\n\nWhere the time of a request goes, mean\n{}",
        render_wide_table(&heads, &percentiles),
        parts.terminal()
    )
}

fn part_row(result: &ScenarioResult) -> Vec<String> {
    let time = |key: &Key| {
        let metric = result.metric(key);
        metric.map_or_else(|| NOTHING.into(), |metric| quantity::in_unit(metric.value, "ns"))
    };
    let mean = |part: LatencyPart| time(metric::of_stage(part)[0]);
    let addends = LatencyPart::ALL.iter().filter(|&&part| part != LatencyPart::Fsync).map(|&part| mean(part));
    let mut row = vec![result.row_name()];
    row.extend(addends);
    row.push(time(metric::SERVICE_NS_MEAN));
    // A log in memory has no fsync.
    let on_disk = result.fsync.is_some();
    row.push(if on_disk { mean(LatencyPart::Fsync) } else { NOTHING.into() });
    row
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::results::{FsyncCalibration, Metric};

    use super::*;

    #[test]
    fn percentiles_and_parts_stand_in_two_tables() {
        let mut results = crate::samples::rows();
        results[1].fsync = Some(FsyncCalibration { p50_ns: 110_000, p99_ns: 300_000, n: 40 });
        for result in &mut results {
            let like = result.metric(metric::RESPONSE_NS_P99).unwrap().clone();
            let names = PERCENTILES.map(Key::to_string).into_iter();
            let parts = LatencyPart::ALL.iter().map(|part| format!("{}_ns_mean", part.name()));
            let names = names.chain(parts).chain(["service_ns_mean".to_string()]);
            for (index, name) in names.enumerate() {
                let value = 1_000.0 * 1.7f64.powi(index as i32);
                let bounds = Some((0.9 * value, 1.2 * value));
                result.metrics.push(Metric::measured(&Key::parse(&name), value, bounds, like.n));
            }
        }
        insta::assert_snapshot!(latency_table(&results.iter().collect::<Vec<_>>()));
        assert_eq!(latency_table(&[]), "");
    }
}
