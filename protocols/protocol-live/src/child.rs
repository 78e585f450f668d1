//! Runs a supervised child process with a time limit, and captures the output of any child.
//!
//! Output goes through a pipe into a [`ChildOutput`], so a child that floods it fills neither memory nor a disk.

use std::fmt;
use std::io::{self, BufRead, BufReader, Read, Seek};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc::{Receiver, sync_channel};
use std::sync::{Arc, Condvar, Mutex};
use std::time::{Duration, Instant};

use protocol_core::{locked, patient};
use protocol_data_plane::child_output::ChildOutput;

use crate::supervisor::{die_with_parent, end_group, remember_descendants};

/// The interval at which a wait checks its child, and at which a child's output is read while there is little of it.
const POLL_INTERVAL: Duration = Duration::from_millis(2);
/// The interval at which a wait looks for descendants that have lost their mark.
const DESCENDANTS_INTERVAL: Duration = Duration::from_millis(200);
/// The time to wait for the rest of the output after an exit. A descendant may keep the pipe open for longer.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(500);
const READ_BYTES: usize = 16 << 10;

/// Runs a command until it exits, `limit` has passed or `is_interrupted` returns `true`, and then kills whatever is
/// left of it. Fails if the command can't be started.
pub fn run_to_end(
    command: Command,
    limit: Duration,
    is_interrupted: &dyn Fn() -> bool,
) -> io::Result<Finished> {
    let mut child = Supervised::start(command)?;
    let ending = child.wait(limit, is_interrupted)?;
    Ok(Finished { ending, output: child.end() })
}

/// Runs a command without a time limit, and returns its status and all its output. Processes that it leaves running
/// are killed. Prefer [`run_to_end`], which bounds time and memory.
pub fn output_of(mut command: Command) -> io::Result<(ExitStatus, String)> {
    let mut file = tempfile::tempfile()?;
    let mut printed = Vec::new();
    die_with_parent(&mut command);
    let mut child =
        command.stdin(Stdio::null()).stdout(file.try_clone()?).stderr(file.try_clone()?).spawn()?;
    let status = child.wait();
    end_group(&mut child);
    file.rewind()?;
    file.read_to_end(&mut printed)?;
    Ok((status?, String::from_utf8_lossy(&printed).into()))
}

/// The result of a command. It is displayed as one line that continues a sentence which begins with the command.
#[derive(Clone, Debug)]
pub struct Finished {
    /// The reason why the wait ended.
    pub ending: Ending,
    /// The standard output and standard error.
    pub output: ChildOutput,
}

impl fmt::Display for Finished {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.ending {
            Ending::Exited(status) => write!(f, "ended ({status}); {}", self.output),
            Ending::TimedOut(limit) => write!(f, "did not end within {limit:?}; {}", self.output),
            Ending::Interrupted => f.write_str("was interrupted"),
        }
    }
}

/// The reason why a wait for a child ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    /// The child exited.
    Exited(ExitStatus),
    /// The child still ran after this time.
    TimedOut(Duration),
    /// The caller was interrupted.
    Interrupted,
}

impl Ending {
    /// Returns whether the child exited with the code 0.
    pub fn is_success(self) -> bool {
        matches!(self, Ending::Exited(status) if status.success())
    }
}

/// A child without input whose output is captured. Dropping it kills the child and its descendants.
pub struct Supervised {
    child: Child,
    capture: Capture,
}

impl Supervised {
    /// Starts a command. On Linux its process also ends with the calling thread.
    pub fn start(mut command: Command) -> io::Result<Supervised> {
        let capture = Capture::redirect(&mut command)?;
        Supervised::start_captured(command, capture)
    }

    /// Starts a command whose output already leads to `capture`.
    pub fn start_captured(mut command: Command, capture: Capture) -> io::Result<Supervised> {
        die_with_parent(&mut command);
        Ok(Supervised { child: command.stdin(Stdio::null()).spawn()?, capture })
    }

    /// Waits until the child exits, `limit` has passed or `is_interrupted` returns `true`. Kills nothing.
    pub fn wait(&mut self, limit: Duration, is_interrupted: &dyn Fn() -> bool) -> io::Result<Ending> {
        let start = Instant::now();
        let mut looked = Instant::now();
        loop {
            if looked.elapsed() >= DESCENDANTS_INTERVAL {
                remember_descendants(self.child.id());
                looked = Instant::now();
            }
            match self.child.try_wait()? {
                Some(status) => return Ok(Ending::Exited(status)),
                None if is_interrupted() => {
                    remember_descendants(self.child.id());
                    return Ok(Ending::Interrupted);
                }
                None if start.elapsed() >= limit => return Ok(Ending::TimedOut(limit)),
                None => std::thread::sleep(POLL_INTERVAL),
            }
        }
    }

