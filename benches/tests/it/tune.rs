//! Compares the tuner with an exhaustive grid search in virtual time. The tuner must come close to the optimum with a
//! fraction of the runs. `ci/study tune` runs all grids.

use std::collections::BTreeMap;
use std::time::Duration;

use consensus_bench_advise::trial::{Goal, LoadKind, NOMINAL, SettingValues, Trial};
use consensus_bench_advise::tune::{
    Finalist, LiveOptions, Space, TuneOptions, conditions, live, search, tune,
};
use consensus_bench_data::results::Better;
use consensus_bench_data::scenario::{CostsConfig, ExactPlan, Scenario, StorageConfig, Work};
use consensus_bench_model::calibration::WorkCosts;
use consensus_bench_run::LivePlan;
use consensus_bench_run::job::Limits;
use consensus_bench_run::live_real;
use consensus_bench_run::settle::job_of;

const SEEDS: std::ops::Range<u64> = 1..5;

/// A protocol under a scenario with a goal, and the tunables of its grid.
struct Case {
    protocol: &'static str,
    topology: &'static str,
    storage: StorageConfig,
    load: LoadKind,
    goal: Goal,
    /// The initial settings that differ from the defaults.
    detuned: &'static [(&'static str, f64)],
    tunables: &'static [&'static str],
}

const CASES: [Case; 4] = [
    Case {
        protocol: "raft-rs",
        topology: "wan3",
        storage: StorageConfig::Memory,
        load: LoadKind::Closed { clients: 256 },
        goal: Goal::MaxThroughput,
        detuned: &[("max_inflight_messages", 2.0), ("largest_proposal_commands", 8.0)],
        tunables: &["max_inflight_messages", "largest_proposal_commands"],
    },
    Case {
        protocol: "pbft",
        topology: "wan3",
        storage: StorageConfig::Memory,
        load: LoadKind::Closed { clients: 256 },
        goal: Goal::MaxThroughput,
        detuned: &[],
        tunables: &["window_batches", "largest_batch_commands"],
    },
    Case {
        protocol: "omnipaxos",
        topology: "lan",
        storage: StorageConfig::Memory,
        load: LoadKind::Open { rate_per_s: 40_000.0 },
        goal: Goal::MinCost,
        detuned: &[],
        tunables: &["batch_commands", "linger_us"],
    },
    Case {
        protocol: "raft-rs",
        topology: "lan",
        storage: StorageConfig::Wal,
        load: LoadKind::Open { rate_per_s: 40_000.0 },
        goal: Goal::MinCost,
        detuned: &[],
        tunables: &["linger_us", "largest_proposal_commands"],
    },
];

impl Case {
    fn trial(&self) -> Trial {
        let suite = consensus_bench_suite::suite();
        let registration = suite.get(self.protocol).unwrap();
        let (clients, rates_per_s) = match self.load {
            LoadKind::Closed { clients } => (vec![clients], vec![]),
            LoadKind::Open { rate_per_s: rate } => (vec![1], vec![rate]),
        };
        let plan = ExactPlan {
            topologies: vec![self.topology.into()],
            replicas: registration.sizes_near(&[3]),
            clients,
            warm_up_commits: 50,
            commits: 600,
            costs: CostsConfig::Table(WorkCosts { fsync_ns: 200_000.0, ..NOMINAL }),
            cores: 1,
            rates_per_s,
            ..ExactPlan::default()
        };
        let scenario = Scenario { storage: self.storage, work: Work::Exact(plan), ..Scenario::named("grid") };
        let mut job = job_of(registration, &scenario, Limits::default());
        job.settings.extend(self.detuned.iter().map(|(name, value)| (name.to_string(), *value)));
        Trial::of(job, self.goal)
    }

    fn options(&self, seed: u64, most_blocks: usize) -> TuneOptions {
        TuneOptions {
            budget: Duration::from_secs(3_600),
            most_blocks,
            tunables: self.tunables.iter().map(|name| name.to_string()).collect(),
            seed,
            ..TuneOptions::default()
        }
    }
}

fn value(trial: &Trial, settings: &SettingValues, seed: u64) -> Option<f64> {
    trial.block(settings, Duration::ZERO, seed).ok()?.metric(trial.goal.metric())
}

/// Returns every point of a space.
fn points(space: &Space) -> impl Iterator<Item = Vec<usize>> {
    let sizes: Vec<usize> = space.dimensions().iter().map(|one| one.levels.len()).collect();
    (0..space.size()).map(move |mut index| {
        let level = |size: &usize| {
            let level = index % size;
            index /= size;
            level
        };
        sizes.iter().map(level).collect()
    })
}

