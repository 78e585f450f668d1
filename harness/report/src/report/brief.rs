//! What a target or a run measured, in a small table: a line per protocol, with the numbers that its scenario is about.
//! Everything else is on the page.

use std::collections::BTreeSet;

use consensus_bench_data::plan::{TIMELINE, Topic};
use consensus_bench_data::results::{
    CurvePoint, ExactCell, ExactResult, Number, OF_PROGRAMS, Outcome, ScenarioResult, THROUGH_PIPE, head_of,
};
use consensus_bench_data::scenario::{Measure, PhaseKind};
use consensus_bench_data::summary::{HIGHEST_RATE, SATURATED_CPU};
use consensus_bench_table::quantity::{self, NOTHING};
use consensus_bench_table::{
    DiskSights, QUEUEING_MARK, Table, election_time_out, faults_not_measured, held_back, legend,
    missing_numbers, response_notes, search_ended_by, sheet_of_rows, sheet_table,
};

use super::material::{Rows, by_scenario};
use super::reasons::said_once;
use super::story::is_rising;

/// Faults that have a column, at most.
const FAULTS: usize = 3;
/// The faults of disks that say most, and what they are called.
const DISKS: [(&str, &str); 3] = [
    ("disk_stall_leader", "leader disk stall"),
    ("flush_error_once_leader", "leader fsync error"),
    ("flush_error_once_follower", "follower fsync error"),
];
/// Places that have a column, at most.
const TOPOLOGIES: usize = 5;

/// A column: its head, and what it shows of a row.
type Column = (String, Box<dyn Fn(&ScenarioResult) -> Option<Shown>>);

/// The text of a cell, and the number in it whose signs the legend explains.
struct Shown(String, Option<Number>);

impl From<String> for Shown {
    fn from(text: String) -> Shown {
        Shown(text, None)
    }
}

/// A table for each scenario, in the order in which these first appear.
pub fn brief_tables<'a>(results: impl IntoIterator<Item = &'a ScenarioResult>) -> String {
    let tables: Vec<String> = by_scenario(results).iter().map(table).collect();
    tables.join("\n\n")
}

fn table(rows: &Rows) -> String {
    if let Some(sheet) = sheet_of_rows(&rows.all).filter(|_| !has_usual_disks(rows)) {
        let head = format!("{}: {}", rows.scenario, sheet.title.to_lowercase());
        let table = sheet_table(sheet, &rows.shown().collect::<Vec<_>>());
        let numbers = rows.shown().flat_map(|row| row.sound_metrics().map(|metric| row.number_of(metric)));
        let legend = legend(&Vec::from_iter(numbers));
        return [head]
            .into_iter()
            .chain(table)
            .chain(legend)
            .chain(notes(rows))
            .collect::<Vec<_>>()
            .join("\n");
    }
    let (about, columns) = columns(rows);
    let place = place(rows);
    let heads: Vec<&str> =
        std::iter::once("protocol").chain(columns.iter().map(|(head, _)| head.as_str())).collect();
    let (mut table, mut numbers) = (Table::new(&heads), Vec::new());
    for result in rows.shown() {
        let marks = match (result.disturbed.is_empty(), result.outcome == Outcome::Interrupted) {
            (true, false) => "",
            (false, false) => " *",
            (true, true) => " †",
            (false, true) => " * †",
        };
        let name = match place {
            Some(_) => result.protocol.clone(),
            None => result.row_name(),
        };
        let queueing = result.queueing().filter(|_| shows_phases(rows));
        let queueing = queueing.map_or(String::new(), |_| format!(" {QUEUEING_MARK}"));
        let mut cells = vec![format!("{name}{marks}{queueing}")];
        for (_, show) in &columns {
            let Shown(text, number) = show(result).unwrap_or_else(|| NOTHING.to_string().into());
            cells.push(text);
            numbers.extend(number);
        }
        table.add_row(cells);
    }
    let place = place.map(|place| format!(" [{place}]")).unwrap_or_default();
    let mut parts = vec![format!("{}{place}: {about}", rows.scenario)];
    if rows.shown().next().is_some() {
        parts.push(table.compact().terminal());
    }
    parts.extend(legend(&numbers));
    if shows_phases(rows) {
        parts.extend(response_notes(&Vec::from_iter(rows.shown())));
    }
    parts.extend(notes(rows));
    parts.join("\n")
}

