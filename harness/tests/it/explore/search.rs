//! Tests the search on a small Raft with planted bugs.

use std::panic::catch_unwind;
use std::sync::Arc;

use consensus_bench::suite::Suite;
use consensus_bench_explore::write_explanation;
use consensus_bench_schedules::{
    Schedule, ScheduleParameters, ScheduleSeries, Search, ShrinkLimits, minimize,
};
use protocol_conformance::conformance::{disks, recovery};
use protocol_core::{Protocol, Settings};

use super::planted::{Planted, Quarry};
use crate::schedules::{run, sweep};

/// For each bug, a cluster size and a seed below 1,000 that finds it. Runs are deterministic, so these stay valid until
/// schedules are drawn differently; `how_often_each_fault_shows` then finds new seeds. The seed is not always the
/// lowest, whose run may be long.
const FOUND: [(Planted, usize, u64); 8] = [
    (Planted::AcknowledgeBeforeQuorum, 3, 2),
    (Planted::ForgetVote, 3, 746),
    (Planted::SkipSync, 3, 23),
    (Planted::ApplyTwice, 3, 0),
    (Planted::CountStaleMessage, 3, 844),
    (Planted::CommitOldTerm, 5, 84),
    (Planted::GoOnAfterFailedFlush, 3, 2),
    (Planted::AcceptTornRecord, 3, 12),
];

fn plan(seed: u64) -> ScheduleParameters {
    ScheduleParameters { seed, ..ScheduleParameters::default() }
}

#[test]
fn correct_protocol_has_no_violations() {
    for (replicas, seeds) in [(3, 60), (5, 20)] {
        let report =
            sweep(&Quarry(Planted::None), ScheduleParameters { replicas, ..plan(0) }, seeds, 0).unwrap();
        assert_eq!(report.findings, []);
        assert_eq!(report.acknowledged, seeds * (report.plan.commands as u64 + 3));
    }
}

#[test]
fn each_planted_fault_is_found_and_its_schedule_shrinks() {
    assert_eq!(FOUND.map(|(fault, ..)| fault), Planted::FAULTS);
    for (fault, replicas, seed) in FOUND {
        let protocol = Quarry(fault);
        let settings = Settings::default();
        let outcome = |schedule: &Schedule| run(&protocol, &settings, schedule);
        let schedule = Schedule::draw(&ScheduleParameters { replicas, ..plan(seed) });
        let found = outcome(&schedule);
        assert!(!found.violations.is_empty(), "{fault:?} is not found by seed {seed}");
        let promise = found.violations[0].promise;
        let (shrunk, _) = minimize(schedule.clone(), 4, |candidate| outcome(candidate).breaks(promise));
        assert!(outcome(&shrunk).breaks(promise), "{fault:?}: {shrunk}");
        assert!(shrunk.size() <= schedule.size(), "{fault:?}");
        assert_eq!(outcome(&schedule), found, "{fault:?}: the same schedule, the same outcome");
        // The correct protocol survives the same schedule.
        let correct = run(&Quarry(Planted::None), &settings, &schedule);
        assert_eq!(correct.violations, [], "{fault:?}");
    }
}

#[test]
fn forgotten_vote_is_explained_as_two_leaders_in_one_term() {
    let suite = Suite::of([Arc::new(Quarry(Planted::ForgetVote)) as Arc<dyn Protocol>]).unwrap();
    let registration = &suite.all()[0];
    let settings = Settings::default();
    let name = &registration.name;
    let protocol = &*registration.protocol;
    let search =
        Search { name, protocol, settings: &settings, plan: plan(746), series: ScheduleSeries::Plain };
    let mut survey = search.run(1).unwrap();
    let case =
        search.shrink(&mut survey, 0, ShrinkLimits { runs: 60, events: u64::MAX }, |_| ()).unwrap().unwrap();
    let explained = case.run(registration).unwrap();
    let story = explained.story();
    assert!(explained.violations[0].what.contains(" both lead term "), "{:?}", explained.violations);
    let marked = |mark: char, words: &str| {
        story.iter().filter(|line| line.starts_with(mark) && line.contains(words)).count()
    };
    assert!(
        marked('>', "leads") == 2 && marked('·', "receives from") >= 4 && marked(' ', "restart") > 0,
        "{story:#?}"
    );

    let folder = tempfile::tempdir().unwrap();
    let written = write_explanation(&case, &explained, &case.path_in(folder.path())).unwrap().unwrap();
    assert_eq!(crate::browser::faults_of(&std::fs::read_to_string(written.diagram).unwrap()), "");
}

/// Plain schedules of three replicas never find figure 8 of the Raft paper, and only rarely crash a replica between a
/// response and its fsync.
#[test]
fn varied_schedules_find_timing_dependent_bugs() {
    let survey = |planted, replicas, seeds| {
        let protocol = &Quarry(planted);
        let series = ScheduleSeries::Varied(replicas);
        Search { name: "mini-raft", protocol, settings: &Settings::default(), plan: plan(0), series }
            .survey(seeds, 30)
            .unwrap()
    };
    assert_eq!(survey(Planted::None, None, 20).report.findings, []);
    for (planted, replicas, seeds) in [(Planted::SkipSync, 5, 5), (Planted::CommitOldTerm, 3, 24)] {
        let found = survey(planted, Some(replicas), seeds);
        let (smaller, violations) = found
            .report
            .findings
            .iter()
            .find_map(|one| one.shrunk.as_ref())
            .unwrap_or_else(|| panic!("{planted:?} passes"));
        let smaller = smaller.to_string();
        assert!(smaller.starts_with(&format!("{replicas} replicas")) && !violations.is_empty(), "{smaller}");
    }
}

/// The conformance suite finds bugs in the handling of disk faults, without any random schedule.
#[test]
fn faults_of_disks_are_found_by_the_conformance_suite() {
    type Check = fn(&dyn Protocol);
    let checks: [(Planted, Check); 3] = [
        (Planted::SkipSync, disks::nothing_is_acknowledged_while_too_many_disks_stall),
        (Planted::GoOnAfterFailedFlush, disks::what_was_acknowledged_outlasts_a_failed_flush),
        (Planted::AcceptTornRecord, recovery::a_crash_of_all_at_any_moment_loses_nothing_acknowledged),
    ];
    for (planted, check) in checks {
        check(&Quarry(Planted::None));
        let found = catch_unwind(|| check(&Quarry(planted)));
        assert!(found.is_err(), "{planted:?} passes");
    }
}
