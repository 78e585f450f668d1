//! Tables, and the points of charts. They omit numbers that depend on one of the benchmark's knobs.

use consensus_bench_data::metric::part_of;
use consensus_bench_data::quantity::count;
use consensus_bench_data::results::{
    ExactCell, FOLLOWS_MARK, Metric, NO_OP, Number, ScenarioResult, guarantee_in_words, verdict_of,
};
use consensus_bench_data::scenario::StorageConfig;
use consensus_bench_report::charts::chart::ChartPoint;
use consensus_bench_table::{Answer, Extent, Table, by_scenario, election_time_out};

use crate::document::Block;
use crate::measured::{Measured, withheld};
use crate::versions::with_version;

pub const NOTHING: &str = "–";

/// The simulated faults, each with its name in metrics and its heading.
const FAULTS: [(&str, &str); 5] = [
    ("crash_leader", "leader killed"),
    ("cut_incoming_leader", "leader receives nothing"),
    ("partial_connectivity_leader", "only one follower keeps its links"),
    ("disk_stall_leader", "leader's disk stalls"),
    ("crash_follower", "follower killed"),
];

/// Groups rows by the guarantee of an acknowledgement, with the instrument's floor first.
pub fn by_promise(mut rows: Vec<&ScenarioResult>) -> Vec<Vec<&ScenarioResult>> {
    let promises: Vec<&str> = rows.iter().map(|row| row.promise.as_str()).collect();
    rows.sort_by_key(|row| (row.protocol != NO_OP, promises.iter().position(|first| *first == row.promise)));
    rows.chunk_by(|a, b| a.promise == b.promise).map(<[_]>::to_vec).collect()
}

/// Formats a number with its bounds on a second line, or returns the reason why the row does not show it.
pub fn format_number(row: &ScenarioResult, name: &str) -> String {
    let published = |number: Number| match number.doubt().filter(|_| !number.follows.is_empty()) {
        Some(doubt) => format!("{FOLLOWS_MARK}\n{doubt}"),
        None => number.text_with("\n"),
    };
    row.number(name).map(published).or_else(|| withheld(row)).unwrap_or(NOTHING.into())
}

/// Returns the point of a row's median response time, in the given line of a chart.
pub fn median(row: &ScenarioResult, line: usize) -> Option<ChartPoint> {
    let number = row
        .number(median_of_writes(row))
        .filter(|number| number.follows.is_empty() && number.kind.is_value())?;
    let Metric { value, lower, upper, .. } = number.metric;
    Some(ChartPoint { lower, upper, ..ChartPoint::at(value, line as f64) })
}

/// Returns a row's name in the chart of medians. It marks a row without a log, which can be faster than the floor.
pub fn name_in_chart(row: &ScenarioResult) -> String {
    let mark = if row.scenario.storage == StorageConfig::Memory { " (no log)" } else { "" };
    format!("{}{mark}", row.protocol)
}

/// Returns the metric of the median write. The median of a mix of reads and writes describes neither.
fn median_of_writes(row: &ScenarioResult) -> &'static str {
    const OF_WRITES: &str = "write_response_ns_p50";
    if row.number(OF_WRITES).is_some() { OF_WRITES } else { "response_ns_p50" }
}

/// Returns the table of median response times and CPU time, grouped by guarantee.
pub fn latency(groups: &[Vec<&ScenarioResult>]) -> Table {
    let mut table = Table::new(&["system", "median of writes", "CPU time per commit"]);
    for group in groups {
        table.add_heading(guarantee_in_words(&group[0].promise));
        table.add_rows(group.iter().map(|row| {
            let name = with_version(&row.protocol, &row.implementation);
            vec![name, format_number(row, median_of_writes(row)), format_number(row, "cpu_ns_per_commit")]
        }));
    }
    table
}

/// Returns the name of the metric that holds a fault's outage.
pub fn outage_metric_name(fault: &str) -> String {
    format!("{fault}_unavailability_ns")
}

/// Returns the table of outages: a column for each fault, beside the election timeout that determines most of them.
pub fn outages(rows: &[&ScenarioResult]) -> Table {
    let line = |row: &&ScenarioResult| {
        let name = with_version(&row.protocol, &row.implementation);
        let cells = FAULTS.iter().map(|(fault, _)| format_number(row, &outage_metric_name(fault)));
        [name, election_time_out(row).unwrap_or(NOTHING.into())].into_iter().chain(cells).collect::<Vec<_>>()
    };
    let heads = ["system", "election time-out"].into_iter().chain(FAULTS.iter().map(|(_, head)| *head));
    Table::new(&heads.collect::<Vec<_>>()).with_rows(rows.iter().map(line))
}

