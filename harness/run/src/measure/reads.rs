//! Response times of reads apart from those of what changes something.

use consensus_bench_data::metric::{Key, Variant};
use consensus_bench_data::results::Metric;
use consensus_bench_load::load::PhaseRecord;
use hdrhistogram::Histogram;

use super::quantile_of_blocks;

/// The percentiles of both, from the reads in each of a phase's blocks. Nothing where all requests were of one kind, or the
/// blocks are not known.
pub(crate) fn reads_apart(record: &PhaseRecord, reads: &[Histogram<u64>], seed: u64) -> Vec<Metric> {
    let within = record.intervals.iter().map(|block| &block.recorder);
    let all: Vec<&Histogram<u64>> = within.chain(&record.tail).map(|recorder| &recorder.response).collect();
    if all.len() != reads.len() {
        return Vec::new();
    }
    let others = |(all, reads): (&&Histogram<u64>, &Histogram<u64>)| {
        let mut others = Histogram::clone(all);
        // All have the same bounds, and none has more reads than requests.
        others.subtract(reads).ok();
        others
    };
    let writes: Vec<Histogram<u64>> = all.iter().zip(reads).map(others).collect();
    let kinds = [("read", reads), ("write", &writes)];
    if kinds.iter().any(|(_, blocks)| blocks.iter().all(|block| block.is_empty())) {
        return Vec::new();
    }
    let percentiles = |(kind, blocks): (&str, &[Histogram<u64>])| {
        let blocks: Vec<&Histogram<u64>> = blocks.iter().collect();
        [("p50", 0.5), ("p99", 0.99)].map(|(suffix, quantile)| {
            quantile_of_blocks(&format!("{kind}_response_ns_{suffix}"), quantile, &blocks, seed)
        })
    };
    kinds.into_iter().flat_map(percentiles).collect()
}

/// Drops the ratios to floors, which are those of writes, where some commits are reads that cost less.
pub(crate) fn without_floors(metrics: &mut Vec<Metric>) {
    metrics.retain(|metric| Key::of(&metric.name).variant != Variant::OverFloor);
}
