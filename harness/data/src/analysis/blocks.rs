//! Pairs the blocks of two rows that were measured under the same load, for a paired comparison.

use consensus_bench_load::ledger::Counts;
use protocol_core::{Counters, MessageKind, Traffic};

use crate::metric::{self, Key, Part, Window};
use crate::results::{Interval, ScenarioResult};

/// The maximum share of blocks that may be dropped for a zero or missing value. Beyond it the rest no longer represents
/// the phase: a row that stalled for a while would be judged only by the time in which it ran.
const MAX_DROPPED_SHARE: f64 = 0.1;

/// Returns the metric's values in the blocks of the measured phases, pairing the blocks of both rows by offset. Returns
/// `None` if blocks don't have the metric, or if the rows did not run under the same load, for example because an
/// adaptive ramp diverged or the blocks differ.
pub(super) fn pairs(first: &ScenarioResult, second: &ScenarioResult, key: &Key) -> Option<Vec<(f64, f64)>> {
    let value = |block| value_in(block, key);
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
    (!pairs.is_empty() && left_out as f64 <= MAX_DROPPED_SHARE * first.len() as f64).then_some(pairs)
}

fn measured_blocks(row: &ScenarioResult) -> Option<Vec<Interval>> {
    Some(row.measured_intervals().copied().collect::<Vec<_>>()).filter(|blocks| !blocks.is_empty())
}

/// Returns a metric's value in a block, or `None` if blocks don't have the metric.
fn value_in(block: &Interval, key: &Key) -> Option<f64> {
    if key == metric::RESPONSE_NS_P50 {
        Some(block.p50_ns as f64)
    } else if key == metric::RESPONSE_NS_P99 {
        Some(block.p99_ns as f64)
    } else if key.is_plain() && *key.part() == Part::Whole {
        key.value_in(&window_of(block))
    } else {
        None
    }
}

/// Returns the counts that a stored block has. Its other counters are 0, and so give no pairs.
fn window_of(block: &Interval) -> Window {
    let mut counters = Counters { syncs: block.syncs, ..Counters::default() };
    counters.traffic[MessageKind::Protocol.index()] =
        Traffic { messages: block.messages, bytes: block.bytes };
    Window {
        duration_ns: (block.duration_s * 1e9).round() as u64,
        requests: Counts {
            due: block.sent,
            answered: block.answered.unwrap_or(block.succeeded.min(block.sent)),
            arrived: block.succeeded,
            ..Counts::default()
        },
        commits: block.succeeded,
        counters: Some(counters),
        cpu_ns: block.cpu_ns,
        ..Window::default()
    }
}
