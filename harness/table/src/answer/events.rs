//! The answer of faults and other events under a constant load, with a line for each of them.

use std::collections::BTreeMap;

use consensus_bench_data::metric::{self, Combination, Key, Variant};
use consensus_bench_data::results::{FaultResult, NumberKind, ScenarioResult};
use consensus_bench_data::scenario::{Clock, Episode, EventKind, EventLoad, FaultKind, TIMELINE};
use consensus_bench_data::summary::ON_TIME_DELAY_MS;
use consensus_bench_stats::median;

use super::command::run_command;
use super::grid::{Case, Grid, Heading};
use super::{Answer, NamedRows, description_or};
use crate::column::Shown;
use crate::disks::{self, describe_replica, format_cycle_share};
use crate::faults::{
    counts_time, describe_beyond_tolerance, describe_violation, format_timeouts, safety_summary, shares_note,
};
use crate::leaderless::leaderless_note;
use crate::notes::{election_time_out, group_by_text};
use crate::numbers::fault_number;
use crate::quantity::{self, counted, in_unit};
use crate::timeline::describe_timeline;

/// The heading of a quantity, and the function that returns its cell.
type EventColumn = (Heading, Box<dyn Fn(&ScenarioResult, &FaultResult) -> Option<Shown>>);

const TIMES_LEGEND: &str = "Times count from the start of a fault, or from its end if it exceeds the tolerance. (1/3) marks a time that was reached in 1 of 3 cycles.";

pub(super) fn answer(first: &ScenarioResult, load: &EventLoad, named: &NamedRows) -> Answer {
    let episodes = first.scenario.episodes();
    let are_faults = episodes.iter().all(|episode| episode.procedures().next().is_none());
    let noun = if are_faults { "fault" } else { "event" };
    let (headings, cells): (Vec<_>, Vec<_>) = columns(noun, named).into_iter().unzip();
    let mut cases = Vec::new();
    for name in crate::fault_names(&named.shown) {
        let label = episodes.iter().find(|episode| episode.name == name).map(describe_episode);
        let label = label.unwrap_or_else(|| name.replace('_', " "));
        for &row in &named.shown {
            let measured =
                row.faults.iter().filter(|fault| fault.fault == name && fault.not_measured.is_none());
            cases.extend(measured.map(|fault| Case {
                row,
                keys: vec![label.clone()],
                cells: cells.iter().map(|cell| cell(row, fault)).collect(),
            }));
        }
    }
    let mut grids = Grid::side_by_side(named, &[noun], &headings, &cases);
    let findings = [describe_sizes(named), describe_losses(named, noun), describe_service(named)].concat();
    let mut notes = Vec::new();
    match grids.first_mut() {
        Some(grid) => drop(grid.findings.splice(..0, findings)),
        None if named.all.iter().any(|row| row.commands_lost().is_some()) => notes = findings,
        None => {}
    }
    let rates = named
        .all
        .iter()
        .filter_map(|row| Some(in_unit(row.scenario.episodes().first()?.load.rate_per_s, "1/s")));
    let rate = crate::distinct(rates.collect::<Vec<_>>().iter().map(String::as_str)).join(" or ");
    let about = match &episodes[..] {
        [only] if only.is_timeline() => {
            format!("{}, under {rate}", description_or(first, "events on one timeline"))
        }
        _ => format!("{} under {rate}", counted(episodes.len(), noun)),
    };
    let repetitions = repetitions_note(load, &episodes, &describe_combinations(&headings, &cases));
    notes.extend([repetitions, tolerance_note(named), samples_note(named)].into_iter().flatten());
    notes.extend(timer_notes(named, &episodes));
    notes.extend(named.shown.iter().flat_map(|row| describe_timeline(row)));
    notes.extend(named.details(detailed_notes(named)));
    Answer { about, grids, notes }
}

