//! Waits for a child of the harness itself, such as cargo, git or a copy of this program, and collects its answer.
//!
//! The answer on standard output is kept in full, and standard error is summarised. The child ends with this process.

use std::io::{self, Write};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use protocol_core::patient;
use protocol_live::{
    Capture, ChildOutput, die_with_parent_in_foreground, end_group, read_lines, shortened_in_tests,
};

/// The interval at which a wait checks its child while the child is silent.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The interval at which it checks a child that has closed its standard output, and so is probably exiting.
const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(1);
/// The time to wait for the rest of the answer after a successful exit. A descendant may keep the pipe open for longer.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);
const MAX_ANSWER_MIB: usize = 256;
/// Longer lines are passed on in pieces of this size.
const MAX_LINE_BYTES: u64 = 1 << 20;
const MAX_QUEUED_LINES: usize = 64;
/// The variables that tie git to one repository, whatever its folder. Git exports some of them to its hooks, and a child
/// that inherited them would check out other commits into the user's index. These are those of
/// `git rev-parse --local-env-vars` without the settings, which git also keeps when it enters a submodule.
const REPOSITORY_VARIABLES: [&str; 13] = [
    "GIT_ALTERNATE_OBJECT_DIRECTORIES",
    "GIT_COMMON_DIR",
    "GIT_CONFIG",
    "GIT_DIR",
    "GIT_GRAFT_FILE",
    "GIT_IMPLICIT_WORK_TREE",
    "GIT_INDEX_FILE",
    "GIT_NO_REPLACE_OBJECTS",
    "GIT_OBJECT_DIRECTORY",
    "GIT_PREFIX",
    "GIT_REPLACE_REF_BASE",
    "GIT_SHALLOW_FILE",
    "GIT_WORK_TREE",
];

/// The exit status and output of a finished child process.
#[derive(Debug)]
pub struct ChildExit {
    /// The exit status.
    pub status: ExitStatus,
    /// The standard output.
    pub stdout: Vec<u8>,
    /// The standard error output.
    pub stderr: ChildOutput,
}

impl ChildExit {
    /// Returns one line with the exit status, the first error and the last lines. It continues a sentence that begins
    /// with the command.
    pub fn summary(&self) -> String {
        format!("ended ({}); {}", self.status, self.stderr)
    }
}

/// Runs a command without input until it exits. Fails if it can't be started, or is killed after `limit`, which is
/// longer on a busy machine. The command also runs after an interrupt, because it may be needed to clean up.
pub fn output_of(command: &mut Command, limit: Duration) -> io::Result<ChildExit> {
    output_with_progress(command, &[], limit, &|_| {})
}

/// Works like [`output_of`], but sends `input`, and passes each line of standard output to `on_line` when it arrives.
pub fn output_with_progress(
    command: &mut Command,
    input: &[u8],
    limit: Duration,
    on_line: &dyn Fn(&[u8]),
) -> io::Result<ChildExit> {
    Running::start(command, input)?.wait(limit, &|| false, on_line)
}

/// A child whose pipes are served by threads, because a full pipe blocks its writer.
pub(super) struct Running {
    child: Child,
    lines: Receiver<Vec<u8>>,
    errors: Capture,
    drain_timeout: Duration,
}

impl Running {
    pub(super) fn start(command: &mut Command, input: &[u8]) -> io::Result<Running> {
        die_with_parent_in_foreground(command);
        // Every child loses them, because cargo and build scripts start git too.
        for name in REPOSITORY_VARIABLES {
            command.env_remove(name);
        }
        let stdin = if input.is_empty() { Stdio::null() } else { Stdio::piped() };
        let mut child = command.stdin(stdin).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
        if let Some(mut stdin) = child.stdin.take() {
            let input = input.to_vec();
            // Ignore write errors: a child that exits without reading its input reports the reason itself.
            std::thread::Builder::new().spawn(move || stdin.write_all(&input).ok())?;
        }
        let (stdout, stderr) =
            child.stdout.take().zip(child.stderr.take()).ok_or(io::ErrorKind::BrokenPipe)?;
        let lines = read_lines(stdout, MAX_LINE_BYTES, MAX_QUEUED_LINES)?;
        Ok(Running { child, lines, errors: Capture::read(stderr)?, drain_timeout: DRAIN_TIMEOUT })
    }

