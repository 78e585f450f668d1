//! Hides Criterion's own output, which is half a dozen lines per benchmark and repeats the numbers in our tables. Its
//! `--quiet` flag keeps most of those lines, and it has no other option to suppress them.

use std::fs::File;
use std::io::{self, IsTerminal, Read, Seek, Write};
use std::os::fd::OwnedFd;

use rustix::io::dup;
use rustix::stdio::{dup2_stderr, dup2_stdout};

/// A guard that redirects standard output and standard error to a file until it is dropped.
pub(super) struct OutputCapture {
    file: File,
    output: OwnedFd,
    /// The original standard error, or `None` if it is not redirected. On a terminal, Criterion shows a progress line
    /// there and erases it itself.
    errors: Option<OwnedFd>,
}

impl OutputCapture {
    /// Starts redirecting, but keeps the progress line on a terminal.
    pub(super) fn begin() -> io::Result<OutputCapture> {
        OutputCapture::new(!io::stdout().is_terminal())
    }

    /// Starts redirecting both streams.
    pub(super) fn begin_all() -> io::Result<OutputCapture> {
        OutputCapture::new(true)
    }

    fn new(with_errors: bool) -> io::Result<OutputCapture> {
        let errors = if with_errors { Some(dup(io::stderr())?) } else { None };
        let capture = OutputCapture { file: tempfile::tempfile()?, output: dup(io::stdout())?, errors };
        capture.redirect()?;
        Ok(capture)
    }

    fn redirect(&self) -> io::Result<()> {
        io::stdout().flush()?;
        dup2_stdout(&self.file)?;
        if self.errors.is_some() {
            dup2_stderr(&self.file)?;
        }
        Ok(())
    }

    fn restore(&self) -> io::Result<()> {
        io::stdout().flush()?;
        dup2_stdout(&self.output)?;
        if let Some(errors) = &self.errors {
            dup2_stderr(errors)?;
        }
        Ok(())
    }

    /// Runs `work` without the redirection, so that a benchmark's own messages are shown. After a panic, the
    /// redirection stays off.
    pub(super) fn suspend<T>(&self, work: impl FnOnce() -> T) -> T {
        // A failed redirection affects only the output, so the error is ignored.
        self.restore().ok();
        let done = work();
        self.redirect().ok();
        done
    }

    /// Ends the redirection and returns the captured output.
    pub(super) fn end(mut self) -> String {
        self.restore().ok();
        let mut captured = Vec::new();
        self.file.rewind().and_then(|()| self.file.read_to_end(&mut captured)).ok();
        String::from_utf8_lossy(&captured).into_owned()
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
        assert_eq!(heard(&output.stderr), ["said aloud"]);
    }

    fn speak() {
        println!("\nsaid before");
        let capture = OutputCapture::begin().unwrap();
        println!("said chatter");
        eprintln!("said more chatter");
        capture.suspend(|| {
            println!("said aloud");
            eprintln!("said aloud");
        });
        println!("said the rest");
        assert_eq!(capture.end(), "said chatter\nsaid more chatter\nsaid the rest\n");
        println!("said after");
    }
}
