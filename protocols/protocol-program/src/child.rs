//! The child process: its pipes, the summary of its standard error, and the thread that kills it when it hangs.
//!
//! A failed child is an error and not a finding, because the harness cannot distinguish the adapter's bugs from the library's.

use std::io::{BufReader, BufWriter, Write};
use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;
use std::process::{self, ChildStdin, ChildStdout, Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::Duration;

use bytes::Bytes;
use protocol_core::patient;
use protocol_live::{Capture, ChildOutput, die_with_parent, end_group, shortened_in_tests};

use crate::frame::{self, NoFrame, input};
use crate::message::MessageType;

/// A child counts as hung if one answer takes this long on an idle machine.
const HANG_TIMEOUT: Duration = Duration::from_secs(8);
const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// A child that has closed its standard output gets this many milliseconds to exit, so that its status is known.
const EXIT_TIMEOUT_MS: u32 = 2_000;
const SIGKILL: i32 = 9;
const PIPE_BYTES: usize = 64 << 10;

/// The environment variable with a folder that must stay first on Python's path, even if a command sets that path itself.
pub const PYTHON_HOOK_VARIABLE: &str = "CONSENSUS_BENCH_PYTHON_HOOK";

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
        let hook = std::env::var(PYTHON_HOOK_VARIABLE).map(|folder| folder + ":").unwrap_or_default();
        let arguments =
            self.arguments.iter().map(|word| word.replace("PYTHONPATH=", &format!("PYTHONPATH={hook}")));

        let mut command = Command::new(&self.program);
        // Otherwise Python's last output would remain in its buffer when it aborts.
        command.args(arguments).current_dir(&self.folder).env("PYTHONUNBUFFERED", "1");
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
    output: Answers,
}

/// All parts of a child except its standard input, so that one thread can read while another writes.
struct Answers {
    pid: u32,
    frames: BufReader<ChildStdout>,
    watch: Arc<WatchState>,
    /// The watcher thread. Dropping the sender makes it kill the child. The thread returns the exit status if the child
    /// exited by itself.
    watcher: Option<(Sender<()>, JoinHandle<Option<ExitStatus>>)>,
    errors: Capture,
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
        let (started, pipes) = channel();
        let (stop, stopped) = channel();
        let watched = watch.clone();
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
        let errors = Capture::read(stderr).map_err(not_started)?;
        let frames = BufReader::with_capacity(PIPE_BYTES, frames);
        let output = Answers { pid, frames, watch, watcher, errors };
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
        let Child { input, output, .. } = self;
        let count = frames.len();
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

    /// Returns the id of the child's process.
    pub(crate) fn id(&self) -> u32 {
        self.output.pid
    }

    /// Kills the child, and returns the reason together with the child's last output.
    pub(crate) fn kill(&mut self, why: String) -> String {
        self.output.kill(Some(why))
    }
}

impl Answers {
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
                patient(shortened_in_tests(HANG_TIMEOUT))
            ),
            None => "closed its standard output".into(),
        });
        explain(&why, &self.errors.after_exit())
    }

    fn terminate(&mut self) -> Option<ExitStatus> {
        let (stop, watcher) = self.watcher.take()?;
        drop(stop);
        watcher.join().ok()?
    }
}

impl Drop for Answers {
    fn drop(&mut self) {
        self.terminate();
    }
}

/// Kills the process and its helpers when the process exits or hangs, or when `stop` disconnects. Until then a helper
/// may hold the pipes open. Returns the exit status if the process exited by itself.
fn supervise(process: &mut process::Child, watch: &WatchState, stop: &Receiver<()>) -> Option<ExitStatus> {
    let runs = |process: &mut process::Child| matches!(process.try_wait(), Ok(None));
    // The time is counted in checks, so that a suspended machine is not mistaken for a hang.
    let mut seen = 0;
    let mut waited = Duration::ZERO;
    // The machine's load is read only after `HANG_TIMEOUT`, because a child that is starting would count as load.
    let limit = shortened_in_tests(HANG_TIMEOUT);
    let is_hung = |waited| waited >= limit && waited >= patient(limit);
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

/// Adds a child's output to the reason for its end. The message of a crash comes before the first semicolon, because
/// `explore` compares that clause to tell whether two runs failed alike.
fn explain(why: &str, output: &ChildOutput) -> String {
    let summary = output.to_string();
    let Some(cause) = output.first_crash().or_else(|| output.first_error()) else {
        return format!("{why}; {summary}");
    };
    let rest = summary.strip_prefix(&format!("first error: {cause}; ")).unwrap_or(&summary);
    format!("{why}: {}; {rest}", cause.replace(';', ","))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_clause_names_the_crash_and_no_harmless_error() {
        let explained = |printed: &str| {
            let mut output = ChildOutput::default();
            output.push(printed.as_bytes());
            explain("ended", &output)
        };
        assert_eq!(explained("bye\n"), "ended; it printed: bye");
        for cause in ["panic: lost", "KeyError: 'x'", "Error: lost", "a: a.c:1: f: Assertion `x' failed."] {
            let dump = "goroutine 1 [running]:\n".repeat(9_000);
            let shown = explained(&format!("log\n{cause}\n{dump}"));
            assert!(shown.starts_with(&format!("ended: {cause}; ")), "{shown}");
        }
        let shown = explained("ERROR no peer yet\npanic: a; b\n");
        assert!(
            shown.starts_with("ended: panic: a, b; first error: ERROR no peer yet; last lines: "),
            "{shown}"
        );
    }
}
