//! Detects in a tracer's log the ways in which a server waits for its disk, and builds the tracer options that hold
//! (delay) each of them.
//!
//! `sync_file_range`, `msync` without `MS_SYNC`, and `O_DIRECT` without `O_DSYNC` guarantee no durability, so they do
//! not count.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;
use std::time::Duration;

const DURABLE_FLUSH_CALLS: [&str; 4] = ["fsync", "fdatasync", "syncfs", "sync"];
pub(crate) const WRITE_CALLS: [&str; 5] = ["write", "pwrite64", "writev", "pwritev", "pwritev2"];
/// The calls after which the kernel writes and flushes asynchronously, so that no tracer can hold the flush.
const ASYNC_CALLS: [(&str, &str); 2] = [("io_uring_enter", "io_uring"), ("io_submit", "asynchronous I/O")];
/// The bit that `O_SYNC` and `O_DSYNC` share, on all processors that Rust's Linux targets usually have.
const O_DSYNC: u32 = 0o10000;
/// The flag with which Linux marks a file system whose writes are all synchronous.
const ST_SYNCHRONOUS: u64 = 16;

/// The durable writes that one node made while it was traced.
#[derive(Debug, Default)]
pub(crate) struct DurableWrites {
    /// The number of flushes and synchronous writes.
    pub(crate) count: u64,
    /// The calls that flushed, or that wrote with a per-call sync flag.
    calls: BTreeSet<&'static str>,
    /// The files whose writes were synchronous, as the tracer prints them.
    files: BTreeSet<String>,
    asynchronous: Option<&'static str>,
}

/// Returns the descriptors and paths of the files that these processes have open for synchronous writes.
pub(crate) fn open_sync_files(processes: &[u32]) -> BTreeSet<String> {
    let of_process = |process: &u32| {
        let descriptors = fs::read_dir(format!("/proc/{process}/fd")).into_iter().flatten().flatten();
        let process = *process;
        descriptors.filter_map(move |descriptor| {
            let number = descriptor.file_name().into_string().ok()?;
            let info = fs::read_to_string(format!("/proc/{process}/fdinfo/{number}")).ok()?;
            let flags =
                u32::from_str_radix(info.split_once("flags:")?.1.split_ascii_whitespace().next()?, 8).ok()?;
            let path = descriptor.path();
            let is_mounted_so =
                || rustix::fs::statvfs(&path).is_ok_and(|mount| mount.f_flag.bits() & ST_SYNCHRONOUS != 0);
            let is_synchronous = path.is_file() && (flags & O_DSYNC != 0 || is_mounted_so());
            let target = fs::read_link(&path).ok().filter(|_| is_synchronous)?;
            Some(format!("{number}<{}>", hex_escape(target.as_os_str().as_encoded_bytes())))
        })
    };
    processes.iter().flat_map(of_process).collect()
}

/// Escapes every byte of a path in hexadecimal, as the tracer does with `-xx`, so that no name is mistaken for syntax.
fn hex_escape(path: &[u8]) -> String {
    path.iter().map(|byte| format!("\\x{byte:02x}")).collect()
}

fn hex_unescape(path: &str) -> String {
    let bytes: Vec<_> = path.split("\\x").filter_map(|byte| u8::from_str_radix(byte, 16).ok()).collect();
    String::from_utf8_lossy(&bytes).into()
}

impl DurableWrites {
    /// Returns the tracer options for a log with one line per successful call, including the paths of descriptors.
    pub(crate) fn trace_options() -> Vec<String> {
        let others = ["msync", "open", "openat", "openat2", "dup", "dup2", "dup3", "fcntl"]
            .into_iter()
            .chain(ASYNC_CALLS.map(|(call, _)| call));
        // The `?` lets the tracer ignore calls that an architecture lacks.
        let calls: Vec<_> = DURABLE_FLUSH_CALLS
            .into_iter()
            .chain(WRITE_CALLS)
            .chain(others)
            .map(|call| format!("?{call}"))
            .collect();
        ["-z", "-y", "-xx", "-s0", &format!("--trace={}", calls.join(","))].map(String::from).into()
    }

    /// Parses a log written with the `trace_options` options. `open` lists the synchronous files that were open at its
    /// start.
    pub(crate) fn from_log(log: &str, mut open: BTreeSet<String>) -> DurableWrites {
        let mut traced = DurableWrites::default();
        for line in log.lines() {
            let Some((call, rest)) = line.split_once('(') else { continue };
            let call = call.rsplit(' ').next().unwrap_or_default();
            let has = |flags: &[&str]| flags.iter().any(|flag| rest.contains(flag));
            let by_flag = match call {
                "msync" => has(&["MS_SYNC"]).then_some("msync"),
                "pwritev2" => has(&["RWF_SYNC", "RWF_DSYNC"]).then_some("pwritev2"),
                _ => None,
            };
            let descriptor = rest.split(',').next().unwrap_or_default();
            if let Some(call) = DURABLE_FLUSH_CALLS.into_iter().find(|flush| *flush == call).or(by_flag) {
                traced.count += 1;
                traced.calls.insert(call);
            } else if WRITE_CALLS.contains(&call) && open.contains(descriptor) {
                traced.count += 1;
                traced.files.extend(path_of(descriptor).map(String::from));
            } else if let Some((_, opened)) = rest.rsplit_once(" = ").filter(|_| call.starts_with("open")) {
                match has(&["O_SYNC", "O_DSYNC"]) {
                    true => open.insert(opened.into()),
                    false => open.remove(opened),
                };
            } else if let Some((_, copy)) =
                rest.rsplit_once(" = ").filter(|_| call.starts_with("dup") || has(&["F_DUPFD"]))
            {
                match open.contains(descriptor.split(')').next().unwrap_or_default()) {
                    true => open.insert(copy.into()),
                    false => open.remove(copy),
                };
            } else if let Some(name) = BTreeMap::from(ASYNC_CALLS).get(call) {
                traced.asynchronous = Some(name);
            }
        }
        traced
    }

