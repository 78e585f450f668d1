//! The curves of deployments in virtual time, and their tables.

use consensus_bench::quantity::{self, count};
use consensus_bench::results::{ExactCell, Knob, ScenarioResult};
use consensus_bench::table::Table;

use crate::calibrated::FIT;
use crate::chart::Line;
use crate::tables::NOTHING;
use crate::versions::with_version;

/// The name of a scenario in `curves.toml`, as is `SIZES`.
pub const RATES: &str = "offered_rates";
pub const SIZES: &str = "sizes";
/// A rate counts as sustained if this share of the requests is acknowledged before the last one is due. Requests that
/// are sent too late for that even without load are excluded.
const MIN_SUSTAINED_RATIO: f64 = 0.98;

fn cells(row: &ScenarioResult) -> impl Iterator<Item = &ExactCell> {
    row.exact.iter().flat_map(|exact| &exact.cells)
}

/// Returns a metric of one cell, or `None` if it depends on a knob other than the rate, which is the curve's axis.
fn cell_value(row: &ScenarioResult, cell: &ExactCell, name: &str) -> Option<f64> {
    let number = row.number(&format!("{}_{name}", row.prefix_of(cell)))?;
    number.follows.iter().all(|knob| *knob == Knob::Rate).then_some(number.metric.value)
}

/// Returns the offered rates below the first one that was not sustained, each with its median and its p99.
fn sustained_points(row: &ScenarioResult) -> Vec<[f64; 3]> {
    let unloaded_s =
        cells(row).find_map(|cell| cell_value(row, cell, "client_latency_ns_p99")).unwrap_or(0.0) / 1e9;
    let point = |(cell, rate): (&ExactCell, f64)| {
        let had_time = 1.0 - unloaded_s * rate / cell.commits as f64;
        let lowest = cells(row)
            .find_map(|cell| Some(cell_value(row, cell, "throughput_per_s")? / cell.offered_per_s?))?;
        // The same seed draws the same number of arrivals at every rate.
        cell_value(row, cell, "throughput_per_s")
            .filter(|served| *served >= MIN_SUSTAINED_RATIO * had_time * lowest * rate)?;
        Some([
            rate,
            cell_value(row, cell, "client_latency_ns_p50")?,
            cell_value(row, cell, "client_latency_ns_p99")?,
        ])
    };
    cells(row).filter_map(|cell| Some((cell, cell.offered_per_s?))).map_while(point).collect()
}

/// Returns the line of the p99 at each sustained rate.
pub fn tail_by_rate(row: &ScenarioResult) -> Line {
    Line {
        name: row.protocol.clone(),
        points: sustained_points(row).iter().map(|&[rate, _, p99]| (rate, p99)).collect(),
    }
}

/// Returns the line of the commits per second at each cluster size.
pub fn rate_by_size(row: &ScenarioResult) -> Line {
    let point = |cell: &ExactCell| Some((cell.replicas as f64, cell_value(row, cell, "throughput_per_s")?));
    Line { name: row.protocol.clone(), points: cells(row).filter_map(point).collect() }
}

/// Returns the table of response times at the lowest and the highest sustained rate.
pub fn ends(rows: &[&ScenarioResult]) -> Table {
    let line = |row: &&ScenarioResult| {
        let points = sustained_points(row);
        let highest_tried = cells(row).filter_map(|cell| cell.offered_per_s).last();
        let shown = |point: Option<&[f64; 3]>| {
            point.map_or(NOTHING.into(), |&[rate, p50, p99]| {
                format!(
                    "{}{}/s\n{}, {}",
                    if Some(rate) == highest_tried { "≥ " } else { "" },
                    count(rate),
                    quantity::in_unit(p50, "ns"),
                    quantity::in_unit(p99, "ns")
                )
            })
        };
        let replicas = cells(row).next().map_or(0, |cell| cell.replicas).to_string();
        vec![
            with_version(&row.protocol, &row.implementation),
            replicas,
            shown(points.first()),
            shown(points.last()),
            row.scenario.about.rsplit_once(FIT).map_or(NOTHING, |(_, error)| error).into(),
        ]
    };
    let heads = [
        "system",
        "replicas",
        "lowest rate: p50, p99",
        "highest sustained rate: p50, p99",
        "error of the costs",
    ];
    Table::new(&heads).with_rows(rows.iter().map(line))
}

/// Returns the table of commits per second by cluster size, with the utilisation of the busiest network card.
pub fn by_size(rows: &[&ScenarioResult], card_bytes_per_s: f64) -> Table {
    let sizes = Vec::from_iter(rows.first().into_iter().flat_map(|row| cells(row)).map(|cell| cell.replicas));
    let shown = |row: &ScenarioResult, size: usize| {
        // If a protocol was not run at this size, use its next larger size.
        let cell = cells(row).find(|cell| cell.replicas >= size)?;
        let own_size =
            if cell.replicas == size { String::new() } else { format!("\n{} replicas", cell.replicas) };
        let rate = cell_value(row, cell, "throughput_per_s")?;
        let bytes = |way| Some(cell.metric(&format!("busiest_card_{way}_bytes_per_commit"))?.value);
        let used = rate * bytes("in")?.max(bytes("out")?) / card_bytes_per_s;
        Some(format!("{}/s\ncard {:.0} %{own_size}", count(rate), 100.0 * used))
    };
    let line = |row: &&ScenarioResult| {
        let of_sizes = sizes.iter().map(|&size| shown(row, size).unwrap_or(NOTHING.into()));
        Vec::from_iter([row.protocol.clone()].into_iter().chain(of_sizes))
    };
    let heads = ["system".to_string()].into_iter().chain(sizes.iter().map(|size| format!("{size} replicas")));
    let heads = Vec::from_iter(heads);
    Table::new(&Vec::from_iter(heads.iter().map(String::as_str))).with_rows(rows.iter().map(line))
}
