//! The one runner of comparisons. A round measures one block of every side, in a random order that the next round
//! reverses. Comparisons alternate round by round, so drift affects all sides and all comparisons equally.

use std::sync::{Mutex, PoisonError};
use std::time::Instant;

use protocol_core::locked;

use super::block::Block;
use super::calibrated_blocks::{CalibratedBlocks, again_after_a_stall, last_core};
use super::decision::{MeasuredRounds, PairedResult, decide};
use super::fresh_files::FreshFiles;
use super::plan::{ComparisonLoad, PairedComparison, SamplingPlan, Start};
use super::{lives, long_blocks};
use crate::shift::DecidingStage;
use crate::sides::{BASE, ComparisonError, HEAD, SideFailure, on_all_cores};

/// The most seeds in a row under which the base of a workload may fail.
const MAX_SKIPPED_SEEDS: usize = 12;

/// Runs all comparisons, and calls `progress` with the current step. A failed comparison does not affect the others.
/// An interrupt and the plan's time limit keep the results so far.
pub fn run_comparisons(
    comparisons: &[PairedComparison],
    plan: &SamplingPlan,
    progress: impl Fn(&str),
) -> Vec<PairedResult> {
    if comparisons.is_empty() {
        return Vec::new();
    }
    let files = &FreshFiles::of(comparisons);
    let span_of =
        |spec: &PairedComparison| if let ComparisonLoad::Life(span) = spec.load { Some(span) } else { None };
    let lives: Vec<_> = comparisons.iter().filter_map(|spec| Some((spec, span_of(spec)?))).collect();
    let of_blocks: Vec<_> = comparisons.iter().filter(|spec| span_of(spec).is_none()).collect();
    if !lives.is_empty() {
        progress("side by side: long_life");
    }
    let screened = lives::screen_all(&lives, files, plan);
    let has_suspects = screened.iter().flatten().any(lives::ScreenedLives::has_suspects);
    let for_blocks = if has_suspects { plan.first_half() } else { plan.clone() };
    let mut results = run_until_decided(&of_blocks, files, &for_blocks, &progress);

    let with_long_blocks = of_blocks.iter().filter(|spec| plan.long_block_s(spec).is_some()).count();
    for (spec, result) in of_blocks.iter().zip(&mut results) {
        if let Some(long) = long_blocks::lengthened(spec, result, with_long_blocks, &for_blocks) {
            check_in_long_blocks(long, result, files, &for_blocks, &progress);
        }
    }
    let mut of_blocks = results.into_iter();

    if has_suspects {
        progress("side by side: long_life, confirming");
    }
    let mut of_lives = lives::decide_all(&lives, &screened, files, plan).into_iter();
    comparisons
        .iter()
        .filter_map(|spec| if span_of(spec).is_some() { of_lives.next() } else { of_blocks.next() })
        .collect()
}

/// Screens a comparison in long blocks, and lets fresh ones decide its suspects.
fn check_in_long_blocks(
    long: PairedComparison,
    result: &mut PairedResult,
    files: &FreshFiles,
    plan: &SamplingPlan,
    progress: &impl Fn(&str),
) {
    progress(&format!("side by side: {}, at its full length", long.name));
    let suspects = CalibratedBlocks::new(&long, files, plan, &[0.0; 2]).and_then(|blocks| {
        long_blocks::suspects(&long.quantities, |number| blocks.round(last_core(), number, plan.seed))
    });

    match suspects {
        Ok(quantities) if quantities.is_empty() => {}
        Ok(quantities) => {
            let long = PairedComparison { quantities, ..long };
            let decided = run_until_decided(&[&long], files, plan, progress).remove(0);
            long_blocks::overrule(result, &long.quantities, decided);
        }
        Err(error) => {
            let failed = PairedResult { failure: Some(error), ..PairedResult::default() };
            long_blocks::overrule(result, &long.quantities, failed);
        }
    }
}

