//! Tables: what libraries and servers did under the same load, what outages they have, and how far virtual time was off.

use consensus_bench::quantity::{count, in_unit};
use consensus_bench::results::{ExactCell, FaultResult, Metric, Outcome, ScenarioResult, guarantee_in_words};
use consensus_bench::table::{DiskSights, Table, sheet_of_rows};
use consensus_bench::validate::{Quantity, Validation};

use crate::measured::{Measured, withheld};
use crate::versions::with_version;

const NOTHING: &str = "–";

/// Faults of the second table: name, and what it is called.
const FAULTS: [(&str, &str); 6] = [
    ("crash_leader", "leader killed"),
    ("pause_leader", "leader paused"),
    ("cut_leader", "leader cut off"),
    ("cut_incoming_leader", "leader hears no one"),
    ("partial_connectivity_leader", "only one follower has a quorum"),
    ("crash_follower", "follower killed"),
];

/// Faults of disks, and what they are called.
const DISKS: [(&str, &str); 4] = [
    ("disk_stall_leader", "the leader's disk stands still"),
    ("flush_error_once_leader", "one flush of the leader fails"),
    ("flush_error_leader", "all flushes of the leader fail"),
    ("flush_error_once_follower", "one flush of a follower fails"),
];

/// The parts of latency, outage and cost, by what an acknowledgement promises.
pub fn same_load(measured: &Measured, [latency, others @ ..]: [&str; 3]) -> Table {
    let mut all = measured.rows(latency);
    let promises: Vec<&str> = all.iter().map(|row| row.promise.as_str()).collect();
    all.sort_by_key(|row| promises.iter().position(|first| *first == row.promise));
    let mut table = Table::new(&["system", "median", "CPU time", "outage (longest)", "messages (÷ floor)"]);
    for group in all.chunk_by(|a, b| a.promise == b.promise) {
        table.add_heading(guarantee_in_words(&group[0].promise));
        table.add_rows(
            group.iter().map(|row| system(row, others.map(|part| measured.row(part, &row.protocol)))),
        );
    }
    table
}

fn shown(row: &ScenarioResult, name: &str) -> String {
    withheld(row).unwrap_or_else(|| match row.metric(name) {
        None => NOTHING.into(),
        // Requests that fail count with the time-out.
        Some(metric) if name.contains("response_ns") && metric.value >= row.scenario.timeout_ms * 1e6 => {
            "timed out".into()
        }
        Some(metric) => in_unit(metric.value, &metric.unit),
    })
}

fn system(row: &ScenarioResult, [killed, cost]: [Option<&ScenarioResult>; 2]) -> Vec<String> {
    vec![
        with_version(&row.protocol, &row.implementation),
        shown(row, "response_ns_p50"),
        shown(row, "cpu_ns_per_commit"),
        outage(killed),
        messages(cost),
    ]
}

/// What the safety check said of each system.
pub fn verdicts(measured: &Measured) -> Table {
    let line = |row: &ScenarioResult| {
        let faults = row.faults.iter().filter(|fault| fault.not_measured.is_none());
        vec![
            with_version(&row.protocol, &row.implementation),
            faults.count().to_string(),
            row.safety.acknowledged.to_string(),
            if row.safety.registers.is_some() { NOTHING.into() } else { row.safety.lost.to_string() },
            verdict(row),
        ]
    };
    let heads = ["system", "faults", "acknowledged", "lost", "verdict"];
    Table::new(&heads).with_rows(measured.rows("safety").into_iter().map(line))
}

/// With the faults under which it was unsafe, or the stale reads that it does not promise to avoid.
fn verdict(row: &ScenarioResult) -> String {
    let mut culprits = Vec::from_iter(row.safety.violations.iter().filter_map(|what| what.split(':').next()));
    culprits.dedup();
    let stale = row.safety.registers.as_ref().map_or(0, |registers| registers.stale_reads);
    match (&row.outcome, row.safety.checked, stale) {
        _ if !culprits.is_empty() => format!("unsafe\n{}", culprits.join(", ").replace('_', " ")),
        (Outcome::Completed, true, 0) => "safe".into(),
        (Outcome::Completed, true, _) => format!("safe\nstale reads, which it allows: {stale}"),
        _ => "no verdict".into(),
    }
}

/// Each way of reading, timed and counted.
pub fn reads(measured: &Measured) -> Table {
    let line = |row: &ScenarioResult| {
        let (protocol, way) = row.protocol.split_once(':').unwrap_or((&row.protocol, NOTHING));
        let counted = |name: &str| {
            let cell = measured.row("cost", protocol).and_then(smallest);
            cell.and_then(|cell| cell.metric(&format!("{way}_{name}")))
                .map_or(NOTHING.into(), |metric| count(metric.value))
        };
        vec![
            protocol.into(),
            way.into(),
            shown(row, "read_response_ns_p50"),
            shown(row, "write_response_ns_p50"),
            counted("messages_per_read"),
            counted("rounds_per_read"),
        ]
    };
    let heads = ["protocol", "reads by", "read", "write", "messages", "one-way delays"];
    Table::new(&heads).with_rows(measured.rows("reads").into_iter().map(line))
}

/// All that a part with a built-in series found, as reports show it, and the legend.
pub fn sheet(measured: &Measured, part: &str) -> Option<(Table, String)> {
    let rows = measured.rows(part);
    let sheet = sheet_of_rows(&rows)?;
    let (heads, lines) = sheet.fill(&rows);
    let rows = lines
        .into_iter()
        .map(|line| [vec![line.name.replace('_', " "), line.result.protocol.clone()], line.cells].concat());
    Some((Table::new(&heads).with_rows(rows), sheet.legend.replace('\n', " ")))
}

