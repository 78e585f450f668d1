//! The protocols of one scenario, run so that they can be compared in as little time as possible: in turns where the
//! clock matters, and on all cores at once where it is virtual.

use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::mpsc::channel;

use consensus_bench_data::row::Row;
use consensus_bench_gate::life::run_with_fresh_lives;
use consensus_bench_gate::turns::{can_take_turns, run_in_turns};
use consensus_bench_load::interrupt;
use consensus_bench_load::progress::{Line, Progress};
use consensus_bench_run::job::{Admission, Job};

use super::Session;

impl Session {
    /// Says what is refused, and runs the other jobs, those of a scenario together. This program must answer as a part of
    /// itself (see [`part`](crate::part)).
    pub(crate) fn run_compared(&mut self, admission: &Admission) {
        self.note_refusals(admission);
        let jobs = &admission.admitted;
        if !self.admits_to_baseline(jobs) {
            return;
        }
        for of_scenario in jobs.chunk_by(|(_, a), (_, b)| a.pair.scenario.name == b.pair.scenario.name) {
            if self.is_over() {
                break;
            }
            if can_take_turns(of_scenario) {
                self.run_together(of_scenario, "interleaved", run_in_turns);
            } else if can_run_at_once(of_scenario) {
                self.run_together(of_scenario, "at once", run_at_once);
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

    /// Runs jobs by a function that gives the results of those that ran, each with its job's place.
    fn run_together(
        &mut self,
        jobs: &[(String, Job)],
        how: &str,
        run: impl FnOnce(&[(String, Job)], &Path, &Progress) -> Vec<(usize, Row)>,
    ) {
        let Some((_, first)) = jobs.first() else { return };
        let name = &first.pair.scenario.name;
        let folder = match self.folder() {
            Ok(folder) => folder,
            Err(error) => return self.failed(name, &error.to_string()),
        };
        jobs.iter().for_each(|(_, job)| self.keep_topologies(job));
        let progress = Progress::default();
        let id = format!("{name}: {} protocols {how}", jobs.len());
        let line = Line::show(&id, &progress, self.options.verbosity);
        let results = run(jobs, &folder.path, &progress);
        drop(line);
        for (place, result) in results {
            let (id, job) = &jobs[place];
            self.enter(id, job, &folder, result);
        }
    }
}

/// Virtual time passes alike whatever else runs, a simulated life leaves out its waits for a core, and hooks expect to be alone.
fn can_run_at_once(jobs: &[(String, Job)]) -> bool {
    let fits =
        |job: &Job| (job.work.is_virtual() || job.has_simulated_life()) && job.pair.scenario.hooks.is_empty();
    jobs.len() > 1 && jobs.iter().all(|(_, job)| fits(job))
}

/// Runs jobs on all cores, each on one. An interrupt starts no more of them.
fn run_at_once(jobs: &[(String, Job)], folder: &Path, progress: &Progress) -> Vec<(usize, Row)> {
    let threads = std::thread::available_parallelism().map_or(1, usize::from).min(jobs.len());
    let next = AtomicUsize::new(0);
    let (sender, ended) = channel();
    std::thread::scope(|scope| {
        for _ in 0..threads {
            let (sender, next) = (sender.clone(), &next);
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
