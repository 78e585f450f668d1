//! Turns scenarios into jobs, one for every protocol of a suite under every scenario, and checks them before anything starts.

mod manner;

use std::collections::BTreeSet;
use std::path::Path;

use consensus_bench_data::machine::{free_memory_bytes, shared_memory_bytes};
use consensus_bench_data::results::{NO_OP, Refused};
use consensus_bench_data::scenario::{Placement, Scenario, Work};

use crate::job::{Job, Limits};
pub use crate::needs::Needs;
use crate::place::is_server;
use crate::settle::job_of;
use crate::suite::{Registration, Suite, SuiteError};
pub use manner::{Manner, cores, of_each_scenario};

/// The memory of a process that takes turns, apart from its cluster's logs and requests.
const PROCESS_BYTES: f64 = 4e6;
/// The share of the free memory that parallel jobs may be expected to fill. The rest is for what their estimates miss.
const PARALLEL_SHARE: f64 = 0.5;

/// Returns a job for every protocol under every scenario, ordered by scenario. Jobs use the scenario's place, and a scenario with reads
/// gets a job for each read mode. A size, payload or setting is an error if no protocol supports it. Otherwise
/// the [`Admission`] refuses the jobs that lack it.
pub fn jobs_of(suite: &Suite, scenarios: &[Scenario], limits: Limits) -> Result<Vec<Job>, SuiteError> {
    let mut jobs = Vec::new();
    for scenario in scenarios {
        let of_scenario: Vec<_> =
            suite_for(suite, scenario)?.all().iter().map(|one| job_of(one, scenario, limits)).collect();
        of_scenario
            .iter()
            .map(Job::check_support)
            .reduce(|first, next| first.or_else(|error| next.or(Err(error))))
            .transpose()?;
        jobs.extend(of_scenario);
    }
    Ok(jobs)
}

/// Returns the protocol that measures the instrument's floor beside a suite's protocols, or `None` if the scenario has no such
/// row.
pub fn floor_of<'a>(suite: &'a Suite, scenario: &Scenario) -> Option<&'a Registration> {
    let is_here =
        |one: &Registration| !is_server(&*one.protocol) && !one.protocol.is_program() && one.place.is_none();
    let is_wanted = has_floor(scenario) && suite.all().iter().any(is_here);
    suite.get(NO_OP).ok().filter(|_| is_wanted)
}

/// Returns whether the scenario's table has a row for the instrument's floor, which requires a constant load in this
/// process.
fn has_floor(scenario: &Scenario) -> bool {
    matches!(scenario.work, Work::Load | Work::Latency | Work::Resources)
        && scenario.phases.iter().all(|phase| phase.ramp.is_none())
        && scenario.hooks.is_empty()
        && scenario.read_percent.is_none()
        && scenario.placement == Placement::default()
}

/// Returns the suite adapted to a scenario's place, reads and hosts.
pub fn suite_for(suite: &Suite, scenario: &Scenario) -> Result<Suite, SuiteError> {
    let mut suite = scenario.placement.place.map_or(Ok(suite.clone()), |place| suite.at(place))?;
    if let Some(percent) = scenario.read_percent {
        suite = suite.reading(percent)?;
    }
    Ok(suite.on_hosts(scenario.placement.hosts.as_deref()))
}

/// The jobs of a run, divided into admitted and refused jobs.
pub struct Admission {
    /// The jobs that run, each with its id.
    pub admitted: Vec<(String, Job)>,
    /// The refused jobs, each with the reason.
    pub refused: Vec<Refused>,
    /// Whether a job was refused because it does not fit this machine.
    pub exceeds_machine: bool,
    /// The resources that the admitted jobs need, with all clusters that exist at once.
    pub needs: Needs,
    /// The number of jobs that run in parallel: one for each core, or fewer if the memory has no room for them.
    pub threads: usize,
}

impl Admission {
    /// Checks jobs, given with their ids. `folder` is the folder that would hold their logs.
    pub fn of(jobs: impl IntoIterator<Item = (String, Job)>, folder: &Path) -> Admission {
        let mut admission = Admission {
            admitted: Vec::new(),
            refused: Vec::new(),
            exceeds_machine: false,
            needs: Needs::default(),
            threads: cores(),
        };
        let jobs: Vec<_> = jobs.into_iter().collect();
        of_each_scenario(&jobs).for_each(|jobs| admission.add_scenario(jobs, folder));
        admission.equalize_spinning();
        admission
    }

