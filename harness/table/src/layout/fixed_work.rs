//! The columns of fixed work.

use consensus_bench_data::metric;
use consensus_bench_data::results::ScenarioResult;
use consensus_bench_data::scenario::Lifespan;
use consensus_bench_data::summary::{fewer_clients, fixed_commands, was_cut_short};

use super::{Headline, Layout, describe_closed_loop};
use crate::column::{Column, Shown};
use crate::quantity;

pub(super) fn layout(first: &ScenarioResult, work: Lifespan, shown: &[&ScenarioResult]) -> Layout {
    let clients = first.scenario.clients;
    let planned = quantity::count(fixed_commands(work) as f64);
    let rates = || {
        [
            Column::metric(metric::THROUGHPUT_PER_S),
            Column::metric(metric::CPU_NS_PER_COMMIT),
            Column::metric(metric::FEWER_CLIENTS_PER_S)
                .with_heading(format!("commits/s with\n{} in flight", fewer_clients(clients))),
        ]
    };
    let cut_short = |row: &&ScenarioResult| {
        let done = row.number(metric::FIXED_COMMANDS).filter(|_| was_cut_short(row))?.value_text();
        Some(format!(
            "{}: only {done} commands fitted into the time limit, which `limit_s` sets",
            row.protocol
        ))
    };
    let response = Column::new("mean\nresponse", move |row| {
        Shown::closed_loop_response(clients, row.metric(metric::THROUGHPUT_PER_S)?.value)
    });
    let has_failures =
        |row: &&ScenarioResult| row.metric(metric::SUCCESS_RATIO).is_some_and(|success| success.value < 1.0);
    let success = shown.iter().any(has_failures).then(|| Column::metric(metric::SUCCESS_RATIO));
    let details = [metric::FIXED_COMMANDS, metric::LOG_BYTES_PER_COMMIT].map(Column::metric);
    Layout {
        about: format!("{planned} commands divided by their time, with {clients} in flight"),
        short: rates().into_iter().chain([response]).chain(success).collect(),
        notes: shown.iter().filter_map(cut_short).collect(),
        headline: Headline::for_metric(metric::THROUGHPUT_PER_S),
        conditions: format!("{}, {clients} in flight", describe_closed_loop(first)),
        full: rates().into_iter().chain(details).collect(),
        ..Layout::default()
    }
}
