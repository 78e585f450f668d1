//! Runs a suite's program as a child process that answers one request instead of doing its usual work.
//!
//! An environment variable marks the child. The request is JSON on its standard input, and the response is the last
//! line of its standard output. A bench target, whose arguments belong to Criterion, can therefore answer just like the
//! command-line program, and a program stored with a baseline can still answer years later.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io::{Read, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::{Duration, Instant};

use consensus_bench_load::interrupt;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use thiserror::Error;

use crate::codes::{EXIT_OK, EXIT_UNSAFE, EXIT_USAGE};
use crate::machine::file_system::in_memory;

/// The prefix of the environment variables that name server programs. They are passed to other hosts too.
pub const PROGRAMS: &str = "CONSENSUS_BENCH_PROGRAM_";
/// The environment variable that tells a process to answer a request and do nothing else.
pub const VARIABLE: &str = "CONSENSUS_BENCH_PART";
/// The timeout for requests that only query a child, which it answers immediately.
pub const QUICK: Duration = Duration::from_secs(20);
/// The interval at which a wait checks for an interrupt.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

static CAN_ANSWER: AtomicBool = AtomicBool::new(false);

/// The reason why a child process gave no answer.
#[derive(Debug, Error)]
#[allow(missing_docs)]
pub enum ChildError {
    /// The program can't be started.
    #[error("{}: can't be started: {source}", program.display())]
    NotStarted { program: PathBuf, source: std::io::Error },
    /// The program does not support the request or its subject.
    #[error("{}: it can't measure this: {reason}", program.display())]
    NotUnderstood { program: PathBuf, reason: String },
    /// The protocol violated its guarantee, so there are no numbers.
    #[error("SAFETY VIOLATION: {reason}")]
    Unsafe { reason: String },
    #[error("{}: {reason}", program.display())]
    Failed { program: PathBuf, reason: String },
    #[error("interrupted")]
    Interrupted,
}

impl ChildError {
    /// Returns the error message without the program's name.
    pub fn reason(&self) -> String {
        match self {
            ChildError::NotStarted { source, .. } => format!("its program can't be started: {source}"),
            ChildError::NotUnderstood { reason, .. } => format!("its program can't measure this: {reason}"),
            ChildError::Failed { reason, .. } => reason.clone(),
            other => other.to_string(),
        }
    }
}

/// Records that this program can answer requests. A suite's command-line program can, and a test cannot.
pub fn enable_child_requests() {
    CAN_ANSWER.store(true, Relaxed);
}

/// Returns this program, if it can be started as a child.
pub fn own_program() -> Option<PathBuf> {
    let program = std::env::current_exe().ok().filter(|_| CAN_ANSWER.load(Relaxed))?;
    // A build may have replaced the file since the start. Linux keeps the original accessible under `/proc`.
    Some(if program.exists() { program } else { format!("/proc/{}/exe", std::process::id()).into() })
}

/// Returns the protocols that a program supports. A program that answers this request can also measure.
pub(crate) fn query_protocols(program: &Path) -> Result<Vec<String>, ChildError> {
    ask(program, &json!({ "part": "protocols" }), QUICK)
}

/// Starts a program as a child, sends it a request, and waits for the answer. The child is killed on an interrupt or
/// after `limit`.
pub fn ask<T: DeserializeOwned>(
    program: &Path,
    question: &impl Serialize,
    limit: Duration,
) -> Result<T, ChildError> {
    ask_within(Command::new(program), program, question, limit)
}

/// Works like `ask`, but starts `command`, which may run the program inside another one such as valgrind.
pub fn ask_within<T: DeserializeOwned>(
    mut command: Command,
    program: &Path,
    question: &impl Serialize,
    limit: Duration,
) -> Result<T, ChildError> {
    let failed = |reason: String| ChildError::Failed { program: program.into(), reason };
    let question = serde_json::to_vec(question).map_err(|error| failed(error.to_string()))?;
    // Clear the environment, because its size shifts the stack and thereby changes the speed of unrelated code.
    command.env_clear().env(VARIABLE, "1").envs(needed_to_start());
    // A stored program may not look for an on-disk temporary folder by itself.
    if let Some(beside) = program.parent().filter(|_| in_memory(&std::env::temp_dir()).is_some()) {
        command.env("TMPDIR", beside);
    }
    let ended = run_to_end(command, &question, limit, program)?;
    let reason = || last_line(&ended.errors).unwrap_or_else(|| "it exited without an error message".into());
    match ended.status.code() {
        Some(code) if code == i32::from(EXIT_OK) => {
            let answer = last_line(&ended.output).unwrap_or_default();
            serde_json::from_str(&answer).map_err(|error| {
                let reason = format!("its response can't be parsed ({error})");
                ChildError::NotUnderstood { program: program.into(), reason }
            })
        }
        Some(code) if code == i32::from(EXIT_USAGE) => {
            Err(ChildError::NotUnderstood { program: program.into(), reason: reason() })
        }
        Some(code) if code == i32::from(EXIT_UNSAFE) => Err(ChildError::Unsafe { reason: reason() }),
        _ => Err(failed(reason())),
    }
}

