//! What a target or a run measured, in a small table: a line per protocol, with the numbers that its scenario is about.
//! Everything else is on the page.

use std::collections::BTreeSet;
use std::ops::Range;

use consensus_bench_data::plan::{TIMELINE, Topic};
use consensus_bench_data::results::{
    CurvePoint, ExactCell, ExactResult, Metric, Number, OF_PROGRAMS, Outcome, ScenarioResult, THROUGH_PIPE,
    head_of,
};
use consensus_bench_data::scenario::{Measure, PhaseKind};
use consensus_bench_data::summary::{
    HIGHEST_RATE, MEMORY_COMMANDS, OWN_MEMORY, SATURATED_CPU, resident_memory,
};
use consensus_bench_data::topology;
use consensus_bench_table::quantity::{self, NOTHING};
use consensus_bench_table::{
    DiskSights, QUEUEING_MARK, Table, election_time_out, fault_lengths, faults_not_measured, held_back,
    legend, missing_numbers, read_notes, response_notes, search_ended_by, sheet_of_rows, sheet_table,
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
/// A wider table comes in two parts.
const WIDEST: usize = 120;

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
    let (mut lines, mut numbers) = (Vec::new(), Vec::new());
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
        lines.push(cells);
    }
    let place = place.map(|place| format!(" [{place}]")).unwrap_or_default();
    let mut parts = vec![format!("{}{place}: {about}", rows.scenario)];
    if rows.shown().next().is_some() {
        parts.push(fitted(&heads, &lines));
    }
    parts.extend(legend(&numbers));
    if let Some(lengths) = fault_lengths(&Vec::from_iter(rows.shown()), &shown_faults(rows)) {
        parts.push(format!("Available: the share of the fault's time with commits. {lengths}"));
    }
    if shows_phases(rows) {
        parts.extend(response_notes(&Vec::from_iter(rows.shown())));
    }
    parts.extend(notes(rows));
    parts.join("\n")
}

/// One table, or two that both begin with the names. Columns stay in pairs, such as an outage and its availability.
fn fitted(heads: &[&str], lines: &[Vec<String>]) -> String {
    let part = |columns: Range<usize>| {
        let lines = lines.iter().map(|line| [&line[..1], &line[columns.clone()]].concat());
        Table::new(&[&heads[..1], &heads[columns.clone()]].concat()).with_rows(lines).compact().terminal()
    };
    let (whole, second) = (part(1..heads.len()), 1 + (heads.len() / 2).next_multiple_of(2));
    match second >= heads.len() || whole.lines().all(|line| line.chars().count() <= WIDEST) {
        true => whole,
        false => format!("{}\n{}", part(1..second), part(second..heads.len())),
    }
}

