//! Converts the judge's results to the gate's findings. These are pure functions.

use consensus_bench_data::scenario::USUAL_SEED;
use consensus_bench_paired::{
    BlockQuantity, ComparisonError, Judgement, PairError, PairedComparison, PairedResult, RoundReadings,
    SideFailure, SideSetup, is_change, replay,
};

use super::rows::ProtocolSides;
use crate::gate::options::{BASE, HEAD};
use crate::gate::tiers::unfinished_finding;
use crate::noise::Noise;
use crate::policy::{Policy, sampling_plan};
use crate::report::{Control, Finding, FindingVerdict, Tier, VerdictEffect};

/// The result of a comparison.
#[derive(Clone, Debug, PartialEq)]
pub struct ComparisonOutcome {
    /// A finding per protocol and metric.
    pub findings: Vec<Finding>,
    /// The comparison of the base with its copy.
    pub control: Control,
    /// Additional notes for the report.
    pub notes: Vec<String>,
    /// The largest shift of CPU time between the base and its copy.
    pub(in crate::gate) noise_of_cpu_time: f64,
    /// The rows that there was no time to decide.
    pub(in crate::gate) left_out: Vec<String>,
}

/// Returns the findings on the comparisons, whose names are their rows.
pub(in crate::gate) fn outcome_of(
    comparisons: &[PairedComparison],
    results: &[PairedResult],
    policy: &Policy,
) -> ComparisonOutcome {
    let (mut findings, mut controls, mut notes) = (Vec::new(), Vec::new(), Vec::new());
    let (mut left_out, mut busy) = (Vec::new(), Vec::new());
    for (spec, result) in comparisons.iter().zip(results) {
        for quantity in &spec.quantities {
            let finding = |judged: &Judgement| paired_finding(policy, &spec.name, quantity, *judged);
            let (base, head) = result.medians.get(quantity.metric).copied().unzip();
            findings.extend(result.metrics.get(quantity.metric).map(|judged| Finding {
                base,
                head,
                ..finding(judged)
            }));
            controls.extend(
                result
                    .control
                    .get(quantity.metric)
                    .map(|judged| (*judged, Finding { base, ..finding(judged) })),
            );
        }
        findings.extend(
            result
                .failure
                .iter()
                .map(|failure| unfinished_finding(Tier::Paired, &spec.name, failure, policy)),
        );
        notes.extend(result.caveat.iter().map(|caveat| format!("{}: {caveat}", spec.name)));
        left_out.extend((result.failure == Some(ComparisonError::OutOfTime)).then(|| spec.name.clone()));
        busy.extend(result.was_busy.then_some(spec.head.protocol.as_str()));
    }
    notes.extend((!busy.is_empty()).then(|| {
        format!(
            "only CPU time is judged for {}: threads waited for a core for {:.1} % of the time or more",
            busy.join(", "),
            100.0 * policy.paired.run_delay
        )
    }));
    let largest_shift = |counts: &dyn Fn(&str) -> bool| {
        let counted = controls.iter().filter(|(_, finding)| counts(&finding.metric));
        counted.map(|(judged, _)| judged.shift.relative.abs()).fold(0.0, f64::max)
    };
    let alarms = controls.iter().filter(|(judged, _)| is_change(judged)).map(|(_, finding)| finding.clone());
    ComparisonOutcome {
        findings,
        control: Control {
            judged: controls.len(),
            alarms: alarms.collect(),
            largest_shift: largest_shift(&|_| true),
        },
        notes,
        noise_of_cpu_time: largest_shift(&|metric| metric == BlockQuantity::CPU.metric.name()),
        left_out,
    }
}

/// Returns the findings on recorded rounds of a protocol's row `commit`, as if they were being measured.
pub fn recorded_findings(protocol: &str, rounds: Vec<RoundReadings>, policy: &Policy) -> Vec<Finding> {
    let side = SideSetup { program: "".into(), protocol: protocol.into(), settings: [].into() };
    let sides = ProtocolSides { base: side.clone(), head: side, copy: "".as_ref(), policy };
    let Some(spec) = sides.commit() else {
        return Vec::new();
    };
    let results = replay(&spec.quantities, vec![rounds], &sampling_plan(&policy.paired, USUAL_SEED));
    outcome_of(&[spec], &results, policy).findings
}

