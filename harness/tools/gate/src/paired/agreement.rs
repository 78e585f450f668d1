//! Tests that all callers of the judge agree, and studies how often a whole comparison raises a false alarm.

use std::collections::BTreeMap;

use consensus_bench_advise::trial::{SIGNIFICANCE, TrialVerdict, verdict_on};
use consensus_bench_compare::benchmark::{Benchmark, commit};
use consensus_bench_compare::findings::Findings;
use consensus_bench_compare::pairing::{CompareOptions, Host, Pairing, RuleOverrides};
use consensus_bench_compare::shift::FindingVerdict;
use consensus_bench_compare::sides::SideSetup;
use consensus_bench_compare::timings::{
    BLOCK_VERSION, Block, BlockQuantity, NamedBlocks, RoundReadings, pairs_of, replay,
};
use rand::seq::SliceRandom;
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::noise::RecordedSides;
use consensus_bench_compare::policy::{Policy, row, sampling_plan, with_tolerance_of_row};
use consensus_bench_compare::verdict::Change;

const SIDES: [&str; 3] = ["base", "head", "copy"];
const CPU: BlockQuantity = BlockQuantity::CPU;

/// Returns rounds of a busy machine, in which the head takes `times` as much CPU time, with a noise of `spread`.
fn recorded(times: f64, spread: f64, random: &mut ChaCha8Rng) -> Vec<NamedBlocks> {
    let mut block = |times: f64| {
        let ns = 1e3 * times * (1.0 + spread * (random.random::<f64>() - 0.5));
        let throughput_per_s = 1e9 / ns;
        let run_delay = Some(0.5);
        Block {
            version: BLOCK_VERSION,
            cpu_ns_per_commit: Some(ns),
            throughput_per_s,
            response_ns_p50: ns,
            run_delay,
            success_ratio: Some(1.0),
        }
    };
    (0..60)
        .map(|_| {
            SIDES
                .into_iter()
                .zip([1.0, times, 1.0])
                .map(|(side, times)| (side.into(), block(times)))
                .collect()
        })
        .collect()
}

fn in_order(rounds: &[NamedBlocks]) -> Vec<RoundReadings> {
    rounds.iter().map(|round| SIDES.map(|side| round[side].clone().into()).into()).collect()
}

/// Returns a comparison's finding on the CPU time of `commit`, as if these rounds were being measured.
fn of_comparison(rounds: &[NamedBlocks], policy: &Policy, overrides: RuleOverrides) -> Change {
    let side = SideSetup { program: "".into(), protocol: "p".into(), settings: [].into() };
    let pairing = Pairing { host: Host::Processes, ..Pairing::new([side.clone(), side]) };
    let options = &CompareOptions { overrides, ..CompareOptions::new(policy) };
    let mut found = Findings::default();
    let mut timing = pairing.with_listed(&[Benchmark::of(commit())]).timings(options, &mut found).remove(0);
    // The other callers judge only this quantity, and each further one would raise the bar for significance.
    timing.spec.quantities.retain(|quantity| quantity.metric == CPU.metric);
    let result = &replay(&timing.spec.quantities, vec![in_order(rounds)], &options.sampling_plan())[0];
    timing.add_findings(&timing.spec.quantities, result, options, &mut found);
    found.timings.findings[0].change().unwrap().clone()
}

