//! Ends a comparison that knows its answer. After a blocking loss of a count or of instructions, only those timings run that the
//! first lines of the report and an acceptance need, and no instructions are counted under other settings.
//! A comparison that can still pass is never shortened.

use consensus_bench_data::metric::{self, Area, Key};

use super::timings::Timing;
use super::trades::is_outweighed;
use crate::benchmark::{COMMIT, LONG_LIFE, OVER_TCP, WITH_LOG};
use crate::findings::Findings;
use crate::pairing::{CompareOptions, Pairing};
use crate::timings::BlockQuantity;
use crate::verdict::{Finding, RowName};

/// Returns the blocking losses of a pairing's counts and instructions that no timing has outweighed so far.
pub(super) fn standing_losses(
    pairing: &Pairing,
    options: &CompareOptions<'_>,
    found: &Findings,
) -> Vec<Finding> {
    let protocol = RowName::from(pairing.row(COMMIT));
    let earlier = options
        .earlier
        .iter()
        .flat_map(|tier| &tier.findings)
        .filter(|one| one.row.protocol() == protocol.protocol());
    let counted = earlier.chain(&found.counts.findings).chain(&found.instructions.findings);
    counted
        .filter(|one| {
            pairing.ends_at_loss() && one.is_blocking_loss() && !is_outweighed(one, &found.timings.findings)
        })
        .cloned()
        .collect()
}

/// Returns whether a timing runs in spite of these losses: the saturated loop `commit`, the workload whose instructions have
/// grown most, and the benchmarks that amplify a loss.
pub(super) fn is_needed(timing: &Timing, losses: &[Finding]) -> bool {
    let row = RowName::from(&timing.spec.name);
    let of_instructions = losses.iter().filter(|one| one.is_on(metric::TOTAL_INSTRUCTIONS));
    let worst = of_instructions.max_by(|a, b| a.size().total_cmp(&b.size()));
    let is_amplified =
        |key: &&Key| amplifier_of(key) == Some(row.benchmark()) && losses.iter().any(|one| one.is_on(key));
    losses.is_empty()
        || row.benchmark() == COMMIT
            && timing.spec.quantities.iter().any(|one| one.metric == BlockQuantity::CPU.metric)
        || worst.is_some_and(|worst| worst.row.benchmark() == row.benchmark())
        || metric::WORKLOAD_COUNTS.iter().any(is_amplified)
}

/// Returns the benchmark in which the loss of a count can cost far more than in any workload.
fn amplifier_of(count: &Key) -> Option<&'static str> {
    match count.quantity().area {
        Area::Memory => Some(LONG_LIFE),
        Area::Network => Some(OVER_TCP),
        Area::Log => Some(WITH_LOG),
        _ => None,
    }
}
