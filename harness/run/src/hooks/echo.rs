//! Shows what a hook prints, line by line, while that output is also captured for an error message.

use std::io::{self, PipeReader, PipeWriter, Read, Write};
use std::process::Command;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

use consensus_bench_data::escape::printable;
use protocol_core::patient;
use protocol_live::Capture;

/// The number of lines that are shown of one hook, and the length at which a line is split.
const MAX_LINES: usize = 200;
const MAX_LINE_BYTES: usize = 4_096;
/// The byte that the harness writes behind a hook's output. The pipe's end can't tell, because a background process may keep
/// it open. UTF-8 never has this byte.
const END_MARK: u8 = 0xff;
/// The longest wait for that mark.
const END_TIMEOUT: Duration = Duration::from_secs(5);

/// The harness's end of a hook's output.
pub(super) struct Echo {
    pipe: PipeWriter,
    has_ended: Receiver<()>,
}

impl Echo {
    /// Redirects a command's output, and passes each line to `show` as plain text.
    pub(super) fn of(
        command: &mut Command,
        show: impl FnMut(&str) + Send + 'static,
    ) -> io::Result<(Echo, Capture)> {
        let (reader, pipe) = io::pipe()?;
        command.stdout(pipe.try_clone()?).stderr(pipe.try_clone()?);
        let (ended, has_ended) = channel();
        let capture = Capture::read(Lines { reader, line: Vec::new(), count: 0, show, ended })?;
        Ok((Echo { pipe, has_ended }, capture))
    }

    /// Waits until everything that was printed so far has been shown.
    pub(super) fn finish(mut self) {
        self.has_ended.try_iter().for_each(drop);
        if self.pipe.write_all(&[END_MARK]).is_ok() {
            self.has_ended.recv_timeout(patient(END_TIMEOUT)).ok();
        }
    }
}

/// A reader that shows the lines which pass through it.
struct Lines<F> {
    reader: PipeReader,
    line: Vec<u8>,
    count: usize,
    show: F,
    ended: Sender<()>,
}

impl<F: FnMut(&str)> Lines<F> {
    fn end_line(&mut self) {
        let line = printable(&String::from_utf8_lossy(&std::mem::take(&mut self.line)));
        if line.trim().is_empty() {
            return;
        }
        self.count += 1;
        match self.count {
            ..=MAX_LINES => (self.show)(line.trim_end()),
            _ => (self.show)(&format!("(only its first {MAX_LINES} lines are shown)")),
        }
    }
}

impl<F: FnMut(&str)> Read for Lines<F> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.reader.read(buffer)?;
        for &byte in &buffer[..count] {
            if self.count > MAX_LINES {
                break;
            }
            if byte != b'\n' && byte != END_MARK {
                self.line.push(byte);
            }
            if byte == b'\n' || byte == END_MARK || self.line.len() == MAX_LINE_BYTES {
                self.end_line();
            }
        }
        if count == 0 {
            self.end_line();
        } else if buffer[..count].contains(&END_MARK) {
            self.ended.send(()).ok();
        }
        Ok(count)
    }
}
