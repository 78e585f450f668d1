//! The latency curves of both programs for the HTML page, from a few blocks at fractions of the baseline's
//! throughput. They do not affect any verdict.

use consensus_bench_compare::answer::{PairedCurve, PairedCurvePoint};
use consensus_bench_load::load_kind::LoadKind;
use consensus_bench_paired::{
    BlockQuantity, ComparisonLoad, PairedComparison, SamplingPlan, run_comparisons,
};

const RATE_FRACTIONS: [f64; 3] = [0.1, 0.4, 0.7];
const ROUNDS: usize = 3;
const BLOCK_MS: f64 = 80.0;

/// Measures the curve of a comparison's cluster, whose throughput was `highest_per_s`.
pub(super) fn measure_curve(
    spec: &PairedComparison,
    highest_per_s: f64,
    plan: &SamplingPlan,
    progress: impl Fn(&str),
) -> PairedCurve {
    let rates = RATE_FRACTIONS.map(|share| (share * highest_per_s).ceil());
    let at = |rate_per_s| PairedComparison {
        load: ComparisonLoad::Timed(LoadKind::Open { rate_per_s }),
        quantities: Vec::new(),
        ..spec.clone()
    };
    let mut plan = plan.clone();
    (plan.policy.screen_pairs, plan.policy.block_ms) = (ROUNDS, BLOCK_MS);
    let points = rates.into_iter().zip(run_comparisons(&rates.map(at), &plan, progress)).map(
        |(rate_per_s, result)| {
            let [p50_ns, p99_ns, cpu_ns] = [BlockQuantity::P50, BlockQuantity::P99, BlockQuantity::CPU]
                .map(|one| result.medians.get(one.metric).copied());
            PairedCurvePoint { rate_per_s, p50_ns, p99_ns, cpu_ns }
        },
    );
    PairedCurve { protocol: spec.base.protocol.clone(), points: points.collect() }
}