/// Tunes with a fifth of the grid's runs, and returns the worst seed's result as a share of the grid's best.
fn found_in_a_fifth(case: &Case, seeds: std::ops::Range<u64>) -> f64 {
    let trial = case.trial();
    let names: Vec<String> = case.tunables.iter().map(|name| name.to_string()).collect();
    let space = Space::of(&trial, &names).unwrap();
    assert!(space.size() >= 100, "{}: {} points", case.protocol, space.size());
    let grid = points(&space).filter_map(|point| value(&trial, &space.settings(&point), SEEDS.start));
    let higher = case.goal.better() == Better::Higher;
    let best = grid.fold(if higher { 0.0 } else { f64::INFINITY }, if higher { f64::max } else { f64::min });
    // The share is 1 for the best value, whether the goal is to maximise or to minimise.
    let share = |value: f64| if higher { value / best } else { best / value };
    let mut worst = f64::INFINITY;
    let mut most = 0;
    for seed in seeds {
        let allowed = space.size() / 5;
        let found = search(&trial, &case.options(seed, allowed), None, &[], |_| {}).unwrap();
        assert!(found.blocks <= allowed, "{}: {} of {allowed} blocks", case.protocol, found.blocks);
        let settings = found.finalists.first().map(|best| best.settings.clone()).unwrap_or_default();
        worst = worst.min(share(value(&trial, &settings, SEEDS.start).unwrap()));
        most = most.max(found.blocks);
    }
    let default = share(value(&trial, &BTreeMap::new(), SEEDS.start).unwrap());
    println!(
        "| {} {}{} | {} | {} | {default:.3} | {worst:.3} | {most} |",
        case.protocol,
        case.topology,
        if case.storage == StorageConfig::Wal { ", wal" } else { "" },
        case.goal.name(),
        space.size(),
    );
    worst
}

#[test]
fn a_fifth_of_a_grids_runs_finds_nearly_its_best() {
    let worst = found_in_a_fifth(&CASES[2], SEEDS.start..SEEDS.start + 1);
    assert!(worst >= 0.95, "{worst:.3} of the best");
}

#[test]
#[ignore = "a study of whole grids: `ci/study tune`"]
fn grids() {
    println!("| protocol | goal | grid points | start ÷ best | found ÷ best, worst seed | blocks, most |");
    let worst = CASES.iter().map(|case| found_in_a_fifth(case, SEEDS)).fold(f64::INFINITY, f64::min);
    assert!(worst >= 0.95, "{worst:.3} of the best");
}

#[test]
fn tuning_in_virtual_time_is_verified_and_deterministic() {
    let case = &CASES[2];
    let trial = case.trial();
    let options = case.options(7, 40);
    let mut tried = Vec::new();
    let mut again = Vec::new();
    let tuning = tune(&trial, &options, None, &[], |one| tried.push(one.clone())).unwrap();
    let best = tuning.best.as_ref().unwrap();
    let effect = best.effect.as_ref().unwrap();
    assert!(effect.upper < 1.0 && effect.basis.contains("virtual time"), "{tuning}");
    assert!(tuning.to_string().contains("; a trade-off: p50 "), "{tuning}");
    assert!(!best.changes.is_empty() && tuning.known == 0, "{tuning}");
    assert_eq!(tried.len(), tuning.trials);
    assert_eq!(tune(&trial, &options, None, &[], |one| again.push(one.clone())).unwrap(), tuning);
    assert_eq!(again, tried);
    // A later tuning reuses the trials of an earlier one.
    let known = tried.iter().filter_map(|one| Some((one.settings.clone(), one.sample.clone()?)));
    let known: Vec<_> = known.collect();
    let later = search(&trial, &case.options(8, 4), None, &known, |_| {}).unwrap();
    assert!(later.known == known.len() && later.blocks <= 4, "{later:?}");
    assert!(!later.finalists.is_empty());
}

#[test]
fn ineffective_change_is_dropped_by_the_paired_comparison() {
    let case = Case { tunables: &["linger_us", "max_inflight_messages"], ..CASES[3] };
    let trial = case.trial();
    // A faked earlier trial strongly favours both changes, and the budget covers only the default.
    let both: SettingValues =
        [("linger_us".to_string(), 256.0), ("max_inflight_messages".to_string(), 512.0)].into();
    let mut sample = trial.block(&both, Duration::ZERO, 1).unwrap();
    sample.cpu_ns_per_commit = sample.cpu_ns_per_commit.map(|cpu| cpu / 4.0);
    let tuning = tune(&trial, &case.options(1, 1), None, &[(both, sample)], |_| {}).unwrap();
    let named = |found: &Finalist| -> Vec<String> {
        found.changes.iter().map(|change| change.name.clone()).collect()
    };
    assert_eq!(named(&tuning.finalists[0]), ["linger_us", "max_inflight_messages"], "{tuning}");
    assert_eq!(tuning.dropped, ["max_inflight_messages"], "{tuning}");
    let best = tuning.best.as_ref().unwrap();
    assert_eq!((named(best), best.expected), (vec!["linger_us".to_string()], None), "{tuning}");
    // The finalist shows both the expected effect and the measured one.
    let effect = tuning.finalists[0].effect.as_ref().unwrap();
    assert!(tuning.finalists[0].expected.unwrap() < 0.5 * effect.ratio, "{tuning}");
}

