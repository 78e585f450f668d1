//! Runs fault schedules for tests. A run that is cut off has no verdict, and so fails its test.

use consensus_bench_schedules::{
    ExploreError, Outcome, Schedule, ScheduleParameters, ScheduleSeries, Search, SweepReport, run_schedule,
};
use protocol_core::{Protocol, Settings};

pub fn run(protocol: &dyn Protocol, settings: &Settings, schedule: &Schedule) -> Outcome {
    let result = run_schedule(protocol, settings, schedule, None).unwrap();
    assert!(!result.is_cut_off || !result.outcome.violations.is_empty(), "cut off: {schedule}");
    result.outcome
}

/// Runs plain schedules, and shrinks each kind of finding in at most `runs` runs.
pub fn sweep(
    protocol: &dyn Protocol,
    plan: ScheduleParameters,
    seeds: u64,
    runs: usize,
) -> Result<SweepReport, ExploreError> {
    let settings = &Settings::default();
    let search =
        Search { name: protocol.descriptor().name, protocol, settings, plan, series: ScheduleSeries::Plain };
    let survey = search.survey(seeds, runs)?;
    assert_eq!(survey.undecided, [0; 0], "cut off");
    Ok(survey.report)
}
