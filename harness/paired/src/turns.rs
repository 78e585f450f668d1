//! Interleaves the protocols of a comparison. Each has a cluster in its own process, and sends the same requests in
//! short blocks, in an order that is shuffled each round. Noise on the machine thus affects all protocols equally.
//!
//! A child performs a normal run, but waits before each block until it is told to continue. Its CPU time, memory and
//! allocations therefore include nothing of the other protocols. The only remaining interference is the heartbeats of
//! waiting clusters.

use std::io::{self, BufRead};
use std::path::Path;
use std::process::Command;
use std::sync::mpsc::RecvTimeoutError;
use std::time::{Duration, Instant};

use consensus_bench_data::plan::Plan;
use consensus_bench_data::results::Outcome;
use consensus_bench_data::row::Row;
use consensus_bench_data::stored::StoredWork;
use consensus_bench_load::interrupt;
use consensus_bench_load::load::Turns;
use consensus_bench_load::progress::{ListingGuard, Progress};
use consensus_bench_load::spin::{SPIN_VARIABLE, spins};
use consensus_bench_process::child::InteractiveChild;
use consensus_bench_process::output::say;
use consensus_bench_run::job::Job;
use consensus_bench_run::place::HOSTS;
use consensus_bench_run::run::Limits;
use consensus_bench_run::settle::job_of;
use consensus_bench_run::suite::{Suite, SuiteError};
use consensus_bench_stats::order;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::request::{ChildRequest, TurnsRequest};

/// The line that a child prints when it waits for its turn, and the parent's reply.
const WAITING_LINE: &str = "waits for its turn";
const CONTINUE_LINE: &str = "go";
/// The interval at which a wait checks for an interrupt.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Runs the jobs of one scenario interleaved. `keep` gets each row with the index of its job as soon as it has ended, while no
/// load runs. A child's failure is recorded in its row.
pub fn run_in_turns(
    jobs: &[(String, Job)],
    folder: &Path,
    progress: &Progress,
    mut keep: impl FnMut(usize, Row),
) {
    let mut participants: Vec<Participant<'_>> =
        jobs.iter().map(|(_, job)| Participant::start(job, folder)).collect();
    progress.step("starting all clusters");
    participants.iter_mut().for_each(Participant::wait_for_child);
    let seed = participants.first().map_or(0, |participant| participant.job.plan.seed);
    for round in 0.. {
        if participants
            .iter()
            .all(|participant| participant.process.is_none() && participant.result.is_none())
        {
            break;
        }
        for index in order(participants.len(), round, seed) {
            let participant = &mut participants[index];
            if participant.process.is_some() {
                progress.step(&format!("{}, round {}", participant.job.name, round + 1));
                participant.start_turn();
                // The child also computes its result before the next child's turn.
                participant.wait_for_child();
            }
            if let Some(row) = participant.result.take() {
                keep(index, row);
            }
        }
    }
}

/// The parent's handle for a child.
struct Participant<'a> {
    job: &'a Job,
    progress: Progress,
    _listed: ListingGuard,
    process: Option<InteractiveChild>,
    result: Option<Row>,
}

impl<'a> Participant<'a> {
    fn start(job: &'a Job, folder: &Path) -> Self {
        let progress = Progress::default();
        let _listed = progress.listed_as(&job.id());
        let mut participant = Participant { job, progress, _listed, process: None, result: None };
        match start_child(job, folder) {
            Ok(process) => participant.process = Some(process),
            Err(reason) => participant.fail(format!("its process can't be started: {reason}")),
        }
        participant
    }

    fn fail(&mut self, reason: String) {
        self.result = Some(Row { outcome: Outcome::Failed { reason }, ..self.job.blank() });
    }

    fn start_turn(&mut self) {
        self.process.iter_mut().for_each(|process| process.send(CONTINUE_LINE));
    }

