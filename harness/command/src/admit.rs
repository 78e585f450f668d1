//! Checks that run before a command starts its jobs: whether any job can run, and how much time and memory they need.

use consensus_bench_data::scenario::Scenario;
use consensus_bench_load::quantity::in_unit;
use consensus_bench_process::output::note;
use consensus_bench_run::admission::{Admission, jobs_of};
use consensus_bench_run::job::Job;
use consensus_bench_run::job::Limits;
use consensus_bench_run::suite::Suite;

use super::failure::Failure;
use super::store;

/// Checks the jobs before any of them starts. Fails if none can run.
pub fn admit(jobs: Vec<Job>) -> Result<Admission, Failure> {
    let admission = Admission::of(jobs.into_iter().map(|job| (job.id(), job)), &store().home);
    match &admission.refusals()[..] {
        _ if !admission.admitted.is_empty() => Ok(admission),
        [] => Err(Failure::usage("there is no protocol to run")),
        [only] => Err(Failure::usage(only)),
        [first, ..] => {
            Err(Failure::usage(format!("{first}; the other scenarios and protocols are refused too")))
        }
    }
}

/// Returns the words about the admitted jobs' memory that follow their duration. They are empty if the jobs need little.
pub fn memory_words(admission: &Admission) -> String {
    match admission.needs.memory_bytes {
        ..50e6 => String::new(),
        bytes => format!(", with about {} of memory", in_unit(bytes, "bytes")),
    }
}

/// Returns the minimum time that the admitted jobs need, rounded up to whole seconds.
pub fn time_of(admission: &Admission) -> std::time::Duration {
    std::time::Duration::from_secs(admission.needs.seconds.ceil() as u64)
}

/// Returns the only job of a command that runs one protocol under one scenario.
pub fn single_job(suite: &Suite, scenario: Scenario) -> Result<Job, Failure> {
    scenario.check("command line")?;
    if scenario.placement.generators.is_some() {
        return Err(Failure::usage(
            "this command uses a single load generator: remove `generators` from the file",
        ));
    }
    if !scenario.hooks.is_empty() {
        note!("{}: this command does not run the scenario's hooks; `run` does", scenario.name);
    }
    let mut admitted = admit(jobs_of(suite, &[scenario], Limits::default())?)?.admitted;
    if let [(_, first), _, ..] = &admitted[..] {
        return Err(Failure::usage(format!(
            "the scenario has reads: choose one read mode, as in `{}`",
            first.name
        )));
    }
    Ok(admitted.remove(0).1)
}