/// Returns all quantities that an event may have, the most important first.
fn columns(noun: &str, named: &NamedRows) -> Vec<EventColumn> {
    let faults = || named.shown.iter().flat_map(|row| &row.faults);
    let has = |key| named.is_detailed() || faults().any(|fault| fault.metric(key).is_some());
    let mut columns = vec![
        number("time until the change is done", metric::CHANGED_NS),
        number("outage, the longest time without a commit", metric::UNAVAILABILITY_NS),
    ];
    if has(metric::UNAVAILABILITY_NS_P90) {
        columns.push(number("p90 of the outages", metric::UNAVAILABILITY_NS_P90));
        columns.push(headed("longest", "longest outage", &metric::UNAVAILABILITY_NS.with(Variant::Highest)));
    }
    if named.is_detailed() || faults().any(|fault| fault.lost > 0) {
        columns.push(number("acknowledged writes that were lost", metric::COMMANDS_LOST));
    }
    columns.push(number(&format!("p99 during the {noun}"), metric::RESPONSE_NS_P99_DURING));
    columns.push(column("rate", &format!("commits per second during the {noun}"), rate_during));
    columns.push(column("the replica", "what the replica with that disk did", |_, fault| {
        describe_replica(fault).map(Shown::text)
    }));
    if has(metric::STOPPED_SHARE) {
        columns.push(column(
            metric::NEW_LEADER_NS.quantity().column,
            "time until another replica leads",
            new_leader,
        ));
    }
    columns.push(number("bytes of snapshots sent", metric::SNAPSHOT_BYTES_SENT));
    columns.push(number("messages for the change alone", metric::MESSAGES_PER_CHANGE));
    // A timeline has one line, and so has room for what the absence of a replica costs.
    if named.is_detailed() || faults().any(|fault| fault.fault == TIMELINE) {
        columns.push(time("time from the end until every replica has caught up", metric::CAUGHT_UP_NS));
        columns.push(number("bytes sent to replicas that were down", metric::BYTES_TO_DOWN));
    }
    let served = if counts_time(&named.shown) {
        "share of the time with commits"
    } else {
        "requests served within the time-out"
    };
    columns.extend(named.details([
        headed("shortest", "shortest outage", &metric::UNAVAILABILITY_NS.with(Variant::Lowest)),
        number(served, metric::AVAILABILITY_RATIO),
        number(&format!("requests at most {ON_TIME_DELAY_MS} ms late"), metric::ON_TIME_RATIO),
        number("failed requests", metric::FAILED_REQUESTS),
        time("time until the first commit", metric::FIRST_COMMIT_NS),
        time("time until 95 % of the rate", metric::RECOVERED_NS),
        time("time to drain the backlog", metric::BACKLOG_DRAIN_NS),
        time("time to restart from the log", metric::RESTART_NS),
        time(&format!("p99 before the {noun}"), metric::RESPONSE_NS_P99_BEFORE),
        column(
            metric::READS_ANSWERED_SHARE.quantity().column,
            "whether that replica still served reads at the end",
            |_, fault| {
                Some(Shown::text(format_cycle_share(
                    fault.metric(metric::READS_ANSWERED_SHARE)?,
                    "yes",
                    "no",
                )))
            },
        ),
        number("fsyncs held", metric::FLUSHES_HELD),
        number("fsyncs failed", metric::FLUSHES_FAILED),
        number("floor of the time until the change is done", metric::CHANGED_NS_FLOOR),
        number("Raft's floor of the messages for the change", metric::MESSAGES_PER_CHANGE_FLOOR),
        number("the leader's CPU time", metric::LEADER_CPU_NS),
    ]));
    columns
}

fn column(
    short: &str,
    long: &str,
    cell: impl Fn(&ScenarioResult, &FaultResult) -> Option<Shown> + 'static,
) -> EventColumn {
    (Heading::new(short, long), Box::new(cell))
}

fn number(long: &str, key: &Key) -> EventColumn {
    headed(key.quantity().column, long, key)
}

fn headed(short: &str, long: &str, key: &Key) -> EventColumn {
    let key = key.clone();
    column(short, long, move |row, fault| fault_number(row, fault, &key).map(Shown::from))
}

fn time(long: &str, key: &'static Key) -> EventColumn {
    column(key.quantity().column, long, move |row, fault| time_with_count(row, fault, key))
}

/// Shows the median of a time that only some cycles may have reached, with their number unless all did.
fn time_with_count(row: &ScenarioResult, fault: &FaultResult, key: &Key) -> Option<Shown> {
    let number = fault_number(row, fault, key)?;
    let reached = number.metric.n as usize;
    let is_partial = reached < fault.cycles.len() && number.kind != NumberKind::Absent;
    let mut shown = Shown::from(number);
    if is_partial {
        shown.value += &format!(" ({reached}/{})", fault.cycles.len());
    }
    Some(shown)
}

fn new_leader(row: &ScenarioResult, fault: &FaultResult) -> Option<Shown> {
    if fault.metric(metric::LEADER_ROTATES_SHARE).is_some() {
        return Some(Shown::text("rotates"));
    }
    time_with_count(row, fault, metric::NEW_LEADER_NS).or_else(|| {
        Some(Shown::text(format_cycle_share(fault.metric(metric::REPLACED_SHARE)?, "yes", "never")))
    })
}

/// Returns the definitions of the detailed columns, and what became of each fault that was unsafe or not tolerated.
fn detailed_notes(named: &NamedRows) -> Vec<String> {
    let mut notes = vec![TIMES_LEGEND.into()];
    notes.extend(shares_note(&named.shown));
    if named.shown.iter().flat_map(|row| &row.faults).any(|fault| describe_replica(fault).is_some()) {
        notes.push(disks::LEGEND.into());
    }
    for row in named.all {
        for fault in &row.faults {
            let losses = describe_violation(fault).filter(|_| fault.lost + fault.applied_twice > 0);
            let outcomes = losses.into_iter().chain(describe_beyond_tolerance(row, fault));
            notes.extend(outcomes.map(|outcome| format!("{}, {}: {outcome}", fault.fault, named.name(row))));
        }
    }
    notes
}

