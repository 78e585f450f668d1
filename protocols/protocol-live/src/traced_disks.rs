//! Disk faults for servers. During a fault, a tracer is attached to the server's process and delays or fails its flush
//! system calls, or its writes to files that were opened with `O_SYNC` or `O_DSYNC`. At all other times nothing is
//! attached.
//!
//! The data of a failed flush stays in the page cache, so a loss that needs a power failure goes undetected.
//! `RWF_DSYNC`, io_uring and files that are opened during the fault are not intercepted. If a server both
//! flushes and writes synchronously, the fault affects the more frequent kind.

mod between_calls;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex, Weak};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use protocol_core::{DiskFault, DiskSeen, ReplicaId, locked};
use protocol_data_plane::error_messages::last_words;
use rustix::process::Signal;

use crate::flushes::{FLUSH_CALLS, TRACER, check_tracer, count_calls};
use crate::process::{ProcessKey, Processes};
use crate::supervisor::{family_of, is_alive};
use crate::synchronous::{DurableWrites, WRITE_CALLS, open_sync_files};

/// The timeout for the tracer to attach to all threads of a server.
const ATTACH_TIMEOUT: Duration = Duration::from_secs(10);
/// The timeout for the tracer to detach. A tracer whose server has exited may wait forever.
const DETACH_TIMEOUT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(1);
/// The time for which a server with synchronous files is traced before a fault, to see how it flushes.
const SAMPLE_TIME: Duration = Duration::from_millis(100);
/// A delay that is longer than any fault. The tracer is ended before it elapses.
const STALL_DELAY: &str = "86400s";
/// The marker that the tracer appends to a call whose failure it injected.
const INJECTED_MARKER: &[u8] = b"(INJECTED)";

/// The disks of one host's servers.
#[derive(Default)]
pub(crate) struct TracedDisks {
    tracers: Option<Arc<Processes>>,
    /// The latest fault of each disk.
    faults: BTreeMap<ReplicaId, InjectedFault>,
}

/// An injected fault.
struct InjectedFault {
    log: PathBuf,
    /// Whether the tracer makes calls fail.
    fails: bool,
    /// The thread that ends the fault after one failure.
    watch: Option<JoinHandle<io::Result<()>>>,
}

impl TracedDisks {
    /// Replaces a disk's current fault with `fault`, and returns once the tracer has attached to every thread of the
    /// server. `process` is the server's process id. The tracer's logs are written next to `folder`.
    pub(crate) fn inject(
        &mut self,
        id: ReplicaId,
        fault: DiskFault,
        process: u32,
        folder: &Path,
    ) -> io::Result<()> {
        self.detach(id)?;
        if let Some(why) = out_of_reach(fault) {
            return Err(io::Error::other(why));
        }
        let Some(inject) = injection_option(fault) else { return Ok(()) };
        let processes = family_of(process);
        let log = folder.with_extension("disk");
        let (calls, mut options) = self.select_flushes(id, &processes, &log)?;
        options.push(format!("--trace={calls}"));
        options.extend((!inject.is_empty()).then(|| format!("--inject={calls}:{inject}")));
        self.attach(id, &processes, &options, &log)?;
        let (Some(tracers), Some(traced)) = (&self.tracers, self.faults.get_mut(&id)) else { return Ok(()) };
        let tracers = Arc::downgrade(tracers);
        traced.fails = matches!(fault, DiskFault::Fail | DiskFault::FailOnce);
        traced.watch = (fault == DiskFault::FailOnce)
            .then(|| std::thread::spawn(move || end_after_a_failure(&tracers, id, &log)));
        Ok(())
    }