/// Whether the table has the response times of the measured phase, which its notes are about.
fn shows_phases(rows: &Rows) -> bool {
    rows.all.iter().all(|result| result.throughput.is_none() && !is_rising(result))
}

/// Whether the rows are about disks and have the faults that say most. The sheet of all faults of disks is too long.
fn has_usual_disks(rows: &Rows) -> bool {
    let has = |name: &str| rows.all.iter().flat_map(|row| &row.faults).any(|fault| fault.fault == name);
    Topic::of_rows(&rows.all) == Topic::Disks && DISKS.iter().all(|(name, _)| has(name))
}

/// Network and storage, where all rows have the same: what a head says need not be said with every row.
fn place(rows: &Rows) -> Option<String> {
    let of =
        |result: &&ScenarioResult| format!("{}, {}", result.network_name(), result.scenario.storage.name());
    let places: BTreeSet<String> = rows.all.iter().map(of).collect();
    places.into_iter().next().filter(|first| rows.all.iter().all(|result| of(result) == *first))
}

/// What the numbers are, and the numbers.
fn columns(rows: &Rows) -> (String, Vec<Column>) {
    let Some(first) = rows.all.first() else { return Default::default() };
    let metrics = |names: &[&str]| names.iter().map(|name| metric(head_of(name), *name)).collect();
    let about = |what: &str| match first.scenario.about.as_str() {
        "" => what.to_string(),
        about => about.to_string(),
    };
    match &first.scenario.measure {
        Measure::Load if first.scenario.phases.iter().any(|phase| phase.kind == PhaseKind::Stress) => (
            "a steady load, a rising one until the target is missed, and the steady one again".into(),
            vec![
                offered("steady load"),
                metric("steady p99", "response_ns_p99"),
                derived("breaking point", ScenarioResult::breaking_point),
                derived("time to recover", ScenarioResult::recovery_time),
            ],
        ),
        Measure::Load if is_rising(first) => (
            "a load that rises for as long as requests succeed".into(),
            vec![
                offered("offered"),
                derived("reached", ScenarioResult::reached_rate),
                metric(head_of("cpu_ns_per_commit"), "cpu_ns_per_commit"),
            ],
        ),
        Measure::Load | Measure::Latency if all_read(rows) => (
            about("response times of reads and writes"),
            metrics(&[
                "read_response_ns_p50",
                "write_response_ns_p50",
                "response_ns_p99",
                "success_ratio",
                "cpu_ns_per_commit",
            ]),
        ),
        Measure::Load | Measure::Latency => (
            about("response times"),
            metrics(&["response_ns_p50", "response_ns_p99", "success_ratio", "cpu_ns_per_commit"]),
        ),
        Measure::Throughput(_) => (
            "the highest rate that meets the target, and the CPU time of all replicas at saturation".into(),
            vec![
                metric("highest rate", HIGHEST_RATE),
                metric(head_of(SATURATED_CPU), SATURATED_CPU),
                near_half_load("near half of it", |point| quantity::in_unit(point.offered_per_s, "1/s")),
                near_half_load("p50 there", |point| quantity::in_unit(point.p50_ns as f64, "ns")),
                near_half_load("p99 there", |point| quantity::in_unit(point.p99_ns as f64, "ns")),
            ],
        ),
        Measure::Resources => (
            about("what a commit takes"),
            metrics(&[
                "cpu_ns_per_commit",
                "messages_per_commit",
                "bytes_per_commit",
                "allocations_per_commit",
                "rss_bytes_max",
            ]),
        ),
        Measure::Scalability(sweep) => {
            let peak = sweep.replicas.iter().copied().map(peak_of_size);
            ("peak commits per second by cluster size, in a closed loop".into(), peak.collect())
        }
        _ if has_usual_disks(rows) => {
            ("outage by disk fault, and what the replica did".into(), DISKS.map(disk).into())
        }
        Measure::FaultTolerance(_) | Measure::VirtualFaultTolerance(_) => {
            let given = rows.shown().flat_map(|result| &result.faults);
            let mut names: Vec<&str> = Vec::new();
            for fault in given.filter(|fault| fault.not_measured.is_none()) {
                if !names.contains(&fault.fault.as_str()) {
                    names.push(&fault.fault);
                }
            }
            let outages = names
                .iter()
                .take(FAULTS)
                .map(|name| metric(&name.replace('_', " "), format!("{name}_unavailability_ns")));
            let lost: Column =
                ("lost".into(), Box::new(|result| Some(result.commands_lost()?.to_string().into())));
            let about = match names.contains(&TIMELINE) {
                true => format!("outage; {}", about("events on one timeline")),
                false => "outage by fault, and acknowledged commands that were lost".into(),
            };
            let election: Column =
                ("election time-out".into(), Box::new(|result| Some(election_time_out(result)?.into())));
            (about, outages.chain([election, lost]).collect())
        }
        Measure::Exact(plan) if plan.topologies.len() > 1 => {
            let places = plan.topologies.iter().take(TOPOLOGIES);
            (
                "median latency of clients by topology, counted".into(),
                places.map(|place| latency(place)).collect(),
            )
        }
        Measure::Exact(plan) if plan.costs.is_none() => {
            let all = ["messages_per_commit", "bytes_per_commit", "allocations_per_commit", "recovery_ns"];
            let sizes: Column =
                ("replicas".into(), Box::new(|result| range(result, |cell| Some(cell.replicas.to_string()))));
            (about("what a commit costs, counted"), std::iter::once(sizes).chain(all.map(of_sizes)).collect())
        }
        Measure::Exact(_) => {
            let most: Column = (
                "most commits/s".into(),
                Box::new(|result| {
                    let cells = &result.exact.as_ref()?.cells;
                    let rates = cells.iter().filter_map(|cell| cell.metric("throughput_per_s"));
                    Some(quantity::count(rates.map(|metric| metric.value).max_by(f64::total_cmp)?).into())
                }),
            );
            (about("load in virtual time"), vec![most])
        }
    }
}

