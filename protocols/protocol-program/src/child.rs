//! The child process: its pipes, the tail of its standard error, and the thread that kills it when it hangs.
//!
//! A failed child is an error and not a finding, because the harness cannot distinguish the adapter's bugs from the library's.

use std::io::{BufReader, BufWriter, Read, Write};
use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;
use std::process::{self, ChildStderr, ChildStdin, ChildStdout, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::Duration;

use bytes::Bytes;
use nix::time::clock_getcpuclockid;
use nix::unistd::Pid;
use protocol_core::{locked, patient};
use protocol_live::{die_with_parent, end_group};

use crate::frame::{self, NoFrame, input};
use crate::message::MessageType;

/// A child counts as hung if one answer takes this long on an idle machine.
const HANG_TIMEOUT: Duration = Duration::from_secs(8);
const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// A child that has closed its standard output gets this many milliseconds to exit, so that its status is known.
const EXIT_TIMEOUT_MS: u32 = 2_000;
const SIGKILL: i32 = 9;
const PIPE_BYTES: usize = 64 << 10;
/// The number of bytes kept from standard error, and the number of characters that an error shows.
const STDERR_TAIL_BYTES: usize = 16 << 10;
const MAX_QUOTED_CHARS: usize = 400;

/// The command line and working folder of a program.
#[derive(Clone, Debug)]
pub struct Invocation {
    /// A path, or a name on `PATH`.
    pub program: PathBuf,
    /// The arguments, which no shell interprets.
    pub arguments: Vec<String>,
    /// The working folder.
    pub folder: PathBuf,
}

impl Invocation {
    /// Returns the command that starts the program.
    pub fn command(&self) -> Command {
        let mut command = Command::new(&self.program);
        // Otherwise Python's last output would remain in its buffer when it aborts.
        command.args(&self.arguments).current_dir(&self.folder).env("PYTHONUNBUFFERED", "1");
        command
    }
}

/// The state that is shared with the thread that watches the child.
#[derive(Default)]
struct WatchState {
    /// A counter that is odd while an answer is awaited.
    exchanges: AtomicU64,
    hung: AtomicBool,
    /// Whether the child has closed its standard output, and so is probably exiting.
    closed: AtomicBool,
}

/// A running program that has answered HELLO. Dropping it kills the program and its descendants.
pub(crate) struct Child {
    pub(crate) types: Vec<MessageType>,
    input: ChildStdin,
    output: ChildOutput,
}

/// All parts of a child except its standard input, so that one thread can read while another writes.
struct ChildOutput {
    pid: u32,
    frames: BufReader<ChildStdout>,
    watch: Arc<WatchState>,
    /// The watcher thread. Dropping the sender makes it kill the child. The thread returns the exit status if the child
    /// exited by itself.
    watcher: Option<(Sender<()>, JoinHandle<Option<ExitStatus>>)>,
    errors: Arc<Mutex<Vec<u8>>>,
    /// A channel that disconnects when standard error has been read to its end.
    errors_read: Receiver<()>,
}

impl Child {
    /// Starts the program and exchanges HELLO. All errors of a child continue a sentence that begins with "the
    /// program".
    pub(crate) fn start(invocation: &Invocation) -> Result<Child, String> {
        let not_started = |error| format!("`{}` can't be started: {error}", invocation.program.display());
        let mut command = invocation.command();
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        die_with_parent(&mut command);
        let watch = Arc::new(WatchState::default());
        let ((started, pipes), (stop, stopped), watched) = (channel(), channel(), watch.clone());
        // Linux kills the child when the thread that started it ends, so the watcher starts it.
        let watcher = std::thread::Builder::new().name("program".into()).spawn(move || {
            let mut process = command.spawn().map_err(|error| started.send(Err(error))).ok()?;
            let pipes = (process.stdin.take()?, process.stdout.take()?, process.stderr.take()?);
            started.send(Ok((process.id(), pipes))).ok();
            supervise(&mut process, &watched, &stopped)
        });
        let watcher = Some((stop, watcher.map_err(not_started)?));
        let pipes = pipes.recv().map_err(std::io::Error::other).flatten();
        let (pid, (input, frames, stderr)) = pipes.map_err(not_started)?;
        let (errors, (reading, errors_read)) = (Arc::<Mutex<Vec<u8>>>::default(), channel());
        let kept = errors.clone();
        let reader = std::thread::Builder::new().name("program-errors".into());
        reader.spawn(move || read_stderr_tail(stderr, &kept, reading)).map_err(not_started)?;
        let frames = BufReader::with_capacity(PIPE_BYTES, frames);
        let output = ChildOutput { pid, frames, watch, watcher, errors, errors_read };
        let mut child = Child { types: Vec::new(), input, output };
        let mut hello = Vec::new();
        frame::build(&mut hello, |items| frame::put(items, input::HELLO, 0, 0, &[]))?;
        let answer = child.exchange(&hello)?;
        child.types = MessageType::parse_all(answer).map_err(|why| child.kill(why))?;
        Ok(child)
    }

    /// Sends a frame and returns the items of the answer. After an error the child is gone.
    pub(crate) fn exchange(&mut self, frame: &[u8]) -> Result<Bytes, String> {
        let input = &mut self.input;
        // A write fails only if the child is gone, which the read then reports.
        self.output.read_answer_after(|| drop(input.write_all(frame)))
    }

    /// Sends frames without waiting for answers, and passes each answer to `check` with its position.
    pub(crate) fn stream(
        &mut self,
        frames: impl ExactSizeIterator<Item = std::io::Result<impl AsRef<[u8]>>> + Send,
        check: impl Fn(usize, &[u8]) -> Result<(), String>,
    ) -> Result<(), String> {
        let (Child { input, output, .. }, count) = (self, frames.len());
        std::thread::scope(|scope| {
            scope.spawn(move || {
                let mut input = BufWriter::with_capacity(PIPE_BYTES, input);
                frames
                    .into_iter()
                    .try_for_each(|frame| input.write_all(frame?.as_ref()))
                    .and_then(|()| input.flush())
                    .ok();
            });
            (0..count).try_for_each(|index| {
                let answer = output.read_answer_after(|| {})?;
                check(index, &answer).map_err(|why| output.kill(Some(why)))
            })
        })
    }

    /// Returns the CPU time that all of the child's threads have used so far.
    pub(crate) fn cpu_ns(&self) -> Option<u64> {
        let clock = clock_getcpuclockid(Pid::from_raw(self.output.pid as i32)).ok()?;
        u64::try_from(Duration::from(clock.now().ok()?).as_nanos()).ok()
    }

    /// Kills the child, and returns the reason together with the child's last output.
    pub(crate) fn kill(&mut self, why: String) -> String {
        self.output.kill(Some(why))
    }
}

impl ChildOutput {
    fn read_answer_after(&mut self, ask: impl FnOnce()) -> Result<Bytes, String> {
        self.watch.exchanges.fetch_add(1, Relaxed);
        ask();
        let answer = frame::read(&mut self.frames);
        self.watch.exchanges.fetch_add(1, Relaxed);
        answer.map_err(|error| match error {
            NoFrame::Invalid(why) => self.kill(Some(why)),
            NoFrame::Closed => {
                self.watch.closed.store(true, Relaxed);
                self.kill(None)
            }
        })
    }

    /// Kills the child and builds the error message. `why` is `None` if the child closed its standard output.
    fn kill(&mut self, why: Option<String>) -> String {
        let status = self.terminate();
        let why = why.unwrap_or_else(|| match status {
            Some(status) if status.signal() == Some(SIGKILL) => {
                format!("was killed ({status}), as the kernel does when memory runs out")
            }
            Some(status) => format!("ended ({status})"),
            None if self.watch.hung.load(Relaxed) => format!(
                "did not answer a frame within {:?}: it hangs, or does not flush its standard output",
                patient(HANG_TIMEOUT)
            ),
            None => "closed its standard output".into(),
        });
        self.errors_read.recv_timeout(5 * CHECK_INTERVAL).ok();
        let printed = String::from_utf8_lossy(&locked(&self.errors)).into_owned();
        let cause = find_cause(&printed).map(|cause| format!(": {cause}")).unwrap_or_default();
        match last_output(&printed) {
            Some(output) => format!("{why}{cause}; its last output: {output}"),
            None => format!("{why}; it printed nothing to standard error"),
        }
    }

    fn terminate(&mut self) -> Option<ExitStatus> {
        let (stop, watcher) = self.watcher.take()?;
        drop(stop);
        watcher.join().ok()?
    }
}

impl Drop for ChildOutput {
    fn drop(&mut self) {
        self.terminate();
    }
}

/// Kills the process and its helpers when the process exits or hangs, or when `stop` disconnects. Until then a helper
/// may hold the pipes open. Returns the exit status if the process exited by itself.
fn supervise(process: &mut process::Child, watch: &WatchState, stop: &Receiver<()>) -> Option<ExitStatus> {
    let runs = |process: &mut process::Child| matches!(process.try_wait(), Ok(None));
    // The time is counted in checks, so that a suspended machine is not mistaken for a hang.
    let (mut seen, mut waited) = (0, Duration::ZERO);
    // The machine's load is read only after `HANG_TIMEOUT`, because a child that is starting would count as load.
    let is_hung = |waited| waited >= HANG_TIMEOUT && waited >= patient(HANG_TIMEOUT);
    while !is_hung(waited)
        && runs(process)
        && stop.recv_timeout(CHECK_INTERVAL) == Err(RecvTimeoutError::Timeout)
    {
        let exchanges = watch.exchanges.load(Relaxed);
        waited =
            if exchanges == seen && exchanges % 2 == 1 { waited + CHECK_INTERVAL } else { Duration::ZERO };
        seen = exchanges;
    }
    watch.hung.store(is_hung(waited), Relaxed);
    for _ in (0..EXIT_TIMEOUT_MS).take_while(|_| watch.closed.load(Relaxed) && runs(process)) {
        std::thread::sleep(Duration::from_millis(1));
    }
    let ended = process.try_wait().ok().flatten();
    end_group(process);
    // A process that was exiting keeps its own status.
    ended.or_else(|| process.wait().ok().filter(|status| status.signal() != Some(SIGKILL)))
}

/// Reads standard error to its end, and keeps the last bytes.
fn read_stderr_tail(mut errors: ChildStderr, kept: &Mutex<Vec<u8>>, _reading: Sender<()>) {
    let mut buffer = [0; 4096];
    while let Ok(count @ 1..) = errors.read(&mut buffer) {
        let mut kept = locked(kept);
        kept.extend_from_slice(&buffer[..count]);
        let excess = kept.len().saturating_sub(STDERR_TAIL_BYTES);
        kept.drain(..excess);
    }
}

/// Finds the message of a panic, an exception or a failed assertion. Most languages print it before a long stack trace.
fn find_cause(printed: &str) -> Option<String> {
    let is_cause = |line: &&str| {
        let first = line.split([' ', ':']).next().unwrap_or_default();
        ["panic: ", "fatal error: ", "Exception in thread "].iter().any(|start| line.starts_with(start))
            || first.ends_with("Error")
            || first.ends_with("Exception")
            || line.contains(": Assertion ")
    };
    let cause = String::from_iter(printed.lines().rev().find(is_cause)?.chars().take(MAX_QUOTED_CHARS));
    last_output(&cause.replace(';', ","))
}

/// Returns the end of a program's output, on one line.
fn last_output(printed: &str) -> Option<String> {
    let words = Vec::from_iter(printed.split_whitespace()).join(" ");
    let skipped = words.chars().count().saturating_sub(MAX_QUOTED_CHARS);
    let shown = words.chars().skip(skipped).map(|letter| if letter.is_control() { '?' } else { letter });
    let start = (skipped > 0).then_some('…');
    Some(String::from_iter(start.into_iter().chain(shown))).filter(|line| !line.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_output_is_one_short_line_with_the_cause() {
        assert_eq!(last_output(" \n"), None);
        assert_eq!(last_output("one\n  two\x1b[2J\n").unwrap(), "one two?[2J");
        for cause in ["panic: lost", "KeyError: 'x'", "Error: lost", "a: a.c:1: f: Assertion `x' failed."] {
            assert_eq!(find_cause(&format!("log\n{cause}\n\n    at f (Error.js:1)\n")).unwrap(), cause);
        }
        let long = last_output(&("é".repeat(5_000) + " end")).unwrap();
        assert!(
            long.starts_with('…') && long.ends_with(" end") && long.chars().count() == MAX_QUOTED_CHARS + 1
        );
    }
}
