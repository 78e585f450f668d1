//! Looks for the losses that short blocks on fresh clusters never reach, such as a stop every few seconds, or a failure of
//! every hundredth request at a low rate.
//!
//! A comparison that has found no loss gets one more pair, which is as long as its scenario. A large loss in several such pairs
//! is a suspect, and fresh long pairs decide it.

use std::time::Instant;

use consensus_bench_data::results::Better;
use consensus_bench_load::quantity::in_unit;

use super::decision::{PairedResult, RoundReadings};
use super::plan::{ComparisonLoad, PairedComparison, SamplingPlan};
use super::quantity::BlockQuantity;
use crate::shift::FindingVerdict;
use crate::sides::{BASE, ComparisonError, HEAD};

/// The pairs that must all show a loss before it is a suspect.
const SCREEN_PAIRS: u64 = 3;
/// The smallest loss of a cost that so few pairs can tell from noise.
const MIN_LOSS: f64 = 0.15;
/// The time that is left must hold this many long blocks for each comparison, and this many to confirm one suspect.
const BLOCKS_PER_COMPARISON: usize = 10;
const BLOCKS_TO_CONFIRM: usize = 50;

/// Returns the comparison in long blocks, or `None` if it needs none. `comparisons` is the number of those that share the time.
/// The result gets a caveat if the blocks are shorter than the scenario.
pub(super) fn lengthened(
    spec: &PairedComparison,
    result: &mut PairedResult,
    comparisons: usize,
    plan: &SamplingPlan,
) -> Option<PairedComparison> {
    let has_loss = result.metrics.values().any(|judged| judged.verdict == FindingVerdict::Regressed);
    if has_loss || result.failure.is_some() {
        return None;
    }
    let ComparisonLoad::Timed(kind) = spec.load else { return None };

    let blocks = BLOCKS_TO_CONFIRM.max(BLOCKS_PER_COMPARISON * comparisons);
    let left_s = plan.until.map_or(f64::INFINITY, |until| (until - Instant::now()).as_secs_f64());
    let usual_s = plan.block_s(spec);
    let seconds = plan.long_block_s(spec)?.min(left_s / blocks as f64).max(usual_s);

    if seconds < spec.whole_s? {
        let [covered, whole] = [seconds, spec.whole_s?].map(|seconds| in_unit(seconds * 1e9, "ns"));
        result.caveat = Some(format!("its blocks cover only the first {covered} of {whole}"));
    }
    (seconds > usual_s)
        .then(|| PairedComparison { load: ComparisonLoad::Long(kind, seconds), ..spec.clone() })
}

/// Returns the quantities that are much worse in every pair that `round` measures.
pub(super) fn suspects(
    quantities: &[BlockQuantity],
    mut round: impl FnMut(u64) -> Result<RoundReadings, ComparisonError>,
) -> Result<Vec<BlockQuantity>, ComparisonError> {
    let mut suspects = quantities.to_vec();
    for number in 0..SCREEN_PAIRS {
        if suspects.is_empty() {
            break;
        }
        let readings = round(number)?;
        suspects.retain(|quantity| is_much_worse(quantity, &readings));
    }
    Ok(suspects)
}

fn is_much_worse(quantity: &BlockQuantity, round: &RoundReadings) -> bool {
    let value = |side: usize| round[side].metric(quantity.metric);
    // A base that does not report its success may have answered everything.
    let base = value(BASE).or(quantity.is_share().then_some(1.0));
    let Some((base, head)) = base.zip(value(HEAD)) else { return false };

    let tolerance = quantity.with_min_tolerance(MIN_LOSS).tolerance;
    match quantity.better {
        Better::Higher => head < (1.0 - tolerance) * base,
        _ => head > (1.0 + tolerance) * base,
    }
}

/// Replaces what short blocks have found on these quantities by the result of long ones.
pub(super) fn overrule(result: &mut PairedResult, quantities: &[BlockQuantity], long: PairedResult) {
    for BlockQuantity { metric, .. } in quantities {
        result.metrics.remove(metric);
        result.widened.remove(metric);
        result.medians.extend(long.medians.get(metric).map(|medians| (*metric, *medians)));
    }

    result.metrics.extend(long.metrics);
    result.widened.extend(long.widened);
    result.head_answered_all &= long.head_answered_all;
    result.failure = long.failure;
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::timings::row_block::Readings;

    /// Returns the metrics of the suspects and the number of pairs, if the head has this p99 and success in each pair.
    fn screened(of_head: [(f64, f64); 3]) -> (Vec<&'static str>, u64) {
        let quantities = [BlockQuantity::P99, BlockQuantity::SUCCESS];
        let readings =
            |(p99, success)| Readings::of([(quantities[0].metric, p99), (quantities[1].metric, success)]);

        let mut pairs = 0;
        let found = suspects(&quantities, |number| {
            pairs += 1;
            Ok(vec![readings((10.0, 1.0)), readings(of_head[number as usize])])
        });
        (found.unwrap().iter().map(|quantity| quantity.metric.name()).collect(), pairs)
    }

    #[test]
    fn only_a_loss_in_every_pair_is_a_suspect() {
        assert_eq!(screened([(12.0, 1.0); 3]), (vec![], 1));
        assert_eq!(screened([(500.0, 0.9), (9.0, 1.0), (500.0, 0.9)]), (vec![], 2));
        assert_eq!(screened([(500.0, 1.0); 3]), (vec!["response_ns_p99"], 3));
        assert_eq!(screened([(10.0, 0.97); 3]), (vec!["success_ratio"], 3));
    }
}