/// Records rounds without judging them. Each round has one side for each of `slowdowns`, which are the fractions of CPU
/// time that are injected.
pub fn record_rounds(
    spec: &PairedComparison,
    plan: &SamplingPlan,
    slowdowns: &[f64],
    rounds: usize,
    progress: impl Fn(&str),
) -> Result<Vec<Vec<Block>>, ComparisonError> {
    let files = &FreshFiles::of(std::slice::from_ref(spec));
    let blocks = CalibratedBlocks::new(spec, files, plan, slowdowns)?;
    let round = |number: usize| {
        progress(&format!("{} with itself, round {} of {rounds}", spec.name, number + 1));
        let round = blocks.round(last_core(), number as u64, plan.seed)?;
        Ok(round.into_iter().map(|readings| readings.block).collect())
    };
    (0..rounds).map(round).collect()
}

fn run_until_decided<'a>(
    comparisons: &[&'a PairedComparison],
    files: &'a FreshFiles,
    plan: &SamplingPlan,
    progress: &impl Fn(&str),
) -> Vec<PairedResult> {
    let quantities = comparisons.iter().map(|spec| spec.quantities.len()).sum();
    let plan = &SamplingPlan { quantities, ..plan.clone() };
    // Screening is repeated only in the first half of the time, so that a late suspect still gets its fresh rounds.
    let started = Instant::now();
    let for_screening = plan.first_half();
    let advance = |one: &mut Running<'a>, number: u64, core: Option<usize>, progress: &dyn Fn(&str)| {
        let spec = one.spec;
        let rounds = &mut one.rounds;
        let stage = rounds.next_stage(plan, started.elapsed() < plan.rescreen_budget)?;
        let is_repeated = stage == DecidingStage::Screened && rounds.count() >= plan.policy.screen_pairs;
        if plan.is_over() || is_repeated && for_screening.is_over() {
            rounds.run_out_of_time(plan);
            return None;
        }
        let step = match stage {
            DecidingStage::Screened => "screening",
            DecidingStage::Confirmed => "confirming",
        };
        progress(&format!("side by side: {}, {step}, pair {}", spec.name, rounds.count() + 1));
        let calibrate = || CalibratedBlocks::new(spec, files, plan, &[0.0, plan.injected_slowdown]);
        let blocks = one.blocks.get_or_insert_with(calibrate);
        // Equal counts can hide another order of messages, whose cost may be an accident of the plain seed.
        let has_fresh_seed = matches!(spec.load, ComparisonLoad::Workload { is_reseeded, .. }
            if is_reseeded || stage == DecidingStage::Confirmed);
        if let Ok(blocks) = blocks {
            blocks.seed += u64::from(has_fresh_seed);
        }
        let blocks = blocks.as_ref().map_err(Clone::clone);
        let measure = |blocks: &CalibratedBlocks<'_>| {
            let round = blocks.round(core, number, plan.seed)?;
            blocks.require_answers(BASE, &round[BASE].block, plan)?;
            blocks.require_answers(HEAD, &round[HEAD].block, plan).map(|()| round)
        };
        match blocks.and_then(|blocks| again_after_a_stall(|| measure(blocks))) {
            Ok(round) => {
                one.skipped_seeds = 0;
                rounds.record(round);
            }
            // An old bug of the base says nothing about the change, so the next seed takes the place of this one.
            Err(ComparisonError::Base(SideFailure::Failed | SideFailure::Unsafe, _))
                if has_fresh_seed && one.skipped_seeds < MAX_SKIPPED_SEEDS =>
            {
                one.skipped_seeds += 1;
            }
            Err(error) => rounds.failed = Some(error),
        }
        Some(())
    };
    let all: Vec<_> = comparisons.iter().map(|spec| Mutex::new(Running::new(spec))).collect();
    let mut open = Vec::from_iter(&all);
    for number in 0.. {
        // Sides that take turns need the machine to themselves. Each duet needs only a core.
        let (duets, mut in_turns): (Vec<_>, Vec<_>) = open.into_iter().partition(|one| locked(one).is_duet());
        in_turns.retain(|one| advance(&mut locked(one), number, last_core(), progress).is_some());
        if !duets.is_empty() {
            progress(&format!("side by side: round {}, {} still open", number + 1, duets.len()));
        }
        let advanced = on_all_cores(duets.len(), |index, core| {
            advance(&mut locked(duets[index]), number, core, &|_| ()).map(|()| duets[index])
        });
        open = in_turns.into_iter().chain(advanced.into_iter().flatten()).collect();
        if open.is_empty() {
            break;
        }
    }
    let rounds = all.into_iter().map(|one| one.into_inner().unwrap_or_else(PoisonError::into_inner).rounds);
    decide(&rounds.collect::<Vec<_>>(), plan)
}