    /// Returns the calls by which a server flushes, and the tracer's options that restrict them to its synchronous
    /// files.
    ///
    /// A tracer that selects files can't also select the flushes of other files. If a server has synchronous files, it
    /// is therefore traced for a moment, and the more frequent kind of flush is chosen.
    fn select_flushes(
        &mut self,
        id: ReplicaId,
        processes: &[u32],
        log: &Path,
    ) -> io::Result<(String, Vec<String>)> {
        let open = open_sync_files(processes);
        let flush_calls = (FLUSH_CALLS.into(), Vec::new());
        if open.is_empty() {
            return Ok(flush_calls);
        }
        self.attach(id, processes, &DurableWrites::trace_options(), log)?;
        std::thread::sleep(SAMPLE_TIME);
        self.detach(id)?;
        let sample = String::from_utf8_lossy(&fs::read(log)?).into_owned();
        // A file that has been closed meanwhile is not the server's log.
        let lasting = &open & &open_sync_files(processes);
        let others = DurableWrites::from_log(&sample, BTreeSet::new()).count;
        if lasting.is_empty() || DurableWrites::from_log(&sample, open).count < 2 * others {
            return Ok(flush_calls);
        }
        let mut files = DurableWrites::default();
        files.add_files(&lasting);
        // Without `-s0` the log would contain the data, which could look like the tracer's own words.
        let options = files.path_options().chain(["-s0".into()]).collect();
        Ok((format!("{FLUSH_CALLS},{}", WRITE_CALLS.join(",")), options))
    }

    /// Attaches a tracer with these options to the processes of an untraced node, and waits until every thread is
    /// traced.
    pub(crate) fn attach(
        &mut self,
        id: ReplicaId,
        processes: &[u32],
        options: &[String],
        log: &Path,
    ) -> io::Result<()> {
        check_tracer()?;
        let errors = log.with_extension("disk-errors");
        let mut command = Command::new(TRACER);
        command.args(["-f", "--signal=none"]).args(options).arg("-o").arg(log);
        for process in processes {
            command.arg("-p").arg(process.to_string());
        }
        for old in [log, &errors] {
            fs::write(old, "")?;
        }
        let tracers = match &self.tracers {
            Some(tracers) => tracers.clone(),
            None => self.tracers.insert(Arc::new(Processes::new()?)).clone(),
        };
        tracers.start(tracer_key(id), command, Stdio::null(), &errors)?;
        self.faults.insert(id, InjectedFault { log: log.into(), fails: false, watch: None });
        wait_for_attachment(&tracers, id, &errors, processes.len()).inspect_err(|_| drop(self.detach(id)))
    }

    /// Returns the effects of a disk's latest fault so far. The counts are final once the fault has ended.
    pub(crate) fn effects(&self, id: ReplicaId) -> DiskSeen {
        let text = self.faults.get(&id).and_then(|fault| fs::read(&fault.log).ok()).unwrap_or_default();
        let failed =
            text.split(|&byte| byte == b'\n').filter(|line| contains_bytes(line, INJECTED_MARKER)).count()
                as u64;
        DiskSeen { held: count_calls(&text).saturating_sub(failed), failed }
    }

    /// Detaches the tracer, so that held calls continue. Fails if the server may have seen a fault other than the
    /// injected one.
    pub(crate) fn detach(&mut self, id: ReplicaId) -> io::Result<()> {
        let (Some(tracers), Some(fault)) = (&self.tracers, self.faults.get_mut(&id)) else { return Ok(()) };
        let ended = end_tracer(tracers, id, fault.fails.then_some(&fault.log));
        // Join the watching thread, so that it does not mistake the next tracer for its own.
        let watched = fault.watch.take().and_then(|watch| watch.join().ok());
        ended.and(watched.unwrap_or(Ok(())))
    }
}

impl Drop for TracedDisks {
    fn drop(&mut self) {
        let hit: Vec<ReplicaId> = self.faults.keys().copied().collect();
        hit.into_iter().for_each(|id| drop(self.detach(id)));
    }
}

