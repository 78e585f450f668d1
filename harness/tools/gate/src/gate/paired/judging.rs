//! From rounds of blocks to findings: who is a suspect, what shares the chance of being none, what the control
//! allows, and what may block. Pure functions over blocks.

use std::collections::BTreeSet;

use consensus_bench_data::results::Better;
use consensus_bench_stats as stats;

use super::{BASE, COPY, Contest, HEAD, Outcome, row};
use crate::pair::{
    Blocks, Evidence, Judged, Noise, PAIRED_METRICS, Rules, Stage, is_quiet, judge, judge_all, pairs_of,
    pairs_to_show, shift_of, suspicious,
};
use crate::policy::Policy;
use crate::report::{Control, Effect, Finding, FindingVerdict, Shift, Tier};

/// The metric that does not depend on who else used the machine's cores.
const CPU_TIME: &str = "cpu_ns_per_commit";

/// Suspects get no more than this many times the usual pairs.
const MOST_TIMES_AS_MANY: usize = 10;

/// The least that is to show where any change counts: less would take hours on most machines.
const SMALLEST_CHANGE: f64 = 0.01;

/// One metric of one protocol.
#[derive(Clone, Copy, Debug)]
pub(super) struct Bench<'a> {
    pub(super) protocol: &'a str,
    metric: &'static str,
    unit: &'static str,
    better: Better,
}

/// What the policy does not ignore: the rest is not even run, and has no share in the chance of an alarm.
pub(super) fn benches_of<'a>(contest: &Contest<'a>) -> Vec<Bench<'a>> {
    let of_protocol = |protocol: &'a String| {
        PAIRED_METRICS.map(|(metric, unit, better)| Bench { protocol, metric, unit, better })
    };
    let judged = |bench: &Bench<'_>| {
        contest.policy.ruling(Tier::Paired, &row(bench.protocol), bench.metric).effect != Effect::Ignore
    };
    contest.protocols.iter().flat_map(of_protocol).filter(judged).collect()
}

/// Protocols of which a metric looks worse or better than the base's, or the copy does, or is inconclusive.
pub(super) fn suspects_of<'a>(
    contest: &Contest<'_>,
    benches: &[Bench<'a>],
    screened: &Blocks,
) -> BTreeSet<&'a str> {
    let quiet = is_quiet(screened.values().flatten(), contest.policy.paired.run_delay);
    let is_suspect = |bench: &&Bench<'_>| {
        let rules = rules(contest.policy, bench);
        [HEAD, COPY].iter().any(|arm| {
            let shift = shift_of(&pairs(screened, bench, arm), contest.seed);
            shift.is_none_or(|shift| suspicious(&shift, &rules))
        })
    };
    let reported = benches.iter().filter(|bench| quiet || bench.metric == CPU_TIME);
    reported.filter(is_suspect).map(|bench| bench.protocol).collect()
}

