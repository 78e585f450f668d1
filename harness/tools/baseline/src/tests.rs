//! A study of how often a whole comparison with a baseline raises a false alarm.

use std::collections::BTreeMap;

use consensus_bench_data::plan::Plans;
use consensus_bench_gate::policy::{Policy, sampling_plan, with_policy_tolerance};
use consensus_bench_paired::request::BlockLoad;
use consensus_bench_paired::{
    Block, BlockQuantity, ComparisonLoad, FindingVerdict, NamedBlocks, PairedComparison, RoundReadings,
    SideSetup, replay,
};
use rand::seq::SliceRandom;
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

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
    let (recorded, policy) = (Vec::from_iter(recorded.into_values()), Policy::shipped().unwrap());
    let setup = SideSetup { program: "".into(), protocol: "p".into(), settings: [].into() };
    let load = BlockLoad::Closed { clients: 1, commits: 1 };
    let spec = PairedComparison {
        name: "p".into(),
        cluster: Plans::of_profile("quick").unwrap().all.remove(0),
        load: ComparisonLoad::Fixed(load, 0.0),
        quantities: BlockQuantity::LOAD_QUANTITIES.map(|one| with_policy_tolerance(one, &policy, "p")).into(),
        base: setup.clone(),
        copy: "".into(),
        head: setup,
    };
    let (plan, mut random) = (sampling_plan(&policy.paired, 1), ChaCha8Rng::seed_from_u64(1));
    let mut draw = |index: usize| -> Vec<RoundReadings> {
        let rounds = &recorded[index % recorded.len()];
        let mut names = ["base", "copy", "slower by 0"];
        names.shuffle(&mut random);
        let window = rounds.iter().cycle().skip(random.random_range(0..rounds.len())).take(rounds.len());
        let blocks = window.map(|round| names.map(|name| Block::clone(&round[name]).into()).into());
        blocks.collect()
    };
    let raises_alarm = |_: &usize| {
        let results = replay(&spec, load, (0..CLOSED_LOOPS).map(&mut draw).collect(), &plan);
        let mut verdicts = results.iter().flat_map(|one| one.metrics.values());
        verdicts.any(|judged| judged.verdict == FindingVerdict::Regressed)
    };
    let alarms = (0..COMPARISONS).filter(raises_alarm).count();
    println!("{alarms} of {COMPARISONS} whole comparisons raised a false alarm");
    assert!(100 * alarms <= COMPARISONS);
}
