//! Tests real-time limits on simulations: a simulation that exceeds its limit is stopped and yields no result.

use std::time::{Duration, Instant};

use consensus_bench_run::runner::RunError;
use consensus_bench_run::{StopReason, count_commits, simulate, stoppable};
use consensus_bench_schedules::ScheduleParameters;
use protocol_core::{Command, CommandId, Protocol, Settings, Simulation, SimulationSpec, Time};

use crate::primary_backup::{Slip, WithSlip};
use crate::schedules::sweep;

const COMMANDS: u64 = 2_000;

/// Commits commands one at a time. Returns the time of each response, and the total number of events.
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
fn stoppable_simulation_behaves_like_plain_simulation() {
    let toy = WithSlip(Slip::None);
    let spec = SimulationSpec::uniform(3, Duration::from_millis(1), 1);
    assert_eq!(commit(simulate(&toy, &spec).unwrap()), commit(toy.simulate(&spec).unwrap()));
}

#[test]
fn time_limit_stops_work_including_nested_work() {
    let spec = SimulationSpec::uniform(3, Duration::from_millis(1), 1);
    let endless = || loop {
        commit(simulate(&WithSlip(Slip::None), &spec).unwrap());
    };
    let past = Some(Instant::now());
    assert_eq!(stoppable(past, endless), Err(StopReason::OutOfTime));
    let later = Some(Instant::now() + Duration::from_secs(3_600));
    assert_eq!(stoppable(past, || stoppable(later, endless)), Ok(Err(StopReason::OutOfTime)));
    assert_eq!(stoppable(past, || 7), Ok(7), "nothing is simulated");
}

#[test]
fn schedules_skipped_by_time_limit_are_not_counted() {
    let explore = || sweep(&WithSlip(Slip::None), ScheduleParameters::default(), 100, 0).unwrap();
    let report = stoppable(Some(Instant::now()), explore).unwrap();
    assert_eq!((report.seeds, report.findings.len()), (0, 0));
    assert_eq!(explore().seeds, 100);
}

/// Callgrind's counts are divided by this number of commits.
#[test]
fn count_commits_runs_at_least_the_requested_number() {
    let count =
        |commits| count_commits(&WithSlip(Slip::None), &Settings::default(), commits).unwrap().commits;
    assert!((100..164).contains(&count(100)), "{}", count(100));
    let refused = count_commits(&WithSlip(Slip::NoClusterOf(3)), &Settings::default(), 100);
    assert!(matches!(refused, Err(RunError::Settings(_))), "{refused:?}");
}
