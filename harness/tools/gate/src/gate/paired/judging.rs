//! Converts the verdicts of rounds to the gate's findings, applying the control and the rules for blocking. These are
//! pure functions over blocks.

use consensus_bench_paired::interleave::{RoundPurpose, ScreeningResult};
use consensus_bench_paired::{
    Block, BlockQuantity, COPY, HEAD, Judgement, MeasuredRounds, QuantityVerdict, SamplingPlan, decide_all,
};

use super::{ComparisonOutcome, ProgramComparison, row};
use crate::noise::Noise;
use crate::policy::{Policy, sampling_plan, with_policy_tolerance};
use crate::report::{Control, Finding, FindingVerdict, Tier, VerdictEffect};

/// The protocols of a comparison, with their rounds so far. A round has the blocks of base, head and copy, in this
/// order.
pub(super) struct ProtocolRounds<'a> {
    comparison: &'a ProgramComparison<'a>,
    plan: SamplingPlan,
    pub(super) protocols: Vec<&'a str>,
    rounds: Vec<MeasuredRounds>,
}

impl<'a> ProtocolRounds<'a> {
    /// Sets up the benchmarks. Metrics that the policy ignores are not run, and do not count in the correction for
    /// multiple comparisons.
    pub(super) fn new(comparison: &'a ProgramComparison<'a>) -> Self {
        let policy = comparison.policy;
        let of_protocol = |protocol: &'a String| {
            let mut judged = Vec::from(
                BlockQuantity::LOAD_QUANTITIES
                    .map(|quantity| with_policy_tolerance(quantity, policy, protocol)),
            );
            judged.retain(|one| {
                policy.ruling(Tier::Paired, &row(protocol), one.metric.name()).effect != VerdictEffect::Ignore
            });
            (!judged.is_empty()).then(|| (protocol.as_str(), MeasuredRounds::new(judged)))
        };
        let (protocols, rounds) = comparison.protocols.iter().filter_map(of_protocol).unzip();
        ProtocolRounds {
            comparison,
            plan: sampling_plan(&policy.paired, comparison.seed).thorough(),
            protocols,
            rounds,
        }
    }

    /// Runs both stages on recorded rounds. `next` returns the next round of a protocol.
    pub(super) fn replay(mut self, mut next: impl FnMut(&str, RoundPurpose) -> Vec<Block>) -> Self {
        for index in 0..self.protocols.len() {
            let mut draw = |this: &mut Self, stage, count| {
                (0..count).for_each(|_| this.record(index, stage, next(this.protocols[index], stage)));
            };
            let screen_pairs = self.plan.policy.screen_pairs;
            draw(&mut self, RoundPurpose::Screen, screen_pairs);
            if self.look(index) == ScreeningResult::Suspect {
                let fresh_pairs = self.confirm_rounds_needed(index);
                draw(&mut self, RoundPurpose::Confirm, fresh_pairs);
            }
        }
        self
    }

    pub(super) fn record(&mut self, index: usize, stage: RoundPurpose, blocks: Vec<Block>) {
        self.rounds[index].record(stage, blocks.into_iter().map(Into::into).collect());
    }

    pub(super) fn look(&self, index: usize) -> ScreeningResult {
        self.rounds[index].look(&self.plan, false)
    }

    pub(super) fn confirm_rounds_needed(&self, index: usize) -> usize {
        self.rounds[index].confirm_rounds_needed(&self.plan)
    }

    /// Returns the findings. Suspects are judged only by their fresh rounds, and the other benchmarks by their
    /// screening rounds.
    pub(super) fn outcome(&self) -> ComparisonOutcome {
        let finding = |decided: &QuantityVerdict<'_>, side| {
            let medians = self.rounds[decided.comparison].medians(decided.quantity, side);
            paired_finding(
                self.comparison.policy,
                &row(self.protocols[decided.comparison]),
                decided.quantity,
                decided.judged,
                medians,
            )
        };
        let of_copy =
            Vec::from_iter(decide_all(&self.rounds, &self.plan, COPY).iter().map(|one| finding(one, COPY)));
        let noise_of_cpu_time =
            largest_shift(of_copy.iter().filter(|one| one.metric == BlockQuantity::CPU.metric.name()));
        let control = control_summary(of_copy);
        let noise = self.comparison.noise.filter(|noise| noise.is_of(&self.comparison.policy.paired));
        let admitted = |decided: &QuantityVerdict<'_>| {
            let mut finding = finding(decided, HEAD);
            if !control.alarms.is_empty() {
                finding.verdict = FindingVerdict::Inconclusive;
                finding.reason = Some("two identical copies of the base gave different results".into());
            }
            downgrade_if_noisy(&mut finding, noise, || {
                self.rounds[decided.comparison].is_beyond_noise(&self.plan, decided.quantity)
            });
            finding
        };
        let findings = decide_all(&self.rounds, &self.plan, HEAD).iter().map(admitted).collect();
        ComparisonOutcome { findings, control, notes: self.notes(), noise_of_cpu_time, left_out: Vec::new() }
    }

    fn notes(&self) -> Vec<String> {
        let policy = &self.comparison.policy.paired;
        let mut notes = Vec::new();
        let busy = self.protocols.iter().zip(&self.rounds).filter(|(_, rounds)| rounds.was_busy(&self.plan));
        let busy = Vec::from_iter(busy.map(|(protocol, _)| *protocol));
        if !busy.is_empty() {
            notes.push(format!(
                "only CPU time is judged for {}: threads waited for a core for {:.1} % of the time or more",
                busy.join(", "),
                100.0 * policy.run_delay
            ));
        }
        if self.comparison.noise.is_some_and(|noise| !noise.is_of(policy)) {
            notes.push(
                "this machine's noise was measured with other settings for blocks, pairs or significance, and is not used; \
                 `cargo consensus-bench calibrate noise` measures it again"
                    .into(),
            );
        }
        notes
    }
}

