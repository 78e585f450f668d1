//! Interleaves the protocols of a comparison. Each has a cluster in its own process, and sends the same requests in
//! short blocks, in an order that is shuffled each round. Noise on the machine thus affects all protocols equally.
//!
//! A child performs a normal run, but waits before each block until it is told to continue. Its CPU time, memory and
//! allocations therefore include nothing of the other protocols. The only remaining interference is the heartbeats of
//! waiting clusters.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::path::Path;
use std::process::{Child, ChildStderr, ChildStdin, Command, ExitStatus, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::{Duration, Instant};

use consensus_bench_data::child::{self, Capture, die_with_parent_in_foreground};
use consensus_bench_data::output::{say, write_stderr};
use consensus_bench_data::plan::Work;
use consensus_bench_data::results::{Outcome, ScenarioResult};
use consensus_bench_data::row::Row;
use consensus_bench_load::interrupt;
use consensus_bench_load::load::Turns;
use consensus_bench_load::progress::{Listed, Progress};
use consensus_bench_load::spin::{SPIN_VARIABLE, spins};
use consensus_bench_run::job::Job;
use consensus_bench_run::place::{HOSTS, is_server};
use consensus_bench_run::run::{Limits, Pair};
use consensus_bench_run::suite::{Suite, SuiteError};
use consensus_bench_stats::order;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::part::{Part, TurnsRequest};

/// The line that a child prints when it waits for its turn, and the parent's reply.
const WAITING_LINE: &str = "waits for its turn";
const CONTINUE_LINE: &str = "go";
/// The interval at which a wait checks for an interrupt.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(2);

/// Returns whether these pairs of one scenario can be interleaved, which needs several protocols and a load that may
/// pause. An overload and the phases after it may not pause. A ladder of rates pauses between its probes.
pub fn can_take_turns(pairs: &[(String, Job)]) -> bool {
    let may_pause = |Job { pair: Pair { protocol, scenario, .. }, work, .. }: &Job| match work {
        // A waiting server is not idle enough to let another server reach its highest rate.
        Work::Throughput(_) => {
            !is_server(&**protocol) && scenario.hooks.is_empty() && scenario.network.base_port.is_none()
        }
        _ => scenario.can_take_turns(),
    };
    // Multiple generators coordinate their sending among themselves.
    pairs.len() > 1 && pairs.iter().all(|(_, job)| job.placement.generators.is_none() && may_pause(job))
}

/// Runs the pairs of one scenario interleaved, and returns each row with the index of its pair. A child's failure is
/// recorded in its row.
pub fn run_in_turns(pairs: &[(String, Job)], folder: &Path, progress: &Progress) -> Vec<(usize, Row)> {
    let mut participants: Vec<Participant<'_>> =
        pairs.iter().map(|(_, job)| Participant::start(job, folder)).collect();
    progress.step("starting all clusters");
    participants.iter_mut().for_each(Participant::wait_for_child);
    let seed = participants.first().map_or(0, |participant| participant.job.pair.scenario.seed);
    for round in 0.. {
        if participants.iter().all(|participant| participant.result.is_some()) {
            break;
        }
        for index in order(participants.len(), round, seed) {
            let participant = &mut participants[index];
            if participant.result.is_none() {
                progress.step(&format!("{}, round {}", participant.job.pair.name, round + 1));
                participant.start_turn();
                // The child also computes its result before the next child's turn.
                participant.wait_for_child();
            }
        }
    }
    participants
        .into_iter()
        .enumerate()
        .filter_map(|(place, participant)| Some((place, participant.result?)))
        .collect()
}

/// The parent's handle for a child.
struct Participant<'a> {
    job: &'a Job,
    progress: Progress,
    _listed: Listed,
    process: Option<ChildProcess>,
    result: Option<Row>,
}

struct ChildProcess {
    child: Child,
    /// The child's standard input. Closing it asks the child to end.
    stdin: Option<ChildStdin>,
    lines: Receiver<String>,
    errors: Capture,
}

/// A child's standard error, which is shown to the user as it is read.
struct ShownErrors(ChildStderr);

impl Read for ShownErrors {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer).inspect(|&count| write_stderr(&buffer[..count]))
    }
}

impl<'a> Participant<'a> {
    fn start(job: &'a Job, folder: &Path) -> Self {
        let progress = Progress::default();
        let _listed = progress.listed_as(&job.pair.id());
        let mut participant = Participant { job, progress, _listed, process: None, result: None };
        match ChildProcess::start(job, folder) {
            Ok(process) => participant.process = Some(process),
            Err(reason) => participant.fail(format!("its process can't be started: {reason}")),
        }
        participant
    }

    fn fail(&mut self, reason: String) {
        self.result =
            Some(self.job.row(ScenarioResult { outcome: Outcome::Failed { reason }, ..self.job.blank() }));
    }

    fn start_turn(&mut self) {
        let stdin = self.process.as_mut().and_then(|process| process.stdin.as_mut());
        // Ignore write errors: `wait_for_child` notices a child that has exited.
        stdin.map(|stdin| writeln!(stdin, "{CONTINUE_LINE}").and_then(|()| stdin.flush()).ok());
    }

