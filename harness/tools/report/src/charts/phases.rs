//! Charts of a stress test, with a panel for each protocol, because each has its own loads and its own phases.

use consensus_bench_data::results::ScenarioResult;
use consensus_bench_data::scenario::PhaseKind;

use super::chart::{Card, ChartData, ReferenceLine, Scale};
use super::over_time::{IntervalMeasure, load_chart};
use super::{card_from_views, ids, view};
use crate::material::{Material, Rows};

const ABOUT: &str = "Each panel has its own scales and phases, because a ramp ends soon after the protocol's breaking \
                     point. Where the commits depart from the offered rate, the protocol no longer keeps up.";

/// Returns whether a row's load has a stress phase.
pub(super) fn is_stressed(row: &ScenarioResult) -> bool {
    row.phases.iter().any(|phase| phase.phase == PhaseKind::Stress)
}

/// Returns the card for all scenarios with a stress phase.
pub(super) fn card(material: &Material) -> Option<Card> {
    let mut views = Vec::new();
    for rows in material.scenarios().iter().filter(|rows| rows.shown().any(is_stressed)) {
        for measure in IntervalMeasure::of(rows) {
            views.extend(
                rows.shown().map(|row| view(&rows.title, measure.label(), panel(rows, row, measure))),
            );
        }
    }
    card_from_views(ids::PHASES, "Where does it break, and how does it recover?", ABOUT, views)
}

fn panel(rows: &Rows, row: &ScenarioResult, measure: IntervalMeasure) -> ChartData {
    let mut chart = load_chart(rows, &[row], measure);
    chart.title = format!("{}, {}: {}", rows.title, rows.name_of(row), measure.label());
    let level = |at, label| ReferenceLine { of_x: false, at, label };
    match measure {
        IntervalMeasure::Commits => {
            let broke = row.breaking_point().filter(|rate| rate.kind.is_value());
            chart
                .references
                .extend(broke.map(|rate| {
                    level(rate.metric.value, format!("breaks at {} offered", rate.value_text()))
                }));
            chart
        }
        IntervalMeasure::P99 => {
            let target_ms = row.scenario.target.response_p99_ms;
            chart.references.push(level(target_ms * 1e6, format!("target: {target_ms} ms")));
            chart.on(Scale::Log)
        }
        IntervalMeasure::Failures => chart,
    }
}