    /// Waits for the exit. Unless the child succeeds, all that is left of it is killed.
    pub(super) fn wait(
        mut self,
        limit: Duration,
        is_interrupted: &dyn Fn() -> bool,
        on_line: &dyn Fn(&[u8]),
    ) -> io::Result<ChildExit> {
        let ended = self.read_answer(shortened_in_tests(limit), is_interrupted, on_line);
        if ended.is_err() {
            end_group(&mut self.child);
        }
        let stderr = self.errors.after_exit();
        match ended {
            Ok((status, stdout)) => Ok(ChildExit { status, stdout, stderr }),
            Err(error) => Err(io::Error::new(error.kind(), format!("{error}; {stderr}"))),
        }
    }

    fn read_answer(
        &mut self,
        limit: Duration,
        is_interrupted: &dyn Fn() -> bool,
        on_line: &dyn Fn(&[u8]),
    ) -> io::Result<(ExitStatus, Vec<u8>)> {
        let has_passed =
            |since: Instant, limit| since.elapsed() >= limit && since.elapsed() >= patient(limit);
        let started = Instant::now();
        let mut exited = None;
        let mut answer = Vec::new();
        loop {
            let line = self.lines.recv_timeout(POLL_INTERVAL);
            let is_closed = line == Err(RecvTimeoutError::Disconnected);
            if let Ok(line) = line {
                if answer.len() + line.len() > MAX_ANSWER_MIB << 20 {
                    return Err(io::Error::other(format!("wrote more than {MAX_ANSWER_MIB} MiB")));
                }
                on_line(&line);
                answer.extend(line);
            }
            if exited.is_none()
                && let Some(status) = self.child.try_wait()?
            {
                // What is left of a failed child would otherwise hold the pipe open until the timeout.
                if !status.success() {
                    end_group(&mut self.child);
                }
                exited = Some((status, Instant::now()));
            }
            match exited {
                Some((status, at)) if is_closed || has_passed(at, self.drain_timeout) => {
                    return Ok((status, answer));
                }
                None if is_interrupted() => return Err(io::ErrorKind::Interrupted.into()),
                None if has_passed(started, limit) => {
                    let why = format!("did not end within {:?}", patient(limit));
                    return Err(io::Error::new(io::ErrorKind::TimedOut, why));
                }
                None if is_closed => std::thread::sleep(EXIT_POLL_INTERVAL),
                _ => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LONG: Duration = Duration::from_secs(600);

    fn run(script: &str, input: &[u8], limit: Duration) -> io::Result<ChildExit> {
        output_with_progress(Command::new("sh").args(["-c", script]), input, limit, &|_| {})
    }

    #[test]
    fn a_large_input_and_its_answer_are_complete() {
        let input = "line\n".repeat(30_000) + &"x".repeat(3 << 20);
        assert!(run("cat", input.as_bytes(), LONG).unwrap().stdout == input.as_bytes());
    }

    #[test]
    fn the_limit_holds_for_a_child_that_reads_no_input_or_closes_its_output() {
        for script in ["sleep 600", "exec >&- 2>&-; sleep 600"] {
            let error = run(script, &vec![0; 1 << 20], Duration::from_millis(20)).unwrap_err();
            assert_eq!(error.kind(), io::ErrorKind::TimedOut, "{script}");
        }
    }

    #[test]
    fn a_descendant_that_holds_the_pipes_does_not_hide_the_exit() {
        let ended = run("sleep 6000 & echo error: lost >&2; exit 3", &[], LONG).unwrap();
        assert_eq!(ended.summary(), "ended (exit status: 3); it printed: error: lost");
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn the_descendants_of_a_failed_child_are_not_waited_for() {
        let script = "(sleep 60; echo late) & echo answer; exit 3";
        let running = Running::start(Command::new("sh").args(["-c", script]), &[]).unwrap();
        let ended = Running { drain_timeout: LONG, ..running }.wait(LONG, &|| false, &|_| {}).unwrap();
        assert_eq!((ended.status.code(), &ended.stdout[..]), (Some(3), &b"answer\n"[..]));
    }

    #[test]
    fn an_endless_answer_is_an_error() {
        let error = run("exec cat /dev/zero", &[], LONG).unwrap_err();
        assert_eq!(error.to_string(), "wrote more than 256 MiB; it printed nothing");
    }
}
