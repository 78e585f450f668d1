//! The sentences below the summary's table: a few in the terminal, and all its conditions on the page.

use consensus_bench_data::escape::printable;
use consensus_bench_data::metric;
use consensus_bench_data::results::{NO_OP, ScenarioResult};
use consensus_bench_data::scenario::Work;
use consensus_bench_data::summary::{fixed_commands, was_cut_short};
use consensus_bench_table::{
    distinct, had_no_leader, note_on_power_failures, offered_rates, quantity, read_notes, wrapped,
};

use super::families::{Entry, Family, Measure};
use super::join_with_and;

/// The number of lines that the legend may take in a terminal.
const MAX_LINES: usize = 3;
const POINTER: &str = "The report has all conditions.";

/// Returns the lines for a terminal, with as many of the sentences that a reader needs most as fit.
pub(crate) fn short_legend(families: &[Family], columns: usize) -> Vec<String> {
    let lines = |text: &str| wrapped(&printable(&format!("{text}{POINTER}")), " ", columns);
    let mut text = String::new();
    for sentence in main_sentences(families) {
        let longer = format!("{text}{sentence} ");
        if lines(&longer).len() <= MAX_LINES {
            text = longer;
        }
    }
    lines(&text)
}

/// Returns all sentences.
pub(crate) fn all_conditions(families: &[Family]) -> Vec<String> {
    let commands = |measure| {
        condition(families, measure, |row| match row.scenario.work {
            Work::FixedWork(work) => Some(quantity::count(fixed_commands(work) as f64)),
            _ => None,
        })
    };
    let floors = [Measure::P50, Measure::P99].into_iter().filter_map(|measure| {
        let number = families.iter().find_map(|family| family.floor?.number(measure.key()))?;
        Some(format!("a {} of {}", measure.head(), number.short_text()))
    });
    let intervals = entries(families, Measure::Pause).filter_map(|entry| {
        Some(format!("{}'s {}", entry.row.protocol, entry.row.record.compacted_by.as_ref()?))
    });
    let life =
        condition(families, Measure::Pause, |row| Some(row.number(metric::LIFE_COMMANDS)?.value_text()));
    let gossip =
        families.iter().filter(|family| family.name == "gossip").map(|family| family.protocol.into());
    let others = [
        commands(Measure::Throughput).map(|count| {
            format!("Commits/s are those of {count} commands, and a range beside them spans the rounds.")
        }),
        commands(Measure::DurableThroughput)
            .map(|count| format!("With TCP and a log, there were {count} commands.")),
        commands(Measure::DurableThroughput)
            .and(listed(gossip))
            .map(|names| format!("There is no log in {names}.")),
        listed(floors).map(|times| format!("The benchmark's floor, {NO_OP}, has {times}.")),
        life.map(|commands| format!("Memory and the longest pause are those of {commands} commands.")),
        listed(intervals).map(|settings| format!("They follow {settings}.")),
    ];
    main_sentences(families).into_iter().chain(others.into_iter().flatten()).collect()
}

/// Returns the sentences without which the table would be misread, the most important first.
fn main_sentences(families: &[Family]) -> Vec<String> {
    let all = || families.iter().flat_map(|family| &family.entries);
    let rows: Vec<_> = families.iter().filter_map(|family| Some(family.entries.first()?.row)).collect();
    let cut_short =
        distinct(all().filter(|entry| was_cut_short(entry.row)).map(|entry| entry.row.protocol.as_str()));
    let target =
        condition(families, Measure::Sustained, |row| Some(row.scenario.target.response_p99_ms.to_string()));
    let outage = match entries(families, Measure::Outage).any(|entry| had_no_leader(entry.row)) {
        true => "The outage follows a crash of the leader, or else of replica 0.",
        false => "The outage follows a crash of the leader.",
    };
    let mut sentences = Vec::from_iter(describe_loads(families));
    if all().any(Entry::is_disturbed) {
        sentences.push("A * marks a disturbed measurement.".into());
    }
    sentences
        .extend(read_notes(&rows).into_iter().chain(note_on_power_failures(&rows)).map(|note| note + "."));
    sentences.extend(target.map(|ms| format!("The sustained rate kept p99 ≤ {ms} ms.")));
    if all().any(|entry| entry.of_harness.is_some()) {
        sentences.push("CPU time has the harness's share in brackets.".into());
    }
    sentences.extend(entries(families, Measure::Outage).next().map(|_| outage.into()));
    if !cut_short.is_empty() {
        sentences.push(format!("Time ran out before the last command for {}.", join_with_and(&cut_short)));
    }
    if all().any(|entry| entry.number.recurs) {
        sentences.push("A recurring outage is the longest of several.".into());
    }
    sentences
}

fn describe_loads(families: &[Family]) -> Option<String> {
    let clients = |measure| condition(families, measure, |row| Some(row.scenario.clients.to_string()));
    let in_flight = match (clients(Measure::Throughput), clients(Measure::DurableThroughput)) {
        (Some(usual), Some(durable)) if usual != durable => {
            Some(format!("{usual} requests in flight ({durable} with TCP and log)"))
        }
        (usual, durable) => usual.or(durable).map(|count| format!("{count} requests in flight")),
    };
    match (in_flight, condition(families, Measure::P50, |row| offered_rates(row.measured_intervals()))) {
        (Some(load), Some(rate)) => {
            Some(format!("Rates were measured with {load}, and p50 and p99 at {rate}."))
        }
        (Some(load), None) => Some(format!("Rates were measured with {load}.")),
        (None, rate) => rate.map(|rate| format!("Response times were measured at {rate}.")),
    }
}

fn entries<'a>(families: &'a [Family], measure: Measure) -> impl Iterator<Item = &'a Entry<'a>> {
    families.iter().filter_map(move |family| family.entry(measure))
}

/// Returns the distinct texts that `text` gives for the rows of a column, or `None` if there are none.
fn condition(
    families: &[Family],
    measure: Measure,
    text: fn(&ScenarioResult) -> Option<String>,
) -> Option<String> {
    let texts: Vec<_> = entries(families, measure).filter_map(|entry| text(entry.row)).collect();
    Some(distinct(texts.iter().map(String::as_str)).join(" or ")).filter(|texts| !texts.is_empty())
}

fn listed(texts: impl Iterator<Item = String>) -> Option<String> {
    let texts: Vec<_> = texts.collect();
    Some(join_with_and(&texts.iter().map(String::as_str).collect::<Vec<_>>())).filter(|list| !list.is_empty())
}
