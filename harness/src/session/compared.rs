//! Runs the protocols of a scenario so that they are comparable and finish quickly: interleaved in real time, and in
//! parallel on all cores in virtual time.

use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::mpsc::channel;

use consensus_bench_data::row::Row;
use consensus_bench_load::interrupt;
use consensus_bench_load::progress::Progress;
use consensus_bench_paired::fresh_life::run_with_fresh_lives;
use consensus_bench_paired::turns::{can_take_turns, run_in_turns};
use consensus_bench_run::admission::Admission;
use consensus_bench_run::job::Job;

use super::Session;

/// The way in which the jobs of one scenario run.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Manner {
    InTurns,
    InParallel,
    OneByOne,
}

impl Manner {
    pub(super) fn of(jobs: &[(String, Job)]) -> Manner {
        if can_take_turns(jobs) {
            Manner::InTurns
        } else if can_run_in_parallel(jobs) {
            Manner::InParallel
        } else {
            Manner::OneByOne
        }
    }

    /// Returns the name of the step in which the jobs run together.
    pub(super) fn step(self, jobs: &[(String, Job)]) -> String {
        let scenario = jobs.first().map_or("", |(_, job)| &job.plan.name);
        let how = if self == Manner::InTurns { "interleaved" } else { "at once" };
        format!("{scenario}, {} protocols {how}", jobs.len())
    }
}

pub(super) fn of_each_scenario(jobs: &[(String, Job)]) -> impl Iterator<Item = &[(String, Job)]> {
    jobs.chunk_by(|(_, a), (_, b)| a.plan.name == b.plan.name)
}

pub(super) fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

impl Session {
    /// Prints the refusals and runs the admitted jobs, grouped by scenario. This program must be able to run as its own
    /// child process, which measures a part of the run.
    pub(crate) fn run_admitted(&mut self, admission: &Admission) {
        self.record_refusals(admission);
        let jobs = &admission.admitted;
        if !self.check_against_baseline(jobs) {
            return;
        }
        for jobs in of_each_scenario(jobs) {
            match Manner::of(jobs) {
                _ if self.is_over() => break,
                manner @ Manner::InTurns => self.run_together(jobs, &manner.step(jobs), run_in_turns),
                manner @ Manner::InParallel => self.run_together(jobs, &manner.step(jobs), run_in_parallel),
                Manner::OneByOne => self.run_one_by_one(jobs),
            }
        }
    }

    fn run_one_by_one(&mut self, jobs: &[(String, Job)]) {
        for (id, job) in jobs {
            if !self.is_over() {
                self.run_job(id, job);
            }
        }
    }

    /// Runs the jobs with `run`, which returns the row of each job that ran, with the job's index.
    fn run_together(
        &mut self,
        jobs: &[(String, Job)],
        step: &str,
        run: impl FnOnce(&[(String, Job)], &Path, &Progress) -> Vec<(usize, Row)>,
    ) {
        let Some((_, first)) = jobs.first() else { return };
        let name = &first.plan.name;
        let folder = match self.folder() {
            Ok(folder) => folder,
            Err(error) => return self.failed(name, &error.to_string()),
        };
        jobs.iter().for_each(|(_, job)| self.record_topologies(job));
        let line = self.steps.begin(step);
        let listed = line.progress().listed_as(step);
        let results = run(jobs, &folder.path, line.progress());
        drop((line, listed));
        for (place, result) in results {
            let (id, job) = &jobs[place];
            self.record_row(id, job, &folder, result);
        }
    }
}

/// Returns whether the jobs can run in parallel. Virtual time is unaffected by other work, and a simulated life
/// excludes its run delay. Jobs with hooks expect to run alone.
fn can_run_in_parallel(jobs: &[(String, Job)]) -> bool {
    let fits =
        |job: &Job| (job.plan.work.is_virtual() || job.has_simulated_life()) && job.plan.hooks.is_empty();
    jobs.len() > 1 && jobs.iter().all(|(_, job)| fits(job))
}

/// Runs the jobs in parallel, one per core. No further job starts after an interrupt.
fn run_in_parallel(jobs: &[(String, Job)], folder: &Path, progress: &Progress) -> Vec<(usize, Row)> {
    let threads = cores().min(jobs.len());
    let next = AtomicUsize::new(0);
    let (sender, ended) = channel();
    std::thread::scope(|scope| {
        for _ in 0..threads {
            let sender = sender.clone();
            let next = &next;
            scope.spawn(move || {
                let take = || (!interrupt::requested()).then(|| next.fetch_add(1, Relaxed));
                while let Some((place, (_, job))) = take().and_then(|place| Some((place, jobs.get(place)?))) {
                    sender.send((place, run_with_fresh_lives(job, folder, &Progress::default()))).ok();
                }
            });
        }
        drop(sender);
        let mut results: Vec<(usize, Row)> = Vec::with_capacity(jobs.len());
        for result in ended {
            results.push(result);
            progress.step(&format!("{} of {} done", results.len(), jobs.len()));
        }
        results.sort_by_key(|(place, _)| *place);
        results
    })
}