    /// Waits until the child waits for its turn again, or has its result.
    fn wait_for_child(&mut self) {
        let Some(process) = &mut self.process else { return };
        // A child has its own timeouts, with specific messages. This one is for a process that hangs.
        let limit = 3 * self.job.longest();
        let mut deadline = Instant::now() + limit;
        loop {
            if interrupt::requested() && process.close_input() {
                // The child finishes with its results so far, which takes no longer than a turn.
                deadline = Instant::now() + limit;
            }
            match process.next_line(POLL_INTERVAL) {
                Ok(line) if line == WAITING_LINE && process.is_input_open() => return,
                Ok(line) => {
                    if let Ok(seen) = serde_json::from_str(&line) {
                        self.progress.take_over(seen);
                    } else if let Ok(TurnsResponse { result, served_nothing }) = serde_json::from_str(&line) {
                        self.result = Some(Row { plan: self.job.plan.clone(), served_nothing, ..result });
                        // The child removes its logs and exits.
                        process.end(limit);
                        return self.process = None;
                    }
                }
                Err(RecvTimeoutError::Timeout) if Instant::now() < deadline => {}
                Err(RecvTimeoutError::Timeout) => {
                    process.end(Duration::ZERO);
                    let output = process.errors();
                    self.fail(format!("no answer within {} s; {output}", limit.as_secs()));
                    return self.process = None;
                }
                Err(RecvTimeoutError::Disconnected) => {
                    let status = process.end(limit).map(|status| format!(" ({status})")).unwrap_or_default();
                    let output = process.errors();
                    self.fail(format!("its process ended without a result{status}; {output}"));
                    return self.process = None;
                }
            }
        }
    }
}

fn start_child(job: &Job, folder: &Path) -> io::Result<InteractiveChild> {
    let request = ChildRequest::Turns(Box::new(TurnsRequest {
        protocol: job.name.clone(),
        settings: job.settings.clone(),
        variant: job.variant.clone(),
        scenario: job.plan.clone(),
        work: StoredWork::from(&job.plan),
        folder: folder.into(),
    }));
    let mut command = Command::new(std::env::current_exe()?);
    command
        .env(SPIN_VARIABLE, u8::from(job.may_spin && spins()).to_string())
        .envs(job.plan.placement.hosts.iter().map(|hosts| (HOSTS, hosts)));
    InteractiveChild::start(command, &request)
}

/// A child's final answer: the parts of a row that its job does not determine.
#[derive(Serialize, Deserialize)]
pub struct TurnsResponse {
    result: Row,
    served_nothing: bool,
}

/// Runs the job in the child, waiting for its turn before each block.
pub fn run_as_child(suite: &Suite, asked: TurnsRequest) -> Result<TurnsResponse, SuiteError> {
    interrupt::listen_silently().ok();
    let TurnsRequest { protocol, settings, variant, mut scenario, work, folder } = asked;
    work.restore(&mut scenario);
    // The parent has settled the plan already. Only its placement is missing, which requests do not hold.
    let here = job_of(suite.get(&protocol)?, &scenario, Limits::default());
    let job =
        Job { plan: Plan { placement: here.plan.placement.clone(), ..scenario }, settings, variant, ..here };
    let progress = Progress::default();
    let row = job.run_in_turns(&folder, Box::new(ChildTurns(progress.clone())), &progress);
    Ok(TurnsResponse { served_nothing: row.served_nothing, result: row })
}

/// The child's side of taking turns. It waits for the parent, and reports the load's progress to it.
struct ChildTurns(Progress);

impl Turns for ChildTurns {
    fn wait(&mut self) {
        say!("{}", json!(self.0.seen()));
        say!("{WAITING_LINE}");
        let mut line = String::new();
        // Stop if the parent has exited or closed the pipe.
        let reported = io::stdin().lock().read_line(&mut line).is_ok_and(|read| read > 0);
        if !reported {
            interrupt::request();
        }
    }
}