#[test]
fn adapted_value_settles_within_the_latency_target() {
    for (protocol, tunable) in [("raft-rs", "linger_us"), ("omnipaxos", "linger_us"), ("abd", "linger_us")] {
        let case = Case { protocol, load: LoadKind::Open { rate_per_s: 8_000.0 }, ..CASES[2] };
        let options = LiveOptions {
            tunable: Some(tunable.into()),
            target: "p99<4ms".parse().unwrap(),
            intervals: 60,
            interval_s: 0.05,
        };
        let run = live(&case.trial(), &options).unwrap();
        assert_eq!(live(&case.trial(), &options).unwrap(), run);
        assert!(run.settled && run.held >= 0.5, "{run}");
        // A commit waits for the linger at one replica, and for two where reads write back.
        let last = run.intervals.last().unwrap().value;
        assert!((700.0..4_000.0).contains(&last), "{run}");
        assert!(run.intervals.iter().any(|interval| !interval.holds(options.target.below_ns)), "{run}");
    }
}

#[test]
fn settings_that_miss_the_latency_target_are_always_replaced() {
    // Lingering saves CPU time, but makes the answers too late.
    let case = Case { detuned: &[("linger_us", 5_000.0)], tunables: &["linger_us"], ..CASES[2] };
    let mut trial = case.trial();
    let stands = tune(&trial, &case.options(1, 20), None, &[], |_| {}).unwrap();
    let without = stands.best.map(|best| best.changes[0].to);
    assert!(without.is_none_or(|linger_us| linger_us > 5_000.0), "{without:?}");

    let target = "p99<4ms".parse().unwrap();
    trial.target = Some(target);
    let tuning = tune(&trial, &case.options(1, 20), None, &[], |_| {}).unwrap();
    let best = tuning.best.as_ref().unwrap();
    assert!(best.changes[0].to < 5_000.0 && best.effect.as_ref().unwrap().lower > 1.0, "{tuning}");
    assert!(tuning.now_p99_ns.unwrap() > target.below_ns, "{tuning}");
    assert!(tuning.to_string().contains("Meets p99<4ms, measured again: linger_us 5000 → "), "{tuning}");

    // If no setting meets the latency target, the output says so.
    trial.target = Some("p99<1us".parse().unwrap());
    let tuning = tune(&trial, &case.options(1, 20), None, &[], |_| {}).unwrap();
    let text = tuning.to_string();
    assert!(
        text.contains("the current settings miss p99<0.001ms: p99 reaches ") && tuning.best.is_none(),
        "{text}"
    );
    assert!(text.contains("p99<0.001ms is missed: ") && !text.contains("Keep"), "{text}");
}

#[test]
fn quorums_that_are_named_are_searched_though_most_values_break_their_constraint() {
    // Half of the commands are writes. If reads use all replicas, a write quorum of one is enough.
    let case = Case {
        protocol: "abd",
        topology: "wan5",
        load: LoadKind::Closed { clients: 8 },
        tunables: &["read_quorum", "write_quorum"],
        ..CASES[0]
    };
    let case = Case { detuned: &[], goal: Goal::MinP99, ..case };
    let mut served = Vec::new();
    search(&case.trial(), &case.options(1, 12), None, &[], |one| served.push(one.clone())).unwrap();
    let served: Vec<_> = served.iter().filter(|one| one.sample.is_some()).collect();
    assert!(served.len() > 5, "{served:?}");
}

#[test]
fn trials_of_other_links_of_the_same_name_or_of_another_build_are_not_known() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("mine.toml");
    let links = |delay_ms: f64| {
        let text = format!("name = \"mine\"\nregions = [\"a\"]\none_way_ms = [[{delay_ms}]]\n");
        std::fs::write(&path, text).unwrap();
        let mut trial = CASES[2].trial();
        if let Work::Exact(plan) = &mut trial.job.scenario.work {
            plan.topologies = vec![path.display().to_string()];
        }
        trial
    };
    let one = conditions(&links(1.0), "build", "here");
    assert_eq!(conditions(&links(1.0), "build", "here"), one);
    assert_ne!(conditions(&links(1.0), "rebuild", "here").digest, one.digest);
    assert_ne!(conditions(&links(2.0), "build", "here").digest, one.digest);
}