/// Ends a node's tracer. `failing` is the tracer's log, which is needed if the tracer makes calls fail.
fn end_tracer(tracers: &Processes, id: ReplicaId, failing: Option<&Path>) -> io::Result<()> {
    // One thread must not continue a tracer that another has stopped in order to end it.
    static ENDING: Mutex<()> = Mutex::new(());
    let _ending = failing.map(|_| locked(&ENDING));
    let stopped = failing.map(|log| between_calls::stop(tracers, id, log, Instant::now() + DETACH_TIMEOUT));
    if stopped != Some(true) {
        let deadline = Instant::now() + DETACH_TIMEOUT;
        tracers.signal(tracer_key(id), Signal::TERM).ok();
        while is_tracer_running(tracers, id) && Instant::now() < deadline {
            std::thread::sleep(POLL_INTERVAL);
        }
    }
    tracers.signal(tracer_key(id), Signal::KILL).ok();
    if stopped == Some(false) {
        let why =
            "was terminated during a flush, which may have failed with ENOSYS instead of EIO; run it again";
        return Err(io::Error::other(format!("{TRACER} {why}")));
    }
    Ok(())
}

fn is_tracer_running(tracers: &Processes, id: ReplicaId) -> bool {
    !tracers.pids_of_node(id.index()).is_empty() && tracers.exit_status(tracer_key(id)).is_none()
}

fn tracer_key(id: ReplicaId) -> ProcessKey {
    (id.index(), 0)
}

fn contains_bytes(line: &[u8], what: &[u8]) -> bool {
    line.windows(what.len()).any(|part| part == what)
}

/// Returns the reason why a disk fault cannot be injected into servers, or `None` if it can.
pub fn out_of_reach(fault: DiskFault) -> Option<&'static str> {
    match fault {
        DiskFault::Full => {
            Some("a full disk fails writes, but only a server's fsync calls can be intercepted")
        }
        DiskFault::PowerFailure => {
            Some("a server's unsynced writes are in the page cache, where they can't be dropped")
        }
        _ => None,
    }
}

/// Returns the tracer's injection for every flush, or `None` if the disk should work normally. The string is empty for
/// a delay of zero, where flushes are only logged.
fn injection_option(fault: DiskFault) -> Option<String> {
    match fault {
        DiskFault::Slow(Duration::ZERO) => Some(String::new()),
        DiskFault::Slow(by) => Some(format!("delay_enter={}us", by.as_micros())),
        DiskFault::Stall => Some(format!("delay_enter={STALL_DELAY}")),
        DiskFault::Fail | DiskFault::FailOnce => Some("error=EIO".into()),
        _ => None,
    }
}