/// Returns the median rate of the commands that were both due and acknowledged during a fault. A procedure is too short
/// for a rate, and a timeline has calm periods between its faults.
fn rate_during(_: &ScenarioResult, fault: &FaultResult) -> Option<Shown> {
    if fault.fault == TIMELINE || fault.metrics.is_empty() || fault.metric(metric::CHANGED_NS).is_some() {
        return None;
    }
    let cycles = fault.cycles.iter().filter(|cycle| cycle.fault_ns > 0);
    let mut rates: Vec<_> =
        cycles.map(|cycle| cycle.acknowledged_during as f64 * 1e9 / cycle.fault_ns as f64).collect();
    Some(Shown::in_unit(median(&mut rates)?, "1/s"))
}

/// Names an episode with the strength of its event, as in `slow leader, 20 ms`.
fn describe_episode(episode: &Episode) -> String {
    let name = episode.name.replace('_', " ");
    let strength = episode.events.first().filter(|_| !episode.is_timeline()).and_then(|event| {
        event
            .delay_ms()
            .filter(|&ms| ms > 0.0)
            .map(|ms| format!("{ms} ms"))
            .or(event.lost_share().map(quantity::share))
    });
    strength.map_or_else(|| name.clone(), |strength| format!("{name}, {strength}"))
}

/// Returns a sentence for each set of episodes whose cluster has another size than the scenario's.
fn describe_sizes(named: &NamedRows) -> Vec<String> {
    let of_row = |row: &ScenarioResult| {
        let mut by_size = BTreeMap::<usize, Vec<String>>::new();
        for episode in
            row.scenario.episodes().iter().filter(|episode| episode.members != row.scenario.replicas)
        {
            by_size.entry(episode.members).or_default().push(episode.name.replace('_', " "));
        }
        let sizes = by_size.iter().map(|(size, names)| format!("{size} replicas in {}", names.join(", ")));
        sizes.reduce(|all, one| format!("{all}; {one}"))
    };
    let sizes = group_by_text(&named.shown, of_row).into_iter();
    sizes.map(|(sizes, names)| format!("The cluster of {names} has {sizes}.")).collect()
}

/// States whether acknowledged commands were lost. It covers the rows whose numbers are withheld, as they are after a
/// loss.
fn describe_losses(named: &NamedRows, noun: &str) -> Vec<String> {
    let struck: Vec<_> =
        named.all.iter().filter(|row| row.faults.iter().any(|fault| !fault.cycles.is_empty())).collect();
    if named.is_detailed() || struck.iter().any(|row| row.commands_lost() != Some(0)) {
        return struck.iter().map(|row| safety_summary(row) + ".").collect();
    }
    let cycles = struck.iter().flat_map(|row| &row.faults).map(|fault| fault.cycles.len()).sum();
    vec![format!("No acknowledged command was lost or applied twice, in {}.", counted(cycles, noun))]
}

/// States whether all requests during the events were served, and lists the exceptions of each row.
fn describe_service(named: &NamedRows) -> Vec<String> {
    let mut has_share = false;
    let mut lacks_some = false;
    let mut lines = Vec::new();
    for &row in &named.shown {
        let mut shares = Vec::new();
        let mut failures = Vec::new();
        for fault in &row.faults {
            let name = fault.fault.replace('_', " ");
            let share = fault_number(row, fault, metric::AVAILABILITY_RATIO);
            let failed: u64 = fault.cycles.iter().map(|cycle| cycle.failed).sum();
            has_share |= share.is_some();
            match share {
                Some(share) if share.metric.value < 1.0 || !share.kind.is_value() => {
                    shares.push(format!("{} in {name}", share.value_text()));
                }
                // A procedure has no share, and requests may also fail after a fault's end.
                _ if failed > 0 => failures.push(format!("{failed} in {name}")),
                _ => {}
            }
        }

        if !shares.is_empty() {
            lacks_some = true;
            lines.push(format!("{} served only {}.", named.name(row), shares.join(", ")));
        }
        if !failures.is_empty() {
            lines.push(format!("Requests to {} failed: {}.", named.name(row), failures.join(", ")));
        }
    }

    let what = if counts_time(&named.shown) {
        "of the time had commits".into()
    } else {
        format!("of the requests meanwhile were served within {}", format_timeouts(&named.shown))
    };
    if lacks_some {
        lines.insert(0, format!("Not all {what}."));
    } else if has_share && lines.is_empty() {
        lines.push(format!("100 % {what}."));
    }
    lines
}