/// Returns the environment variables that a program needs to start, and to find the folder for logs and the server
/// programs.
pub fn needed_to_start() -> BTreeMap<OsString, OsString> {
    const NAMES: [&str; 6] = ["LD_LIBRARY_PATH", "DYLD_LIBRARY_PATH", "SystemRoot", "TMPDIR", "TEMP", "PATH"];
    let is_needed = |name: &OsString| {
        name.to_str().is_some_and(|name| NAMES.contains(&name) || name.starts_with(PROGRAMS))
    };
    std::env::vars_os().filter(|(name, _)| is_needed(name)).collect()
}

/// The exit status and output of a finished child process.
pub struct Ended {
    /// The exit status.
    pub status: ExitStatus,
    /// The standard output.
    pub output: Vec<u8>,
    /// The standard error output.
    pub errors: Vec<u8>,
}

/// Runs a command until it exits, an interrupt is requested, or `limit` has passed. `program` is used in error
/// messages.
pub fn run_to_end(
    mut command: Command,
    input: &[u8],
    limit: Duration,
    program: &Path,
) -> Result<Ended, ChildError> {
    if interrupt::requested() {
        return Err(ChildError::Interrupted);
    }
    let failed = |reason: String| ChildError::Failed { program: program.into(), reason };
    let mut child = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .map_err(|source| ChildError::NotStarted { program: program.into(), source })?;
    // Ignore write errors: a child that exits without reading its input reports the reason itself.
    child.stdin.take().map(|mut stdin| stdin.write_all(input).ok());
    let output = child.stdout.take().map(read_all);
    let errors = child.stderr.take().map(read_all);
    let deadline = Instant::now() + limit;
    let mut read = Vec::new();
    for pipe in [output, errors] {
        let Some(pipe) = pipe else { continue };
        loop {
            match pipe.recv_timeout(POLL_INTERVAL) {
                Ok(bytes) => break read.push(bytes),
                Err(RecvTimeoutError::Disconnected) => break read.push(Vec::new()),
                Err(RecvTimeoutError::Timeout) if interrupt::requested() => {
                    kill_and_wait(&mut child);
                    return Err(ChildError::Interrupted);
                }
                Err(RecvTimeoutError::Timeout) if Instant::now() > deadline => {
                    kill_and_wait(&mut child);
                    return Err(failed(format!("no answer within {} s", limit.as_secs())));
                }
                Err(RecvTimeoutError::Timeout) => {}
            }
        }
    }
    let status = child.wait().map_err(|error| failed(error.to_string()))?;
    // Ctrl-C also reaches the terminal's child processes, so their exit status is then meaningless.
    if interrupt::requested() {
        return Err(ChildError::Interrupted);
    }
    let (errors, output) = (read.pop().unwrap_or_default(), read.pop().unwrap_or_default());
    Ok(Ended { status, output, errors })
}

/// Reads a pipe to its end on a separate thread, because a child blocks forever on a full pipe that is not read.
fn read_all(mut pipe: impl Read + Send + 'static) -> Receiver<Vec<u8>> {
    let (sender, receiver) = channel();
    std::thread::spawn(move || {
        let mut bytes = Vec::new();
        pipe.read_to_end(&mut bytes).ok();
        sender.send(bytes).ok();
    });
    receiver
}

fn kill_and_wait(child: &mut Child) {
    // The child may already have exited.
    child.kill().ok();
    child.wait().ok();
}

/// Returns the last non-empty line, skipping the `note:` hint that ends a panic message.
fn last_line(bytes: &[u8]) -> Option<String> {
    let text = String::from_utf8_lossy(bytes);
    let says = |line: &&str| !line.trim().is_empty() && !line.starts_with("note: ");
    text.lines().rev().find(says).map(str::to_string)
}
