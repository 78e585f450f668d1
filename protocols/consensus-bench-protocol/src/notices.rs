//! The streams of the harness itself. While a library's own output is diverted, they still lead to the user.

use std::fmt::Arguments;
use std::fs::File;
use std::io::{self, ErrorKind, IsTerminal, Write};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, RawFd};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{LazyLock, OnceLock};

static IS_ANY_LOST: AtomicBool = AtomicBool::new(false);
/// The copies of standard output and standard error that [`keep_streams`] has made.
static KEPT: OnceLock<[File; 2]> = OnceLock::new();

/// A stream that leads to the user.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stream {
    /// Standard output.
    Output,
    /// Standard error.
    Errors,
}

impl Stream {
    /// Returns whether the stream is a terminal.
    pub fn is_terminal(self) -> bool {
        self.as_fd().is_terminal()
    }
}

impl AsFd for Stream {
    fn as_fd(&self) -> BorrowedFd<'_> {
        static STANDARD: LazyLock<(io::Stdout, io::Stderr)> = LazyLock::new(|| (io::stdout(), io::stderr()));
        match (KEPT.get(), self) {
            (Some(kept), _) => kept[*self as usize].as_fd(),
            (None, Stream::Output) => STANDARD.0.as_fd(),
            (None, Stream::Errors) => STANDARD.1.as_fd(),
        }
    }
}

impl AsRawFd for Stream {
    fn as_raw_fd(&self) -> RawFd {
        self.as_fd().as_raw_fd()
    }
}

impl Write for Stream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match (KEPT.get(), *self) {
            (Some(kept), stream) => (&kept[stream as usize]).write(bytes),
            (None, Stream::Output) => io::stdout().write(bytes),
            (None, Stream::Errors) => io::stderr().write(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        if KEPT.get().is_none() && *self == Stream::Output { io::stdout().flush() } else { Ok(()) }
    }
}

/// Ties each [`Stream`] to its present destination, so that the process's standard streams can be redirected.
pub fn keep_streams() -> io::Result<()> {
    let copy = |stream: Stream| stream.as_fd().try_clone_to_owned().map(File::from);
    KEPT.set([copy(Stream::Output)?, copy(Stream::Errors)?]).ok();
    Ok(())
}

/// Prints a line to standard error. Unlike `eprintln!`, it does not panic if the write fails, which would end a run.
pub fn print(line: Arguments<'_>) {
    let written = Stream::Errors.write_all(format!("{line}\n").as_bytes());
    IS_ANY_LOST.fetch_or(written.is_err_and(|error| error.kind() != ErrorKind::BrokenPipe), Relaxed);
}

/// Returns whether a notice could not be written.
pub fn is_any_lost() -> bool {
    IS_ANY_LOST.load(Relaxed)
}