fn wait_for_attachment(
    tracers: &Processes,
    id: ReplicaId,
    errors: &Path,
    processes: usize,
) -> io::Result<()> {
    let deadline = Instant::now() + ATTACH_TIMEOUT;
    loop {
        let said = fs::read_to_string(errors)?;
        let count = |what: &str| said.lines().filter(|line| line.contains(what)).count();
        // A helper of the server may have ended since it was listed.
        let is_refused = said.lines().any(is_permission_error);
        if !is_refused && count(" attached") > 0 && count(" attached") + count("attach: ") >= processes {
            return Ok(());
        }
        let failed =
            |why: &str| Err(io::Error::other(format!("its fsync calls can't be intercepted: {why}")));
        if is_refused || tracers.exit_status(tracer_key(id)).is_some() {
            let why = last_words(errors);
            let remedy = if is_refused {
                "; tracing needs root, `CAP_SYS_PTRACE` in a container, or `sysctl kernel.yama.ptrace_scope=0`"
            } else {
                ""
            };
            return failed(&format!("{why}{remedy}"));
        }
        if Instant::now() >= deadline {
            return failed(&format!("{TRACER} did not attach within {ATTACH_TIMEOUT:?}"));
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// Returns whether a line from the tracer reports missing permission to trace. The system gives the same error for a
/// zombie process, which does not count.
fn is_permission_error(line: &str) -> bool {
    let process = || line.split_once(", ")?.1.split_once(')')?.0.parse().ok();
    line.contains("attach: ") && line.contains("not permitted") && process().is_none_or(is_alive)
}

/// Ends the tracer after the first failed call. The tracer counts failures per thread, so on its own it would fail one
/// call in every thread.
fn end_after_a_failure(tracers: &Weak<Processes>, id: ReplicaId, log: &Path) -> io::Result<()> {
    while let Some(tracers) = tracers.upgrade()
        && is_tracer_running(&tracers, id)
    {
        if fs::read(log).is_ok_and(|text| contains_bytes(&text, INJECTED_MARKER)) {
            return end_tracer(&tracers, id, Some(log));
        }
        drop(tracers);
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A script that appends a line to `done` after each successful flush, and to `failed` after each failed one.
    const WRITER: &str = "while :; do if dd if=/dev/zero of=data bs=1 count=1 conv=fsync status=none 2>why; \
                          then echo >>done; else echo >>failed; fi; done";

    /// A script that spends most of its time in flushes, and collects all error messages in `why`.
    const EAGER_WRITER: &str = "export LC_ALL=C; echo >data; files=$(yes data | head -n 200); \
                                while :; do sync -d $files 2>>why; echo >>done; done";

    struct Writer {
        processes: Processes,
        folder: tempfile::TempDir,
        disks: TracedDisks,
    }

    impl Writer {
        /// Starts a writer. Prints a note and returns `None` if the tracer is not installed.
        fn start() -> Option<Writer> {
            Writer::with_script(WRITER)
        }

        fn with_script(script: &str) -> Option<Writer> {
            skip::has_strace().then(check_tracer)?.map_err(skip::unavailable).ok()?;
            let folder = tempfile::tempdir().unwrap();
            let processes = Processes::new().unwrap();
            let mut command = Command::new("sh");
            command.args(["-c", script]).current_dir(folder.path());
            processes.start((0, 0), command, Stdio::null(), &folder.path().join("log")).unwrap();
            let writer = Writer { processes, folder, disks: TracedDisks::default() };
            writer.wait_for("done", 1);
            Some(writer)
        }

        fn inject(&mut self, fault: DiskFault) -> io::Result<()> {
            let process = self.processes.pids_of_node(0)[0];
            self.disks.inject(ReplicaId(0), fault, process, &self.folder.path().join("server"))
        }

        fn count(&self, file: &str) -> usize {
            fs::read(self.folder.path().join(file)).map_or(0, |lines| lines.len())
        }

        fn wait_until_held(&self) {
            let deadline = Instant::now() + protocol_core::patient(Duration::from_secs(20));
            while self.disks.effects(ReplicaId(0)).held == 0 {
                assert!(Instant::now() < deadline, "no flush was held");
                std::thread::sleep(POLL_INTERVAL);
            }
        }

        fn wait_for(&self, file: &str, more: usize) {
            let before = self.count(file);
            while self.count(file) < before + more {
                std::thread::sleep(POLL_INTERVAL);
            }
        }
    }

    #[test]
    fn flushes_stall_until_the_disk_heals() {
        let Some(mut writer) = Writer::start() else { return };
        writer.inject(DiskFault::Stall).unwrap();
        writer.wait_until_held();
        let before = writer.count("done");
        std::thread::sleep(Duration::from_millis(300));
        assert!(writer.count("done") <= before + 1, "one may have been over when it was held");
        writer.inject(DiskFault::Heal).unwrap();
        writer.wait_for("done", 5);
        assert!(writer.disks.effects(ReplicaId(0)).held >= 1);
        assert_eq!((writer.disks.effects(ReplicaId(0)).failed, writer.count("failed")), (0, 0));
    }

    #[test]
    fn writes_to_a_synchronous_file_are_flushes() {
        let script = "yes | dd of=data bs=1 oflag=dsync status=none & echo >done; \
                      while :; do echo >>done; sleep 0.01; done";
        let Some(mut writer) = Writer::with_script(script) else { return };
        writer.wait_for("data", 1);
        writer.inject(DiskFault::Stall).unwrap();
        writer.wait_until_held();
        let before = writer.count("data");
        writer.wait_for("done", 5);
        assert_eq!(writer.count("data"), before, "only the synchronous file stalls");
        writer.inject(DiskFault::Heal).unwrap();
        writer.wait_for("data", 1);
    }

    #[test]
    fn flushes_fail_until_the_disk_heals() {
        let Some(mut writer) = Writer::start() else { return };
        writer.inject(DiskFault::Fail).unwrap();
        writer.wait_for("failed", 3);
        let why = fs::read_to_string(writer.folder.path().join("why")).unwrap();
        assert!(why.is_empty() || why.contains("Input/output error"), "{why}");
        writer.inject(DiskFault::Heal).unwrap();
        writer.wait_for("done", 5);
        assert!(writer.disks.effects(ReplicaId(0)).failed >= 3);
    }

    #[test]
    fn ending_a_fault_does_not_cause_enosys() {
        let Some(mut writer) = Writer::with_script(EAGER_WRITER) else { return };
        let why = writer.folder.path().join("why");
        let mut clean_ends = 0;
        for fault in [DiskFault::Fail, DiskFault::FailOnce, DiskFault::Stall].into_iter().cycle().take(90) {
            writer.inject(fault).unwrap();
            while writer.disks.effects(ReplicaId(0)) == DiskSeen::default() {
                std::thread::sleep(POLL_INTERVAL);
            }
            let ended = writer.inject(DiskFault::Heal);
            writer.wait_for("done", 1);
            let said = fs::read_to_string(&why).unwrap();
            assert!(ended.is_err() || !said.contains("not implemented"), "{fault:?} gave ENOSYS");
            clean_ends += usize::from(ended.is_ok() && said.contains("Input/output error"));
            fs::write(&why, "").unwrap();
        }
        assert!(clean_ends > 0);
    }

    #[test]
    fn a_helper_that_has_just_ended_does_not_prevent_a_fault() {
        let Some(mut writer) = Writer::start() else { return };
        let mut helper = Command::new("true").spawn().unwrap();
        while is_alive(helper.id()) {
            std::thread::sleep(POLL_INTERVAL);
        }
        let processes = [helper.id(), writer.processes.pids_of_node(0)[0]];
        let attached =
            writer.disks.attach(ReplicaId(0), &processes, &[], &writer.folder.path().join("calls"));
        helper.wait().unwrap();
        attached.unwrap();
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn permission_error_is_a_refusal_only_for_live_processes() {
        let line =
            |whom: &str| format!("strace: attach: ptrace(PTRACE_SEIZE, {whom}): Operation not permitted");
        assert!(
            is_permission_error(&line(&std::process::id().to_string())) && is_permission_error(&line("..."))
        );
        assert!(
            !is_permission_error(&line("1073741823")) && !is_permission_error("strace: Process 1 attached")
        );
    }

    #[test]
    fn a_tracer_without_a_fault_only_counts() {
        let Some(mut writer) = Writer::start() else { return };
        writer.inject(DiskFault::Slow(Duration::ZERO)).unwrap();
        writer.wait_for("done", 5);
        writer.inject(DiskFault::Heal).unwrap();
        let seen = writer.disks.effects(ReplicaId(0));
        // The count omits processes that began before the tracer attached, or that exited after being listed.
        assert!(seen.held >= 3 && seen.failed == 0, "{seen:?}");
    }

    #[test]
    fn impossible_faults_fail_and_leave_no_tracer_attached() {
        let Some(mut writer) = Writer::start() else { return };
        assert!(
            writer
                .inject(DiskFault::Full)
                .unwrap_err()
                .to_string()
                .contains("fsync calls can be intercepted")
        );
        assert!(writer.inject(DiskFault::PowerFailure).is_err());
        // This process id stands for a process that exited before the tracer attached.
        let gone = writer.disks.inject(ReplicaId(0), DiskFault::Stall, 0x3FFF_FFFF, writer.folder.path());
        assert!(gone.unwrap_err().to_string().contains("its fsync calls can't be intercepted"));
        writer.wait_for("done", 5);
    }
}
