//! Turns plans into jobs, one for every protocol of a suite under every plan, and checks them before anything starts.

use std::collections::BTreeSet;
use std::path::Path;

use consensus_bench_data::plan::{Placement, Plan, Work};
use consensus_bench_data::results::NO_OP;
use consensus_bench_data::row::Refused;

use crate::job::{Job, Limits};
use crate::place::{is_program, is_server};
pub use crate::run::needs::Needs;
use crate::settle::job_of;
use crate::suite::{Registration, Suite, SuiteError};

/// Returns a job for every protocol under every plan, ordered by plan. Jobs use the plan's place, and a plan with reads
/// gets a job for each read mode. A size, payload or setting is an error if no protocol supports it. Otherwise
/// the [`Admission`] refuses the jobs that lack it.
pub fn jobs_of(suite: &Suite, plans: &[Plan], limits: Limits) -> Result<Vec<Job>, SuiteError> {
    let mut jobs = Vec::new();
    for plan in plans {
        let of_plan: Vec<_> =
            suite_for(suite, plan)?.all().iter().map(|one| job_of(one, plan, limits)).collect();
        of_plan
            .iter()
            .map(Job::check_support)
            .reduce(|first, next| first.or_else(|error| next.or(Err(error))))
            .transpose()?;
        jobs.extend(of_plan);
    }
    Ok(jobs)
}

/// Returns the protocol that measures the instrument's floor beside a suite's protocols, or `None` if the plan has no such
/// row.
pub fn floor_of<'a>(suite: &'a Suite, plan: &Plan) -> Option<&'a Registration> {
    let is_here = |one: &Registration| {
        !is_server(&*one.protocol) && !is_program(&*one.protocol) && one.place().is_none()
    };
    let is_wanted = has_floor(plan) && suite.all().iter().any(is_here);
    suite.get(NO_OP).ok().filter(|_| is_wanted)
}

/// Returns whether the plan's table has a row for the instrument's floor, which requires a constant load in this
/// process.
fn has_floor(plan: &Plan) -> bool {
    matches!(plan.work, Work::Load | Work::Latency | Work::Resources)
        && plan.phases.iter().all(|phase| phase.ramp.is_none())
        && plan.hooks.is_empty()
        && plan.read_percent.is_none()
        && plan.placement == Placement::default()
}

/// Returns the suite adapted to a plan's place, reads and hosts.
pub fn suite_for(suite: &Suite, plan: &Plan) -> Result<Suite, SuiteError> {
    let mut suite = plan.placement.place.map_or(Ok(suite.clone()), |place| suite.at(place))?;
    if let Some(percent) = plan.read_percent {
        suite = suite.reading(percent)?;
    }
    Ok(suite.on_hosts(plan.placement.hosts.as_deref()))
}

/// The jobs of a run, divided into admitted and refused jobs.
#[derive(Default)]
pub struct Admission {
    /// The jobs that run, each with its id.
    pub admitted: Vec<(String, Job)>,
    /// The refused jobs, each with the reason.
    pub refused: Vec<Refused>,
    /// Whether a job was refused because it does not fit this machine.
    pub exceeds_machine: bool,
    /// The minimum resources that the admitted jobs need.
    pub needs: Needs,
}

impl Admission {
    /// Checks jobs, given with their ids. `folder` is the folder that would hold their logs.
    pub fn of(jobs: impl IntoIterator<Item = (String, Job)>, folder: &Path) -> Admission {
        let mut admission = Admission::default();
        for (id, job) in jobs {
            let refusal = job.check_support().err().map(|error| error.to_string()).or_else(|| job.refusal());
            let is_possible = refusal.is_none();
            match refusal.map_or_else(|| job.needs(folder), Err) {
                Ok(needs) => {
                    admission.needs = admission.needs.then(needs);
                    admission.admitted.push((id, job));
                }
                Err(reason) => {
                    admission.exceeds_machine |= is_possible;
                    admission.refused.push(Refused { scenario: job.plan.name, protocol: job.name, reason });
                }
            }
        }
        admission.equalize_spinning();
        admission
    }

    /// Disables spinning in every scenario that has a job outside this process. Only threads of this process can spin
    /// before a request, which would favour libraries over the other rows of their table.
    fn equalize_spinning(&mut self) {
        let elsewhere = self.admitted.iter().filter(|(_, job)| !job.is_in_this_process());
        let sleeping: BTreeSet<_> = elsewhere.map(|(_, job)| job.plan.name.clone()).collect();
        for (_, job) in &mut self.admitted {
            job.may_spin &= !sleeping.contains(&job.plan.name);
        }
    }

    /// Describes the refusals, with one line for all protocols of a scenario that have the same reason.
    pub fn refusals(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for of_scenario in self.refused.chunk_by(|a, b| a.scenario == b.scenario) {
            for (index, first) in of_scenario.iter().enumerate() {
                if of_scenario[..index].iter().all(|earlier| earlier.reason != first.reason) {
                    let alike = of_scenario.iter().filter(|one| one.reason == first.reason);
                    let mut names: Vec<&str> = alike.map(|one| one.protocol.as_str()).collect();
                    names.dedup();
                    lines.push(format!(
                        "{} does not run for {}: {}",
                        first.scenario,
                        names.join(", "),
                        first.reason
                    ));
                }
            }
        }
        lines
    }
}
