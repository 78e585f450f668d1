//! Prints notices to standard error. Unlike `eprintln!`, a failed write does not panic, which would end a run.

use std::fmt::Arguments;
use std::io::{self, ErrorKind, Write};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

static IS_ANY_LOST: AtomicBool = AtomicBool::new(false);

/// Prints a line to standard error. It is dropped if the reader has closed the pipe.
pub fn print(line: Arguments<'_>) {
    let written = io::stderr().write_all(format!("{line}\n").as_bytes());
    IS_ANY_LOST.fetch_or(written.is_err_and(|error| error.kind() != ErrorKind::BrokenPipe), Relaxed);
}

/// Returns whether a notice could not be written.
pub fn is_any_lost() -> bool {
    IS_ANY_LOST.load(Relaxed)
}