/// Converts a verdict to a finding, with the medians of both sides.
pub(in crate::gate) fn paired_finding(
    policy: &Policy,
    row: &str,
    &BlockQuantity { metric, unit, better, tolerance, .. }: &BlockQuantity,
    judged: Option<Judgement>,
    medians: Option<(f64, f64)>,
) -> Finding {
    let ruling = policy.ruling(Tier::Paired, row, metric.name());
    let (base, head) = medians.unzip();
    Finding {
        row: row.into(),
        metric: metric.to_string(),
        unit: unit.into(),
        better,
        verdict: judged.map_or(FindingVerdict::Inconclusive, |judged| judged.verdict),
        effect: ruling.effect,
        base,
        head,
        shift: judged.map(|judged| judged.shift),
        tolerance,
        owner: ruling.owner,
        reason: judged.is_none().then(|| "not available on this system".to_string()),
    }
}

fn largest_shift<'a>(findings: impl Iterator<Item = &'a Finding>) -> f64 {
    findings.filter_map(|finding| Some(finding.shift?.relative.abs())).fold(0.0, f64::max)
}

fn control_summary(findings: Vec<Finding>) -> Control {
    let largest_shift = largest_shift(findings.iter());
    let judged = findings.len();
    let differs =
        |finding: &Finding| matches!(finding.verdict, FindingVerdict::Regressed | FindingVerdict::Improved);
    Control { judged, alarms: findings.into_iter().filter(differs).collect(), largest_shift }
}

