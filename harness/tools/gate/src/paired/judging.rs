//! Applies measured noise to the findings on timings.

use crate::noise::Noise;
use consensus_bench_compare::policy::Policy;
use consensus_bench_compare::verdict::TierReport;

/// Adds a note on each loss for which `calibrate noise` has counted false alarms. That never changes whether it blocks.
pub(crate) fn consider_noise(timings: &mut TierReport, noise: Option<&Noise>, policy: &Policy) {
    if noise.is_some_and(|noise| !noise.is_of(&policy.paired)) {
        timings.notes.push(
                "this machine's noise was measured with other settings for blocks, pairs or significance, and is not used; \
                 `cargo consensus-bench calibrate noise` measures it again"
                    .into(),
            );
    }
    let Some(noise) = noise.filter(|noise| noise.is_of(&policy.paired)) else { return };

    for loss in timings.findings.iter().filter(|finding| finding.is_loss()) {
        let Some(known) = noise.of(&loss.row, loss.metric_name()) else { continue };
        if known.false_alarms as f64 > policy.paired.significance * known.windows as f64 {
            timings.notes.push(format!(
                "{} {}: `calibrate noise` counted {} false alarms in {} comparisons on this machine",
                loss.row,
                loss.metric_name(),
                known.false_alarms,
                known.windows
            ));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::noise::{BenchNoise, NOISE_SCHEMA_VERSION};
    use consensus_bench_compare::verdict::{Change, Fact, Finding, FindingVerdict, Tier, VerdictEffect};
    use consensus_bench_data::metric::CPU_NS_PER_COMMIT;

    /// Returns the effect of a blocking finding and the number of notes, on a machine with this many false alarms.
    fn considered(verdict: FindingVerdict, false_alarms: Option<usize>) -> (VerdictEffect, usize) {
        let policy = Policy::shipped().unwrap();
        let known = |false_alarms| BenchNoise {
            tolerance: 0.0,
            rounds: 200,
            windows: 300,
            false_alarms,
            detectable: 0.02,
            effects: Vec::new(),
        };
        let noise = false_alarms.map(|count| Noise {
            schema_version: NOISE_SCHEMA_VERSION,
            fingerprint: "0f3a9c21d4e7".into(),
            measured_unix_s: 0,
            block_ms: policy.paired.block_ms,
            screen_pairs: policy.paired.screen_pairs,
            confirm_pairs: policy.paired.confirm_pairs,
            significance: policy.paired.significance,
            benches: [("commit/a".into(), [(CPU_NS_PER_COMMIT.to_string(), known(count))].into())].into(),
        });
        let findings = vec![Finding::new(
            "commit/a",
            Fact::Change(Change { verdict, ..Change::of(CPU_NS_PER_COMMIT) }),
            VerdictEffect::Block,
        )];
        let mut outcome = TierReport { findings, ..TierReport::new(Tier::Paired) };
        consider_noise(&mut outcome, noise.as_ref(), &policy);
        (outcome.findings[0].effect, outcome.notes.len())
    }

    #[test]
    fn measured_noise_never_keeps_a_regression_from_blocking() {
        use VerdictEffect::Block;
        let machines = [None, Some(0), Some(3), Some(39)];
        let regressed = machines.map(|alarms| considered(FindingVerdict::Regressed, alarms));
        assert_eq!(regressed, [(Block, 0), (Block, 0), (Block, 0), (Block, 1)]);
        assert_eq!(machines.map(|alarms| considered(FindingVerdict::Inconclusive, alarms).0), [Block; 4]);
    }
}