#[test]
fn all_callers_give_the_same_rounds_the_same_verdict() {
    let like_trials =
        format!("paired.significance = {SIGNIFICANCE}\n[[rule]]\ntier = 'paired'\ntolerance = 0.0");
    let mut seen = BTreeMap::<_, usize>::new();
    for seed in 0..80 {
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        let times = random.random_range(0.92..1.1);
        let spread = random.random_range(0.01..0.3);
        let rounds = recorded(times, spread, &mut random);
        let is_trial = seed % 2 == 0;
        let policy =
            &Policy::parse("policy.toml".as_ref(), if is_trial { &like_trials } else { "" }).unwrap();
        let plan = &sampling_plan(&policy.paired, seed);
        // `calibrate noise` judges the rounds from this one on, so all others get them in that order.
        let start = ChaCha8Rng::seed_from_u64(seed).random_range(0..rounds.len());
        let window = [&rounds[start..], &rounds[..start]].concat();

        let of_gate = of_comparison(&window, policy, RuleOverrides::default());
        let verdict = of_gate.verdict;
        let pairs = of_gate.shift.unwrap().pairs;
        let expected = match verdict {
            FindingVerdict::Regressed => TrialVerdict::Worse,
            FindingVerdict::Improved => TrialVerdict::Better,
            _ => TrialVerdict::Undecided,
        };

        let quantities = &[CPU.with_min_tolerance(of_gate.tolerance)];
        let sides =
            RecordedSides { rounds: &rounds, unchanged: ["base", "copy"], quantities, plan, windows: 1 };
        let detected = sides.error_rates(&[("head".into(), 0.1)])[CPU.metric.name()].effects[0].detected;
        assert_eq!(detected == 1.0, verdict == FindingVerdict::Regressed, "seed {seed}");

        // A trial has no screening, so it gets the fresh rounds that confirmed a change.
        if is_trial && expected != TrialVerdict::Undecided {
            let all = pairs_of(&window, CPU.metric.name(), "base", "head");
            let mut stages = (6..=all.len() - pairs).map(|first| &all[first..first + pairs]);
            let is_judged = |fresh: &&[(f64, f64)]| {
                consensus_bench_compare::shift::shift_of(fresh, 1).unwrap().relative
                    == of_gate.shift.unwrap().relative
            };
            assert_eq!(
                verdict_on(CPU.metric.name(), stages.find(is_judged).unwrap()),
                expected,
                "seed {seed}"
            );
        }
        *seen.entry(verdict.name()).or_default() += 1;
    }
    assert!(seen.len() == 4 && seen.values().all(|&count| count >= 3), "{seen:?}");
}

#[test]
fn the_flags_of_criterion_replace_the_tolerance_and_the_significance() {
    let rounds = recorded(1.1, 0.02, &mut ChaCha8Rng::seed_from_u64(1));
    let policy = Policy::shipped().unwrap();
    let verdict = |(tolerance, significance)| {
        of_comparison(&rounds, &policy, RuleOverrides { tolerance, significance }).verdict
    };
    let flags = [(None, None), (Some(0.2), None), (None, Some(1e-20))];
    assert_eq!(
        flags.map(verdict),
        [FindingVerdict::Regressed, FindingVerdict::Passed, FindingVerdict::Inconclusive]
    );
}

/// The number of comparisons in the overview that have a closed loop.
const CLOSED_LOOPS: usize = 12;
const COMPARISONS: usize = 300;

/// Simulates whole comparisons of a program with itself, from the rounds that `calibrate noise --data` wrote to
/// the file `BLOCKS`. Each comparison uses consecutive rounds, to keep noise that lasts longer than a round.
#[test]
#[ignore = "a study: ci/study alarms"]
fn at_most_one_whole_comparison_in_a_hundred_raises_a_false_alarm() {
    let file = std::fs::read(std::env::var("BLOCKS").unwrap()).unwrap();
    let recorded: BTreeMap<String, Vec<NamedBlocks>> = serde_json::from_slice(&file).unwrap();
    let recorded: Vec<_> = recorded.into_values().collect();
    let policy = Policy::shipped().unwrap();
    let quantities = BlockQuantity::LOAD_QUANTITIES.map(|one| with_tolerance_of_row(one, &policy, &row("p")));
    let plan = sampling_plan(&policy.paired, 1);
    let mut random = ChaCha8Rng::seed_from_u64(1);
    let mut draw = |index: usize| -> Vec<RoundReadings> {
        let rounds = &recorded[index % recorded.len()];
        let mut names = ["base", "copy", "slower by 0"];
        names.shuffle(&mut random);
        let window = rounds.iter().cycle().skip(random.random_range(0..rounds.len())).take(rounds.len());
        let blocks = window.map(|round| names.map(|name| Block::clone(&round[name]).into()).into());
        blocks.collect()
    };
    let raises_alarm = |_: &usize| {
        let results = replay(&quantities, (0..CLOSED_LOOPS).map(&mut draw).collect(), &plan);
        let mut verdicts = results.iter().flat_map(|one| one.metrics.values());
        verdicts.any(|judged| judged.verdict == FindingVerdict::Regressed)
    };
    let alarms = (0..COMPARISONS).filter(raises_alarm).count();
    println!("{alarms} of {COMPARISONS} whole comparisons raised a false alarm");
    assert!(100 * alarms <= COMPARISONS);
}
