//! The shared log of the planted server: a file with a line for each entry and for each new view.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Write};
use std::path::Path;

use base64::prelude::{BASE64_STANDARD, Engine};
use protocol_core::Command;

use super::shared_log::SharedLog;

/// The lines that are not a command. Neither is valid Base64.
const NEW_VIEW: &str = "!";
const LOST_ENTRY: &str = "-";

/// The log of nodes that share a machine.
pub(super) struct FileLog {
    /// The file. Appending moves its position to the end, so a node never reads its own entries.
    file: BufReader<File>,
    /// The start of a line that is still being written.
    line: String,
    view: u64,
    error: Option<io::Error>,
}

impl FileLog {
    pub(super) fn open(path: &Path) -> io::Result<FileLog> {
        let file = File::options().create(true).read(true).append(true).open(path)?;
        Ok(FileLog { file: BufReader::new(file), line: String::new(), view: 0, error: None })
    }

    /// Returns the first error of all reads and writes since the last call.
    pub(super) fn check(&mut self) -> io::Result<()> {
        self.error.take().map_or(Ok(()), Err)
    }

    pub(super) fn sync(&self) -> io::Result<()> {
        self.file.get_ref().sync_data()
    }

    fn write_line(&mut self, line: &str) {
        if let Err(error) = self.file.get_mut().write_all(format!("{line}\n").as_bytes()) {
            self.error.get_or_insert(error);
        }
    }

    fn read_lines(&mut self, mut take: impl FnMut(Option<Command>)) -> io::Result<()> {
        loop {
            self.file.read_line(&mut self.line)?;
            match self.line.strip_suffix('\n') {
                None => return Ok(()),
                Some(NEW_VIEW) => self.view += 1,
                Some(LOST_ENTRY) => take(None),
                Some(command) => take(Some(decode(command)?)),
            }
            self.line.clear();
        }
    }
}

impl SharedLog for FileLog {
    fn view(&self) -> u64 {
        self.view
    }

    fn advance_view(&mut self) {
        self.view += 1;
        self.write_line(NEW_VIEW);
    }

    fn append(&mut self, entry: Option<&Command>) {
        match entry {
            Some(command) => self.write_line(&encode(command)),
            None => self.write_line(LOST_ENTRY),
        }
    }

    fn read_new(&mut self, take: impl FnMut(Option<Command>)) {
        if let Err(error) = self.read_lines(take) {
            self.error.get_or_insert(error);
        }
    }
}

/// Encodes a command as the file and the line protocol hold it.
pub(super) fn encode(command: &Command) -> String {
    BASE64_STANDARD.encode(command.encoded())
}

pub(super) fn decode(text: &str) -> io::Result<Command> {
    let bytes = BASE64_STANDARD.decode(text).map_err(io::Error::other)?;
    Command::from_encoded(bytes.into()).map_err(io::Error::other)
}
