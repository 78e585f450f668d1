//! What a proof needs beyond a pass: a gain, and no loss that is left open.

use consensus_bench_data::metric::{CPU_NS_PER_COMMIT, TOTAL_INSTRUCTIONS};

use super::Report;
use super::finding::Finding;
use super::tier::Tier;
use crate::shift::FindingVerdict;
use crate::timings::BLOCK_SCENARIO;

/// The p-value from which an inconclusive count is a possible loss.
const UNLIKELY_P: f64 = 0.001;

impl Report {
    /// Returns the gain that users care about most: one in the CPU time of `commit`, or else the largest of a timing, or else
    /// the largest of a count.
    pub fn gain(&self) -> Option<(Tier, &Finding)> {
        let rank = |(tier, gain): &(Tier, &Finding)| {
            (gain.row.benchmark() == BLOCK_SCENARIO && gain.is_on(CPU_NS_PER_COMMIT), *tier == Tier::Paired)
        };
        let gains = self.findings_by_tier().filter(|(_, one)| one.is_gain() && !self.is_contradicted(one));
        gains.max_by(|a, b| rank(a).cmp(&rank(b)).then(a.1.size().total_cmp(&b.1.size())))
    }

    /// Returns whether a gain is one in instructions, and its workload takes more CPU time even so.
    fn is_contradicted(&self, gain: &Finding) -> bool {
        let is_slower = |(tier, timing): (Tier, &Finding)| {
            tier == Tier::Paired
                && timing.row == gain.row
                && timing.shift().is_some_and(|shift| shift.lower > 0.0)
        };
        gain.is_on(TOTAL_INSTRUCTIONS) && self.findings_by_tier().any(is_slower)
    }

    /// Returns a cost that has no verdict, although its estimate is worse by more than its tolerance.
    pub fn possible_loss(&self) -> Option<(Tier, &Finding)> {
        self.findings_by_tier().find(|(tier, finding)| {
            let Some(change) = finding.change() else { return false };
            // Among hundreds of counts that vary between seeds, some are beyond their tolerance by chance.
            let is_chance = *tier != Tier::Paired && change.shift.is_some_and(|shift| shift.p > UNLIKELY_P);
            change.verdict == FindingVerdict::Inconclusive
                && finding.worsening() > Some(change.tolerance)
                && !is_chance
        })
    }
}