/// How many pairs a suspect gets: as many as the policy says, or more where the spread of the first ones says that a
/// change beyond the tolerance would not show in them.
pub(super) fn pairs_to_confirm(
    contest: &Contest<'_>,
    benches: &[Bench<'_>],
    screened: &Blocks,
    protocol: &str,
) -> usize {
    let usual = contest.policy.paired.confirm_pairs;
    let bench = benches.iter().find(|bench| bench.protocol == protocol && bench.metric == CPU_TIME);
    let Some(bench) = bench else { return usual };
    let shift = |arm: &str| shift_of(&pairs(screened, bench, arm), contest.seed);
    let to_show = match rules(contest.policy, bench).tolerance {
        // Where any change counts, half of the one that showed: chance may have made it look larger.
        0.0 => shift(HEAD).map_or(0.0, |shift| shift.relative.abs() / 2.0).max(SMALLEST_CHANGE),
        tolerance => tolerance,
    };
    // Whatever the head does to the median, the spread of both arms is that of the machine.
    let needed = [HEAD, COPY].iter().filter_map(|arm| Some(pairs_to_show(&shift(arm)?, to_show)));
    let needed: Vec<f64> = needed.collect();
    let mean = needed.iter().sum::<f64>() / needed.len().max(1) as f64;
    (mean.ceil() as usize).clamp(usual, usual * MOST_TIMES_AS_MANY)
}

/// The findings: of suspects by their fresh rounds alone, of the others by the first ones.
pub(super) fn judge_rounds(
    contest: &Contest<'_>,
    benches: &[Bench<'_>],
    screened: &Blocks,
    confirmed: &Blocks,
) -> Outcome {
    let policy = &contest.policy.paired;
    // What decides has to be quiet, and so has what chose the suspects.
    let is_quiet = |blocks: &Blocks| is_quiet(blocks.values().flatten(), policy.run_delay);
    let quiet = is_quiet(screened) && (confirmed.is_empty() || is_quiet(confirmed));
    let measured: Vec<Measured<'_>> = benches
        .iter()
        .filter(|bench| quiet || bench.metric == CPU_TIME)
        .map(|&bench| match confirmed.contains_key(bench.protocol) {
            true => Measured { bench, stage: Stage::Confirmed, blocks: confirmed },
            false => Measured { bench, stage: Stage::Screened, blocks: screened },
        })
        .collect();
    let of_copy = verdicts(contest, &measured, COPY);
    let noise_of_cpu_time = largest_shift(of_copy.iter().filter(|finding| finding.metric == CPU_TIME));
    let control = control_of(of_copy);
    let mut findings = verdicts(contest, &measured, HEAD);
    if !control.alarms.is_empty() {
        for finding in &mut findings {
            finding.verdict = FindingVerdict::Inconclusive;
            finding.reason = Some("the base differs from its own copy".into());
        }
    }
    let noise = contest.noise.filter(|noise| noise.is_of(policy));
    for (finding, one) in findings.iter_mut().zip(&measured) {
        admit(finding, noise, || is_beyond_noise(contest, one));
    }
    Outcome { findings, control, notes: notes(contest, quiet), noise_of_cpu_time }
}

fn notes(contest: &Contest<'_>, quiet: bool) -> Vec<String> {
    let policy = &contest.policy.paired;
    let mut notes = Vec::new();
    if !quiet {
        notes.push(format!(
            "only CPU time is judged: threads waited for a core for {:.1} % of the time or more",
            100.0 * policy.run_delay
        ));
    }
    if contest.noise.is_some_and(|noise| !noise.is_of(policy)) {
        notes.push(
            "this machine's noise was measured with other blocks, pairs or significance, and is not used; \
             `cargo consensus-bench calibrate noise` measures it again"
                .into(),
        );
    }
    notes
}

/// One metric of one protocol, and where its blocks are.
struct Measured<'a> {
    bench: Bench<'a>,
    stage: Stage,
    blocks: &'a Blocks,
}

fn pairs(blocks: &Blocks, bench: &Bench<'_>, arm: &str) -> Vec<(f64, f64)> {
    pairs_between(blocks, bench, [BASE, arm])
}

fn pairs_between(blocks: &Blocks, bench: &Bench<'_>, [from, to]: [&str; 2]) -> Vec<(f64, f64)> {
    let rounds = blocks.get(bench.protocol).map(Vec::as_slice).unwrap_or_default();
    pairs_of(rounds, bench.metric, from, to)
}

/// Whether a regression can't be this machine's noise, of which nothing is known but these rounds: the head is as much
/// worse than the copy as the rules ask for, and surely further from the base than the copy may be.
fn is_beyond_noise(contest: &Contest<'_>, one: &Measured<'_>) -> bool {
    let rules = rules(contest.policy, &one.bench);
    let shift = |sides| shift_of(&pairs_between(one.blocks, &one.bench, sides), contest.seed);
    let (Some(of_head), Some(of_copy), Some(from_copy)) =
        (shift([BASE, HEAD]), shift([BASE, COPY]), shift([COPY, HEAD]))
    else {
        return false;
    };
    judge(from_copy, &rules, one.stage).verdict == FindingVerdict::Regressed
        && least_change(&of_head) > most_change(&of_copy)
}

/// How far a metric has changed at least, and at most, either way.
fn least_change(shift: &Shift) -> f64 {
    if shift.lower * shift.upper <= 0.0 { 0.0 } else { shift.lower.abs().min(shift.upper.abs()) }
}

fn most_change(shift: &Shift) -> f64 {
    shift.lower.abs().max(shift.upper.abs())
}

fn rules(policy: &Policy, bench: &Bench<'_>) -> Rules {
    let tolerance = policy.ruling(Tier::Paired, &row(bench.protocol), bench.metric).tolerance;
    Rules { tolerance, significance: policy.paired.significance, better: bench.better }
}

/// The verdicts of an arm against the base; suspects share what chance they may have of being none.
fn verdicts(contest: &Contest<'_>, measured: &[Measured<'_>], arm: &str) -> Vec<Finding> {
    let evidence = |one: &Measured<'_>| Evidence {
        pairs: pairs(one.blocks, &one.bench, arm),
        rules: rules(contest.policy, &one.bench),
        stage: one.stage,
    };
    let evidence: Vec<Evidence> = measured.iter().map(evidence).collect();
    let judged = judge_all(&evidence, contest.seed);
    let finding = |((one, evidence), judged): ((&Measured<'_>, &Evidence), Option<Judged>)| {
        finding_of(contest.policy, one, &evidence.pairs, judged)
    };
    measured.iter().zip(&evidence).zip(judged).map(finding).collect()
}

