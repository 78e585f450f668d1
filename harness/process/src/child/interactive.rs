//! A child that keeps exchanging lines with its parent after the request.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::process::{Child, ChildStderr, Command, ExitStatus, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::{Duration, Instant};

use protocol_live::{Capture, ChildOutput, die_with_parent_in_foreground};
use serde::Serialize;

use super::VARIABLE;
use crate::output::write_stderr;

const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(2);

/// A running child, whose standard error is also shown to the user. It is killed on drop.
pub struct InteractiveChild {
    child: Child,
    lines: Receiver<String>,
    errors: Capture,
}

impl InteractiveChild {
    /// Starts a suite's program as a child, and sends it a request.
    pub fn start(mut command: Command, request: &impl Serialize) -> io::Result<InteractiveChild> {
        let request = serde_json::to_string(request)?;
        die_with_parent_in_foreground(&mut command);
        command.env(VARIABLE, "1").stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn()?;
        let (stdout, stderr) =
            child.stdout.take().zip(child.stderr.take()).ok_or(io::ErrorKind::BrokenPipe)?;
        let (sender, lines) = channel();
        std::thread::spawn(move || {
            BufReader::new(stdout).lines().map_while(Result::ok).try_for_each(|line| sender.send(line)).ok()
        });
        let mut started = InteractiveChild { child, lines, errors: Capture::read(ShownErrors(stderr))? };
        started.send(&request);
        Ok(started)
    }

    /// Sends a line. Write errors are ignored, because [`next_line`](Self::next_line) notices a child that has exited.
    pub fn send(&mut self, line: &str) {
        if let Some(stdin) = &mut self.child.stdin {
            writeln!(stdin, "{line}").ok();
        }
    }

    /// Waits at most `timeout` for the next line of standard output.
    pub fn next_line(&self, timeout: Duration) -> Result<String, RecvTimeoutError> {
        self.lines.recv_timeout(timeout)
    }

    /// Returns whether the child's standard input is still open.
    pub fn is_input_open(&self) -> bool {
        self.child.stdin.is_some()
    }

    /// Asks the child to end by closing its standard input. Returns whether that was still open.
    pub fn close_input(&mut self) -> bool {
        self.child.stdin.take().is_some()
    }

    /// Returns the standard error so far.
    pub fn errors(&self) -> ChildOutput {
        self.errors.so_far()
    }

    /// Gives the child `limit` to exit, kills it otherwise, and reads the rest of its standard error.
    pub fn end(&mut self, limit: Duration) -> Option<ExitStatus> {
        let deadline = Instant::now() + limit;
        while matches!(self.child.try_wait(), Ok(None)) && Instant::now() < deadline {
            std::thread::sleep(EXIT_POLL_INTERVAL);
        }
        self.child.kill().ok();
        let status = self.child.wait().ok();
        self.errors.after_exit();
        status
    }
}

impl Drop for InteractiveChild {
    fn drop(&mut self) {
        self.close_input();
        self.child.kill().ok();
        self.child.wait().ok();
    }
}

/// A child's standard error, which is shown to the user as it is read.
struct ShownErrors(ChildStderr);

impl Read for ShownErrors {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer).inspect(|&count| write_stderr(&buffer[..count]))
    }
}
