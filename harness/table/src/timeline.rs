//! Describes how a timeline actually ran, from its row's record.

use consensus_bench_data::results::{CycleRecord, Demand, ScenarioResult, Strike};
use consensus_bench_data::scenario::{TIMELINE, nanos};

/// The maximum number of events in a list.
const MAX_LISTED: usize = 12;
/// The delay below which an event counts as on time.
const MAX_ON_TIME_DELAY_NS: u64 = 20_000_000;

/// Returns a line for each event of the cycle with the median outage. The list is empty if the row has no recorded
/// timeline.
pub(crate) fn describe_timeline(row: &ScenarioResult) -> Vec<String> {
    let cycles = row.faults.iter().filter(|fault| fault.fault == TIMELINE).flat_map(|fault| &fault.cycles);
    let mut cycles = cycles.zip(row.record.cycles_of(TIMELINE)).enumerate();
    let Some((index, (cycle, record))) = cycles.find(|(_, (cycle, _))| cycle.timeline.is_some()) else {
        return Vec::new();
    };
    let which = cycle.seed.map_or(format!("in cycle {}", index + 1), |seed| format!("under seed {seed}"));
    let mut lines = vec![format!("{TIMELINE}, {}, as it ran {which}:", row.protocol)];
    lines
        .extend(truncate_list(describe_events(record).collect()).into_iter().map(|line| format!("  {line}")));
    let beyond = record.stretches(Demand::MayStop).into_iter();
    let beyond =
        beyond.map(|time| format!("{}: exceeds the fault tolerance", format_time_span(time.start, time.end)));
    lines.extend(truncate_list(beyond.collect()).into_iter().map(|line| format!("  {line}")));
    lines
}

/// Returns a line for each event that did not run as planned in some cycle. The line describes the event's worst cycle,
/// and is left out if the description of the timeline has it.
pub(crate) fn timeline_departures(row: &ScenarioResult) -> Vec<String> {
    let cycles = row.record.cycles_of(TIMELINE);
    let mut strikes: Vec<_> = cycles
        .iter()
        .flat_map(numbered_strikes)
        .filter(|(_, one)| describe_deviation(one).is_some())
        .collect();
    strikes.sort_by(|(a, one), (b, other)| {
        one.event.order(&other.event).then(a.cmp(b)).then(other.began_ns.cmp(&one.began_ns))
    });
    strikes.dedup_by_key(|(number, strike)| (*number, strike.event));
    let mut lines: Vec<_> = strikes.into_iter().map(|(_, strike)| describe_strike(strike)).collect();
    let worst = cycles.iter().max_by_key(|cycle| cycle.missed.len());
    lines.extend(worst.into_iter().flat_map(describe_missed_events));
    let described = describe_timeline(row);
    lines.retain(|line| described.iter().all(|said| said.trim_start() != line));
    truncate_list(lines).into_iter().map(|line| format!("{TIMELINE}, {}: {line}", row.protocol)).collect()
}

/// Returns the strikes of a cycle, each with the number of equal events before it.
fn numbered_strikes(record: &CycleRecord) -> impl Iterator<Item = (usize, &Strike)> {
    let before = |index: usize, one: &Strike| {
        record.strikes[..index].iter().filter(|other| other.event == one.event).count()
    };
    record.strikes.iter().enumerate().map(move |(index, one)| (before(index, one), one))
}

fn describe_events(record: &CycleRecord) -> impl Iterator<Item = String> {
    record.strikes.iter().map(describe_strike).chain(describe_missed_events(record))
}

fn describe_strike(strike: &Strike) -> String {
    let replicas: Vec<_> = strike.replicas.iter().map(u32::to_string).collect();
    let whom = match &replicas[..] {
        [one] => format!("replica {one}"),
        several if several.len() > MAX_LISTED => format!("{} replicas", several.len()),
        several => format!("replicas {}", several.join(", ")),
    };
    let when = format_time_span(strike.began_ns, strike.lifted_ns);
    let remark = describe_deviation(strike).unwrap_or_default();
    format!("{when}: {}, {whom}{remark}", strike.event.name())
}

fn describe_missed_events(record: &CycleRecord) -> impl Iterator<Item = String> {
    record.missed.iter().map(|event| {
        format!("{}, due at {} s, had no replica to target", event.name(), event.at_s.unwrap_or(0.0))
    })
}

/// Describes how a strike differed from the scenario, if it did.
fn describe_deviation(strike: &Strike) -> Option<String> {
    let due_s = strike.event.at_s.unwrap_or(0.0);
    let late = (strike.began_ns >= nanos(due_s) + MAX_ON_TIME_DELAY_NS).then(|| format!("due at {due_s} s"));
    let idle = strike.met_no_flush.then(|| "no effect, as nothing was flushed".to_string());
    let remarks: Vec<_> = late.into_iter().chain(idle).collect();
    (!remarks.is_empty()).then(|| format!(" ({})", remarks.join("; ")))
}

fn format_time_span(from_ns: u64, until_ns: u64) -> String {
    let [from, until] = [from_ns, until_ns].map(|ns| (ns as f64 / 1e6).round() / 1e3);
    format!("{from} s to {until} s")
}

fn truncate_list(mut lines: Vec<String>) -> Vec<String> {
    if lines.len() > MAX_LISTED {
        let more = lines.split_off(MAX_LISTED).len();
        lines.push(format!("and {more} more, in results.json"));
    }
    lines
}
