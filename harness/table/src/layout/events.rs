//! The layout of events under a constant load, in real or virtual time.

use consensus_bench_data::escape::printable;
use consensus_bench_data::metric::{self, Part};
use consensus_bench_data::results::ScenarioResult;
use consensus_bench_data::scenario::{Clock, EventLoad};

use super::{Headline, Layout, describe_open_loop};
use crate::faults::faults_table;
use crate::quantity;
use crate::series::{extra_sheet_tables, series_table, sheet_for_topic};
use crate::virtual_faults::virtual_faults_table;

/// The episodes whose outage is the headline, in order of preference.
const HEADLINE_EPISODES: [&str; 2] = ["crash_leader", "disk_stall_leader"];

pub(super) fn layout(load: &EventLoad, rows: &[&ScenarioResult], shown: &[&ScenarioResult]) -> Layout {
    let first = rows[0];
    let details: Vec<fn(&[&ScenarioResult]) -> String> = match (sheet_for_topic(first.topic()), &load.clock) {
        (Some(_), _) => vec![topic_sheet_table],
        (None, Clock::Real) => vec![faults_table, extra_sheet_tables],
        (None, Clock::Virtual { .. }) => vec![virtual_faults_table, extra_sheet_tables],
    };
    Layout {
        headline: headline(shown),
        conditions: describe_conditions(first, load),
        details,
        ..Layout::default()
    }
}

fn topic_sheet_table(rows: &[&ScenarioResult]) -> String {
    let sheet = rows.first().and_then(|first| sheet_for_topic(first.topic()));
    sheet.map(|sheet| series_table(sheet, rows)).unwrap_or_default()
}

fn describe_conditions(first: &ScenarioResult, load: &EventLoad) -> String {
    let rate = quantity::count(load.rate_per_s);
    match &load.clock {
        Clock::Real => format!("{} at {rate}/s", describe_open_loop(first)),
        Clock::Virtual { topology, clients } => format!(
            "{} replicas on {}, {}-byte payloads, {clients} clients that send {rate}/s in total at even intervals",
            first.scenario.replicas,
            printable(topology),
            first.scenario.payload_bytes
        ),
    }
}

/// Returns the headline: the outage of a preferred episode, or else of the first one. Episodes beyond the protocol's
/// tolerance come last, because their outage is mostly just their duration.
fn headline(shown: &[&ScenarioResult]) -> Headline {
    let measured = shown.iter().flat_map(|row| &row.faults).filter(|fault| fault.not_measured.is_none());
    let preference = |name: &str| HEADLINE_EPISODES.iter().position(|one| *one == name).unwrap_or(usize::MAX);
    let chosen = measured.min_by_key(|fault| (preference(&fault.fault), !fault.tolerated));
    let episode = Part::Episode(chosen.map_or(HEADLINE_EPISODES[0], |fault| &fault.fault).into());
    Headline {
        metric: metric::UNAVAILABILITY_NS.at(episode.clone()),
        head: format!("outage, {}", episode.in_words()),
    }
}