    /// Kills the child and its descendants, and returns their output.
    pub fn end(self) -> ChildOutput {
        let capture = self.capture.clone();
        drop(self);
        capture.after_exit()
    }
}

impl Drop for Supervised {
    fn drop(&mut self) {
        end_group(&mut self.child);
    }
}

/// A handle to a thread that reads a child's output until the pipe closes.
#[derive(Clone, Default)]
pub struct Capture(Arc<(Mutex<Captured>, Condvar)>);

#[derive(Default)]
struct Captured {
    output: ChildOutput,
    is_complete: bool,
}

impl Capture {
    /// Captures the standard output and standard error of a command. The command holds the pipe open until it is
    /// dropped.
    pub fn redirect(command: &mut Command) -> io::Result<Capture> {
        let (reader, writer) = io::pipe()?;
        command.stdout(writer.try_clone()?).stderr(writer);
        Capture::read(reader)
    }

    /// Captures one pipe, such as the standard error of a child whose standard output carries answers.
    pub fn read(mut pipe: impl Read + Send + 'static) -> io::Result<Capture> {
        let capture = Capture::default();
        let shared = capture.0.clone();
        std::thread::Builder::new().name("child-output".into()).spawn(move || {
            let (captured, completed) = &*shared;
            let mut buffer = vec![0; READ_BYTES];
            loop {
                match pipe.read(&mut buffer) {
                    Ok(count @ 1..) => {
                        locked(captured).output.push(&buffer[..count]);
                        // Otherwise every line that a server logs would wake this thread.
                        if count < READ_BYTES / 4 {
                            std::thread::sleep(POLL_INTERVAL);
                        }
                    }
                    Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                    _ => break,
                }
            }
            locked(captured).is_complete = true;
            completed.notify_all();
        })?;
        Ok(capture)
    }

    /// Returns the output that has been read until now.
    pub fn so_far(&self) -> ChildOutput {
        locked(&self.0.0).output.clone()
    }

    /// Returns the output of a child that has exited, after a short wait for the pipe to close.
    pub fn after_exit(&self) -> ChildOutput {
        let (captured, completed) = &*self.0;
        drop(
            completed
                .wait_timeout_while(locked(captured), patient(DRAIN_TIMEOUT), |so_far| !so_far.is_complete),
        );
        self.so_far()
    }
}

/// Reads a pipe on a thread, and returns its lines with their line breaks. To bound the memory, a line is split after
/// `max_bytes`, and at most `max_queued` lines are read ahead.
pub fn read_lines(
    pipe: impl Read + Send + 'static,
    max_bytes: u64,
    max_queued: usize,
) -> io::Result<Receiver<Vec<u8>>> {
    let (sender, lines) = sync_channel(max_queued);
    std::thread::Builder::new().name("lines".into()).spawn(move || {
        let mut pipe = BufReader::new(pipe);
        let mut line = Vec::new();
        while let Ok(1..) = pipe.by_ref().take(max_bytes).read_until(b'\n', &mut line) {
            if sender.send(std::mem::take(&mut line)).is_err() {
                return;
            }
        }
    })?;
    Ok(lines)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(script: &str, limit: Duration, is_interrupted: bool) -> Finished {
        let mut command = Command::new("sh");
        command.args(["-c", script]);
        run_to_end(command, limit, &|| is_interrupted).unwrap()
    }

    #[test]
    fn a_wait_ends_with_the_child_the_limit_or_an_interrupt() {
        let exited = run("seq 99999; echo error: lost >&2; seq 99999; exit 3", Duration::MAX, false);
        assert_eq!(
            exited.to_string(),
            "ended (exit status: 3); first error: error: lost; last lines: 99995 | 99996 | 99997 | 99998 | 99999"
        );
        let limit = Duration::from_millis(50);
        assert_eq!(run("yes", limit, false).ending, Ending::TimedOut(limit));
        assert_eq!(run("sleep 600", Duration::MAX, true).ending, Ending::Interrupted);
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn a_command_that_leaves_a_daemon_behind_ends_with_it() {
        let mut command = Command::new("sh");
        command.args(["-c", "sleep 600 & echo $!"]);
        let (status, printed) = output_of(command).unwrap();
        assert!(status.success());
        let stat = format!("/proc/{}/stat", printed.trim().parse::<u32>().unwrap());
        let deadline = Instant::now() + patient(Duration::from_secs(20));
        while std::fs::read_to_string(&stat).is_ok_and(|stat| !stat.contains(") Z ")) {
            assert!(Instant::now() < deadline, "the daemon still runs");
            std::thread::sleep(POLL_INTERVAL);
        }
    }
}