/// A comparison with its rounds so far.
struct Running<'a> {
    spec: &'a PairedComparison,
    rounds: MeasuredRounds,
    /// The blocks, which are calibrated before the first round.
    blocks: Option<Result<CalibratedBlocks<'a>, ComparisonError>>,
    /// The seeds since the last round under which the base has failed.
    skipped_seeds: usize,
}

impl<'a> Running<'a> {
    fn new(spec: &'a PairedComparison) -> Self {
        let start = match spec.load {
            ComparisonLoad::Workload { start, .. } => start,
            ComparisonLoad::Long(..) => Start::Suspect,
            _ => Start::Screening,
        };
        Running {
            spec,
            rounds: MeasuredRounds::starting(start, spec.quantities.clone()),
            blocks: None,
            skipped_seeds: 0,
        }
    }

    fn is_duet(&self) -> bool {
        matches!(self.spec.load, ComparisonLoad::Workload { .. })
            || self.blocks.iter().flatten().any(CalibratedBlocks::is_duet)
    }
}

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use std::os::unix::fs::PermissionsExt;
    use std::path::Path;

    use consensus_bench_data::scenario::Scenario;
    use consensus_bench_load::load_kind::LoadKind;
    use consensus_bench_run::workloads::{Costs, SMALL_WRITES, WorkloadOutcome};

    use super::*;
    use crate::request::BlockLoad;
    use crate::shift::FindingVerdict;
    use crate::sides::SideSetup;
    use crate::timings::decision::tests::plan;
    use crate::timings::{BLOCK_SCENARIO, BlockQuantity};

    /// Returns a comparison of two scripts, in which `ANSWER 1000` prints a block with that CPU time.
    fn scripted(folder: &Path, name: &str, scripts: [&str; 2]) -> PairedComparison {
        const ANSWER: &str =
            r#"printf '{"version":1,"cpu_ns_per_commit":%s,"throughput_per_s":9,"response_ns_p50":1}'"#;
        let [base, head] = [BASE, HEAD].map(|side| {
            let source = folder.join("source");
            let program = folder.join(format!("{name}-{side}"));
            std::fs::write(&source, format!("#!/bin/sh\n{}", scripts[side].replace("ANSWER", ANSWER)))
                .unwrap();
            // Another process writes the program, because it can't start while a forked thread has it open.
            assert!(std::process::Command::new("cp").args([&source, &program]).status().unwrap().success());
            std::fs::set_permissions(&program, PermissionsExt::from_mode(0o755)).unwrap();
            SideSetup { program, protocol: name.into(), settings: [].into() }
        });
        PairedComparison {
            name: name.into(),
            cluster: Scenario::named(BLOCK_SCENARIO),
            load: ComparisonLoad::Timed(LoadKind::Closed { clients: 1 }),
            whole_s: None,
            quantities: vec![BlockQuantity::CPU.with_min_tolerance(0.03)],
            base,
            head,
        }
    }

    #[test]
    fn each_comparison_gets_its_own_verdict_or_failure() {
        let folder = tempfile::tempdir().unwrap();
        let comparisons = [
            scripted(folder.path(), "fails", ["ANSWER 1000", "exit 6"]),
            scripted(folder.path(), "same", ["ANSWER 1000"; 2]),
            scripted(folder.path(), "slower", ["ANSWER 1000", "ANSWER 1100"]),
        ];
        let results = run_comparisons(&comparisons, &plan(), |_| ());
        assert!(matches!(results[0].failure, Some(ComparisonError::Head(SideFailure::Unsafe, _))));
        let verdict = |index: usize| results[index].metrics[BlockQuantity::CPU.metric].verdict;
        assert_eq!([1, 2].map(verdict), [FindingVerdict::Passed, FindingVerdict::Regressed]);
    }

    #[test]
    fn a_refusal_of_the_base_leaves_no_verdict_and_one_of_the_head_is_a_failure() {
        const REFUSES: &str = "echo 'unknown load' >&2; exit 2";
        let reason = || "its program can't measure this: unknown load".to_string();
        let of_base = ComparisonError::Base(SideFailure::Unsupported, reason());
        let of_head = ComparisonError::Head(SideFailure::Failed, reason());
        let loads = [
            ComparisonLoad::Saturated(1),
            ComparisonLoad::Timed(LoadKind::Closed { clients: 1 }),
            ComparisonLoad::Timed(LoadKind::Open { rate_per_s: 1.0 }),
        ];
        for (scripts, error) in [
            ([REFUSES, "ANSWER 1000"], &of_base),
            ([REFUSES; 2], &of_base),
            (["ANSWER 1000", REFUSES], &of_head),
        ] {
            // The seed decides which side is asked first.
            for (load, seed) in loads.into_iter().flat_map(|load| (0..4).map(move |seed| (load, seed))) {
                let folder = tempfile::tempdir().unwrap();
                let asked = folder.path().join("asked");
                let counted = scripts.map(|script| {
                    script.replace("exit", &format!("echo \"$0\" >>{}; exit", asked.display()))
                });
                let comparison = PairedComparison {
                    load,
                    ..scripted(folder.path(), "a", counted.each_ref().map(String::as_str))
                };
                let result =
                    run_comparisons(&[comparison], &SamplingPlan { seed, ..plan() }, |_| ()).remove(0);
                assert_eq!(result.failure.as_ref(), Some(error), "{scripts:?} {load:?}");
                assert!(result.metrics.is_empty());
                let asked = std::fs::read_to_string(asked).unwrap();
                let programs: std::collections::BTreeSet<_> = asked.lines().collect();
                assert_eq!(programs.len(), asked.lines().count(), "a program was asked again: {asked}");
            }
        }
    }

    #[test]
    fn another_protocol_may_refuse_what_the_base_runs() {
        let folder = tempfile::tempdir().unwrap();
        let mut comparison = scripted(folder.path(), "a", ["ANSWER 1000", "exit 2"]);
        comparison.head.protocol = "b".into();
        let failure = run_comparisons(&[comparison], &plan(), |_| ()).remove(0).failure;
        assert!(matches!(failure, Some(ComparisonError::Head(SideFailure::Unsupported, _))), "{failure:?}");
    }

    #[test]
    fn one_slow_file_of_either_side_is_no_change() {
        let folder = tempfile::tempdir().unwrap();
        // The first file that runs is a tenth slower whenever it runs.
        let unlucky = |name: &str| {
            let first = folder.path().join(name).display().to_string();
            format!(
                r#"[ -e {first} ] || echo "$0" >{first}; if [ "$0" = "$(cat {first})" ]; then ANSWER 1100; else ANSWER 1000; fi"#
            )
        };
        let comparisons = [
            scripted(folder.path(), "base", [&unlucky("first-base"), "ANSWER 1000"]),
            scripted(folder.path(), "head", ["ANSWER 1000", &unlucky("first-head")]),
        ];
        for result in run_comparisons(&comparisons, &plan(), |_| ()) {
            assert_eq!(result.metrics[BlockQuantity::CPU.metric].verdict, FindingVerdict::Passed);
        }
    }

    #[test]
    fn a_workload_that_is_slower_only_under_the_plain_seed_passes() {
        let folder = tempfile::tempdir().unwrap();
        let answer = |cpu_ns| {
            let outcomes = [WorkloadOutcome::Measured(Costs { cpu_ns, ..Costs::default() })];
            format!("echo '{}'", serde_json::to_string(&outcomes).unwrap())
        };
        let [usual, slower] = [1_000, 1_100].map(answer);
        let unlucky = format!("if grep -q '\"seeds\"'; then {usual}; else {slower}; fi");
        let load = ComparisonLoad::Workload {
            path: Some(SMALL_WRITES),
            runs: 1,
            start: Start::Screening,
            is_reseeded: false,
            seconds: 0.0,
        };
        let comparisons = [("unlucky", &unlucky), ("slower", &slower)].map(|(name, head)| PairedComparison {
            load,
            quantities: vec![BlockQuantity::WORKLOAD_CPU.with_min_tolerance(0.05)],
            ..scripted(folder.path(), name, [&usual, head])
        });
        let results = run_comparisons(&comparisons, &plan(), |_| ());
        let verdict = |index: usize| results[index].metrics[BlockQuantity::WORKLOAD_CPU.metric].verdict;
        assert_eq!([0, 1].map(verdict), [FindingVerdict::Passed, FindingVerdict::Regressed]);
    }

    #[test]
    fn a_loop_is_given_up_only_if_the_base_waits_for_timeouts() {
        let folder = tempfile::tempdir().unwrap();
        let stalls = "ANSWER 1000 | sed s/:9/:2/";
        let paused = folder.path().join("has-paused").display().to_string();
        let pauses = format!("if [ -e {paused} ]; then ANSWER 1000; else touch {paused}; {stalls}; fi");
        let comparisons = [
            ("base", [stalls, "ANSWER 1000"]),
            ("head", ["ANSWER 1000", stalls]),
            ("unsafe", [stalls, "exit 6"]),
            ("pause", [&pauses, "ANSWER 1000"]),
        ]
        .map(|(name, scripts)| PairedComparison {
            load: ComparisonLoad::Saturated(1),
            ..scripted(folder.path(), name, scripts)
        });
        let results = run_comparisons(&comparisons, &plan(), |_| ());
        assert_eq!(
            [&results[0].failure, &results[1].failure],
            [&Some(ComparisonError::Stalls("the base".into())), &None]
        );
        assert!(matches!(results[2].failure, Some(ComparisonError::Head(SideFailure::Unsafe, _))));
        assert_eq!(results[3].failure, None);
    }

    #[test]
    fn either_of_two_protocols_may_stall() {
        let folder = tempfile::tempdir().unwrap();
        let stalls = "ANSWER 1000 | sed s/:9/:2/";
        for (name, scripts, stalled) in
            [("a", [stalls, "ANSWER 1000"], "a"), ("b", ["ANSWER 1000", stalls], "other")]
        {
            let mut comparison = PairedComparison {
                load: ComparisonLoad::Saturated(1),
                ..scripted(folder.path(), name, scripts)
            };
            comparison.head.protocol = "other".into();
            let failure = run_comparisons(&[comparison], &plan(), |_| ()).remove(0).failure;
            assert_eq!(failure, Some(ComparisonError::Stalls(stalled.into())));
        }
    }

    #[test]
    fn the_blocks_of_two_protocols_suit_the_slower_one() {
        let folder = tempfile::tempdir().unwrap();
        let scripts = ["ANSWER 1000 | sed s/:9/:1000000/", "ANSWER 1000 | sed s/:9/:1000/"];
        let mut comparison = scripted(folder.path(), "a", scripts);
        let commits_of = |comparison: &PairedComparison| {
            let files = FreshFiles::of(std::slice::from_ref(comparison));
            let load = CalibratedBlocks::new(comparison, &files, &plan(), &[0.0; 2]).unwrap().load;
            let BlockLoad::Closed { commits, .. } = load else { panic!("{load:?}") };
            (commits as f64 / plan().block_s(comparison)).round()
        };
        assert_eq!(commits_of(&comparison), 1e6);
        comparison.head.protocol = "b".into();
        assert_eq!(commits_of(&comparison), 8e3);
    }

    #[test]
    fn no_block_starts_after_the_time_limit() {
        let folder = tempfile::tempdir().unwrap();
        let comparison = scripted(folder.path(), "late", ["exit 1"; 2]);
        let results = run_comparisons(&[comparison], &plan().ending_at(Instant::now()), |_| ());
        assert_eq!(results[0].failure, Some(ComparisonError::OutOfTime));
    }
}
