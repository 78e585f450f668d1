//! Captures Criterion's own output, to hide it or to pass it on.
//!
//! It is half a dozen lines per benchmark and repeats the numbers in our tables. Its `--quiet` flag keeps most of those
//! lines, and it has no other option to suppress them. Output that is shown is captured too, because Criterion panics if
//! a pipe is closed or a disk is full.

use std::fs::File;
use std::io::{self, Read, Seek, Write};
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};

use consensus_bench_process::output::{Stream, write_stderr, write_stdout};
use rustix::stdio::{dup2_stderr, dup2_stdout};

/// A guard that redirects standard output and standard error until it is dropped.
pub(super) struct OutputCapture {
    output: Redirection,
    errors: Redirection,
    /// Whether the captured text is passed on to the user.
    is_shown: bool,
}

struct Redirection {
    /// The file that captures the stream, or `None` if the stream leads directly to the user.
    file: Option<File>,
    user: OwnedFd,
    /// The destination before the redirection, where a library's own output belongs.
    original: OwnedFd,
}

impl Redirection {
    fn new(file: Option<File>, user: Stream, original: impl AsFd) -> io::Result<Redirection> {
        let copy = |stream: BorrowedFd<'_>| stream.try_clone_to_owned();
        Ok(Redirection { file, user: copy(user.as_fd())?, original: copy(original.as_fd())? })
    }

    fn destination(&self) -> BorrowedFd<'_> {
        self.file.as_ref().map_or(self.user.as_fd(), File::as_fd)
    }

    /// Removes and returns the captured text.
    fn take_text(&self) -> io::Result<Vec<u8>> {
        let mut text = Vec::new();
        let Some(mut file) = self.file.as_ref() else { return Ok(text) };
        file.rewind()?;
        if file.read_to_end(&mut text)? > 0 {
            file.set_len(0)?;
            file.rewind()?;
        }
        Ok(text)
    }
}

impl OutputCapture {
    /// Starts redirecting. Output that is shown on a terminal is not captured.
    pub(super) fn begin(is_shown: bool) -> io::Result<OutputCapture> {
        match is_shown {
            true => OutputCapture::new([!Stream::Output.is_terminal(), !Stream::Errors.is_terminal()], true),
            false => OutputCapture::hide_all(),
        }
    }

    /// Starts hiding both streams.
    pub(super) fn hide_all() -> io::Result<OutputCapture> {
        OutputCapture::new([true; 2], false)
    }

    fn new([with_output, with_errors]: [bool; 2], is_shown: bool) -> io::Result<OutputCapture> {
        let file = tempfile::tempfile()?;
        // Hidden streams share a file, which keeps the order of their lines.
        let of_errors = if is_shown { tempfile::tempfile()? } else { file.try_clone()? };
        let capture = OutputCapture {
            output: Redirection::new(with_output.then_some(file), Stream::Output, io::stdout())?,
            errors: Redirection::new(with_errors.then_some(of_errors), Stream::Errors, io::stderr())?,
            is_shown,
        };
        capture.redirect()?;
        Ok(capture)
    }

    fn redirect(&self) -> io::Result<()> {
        // A failed flush must not prevent a switch of the streams. The next write fails too, and is reported.
        io::stdout().flush().ok();
        dup2_stdout(self.output.destination())?;
        Ok(dup2_stderr(self.errors.destination())?)
    }

    fn restore(&self) -> io::Result<()> {
        io::stdout().flush().ok();
        dup2_stdout(&self.output.original)?;
        dup2_stderr(&self.errors.original)?;
        if self.is_shown {
            write_stderr(&self.errors.take_text()?);
            write_stdout(&self.output.take_text()?);
        }
        Ok(())
    }

    /// Runs `work` without the redirection, so that a library's output does not mix with Criterion's. After a panic, the
    /// redirection stays off.
    pub(super) fn suspend<T>(&self, work: impl FnOnce() -> T) -> T {
        // A failed redirection affects only Criterion's output, so the error is ignored.
        self.restore().ok();
        let done = work();
        self.redirect().ok();
        done
    }

    /// Ends the redirection and returns the hidden output.
    pub(super) fn end(self) -> Vec<u8> {
        self.restore().ok();
        self.output.take_text().unwrap_or_default()
    }
}

impl Drop for OutputCapture {
    fn drop(&mut self) {
        self.restore().ok();
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    /// The variable that marks the child process, which can redirect its output without affecting other tests.
    const SPEAKER: &str = "CONSENSUS_BENCH_TEST_SPEAKER";

    #[test]
    fn only_chatter_is_turned_aside() {
        if std::env::var_os(SPEAKER).is_some() {
            return speak();
        }
        let own = std::env::current_exe().unwrap();
        let arguments = ["--exact", "--nocapture", "bench::aside::tests::only_chatter_is_turned_aside"];
        let output = Command::new(own).args(arguments).env(SPEAKER, "1").output().unwrap();
        assert!(output.status.success());
        let heard = |bytes: &[u8]| -> Vec<String> {
            let text = String::from_utf8_lossy(bytes).into_owned();
            text.lines().filter(|line| line.starts_with("said ")).map(String::from).collect()
        };
        assert_eq!(heard(&output.stdout), ["said before", "said aloud", "said after"]);
        assert_eq!(heard(&output.stderr), ["said aloud", "said last"]);
    }

    fn speak() {
        println!("\nsaid before");
        let capture = OutputCapture::begin(false).unwrap();
        println!("said chatter");
        eprintln!("said more chatter");
        capture.suspend(|| {
            println!("said aloud");
            eprintln!("said aloud");
        });
        println!("said the rest");
        assert_eq!(capture.end(), b"said chatter\nsaid more chatter\nsaid the rest\n");
        let _shown = OutputCapture::begin(true).unwrap();
        println!("said after");
        eprintln!("said last");
    }
}
