//! Runs a job in a child process, which has run no other job. Its memory then includes nothing of other rows.

use std::io::{self, BufRead};
use std::path::Path;
use std::process::Command;
use std::sync::mpsc::RecvTimeoutError;
use std::time::{Duration, Instant};

use consensus_bench_data::results::{Outcome, ScenarioResult};
use consensus_bench_load::generator::Turns;
use consensus_bench_load::interrupt;
use consensus_bench_load::progress::Progress;
use consensus_bench_load::resources::without_counting;
use consensus_bench_load::spin::{SPIN_VARIABLE, spins};
use consensus_bench_process::child::{InteractiveChild, enable_child_requests, own_program};
use consensus_bench_process::output::say;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::job::Job;
use crate::job_request::JobRequest;
use crate::place::HOSTS;
use crate::suite::{Suite, SuiteError};

/// The line that a child prints when it waits for its turn.
const WAITING_LINE: &str = "waits for its turn";
/// The line that starts a child's turn. A child that takes no turns answers it with its progress.
const CONTINUE_LINE: &str = "go";
/// The interval at which a wait checks for an interrupt, and asks for the progress.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// A request to run a job.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(tag = "part", rename = "job")]
pub struct JobPart {
    job: JobRequest,
    /// Whether the child waits for its turn before each block.
    takes_turns: bool,
}

/// A child's final answer: the parts of a row that its job does not determine.
#[derive(Debug, Serialize, Deserialize)]
pub struct JobResponse {
    result: ScenarioResult,
    served_nothing: bool,
}

/// The parent's handle for a child that runs a job.
pub struct JobProcess<'a> {
    job: &'a Job,
    takes_turns: bool,
    progress: Progress,
    process: Option<InteractiveChild>,
    row: Option<ScenarioResult>,
}

impl<'a> JobProcess<'a> {
    /// Starts a child that waits for its turn before each block, and whose progress goes to `progress`.
    pub fn taking_turns(job: &'a Job, folder: &Path, progress: Progress) -> Self {
        Self::start(job, folder, progress, true)
    }

    /// Runs a job from start to end. A failure of the child is recorded in the row.
    pub(crate) fn run(job: &'a Job, folder: &Path, progress: &Progress) -> ScenarioResult {
        let mut process = Self::start(job, folder, progress.clone(), false);
        process.wait();
        process.take_row().unwrap_or_else(|| job.blank())
    }

    fn start(job: &'a Job, folder: &Path, progress: Progress, takes_turns: bool) -> Self {
        let mut started = JobProcess { job, takes_turns, progress, process: None, row: None };
        match start_child(job, folder, takes_turns) {
            Ok(process) => started.process = Some(process),
            Err(reason) => started.fail(format!("its process can't be started: {reason}")),
        }
        started
    }

    /// Returns whether the job has not ended yet.
    pub fn is_running(&self) -> bool {
        self.process.is_some()
    }

    /// Returns the row once, after the job has ended.
    pub fn take_row(&mut self) -> Option<ScenarioResult> {
        self.row.take()
    }

    /// Lets the child run its next block.
    pub fn start_turn(&mut self) {
        self.process.iter_mut().for_each(|process| process.send(CONTINUE_LINE));
    }

    /// Waits until the child waits for its turn again, or has its result.
    pub fn wait(&mut self) {
        let Some(mut process) = self.process.take() else { return };
        // A child has its own timeouts, with specific messages. This one is for a process that hangs.
        let limit = 3 * self.job.longest();
        let mut deadline = Instant::now() + limit;
        let mut is_asked = false;
        loop {
            if interrupt::requested() && process.close_input() {
                // The child finishes with its results so far, which takes no longer than a turn.
                deadline = Instant::now() + limit;
            }
            match process.next_line(POLL_INTERVAL) {
                Ok(line) if line == WAITING_LINE && process.is_input_open() => {
                    return self.process = Some(process);
                }
                Ok(line) => {
                    if let Ok(seen) = serde_json::from_str(&line) {
                        self.progress.take_over(seen);
                        deadline = Instant::now() + limit;
                        is_asked = false;
                    } else if let Ok(JobResponse { result, served_nothing }) = serde_json::from_str(&line) {
                        // The child removes its logs and exits.
                        process.end(limit);
                        return self.row = Some(ScenarioResult {
                            scenario: self.job.scenario.clone(),
                            served_nothing,
                            ..result
                        });
                    }
                }
                Err(RecvTimeoutError::Timeout) if Instant::now() < deadline => {
                    if !self.takes_turns && !is_asked {
                        process.send(CONTINUE_LINE);
                        is_asked = true;
                    }
                }
                Err(RecvTimeoutError::Timeout) => {
                    process.end(Duration::ZERO);
                    return self.fail(format!(
                        "no answer within {} s; {}",
                        limit.as_secs(),
                        process.errors()
                    ));
                }
                Err(RecvTimeoutError::Disconnected) => {
                    let status = process.end(limit).map(|status| format!(" ({status})")).unwrap_or_default();
                    return self
                        .fail(format!("its process ended without a result{status}; {}", process.errors()));
                }
            }
        }
    }

    fn fail(&mut self, reason: String) {
        self.row = Some(ScenarioResult { outcome: Outcome::Failed { reason }, ..self.job.blank() });
    }
}

fn start_child(job: &Job, folder: &Path, takes_turns: bool) -> io::Result<InteractiveChild> {
    let mut command = Command::new(own_program().map_or_else(std::env::current_exe, Ok)?);
    command
        .env(SPIN_VARIABLE, u8::from(job.may_spin && spins()).to_string())
        .envs(job.scenario.placement.hosts.iter().map(|hosts| (HOSTS, hosts)));
    InteractiveChild::start(command, &JobPart { job: JobRequest::new(job, folder), takes_turns })
}

impl JobPart {
    /// Runs the job in the child.
    pub fn serve(self, suite: &Suite) -> Result<JobResponse, SuiteError> {
        interrupt::listen_silently().ok();
        // The memory of the replicas alone is measured in a further process.
        enable_child_requests();
        let (job, folder) = self.job.resolve(suite)?;
        let progress = Progress::default();
        let row = if self.takes_turns {
            job.run_in_turns(&folder, Box::new(ChildTurns(progress.clone())), &progress)
        } else {
            let shown = progress.clone();
            // Without the thread, only the line of progress stands still.
            std::thread::Builder::new().name("progress".into()).spawn(move || report_on_request(&shown)).ok();
            job.run_on_this_thread(&folder, &progress)
        };
        Ok(JobResponse { served_nothing: row.served_nothing, result: row })
    }
}

/// Prints the progress whenever the parent asks for it.
fn report_on_request(progress: &Progress) {
    while wait_for_parent() {
        without_counting(|| say!("{}", json!(progress.seen())));
    }
}

/// Waits for a line of the parent. Returns `false` and interrupts the job if the parent has exited or closed the pipe.
fn wait_for_parent() -> bool {
    let has_line = io::stdin().lock().skip_until(b'\n').is_ok_and(|read| read > 0);
    if !has_line {
        interrupt::request();
    }
    has_line
}

/// The child's side of taking turns. It waits for the parent, and reports the load's progress to it.
struct ChildTurns(Progress);

impl Turns for ChildTurns {
    fn wait(&mut self) {
        say!("{}", json!(self.0.seen()));
        say!("{WAITING_LINE}");
        wait_for_parent();
    }
}
