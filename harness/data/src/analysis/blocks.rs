//! Pairs the blocks of two rows that were measured under the same load, for a paired comparison.

use crate::metric::{self, Key};
use crate::results::{Interval, ScenarioResult};

/// The maximum share of blocks that may be dropped for a zero or missing value. Beyond it the rest no longer represents
/// the phase: a row that stalled for a while would be judged only by the time in which it ran.
const MAX_DROPPED_SHARE: f64 = 0.1;

/// Returns the metric's values in the blocks of the measured phases, pairing the blocks of both rows by offset. Returns
/// `None` if blocks don't have the metric, or if the rows did not run under the same load, for example because an
/// adaptive ramp diverged or the blocks differ.
pub(super) fn pairs(first: &ScenarioResult, second: &ScenarioResult, key: &Key) -> Option<Vec<(f64, f64)>> {
    let value = block_metric(key)?;
    let first = measured_blocks(first)?;
    let second = measured_blocks(second)?;
    let same_load = |(a, b): (&Interval, &Interval)| {
        (a.offered_per_s - b.offered_per_s).abs() <= 1e-9 * a.offered_per_s.abs()
    };
    if first.len() != second.len() || !first.iter().zip(&second).all(same_load) {
        return None;
    }
    let usable = |value: &f64| *value > 0.0 && value.is_finite();
    let both = |(a, b)| Some(value(a).filter(usable)?).zip(value(b).filter(usable));
    let pairs: Vec<(f64, f64)> = first.iter().zip(&second).filter_map(both).collect();
    let left_out = first.len() - pairs.len();
    (left_out as f64 <= MAX_DROPPED_SHARE * first.len() as f64).then_some(pairs)
}

fn measured_blocks(row: &ScenarioResult) -> Option<Vec<Interval>> {
    Some(row.measured_intervals().copied().collect::<Vec<_>>()).filter(|blocks| !blocks.is_empty())
}

/// A function that calculates a metric from one block.
type BlockFn = fn(&Interval) -> Option<f64>;

/// Returns the function that computes a metric from a block, or `None` if blocks don't have the metric.
fn block_metric(key: &Key) -> Option<BlockFn> {
    let all: [(&Key, BlockFn); 8] = [
        (metric::THROUGHPUT_PER_S, |block| Some(block.succeeded as f64 / block.duration_s)),
        (metric::RESPONSE_NS_P50, |block| Some(block.p50_ns as f64)),
        (metric::RESPONSE_NS_P99, |block| Some(block.p99_ns as f64)),
        (metric::SUCCESS_RATIO, |block| Some(block.success())),
        (metric::CPU_NS_PER_COMMIT, |block| Some(block.cpu_ns? as f64 / block.succeeded as f64)),
        (metric::MESSAGES_PER_COMMIT, |block| Some(block.messages as f64 / block.succeeded as f64)),
        (metric::BYTES_PER_COMMIT, |block| Some(block.bytes as f64 / block.succeeded as f64)),
        (metric::SYNCS_PER_COMMIT, |block| Some(block.syncs as f64 / block.succeeded as f64)),
    ];
    all.into_iter().find(|(known, _)| *known == key).map(|(_, value)| value)
}
