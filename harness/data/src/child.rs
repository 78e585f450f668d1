//! Programs of suites as children: they get one request, and answer it instead of their usual work.
//!
//! A variable of the environment marks the child, the question comes as JSON on its standard input, and the answer is
//! the last line of its standard output. So a bench target, whose arguments are Criterion's, answers like the command
//! line does, and a program that was kept with a baseline answers years later.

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

/// Variables that name programs of servers begin with this. Other hosts get them too.
pub const PROGRAMS: &str = "CONSENSUS_BENCH_PROGRAM_";
/// Marks a process that is to answer and do nothing else.
pub const VARIABLE: &str = "CONSENSUS_BENCH_PART";
/// A child that is asked what it knows answers at once.
pub const QUICK: Duration = Duration::from_secs(20);
/// How often a wait looks for an interrupt.
const LOOK_EVERY: Duration = Duration::from_millis(50);

static ANSWERS: AtomicBool = AtomicBool::new(false);

/// Why there is no answer.
#[derive(Debug, Error)]
#[allow(missing_docs)]
pub enum PartError {
    /// The program can't be started.
    #[error("{}: can't be started: {source}", program.display())]
    NotStarted { program: PathBuf, source: std::io::Error },
    /// It does not know the question, or what it is about.
    #[error("{}: it can't measure this: {reason}", program.display())]
    NotUnderstood { program: PathBuf, reason: String },
    /// It broke a promise, so there are no numbers.
    #[error("SAFETY VIOLATION: {reason}")]
    Unsafe { reason: String },
    #[error("{}: {reason}", program.display())]
    Failed { program: PathBuf, reason: String },
    #[error("interrupted")]
    Interrupted,
}

impl PartError {
    /// What went wrong, without the name of the program.
    pub fn reason(&self) -> String {
        match self {
            PartError::NotStarted { source, .. } => format!("its program does not start here: {source}"),
            PartError::NotUnderstood { reason, .. } => format!("its program can't measure this: {reason}"),
            PartError::Failed { reason, .. } => reason.clone(),
            other => other.to_string(),
        }
    }
}

/// Notes that this program answers requests, as a suite's command line does and a test does not.
pub fn note_that_this_program_answers() {
    ANSWERS.store(true, Relaxed);
}

/// Returns this program, if it can be started as a child.
pub fn own_program() -> Option<PathBuf> {
    let program = std::env::current_exe().ok().filter(|_| ANSWERS.load(Relaxed))?;
    // A build may have replaced the file meanwhile. Linux keeps the former one under this name.
    Some(if program.exists() { program } else { format!("/proc/{}/exe", std::process::id()).into() })
}

/// The protocols that a program knows. A program that answers can also measure.
pub(crate) fn protocols_of(program: &Path) -> Result<Vec<String>, PartError> {
    ask(program, &json!({ "part": "protocols" }), QUICK)
}

/// Starts a program as a child, asks it, and waits for the answer; an interrupt and the limit end the child.
pub fn ask<T: DeserializeOwned>(
    program: &Path,
    question: &impl Serialize,
    limit: Duration,
) -> Result<T, PartError> {
    ask_within(Command::new(program), program, question, limit)
}

/// The same by a command that runs the program within another one, such as valgrind.
pub fn ask_within<T: DeserializeOwned>(
    mut command: Command,
    program: &Path,
    question: &impl Serialize,
    limit: Duration,
) -> Result<T, PartError> {
    let failed = |reason: String| PartError::Failed { program: program.into(), reason };
    let question = serde_json::to_vec(question).map_err(|error| failed(error.to_string()))?;
    // The environment is emptied: its size moves the stack, and with it the speed of code that has nothing to do
    // with it.
    command.env_clear().env(VARIABLE, "1").envs(needed_to_start());
    // A program that was kept may not look for a disk by itself.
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
                PartError::NotUnderstood { program: program.into(), reason }
            })
        }
        Some(code) if code == i32::from(EXIT_USAGE) => {
            Err(PartError::NotUnderstood { program: program.into(), reason: reason() })
        }
        Some(code) if code == i32::from(EXIT_UNSAFE) => Err(PartError::Unsafe { reason: reason() }),
        _ => Err(failed(reason())),
    }
}

