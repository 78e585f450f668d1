//! Captures Criterion's own output, to hide it or to pass it on.
//!
//! It is half a dozen lines per benchmark and repeats the numbers in our tables. Its `--quiet` flag keeps most of those
//! lines, and it has no other option to suppress them. Output that is shown is captured too, because Criterion panics if
//! a pipe is closed or a disk is full.

use std::fs::File;
use std::io::{self, IsTerminal, Read, Seek, Write};
use std::os::fd::OwnedFd;

use consensus_bench_data::output::{write_stderr, write_stdout};
use rustix::io::dup;
use rustix::stdio::{dup2_stderr, dup2_stdout};

/// A guard that redirects standard output and standard error to files until it is dropped.
pub(super) struct OutputCapture {
    /// The redirection of each stream, or `None` for a stream that stays as it is.
    output: Option<Redirection>,
    errors: Option<Redirection>,
    /// Whether the captured text is passed on to the original streams.
    is_shown: bool,
}

struct Redirection {
    file: File,
    original: OwnedFd,
}

impl Redirection {
    /// Removes and returns the captured text.
    fn take_text(&self) -> io::Result<Vec<u8>> {
        let (mut file, mut text) = (&self.file, Vec::new());
        file.rewind()?;
        if file.read_to_end(&mut text)? > 0 {
            file.set_len(0)?;
            file.rewind()?;
        }
        Ok(text)
    }
}

impl OutputCapture {
    /// Starts redirecting. Output that is shown on a terminal is not redirected, and neither is the progress line that
    /// Criterion shows and erases there.
    pub(super) fn begin(is_shown: bool) -> io::Result<OutputCapture> {
        let is_terminal = io::stdout().is_terminal();
        match is_shown {
            true => OutputCapture::new([!is_terminal, !io::stderr().is_terminal()], true),
            false => OutputCapture::new([true, !is_terminal], false),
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
            output: with_output.then_some(Redirection { file, original: dup(io::stdout())? }),
            errors: with_errors.then_some(Redirection { file: of_errors, original: dup(io::stderr())? }),
            is_shown,
        };
        capture.redirect()?;
        Ok(capture)
    }

    fn redirect(&self) -> io::Result<()> {
        // A failed flush must not prevent a switch of the streams. The next write fails too, and is reported.
        io::stdout().flush().ok();
        self.output.iter().try_for_each(|output| dup2_stdout(&output.file))?;
        Ok(self.errors.iter().try_for_each(|errors| dup2_stderr(&errors.file))?)
    }

    fn restore(&self) -> io::Result<()> {
        io::stdout().flush().ok();
        self.output.iter().try_for_each(|output| dup2_stdout(&output.original))?;
        self.errors.iter().try_for_each(|errors| dup2_stderr(&errors.original))?;
        if let Some(errors) = self.errors.as_ref().filter(|_| self.is_shown) {
            write_stderr(&errors.take_text()?);
        }
        if let Some(output) = self.output.as_ref().filter(|_| self.is_shown) {
            write_stdout(&output.take_text()?);
        }
        Ok(())
    }

    /// Runs `work` without the redirection, so that a benchmark's own messages are shown. After a panic, the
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
        self.output.as_ref().and_then(|output| output.take_text().ok()).unwrap_or_default()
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
