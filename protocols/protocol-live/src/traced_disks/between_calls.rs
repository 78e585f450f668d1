//! Finds a moment at which a tracer that fails calls can be ended.
//!
//! The tracer fails a call in two steps: on entry it replaces the call with an invalid one, and on exit it sets the
//! error. If the tracer ends between the two steps, the server gets `ENOSYS`, which some servers take to mean that the
//! file system needs no flushes.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::time::Instant;

use rustix::process::Signal;

use super::{POLL_INTERVAL, contains_bytes, is_tracer_running, tracer_key};
use crate::process::Processes;
use crate::supervisor::Process;
use protocol_core::ReplicaId;

/// Stops the tracer repeatedly until it is caught between calls. Returns `false`, leaving the tracer running, if that
/// does not happen by the deadline.
pub(super) fn stop(tracers: &Processes, id: ReplicaId, log: &Path, deadline: Instant) -> bool {
    while is_tracer_running(tracers, id) {
        let Some(&tracer) = tracers.pids_of_node(id.index()).first() else { break };
        tracers.signal(tracer_key(id), Signal::STOP).ok();
        while !is_stopped(tracer) && is_tracer_running(tracers, id) && Instant::now() < deadline {
            std::thread::sleep(POLL_INTERVAL);
        }
        if is_stopped(tracer) && is_waiting(tracer) && fs::read(log).is_ok_and(|text| !has_open_call(&text)) {
            break;
        }
        tracers.signal(tracer_key(id), Signal::CONT).ok();
        if Instant::now() >= deadline {
            return false;
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    true
}

fn is_stopped(process: u32) -> bool {
    Process::read(process).is_some_and(|process| process.was_stopped())
}

/// Returns whether the tracer is blocked in `wait4(-1, …)`, and has therefore logged every call that it changed. The
/// call's number differs between architectures, so the first argument is checked instead. If the system does not report
/// the call, returns `true` so that the log alone decides.
fn is_waiting(tracer: u32) -> bool {
    let Ok(call) = fs::read_to_string(format!("/proc/{tracer}/syscall")) else { return true };
    call.split(' ').nth(1).is_some_and(|argument| argument.ends_with("ffffffff"))
}

/// Returns whether the last line of any thread is a call without a result.
fn has_open_call(log: &[u8]) -> bool {
    let lines = log.split(|&byte| byte == b'\n').filter(|line| !line.is_empty());
    let last: BTreeMap<_, _> = lines.map(|line| (line.split(|&byte| byte == b' ').next(), line)).collect();
    last.values().any(|line| !contains_bytes(line, b" = ") && !contains_bytes(line, b"+++"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_call_is_open_until_its_thread_has_a_result_or_has_ended() {
        let begun = "12 fsync(7 <unfinished ...>\n13 fsync(9) = -1 EIO (Input/output error) (INJECTED)\n";
        let is_open = |more: &str| has_open_call(format!("{begun}{more}").as_bytes());
        assert!(is_open("") && !has_open_call(b""));
        assert!(!is_open("12 <... fsync resumed>) = -1 EIO (Input/output error) (INJECTED)\n"));
        assert!(!is_open("12 +++ killed by SIGKILL +++\n"));
        assert!(is_open("12 <... fsync resumed>) = 0\n13 fsync(9"));
    }
}
