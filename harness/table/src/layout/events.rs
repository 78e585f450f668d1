//! The columns of events under a constant load, in real or virtual time.

use std::collections::BTreeSet;

use consensus_bench_data::escape::printable;
use consensus_bench_data::metric::{self, Part};
use consensus_bench_data::plan::{Clock, Episode, EventKind, EventLoad, TIMELINE, Topic};
use consensus_bench_data::results::FaultResult;
use consensus_bench_data::row::Row;
use consensus_bench_data::scenario::FaultKind;

use super::{Headline, Layout, describe_open_loop, description_or};
use crate::column::{Column, Shown};
use crate::disks::DiskSights;
use crate::faults::{faults_table, share_heads};
use crate::notes::election_time_out;
use crate::numbers::fault_number;
use crate::quantity;
use crate::series::{extra_sheet_tables, series_table, sheet_for_topic};
use crate::virtual_faults::virtual_faults_table;

/// The maximum number of faults that get a column.
const MAX_FAULT_COLUMNS: usize = 3;
/// The most informative disk faults, with their headings. The sheet of all disk faults is too long for a short table.
const DISK_FAULT_COLUMNS: [(&str, &str); 3] = [
    ("disk_stall_leader", "leader disk stall"),
    ("flush_error_once_leader", "leader fsync error"),
    ("flush_error_once_follower", "follower fsync error"),
];
const LEADER_CRASH: &str = "crash_leader";

pub(super) fn layout(load: &EventLoad, rows: &[&Row], shown: &[&Row]) -> Layout {
    let first = rows[0];
    let topic = rows[0].topic();
    let faults = shown.iter().flat_map(|row| &row.faults);
    let measured: Vec<_> = faults.filter(|fault| fault.not_measured.is_none()).collect();
    let details: Vec<fn(&[&Row]) -> String> = match (sheet_for_topic(topic), &load.clock) {
        (Some(_), _) => vec![topic_sheet_table],
        (None, Clock::Real) => vec![faults_table, extra_sheet_tables],
        (None, Clock::Virtual { .. }) => vec![virtual_faults_table, extra_sheet_tables],
    };
    let episodes = episodes_with_columns(measured);
    let layout = Layout {
        headline: headline(&episodes),
        conditions: describe_conditions(first, load),
        details,
        ..Layout::default()
    };
    let has = |name: &str| rows.iter().flat_map(|row| &row.faults).any(|fault| fault.fault == name);
    if topic == Topic::Disks && DISK_FAULT_COLUMNS.iter().all(|(name, _)| has(name)) {
        return Layout {
            about: "outage by disk fault, the requests served within the time-out, and what the replica did"
                .into(),
            headline: headline(&[DISK_FAULT_COLUMNS[0].0.into()]),
            short: DISK_FAULT_COLUMNS.map(disk_fault_column).into(),
            episodes: DISK_FAULT_COLUMNS.map(|(name, _)| name.into()).into(),
            ..layout
        };
    }
    let about = match episodes.iter().any(|name| name == TIMELINE) {
        true => format!("outage; {}", description_or(first, "events on one timeline")),
        false => "outage by fault, and acknowledged commands that were lost".into(),
    };
    let others = [
        Column::text("election time-out", election_time_out),
        Column::text("lost", |row| Some(row.commands_lost()?.to_string())),
    ];
    let short = episodes.iter().flat_map(|name| outage_columns(name, shown)).chain(others).collect();
    Layout {
        about,
        short,
        notes: timer_notes(shown, &episodes),
        episodes,
        sheet: sheet_for_topic(topic),
        ..layout
    }
}

/// Returns notes on the timers that cause outages which the column of election timeouts does not explain.
fn timer_notes(shown: &[&Row], episodes: &[String]) -> Vec<String> {
    let is_late = |episode: &Episode| {
        episodes.contains(&episode.name)
            && episode.events.iter().any(|event| event.kind == EventKind::Fault(FaultKind::Late))
    };
    let late = shown.iter().any(|row| row.plan.episodes().iter().any(is_late));
    let late = late.then(|| {
        "A late replica delays each message by 80 % of the time-out, so gaps are about that long".into()
    });
    let gossip = shown.iter().filter(|row| row.family == "gossip").map(|row| row.protocol.as_str());
    let gossip = gossip.collect::<Vec<_>>().join(", ");
    let gossip = (!gossip.is_empty())
        .then(|| format!("{gossip}: gossip has no leader; its outage depends on its own repair time-outs"));
    late.into_iter().chain(gossip).collect()
}

fn topic_sheet_table(rows: &[&Row]) -> String {
    let sheet = rows.first().and_then(|first| sheet_for_topic(first.topic()));
    sheet.map(|sheet| series_table(sheet, rows)).unwrap_or_default()
}

fn describe_conditions(first: &Row, load: &EventLoad) -> String {
    let rate = quantity::count(load.rate_per_s);
    match &load.clock {
        Clock::Real => format!("{} at {rate}/s", describe_open_loop(first)),
        Clock::Virtual { topology, clients } => format!(
            "{} replicas on {}, {}-byte payloads, {clients} clients that send {rate}/s in total at even intervals",
            first.plan.replicas,
            printable(topology),
            first.plan.payload_bytes
        ),
    }
}

/// Returns the headline: the outage after the leader's crash, or else the outage of the first episode.
fn headline(episodes: &[String]) -> Headline {
    let chosen = episodes.iter().find(|name| *name == LEADER_CRASH).or(episodes.first());
    let episode = Part::Episode(chosen.map_or(LEADER_CRASH, String::as_str).into());
    Headline {
        metric: metric::UNAVAILABILITY_NS.at(episode.clone()),
        head: format!("outage, {}", episode.in_words()),
    }
}

/// Returns the episodes that get columns. Episodes beyond the protocol's tolerance come last, because their outage is
/// mostly just their duration.
fn episodes_with_columns(mut measured: Vec<&FaultResult>) -> Vec<String> {
    measured.sort_by_key(|fault| !fault.tolerated);
    let mut seen = BTreeSet::new();
    measured
        .iter()
        .map(|fault| &fault.fault)
        .filter(|name| seen.insert(*name))
        .take(MAX_FAULT_COLUMNS)
        .cloned()
        .collect()
}

/// Returns an episode's columns for the outage (the longest time without a commit), and for the shares of its
/// requests that were served, and served without much delay.
fn outage_columns(name: &str, shown: &[&Row]) -> [Column; 3] {
    let [served, punctual] = share_heads(shown, " ");
    let episode = Part::Episode(name.into());
    [
        Column::metric(&metric::UNAVAILABILITY_NS.at(episode.clone())).with_heading(episode.in_words()),
        Column::metric(&metric::AVAILABILITY_RATIO.at(episode.clone())).with_heading(served),
        Column::metric(&metric::ON_TIME_RATIO.at(episode)).with_heading(punctual),
    ]
}

/// Returns the column with the effects of one disk fault.
fn disk_fault_column((name, head): (&'static str, &str)) -> Column {
    Column::new(head, move |row| {
        let fault = row.faults.iter().find(|fault| fault.fault == name && fault.not_measured.is_none())?;
        let DiskSights { unavailable, replica, .. } = DiskSights::in_row(row, fault);
        let served = fault.number(metric::AVAILABILITY_RATIO).map(|share| share.value_text());
        let value = unavailable.into_iter().chain(served).chain([replica]).collect::<Vec<_>>().join(", ");
        Some(Shown { value, bounds: None, number: fault_number(row, fault, metric::UNAVAILABILITY_NS) })
    })
}
