//! Separate response times for reads and writes.

use consensus_bench_data::metric::{self, Key, Variant};
use consensus_bench_data::results::Metric;
use consensus_bench_load::generator::PhaseRecord;
use consensus_bench_load::recorder::PackedHistogram;

use super::quantile_of_blocks;

/// Returns the percentiles of reads and of writes, or nothing if all requests were of one kind.
pub(crate) fn read_write_metrics(record: &PhaseRecord, seed: u64) -> Vec<Metric> {
    let all: Vec<&PackedHistogram> = record.windows().map(|window| &window.requests.response).collect();
    let reads: Option<Vec<&PackedHistogram>> = record.windows().map(|window| window.reads.as_ref()).collect();
    let Some(reads) = reads else { return Vec::new() };
    let writes: Vec<PackedHistogram> =
        all.iter().zip(&reads).map(|(all, reads)| all.without(reads)).collect();
    let kinds = [
        ([metric::READ_RESPONSE_NS_P50, metric::READ_RESPONSE_NS_P99], reads),
        ([metric::WRITE_RESPONSE_NS_P50, metric::WRITE_RESPONSE_NS_P99], writes.iter().collect()),
    ];
    if kinds.iter().any(|(_, blocks)| blocks.iter().all(|block| block.is_empty())) {
        return Vec::new();
    }
    let percentiles = |([p50, p99], blocks): ([&Key; 2], Vec<&PackedHistogram>)| {
        [(p50, 0.5), (p99, 0.99)].map(|(key, quantile)| quantile_of_blocks(key, quantile, &blocks, seed))
    };
    kinds.into_iter().flat_map(percentiles).collect()
}

/// Removes the ratios to floors. Floors describe writes, so they do not apply if some commits are cheaper reads.
pub(crate) fn remove_floor_ratios(metrics: &mut Vec<Metric>) {
    metrics.retain(|metric| metric.key.variant() != Variant::OverFloor);
}
