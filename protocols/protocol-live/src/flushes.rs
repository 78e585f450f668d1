//! Counts the flushes of servers by tracing their system calls, so that the count does not rely on the product.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Mutex;

use protocol_core::locked;

use crate::program::read_version;

/// The program that traces system calls. It stops a server only at the selected calls, so the overhead is small.
pub(crate) const TRACER: &str = "strace";
/// The system calls that wait until data is on its device.
pub(crate) const FLUSH_CALLS: &str = "fsync,fdatasync,sync_file_range,msync,syncfs";

/// A counter for the flushes of one node.
#[derive(Debug)]
pub(crate) struct FlushCounter {
    log: PathBuf,
    read: Mutex<ReadProgress>,
}

#[derive(Clone, Copy, Debug, Default)]
struct ReadProgress {
    bytes: u64,
    calls: u64,
}

impl FlushCounter {
    /// Creates a counter that reads the tracer's log at this path.
    pub(crate) fn new(log: PathBuf) -> Self {
        FlushCounter { log, read: Mutex::default() }
    }

    /// Wraps a command so that its flushes are logged. The server remains a child of this process, so signals reach it.
    /// The tracer gets a process group of its own, because it must keep running during a pause.
    pub(crate) fn wrap_command(command: &Command, log: &Path) -> Command {
        let mut traced = Command::new(TRACER);
        traced.args(["-DD", "-f", "--seccomp-bpf", "-qqq", "--signal=none", "-A", "-e"]);
        traced.arg(format!("trace={FLUSH_CALLS}")).arg("-o").arg(log);
        traced.arg(command.get_program()).args(command.get_args());
        for (name, value) in command.get_envs() {
            match value {
                Some(value) => traced.env(name, value),
                None => traced.env_remove(name),
            };
        }
        if let Some(folder) = command.get_current_dir() {
            traced.current_dir(folder);
        }
        traced
    }

    /// Returns the number of flushes so far. Reads only the part of the log that is new since the last call.
    pub(crate) fn count(&self) -> u64 {
        let mut known = locked(&self.read);
        if let Ok(more) = read_complete_lines(&self.log, known.bytes) {
            known.bytes += more.len() as u64;
            known.calls += count_calls(&more);
        }
        known.calls
    }
}

/// Reads the complete lines from offset `start` onwards.
fn read_complete_lines(log: &Path, start: u64) -> io::Result<Vec<u8>> {
    let mut file = File::open(log)?;
    file.seek(SeekFrom::Start(start))?;
    let mut text = Vec::new();
    file.read_to_end(&mut text)?;
    text.truncate(text.iter().rposition(|&byte| byte == b'\n').map_or(0, |end| end + 1));
    Ok(text)
}

/// Counts the calls in a tracer's log. A call that another thread interrupts has a second line, marked as resumed.
pub(crate) fn count_calls(text: &[u8]) -> u64 {
    let is_resumed = |line: &[u8]| line.windows(4).any(|part| part == b"<...");
    text.split(|&byte| byte == b'\n').filter(|line| line.contains(&b'(') && !is_resumed(line)).count() as u64
}

/// Checks that the tracer is installed. The error says how to install it.
pub(crate) fn check_tracer() -> io::Result<()> {
    let missing = |why: String| {
        io::Error::other(format!(
            "counting flushes needs `{TRACER}` (Debian: `apt install {TRACER}`), which {why}"
        ))
    };
    let mut command = Command::new(TRACER);
    command.arg("--version");
    read_version(command).map(drop).map_err(missing)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_call_counts_once() {
        let log = b"12 fdatasync(7 <unfinished ...>\n13 fsync(9) = 0\n12 <... fdatasync resumed>) = 0\n";
        assert_eq!(count_calls(log), 2);
        assert_eq!(count_calls(b"12 fsync(7 <unfinished ...>\n12 <... fsync resumed>) = 0 (DELAYED)\n"), 1);
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("log");
        let flushes = FlushCounter::new(path.clone());
        assert_eq!(flushes.count(), 0);
        std::fs::write(&path, "1 fsync(3) = 0\n1 fsy").unwrap();
        assert_eq!(flushes.count(), 1);
        std::fs::write(&path, "1 fsync(3) = 0\n1 fsync(3) = 0\n").unwrap();
        assert_eq!((flushes.count(), flushes.count()), (2, 2));
    }

    #[test]
    fn a_real_process_is_counted() {
        skip::unless!(skip::has_strace() && check_tracer().map_err(skip::unavailable).is_ok());
        let folder = tempfile::tempdir().unwrap();
        let log = folder.path().join("log");
        let mut writer = Command::new("dd");
        writer.args(["if=/dev/zero", "of=data", "bs=1", "count=1", "conv=fsync", "status=none"]);
        writer.current_dir(folder.path());
        let status = FlushCounter::wrap_command(&writer, &log).status().unwrap();
        assert!(status.success() && folder.path().join("data").exists());
        let flushes = FlushCounter::new(log);
        // The tracer logs the last calls after the process has exited.
        while flushes.count() == 0 {
            std::thread::yield_now();
        }
        assert_eq!(flushes.count(), 1);
    }
}