    /// Returns the sets of tracer options that delay the observed calls by `time`. Flushes and synchronous writes need
    /// separate sets, because a tracer that filters by path cannot also hold calls on other files.
    pub(crate) fn hold_options(&self, time: Duration) -> Vec<Vec<String>> {
        let of = |calls: Vec<&str>| {
            let calls = calls.join(",");
            vec![format!("--trace={calls}"), format!("--inject={calls}:delay_enter={}us", time.as_micros())]
        };
        let flushes = of(self.calls.iter().copied().chain(DURABLE_FLUSH_CALLS).collect::<Vec<_>>());
        let mut writes = of(WRITE_CALLS.into());
        writes.extend(self.path_options());
        match (self.calls.is_empty(), self.files.is_empty()) {
            (_, true) => vec![flushes],
            (true, false) => vec![writes],
            (false, false) => vec![flushes, writes],
        }
    }

    /// Returns the tracer options that select the files with synchronous writes.
    pub(crate) fn path_options(&self) -> impl Iterator<Item = String> {
        self.files.iter().map(|path| format!("--trace-path={}", hex_unescape(path)))
    }

    /// Returns the kind of asynchronous I/O that the node used, if any. Such calls cannot be held.
    pub(crate) fn asynchronous(&self) -> Option<&'static str> {
        self.asynchronous
    }

    /// Adds files to hold, which are open for synchronous writes but may not have been written yet.
    pub(crate) fn add_files(&mut self, open: &BTreeSet<String>) {
        self.files.extend(open.iter().filter_map(|descriptor| path_of(descriptor)).map(String::from));
    }

    /// Lists all files in the folders of the synchronous files. A new file may be the next log segment, which is not
    /// held.
    pub(crate) fn sibling_files(&self) -> BTreeSet<PathBuf> {
        let folders: BTreeSet<_> = self
            .files
            .iter()
            .filter_map(|path| Some(PathBuf::from(hex_unescape(path)).parent()?.to_owned()))
            .collect();
        folders.iter().flat_map(fs::read_dir).flatten().flatten().map(|entry| entry.path()).collect()
    }
}

/// Returns the path of a descriptor such as `3</path>`.
fn path_of(descriptor: &str) -> Option<&str> {
    descriptor.split_once('<')?.1.strip_suffix('>')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_durable_writes_are_counted() {
        let log = hex_escape("/é (1)/log".as_bytes());
        let other = hex_escape(b"/other");
        let lines = [
            format!("7 write(3<{log}>, \"\"..., 9) = 9"),
            format!("7 dup(3<{log}>) = 9<{log}>\n7 write(9<{log}>, \"\"..., 9) = 9"),
            format!("7 write(4<{other}>, \"\"..., 9) = 9"),
            format!("7 openat(AT_FDCWD, \"{other}\", O_WRONLY|O_DSYNC) = 4<{other}>"),
            format!("7 pwrite64(4<{other}>, \"\"..., 9, 0) = 9"),
            format!("7 openat(AT_FDCWD, \"{other}\", O_WRONLY|O_DIRECT) = 4<{other}>"),
            format!("7 pwritev2(4<{other}>, [...], 1, 0, 0) = 9"),
            format!("7 pwritev2(4<{other}>, [...], 1, 0, RWF_DSYNC) = 9"),
            "7 msync(0x7f00, 4096, MS_ASYNC) = 0\n7 msync(0x7f00, 4096, MS_SYNC) = 0\n7 +++ exited with 0 +++".into(),
        ];
        let traced = DurableWrites::from_log(&lines.join("\n"), [format!("3<{log}>")].into());
        assert_eq!((traced.count, traced.asynchronous()), (5, None));
        let holds = traced.hold_options(Duration::from_millis(2));
        assert_eq!(holds[0][1], "--inject=msync,pwritev2,fsync,fdatasync,syncfs,sync:delay_enter=2000us");
        assert_eq!(holds[1][2..], ["--trace-path=/other", "--trace-path=/é (1)/log"]);
        let ring = DurableWrites::from_log("7 io_uring_enter(5, 1, 0, 0, NULL, 8) = 1", BTreeSet::new());
        assert_eq!(ring.asynchronous(), Some("io_uring"));
    }
}