impl ComparisonOutcome {
    /// Applies what `calibrate noise` has measured, which never changes whether a regression blocks. An inconclusive
    /// value is only a warning, unless the machine is known to raise no false alarms.
    pub(super) fn consider_noise(&mut self, noise: Option<&Noise>, policy: &Policy) {
        if noise.is_some_and(|noise| !noise.is_of(&policy.paired)) {
            self.notes.push(
                "this machine's noise was measured with other settings for blocks, pairs or significance, and is not used; \
                 `cargo consensus-bench calibrate noise` measures it again"
                    .into(),
            );
        }
        for finding in &mut self.findings {
            let known = noise
                .filter(|noise| noise.is_of(&policy.paired))
                .and_then(|noise| noise.of(&finding.row, &finding.metric));
            match (finding.verdict, known) {
                (FindingVerdict::Inconclusive, Some(known))
                    if known.reason_not_to_block(finding.tolerance).is_none() => {}
                (FindingVerdict::Inconclusive, _) => finding.effect = VerdictEffect::Warn,
                (FindingVerdict::Regressed, Some(known))
                    if known.false_alarms as f64 > policy.paired.significance * known.windows as f64 =>
                {
                    self.notes.push(format!(
                        "{} {}: `calibrate noise` counted {} false alarms in {} comparisons on this machine",
                        finding.row, finding.metric, known.false_alarms, known.windows
                    ));
                }
                _ => {}
            }
        }
    }
}

/// Returns the most important failure of any side as an error. A violation of the head comes first.
pub(crate) fn first_failure(comparisons: &[PairedComparison], results: &[PairedResult]) -> Option<PairError> {
    let failures = comparisons.iter().zip(results);
    let errors =
        failures.filter_map(|(spec, result)| pair_error(&spec.head.protocol, result.failure.as_ref()?));
    errors.min_by_key(|error| !matches!(error, PairError::Unsafe { arm, .. } if arm == HEAD))
}

/// Converts the failure of a side to the error that the gate ends with.
pub(crate) fn pair_error(protocol: &str, failure: &ComparisonError) -> Option<PairError> {
    let (arm, how, reason) = match failure {
        ComparisonError::Interrupted => return Some(PairError::Interrupted),
        ComparisonError::Base(how, reason) => (BASE.to_string(), how, reason),
        ComparisonError::Head(how, reason) => (HEAD.to_string(), how, reason),
        ComparisonError::TooSlow | ComparisonError::OutOfTime => return None,
    };
    // These errors name the kind of failure themselves.
    let cause = reason.split_once(": ").map_or(reason.as_str(), |(_, cause)| cause).to_string();
    Some(match how {
        SideFailure::Unsupported => PairError::NoBlock { arm, reason: cause },
        SideFailure::Unsafe => PairError::Unsafe { arm, protocol: protocol.into(), reason: cause },
        SideFailure::Failed => PairError::Failed { arm, protocol: protocol.into(), reason: reason.clone() },
    })
}

fn paired_finding(policy: &Policy, row: &str, quantity: &BlockQuantity, judged: Judgement) -> Finding {
    let ruling = policy.ruling(Tier::Paired, row, quantity.metric.name());
    Finding {
        metric: quantity.metric.to_string(),
        unit: quantity.unit.into(),
        better: quantity.better,
        verdict: judged.verdict,
        shift: Some(judged.shift),
        tolerance: quantity.tolerance,
        owner: ruling.owner,
        ..Finding::about(row, ruling.effect)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::noise::{BenchNoise, NOISE_SCHEMA_VERSION};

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
        let mut outcome = ComparisonOutcome { findings, ..outcome_of(&[], &[], &policy) };
        outcome.consider_noise(noise.as_ref(), &policy);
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
