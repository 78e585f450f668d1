//! A line-based connection to a program on a local or remote host.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::process::CommandExt;
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use protocol_core::locked;

use super::{Agent, HostSpec};

/// The timeout for the program to exit after its input is closed.
const EXIT_TIMEOUT: Duration = Duration::from_secs(20);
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
    lines: Mutex<Receiver<String>>,
    /// The standard error of the program and of the tool that reaches the host.
    errors: Mutex<Receiver<String>>,
}

impl Talk {
    /// Starts the program on a host.
    pub fn start(host: &HostSpec, program: &Agent) -> io::Result<Self> {
        let words: Vec<String> =
            host.reach.iter().cloned().chain(host.quote_args(&program.command)).collect();
        let (first, rest) = words.split_first().ok_or_else(|| io::Error::other("no program"))?;
        let failed = |error: io::Error| io::Error::new(error.kind(), format!("{first}: {error}"));
        let mut command = Command::new(first);
        command.args(rest).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        // Use a separate process group, so that Ctrl-C reaches only the benchmark, which then shuts its children down.
        command.process_group(0);
        let mut child = command.spawn().map_err(failed)?;
        let piped = || io::Error::other("no pipe");
        let mut input = child.stdin.take().ok_or_else(piped)?;
        let lines = spawn_line_reader(child.stdout.take().ok_or_else(piped)?);
        let errors = spawn_line_reader(child.stderr.take().ok_or_else(piped)?);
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
            errors: Mutex::new(errors),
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

    /// Receives the next line, waiting at most `patience`.
    pub fn hear(&self, patience: Duration) -> io::Result<String> {
        let heard = locked(&self.lines).recv_timeout(patience);
        heard.map_err(|error| match error {
            RecvTimeoutError::Timeout => {
                io::Error::other(format!("{}: no answer within {patience:?}", self.name))
            }
            RecvTimeoutError::Disconnected => self.exit_error(),
        })
    }

    fn exit_error(&self) -> io::Error {
        let errors = locked(&self.errors);
        // The last error line may arrive shortly after the program has exited.
        let first = errors.recv_timeout(Duration::from_secs(1)).ok();
        let mut all: Vec<String> = first.into_iter().chain(errors.try_iter()).collect();
        // The last line that kubectl prints is the least informative.
        if all.len() > 1 {
            all.retain(|line| !line.starts_with("command terminated with exit code"));
        }
        let last = all.pop().unwrap_or_else(|| "it does not answer".into());
        io::Error::other(format!("{}: {last}", self.name))
    }
}

impl Drop for Talk {
    fn drop(&mut self) {
        // Closing the input ends the agent and its children. The tool that reaches the host then exits too.
        drop(locked(&self.input).take());
        let (mut child, deadline) = (locked(&self.child), Instant::now() + EXIT_TIMEOUT);
        while child.try_wait().is_ok_and(|ended| ended.is_none()) && Instant::now() < deadline {
            std::thread::sleep(Duration::from_millis(10));
        }
        child.kill().ok();
        child.wait().ok();
    }
}

/// Returns the lines of this program's standard input, until the input is closed or stays silent for too long.
pub fn said_to_us() -> impl Iterator<Item = String> {
    lines_until_idle(io::stdin(), IDLE_TIMEOUT)
}

fn lines_until_idle(input: impl Read + Send + 'static, silence: Duration) -> impl Iterator<Item = String> {
    let lines = spawn_line_reader(input);
    std::iter::from_fn(move || {
        loop {
            match lines.recv_timeout(silence) {
                Ok(line) if line.is_empty() => {}
                said => return said.ok(),
            }
        }
    })
}

fn spawn_line_reader(output: impl Read + Send + 'static) -> Receiver<String> {
    let (sender, lines) = channel();
    std::thread::spawn(move || {
        BufReader::new(output).lines().map_while(Result::ok).try_for_each(|line| sender.send(line)).ok()
    });
    lines
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::net::UnixStream;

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