fn finding_of(policy: &Policy, one: &Measured<'_>, pairs: &[(f64, f64)], judged: Option<Judged>) -> Finding {
    let Bench { protocol, metric, unit, better } = one.bench;
    let ruling = policy.ruling(Tier::Paired, &row(protocol), metric);
    let middle =
        |side: fn(&(f64, f64)) -> f64| stats::median(&mut pairs.iter().map(side).collect::<Vec<_>>());
    Finding {
        row: row(protocol),
        metric: metric.into(),
        unit: unit.into(),
        better,
        verdict: judged.map_or(FindingVerdict::Inconclusive, |judged: Judged| judged.verdict),
        effect: ruling.effect,
        base: middle(|pair| pair.0),
        head: middle(|pair| pair.1),
        shift: judged.map(|judged| judged.shift),
        tolerance: ruling.tolerance,
        owner: ruling.owner,
        reason: judged.is_none().then(|| "not available on this system".to_string()),
    }
}

fn largest_shift<'a>(findings: impl Iterator<Item = &'a Finding>) -> f64 {
    findings.filter_map(|finding| Some(finding.shift?.relative.abs())).fold(0.0, f64::max)
}

fn control_of(findings: Vec<Finding>) -> Control {
    let largest_shift = largest_shift(findings.iter());
    let judged = findings.len();
    let differs =
        |finding: &Finding| matches!(finding.verdict, FindingVerdict::Regressed | FindingVerdict::Improved);
    Control { judged, alarms: findings.into_iter().filter(differs).collect(), largest_shift }
}