    /// Waits until the child waits for its turn again, or has its result.
    fn wait_for_child(&mut self) {
        let Some(process) = &mut self.process else { return };
        // A child has its own timeouts, with specific messages. This one is for a process that hangs.
        let limit = 3 * self.job.pair.longest();
        let mut deadline = Instant::now() + limit;
        loop {
            if interrupt::requested() && process.stdin.take().is_some() {
                // The child finishes with its results so far, which takes no longer than a turn.
                deadline = Instant::now() + limit;
            }
            match process.lines.recv_timeout(POLL_INTERVAL) {
                Ok(line) if line == WAITING_LINE && process.stdin.is_some() => return,
                Ok(line) => {
                    if let Ok(seen) = serde_json::from_str(&line) {
                        self.progress.take_over(seen);
                    } else if let Ok(TurnsResponse { result, served_nothing }) = serde_json::from_str(&line) {
                        self.result = Some(Row { served_nothing, ..self.job.row(result) });
                        // The child removes its logs and exits.
                        process.end(limit);
                        return self.process = None;
                    }
                }
                Err(RecvTimeoutError::Timeout) if Instant::now() < deadline => {}
                Err(RecvTimeoutError::Timeout) => {
                    process.end(Duration::ZERO);
                    let output = process.errors.so_far();
                    self.fail(format!("no answer within {} s; {output}", limit.as_secs()));
                    return self.process = None;
                }
                Err(RecvTimeoutError::Disconnected) => {
                    let status = process.end(limit).map(|status| format!(" ({status})")).unwrap_or_default();
                    let output = process.errors.so_far();
                    self.fail(format!("its process ended without a result{status}; {output}"));
                    return self.process = None;
                }
            }
        }
    }
}

impl Drop for ChildProcess {
    fn drop(&mut self) {
        drop(self.stdin.take());
        self.child.kill().ok();
        self.child.wait().ok();
    }
}

impl ChildProcess {
    fn start(Job { pair, placement, may_spin, .. }: &Job, folder: &Path) -> Result<ChildProcess, String> {
        let program = std::env::current_exe().map_err(|error| error.to_string())?;
        let part = Part::Turns(Box::new(TurnsRequest {
            protocol: pair.name.clone(),
            settings: pair.settings.clone(),
            scenario: pair.scenario.clone(),
            folder: folder.into(),
        }));
        let question = serde_json::to_string(&part).map_err(|error| error.to_string())?;
        let mut command = Command::new(program);
        die_with_parent_in_foreground(&mut command);
        let mut child = command
            .env(child::VARIABLE, "1")
            .env(SPIN_VARIABLE, u8::from(*may_spin && spins()).to_string())
            .envs(placement.hosts.iter().map(|hosts| (HOSTS, hosts)))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .map_err(|error| error.to_string())?;
        let mut stdin = child.stdin.take();
        if let Some(stdin) = &mut stdin {
            // Ignore write errors: a child that does not read the request exits, which is noticed later.
            writeln!(stdin, "{question}").ok();
        }
        let (sender, lines) = channel();
        if let Some(output) = child.stdout.take() {
            std::thread::spawn(move || {
                BufReader::new(output)
                    .lines()
                    .map_while(Result::ok)
                    .try_for_each(|line| sender.send(line))
                    .ok()
            });
        }
        let errors = child.stderr.take().ok_or("it has no standard error")?;
        let errors = Capture::read(ShownErrors(errors)).map_err(|error| error.to_string())?;
        Ok(ChildProcess { child, stdin, lines, errors })
    }

    /// Gives the child `limit` to exit, kills it otherwise, and reads the rest of its standard error.
    fn end(&mut self, limit: Duration) -> Option<ExitStatus> {
        let deadline = Instant::now() + limit;
        while matches!(self.child.try_wait(), Ok(None)) && Instant::now() < deadline {
            std::thread::sleep(EXIT_POLL_INTERVAL);
        }
        self.child.kill().ok();
        let status = self.child.wait().ok();
        self.errors.after_exit();
        status
    }
}

/// A child's final answer: the parts of a row that its job does not determine.
#[derive(Serialize, Deserialize)]
pub(crate) struct TurnsResponse {
    result: ScenarioResult,
    served_nothing: bool,
}

/// Runs the pair in the child, waiting for its turn before each block.
pub(crate) fn run_as_child(suite: &Suite, asked: TurnsRequest) -> Result<TurnsResponse, SuiteError> {
    interrupt::listen_silently().ok();
    let TurnsRequest { protocol, settings, scenario, folder } = asked;
    let known = suite.get(&protocol)?;
    let pair = Pair {
        name: known.name.clone(),
        protocol: known.protocol.clone(),
        scenario,
        settings,
        limits: Limits::default().for_start_of(known.protocol.slowest_start()),
    };
    let progress = Progress::default();
    let row = Job::from(pair).run_in_turns(&folder, Box::new(ChildTurns(progress.clone())), &progress);
    Ok(TurnsResponse { result: row.result, served_nothing: row.served_nothing })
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
