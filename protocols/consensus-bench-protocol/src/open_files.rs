//! Raises this process's limit of open files, or names it before a cluster runs into it.

use std::io;

/// The files that a run opens besides those of its cluster: runtimes, results and the history.
#[cfg(target_os = "linux")]
const SPARE_FILES: u64 = 32;
/// The limit is raised to this many times the estimate, which is a lower bound.
#[cfg(target_os = "linux")]
const HEADROOM: u64 = 16;

/// Returns the number of sockets of replicas that are connected by TCP within one process.
pub fn of_tcp_links(replicas: usize) -> usize {
    replicas + 2 * replicas * replicas.saturating_sub(1)
}

/// Makes room for at least `count` further open files. Fails with the remedy if the hard limit is too low.
#[cfg(target_os = "linux")]
pub fn reserve(count: usize) -> io::Result<()> {
    use rustix::io::Errno;
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

    // Otherwise two threads could raise the limit at once, and the lower value could win.
    static RAISING: std::sync::Mutex<()> = std::sync::Mutex::new(());
    let _raising = crate::lock::locked(&RAISING);
    let Rlimit { current: Some(mut allowed), maximum } = getrlimit(Resource::Nofile) else { return Ok(()) };
    let open = match std::fs::read_dir("/proc/self/fd") {
        Ok(files) => files.count() as u64,
        Err(error) if Errno::from_io_error(&error) == Some(Errno::MFILE) => allowed,
        Err(_) => 0,
    };
    let needed = open + count as u64 + SPARE_FILES;
    let wanted = (needed * HEADROOM).min(maximum.unwrap_or(u64::MAX));
    if allowed < wanted && setrlimit(Resource::Nofile, Rlimit { current: Some(wanted), maximum }).is_ok() {
        allowed = wanted;
    }
    if allowed >= needed {
        return Ok(());
    }
    Err(io::Error::other(format!(
        "it needs at least {needed} open files, but this process may open only {allowed}: raise `ulimit -n`, or use \
         fewer replicas"
    )))
}

/// Does nothing, because the limit is known only on Linux.
#[cfg(not(target_os = "linux"))]
pub fn reserve(_count: usize) -> io::Result<()> {
    Ok(())
}
