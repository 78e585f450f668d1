//! Virtual time that takes too long of the real one: it is cut off, and what was cut off is not a result.

use std::time::{Duration, Instant};

use consensus_bench::explore::{Plan, Sweep, sweep};
use consensus_bench::run::{RunError, Stopped, count_commits, simulate, stoppable};
use protocol_core::{Command, CommandId, Protocol, Settings, Simulation, SimulationSpec, Time};

use crate::primary_backup::{Slip, WithSlip};

const COMMANDS: u64 = 2_000;

/// Commands one after the other; when each was answered, and the events of all.
fn commit(mut simulation: Box<dyn Simulation>) -> (Vec<Time>, u64) {
    let mut answered = Vec::new();
    for id in (0..COMMANDS).map(CommandId) {
        simulation.submit(simulation.now(), Command::new(id, &[0; 16]), Time(u64::MAX));
        assert!(simulation.run_until_answer(Time(u64::MAX)));
        answered.extend(simulation.take_answers().iter().map(|answer| answer.answered));
    }
    (answered, simulation.events())
}

#[test]
fn what_can_be_stopped_does_the_same_as_what_can_not() {
    let (toy, spec) = (WithSlip(Slip::None), SimulationSpec::uniform(3, Duration::from_millis(1), 1));
    assert_eq!(commit(simulate(&toy, &spec).unwrap()), commit(toy.simulate(&spec).unwrap()));
}

#[test]
fn a_limit_ends_work_without_a_result_and_holds_for_work_within() {
    let spec = SimulationSpec::uniform(3, Duration::from_millis(1), 1);
    let endless = || loop {
        commit(simulate(&WithSlip(Slip::None), &spec).unwrap());
    };
    let past = Some(Instant::now());
    assert_eq!(stoppable(past, endless), Err(Stopped::OutOfTime));
    let later = Some(Instant::now() + Duration::from_secs(3_600));
    assert_eq!(stoppable(past, || stoppable(later, endless)), Ok(Err(Stopped::OutOfTime)));
    assert_eq!(stoppable(past, || 7), Ok(7), "nothing is simulated");
}

#[test]
fn schedules_without_time_are_not_counted_as_run() {
    let options = Sweep { plan: Plan::default(), seeds: 100, shrink_budget: 0 };
    let explore = || sweep(&WithSlip(Slip::None), &Settings::default(), &options, || {}).unwrap();
    let report = stoppable(Some(Instant::now()), explore).unwrap();
    assert_eq!((report.seeds, report.findings.len()), (0, 0));
    assert_eq!(explore().seeds, 100);
}

/// What callgrind counts is divided by them.
#[test]
fn commits_for_a_counter_are_at_least_as_many_as_asked_for() {
    let count =
        |commits| count_commits(&WithSlip(Slip::None), &Settings::default(), commits).unwrap().commits;
    assert!((100..164).contains(&count(100)), "{}", count(100));
    let refused = count_commits(&WithSlip(Slip::NoClusterOf(3)), &Settings::default(), 100);
    assert!(matches!(refused, Err(RunError::Settings(_))), "{refused:?}");
}
