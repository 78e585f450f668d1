//! Implements `--profile-time` for the benchmarks that the harness repeats itself, such as workloads.

use std::time::Duration;

use consensus_bench_process::output::{note, say};
use consensus_bench_profile::command::{advice_if_out_of_process, in_new_run};
use consensus_bench_profile::{FEWEST_SAMPLES, profile_benchmark};
use consensus_bench_run::job::Limits;
use consensus_bench_run::settle::job_of;

use super::closed::ClosedLoops;
use super::target_scenario::TargetScenario;
use crate::session::Session;

impl ClosedLoops<'_> {
    /// Profiles the protocols that match the filter. Each profile goes to Criterion's folder, and to the store for `recommend`.
    pub(super) fn profile(&self, session: &mut Session, scenario: &TargetScenario, time: Duration) {
        for protocol in scenario.suite.all().iter().filter(|one| scenario.is_profiled_by_harness(one)) {
            let Some(row) = scenario.timed_ids(protocol, self.args).pop().filter(|_| !session.is_over())
            else {
                continue;
            };
            let job = job_of(protocol, &scenario.scenario, Limits::default());
            if let Some(reason) = advice_if_out_of_process(protocol, None).or_else(|| job.refusal()) {
                note!("{row}: no profile: {reason}");
                continue;
            }
            let mut is_idle = false;
            let line = session.steps().begin(&row);
            let written = in_new_run(|folder| {
                let taken = profile_benchmark(&job, time, folder)?;
                is_idle = taken.attribution.sampling.samples < FEWEST_SAMPLES;
                taken.write(folder)?;
                Ok(taken.write(&self.samples.folder([&job.scenario.name, &job.name, ""]))?)
            });
            drop(line);
            match written {
                Ok(files) => say!("{row}: flame graph in {}", files.flame_graph().display()),
                Err(failure) if is_idle => note!("{}", failure.message),
                Err(failure) => {
                    note!("error: {row}: {}", failure.message);
                    session.set_exit_code(failure.code);
                }
            }
        }
    }
}
