//! Chooses and orders the charts of a page. It begins with those that answer the questions of its scenarios.

use consensus_bench_data::results::ScenarioResult;
use consensus_bench_data::scenario::Work;
use consensus_bench_table::is_rising;

use super::chart::{Card, ChartData, Style, View};
use super::{cards, faults, ids, over_time, parts, phases, scalability};
use crate::material::{Material, Rows};

/// The maximum number of cards that lead a page.
const MAX_LEADING: usize = 4;

/// The order of the leading cards of a run that asks several questions. A card that is missing here is drawn only for
/// runs that ask for it, so it always comes first.
const PRECEDENCE: [&str; 17] = [
    ids::FIXED_WORK,
    ids::LOAD,
    ids::PERCENTILES,
    ids::RECOVERY,
    ids::OUTAGE,
    ids::GROWTH,
    ids::PHASES,
    ids::SCALABILITY,
    ids::RESOURCES,
    ids::LIFE,
    ids::GROUPS,
    ids::WIDE_AREA,
    ids::COST,
    ids::PARTS,
    ids::OVER_TIME,
    ids::TOPOLOGY,
    ids::TREND,
];

/// The name of the panels of resources.
const MAIN_RESOURCES: &str = "the main resources";

/// The views that a card begins with, if it has them.
const FIRST_VIEWS: [&str; 3] = [scalability::BY_SIZE, parts::SHARES, MAIN_RESOURCES];

/// The cards of a page, in their order.
pub(crate) struct Arrangement {
    /// All cards.
    pub(crate) cards: Vec<Card>,
    /// The number of cards at the beginning that answer a scenario's question.
    pub(crate) leading: usize,
}

impl Arrangement {
    /// Arranges the material's charts, with at most `most_points` points per series.
    pub(crate) fn of(material: &Material, most_points: usize) -> Arrangement {
        let scenarios = material.scenarios();
        let mut cards = drawn_cards(material, most_points);
        let mut answers: Vec<_> = scenarios.iter().map(|rows| (rows, answering_cards(rows))).collect();
        for (_, ids) in &mut answers {
            ids.retain(|id| cards.iter().any(|card| card.id == *id));
        }
        let rank = |card: &Card| {
            let place = answers.iter().filter_map(|(_, ids)| ids.iter().position(|id| *id == card.id)).min();
            let precedence = PRECEDENCE.iter().position(|id| *id == card.id);
            let is_asked_for = card.id == ids::GROWTH || precedence.is_none();
            Some((place.or(is_asked_for.then_some(0))?, precedence))
        };
        cards.sort_by_key(|card| (rank(card).is_none(), rank(card)));
        for card in &mut cards {
            let asking = answers.iter().filter(|(_, ids)| ids.contains(&card.id.as_str()));
            put_answers_first(card, &asking.map(|(rows, _)| *rows).collect::<Vec<_>>());
        }
        let leading = cards.iter().filter(|card| rank(card).is_some()).count().min(MAX_LEADING);
        Arrangement { cards, leading }
    }
}

/// Returns the cards without the charts that would tell a reader nothing: those of a single value, and those that
/// overlay what panels show apart. Their data is still exported.
fn drawn_cards(material: &Material, most_points: usize) -> Vec<Card> {
    let mut cards = cards(material, most_points);
    let in_panels = cards.iter().filter(|card| card.id == ids::PHASES).flat_map(|card| &card.views);
    let in_panels: Vec<String> = in_panels.map(|view| view.subject.clone()).collect();
    for Card { id, views, .. } in &mut cards {
        views.retain(|view| {
            compares(&view.chart) && !(id == ids::OVER_TIME && in_panels.contains(&view.subject))
        });
    }
    cards.retain(|card| !card.views.is_empty());
    cards
}

/// Returns whether a chart has at least two measured values.
fn compares(chart: &ChartData) -> bool {
    let measured = chart.series.iter().filter(|series| series.style != Style::Model);
    measured.flat_map(|series| &series.points).nth(1).is_some()
}

/// Returns the ids of the cards that answer a scenario's question, the best one first.
fn answering_cards(rows: &Rows) -> Vec<&'static str> {
    let Some(row) = rows.shown().next() else { return Vec::new() };
    match &row.scenario.work {
        Work::Load => answering_a_load(row),
        Work::Latency => vec![ids::PERCENTILES, ids::PARTS],
        Work::Resources => vec![ids::RESOURCES],
        Work::Throughput(_) if row.scenario.phases.iter().any(|phase| phase.ramp.is_some()) => {
            vec![ids::LOAD, ids::OVER_TIME]
        }
        Work::Throughput(_) => vec![ids::LOAD, ids::PERCENTILES],
        Work::Scalability(_) => vec![ids::SCALABILITY],
        Work::Exact(plan) if plan.topologies.len() > 1 => vec![ids::WIDE_AREA, ids::TOPOLOGY],
        Work::Exact(_) => vec![ids::COST],
        Work::Groups { .. } => vec![ids::GROUPS],
        Work::LongLife(_) => vec![ids::LIFE],
        Work::FixedWork(_) => vec![ids::FIXED_WORK],
        Work::Path => Vec::new(),
        Work::Events { .. } if faults::measured_faults(rows).len() > 1 => vec![ids::RECOVERY, ids::OUTAGE],
        Work::Events { .. } => vec![ids::OUTAGE, ids::RECOVERY],
    }
}

fn answering_a_load(row: &ScenarioResult) -> Vec<&'static str> {
    if phases::is_stressed(row) {
        vec![ids::PHASES]
    } else if is_rising(row) {
        vec![ids::LOAD, ids::OVER_TIME]
    } else {
        vec![ids::PERCENTILES, ids::PARTS]
    }
}

/// Moves the views of the `asking` scenarios to the front. If they ask for resources, the main ones become panels.
fn put_answers_first(card: &mut Card, asking: &[&Rows]) {
    let asker = |view: &View| asking.iter().find(|rows| rows.title == view.subject);
    if card.id == ids::RESOURCES {
        let is_main =
            |view: &&mut View| asker(view).is_some_and(|rows| over_time::is_main_resource(rows, view));
        card.views.iter_mut().filter(is_main).for_each(|view| view.metric = MAIN_RESOURCES.into());
    }
    card.views.sort_by_key(|view| (asker(view).is_none(), !FIRST_VIEWS.contains(&view.metric.as_str())));
}

#[cfg(test)]
mod tests;
