//! Runs the protocols of a scenario so that they are comparable and finish quickly: interleaved in real time, and in
//! parallel on all cores in virtual time.

use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::mpsc::channel;

use consensus_bench_data::row::Row;
use consensus_bench_load::interrupt;
use consensus_bench_load::progress::{Progress, ProgressLine};
use consensus_bench_paired::fresh_life::run_with_fresh_lives;
use consensus_bench_paired::turns::{can_take_turns, run_in_turns};
use consensus_bench_run::admission::Admission;
use consensus_bench_run::job::Job;

use super::Session;

impl Session {
    /// Prints the refusals and runs the admitted jobs, grouped by scenario. This program must be able to run as its own
    /// child process, which measures a part of the run.
    pub(crate) fn run_admitted(&mut self, admission: &Admission) {
        self.record_refusals(admission);
        let jobs = &admission.admitted;
        if !self.check_against_baseline(jobs) {
            return;
        }
        for of_scenario in jobs.chunk_by(|(_, a), (_, b)| a.plan.name == b.plan.name) {
            if self.is_over() {
                break;
            }
            if can_take_turns(of_scenario) {
                self.run_together(of_scenario, "interleaved", run_in_turns);
            } else if can_run_in_parallel(of_scenario) {
                self.run_together(of_scenario, "at once", run_in_parallel);
            } else {
                self.run_one_by_one(of_scenario);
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
        how: &str,
        run: impl FnOnce(&[(String, Job)], &Path, &Progress) -> Vec<(usize, Row)>,
    ) {
        let Some((_, first)) = jobs.first() else { return };
        let name = &first.plan.name;
        let folder = match self.folder() {
            Ok(folder) => folder,
            Err(error) => return self.failed(name, &error.to_string()),
        };
        jobs.iter().for_each(|(_, job)| self.record_topologies(job));
        let progress = Progress::default();
        let id = format!("{name}: {} protocols {how}", jobs.len());
        let line = ProgressLine::show(&id, &progress, self.options.verbosity);
        let results = run(jobs, &folder.path, &progress);
        drop(line);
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
    let threads = std::thread::available_parallelism().map_or(1, usize::from).min(jobs.len());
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
            progress.step(&format!("{} of {}", results.len(), jobs.len()));
        }
        results.sort_by_key(|(place, _)| *place);
        results
    })
}