fn outage(row: Option<&ScenarioResult>) -> String {
    let Some(row) = row else { return NOTHING.into() };
    if let Some(why) = withheld(row) {
        return why;
    }
    let fault = row.faults.first();
    let longest = fault.and_then(|fault| fault.cycles.iter().map(|cycle| cycle.unavailability_ns).max());
    match (fault.and_then(unavailability), longest) {
        (Some(median), Some(longest)) => {
            format!("{} ({})", in_unit(median, "ns"), in_unit(longest as f64, "ns"))
        }
        _ => NOTHING.into(),
    }
}

/// The median time without an acknowledgement.
fn unavailability(fault: &FaultResult) -> Option<f64> {
    fault.metrics.iter().find(|metric| metric.name == "unavailability_ns").map(|metric| metric.value)
}

/// The smallest cluster, with one client.
fn smallest(row: &ScenarioResult) -> Option<&ExactCell> {
    row.exact.as_ref()?.cells.iter().find(|cell| cell.clients == 1)
}

fn messages(row: Option<&ScenarioResult>) -> String {
    let of = |name: &str| Some(row.and_then(smallest)?.metric(name)?.value);
    match (of("messages_per_commit"), of("messages_per_commit_over_floor")) {
        (Some(messages), Some(over)) => format!("{} ({})", count(messages), count(over)),
        (Some(messages), None) => count(messages),
        _ => NOTHING.into(),
    }
}

/// What a fault of its disk does to a replica and to the cluster.
pub fn disks(measured: &Measured) -> Table {
    let name = |row: &ScenarioResult| {
        let settings = row.settings.iter().map(|(name, value)| format!("\n{name}={value}"));
        with_version(&row.protocol, &row.implementation) + &settings.collect::<String>()
    };
    by_fault(measured.rows("disks"), &DISKS, name, |fault| {
        let seen = DiskSights::of(fault);
        let leads = seen.another_leads.map(|when| match when.as_str() {
            "never" => "never replaced".into(),
            _ => format!("replaced after {when}"),
        });
        Some(Vec::from_iter([seen.unavailable, leads, Some(seen.replica)].into_iter().flatten()).join("\n"))
    })
}

/// Outages in virtual time.
pub fn outages(measured: &Measured) -> Table {
    by_fault(
        measured.rows("faults"),
        &FAULTS,
        |row| row.protocol.clone(),
        |fault| Some(in_unit(unavailability(fault)?, "ns")),
    )
}

/// A column for each fault, of the rows that were given any.
fn by_fault(
    rows: Vec<&ScenarioResult>,
    faults: &[(&str, &'static str)],
    name: fn(&ScenarioResult) -> String,
    cell: fn(&FaultResult) -> Option<String>,
) -> Table {
    let line = |row: &ScenarioResult| {
        let measured = || row.faults.iter().filter(|fault| fault.not_measured.is_none());
        let cells =
            faults.iter().map(|(wanted, _)| measured().find(|fault| fault.fault == *wanted).and_then(cell));
        measured().next().map(|_| {
            [name(row)]
                .into_iter()
                .chain(cells.map(|cell| cell.unwrap_or(NOTHING.into())))
                .collect::<Vec<_>>()
        })
    };
    let heads: Vec<&str> = ["system"].into_iter().chain(faults.iter().map(|(_, head)| *head)).collect();
    Table::new(&heads).with_rows(rows.into_iter().filter_map(line))
}

/// Real against virtual time, load by load.
pub fn accuracy(validation: &Validation) -> Table {
    let shown = |value: f64, quantity: Quantity| match quantity {
        Quantity::Throughput | Quantity::PerCpuSecond => format!("{}/s", count(value)),
        _ => in_unit(value, "ns"),
    };
    let name = |quantity| match quantity {
        Quantity::Throughput => "commits",
        Quantity::PerCpuSecond => "commits per second of CPU time",
        Quantity::P50 => "median",
        Quantity::P99 => "p99",
        Quantity::Recovery => "after a leader's death",
    };
    let rows = validation.comparisons.iter().map(|one| {
        vec![
            one.protocol.clone(),
            one.load.replace('_', " "),
            name(one.quantity).into(),
            shown(one.real, one.quantity),
            shown(one.simulated, one.quantity),
            format!("{:+.0} %", one.error * 100.0),
        ]
    });
    Table::new(&["protocol", "load", "quantity", "real", "virtual", "error"]).with_rows(rows)
}

/// A metric of every size of the cluster, with one client.
pub fn by_size(row: &ScenarioResult, name: &str) -> Vec<(f64, f64)> {
    let cells = row.exact.iter().flat_map(|exact| &exact.cells).filter(|cell| cell.clients == 1);
    let value = |metric: &Metric| metric.value;
    cells.filter_map(|cell| Some((cell.replicas as f64, cell.metric(name).map(value)?))).collect()
}

#[cfg(test)]
mod tests {
    use consensus_bench::files::SAMPLE;
    use consensus_bench::results::RunResults;

    use super::*;

    #[test]
    fn only_a_whole_run_without_violations_is_safe() {
        let mut row = serde_json::from_slice::<RunResults>(SAMPLE).unwrap().results.remove(0);
        assert_eq!(verdict(&row), "safe");
        row.outcome = Outcome::Interrupted;
        assert_eq!(verdict(&row), "no verdict");
        row.safety.violations =
            vec!["cut_leader: replica 0 lacks 7".into(), "cut_leader: replica 1 too".into()];
        assert_eq!(verdict(&row), "unsafe\ncut leader");
    }
}