/// What is not passed may block only where false alarms were counted on this machine, by no looser rules, and came to
/// none, or else when it is beyond the noise that the rounds themselves show.
fn admit(finding: &mut Finding, noise: Option<&Noise>, is_beyond_noise: impl FnOnce() -> bool) {
    let may_alarm = matches!(finding.verdict, FindingVerdict::Regressed | FindingVerdict::Inconclusive);
    if finding.effect != Effect::Block || !may_alarm {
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
    finding.effect = Effect::Warn;
    let why = format!("does not block: {why}");
    finding.reason = Some(finding.reason.take().map_or(why.clone(), |reason| format!("{reason}; {why}")));
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::pair::{BLOCK_VERSION, BenchNoise, Block, NOISE_SCHEMA_VERSION};

    const PROTOCOLS: [&str; 2] = ["abd", "raft-rs"];

    /// Rounds in which blocks vary by a few thousandths, and an arm's CPU time and latency are this many
    /// times the base's.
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

    /// Both stages by a policy, where all rounds of a stage are alike.
    fn judged(policy: &str, screened: &Blocks, confirmed: &Blocks, known: bool) -> Outcome {
        let noise = known.then(|| noise(&Policy::parse(Path::new("policy.toml"), policy).unwrap()));
        judged_with(policy, screened, confirmed, noise)
    }

    fn judged_with(policy: &str, screened: &Blocks, confirmed: &Blocks, noise: Option<Noise>) -> Outcome {
        let policy = Policy::parse(Path::new("policy.toml"), policy).unwrap();
        let protocols = PROTOCOLS.map(String::from);
        let contest = Contest { noise: noise.as_ref(), ..Contest::of_records(&protocols, &policy, 1) };
        let benches = benches_of(&contest);
        let suspects = suspects_of(&contest, &benches, screened);
        let mut confirmed = confirmed.clone();
        confirmed.retain(|protocol, _| suspects.contains(protocol.as_str()));
        judge_rounds(&contest, &benches, screened, &confirmed)
    }

    fn slow_head(protocol: &str, arm: &str) -> f64 {
        if protocol == "raft-rs" && arm == HEAD { 1.1 } else { 1.0 }
    }

    fn reported(outcome: &Outcome) -> Vec<String> {
        let line = |finding: &Finding| {
            format!("{} {} {} {:?}", finding.row, finding.metric, finding.verdict.name(), finding.effect)
        };
        outcome.findings.iter().map(line).collect()
    }

    #[test]
    fn what_is_slower_is_blamed_and_what_is_not_passes() {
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
    fn what_varies_much_is_measured_more_often() {
        let policy = Policy::shipped().unwrap();
        let protocols = PROTOCOLS.map(String::from);
        let contest = Contest::of_records(&protocols, &policy, 1);
        let calm = blocks(10, |_, _| 1.0, 0.0);
        let mut wild = calm.clone();
        for (index, round) in wild.values_mut().flatten().enumerate() {
            for (arm, block) in round {
                // By a twentieth up or down, and the base the other way than the others.
                let up = (index % 2 == 0) == (arm == BASE);
                let cost = block.cpu_ns_per_commit.as_mut().unwrap();
                *cost *= if up { 1.05 } else { 0.95 };
            }
        }
        let pairs = |blocks: &Blocks| pairs_to_confirm(&contest, &benches_of(&contest), blocks, "raft-rs");
        assert_eq!((pairs(&calm), pairs(&Blocks::new())), (24, 24));
        assert!((60..=240).contains(&pairs(&wild)), "{}", pairs(&wild));
        // What shows at once needs no more where nothing is tolerated either.
        let strict = policy.to_prove(1).unwrap();
        let contest = Contest::of_records(&protocols, &strict, 1);
        let faster = blocks(10, |_, arm| if arm == HEAD { 0.8 } else { 1.0 }, 0.0);
        assert_eq!(pairs_to_confirm(&contest, &benches_of(&contest), &faster, "raft-rs"), 24);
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
    fn on_a_busy_machine_only_cpu_time_is_judged_in_whichever_stage_it_was_busy() {
        for (first, second) in [(0.5, 0.0), (0.0, 0.5)] {
            let outcome = judged("", &blocks(10, slow_head, first), &blocks(24, slow_head, second), true);
            let reported = reported(&outcome);
            assert_eq!(reported.len(), 2, "{reported:?}");
            assert!(reported.iter().all(|line| line.contains("cpu_ns_per_commit")), "{reported:?}");
            assert!(outcome.notes[0].starts_with("only CPU time is judged"));
        }
    }

    #[test]
    fn what_the_policy_ignores_is_not_measured_and_alarms_no_one() {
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
    fn on_an_unknown_machine_only_what_is_beyond_the_noise_of_the_rounds_blocks() {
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
        assert_eq!(effects(1.05, 1.0), (FindingVerdict::Regressed, Effect::Block, String::new()));
        assert_eq!(effects(1.0, 1.0), (FindingVerdict::Passed, Effect::Block, String::new()));
        // The copy differs by more than half as much, and by too little for an alarm of its own.
        let (verdict, effect, reason) = effects(1.05, 1.029);
        assert_eq!((verdict, effect), (FindingVerdict::Regressed, Effect::Warn));
        assert!(reason.contains("does not block: it may be this machine's noise"), "{reason}");
    }

    #[test]
    fn what_is_known_to_alarm_on_this_machine_does_not_block() {
        let policy = Policy::shipped().unwrap();
        let mut noise = noise(&policy);
        for known in noise.benches.values_mut().flat_map(|metrics| metrics.values_mut()) {
            known.false_alarms = 1;
        }
        let (screened, confirmed) = (blocks(10, slow_head, 0.0), blocks(24, slow_head, 0.0));
        let outcome = judged_with("", &screened, &confirmed, Some(noise));
        let cpu = &outcome.findings[3];
        assert_eq!((cpu.verdict, cpu.effect), (FindingVerdict::Regressed, Effect::Warn));
        assert!(cpu.reason.as_ref().unwrap().contains("1 of 300 A/A comparisons"), "{:?}", cpu.reason);
    }
}
