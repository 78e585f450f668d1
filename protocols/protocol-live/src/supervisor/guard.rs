//! The marks of child processes, and the guard that kills them if this process can't.
//!
//! A mark is a unique value for the limit of file locks, which the kernel no longer enforces. All descendants inherit
//! it, and anybody can read it in `/proc`. Unlike an environment variable or an open file, it survives a cleared
//! environment, a changed process title and closed files. It does not survive `su` or `sudo`, which reset all limits.
//!
//! The guard is a shell that waits until a pipe from this process closes. It then kills every process that has a mark
//! or was named in the pipe, with its descendants.

use std::hash::{BuildHasher, RandomState};
use std::io::Write;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command};
use std::sync::{LazyLock, Mutex};

use protocol_core::locked;

use super::process_table::Process;

/// A mark ends in the seven digits of the child's process id.
const PID_RANGE: u64 = 10_000_000;
/// The leading digits of a mark, which are the same for all children of this process.
static MARK_PREFIX: LazyLock<u64> =
    LazyLock::new(|| 10_000_000_000 + RandomState::new().hash_one(0) % 80_000_000_000);
const MARK_LIMIT_NAME: &str = "Max file locks";
/// The mark of every guard. A child may be a benchmark itself, whose guard must live until it has done its work.
pub(super) const GUARD_MARK: u64 = 9_999_999_999;

static GUARD: Mutex<Option<Child>> = Mutex::new(None);

/// Returns the mark of a child of this process, and of its descendants.
pub(super) fn mark_for(child: u32) -> u64 {
    *MARK_PREFIX * PID_RANGE + u64::from(child)
}

pub(super) fn mark_of(process: &Process) -> Option<u64> {
    process.number("limits", MARK_LIMIT_NAME)
}

/// Tells the guard to kill a process that has lost its mark.
pub(super) fn entrust(process: &Process) {
    if let Some(guard) = &mut *locked(&GUARD)
        && matches!(guard.try_wait(), Ok(None))
        && let Some(input) = &mut guard.stdin
    {
        // Without a guard, the process still ends with its cluster.
        input.write_all(format!("{}:{}\n", process.id, process.started).as_bytes()).ok();
    }
}

/// Sets this process's mark. This fails if the hard limit is finite.
#[cfg(target_os = "linux")]
pub(super) fn set_mark(mark: u64) {
    use rustix::process::{Resource, Rlimit, setrlimit};
    setrlimit(Resource::Locks, Rlimit { current: Some(mark), maximum: None }).ok();
}

/// Lets a command that cleans up after this process survive it, even if another benchmark supervises this process.
#[cfg_attr(target_os = "linux", expect(unsafe_code, reason = "the only way to act between fork and exec"))]
pub(crate) fn spare(command: &mut Command) {
    command.process_group(0);
    // SAFETY: this is one system call that allocates nothing.
    #[cfg(target_os = "linux")]
    unsafe {
        command.pre_exec(|| {
            set_mark(GUARD_MARK);
            Ok(())
        });
    }
}

/// Starts the guard unless it is running.
#[cfg(target_os = "linux")]
pub(super) fn start() {
    use std::process::Stdio;

    /// A process is stopped before its children are listed, so that it starts no more. The search for marks is
    /// repeated until no new process appears, because a process may fork and exit meanwhile.
    const SCRIPT: &str = r#"limit=$1 prefix=$2 spared=$3 named= before=
while read -r one; do named="$named $one"; done
PATH=/usr/bin:/bin:$PATH
end() {
    grep -qsE "^$limit +$spared " "/proc/$1/limits" && return
    kill -STOP "$1" || return
    for child in $(cat /proc/"$1"/task/*/children); do end "$child"; done
    kill -9 "$1"
}
for one in $named; do
    read -r stat <"/proc/${one%:*}/stat" || continue
    set -- ${stat##*) }
    [ "${20}" = "${one#*:}" ] && end "${one%:*}"
done
for _ in 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16; do
    found=$(grep -lsE "^$limit +$prefix[0-9]{7} " /proc/[0-9]*/limits)
    [ "$found" = "$before" ] && break
    before=$found
    for file in $found; do file=${file%/limits}; end "${file#/proc/}"; done
done"#;

    let mut started = locked(&GUARD);
    if started.as_mut().is_some_and(|guard| matches!(guard.try_wait(), Ok(None))) {
        return;
    }
    let mut guard = Command::new("/bin/sh");
    guard.args(["-c", SCRIPT, "consensus-bench-guard", MARK_LIMIT_NAME]);
    guard.args([*MARK_PREFIX, GUARD_MARK].map(|number| number.to_string())).current_dir("/");
    guard.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
    spare(&mut guard);
    // Without a shell, children still end with their parent.
    *started = guard.spawn().ok();
}