#[test]
fn in_real_time_a_value_follows_its_target_and_the_run_is_safe() {
    let suite = consensus_bench_suite::suite();
    for (protocol, tunable) in [
        ("raft-rs", "max_inflight_messages"),
        ("raft-rs", "largest_proposal_commands"),
        ("pbft", "window_batches"),
    ] {
        let registration = suite.get(protocol).unwrap();
        let job = job_of(registration, &Scenario::named("live"), Limits::default());
        let mut trial = Trial::of(job, Goal::MinP99);
        trial.load = LoadKind::Open { rate_per_s: 300.0 };
        let options = LiveOptions {
            tunable: Some(tunable.into()),
            // No value meets this latency target, so the search goes down first.
            target: "p99<1ns".parse().unwrap(),
            intervals: 12,
            interval_s: 0.05,
        };
        let run = live(&trial, &options).unwrap();
        assert_eq!((run.intervals.len(), run.held), (12, 0.0), "{run}");
        // The value stays after an interval in which a stalled generator has sent nothing.
        let start = run.intervals[0].value;
        let changed = run.intervals.iter().find(|interval| interval.value != start);
        assert!(changed.is_some_and(|interval| interval.value < start), "{run}");
    }
}

#[test]
fn in_real_time_a_value_takes_effect_and_its_requests_count_for_its_own_interval() {
    const LINGER_US: f64 = 100_000.0;
    let suite = consensus_bench_suite::suite();
    for protocol in ["raft-rs", "omnipaxos", "pbft", "abd"] {
        let job = job_of(suite.get(protocol).unwrap(), &Scenario::named("live"), Limits::default());
        let load =
            LivePlan { tunable: "linger_us", start: 0.0, rates_per_s: vec![200.0; 25], interval_s: 0.05 };
        // The linger is twice as long as an interval. It holds for four intervals, and is off for two.
        let mut values = [LINGER_US, LINGER_US, LINGER_US, LINGER_US, 0.0, 0.0].into_iter().cycle();
        let folder = tempfile::tempdir().unwrap();
        let record = live_real(&job, &load, folder.path(), move |_| values.next().unwrap()).unwrap();
        let intervals: Vec<_> = record.steps.iter().map(|step| step.interval).collect();
        // A stall of the machine can spoil any single interval, so one of the four repetitions is enough.
        let p99_us_from =
            |first: usize| intervals[first..].iter().step_by(6).map(|one| one.response_ns_p99 / 1e3);
        assert!(p99_us_from(1).any(|p99_us| p99_us >= 0.9 * LINGER_US), "{protocol}: {intervals:?}");
        assert!(p99_us_from(5).any(|p99_us| p99_us < LINGER_US / 2.0), "{protocol}: {intervals:?}");
    }
}

#[test]
fn what_does_not_change_live_is_refused_in_one_line() {
    let options = |tunable: Option<&str>| LiveOptions {
        tunable: tunable.map(Into::into),
        target: "p99<4ms".parse().unwrap(),
        intervals: 6,
        interval_s: 0.05,
    };
    let error = |protocol, tunable| {
        let case = Case { protocol, ..CASES[2] };
        live(&case.trial(), &options(tunable)).unwrap_err().to_string()
    };
    let found = error("raft-rs", Some("batch_append_flag"));
    assert!(found.starts_with("raft-rs: `batch_append_flag` can't change while a cluster runs"), "{found}");
    assert!(found.contains("linger_us") && found.lines().count() == 1, "{found}");
    let found = error("raft-rs", Some("linger"));
    assert!(found.starts_with("raft-rs has no tunable `linger`") && found.contains("linger_us"), "{found}");
    let found = error("openraft", None);
    assert!(found.starts_with("openraft has no tunable that can change while a cluster runs; "), "{found}");
}

#[test]
fn default_is_kept_if_nothing_is_better() {
    let case = Case { goal: Goal::MinP99, tunables: &["group_commit_flag"], ..CASES[3] };
    let tuning = tune(&case.trial(), &case.options(1, 20), None, &[], |_| {}).unwrap();
    assert_eq!((tuning.best.as_ref(), tuning.trials), (None, 2), "{tuning}");
    assert!(
        tuning.to_string().contains("Keeping current settings: the search found nothing better"),
        "{tuning}"
    );
}