/// Downgrades a regressed or inconclusive finding to a warning unless it may block. It may block if this machine's
/// noise was measured under rules that are no looser and gave no false alarm. Without such data, a regression may block
/// if it exceeds the noise that the rounds themselves show.
fn downgrade_if_noisy(finding: &mut Finding, noise: Option<&Noise>, is_beyond_noise: impl FnOnce() -> bool) {
    let may_alarm = matches!(finding.verdict, FindingVerdict::Regressed | FindingVerdict::Inconclusive);
    if finding.effect != VerdictEffect::Block || !may_alarm {
        return;
    }
    let known = noise.and_then(|noise| noise.of(&finding.row, &finding.metric));
    let reason = known.map(|known| (known.false_alarms, known.reason_not_to_block(finding.tolerance)));
    let why = match reason {
        Some((_, None)) => return,
        Some((1.., Some(reason))) => reason,
        _ if finding.verdict == FindingVerdict::Regressed && is_beyond_noise() => return,
        _ => "it may be this machine's noise, which `cargo consensus-bench calibrate noise` measures"
            .to_string(),
    };
    finding.effect = VerdictEffect::Warn;
    let why = format!("does not block: {why}");
    finding.reason = Some(finding.reason.take().map_or(why.clone(), |reason| format!("{reason}; {why}")));
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::super::{BASE, COPY, HEAD};
    use super::*;
    use crate::noise::{BenchNoise, NOISE_SCHEMA_VERSION};
    use consensus_bench_paired::{BLOCK_VERSION, Blocks, PAIRED_METRICS};

    const PROTOCOLS: [&str; 2] = ["abd", "raft-rs"];

    /// Returns rounds whose blocks vary by a few thousandths. An arm's CPU time and latency are `times` those of the
    /// base.
    fn blocks(rounds: usize, times: impl Fn(&str, &str) -> f64, run_delay: f64) -> Blocks {
        let block = |protocol: &str, arm: &str, index: usize| {
            let wobble = 1.0 + 0.002 * ((index * 7 + arm.len() * 3) % 5) as f64;
            let cost = 1_000.0 * wobble * times(protocol, arm);
            Block {
                version: BLOCK_VERSION,
                throughput_per_s: 1e9 / cost,
                cpu_ns_per_commit: Some(cost),
                response_ns_p50: 64.0 * cost,
                run_delay: Some(run_delay),
            }
        };
        let round = |protocol: &str, index| {
            [BASE, HEAD, COPY].iter().map(|arm| (arm.to_string(), block(protocol, arm, index))).collect()
        };
        let all = |protocol: &str| (0..rounds).map(|index| round(protocol, index)).collect();
        PROTOCOLS.iter().map(|protocol| (protocol.to_string(), all(protocol))).collect()
    }

    fn noise(policy: &Policy) -> Noise {
        let bench = BenchNoise {
            tolerance: policy.paired.tolerance,
            rounds: 200,
            windows: 300,
            false_alarms: 0,
            detectable: 0.02,
            effects: Vec::new(),
        };
        let metrics = || PAIRED_METRICS.map(|(metric, ..)| (metric.to_string(), bench.clone())).into();
        Noise {
            schema_version: NOISE_SCHEMA_VERSION,
            fingerprint: "0f3a9c21d4e7".into(),
            measured_unix_s: 0,
            block_ms: policy.paired.block_ms,
            screen_pairs: policy.paired.screen_pairs,
            confirm_pairs: policy.paired.confirm_pairs,
            significance: policy.paired.significance,
            benches: PROTOCOLS.iter().map(|protocol| (row(protocol), metrics())).collect(),
        }
    }

    /// Runs both stages under a policy, with `screened` and `confirmed` as their rounds.
    fn judged(policy: &str, screened: &Blocks, confirmed: &Blocks, known: bool) -> ComparisonOutcome {
        let noise = known.then(|| noise(&Policy::parse(Path::new("policy.toml"), policy).unwrap()));
        judged_with(policy, screened, confirmed, noise)
    }

    fn judged_with(
        policy: &str,
        screened: &Blocks,
        confirmed: &Blocks,
        noise: Option<Noise>,
    ) -> ComparisonOutcome {
        let policy = Policy::parse(Path::new("policy.toml"), policy).unwrap();
        let protocols = PROTOCOLS.map(String::from);
        let comparison = ProgramComparison {
            noise: noise.as_ref(),
            ..ProgramComparison::for_recorded_rounds(&protocols, &policy, 1)
        };
        replayed(&comparison, screened, confirmed).outcome()
    }

    fn replayed<'a>(
        comparison: &'a ProgramComparison<'a>,
        screened: &Blocks,
        confirmed: &Blocks,
    ) -> ProtocolRounds<'a> {
        let mut drawn = 0;
        ProtocolRounds::new(comparison).replay(|protocol, stage| {
            let rounds = &if stage == RoundPurpose::Confirm { confirmed } else { screened }[protocol];
            drawn += 1;
            [BASE, HEAD, COPY].map(|arm| rounds[drawn % rounds.len()][arm].clone()).into()
        })
    }

    fn slow_head(protocol: &str, arm: &str) -> f64 {
        if protocol == "raft-rs" && arm == HEAD { 1.1 } else { 1.0 }
    }

    fn reported(outcome: &ComparisonOutcome) -> Vec<String> {
        let line = |finding: &Finding| {
            format!("{} {} {} {:?}", finding.row, finding.metric, finding.verdict.name(), finding.effect)
        };
        outcome.findings.iter().map(line).collect()
    }

    #[test]
    fn slower_protocol_regresses_and_unchanged_protocol_passes() {
        let outcome = judged("", &blocks(10, slow_head, 0.0), &blocks(24, slow_head, 0.0), true);
        insta::assert_snapshot!(reported(&outcome).join("\n"), @r"
        commit/abd cpu_ns_per_commit passed Block
        commit/abd throughput_per_s passed Block
        commit/abd response_ns_p50 passed Block
        commit/raft-rs cpu_ns_per_commit regressed Block
        commit/raft-rs throughput_per_s regressed Block
        commit/raft-rs response_ns_p50 regressed Block
        ");
        assert!(outcome.control.alarms.is_empty() && outcome.control.judged == 6 && outcome.notes.is_empty());
        let shift = outcome.findings[3].shift.unwrap();
        assert!((shift.relative - 0.1).abs() < 0.01 && shift.pairs == 24, "{shift:?}");
    }

    #[test]
    fn noisy_benchmarks_get_more_rounds() {
        let policy = Policy::shipped().unwrap();
        let protocols = PROTOCOLS.map(String::from);
        let comparison = ProgramComparison::for_recorded_rounds(&protocols, &policy, 1);
        let calm = blocks(10, |_, _| 1.0, 0.0);
        let mut wild = calm.clone();
        for (index, round) in wild.values_mut().flatten().enumerate() {
            for (arm, block) in round {
                // Vary by 5 % up or down, with the base in the opposite direction to the others.
                let up = (index % 2 == 0) == (arm == BASE);
                let cost = block.cpu_ns_per_commit.as_mut().unwrap();
                *cost *= if up { 1.05 } else { 0.95 };
            }
        }
        let pairs = |blocks: &Blocks| replayed(&comparison, blocks, blocks).confirm_rounds_needed(1);
        assert_eq!((pairs(&calm), ProtocolRounds::new(&comparison).confirm_rounds_needed(1)), (24, 24));
        assert!((60..=240).contains(&pairs(&wild)), "{}", pairs(&wild));
        // An obvious change needs no extra rounds, even with zero tolerance.
        let strict = policy.for_proof(1).unwrap();
        let comparison = ProgramComparison::for_recorded_rounds(&protocols, &strict, 1);
        let faster = blocks(10, |_, arm| if arm == HEAD { 0.8 } else { 1.0 }, 0.0);
        assert_eq!(replayed(&comparison, &faster, &faster).confirm_rounds_needed(1), 24);
    }

    #[test]
    fn fresh_rounds_alone_decide_about_a_suspect() {
        let outcome = judged("", &blocks(10, slow_head, 0.0), &blocks(24, |_, _| 1.0, 0.0), true);
        assert!(reported(&outcome).iter().all(|line| line.contains(" passed ")), "{:?}", reported(&outcome));
    }

    #[test]
    fn a_base_that_differs_from_its_copy_makes_every_verdict_inconclusive() {
        let odd = |protocol: &str, arm: &str| if arm == COPY { 1.2 } else { slow_head(protocol, arm) };
        let outcome = judged("", &blocks(10, odd, 0.0), &blocks(24, odd, 0.0), true);
        assert_eq!(outcome.control.alarms.len(), 6);
        assert!(
            reported(&outcome).iter().all(|line| line.contains(" inconclusive ")),
            "{:?}",
            reported(&outcome)
        );
    }

    #[test]
    fn busy_machine_in_either_stage_leaves_only_cpu_time() {
        for (first, second) in [(0.5, 0.0), (0.0, 0.5)] {
            let outcome = judged("", &blocks(10, slow_head, first), &blocks(24, slow_head, second), true);
            let reported = reported(&outcome);
            let of_suspect = Vec::from_iter(reported.iter().filter(|line| line.contains("raft-rs")));
            assert_eq!(of_suspect, ["commit/raft-rs cpu_ns_per_commit regressed Block"]);
            // abd had no fresh rounds.
            assert_eq!(reported.len(), if first > 0.0 { 2 } else { 4 }, "{reported:?}");
            assert!(outcome.notes[0].starts_with("only CPU time is judged"));
        }
    }

    #[test]
    fn ignored_benchmarks_are_not_measured_and_raise_no_alarm() {
        let policy = "[[rule]]\ntier = \"paired\"\nprotocol = \"abd\"\neffect = \"ignore\"";
        let odd = |protocol: &str, arm: &str| {
            if protocol == "abd" && arm == COPY { 1.2 } else { slow_head(protocol, arm) }
        };
        let outcome = judged(policy, &blocks(10, odd, 0.0), &blocks(24, odd, 0.0), true);
        assert!(outcome.control.alarms.is_empty() && outcome.control.judged == 3);
        let reported = reported(&outcome);
        assert!(
            reported.len() == 3 && reported.iter().all(|line| line.contains("regressed")),
            "{reported:?}"
        );
    }

    #[test]
    fn uncalibrated_machine_blocks_only_beyond_the_observed_noise() {
        let effects = |head: f64, copy: f64| {
            let times = |protocol: &str, arm: &str| match arm {
                HEAD if protocol == "raft-rs" => head,
                COPY if protocol == "raft-rs" => copy,
                _ => 1.0,
            };
            let outcome = judged("", &blocks(10, times, 0.0), &blocks(24, times, 0.0), false);
            let cpu = &outcome.findings[3];
            (cpu.verdict, cpu.effect, cpu.reason.clone().unwrap_or_default())
        };
        assert_eq!(effects(1.05, 1.0), (FindingVerdict::Regressed, VerdictEffect::Block, String::new()));
        assert_eq!(effects(1.0, 1.0), (FindingVerdict::Passed, VerdictEffect::Block, String::new()));
        // The copy differs by more than half as much, and by too little for an alarm of its own.
        let (verdict, effect, reason) = effects(1.05, 1.029);
        assert_eq!((verdict, effect), (FindingVerdict::Regressed, VerdictEffect::Warn));
        assert!(reason.contains("does not block: it may be this machine's noise"), "{reason}");
    }

    #[test]
    fn benchmark_with_known_false_alarms_does_not_block() {
        let policy = Policy::shipped().unwrap();
        let mut noise = noise(&policy);
        for known in noise.benches.values_mut().flat_map(|metrics| metrics.values_mut()) {
            known.false_alarms = 1;
        }
        let (screened, confirmed) = (blocks(10, slow_head, 0.0), blocks(24, slow_head, 0.0));
        let outcome = judged_with("", &screened, &confirmed, Some(noise));
        let cpu = &outcome.findings[3];
        assert_eq!((cpu.verdict, cpu.effect), (FindingVerdict::Regressed, VerdictEffect::Warn));
        assert!(cpu.reason.as_ref().unwrap().contains("1 of 300 A/A comparisons"), "{:?}", cpu.reason);
    }
}
