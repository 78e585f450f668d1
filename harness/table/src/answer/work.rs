//! The answers of a given amount of work: a fixed number of commands, a long life, and a workload.

use consensus_bench_data::escape::printable;
use consensus_bench_data::metric;
use consensus_bench_data::results::ScenarioResult;
use consensus_bench_data::scenario::Lifespan;
use consensus_bench_data::summary::{fewer_clients, fixed_commands, was_cut_short};

use super::grid::Grid;
use super::{Answer, NamedRows, description_or};
use crate::column::Column;
use crate::quantity;

pub(super) fn fixed(first: &ScenarioResult, work: Lifespan, named: &NamedRows) -> Answer {
    let clients = first.scenario.clients;
    let mut columns = vec![
        Column::metric(metric::THROUGHPUT_PER_S),
        Column::metric(metric::CPU_NS_PER_COMMIT),
        Column::headed(
            format!("commits/s with\n{} in flight", fewer_clients(clients)),
            metric::FEWER_CLIENTS_PER_S,
        ),
        Column::metric(metric::RESPONSE_NS_MEAN),
        Column::metric(metric::RESPONSE_NS_P99),
    ];
    columns.extend(named.details(
        [metric::RESPONSE_NS_P50, metric::FIXED_COMMANDS, metric::LOG_BYTES_PER_COMMIT].map(Column::metric),
    ));
    let notes = named.shown.iter().filter(|row| was_cut_short(row)).filter_map(|row| {
        let done = row.number(metric::FIXED_COMMANDS)?.value_text();
        Some(format!(
            "{}: only {done} commands fitted into the time limit, which `limit_s` sets",
            row.protocol
        ))
    });
    let planned = quantity::count(fixed_commands(work) as f64);
    Answer {
        about: format!("{planned} commands divided by their time, with {clients} in flight"),
        grids: vec![Grid::of_rows("", named, &columns)],
        notes: notes.collect(),
    }
}

pub(super) fn long_life(first: &ScenarioResult, named: &NamedRows) -> Answer {
    let mut columns = vec![
        Column::metric(metric::LIFE_COMMANDS),
        Column::text("young → aged commit", |row: &ScenarioResult| {
            let [young, aged] =
                [metric::YOUNG_NS_PER_COMMIT, metric::AGED_NS_PER_COMMIT].map(|key| row.number(key));
            Some(format!("{} → {}", young?.value_text(), aged?.value_text()))
        }),
        Column::metric(metric::SETTLED_HEAP_BYTES),
        Column::metric(metric::LONGEST_PAUSE_NS),
        Column::below_caption(metric::LONGEST_PAUSE_AFTER_COMMANDS),
        Column::text("in", |row: &ScenarioResult| row.record.paused_in.as_deref().map(printable)),
    ];
    columns.extend(named.details([metric::LIFE_AGE_NS, metric::AGEING_FACTOR].map(Column::metric)));
    // Only a life in real time has response times.
    let has_failures =
        |row: &&ScenarioResult| row.metric(metric::SUCCESS_RATIO).is_some_and(|one| one.value < 1.0);
    if named.is_detailed() || named.shown.iter().any(has_failures) {
        columns.extend(
            [metric::RESPONSE_NS_MEAN, metric::RESPONSE_NS_P50, metric::RESPONSE_NS_P99].map(Column::metric),
        );
    }
    let notes = named.shown.iter().filter_map(|row| {
        let planned = quantity::count(row.record.life_planned? as f64);
        Some(format!(
            "{}: the time limit ended the run before {planned} commands; `limit_s` sets that limit",
            row.protocol
        ))
    });
    Answer {
        about: description_or(first, "pauses, ageing and settled memory"),
        grids: vec![Grid::of_rows("", named, &columns)],
        notes: notes.collect(),
    }
}

pub(super) fn workload(first: &ScenarioResult, named: &NamedRows) -> Answer {
    let mut keys = vec![
        metric::TOTAL_CPU_NS,
        metric::TOTAL_MESSAGES,
        metric::TOTAL_SENT_BYTES,
        metric::TOTAL_FLUSHES,
        metric::TOTAL_ALLOCATIONS,
        metric::HELD_HEAP_BYTES,
        metric::WAIT_NS_MEAN,
    ];
    keys.extend(named.details(metric::WORKLOAD_COUNTS.iter().copied().filter(|key| !keys.contains(key))));
    let columns: Vec<_> = keys.into_iter().map(Column::metric).collect();
    Answer {
        about: description_or(first, "the costs of a workload"),
        grids: vec![Grid::of_rows("", named, &columns)],
        notes: Vec::new(),
    }
}
