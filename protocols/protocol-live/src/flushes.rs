//! Counts the flushes of servers by tracing their system calls, so that the count does not rely on the product.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Mutex;

use protocol_core::locked;

/// The program that traces system calls. It stops a server only at the selected calls, so the overhead is small.
pub(crate) const TRACER: &str = "strace";
/// The system calls that wait until data is on its device.
pub(crate) const CALLS: &str = "fsync,fdatasync,sync_file_range,msync,syncfs";

/// A counter for the flushes of one node.
#[derive(Debug)]
pub(crate) struct Flushes {
    log: PathBuf,
    read: Mutex<Count>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Count {
    bytes: u64,
    calls: u64,
}

impl Flushes {
    /// Creates a counter that reads the tracer's log at this path.
    pub(crate) fn in_log(log: PathBuf) -> Self {
        Flushes { log, read: Mutex::default() }
    }

    /// Wraps a command so that its flushes are logged. The server remains a child of this process, so signals reach it.
    pub(crate) fn counted(command: &Command, log: &Path) -> Command {
        let mut traced = Command::new(TRACER);
        traced.args(["-D", "-f", "--seccomp-bpf", "-qqq", "--signal=none", "-A", "-e"]);
        traced.arg(format!("trace={CALLS}")).arg("-o").arg(log);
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
        if let Ok(more) = read_from(&self.log, known.bytes) {
            known.bytes += more.len() as u64;
            known.calls += calls_in(&more);
        }
        known.calls
    }
}

/// Reads the complete lines from offset `start` onwards.
fn read_from(log: &Path, start: u64) -> io::Result<Vec<u8>> {
    let mut file = File::open(log)?;
    file.seek(SeekFrom::Start(start))?;
    let mut text = Vec::new();
    file.read_to_end(&mut text)?;
    text.truncate(text.iter().rposition(|&byte| byte == b'\n').map_or(0, |end| end + 1));
    Ok(text)
}

/// Counts the calls in a tracer's log. A call that another thread interrupts has a second line, marked as resumed.
pub(crate) fn calls_in(text: &[u8]) -> u64 {
    let is_resumed = |line: &[u8]| line.windows(4).any(|part| part == b"<...");
    text.split(|&byte| byte == b'\n').filter(|line| line.contains(&b'(') && !is_resumed(line)).count() as u64
}

/// Checks that the tracer is installed. The error says how to install it.
pub(crate) fn check_tracer() -> io::Result<()> {
    let missing = |error: io::Error| {
        let why = format!("counting flushes needs `{TRACER}` (Debian: `apt install {TRACER}`): {error}");
        io::Error::new(error.kind(), why)
    };
    Command::new(TRACER).arg("--version").output().map(drop).map_err(missing)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_call_counts_once() {
        let log = b"12 fdatasync(7 <unfinished ...>\n13 fsync(9) = 0\n12 <... fdatasync resumed>) = 0\n";
        assert_eq!(calls_in(log), 2);
        assert_eq!(calls_in(b"12 fsync(7 <unfinished ...>\n12 <... fsync resumed>) = 0 (DELAYED)\n"), 1);
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("log");
        let flushes = Flushes::in_log(path.clone());
        assert_eq!(flushes.count(), 0);
        std::fs::write(&path, "1 fsync(3) = 0\n1 fsy").unwrap();
        assert_eq!(flushes.count(), 1);
        std::fs::write(&path, "1 fsync(3) = 0\n1 fsync(3) = 0\n").unwrap();
        assert_eq!((flushes.count(), flushes.count()), (2, 2));
    }

    #[test]
    fn a_real_process_is_counted() {
        if let Err(missing) = check_tracer() {
            eprintln!("not tested: {missing}");
            return;
        }
        let folder = tempfile::tempdir().unwrap();
        let log = folder.path().join("log");
        let mut writer = Command::new("dd");
        writer.args(["if=/dev/zero", "of=data", "bs=1", "count=1", "conv=fsync", "status=none"]);
        writer.current_dir(folder.path());
        let status = Flushes::counted(&writer, &log).status().unwrap();
        assert!(status.success() && folder.path().join("data").exists());
        let flushes = Flushes::in_log(log);
        // The tracer logs the last calls after the process has exited.
        while flushes.count() == 0 {
            std::thread::yield_now();
        }
        assert_eq!(flushes.count(), 1);
    }
}