/// Names the columns that are no medians, with what they are instead. The headings of extremes say that themselves.
fn describe_combinations(headings: &[Heading], cases: &[Case]) -> Vec<String> {
    let combination_of = |column: usize| {
        cases.iter().find_map(|case| {
            let quantity = case.cells[column].as_ref()?.quantity?;
            Some(case.row.faults.iter().find_map(|fault| fault.metric(quantity))?.combination())
        })
    };

    let mut phrases = Vec::new();
    for (combination, words) in [
        (Combination::Sum, "their sum"),
        (Combination::ShareOfRequests, "of all their requests"),
        (Combination::Maximum, "their maximum"),
    ] {
        let columns = (0..headings.len()).filter(|&column| combination_of(column) == Some(combination));
        let names: Vec<&str> = columns.map(|column| headings[column].short.as_str()).collect();
        if !names.is_empty() {
            phrases.push(format!("{} ({words})", names.join(" and ")));
        }
    }
    phrases
}

/// States how often the events were repeated, which columns are no medians, and how long the faults lasted.
fn repetitions_note(load: &EventLoad, episodes: &[Episode], exceptions: &[String]) -> Option<String> {
    let range = |values: Vec<f64>| {
        let least = values.iter().copied().reduce(f64::min)?;
        let most = values.into_iter().reduce(f64::max)?;
        Some(if least == most { least.to_string() } else { format!("{least} to {most}") })
    };
    let repeats = range(episodes.iter().map(|episode| episode.repeats as f64).collect())?;
    let unit = if load.clock == Clock::Real { "cycle" } else { "seed" };
    let values = match repeats.as_str() {
        "1" => format!("Each value is from one {unit}."),
        _ if exceptions.is_empty() => format!("Values are medians of {repeats} {unit}s."),
        _ => format!("Values are medians of {repeats} {unit}s, except {}.", exceptions.join(", ")),
    };
    let lengths = episodes.iter().flat_map(Episode::faults).map(|event| event.for_s.unwrap_or(load.for_s));
    let lengths = range(lengths.collect()).map(|lengths| {
        format!(" Faults last {lengths} s, and what is measured meanwhile changes with that length.")
    });
    Some(values + &lengths.unwrap_or_default())
}

/// Names the faults that exceed what a protocol tolerates.
fn tolerance_note(named: &NamedRows) -> Option<String> {
    let beyond = |row: &ScenarioResult| {
        let faults = row.faults.iter().filter(|fault| !fault.tolerated && fault.not_measured.is_none());
        faults.map(|fault| fault.fault.replace('_', " ")).reduce(|all, one| format!("{all}, {one}"))
    };
    let lists = group_by_text(&named.shown, beyond)
        .into_iter()
        .map(|(faults, names)| format!("{faults} for {names}"));
    let lists = lists.reduce(|all, one| format!("{all}; {one}"))?;
    Some(format!("Stopping is right where more replicas fail than a protocol tolerates: {lists}."))
}

/// Says how to get a p99 that has too few samples.
fn samples_note(named: &NamedRows) -> Option<String> {
    let lacks = |row: &ScenarioResult| {
        let mut numbers =
            row.faults.iter().filter_map(|fault| fault_number(row, fault, metric::RESPONSE_NS_P99_DURING));
        numbers.any(|number| number.kind == NumberKind::Absent)
    };
    named.names(lacks)?;
    Some(format!(
        "A p99 needs 1500 requests in all cycles: raise `--cycles` or `--rate` of {}.",
        run_command(named, &[])
    ))
}

/// Returns notes on the timers that decide the outages.
fn timer_notes(named: &NamedRows, episodes: &[Episode]) -> Vec<String> {
    let mut notes = Vec::new();
    let faults = || episodes.iter().flat_map(Episode::faults);
    let time_outs = group_by_text(&named.shown, election_time_out).into_iter();
    let time_outs =
        time_outs.map(|(span, names)| format!("{span} for {names}")).collect::<Vec<_>>().join("; ");
    if !time_outs.is_empty() && faults().next().is_some() {
        notes.push(format!("The loss of a leader is noticed after the election time-out: {time_outs}."));
    }
    notes.extend(leaderless_note(named.shown.iter().copied()));
    if named.shown.iter().any(|row| row.family == "gossip") {
        notes.push("The outage of gossip follows its own repair time-outs.".into());
    }
    if episodes.iter().any(|episode| episode.name.starts_with("control")) {
        notes.push("The control injects no fault, so it shows the gaps that occur anyway.".into());
    }
    if faults().any(|event| event.kind == EventKind::Fault(FaultKind::Late)) {
        notes.push(
            "A late replica delays each message by 80 % of the time-out, so gaps are about that long.".into(),
        );
    }
    notes
}
