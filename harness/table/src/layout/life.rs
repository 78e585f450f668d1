//! The columns of the long-life measurement.

use consensus_bench_data::escape::printable;
use consensus_bench_data::metric;
use consensus_bench_data::results::ScenarioResult;

use super::{Headline, Layout, description_or};
use crate::column::Column;
use crate::quantity;

pub(super) fn layout(first: &ScenarioResult, shown: &[&ScenarioResult]) -> Layout {
    let cost = || {
        Column::text("young → aged commit", |row| {
            let [young, aged] = [metric::YOUNG_NS_PER_COMMIT, metric::AGED_NS_PER_COMMIT]
                .map(|key| Some(row.number(key)?.value_text()));
            Some(format!("{} → {}", young?, aged?))
        })
    };
    let pause = || {
        let function = Column::text("in", |row| row.record.paused_in.as_deref().map(printable));
        [
            Column::metric(metric::LONGEST_PAUSE_NS),
            Column::metric(metric::LONGEST_PAUSE_AFTER_COMMANDS).with_heading("after"),
            function,
        ]
    };
    let cut_short = |row: &&ScenarioResult| {
        let planned = quantity::count(row.record.life_planned? as f64);
        let protocol = &row.protocol;
        Some(format!(
            "{protocol}: the time limit ended the run before {planned} commands; `limit_s` sets that limit"
        ))
    };
    let short = [Column::metric(metric::LIFE_COMMANDS), cost(), Column::metric(metric::SETTLED_HEAP_BYTES)]
        .into_iter()
        .chain(pause());
    let full = [metric::LIFE_COMMANDS, metric::LIFE_AGE_NS].map(Column::metric).into_iter().chain([cost()]);
    Layout {
        about: description_or(first, "pauses, ageing and settled memory"),
        short: short.collect(),
        notes: shown.iter().filter_map(cut_short).collect(),
        headline: Headline::for_metric(metric::LONGEST_PAUSE_NS),
        conditions: format!(
            "{} replicas, {}-byte payloads",
            first.scenario.replicas, first.scenario.payload_bytes
        ),
        full: full
            .chain([metric::AGEING_FACTOR, metric::SETTLED_HEAP_BYTES].map(Column::metric))
            .chain(pause())
            .collect(),
        ..Layout::default()
    }
}
