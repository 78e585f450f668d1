//! A line-based connection to a program on a local or remote host.

use std::io::{self, Read, Write};
use std::os::unix::process::CommandExt;
use std::process::{Child, ChildStdin, Command, ExitStatus, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use protocol_core::{locked, patient};

use super::{Agent, HostSpec};
use crate::child::{Capture, read_lines};
use crate::supervisor::end_group;

/// The timeout for the program to exit after its input is closed.
const EXIT_TIMEOUT: Duration = Duration::from_secs(20);
/// The time that the program gets to exit after it has closed a pipe, so that its status is known.
const STATUS_TIMEOUT: Duration = Duration::from_secs(1);
/// The interval at which a wait checks whether the program has exited.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The number of lines that are read ahead, and the length at which a line is split. They bound the memory.
const QUEUED_LINES: usize = 2;
const MAX_LINE_BYTES: u64 = 256 << 20;
/// The interval between the empty lines that are sent as keep-alives.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(5);
/// The program exits after this long without a line, because a host that loses power does not close its connections.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// A connection to a program that was started locally, or through `ssh` or a similar tool. Dropping it ends the
/// program.
pub struct Talk {
    /// The name of the host.
    name: String,
    child: Mutex<Child>,
    /// The program's standard input. Closing it asks the program to exit.
    input: Arc<Mutex<Option<ChildStdin>>>,
    lines: Mutex<Receiver<Vec<u8>>>,
    /// The standard error of the program and of the tool that reaches the host.
    errors: Capture,
}

impl Talk {
    /// Starts the program on a host.
    pub fn start(host: &HostSpec, program: &Agent) -> io::Result<Self> {
        let words: Vec<String> =
            host.reach.iter().cloned().chain(host.quote_args(&program.command)?).collect();
        let (first, rest) = words.split_first().ok_or_else(|| io::Error::other("no program"))?;
        let failed = |error: io::Error| io::Error::new(error.kind(), format!("{first}: {error}"));
        let mut command = Command::new(first);
        command.args(rest).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        // Use a separate process group, so that Ctrl-C reaches only the benchmark, which then shuts its children down.
        command.process_group(0);
        let mut child = command.spawn().map_err(failed)?;
        let piped = || io::Error::other("no pipe");
        let mut input = child.stdin.take().ok_or_else(piped)?;
        let lines = read_lines(child.stdout.take().ok_or_else(piped)?, MAX_LINE_BYTES, QUEUED_LINES)?;
        let errors = Capture::read(child.stderr.take().ok_or_else(piped)?)?;
        // If the program has already exited, the next exchange reports the reason.
        writeln!(input, "{}", program.question).ok();
        let input = Arc::new(Mutex::new(Some(input)));
        let still_here = input.clone();
        std::thread::spawn(move || {
            while locked(&still_here).as_mut().is_some_and(|input| writeln!(input).is_ok()) {
                std::thread::sleep(KEEP_ALIVE_INTERVAL);
            }
        });
        Ok(Talk {
            name: host.name.clone(),
            child: Mutex::new(child),
            input,
            lines: Mutex::new(lines),
            errors,
        })
    }

    /// Returns the name of the host.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Sends a line.
    pub fn say(&self, line: &str) -> io::Result<()> {
        let mut input = locked(&self.input);
        let said = input.as_mut().map(|input| writeln!(input, "{line}").and_then(|()| input.flush()));
        if matches!(said, Some(Ok(()))) { Ok(()) } else { Err(self.exit_error()) }
    }

    /// Receives the next line, waiting at most `patience`. Fails as soon as the program has exited.
    pub fn hear(&self, patience: Duration) -> io::Result<String> {
        let lines = locked(&self.lines);
        let start = Instant::now();
        loop {
            match lines.recv_timeout(POLL_INTERVAL.min(patience)) {
                Ok(line) => return Ok(to_text(&line)),
                Err(RecvTimeoutError::Disconnected) => return Err(self.exit_error()),
                // A descendant of the program keeps the pipe open, or the last line is still being read.
                Err(RecvTimeoutError::Timeout) if self.wait_for_exit(Duration::ZERO).is_some() => {
                    let last = lines.recv_timeout(patient(STATUS_TIMEOUT));
                    return last.map(|line| to_text(&line)).map_err(|_| self.exit_error());
                }
                Err(RecvTimeoutError::Timeout) if start.elapsed() >= patience => {
                    let name = &self.name;
                    let errors = self.errors.so_far();
                    return Err(io::Error::other(format!("{name}: no answer within {patience:?}; {errors}")));
                }
                Err(RecvTimeoutError::Timeout) => {}
            }
        }
    }

    fn exit_error(&self) -> io::Error {
        let status = self.wait_for_exit(patient(STATUS_TIMEOUT));
        let how = status.map_or("closed its connection".into(), |status| format!("ended ({status})"));
        io::Error::other(format!("{}: its program {how}; {}", self.name, self.errors.after_exit()))
    }

    fn wait_for_exit(&self, limit: Duration) -> Option<ExitStatus> {
        let mut child = locked(&self.child);
        let start = Instant::now();
        loop {
            let status = child.try_wait().ok()?;
            if status.is_some() || start.elapsed() >= limit {
                return status;
            }
            std::thread::sleep(Duration::from_millis(10));
        }
    }
}

impl Drop for Talk {
    fn drop(&mut self) {
        // Closing the input ends the agent and its children. The tool that reaches the host then exits too.
        drop(locked(&self.input).take());
        // A program that is still writing would block, and not notice that its input is closed.
        *locked(&self.lines) = sync_channel(0).1;
        if self.wait_for_exit(EXIT_TIMEOUT).is_none() {
            end_group(&mut locked(&self.child));
        }
    }
}

/// Returns the lines of this program's standard input, until the input is closed or stays silent for too long.
pub fn said_to_us() -> impl Iterator<Item = String> {
    lines_until_idle(io::stdin(), IDLE_TIMEOUT)
}

fn lines_until_idle(input: impl Read + Send + 'static, silence: Duration) -> impl Iterator<Item = String> {
    // Without a thread the input counts as closed, which the other side reports.
    let lines = read_lines(input, MAX_LINE_BYTES, QUEUED_LINES).ok();
    std::iter::from_fn(move || lines.as_ref()?.recv_timeout(silence).ok())
        .map(|line| to_text(&line))
        .filter(|line| !line.is_empty())
}

fn to_text(line: &[u8]) -> String {
    String::from_utf8_lossy(line).trim_end_matches(['\r', '\n']).into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::net::UnixStream;

    fn talk_to(script: &str) -> Talk {
        let agent = Agent { command: ["sh", "-c", script].map(String::from).into(), question: String::new() };
        Talk::start(&HostSpec::here(), &agent).unwrap()
    }

    #[test]
    fn an_exit_ends_the_wait_although_a_descendant_holds_the_pipes() {
        // The descendant ends when its input is closed.
        let script =
            "exec 3<&0; cat <&3 4>&1 >/dev/null & printf '\\033[1merror: lost\\n' >&2; seq 9 >&2; exit 3";
        assert_eq!(
            talk_to(script).hear(patient(Duration::from_secs(60))).unwrap_err().to_string(),
            "this machine: its program ended (exit status: 3); first error: error: lost; last lines: 5 | 6 | 7 | 8 | 9"
        );
    }

    #[test]
    fn input_ends_after_the_silence_timeout() {
        let (mut there, here) = UnixStream::pair().unwrap();
        let mut said = lines_until_idle(here, Duration::from_secs(2));
        writeln!(there, "do this\n\nand that").unwrap();
        assert_eq!((said.next().as_deref(), said.next().as_deref()), (Some("do this"), Some("and that")));
        // The iterator ends although the connection is still open.
        assert_eq!(said.next(), None);
        writeln!(there, "late").unwrap();
    }
}