/// What a program can't start without, or finds the folder for logs and the programs of servers by.
pub fn needed_to_start() -> BTreeMap<OsString, OsString> {
    const NAMES: [&str; 6] = ["LD_LIBRARY_PATH", "DYLD_LIBRARY_PATH", "SystemRoot", "TMPDIR", "TEMP", "PATH"];
    let is_needed = |name: &OsString| {
        name.to_str().is_some_and(|name| NAMES.contains(&name) || name.starts_with(PROGRAMS))
    };
    std::env::vars_os().filter(|(name, _)| is_needed(name)).collect()
}

/// What a child left.
pub struct Ended {
    /// How it ended.
    pub status: ExitStatus,
    /// What it printed.
    pub output: Vec<u8>,
    /// What it printed as errors.
    pub errors: Vec<u8>,
}

/// Runs a command to its end, or until someone asks to stop, or the limit. `program` is named in errors.
pub fn run_to_end(
    mut command: Command,
    input: &[u8],
    limit: Duration,
    program: &Path,
) -> Result<Ended, PartError> {
    if interrupt::requested() {
        return Err(PartError::Interrupted);
    }
    let failed = |reason: String| PartError::Failed { program: program.into(), reason };
    let mut child = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .map_err(|source| PartError::NotStarted { program: program.into(), source })?;
    // A child that ends without reading it says why by itself.
    child.stdin.take().map(|mut stdin| stdin.write_all(input).ok());
    let output = child.stdout.take().map(read_all);
    let errors = child.stderr.take().map(read_all);
    let deadline = Instant::now() + limit;
    let mut read = Vec::new();
    for pipe in [output, errors] {
        let Some(pipe) = pipe else { continue };
        loop {
            match pipe.recv_timeout(LOOK_EVERY) {
                Ok(bytes) => break read.push(bytes),
                Err(RecvTimeoutError::Disconnected) => break read.push(Vec::new()),
                Err(RecvTimeoutError::Timeout) if interrupt::requested() => {
                    end(&mut child);
                    return Err(PartError::Interrupted);
                }
                Err(RecvTimeoutError::Timeout) if Instant::now() > deadline => {
                    end(&mut child);
                    return Err(failed(format!("no answer within {} s", limit.as_secs())));
                }
                Err(RecvTimeoutError::Timeout) => {}
            }
        }
    }
    let status = child.wait().map_err(|error| failed(error.to_string()))?;
    // Ctrl-C reaches the children of a terminal too, and then their end says nothing of them.
    if interrupt::requested() {
        return Err(PartError::Interrupted);
    }
    let (errors, output) = (read.pop().unwrap_or_default(), read.pop().unwrap_or_default());
    Ok(Ended { status, output, errors })
}

/// Reads a pipe to its end on its own thread: a child that fills one while nothing reads would never end.
fn read_all(mut pipe: impl Read + Send + 'static) -> Receiver<Vec<u8>> {
    let (sender, receiver) = channel();
    std::thread::spawn(move || {
        let mut bytes = Vec::new();
        pipe.read_to_end(&mut bytes).ok();
        sender.send(bytes).ok();
    });
    receiver
}

fn end(child: &mut Child) {
    // It may have ended by itself.
    child.kill().ok();
    child.wait().ok();
}

/// The last line that says something; a panic ends in a hint that does not.
fn last_line(bytes: &[u8]) -> Option<String> {
    let text = String::from_utf8_lossy(bytes);
    let says = |line: &&str| !line.trim().is_empty() && !line.starts_with("note: ");
    text.lines().rev().find(says).map(str::to_string)
}
