//! Tests of safety sweeps through the public API: finding, reporting and shrinking violations, and refusing invalid
//! input.

mod bare_majority;
mod first_adapter;
mod hang;
mod inner_state;
mod planted;
mod search;

use consensus_bench_schedules::{ExploreError, Promise, Schedule, ScheduleParameters, minimize};
use protocol_core::{LaunchError, Settings};

use crate::schedules::{run, sweep};
use crate::toys::{Conduct, Toy};

fn cluster(replicas: usize) -> ScheduleParameters {
    ScheduleParameters { replicas, ..ScheduleParameters::default() }
}

#[test]
fn unsimulated_protocol_and_wrong_size_give_typed_errors() {
    let toy = Toy::new(Conduct::Good);
    let refused = |replicas| sweep(&toy, cluster(replicas), 20, 100).unwrap_err();
    assert!(matches!(refused(3), ExploreError::Launch(LaunchError::NotSimulated { .. })));
    assert!(matches!(refused(4), ExploreError::Launch(LaunchError::ClusterSize { .. })));
}

#[test]
fn panic_is_a_violation_and_shrinks_to_empty_schedule() {
    let toy = Toy::new(Conduct::Panics);
    let report = sweep(&toy, cluster(3), 20, 100).unwrap();
    let seeds: Vec<u64> = report.findings.iter().map(|finding| finding.seed).collect();
    assert_eq!(seeds, (0..20).collect::<Vec<_>>());
    let first = &report.findings[0];
    assert_eq!(first.violations[0].promise, Promise::Health);
    assert!(first.violations[0].what.ends_with("no cluster of seed 0"), "{:?}", first.violations);
    let (shrunk, _) = first.shrunk.as_ref().unwrap();
    assert_eq!(shrunk.size(), 0);
    assert!(report.findings[1..].iter().all(|finding| finding.shrunk.is_none()));
}

#[test]
fn the_same_schedule_gives_the_same_outcome_and_a_shrunk_one_still_fails() {
    let toy = Toy::new(Conduct::Panics);
    let settings = Settings::default();
    let schedule = Schedule::draw(&ScheduleParameters::default());
    let outcome = run(&toy, &settings, &schedule);
    assert_eq!(outcome, run(&toy, &settings, &schedule));
    let fails = |it: &Schedule| run(&toy, &settings, it).breaks(Promise::Health);
    let (shrunk, _) = minimize(schedule.clone(), 50, fails);
    assert!(fails(&shrunk) && shrunk.size() <= schedule.size());
}