    fn add_scenario(&mut self, jobs: &[(String, Job)], folder: &Path) {
        let mut fitting = Vec::new();
        let mut each = Vec::new();
        let at_once = if Manner::of(jobs) == Manner::InTurns { jobs.len() } else { 1 };
        for (id, job) in jobs {
            let refusal = job.check_support().err().map(|error| error.to_string()).or_else(|| job.refusal());
            let is_possible = refusal.is_none();
            match refusal.map_or_else(|| job.needs_among(at_once, folder), Err) {
                Ok(needs) => {
                    each.push(needs);
                    fitting.push((id.clone(), job.clone()));
                }
                Err(reason) => {
                    self.exceeds_machine |= is_possible;
                    self.refuse(job, reason);
                }
            }
        }
        let needs = match Manner::of(&fitting) {
            Manner::OneByOne => Ok(one_by_one(&each)),
            Manner::InTurns => in_turns(&each, shared_memory_bytes(), folder),
            Manner::InParallel => Ok(self.in_parallel(&each, free_memory_bytes())),
        };
        match needs {
            Ok(needs) => {
                self.needs = self.needs.then(needs);
                self.admitted.extend(fitting);
            }
            Err(reason) => {
                self.exceeds_machine = true;
                fitting.iter().for_each(|(_, job)| self.refuse(job, reason.clone()));
            }
        }
    }

    fn refuse(&mut self, job: &Job, reason: String) {
        self.refused.push(Refused {
            scenario: job.scenario.name.clone(),
            protocol: job.name.clone(),
            reason,
        });
    }

    /// Returns the needs of jobs that run in parallel, and lowers the number of threads until the largest jobs fit together.
    fn in_parallel(&mut self, each: &[Needs], free_bytes: u64) -> Needs {
        let mut sizes: Vec<f64> = each.iter().map(|needs| needs.memory_bytes).collect();
        sizes.sort_by(|a, b| b.total_cmp(a));
        sizes.truncate(self.threads);
        while sizes.len() > 1 && sizes.iter().sum::<f64>() > PARALLEL_SHARE * free_bytes as f64 {
            sizes.pop();
            self.threads = sizes.len();
        }
        Needs { memory_bytes: sizes.iter().sum(), ..one_by_one(each) }
    }

    /// Disables spinning in every scenario that has a job outside this process. Only threads of this process can spin
    /// before a request, which would favour libraries over the other rows of their table.
    fn equalize_spinning(&mut self) {
        let elsewhere = self.admitted.iter().filter(|(_, job)| !job.is_in_this_process());
        let sleeping: BTreeSet<_> = elsewhere.map(|(_, job)| job.scenario.name.clone()).collect();
        for (_, job) in &mut self.admitted {
            job.may_spin &= !sleeping.contains(&job.scenario.name);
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

fn one_by_one(each: &[Needs]) -> Needs {
    each.iter().copied().fold(Needs::default(), Needs::then)
}

/// Returns the needs of jobs that take turns, or the reason why their clusters do not fit together.
fn in_turns(each: &[Needs], free_bytes: u64, folder: &Path) -> Result<Needs, String> {
    let processes = Needs { memory_bytes: each.len() as f64 * PROCESS_BYTES, ..Needs::default() };
    let needs = each.iter().copied().fold(processes, Needs::beside);
    needs.check(free_bytes, folder).map(|()| needs).map_err(|lack| {
        format!(
            "its {} rows are interleaved, and together need {lack}: run fewer values or protocols at once",
            each.len()
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROW: Needs = Needs { seconds: 1.0, memory_bytes: 96e6, disk_bytes: 0.0 };

    #[test]
    fn rows_that_take_turns_must_fit_together() {
        let needs = |rows| in_turns(&vec![ROW; rows], 2_000_000_000, Path::new("."));
        assert_eq!(needs(12).unwrap().memory_bytes, 1.2e9);
        assert!(needs(32).unwrap_err().contains("together need 3.20 GB of memory, but only 2.00 GB"));
    }

    #[test]
    fn fewer_rows_run_in_parallel_if_the_memory_is_short() {
        let mut admission = Admission { threads: 8, ..Admission::of([], Path::new(".")) };
        assert_eq!(admission.in_parallel(&[ROW; 32], u64::MAX).memory_bytes, 8.0 * ROW.memory_bytes);
        assert_eq!(admission.in_parallel(&[ROW; 32], 600_000_000).memory_bytes, 3.0 * ROW.memory_bytes);
        assert_eq!(admission.threads, 3);
    }
}
