//! Runs the rows of a scenario so that they are comparable and finish quickly: interleaved in real time, and in parallel on
//! all cores in virtual time. Each row is kept as soon as it has ended.

use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;

use consensus_bench_compare::timings::fresh_life::run_with_fresh_lives;
use consensus_bench_compare::timings::turns::run_in_turns;
use consensus_bench_data::results::ScenarioResult;
use consensus_bench_load::interrupt;
use consensus_bench_load::progress::Progress;
use consensus_bench_run::admission::{Admission, Manner, of_each_scenario};
use consensus_bench_run::job::Job;

use super::Session;

/// The interval at which rows that there was no time to write get another chance.
const WRITE_INTERVAL: Duration = Duration::from_millis(200);

/// Returns the name of the step in which the jobs run together.
pub(super) fn step_of(manner: Manner, jobs: &[(String, Job)]) -> String {
    let scenario = jobs.first().map_or("", |(_, job)| &job.scenario.name);
    let what = if jobs.iter().all(|(_, job)| job.variant.is_empty()) { "protocols" } else { "rows" };
    let how = if manner == Manner::InTurns { "interleaved" } else { "at once" };
    format!("{scenario}, {} {what} {how}", jobs.len())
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
                Manner::OneByOne => self.run_one_by_one(jobs),
                manner => self.run_together(jobs, manner, admission.threads),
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

    /// Runs the jobs at once. Their rows take the order of the jobs, whichever ends first.
    fn run_together(&mut self, jobs: &[(String, Job)], manner: Manner, threads: usize) {
        let Some((_, first)) = jobs.first() else { return };
        let name = &first.scenario.name;
        let folder = match self.folder() {
            Ok(folder) => folder,
            Err(error) => return self.failed(name, &error.to_string()),
        };
        jobs.iter().for_each(|(_, job)| self.record_topologies(job));
        let step = step_of(manner, jobs);
        let line = self.steps.begin(&step);
        let listed = line.progress().listed_as(&step);
        let earlier = self.rows().len();
        let mut places: Vec<usize> = Vec::new();
        let mut keep = |ended: Option<(usize, ScenarioResult)>| {
            let Some((place, row)) = ended else { return self.write_if_due(name, &folder) };
            let index = places.partition_point(|&other| other < place);
            places.insert(index, place);
            self.keep_row(earlier + index, &jobs[place].0, &jobs[place].1, &folder, row);
        };
        if manner == Manner::InTurns {
            run_in_turns(jobs, &folder.path, line.progress(), |place, row| keep(Some((place, row))));
        } else {
            run_in_parallel(jobs, threads, &folder.path, line.progress(), keep);
        }
        drop((line, listed));
        for (index, place) in places.into_iter().enumerate() {
            let (id, job) = &jobs[place];
            self.conclude_row(earlier + index, id, job, &folder);
        }
    }
}

/// Runs the jobs on this many threads. `keep` gets each row with its job's index, and `None` while no job ends. No further job
/// starts after an interrupt.
fn run_in_parallel(
    jobs: &[(String, Job)],
    threads: usize,
    folder: &Path,
    progress: &Progress,
    mut keep: impl FnMut(Option<(usize, ScenarioResult)>),
) {
    let next = AtomicUsize::new(0);
    let (sender, ended) = channel();
    std::thread::scope(|scope| {
        for _ in 0..threads.min(jobs.len()) {
            let sender = sender.clone();
            let next = &next;
            scope.spawn(move || {
                while !interrupt::requested() {
                    let place = next.fetch_add(1, Relaxed);
                    let Some((_, job)) = jobs.get(place) else { break };
                    sender.send((place, run_with_fresh_lives(job, folder, &Progress::default()))).ok();
                }
            });
        }
        drop(sender);
        let mut done = 0;
        loop {
            match ended.recv_timeout(WRITE_INTERVAL) {
                Ok(result) => {
                    keep(Some(result));
                    done += 1;
                    progress.step(&format!("{done} of {} done", jobs.len()));
                }
                Err(RecvTimeoutError::Timeout) => keep(None),
                Err(RecvTimeoutError::Disconnected) => break,
            }
        }
    });
}
