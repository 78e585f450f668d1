//! Reaches every child process and its descendants with signals, and ends them however this process ends.
//!
//! A process group is not enough, because daemons and helpers leave it. On Linux they are found as the child's
//! [`family`], and a [`guard`] kills them if this process is killed.

mod family;
mod guard;
mod process_table;
mod signals;
#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests;

use std::os::unix::process::CommandExt;
use std::process::{Child, Command};

use protocol_core::notices;

pub(crate) use family::{descendants, family_of, is_alive, members, remember_descendants};
pub(crate) use guard::spare;
pub(crate) use process_table::Process;
pub(crate) use signals::{Paused, check_signals, kill_all, kill_family, signal_family};

/// Makes a command's process and its descendants end with this process. The command's own process also ends with the
/// thread that starts it, and becomes the parent of its orphaned descendants. Signals from the terminal, such as
/// Ctrl-C, do not reach these processes.
///
/// The process also permits any other process to trace it. Disk faults need this, because some systems otherwise allow
/// only parents to trace.
pub fn die_with_parent(command: &mut Command) {
    command.process_group(0);
    die_with_parent_in_foreground(command);
}

/// Works like [`die_with_parent`], but the process stays in this process's group, so that it gets Ctrl-C and can ask
/// for a password.
#[cfg_attr(target_os = "linux", expect(unsafe_code, reason = "the only way to act between fork and exec"))]
#[cfg_attr(not(target_os = "linux"), expect(unused_variables, reason = "only Linux offers this"))]
pub fn die_with_parent_in_foreground(command: &mut Command) {
    #[cfg(target_os = "linux")]
    {
        use rustix::process::{self, PTracer, Signal};

        guard::start();
        let first_mark = guard::mark_for(0);
        // SAFETY: only async-signal-safe operations are allowed between fork and exec, and these are system calls that
        // allocate nothing.
        unsafe {
            command.pre_exec(move || {
                // This fails on systems that do not restrict tracing.
                process::set_ptracer(PTracer::Any).ok();
                // Emulators may lack this, which leaves the mark.
                process::set_child_subreaper(Some(process::getpid())).ok();
                guard::set_mark(first_mark + u64::from(std::process::id()));
                Ok(process::set_parent_process_death_signal(Some(Signal::KILL))?)
            });
        }
    }
}

/// Returns whether this process may send signals to the processes of other users.
pub(crate) fn reaches_other_users() -> bool {
    #[cfg(target_os = "linux")]
    if let Ok(capabilities) = rustix::thread::capabilities(None) {
        return capabilities.effective.contains(rustix::thread::CapabilitySet::KILL);
    }
    rustix::process::geteuid().is_root()
}

/// Keeps a command's process and its descendants from becoming another user through a program such as `sudo`.
#[cfg_attr(target_os = "linux", expect(unsafe_code, reason = "the only way to act between fork and exec"))]
#[cfg_attr(not(target_os = "linux"), expect(unused_variables, reason = "only Linux offers this"))]
pub(crate) fn forbid_new_privileges(command: &mut Command) {
    // SAFETY: this is one system call that allocates nothing.
    #[cfg(target_os = "linux")]
    unsafe {
        command.pre_exec(|| Ok(rustix::thread::set_no_new_privs(true)?));
    }
}

/// Kills a child and its descendants, and waits for them. Prints a warning if one of them can't be ended.
pub fn end_group(child: &mut Child) {
    if let Err(error) = kill_family(child) {
        notices::print(format_args!("warning: a process was left running: {error}"));
    }
}