/// Whether every row has a median of reads. Registers read under any load, and the protocols beside them would have no median
/// in the columns of reads and writes.
fn all_read(rows: &Rows) -> bool {
    rows.shown().next().is_some() && rows.shown().all(|row| row.metric("read_response_ns_p50").is_some())
}

/// What one fault of a disk did.
fn disk((name, head): (&'static str, &str)) -> Column {
    let shown = move |result: &ScenarioResult| {
        let fault = result.faults.iter().find(|fault| fault.fault == name && fault.not_measured.is_none())?;
        let DiskSights { unavailable, replica, .. } = DiskSights::in_row(result, fault);
        let text = unavailable.map_or(replica.clone(), |unavailable| format!("{unavailable}, {replica}"));
        Some(Shown(text, fault.number("unavailability_ns")))
    };
    (head.into(), Box::new(shown))
}

fn metric(head: &str, name: impl Into<String>) -> Column {
    let name = name.into();
    derived(head, move |result| result.number(&name))
}

fn derived(head: &str, of: impl Fn(&ScenarioResult) -> Option<Number> + 'static) -> Column {
    (head.into(), Box::new(move |result| of(result).map(|number| Shown(number.to_string(), Some(number)))))
}

/// The peak of a size, or of the next larger size that the protocol can have.
fn peak_of_size(size: usize) -> Column {
    let shown = move |result: &ScenarioResult| {
        let Measure::Scalability(sweep) = &result.scenario.measure else { return None };
        let own = sweep.replicas.iter().copied().filter(|&own| own >= size).min()?;
        let number = result.number(&format!("replicas_{own}_peak_per_s"))?;
        let other_size = if own == size { String::new() } else { format!(" with {own}") };
        Some(Shown(format!("{number}{other_size}"), Some(number)))
    };
    (format!("{size} replicas"), Box::new(shown))
}

/// The rates of the measured phase, which may differ between protocols.
fn offered(head: &str) -> Column {
    let shown = |result: &ScenarioResult| {
        let intervals = &result.phases.get(result.scenario.measured_phase()?)?.intervals;
        let first = intervals.first()?.offered_per_s;
        let highest = intervals.iter().map(|interval| interval.offered_per_s).fold(first, f64::max);
        let from = if highest > first { format!("{} to ", quantity::count(first)) } else { String::new() };
        Some((from + &quantity::in_unit(highest, "1/s")).into())
    };
    (head.into(), Box::new(shown))
}

/// A value of the curve near half of the highest rate. At the highest rate itself response times are those of a queue, and
/// depend on how close to the capacity the last probes came.
fn near_half_load(head: &str, of: fn(&CurvePoint) -> String) -> Column {
    let shown = move |result: &ScenarioResult| {
        let found = result.throughput.as_ref()?;
        let half = found.knee.sustainable_per_s? / 2.0;
        let distance = |point: &&CurvePoint| (point.offered_per_s - half).abs();
        let held = found.curve.iter().filter(|point| point.held);
        Some(of(held.min_by(|a, b| distance(a).total_cmp(&distance(b)))?).into())
    };
    (head.into(), Box::new(shown))
}

/// The smallest cluster with the fewest clients at one place.
fn latency(topology: &str) -> Column {
    let place = topology.to_string();
    (
        topology.into(),
        Box::new(move |result| {
            let cell = result.exact.as_ref()?.cells.iter().find(|cell| cell.topology == place)?;
            Some(quantity::in_unit(cell.metric("client_latency_ns_p50")?.value, "ns").into())
        }),
    )
}

/// A cost from the smallest cluster to the largest.
fn of_sizes(name: &'static str) -> Column {
    (
        head_of(name).into(),
        Box::new(move |result| {
            range(result, |cell| {
                let metric = cell.metric(name)?;
                Some(quantity::in_unit(metric.value, &metric.unit))
            })
        }),
    )
}

/// What the smallest and the largest cluster have, with the fewest clients.
fn range(result: &ScenarioResult, of: impl Fn(&ExactCell) -> Option<String>) -> Option<Shown> {
    let ExactResult { cells, .. } = result.exact.as_ref()?;
    let clients = cells.first()?.clients;
    let mut all = cells.iter().filter(|cell| cell.clients == clients).filter_map(of);
    let first = all.next()?;
    match all.next_back() {
        Some(last) if last != first => Some(format!("{first} to {last}").into()),
        _ => Some(first.into()),
    }
}

/// What a reader has to know of the rows, a line each.
fn notes<'a>(rows: &Rows<'a>) -> Vec<String> {
    let of_row = |one: &'a ScenarioResult| {
        one.disturbed.iter().map(move |reason| (one.protocol.as_str(), reason.clone()))
    };
    let disturbed = rows.shown().flat_map(of_row);
    let line = |(names, reason): (Vec<&str>, String)| match names.len() == rows.shown().count() {
        true => reason,
        false => format!("{}: {reason}", names.join(", ")),
    };
    let mut notes: Vec<String> =
        said_once(disturbed).into_iter().map(|said| format!("* {}", line(said))).collect();
    if rows.shown().any(|result| result.outcome == Outcome::Interrupted) {
        notes.push("† interrupted: the numbers cover what ran until then".into());
    }
    let piped = rows.shown().filter(|result| result.metric(THROUGH_PIPE).is_some());
    notes.extend(piped.map(|result| format!("{}: {OF_PROGRAMS}", result.protocol)));
    let left_out = rows.shown().filter_map(ScenarioResult::left_out_share).max_by(f64::total_cmp);
    if let Some(share) = left_out.filter(|_| shows_phases(rows)) {
        notes.push(format!(
            "Response times exclude requests that were in flight while the machine was stalled: {} at most",
            quantity::share(share)
        ));
    }
    let at_least = |result: &ScenarioResult| {
        let (why, name) = (search_ended_by(result)?, &result.protocol);
        Some(format!("≥ {name}: it may sustain more: {why}"))
    };
    notes.extend(rows.shown().filter_map(at_least));
    notes.extend(rows.shown().flat_map(faults_not_measured));
    let held_back =
        |one: &'a ScenarioResult| Some((one.protocol.as_str(), held_back(one.throttled_share()?)));
    let missing = |one: &&'a ScenarioResult| Some((one.protocol.as_str(), missing_numbers(one)?));
    let said = rows.shown().filter_map(held_back).chain(rows.all.iter().filter_map(missing));
    notes
        .extend(said_once(said).into_iter().map(|(names, reason)| format!("{}: {reason}", names.join(", "))));
    notes
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::results::{KneeLimit, RunResults};

    use super::*;
    use crate::report::samples;

    fn of_scenario(run: &RunResults, holds: impl Fn(&Measure) -> bool) -> ScenarioResult {
        run.results.iter().find(|result| holds(&result.scenario.measure)).unwrap().clone()
    }

    #[test]
    fn faults_that_failed_do_not_hide_those_that_were_measured() {
        let mut result = of_scenario(&samples::run(), |one| matches!(one, Measure::FaultTolerance(_)));
        let [measured, failed, ..] = &mut result.faults[..] else { panic!("{:?}", result.faults) };
        let (seen, hidden) = (measured.fault.clone(), failed.fault.clone());
        failed.metrics.clear();
        failed.not_measured = Some("nobody led".into());
        result.outcome = Outcome::Failed { reason: format!("{hidden}: nobody led") };
        let shown = brief_tables([&result]);
        assert!(shown.contains(&seen.replace('_', " ")) && shown.contains(" ms"), "{shown}");
        assert!(shown.contains(&format!("{hidden} not measured: nobody led")), "{shown}");
    }

    #[test]
    fn every_protocol_has_a_median_whichever_of_them_read() {
        let writer = of_scenario(&samples::run(), |one| matches!(one, Measure::Latency));
        let mut reader = writer.clone();
        reader.protocol = "abd".into();
        for name in ["read_response_ns_p50", "write_response_ns_p50"] {
            let mut median = writer.metric("response_ns_p50").unwrap().clone();
            median.name = name.into();
            reader.metrics.push(median);
        }
        let mixed = brief_tables([&writer, &reader]);
        assert_eq!(mixed.matches("2.52 ms").count(), 2, "{mixed}");
        assert!(!mixed.contains("read p50"), "{mixed}");
        let readers = brief_tables([&reader]);
        assert!(readers.contains("read p50") && readers.contains("write p50"), "{readers}");
    }

    #[test]
    fn a_rate_at_which_something_else_ended_the_search_says_what() {
        let mut result = of_scenario(&samples::run(), |one| matches!(one, Measure::Throughput(_)));
        let knee = &mut result.throughput.as_mut().unwrap().knee;
        (knee.sustainable_per_s, knee.broke_at_per_s) = (Some(909.0), None);
        knee.limit = KneeLimit::HighestRate;
        let shown = brief_tables([&result]);
        assert!(shown.contains("limit_per_s was reached"), "{shown}");
    }

    #[test]
    fn every_kind_of_measurement_has_its_numbers_on_a_line_per_protocol() {
        let mut run = samples::run();
        let failed = run.results.iter_mut().find(|result| result.scenario.name == "resources").unwrap();
        failed.outcome = Outcome::Failed { reason: "no cluster".into() };
        failed.withhold();
        let shown = brief_tables(&run.results);
        assert!(shown.lines().all(|line| line.chars().count() <= 120), "{shown}");
        insta::assert_snapshot!(shown);
    }
}
