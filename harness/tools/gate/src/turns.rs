//! Interleaves the protocols of a comparison. Each has a cluster in its own process, and sends the same requests in
//! short blocks, in an order that is shuffled each round. Noise on the machine thus affects all protocols equally.
//!
//! A child performs a normal run, but waits before each block until it is told to continue. Its CPU time, memory and
//! allocations therefore include nothing of the other protocols. The only remaining interference is the heartbeats of
//! waiting clusters.

use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::{Duration, Instant};

use consensus_bench_data::child;
use consensus_bench_data::output::say;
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

use crate::part::{InTurns, Part};

/// The line that a child prints when it waits for its turn, and the parent's reply.
const WAITS: &str = "waits for its turn";
const GO: &str = "go";
/// The interval at which a wait checks for an interrupt.
const LOOK_EVERY: Duration = Duration::from_millis(50);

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
    let mut parties: Vec<Party<'_>> = pairs.iter().map(|(_, job)| Party::start(job, folder)).collect();
    progress.step("all clusters start");
    parties.iter_mut().for_each(Party::hear);
    let seed = parties.first().map_or(0, |party| party.job.pair.scenario.seed);
    for round in 0.. {
        if parties.iter().all(|party| party.result.is_some()) {
            break;
        }
        for index in order(parties.len(), round, seed) {
            let party = &mut parties[index];
            if party.result.is_none() {
                progress.step(&format!("{}, round {}", party.job.pair.name, round + 1));
                party.go();
                // The child also computes its result before the next child's turn.
                party.hear();
            }
        }
    }
    parties.into_iter().enumerate().filter_map(|(place, party)| Some((place, party.result?))).collect()
}

/// The parent's handle for a child.
struct Party<'a> {
    job: &'a Job,
    progress: Progress,
    _listed: Listed,
    running: Option<Running>,
    result: Option<Row>,
}

struct Running {
    child: Child,
    /// The child's standard input. Closing it asks the child to end.
    orders: Option<ChildStdin>,
    lines: Receiver<String>,
}

impl<'a> Party<'a> {
    fn start(job: &'a Job, folder: &Path) -> Self {
        let progress = Progress::default();
        let _listed = progress.listed_as(&job.pair.id());
        let mut party = Party { job, progress, _listed, running: None, result: None };
        match Running::start(job, folder) {
            Ok(running) => party.running = Some(running),
            Err(reason) => party.fail(format!("its process: {reason}")),
        }
        party
    }

    fn fail(&mut self, reason: String) {
        self.result =
            Some(self.job.row(ScenarioResult { outcome: Outcome::Failed { reason }, ..self.job.blank() }));
    }

    fn go(&mut self) {
        let orders = self.running.as_mut().and_then(|running| running.orders.as_mut());
        // Ignore write errors: `hear` notices a child that has exited.
        orders.map(|orders| writeln!(orders, "{GO}").and_then(|()| orders.flush()).ok());
    }

    /// Waits until the child waits for its turn again, or has its result.
    fn hear(&mut self) {
        let Some(running) = &mut self.running else { return };
        // A child has its own timeouts, with specific messages. This one is for a process that hangs.
        let limit = 3 * self.job.pair.longest();
        let mut deadline = Instant::now() + limit;
        loop {
            if interrupt::requested() && running.orders.take().is_some() {
                // The child finishes with its results so far, which takes no longer than a turn.
                deadline = Instant::now() + limit;
            }
            match running.lines.recv_timeout(LOOK_EVERY) {
                Ok(line) if line == WAITS && running.orders.is_some() => return,
                Ok(line) => {
                    if let Ok(seen) = serde_json::from_str(&line) {
                        self.progress.take_over(seen);
                    } else if let Ok(Ended { result, served_nothing }) = serde_json::from_str(&line) {
                        self.result = Some(Row { served_nothing, ..self.job.row(result) });
                        // The child removes its logs and exits.
                        running.child.wait().ok();
                        return self.running = None;
                    }
                }
                Err(RecvTimeoutError::Timeout) if Instant::now() < deadline => {}
                Err(RecvTimeoutError::Timeout) => {
                    self.fail(format!("no answer within {} s", limit.as_secs()));
                    return self.running = None;
                }
                Err(RecvTimeoutError::Disconnected) => {
                    self.fail("its process ended without a result; its output is on standard error".into());
                    return self.running = None;
                }
            }
        }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        drop(self.orders.take());
        self.child.kill().ok();
        self.child.wait().ok();
    }
}

impl Running {
    fn start(Job { pair, placement, may_spin, .. }: &Job, folder: &Path) -> Result<Running, String> {
        let program = std::env::current_exe().map_err(|error| error.to_string())?;
        let part = Part::Turns(Box::new(InTurns {
            protocol: pair.name.clone(),
            settings: pair.settings.clone(),
            scenario: pair.scenario.clone(),
            folder: folder.into(),
        }));
        let question = serde_json::to_string(&part).map_err(|error| error.to_string())?;
        let mut child = Command::new(program)
            .env(child::VARIABLE, "1")
            .env(SPIN_VARIABLE, u8::from(*may_spin && spins()).to_string())
            .envs(placement.hosts.iter().map(|hosts| (HOSTS, hosts)))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .map_err(|error| error.to_string())?;
        let mut orders = child.stdin.take();
        if let Some(orders) = &mut orders {
            // Ignore write errors: a child that does not read the request exits, which is noticed later.
            writeln!(orders, "{question}").ok();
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
        Ok(Running { child, orders, lines })
    }
}

/// A child's final answer: the parts of a row that its job does not determine.
#[derive(Serialize, Deserialize)]
pub(crate) struct Ended {
    result: ScenarioResult,
    served_nothing: bool,
}

/// Runs the pair in the child, waiting for its turn before each block.
pub(crate) fn take_part(suite: &Suite, asked: InTurns) -> Result<Ended, SuiteError> {
    interrupt::listen_silently().ok();
    let InTurns { protocol, settings, scenario, folder } = asked;
    let known = suite.get(&protocol)?;
    let pair = Pair {
        name: known.name.clone(),
        protocol: known.protocol.clone(),
        scenario,
        settings,
        limits: Limits::default().for_start_of(known.protocol.slowest_start()),
    };
    let progress = Progress::default();
    let row = Job::from(pair).run_in_turns(&folder, Box::new(Told(progress.clone())), &progress);
    Ok(Ended { result: row.result, served_nothing: row.served_nothing })
}

/// The child's side of taking turns. It waits for the parent, and reports the load's progress to it.
struct Told(Progress);

impl Turns for Told {
    fn wait(&mut self) {
        say!("{}", json!(self.0.seen()));
        say!("{WAITS}");
        let mut line = String::new();
        // Stop if the parent has exited or closed the pipe.
        let reported = std::io::stdin().lock().read_line(&mut line).is_ok_and(|read| read > 0);
        if !reported {
            interrupt::request();
        }
    }
}
