//! Ends every child process and its descendants, however this process ends.
//!
//! A process group is not enough, because daemons and helpers leave it. On Linux a child therefore also gets a mark
//! that all its descendants inherit and that anybody can read in `/proc`: a unique value for its limit of file locks,
//! which the kernel no longer enforces. Unlike an environment variable or an open file, the mark survives a cleared
//! environment, a changed process title and closed files.
//!
//! A guard process, which is a shell that waits until a pipe from this process closes, kills every process that still
//! has such a mark.

use std::hash::{BuildHasher, RandomState};
use std::io::{self, Read, Seek};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::{LazyLock, Mutex};

use protocol_core::locked;
use rustix::process::{Pid, Signal, kill_process, kill_process_group};

/// A mark ends in the seven digits of the child's process id.
const PID_RANGE: u64 = 10_000_000;
/// The leading digits of a mark, which are the same for all children of this process.
static MARK_PREFIX: LazyLock<u64> =
    LazyLock::new(|| 10_000_000_000 + RandomState::new().hash_one(0) % 80_000_000_000);
const MARK_LIMIT_NAME: &str = "Max file locks";
/// The guard's script. It repeats its search until no new process appears, because a process may fork while being
/// killed.
const GUARD_SCRIPT: &str = r#"read -r _
PATH=/usr/bin:/bin:$PATH before=
for _ in 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16; do
    found=$(grep -lsE "^$1 +$2[0-9]{7} " /proc/[0-9]*/limits)
    [ "$found" = "$before" ] && break
    before=$found
    for file in $found; do file=${file%/limits}; kill -9 "${file#/proc/}"; done
done"#;
const MAX_KILL_ROUNDS: usize = 16;

/// Makes a command's process and its descendants end with this process. The command's own process also ends with the
/// thread that starts it. Signals from the terminal, such as Ctrl-C, do not reach these processes.
///
/// The process also permits any other process to trace it. Disk faults need this, because some systems otherwise allow
/// only parents to trace.
#[expect(unsafe_code, reason = "the only way to do something between fork and exec")]
pub fn die_with_parent(command: &mut Command) {
    command.process_group(0);
    #[cfg(target_os = "linux")]
    {
        start_guard();
        let run = *MARK_PREFIX;
        // SAFETY: only async-signal-safe operations are allowed between fork and exec, and these are system calls that
        // allocate nothing.
        unsafe {
            command.pre_exec(move || {
                // This fails on systems that do not restrict tracing.
                rustix::process::set_ptracer(rustix::process::PTracer::Any).ok();
                set_mark(Some(run * PID_RANGE + u64::from(std::process::id())));
                Ok(rustix::process::set_parent_process_death_signal(Some(Signal::KILL))?)
            });
        }
    }
}

/// Sets or clears this process's mark. This fails if the hard limit is finite, which leaves only the process group.
#[cfg(target_os = "linux")]
fn set_mark(mark: Option<u64>) {
    use rustix::process::{Resource, Rlimit, setrlimit};
    setrlimit(Resource::Locks, Rlimit { current: mark, maximum: None }).ok();
}

#[cfg(target_os = "linux")]
#[expect(unsafe_code, reason = "the only way to do something between fork and exec")]
fn start_guard() {
    static STARTED: Mutex<Option<Child>> = Mutex::new(None);
    let mut started = locked(&STARTED);
    if started.as_mut().is_some_and(|guard| matches!(guard.try_wait(), Ok(None))) {
        return;
    }
    let mut guard = Command::new("/bin/sh");
    guard
        .args(["-c", GUARD_SCRIPT, "consensus-bench-guard", MARK_LIMIT_NAME, &MARK_PREFIX.to_string()])
        .current_dir("/");
    guard.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).process_group(0);
    // SAFETY: this is one system call that allocates nothing.
    // The mark is cleared because this process may be the child of another run, whose end must not kill the guard
    // before it has done its work.
    unsafe {
        guard.pre_exec(|| {
            set_mark(None);
            Ok(())
        });
    }
    // Without a shell, children still end with their parent.
    *started = guard.spawn().ok();
}

/// Returns a child and all its living descendants, or only the child if the system does not list them.
pub(crate) fn family_of(child: u32) -> Vec<u32> {
    let members = Vec::from_iter(family_members(child).map(|(process, _)| process));
    if members.is_empty() { vec![child] } else { members }
}

/// Returns a child and its living descendants, each with a flag for whether it is in the child's process group.
fn family_members(child: u32) -> impl Iterator<Item = (u32, bool)> {
    let mark = (*MARK_PREFIX * PID_RANGE + u64::from(child)).to_string();
    let member = move |process: u32| {
        // Kernel threads are in no process group.
        let group = live_process_group(process).filter(|&group| group != 0)?;
        let is_marked = || {
            let limits = std::fs::read_to_string(format!("/proc/{process}/limits")).ok()?;
            Some(limits.split_once(MARK_LIMIT_NAME)?.1.split_ascii_whitespace().next()? == mark)
        };
        (group == child || is_marked()?).then_some((process, group == child))
    };
    let all = std::fs::read_dir("/proc").into_iter().flatten().flatten();
    all.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).filter_map(member)
}

