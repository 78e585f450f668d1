//! Writes to standard output and standard error, and remembers what could not be written.
//!
//! `println!` and `eprintln!` panic if a write fails, which would end a run and replace its exit code. Here a closed pipe
//! is ignored, and any other failure is recorded for [`final_code`](crate::exit::final_code).

use std::fmt::{Arguments, Display};
use std::io::{self, ErrorKind, Write};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use protocol_core::locked;
use protocol_core::notices::{self, Stream};

use consensus_bench_data::escape::printable;
use consensus_bench_data::files::{check_writable, is_stdout_reserved};

/// Whether some output was not written, or another error was reported that did not end the command.
static HAS_FAILED: AtomicBool = AtomicBool::new(false);
static UNWRITTEN: Mutex<Unwritten> = Mutex::new(Unwritten { text: None, is_diverted: false });

/// The text that standard output did not accept.
struct Unwritten {
    /// All text since the first failed write, or `None` if no write has failed.
    text: Option<Vec<u8>>,
    /// Whether that text goes to standard error.
    is_diverted: bool,
}

impl Unwritten {
    fn divert_if_asked(&mut self) {
        if let Some(text) = self.text.as_mut().filter(|_| self.is_diverted) {
            write_stderr(&std::mem::take(text));
        }
    }
}

/// Writes a line to standard output, or to standard error if standard output is used for a file. The line is dropped if
/// the reader has closed the pipe.
pub fn line(text: Arguments<'_>) {
    write_stdout(format!("{text}\n").as_bytes());
}

/// Writes bytes like [`line()`]. Nothing more is written after a failure, so that the output has no gap.
pub fn write_stdout(bytes: &[u8]) {
    if is_stdout_reserved() {
        return write_stderr(bytes);
    }
    let mut unwritten = locked(&UNWRITTEN);
    if unwritten.text.is_none() && check_stdout(Stream::Output.write_all(bytes)) {
        return;
    }
    unwritten.text.get_or_insert_default().extend(bytes);
    unwritten.divert_if_asked();
}

/// Flushes standard output after a write, and reports a failure of either. Returns `false` after such a failure.
pub fn check_stdout(written: io::Result<()>) -> bool {
    let error = failure_of(check_writable(Stream::Output).and(written).and_then(|()| Stream::Output.flush()));
    error.inspect(|error| report_error(format_args!("standard output: can't be written: {error}"))).is_none()
}

/// Writes bytes to standard error. They are dropped if the reader has closed the pipe.
pub fn write_stderr(bytes: &[u8]) {
    if !bytes.is_empty()
        && failure_of(check_writable(Stream::Errors).and_then(|()| Stream::Errors.write_all(bytes))).is_some()
    {
        HAS_FAILED.store(true, Relaxed);
    }
}

fn failure_of(written: io::Result<()>) -> Option<io::Error> {
    written.err().filter(|error| error.kind() != ErrorKind::BrokenPipe)
}

/// Prints an error after which the command continues, such as a file that was not written. The command can then no
/// longer exit with 0.
pub fn report_error(error: impl Display) {
    HAS_FAILED.store(true, Relaxed);
    write_stderr(format!("error: {}\n", printable(&error.to_string())).as_bytes());
}

/// Returns whether a stream could not be written, or [`report_error`] was called.
pub fn has_failed() -> bool {
    HAS_FAILED.load(Relaxed) || notices::is_any_lost()
}

/// Sends the text that standard output did not accept, and any such text that follows, to standard error.
pub(crate) fn divert_unwritten() {
    let mut unwritten = locked(&UNWRITTEN);
    unwritten.is_diverted = true;
    unwritten.divert_if_asked();
}