/// The faults that have columns. Those beyond tolerance come last, as their outage is mostly their own length.
fn shown_faults<'a>(rows: &Rows<'a>) -> Vec<&'a str> {
    if has_usual_disks(rows) {
        return DISKS.map(|(name, _)| name).into();
    }
    let given = rows.shown().flat_map(|result| &result.faults);
    let mut measured = Vec::from_iter(given.filter(|fault| fault.not_measured.is_none()));
    measured.sort_by_key(|fault| !fault.tolerated);
    let mut seen = BTreeSet::new();
    measured.iter().map(|fault| fault.fault.as_str()).filter(|name| seen.insert(*name)).take(FAULTS).collect()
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
            vec![offered("offered"), derived("reached", ScenarioResult::reached_rate)],
        ),
        Measure::Load | Measure::Latency if all_read(rows) => (
            about("response times of reads and writes"),
            at_its_rate(metrics(&[
                "read_response_ns_p50",
                "write_response_ns_p50",
                "response_ns_p99",
                "success_ratio",
            ])),
        ),
        Measure::Load | Measure::Latency => (
            about("response times"),
            at_its_rate(metrics(&["response_ns_p50", "response_ns_p99", "success_ratio"])),
        ),
        Measure::Throughput(_) => (
            "the highest rate that meets the target, and the CPU time of all replicas at saturation".into(),
            vec![
                metric("highest rate", HIGHEST_RATE),
                metric(head_of(SATURATED_CPU), SATURATED_CPU),
                near_half_load("near half of it", "throughput_per_s", |point| point.offered_per_s),
                near_half_load("p50 there", "response_ns_p50", |point| point.p50_ns as f64),
                near_half_load("p99 there", "response_ns_p99", |point| point.p99_ns as f64),
            ],
        ),
        Measure::Resources => {
            let mut columns: Vec<Column> =
                metrics(&["messages_per_commit", "bytes_per_commit", "allocations_per_commit"]);
            if rows.shown().any(|row| row.metric(OWN_MEMORY).is_some()) {
                columns.push(metric(
                    &format!("heap at {} commands", quantity::count(MEMORY_COMMANDS as f64)),
                    OWN_MEMORY,
                ));
            }
            if rows.shown().any(|row| resident_memory(row).is_some()) {
                let is_library = |row: &ScenarioResult| row.metric("messages_per_commit").is_some();
                let is_placed = rows.shown().any(|row| is_library(row) && resident_memory(row).is_some());
                let head = if is_placed { "resident, with harness" } else { head_of("rss_bytes_max") };
                columns.push(derived(head, resident_memory));
            }
            (about("what a commit takes"), at_its_rate(columns))
        }
        Measure::Scalability(sweep) => {
            let cells = rows.shown().flat_map(|result| &result.scalability).flat_map(|found| &found.cells);
            let sizes = BTreeSet::from_iter(cells.map(|cell| cell.replicas));
            let most = quantity::counted(sweep.clients.iter().copied().max().unwrap_or(1), "client");
            let about =
                format!("the most commits per second that were measured, in closed loops of up to {most}");
            (about, sizes.into_iter().map(best_of_size).collect())
        }
        _ if has_usual_disks(rows) => {
            ("outage and availability by disk fault, and what the replica did".into(), DISKS.map(disk).into())
        }
        Measure::FaultTolerance(_) | Measure::VirtualFaultTolerance(_) => {
            let names = shown_faults(rows);
            let outages = names.iter().flat_map(|name| outage(name));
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
                format!(
                    "median latency by topology with {}, counted (and the number of replicas)",
                    first_load(first)
                ),
                places.map(|place| latency(place)).collect(),
            )
        }
        Measure::Exact(plan) if plan.costs.is_none() => {
            let all = ["messages_per_commit", "bytes_per_commit", "allocations_per_commit"];
            let sizes: Column =
                ("replicas".into(), Box::new(|result| range(result, |cell| Some(cell.replicas.to_string()))));
            (
                format!("what a commit costs with {}, counted", first_load(first)),
                std::iter::once(sizes).chain(all.map(of_sizes)).collect(),
            )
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
        let available = fault.number("availability_ratio").map(|number| number.value_text());
        let text = Vec::from_iter(unavailable.into_iter().chain(available).chain([replica])).join(", ");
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

/// The longest time without a commit during a fault, and the share of its time with commits.
fn outage(fault: &str) -> [Column; 2] {
    let name = format!("{fault}_availability_ratio");
    let available = move |result: &ScenarioResult| Some(result.number(&name)?.value_text().into());
    [
        metric(&fault.replace('_', " "), format!("{fault}_unavailability_ns")),
        (head_of("availability_ratio").into(), Box::new(available)),
    ]
}

/// The highest throughput that clusters of exactly this size had.
fn best_of_size(size: usize) -> Column {
    derived(&quantity::counted(size, "replica"), move |result| {
        let clients = result.scalability.as_ref()?.best_of(size)?.clients;
        result.number(&format!("replicas_{size}_clients_{clients}_throughput_per_s"))
    })
}

/// Columns of a constant load, between its rate and the CPU use at that rate. Below saturation most CPU time goes into
/// waking up, so it is not the cost of a commit.
fn at_its_rate(columns: Vec<Column>) -> Vec<Column> {
    let busy = |result: &ScenarioResult| {
        let (mut cpu, rate) = (result.number("cpu_ns_per_commit")?, result.metric("throughput_per_s")?);
        (cpu.metric.name, cpu.metric.value) = ("core_share".into(), cpu.metric.value * rate.value / 1e9);
        Some(Shown(cpu.value_text(), None))
    };
    let busy: Column = ("CPU, of a core".into(), Box::new(busy));
    [offered("offered")].into_iter().chain(columns).chain([busy]).collect()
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
fn near_half_load(head: &str, name: &'static str, of: fn(&CurvePoint) -> f64) -> Column {
    derived(head, move |result| {
        let (found, Measure::Throughput(search)) = (result.throughput.as_ref()?, &result.scenario.measure)
        else {
            return None;
        };
        let half = found.knee.sustainable_per_s? / 2.0;
        let distance = |point: &&CurvePoint| (point.offered_per_s - half).abs();
        let held = found.curve.iter().filter(|point| point.held);
        let point = held.min_by(|a, b| distance(a).total_cmp(&distance(b)))?;
        let samples = (point.offered_per_s * search.probe_s).max(2.0) as u64;
        Some(Number::of(&Metric::measured(name, of(point), None, samples)))
    })
}

/// The load of the cells that short tables show of what was counted.
fn first_load(result: &ScenarioResult) -> String {
    let Measure::Exact(plan) = &result.scenario.measure else { return String::new() };
    match (plan.clients.first(), plan.rates_per_s.first()) {
        (None, Some(&rate)) => quantity::in_unit(rate, "1/s"),
        (clients, _) => quantity::counted(clients.copied().unwrap_or(0), "client"),
    }
}

/// The smallest cluster that has a replica in every region of a topology, or else the largest one.
fn latency(topology: &str) -> Column {
    let regions = topology::built_in(topology).map_or(1, |known| known.regions.len());
    let place = topology.to_string();
    let shown = move |result: &ScenarioResult| {
        let cells = &result.exact.as_ref()?.cells;
        let clients = cells.first()?.clients;
        let mut here = cells.iter().filter(|cell| cell.topology == place && cell.clients == clients);
        let cell = here.clone().find(|cell| cell.replicas >= regions).or_else(|| here.next_back())?;
        let time = quantity::in_unit(cell.metric("client_latency_ns_p50")?.value, "ns");
        Some(format!("{time} ({})", cell.replicas).into())
    };
    (topology.into(), Box::new(shown))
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
    notes.extend(read_notes(&Vec::from_iter(rows.shown())));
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
    use consensus_bench_data::analysis::{Rounds, scalability};
    use consensus_bench_data::results::{FaultResult, KneeLimit, RunResults};
    use consensus_bench_run::measure::fault_metrics_of_scenario;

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

    fn cells_of(shown: &str, protocol: &str) -> Vec<String> {
        let line = shown.lines().find(|line| line.starts_with(&format!(" {protocol} "))).unwrap();
        line.split("  ").map(str::trim).filter(|cell| !cell.is_empty()).skip(1).map(String::from).collect()
    }

    fn set(result: &mut ScenarioResult, name: &str, value: f64) {
        let metric = result.metrics.iter_mut().find(|metric| metric.name == name).unwrap();
        (metric.value, metric.lower, metric.upper) = (value, None, None);
    }

    #[test]
    fn scalability_shows_what_was_measured_under_the_size_that_it_was_measured_with() {
        let of_size = |protocol: &str, replicas| {
            let mut result = of_scenario(&samples::run(), |one| matches!(one, Measure::Scalability(_)));
            // No smooth law goes through the best of these.
            let rounds = [(1, 100e3), (4, 300e3), (16, 516e3), (64, 300e3), (256, 310e3)]
                .map(|(clients, rate)| Rounds { replicas, clients, rounds_per_s: vec![rate; 2] });
            let (found, metrics) = scalability(&rounds, 1);
            (result.protocol, result.scalability, result.metrics) = (protocol.into(), Some(found), metrics);
            result
        };
        let shown = brief_tables(&[of_size("abd", 5), of_size("pbft", 7)]);
        assert_eq!(cells_of(&shown, "protocol"), ["5 replicas", "7 replicas"]);
        assert_eq!([cells_of(&shown, "abd"), cells_of(&shown, "pbft")], [["516k/s", "-"], ["-", "516k/s"]]);
    }

    #[test]
    fn a_constant_load_says_its_rate_its_cpu_use_and_that_it_was_too_much() {
        let mut result = of_scenario(&samples::run(), |one| matches!(one, Measure::Latency));
        assert!(!brief_tables([&result]).contains("does not carry"));
        set(&mut result, "cpu_ns_per_commit", 34_000.0);
        set(&mut result, "throughput_per_s", 1_000.0);
        set(&mut result, "success_ratio", 0.17);
        let shown = brief_tables([&result]);
        let cells = cells_of(&shown, "raft-rs");
        assert!(cells[0].ends_with("/s") && cells[3..] == ["17 %", "3.40 %"], "{shown}");
        assert!(
            shown.contains("raft-rs does not carry") && shown.contains("17 % of the requests"),
            "{shown}"
        );
    }

    #[test]
    fn an_availability_stands_beside_each_outage_and_wide_tables_come_in_parts() {
        let mut result = of_scenario(&samples::run(), |one| matches!(one, Measure::FaultTolerance(_)));
        let mut fault = result.faults[0].clone();
        fault.metrics.push(Metric::measured("availability_ratio", 0.09, None, 2));
        let named = |name: &str, tolerated| FaultResult { fault: name.into(), tolerated, ..fault.clone() };
        result.faults =
            vec![named("cut_majority", false), named("a", true), named("b", true), named("c", true)];
        result.metrics = fault_metrics_of_scenario(&result.faults);
        let shown = brief_tables([&result]);
        assert_eq!(cells_of(&shown, "protocol"), ["a", "available", "b", "available"], "{shown}");
        assert_eq!(shown.matches(" 9 %").count(), 3, "{shown}");
        assert!(shown.contains("Faults last ") && !shown.contains("majority"), "{shown}");
    }

    #[test]
    fn a_topology_is_shown_with_a_cluster_that_fills_it() {
        let mut result = of_scenario(&samples::run(), |one| matches!(one, Measure::Exact(_)));
        let cells = &mut result.exact.as_mut().unwrap().cells;
        let cell =
            |topology: &str, replicas| ExactCell { topology: topology.into(), replicas, ..cells[0].clone() };
        *cells = vec![cell("wan3", 5), cell("wan3", 13), cell("planet13", 5), cell("planet13", 13)];
        for (topology, size) in [("wan3", "(5)"), ("planet13", "(13)")] {
            let Shown(text, _) = latency(topology).1(&result).unwrap();
            assert!(text.ends_with(size), "{text}");
        }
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
