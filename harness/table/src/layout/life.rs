//! The columns of the long-life measurement.

use consensus_bench_data::output::printable;
use consensus_bench_data::row::Row;
use consensus_bench_data::summary::{
    AGED_COST, AGEING, LIFE_AGE, LIFE_COMMANDS, LONGEST_PAUSE, PAUSE_PLACE, SETTLED_MEMORY, YOUNG_COST,
};

use super::{Headline, Layout, description_or};
use crate::column::Column;
use crate::quantity;

pub(super) fn layout(first: &Row, shown: &[&Row]) -> Layout {
    let cost = || {
        Column::text("young → aged commit", |row| {
            let [young, aged] = [YOUNG_COST, AGED_COST].map(|name| Some(row.number(name)?.value_text()));
            Some(format!("{} → {}", young?, aged?))
        })
    };
    let pause = || {
        let function = Column::text("in", |row| row.record.paused_in.as_deref().map(printable));
        [Column::metric(LONGEST_PAUSE), Column::metric(PAUSE_PLACE).with_heading("after"), function]
    };
    let cut_short = |row: &&Row| {
        let (planned, protocol) = (quantity::count(row.record.life_planned? as f64), &row.protocol);
        Some(format!(
            "{protocol}: the time limit ended the run before {planned} commands; `limit_s` sets that limit"
        ))
    };
    let short =
        [Column::metric(LIFE_COMMANDS), cost(), Column::metric(SETTLED_MEMORY)].into_iter().chain(pause());
    let full = [LIFE_COMMANDS, LIFE_AGE].map(Column::metric).into_iter().chain([cost()]);
    Layout {
        about: description_or(first, "pauses, ageing and settled memory"),
        short: short.collect(),
        notes: shown.iter().filter_map(cut_short).collect(),
        headline: Headline::for_metric(LONGEST_PAUSE),
        conditions: format!("{} replicas, {}-byte payloads", first.plan.replicas, first.plan.payload_bytes),
        full: full.chain([AGEING, SETTLED_MEMORY].map(Column::metric)).chain(pause()).collect(),
        ..Layout::default()
    }
}