/// Returns whether a process exists and has not exited. Returns `false` if the system does not report this.
pub(crate) fn is_alive(process: u32) -> bool {
    live_process_group(process).is_some()
}

fn live_process_group(process: u32) -> Option<u32> {
    let stat = std::fs::read_to_string(format!("/proc/{process}/stat")).ok()?;
    let mut fields = stat.rsplit_once(')')?.1.split_ascii_whitespace();
    let (state, group) = (fields.next()?, fields.nth(1)?.parse().ok()?);
    (!matches!(state, "Z" | "X")).then_some(group)
}

/// Sends a signal once to a child and to each of its descendants. Returns the number that had left its process group.
pub(crate) fn signal_family(child: u32, signal: Signal) -> usize {
    let id = |process: u32| Pid::from_raw(process as i32);
    if let Some(group) = id(child) {
        kill_process_group(group, signal).ok();
    }
    let others =
        family_members(child).filter(|(_, is_in_group)| !is_in_group).filter_map(|(process, _)| id(process));
    others.filter(|process| kill_process(*process, signal).is_ok()).count()
}

/// Kills a child and its descendants, and waits for the child.
pub fn end_group(child: &mut Child) {
    for _ in 0..MAX_KILL_ROUNDS {
        if signal_family(child.id(), Signal::KILL) == 0 {
            break;
        }
    }
    child.wait().ok();
}

/// Runs a command to completion, and returns its status and all its output. Processes that it leaves running are
/// killed, and cannot block the call by holding a pipe open.
pub fn output_of(mut command: Command) -> io::Result<(ExitStatus, String)> {
    let (mut file, mut printed) = (tempfile::tempfile()?, Vec::new());
    die_with_parent(&mut command);
    let mut child =
        command.stdin(Stdio::null()).stdout(file.try_clone()?).stderr(file.try_clone()?).spawn()?;
    let status = child.wait();
    end_group(&mut child);
    file.rewind()?;
    file.read_to_end(&mut printed)?;
    Ok((status?, String::from_utf8_lossy(&printed).into()))
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use std::io::{BufRead, BufReader};

    use super::*;

    /// A script that starts a helper outside its parent's group, environment and open files, and prints the helper's
    /// id.
    const DAEMON: &str = "setsid env -i sh -c 'echo \"helper $$\"; exec sleep 600 >&- 2>&-' & wait";
    const VICTIM: &str = "CONSENSUS_BENCH_SUPERVISED";

    fn start() -> Child {
        let mut command = Command::new("sh");
        command.args(["-c", DAEMON]);
        die_with_parent(&mut command);
        if std::env::var_os(VICTIM).is_none() {
            command.stdout(Stdio::piped());
        }
        command.spawn().unwrap()
    }

    fn helper_of(child: &mut Child) -> u32 {
        let mut lines = BufReader::new(child.stdout.as_mut().unwrap()).lines();
        lines.find_map(|line| line.ok()?.rsplit_once("helper ")?.1.parse().ok()).unwrap()
    }

    fn wait_for_end(process: u32) {
        let deadline = std::time::Instant::now() + protocol_core::patient(std::time::Duration::from_secs(20));
        while std::fs::read_to_string(format!("/proc/{process}/stat"))
            .is_ok_and(|stat| !stat.contains(") Z "))
        {
            assert!(std::time::Instant::now() < deadline, "process {process} still runs");
            std::thread::sleep(std::time::Duration::from_millis(2));
        }
    }

    #[test]
    fn killing_a_child_ends_only_its_own_daemon() {
        let (mut one, mut other) = (start(), start());
        let helpers = [helper_of(&mut one), helper_of(&mut other)];
        end_group(&mut one);
        wait_for_end(helpers[0]);
        assert!(family_of(other.id()).contains(&helpers[1]));
        end_group(&mut other);
    }

    #[test]
    fn a_daemon_ends_when_this_process_is_killed() {
        if std::env::var_os(VICTIM).is_some() {
            start().wait().unwrap();
            return;
        }
        let mut victim = Command::new(std::env::current_exe().unwrap());
        victim.args(["a_daemon_ends_when_this_process_is_killed", "--nocapture"]).env(VICTIM, "1");
        let mut victim = victim.stdout(Stdio::piped()).spawn().unwrap();
        let helper = helper_of(&mut victim);
        victim.kill().unwrap();
        victim.wait().unwrap();
        wait_for_end(helper);
    }

    #[test]
    fn a_command_that_leaves_a_daemon_behind_still_ends() {
        let mut command = Command::new("sh");
        command.args(["-c", "sleep 600 & echo $!"]);
        wait_for_end(output_of(command).unwrap().1.trim().parse().unwrap());
    }
}
