//! Scenarios the steps of a session, so that it can say at its start how long it takes.

use consensus_bench_data::scenario::Work;
use consensus_bench_load::progress::{Step, Steps, Verbosity, rounded};
use consensus_bench_run::admission::{Manner, cores, of_each_scenario};
use consensus_bench_run::duration::Estimator;
use consensus_bench_run::hooks::HookTime;
use consensus_bench_run::job::Job;
use consensus_bench_run::job::Limits;
use consensus_bench_run::settle::job_of;
use consensus_bench_run::suite::Registration;
use consensus_bench_run::workloads::{CodePath, protocol_of};

use super::Session;
use super::compared::step_of;
use super::growth::GROWTH_STEP;
use super::profiles::profile_step;

/// The time to write the results and the report.
const ENDING_S: f64 = 0.2;

/// The steps that a session will take, in their order.
#[derive(Default)]
pub(crate) struct Agenda {
    pub(crate) estimator: Estimator,
    steps: Vec<Step>,
    /// The time for the growth of workloads, which is measured at the end.
    growth_s: f64,
    /// The longest time of the hooks whose time is not known.
    unknown_hooks_s: f64,
}

impl Agenda {
    pub(crate) fn add(&mut self, name: impl Into<String>, seconds: f64) {
        self.steps.push(Step::new(name, seconds));
    }

    /// Adds the steps in which a session runs these jobs. `more_s` returns the time that a job needs beside its own.
    pub(crate) fn add_jobs(&mut self, jobs: &[(String, Job)], more_s: impl Fn(&Job, f64) -> f64) {
        for jobs in of_each_scenario(jobs) {
            let own: Vec<f64> = jobs.iter().map(|(_, job)| self.estimator.job_s(job)).collect();
            let more = jobs.iter().zip(&own).map(|((_, job), &own_s)| more_s(job, own_s));
            let sum_s: f64 = own.iter().sum();
            let manner = Manner::of(jobs);
            let together_s = match manner {
                Manner::OneByOne => {
                    for (((id, job), own_s), more_s) in jobs.iter().zip(&own).zip(more) {
                        let hooks = HookTime::of(&job.scenario.hooks);
                        self.unknown_hooks_s += hooks.most_unknown_s;
                        self.add(id, own_s + more_s + hooks.known_s);
                    }
                    continue;
                }
                Manner::InTurns => sum_s,
                Manner::InParallel => own.iter().copied().fold(sum_s / cores() as f64, f64::max),
            };
            self.add(step_of(manner, jobs), together_s + more.sum::<f64>());
        }
    }

    /// Adds the growth of a workload, if it has sizes.
    pub(crate) fn add_growth(&mut self, path: &CodePath, protocol: &Registration) {
        if !path.at_each_size().is_empty() && path.is_taken_by(protocol) {
            let job = job_of(protocol, &path.scenario(), Limits::default());
            self.growth_s += self.estimator.growth_s(&job);
        }
    }
}

impl Session {
    /// Returns whether the session shows its steps. Otherwise they need not be planned.
    pub(crate) fn shows_steps(&self) -> bool {
        self.options.verbosity != Verbosity::Quiet
    }

    /// Says how long the session takes to run these jobs and to end, followed by `more` in the same line.
    pub(crate) fn announce_jobs(&mut self, jobs: &[(String, Job)], more: &str) {
        if !self.shows_steps() {
            return;
        }
        let mut agenda = Agenda::default();
        agenda.add_jobs(jobs, |job, own_s| self.doubled_runs(job) * own_s);
        for (_, job) in jobs.iter().filter(|(_, job)| job.scenario.work == Work::Path) {
            CodePath::named(&job.scenario.name).inspect(|path| agenda.add_growth(path, &protocol_of(job)));
        }
        self.announce(agenda, more);
    }

    /// Adds the session's own ending to the agenda, and says how long all of it takes.
    pub(crate) fn announce(&mut self, mut agenda: Agenda, more: &str) {
        if !self.only_compares() {
            self.wanted_growth.iter().for_each(|(path, protocol)| agenda.add_growth(path, protocol));
            if agenda.growth_s > 0.0 {
                agenda.add(GROWTH_STEP, agenda.growth_s);
            }
            let profiled = self.overview.iter().flat_map(|overview| &overview.wanted);
            agenda.steps.extend(profiled.map(|one| profile_step(&one.protocol)));
        }
        agenda.steps.last_mut().into_iter().for_each(|last| last.seconds += ENDING_S);
        let compared =
            self.baseline.as_ref().map(|baseline| format!("; then it compares with `{}`", baseline.name));
        let mut more = more.to_string();
        if agenda.unknown_hooks_s > 0.0 {
            more += &format!("; its hooks may add up to {}", rounded(agenda.unknown_hooks_s));
        }
        let steps = Steps::estimated(agenda.steps, self.options.verbosity);
        // The overview's output has to stay short.
        let steps = if self.is_overview() && !self.details { steps.sparse() } else { steps };
        self.steps = steps.announced_with(&self.label, &format!("{more}{}", compared.unwrap_or_default()));
    }
}
