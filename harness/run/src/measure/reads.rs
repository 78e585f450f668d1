//! Separate response times for reads and writes.

use consensus_bench_data::metric::{self, Key, Variant};
use consensus_bench_data::results::Metric;
use consensus_bench_load::load::PhaseRecord;
use hdrhistogram::Histogram;

use super::quantile_of_blocks;

/// Returns the percentiles of reads and of writes, given the reads in each of a phase's blocks. Returns nothing if all
/// requests were of one kind, or if `reads` does not match the blocks.
pub(crate) fn read_write_metrics(record: &PhaseRecord, reads: &[Histogram<u64>], seed: u64) -> Vec<Metric> {
    let within = record.intervals.iter().map(|block| &block.recorder);
    let all: Vec<&Histogram<u64>> = within.chain(&record.tail).map(|recorder| &recorder.response).collect();
    if all.len() != reads.len() {
        return Vec::new();
    }
    let others = |(all, reads): (&&Histogram<u64>, &Histogram<u64>)| {
        let mut others = Histogram::clone(all);
        // This cannot fail: the histograms have the same bounds, and the reads are a subset of the requests.
        others.subtract(reads).ok();
        others
    };
    let writes: Vec<Histogram<u64>> = all.iter().zip(reads).map(others).collect();
    let kinds = [
        ([metric::READ_RESPONSE_NS_P50, metric::READ_RESPONSE_NS_P99], reads),
        ([metric::WRITE_RESPONSE_NS_P50, metric::WRITE_RESPONSE_NS_P99], &writes),
    ];
    if kinds.iter().any(|(_, blocks)| blocks.iter().all(|block| block.is_empty())) {
        return Vec::new();
    }
    let percentiles = |([p50, p99], blocks): ([&Key; 2], &[Histogram<u64>])| {
        let blocks: Vec<&Histogram<u64>> = blocks.iter().collect();
        [(p50, 0.5), (p99, 0.99)].map(|(key, quantile)| quantile_of_blocks(key, quantile, &blocks, seed))
    };
    kinds.into_iter().flat_map(percentiles).collect()
}

/// Removes the ratios to floors. Floors describe writes, so they do not apply if some commits are cheaper reads.
pub(crate) fn remove_floor_ratios(metrics: &mut Vec<Metric>) {
    metrics.retain(|metric| metric.key.variant() != Variant::OverFloor);
}