/// Returns the table of safety verdicts, with links to the upstream documentation. Neighbours with one verdict share a row.
pub fn verdicts(rows: &[&ScenarioResult]) -> Table {
    let verdict = |row: &ScenarioResult| {
        let verdict = verdict_of(row);
        let source = verdict.source().map_or(String::new(), |source| format!("\n{source}"));
        format!("{}{source}", verdict.label())
    };
    let line = |alike: &[&ScenarioResult]| {
        let lost: Option<u64> = alike.iter().map(|row| row.commands_lost()).sum();
        vec![
            alike.iter().map(|row| row.protocol.as_str()).collect::<Vec<_>>().join(", "),
            alike.iter().map(|row| row.safety.acknowledged).sum::<u64>().to_string(),
            lost.map_or(NOTHING.into(), |lost| lost.to_string()),
            verdict(alike[0]),
        ]
    };
    let groups = rows.chunk_by(|one, other| verdict(one) == verdict(other));
    Table::new(&["systems", "acknowledged", "lost", "verdict"]).with_rows(groups.map(line))
}

/// Returns the tables of a part's detailed answer, folded under their captions and followed by their findings.
pub fn answer(measured: &Measured, part: &str) -> Option<Vec<Block>> {
    let rows = by_scenario(measured.rows(part)).into_iter().next()?;
    let mut blocks = Vec::new();
    for grid in Answer::of(&rows, Extent::Detailed).grids {
        let table = grid.table(|shown| match shown.value.contains(FOLLOWS_MARK) {
            true => FOLLOWS_MARK.into(),
            false => shown.text_with("\n").into(),
        });
        blocks.push(Block::Folded(grid.caption, table));
        blocks.extend(grid.findings.into_iter().map(Block::Text));
    }
    Some(blocks)
}

/// Returns the cells with one client, from the smallest cluster to the largest.
fn single_client_cells(row: &ScenarioResult) -> impl Iterator<Item = &ExactCell> {
    row.exact.iter().flat_map(|exact| &exact.cells).filter(|cell| cell.clients == 1)
}

/// Returns a count of one cell, or `None` if it depends on a knob.
fn stable_metric<'a>(row: &ScenarioResult, cell: &'a ExactCell, name: &str) -> Option<&'a Metric> {
    cell.metric(name).filter(|metric| {
        row.number(metric.key.at(part_of(row, cell))).is_none_or(|number| number.follows.is_empty())
    })
}

/// Returns the table of messages per commit, and per read in each read mode.
pub fn messages(rows: &[&ScenarioResult]) -> Table {
    const COLUMNS: [(&str, &str); 5] = [
        ("messages_per_commit", "commit"),
        ("messages_per_commit_over_floor", "commit ÷ theoretical minimum"),
        ("quorum_messages_per_read", "read by a quorum"),
        ("lease_messages_per_read", "read by a lease (may be stale)"),
        ("log_messages_per_read", "read through the log"),
    ];
    let line = |row: &&ScenarioResult| {
        let cell = single_client_cells(row).next()?;
        let of =
            |(name, _)| stable_metric(row, cell, name).map_or(NOTHING.into(), |metric| count(metric.value));
        Some(
            [row.protocol.clone(), cell.replicas.to_string()]
                .into_iter()
                .chain(COLUMNS.map(of))
                .collect::<Vec<_>>(),
        )
    };
    let heads = ["protocol", "replicas"].into_iter().chain(COLUMNS.map(|(_, head)| head));
    Table::new(&heads.collect::<Vec<_>>()).with_rows(rows.iter().filter_map(line))
}

/// Returns a metric for every cluster size, with one client.
pub fn by_size(row: &ScenarioResult, name: &str) -> Vec<ChartPoint> {
    single_client_cells(row)
        .filter_map(|cell| Some(ChartPoint::at(cell.replicas as f64, stable_metric(row, cell, name)?.value)))
        .collect()
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::files::SAMPLE;
    use consensus_bench_data::results::{Knob, RunResults};

    use super::*;

    #[test]
    fn knob_dependent_numbers_are_omitted_from_tables_and_charts() {
        let mut row = serde_json::from_slice::<RunResults>(SAMPLE).unwrap().results.remove(0);
        let number = row.number("response_ns_p50").unwrap();
        assert!(format_number(&row, "response_ns_p50").starts_with(&number.value_text()));
        assert_eq!(median(&row, 0).unwrap().x, number.metric.value);
        row.metrics
            .push(Metric { key: number.metric.key.with_doubled(Some(Knob::Timeout)), ..number.metric });
        assert_eq!(format_number(&row, "response_ns_p50"), "‡\nit follows the client's time-out");
        assert!(median(&row, 0).is_none());
    }
}
