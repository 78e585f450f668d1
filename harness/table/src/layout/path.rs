//! The columns of a workload.

use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::results::ScenarioResult;
use consensus_bench_run::workloads::COUNTS;

use super::{Headline, Layout, description_or};
use crate::column::Column;

const SHORT: [&Key; 7] = [
    metric::TOTAL_CPU_NS,
    metric::TOTAL_MESSAGES,
    metric::TOTAL_SENT_BYTES,
    metric::TOTAL_FLUSHES,
    metric::TOTAL_ALLOCATIONS,
    metric::HELD_HEAP_BYTES,
    metric::WAIT_NS_MEAN,
];

pub(super) fn layout(first: &ScenarioResult) -> Layout {
    Layout {
        about: description_or(first, "the costs of a workload"),
        short: SHORT.map(Column::metric).into(),
        headline: Headline::for_metric(metric::TOTAL_MESSAGES),
        conditions: format!("one run under seed {}", first.scenario.seed),
        full: [metric::TOTAL_CPU_NS].into_iter().chain(COUNTS).map(Column::metric).collect(),
        ..Layout::default()
    }
}
