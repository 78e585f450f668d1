//! Runs a suite's program as a child process that answers one request instead of doing its usual work.
//!
//! An environment variable marks the child. The request is JSON on its standard input, and the response is the last
//! line of its standard output. A bench target, whose arguments belong to Criterion, can therefore answer just like the
//! command-line program, and a program stored with a baseline can still answer years later.

mod forked;
mod interactive;
mod waiting;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use consensus_bench_load::interrupt;
use consensus_bench_owned::Temporary;
pub use protocol_live::die_with_parent_in_foreground;
use rustix::process::Signal;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use thiserror::Error;

pub use self::forked::in_forked_process;
pub use self::interactive::InteractiveChild;
use self::waiting::Running;
pub use self::waiting::{ChildExit, output_of, output_with_progress};
use crate::exit::{EXIT_OK, EXIT_TOOL, EXIT_UNSAFE, EXIT_USAGE};
use crate::{named_manifests, printed};
use consensus_bench_data::machine::file_system::in_memory;

/// The prefix of the environment variables that name server programs. They are passed to other hosts too.
pub const PROGRAMS: &str = "CONSENSUS_BENCH_PROGRAM_";
/// The environment variable that tells a process to answer a request and do nothing else.
pub const VARIABLE: &str = "CONSENSUS_BENCH_PART";
/// The timeout for requests that only query a child, which it answers immediately.
pub const QUICK: Duration = Duration::from_secs(20);
/// The timeout for tools such as git, which may read a large repository or use the network.
pub const TOOL_TIMEOUT: Duration = Duration::from_secs(600);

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
    /// The program was killed from outside, as the kernel does if memory runs out. That shows nothing about its request.
    #[error("{}: {reason}", program.display())]
    Killed { program: PathBuf, reason: String },
    /// The program was ended at its time limit.
    #[error("{}: {reason}", program.display())]
    TimedOut { program: PathBuf, reason: String },
    #[error("interrupted")]
    Interrupted,
}

impl ChildError {
    /// Returns the error message without the program's name.
    pub fn reason(&self) -> String {
        match self {
            ChildError::NotStarted { source, .. } => format!("its program can't be started: {source}"),
            ChildError::NotUnderstood { reason, .. } => format!("its program can't measure this: {reason}"),
            ChildError::Failed { reason, .. }
            | ChildError::Killed { reason, .. }
            | ChildError::TimedOut { reason, .. } => reason.clone(),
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
pub fn query_protocols(program: &Path) -> Result<Vec<String>, ChildError> {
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
    command.env_clear().env(VARIABLE, "1").envs(needed_to_start()).envs(own_variables(program));
    // Both sides keep their logs on the same disk, whichever folder each would choose.
    let beside = program.parent().filter(|_| in_memory(&std::env::temp_dir()).is_some());
    let on_disk = beside.and_then(|folder| Temporary::folder_in(folder).ok());
    command.envs(on_disk.iter().map(|folder| ("TMPDIR", folder.path())));
    serde_json::from_str(&answer_of(command, &question, limit, program)?).map_err(|error| {
        let reason = format!("its response can't be parsed ({error})");
        ChildError::NotUnderstood { program: program.into(), reason }
    })
}

/// Runs a suite's program like [`run_for_answer`], and returns its answer or the error that its exit code stands for.
pub fn answer_of(
    command: Command,
    input: &[u8],
    limit: Duration,
    program: &Path,
) -> Result<String, ChildError> {
    let ended = run_for_answer(command, input, limit, program)?;
    if ended.status.success() {
        printed::add(&ended.stderr.text());
    }
    let program = program.into();
    let reason = ended.reason();
    match ended.status.code().and_then(|code| u8::try_from(code).ok()) {
        Some(EXIT_OK) => Ok(ended.answer()),
        Some(EXIT_USAGE) => Err(ChildError::NotUnderstood { program, reason }),
        Some(EXIT_UNSAFE) => Err(ChildError::Unsafe { reason: reason.replace("SAFETY VIOLATION: ", "") }),
        _ if ended.status.signal() == Some(Signal::KILL.as_raw()) => {
            Err(ChildError::Killed { program, reason })
        }
        _ => Err(ChildError::Failed { program, reason }),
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

/// Returns the file that gives one copy of a program its own server or manifests, as a JSON object of variables.
pub fn variables_beside(program: &Path) -> PathBuf {
    program.with_extension("variables")
}

/// Gives a copy of a program the server and the manifests of its original.
pub fn copy_files_beside(program: &Path, copy: &Path) -> std::io::Result<()> {
    for beside in [variables_beside, named_manifests::file_beside] {
        if beside(program).exists() {
            std::fs::copy(beside(program), beside(copy))?;
        }
    }
    Ok(())
}

fn own_variables(program: &Path) -> BTreeMap<String, String> {
    let text = std::fs::read(variables_beside(program)).unwrap_or_default();
    let mut variables: BTreeMap<String, String> = serde_json::from_slice(&text).unwrap_or_default();
    variables.retain(|name, _| name.starts_with(PROGRAMS));
    variables
}

/// Runs a command until it exits, an interrupt is requested, or `limit` has passed. Unlike `protocol_live::run_for_answer`,
/// this sends `input` and keeps standard output in full. `program` is used in error messages.
pub fn run_for_answer(
    mut command: Command,
    input: &[u8],
    limit: Duration,
    program: &Path,
) -> Result<ChildExit, ChildError> {
    if interrupt::requested() {
        return Err(ChildError::Interrupted);
    }
    let running = Running::start(&mut command, input)
        .map_err(|source| ChildError::NotStarted { program: program.into(), source })?;
    let ended = running.wait(limit, &interrupt::requested, &|_| {});
    // Ctrl-C also reaches the terminal's child processes, so their exit status is then meaningless.
    if interrupt::requested() {
        return Err(ChildError::Interrupted);
    }
    ended.map_err(|error| {
        let reason = format!("it {error}");
        match error.kind() {
            std::io::ErrorKind::TimedOut => ChildError::TimedOut { program: program.into(), reason },
            _ => ChildError::Failed { program: program.into(), reason },
        }
    })
}

impl ChildExit {
    /// Returns the answer of a suite's program, which is the last line of its standard output.
    pub fn answer(&self) -> String {
        let text = String::from_utf8_lossy(&self.stdout);
        text.lines().rfind(|line| !line.trim().is_empty()).unwrap_or_default().into()
    }

    /// Returns the reason why a suite's program failed. This is its own message if it gave up in an orderly way.
    pub fn reason(&self) -> String {
        let printed = self.stderr.text();
        let lines: Vec<_> = printed.lines().filter(|line| !line.trim().is_empty()).collect();
        match (self.status.code().and_then(|code| u8::try_from(code).ok()), &lines[..]) {
            (Some(EXIT_USAGE | EXIT_UNSAFE), [.., message]) | (Some(EXIT_TOOL), [message]) => {
                message.to_string()
            }
            _ => format!("it {}", self.summary()),
        }
    }
}
