//! Applies measured noise to the findings on timings, and converts failures to the errors of the tier. These are pure functions.

use consensus_bench_compare::benchmark::split_row;
use consensus_bench_compare::findings::Findings;
use consensus_bench_compare::sides::{ComparisonError, PairError, SideFailure};

use crate::noise::Noise;
use crate::options::{BASE, HEAD};
use consensus_bench_compare::policy::Policy;
use consensus_bench_compare::verdict::{FindingVerdict, TierReport, VerdictEffect};

/// Applies what `calibrate noise` has measured, which never changes whether a regression blocks. An inconclusive
/// value is only a warning, unless the machine is known to raise no false alarms.
pub(crate) fn consider_noise(timings: &mut TierReport, noise: Option<&Noise>, policy: &Policy) {
    if noise.is_some_and(|noise| !noise.is_of(&policy.paired)) {
        timings.notes.push(
                "this machine's noise was measured with other settings for blocks, pairs or significance, and is not used; \
                 `cargo consensus-bench calibrate noise` measures it again"
                    .into(),
            );
    }
    for finding in &mut timings.findings {
        let known = noise
            .filter(|noise| noise.is_of(&policy.paired))
            .and_then(|noise| noise.of(&finding.row, finding.metric_name()));
        match (finding.verdict, known) {
            (FindingVerdict::Inconclusive, Some(known))
                if known.reason_not_to_block(finding.tolerance).is_none() => {}
            (FindingVerdict::Inconclusive, _) => finding.effect = VerdictEffect::Warn,
            (FindingVerdict::Regressed, Some(known))
                if known.false_alarms as f64 > policy.paired.significance * known.windows as f64 =>
            {
                timings.notes.push(format!(
                    "{} {}: `calibrate noise` counted {} false alarms in {} comparisons on this machine",
                    finding.row,
                    finding.metric_name(),
                    known.false_alarms,
                    known.windows
                ));
            }
            _ => {}
        }
    }
}

/// Returns the most important failure in the required rows as an error. A violation of the head comes first.
pub(super) fn first_failure(found: &Findings, is_required: impl Fn(&str) -> bool) -> Option<PairError> {
    let failures = found.failures.iter().filter(|(row, _)| is_required(row));
    let errors = failures.filter_map(|(row, error)| pair_error(split_row(row).1?, error));
    errors.min_by_key(|error| !matches!(error, PairError::Unsafe { arm, .. } if arm == HEAD))
}

/// Converts the failure of a side to the error that the gate ends with.
pub(crate) fn pair_error(protocol: &str, failure: &ComparisonError) -> Option<PairError> {
    let (arm, how, reason) = match failure {
        ComparisonError::Interrupted => return Some(PairError::Interrupted),
        ComparisonError::NoRoom(_) => {
            let source = std::io::Error::other(failure.to_string());
            return Some(PairError::NotStarted { program: protocol.into(), source });
        }
        ComparisonError::Base(how, reason) => (BASE.to_string(), how, reason),
        ComparisonError::Head(how, reason) => (HEAD.to_string(), how, reason),
        ComparisonError::TooSlow | ComparisonError::Stalls | ComparisonError::OutOfTime => return None,
    };
    // These errors name the kind of failure themselves.
    let cause = reason.split_once(": ").map_or(reason.as_str(), |(_, cause)| cause).to_string();
    Some(match how {
        SideFailure::Unsupported => PairError::NoBlock { arm, reason: cause },
        SideFailure::Unsafe => PairError::Unsafe { arm, protocol: protocol.into(), reason: cause },
        SideFailure::Failed | SideFailure::TimedOut => {
            PairError::Failed { arm, protocol: protocol.into(), reason: reason.clone() }
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::noise::{BenchNoise, NOISE_SCHEMA_VERSION};
    use consensus_bench_compare::verdict::Finding;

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
            benches: [("commit/a".into(), [(String::new(), known(count))].into())].into(),
        });
        let findings = vec![Finding { verdict, ..Finding::about("commit/a", VerdictEffect::Block) }];
        let mut outcome = TierReport { findings, ..Findings::default().timings };
        consider_noise(&mut outcome, noise.as_ref(), &policy);
        (outcome.findings[0].effect, outcome.notes.len())
    }

    #[test]
    fn measured_noise_never_keeps_a_regression_from_blocking() {
        use VerdictEffect::{Block, Warn};
        let machines = [None, Some(0), Some(3), Some(39)];
        let regressed = machines.map(|alarms| considered(FindingVerdict::Regressed, alarms));
        assert_eq!(regressed, [(Block, 0), (Block, 0), (Block, 0), (Block, 1)]);
        assert_eq!(
            machines.map(|alarms| considered(FindingVerdict::Inconclusive, alarms).0),
            [Warn, Block, Warn, Warn]
        );
    }
}
