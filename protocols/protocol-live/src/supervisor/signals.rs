//! Signals the family of a child, and checks that the signals took effect.
//!
//! The child's process group is signalled first, so that the search for other members does not delay a fault.

use std::io;
use std::process::Child;
use std::time::{Duration, Instant};

use protocol_core::patient;
use rustix::io::Errno;
use rustix::process::{Pid, Signal, kill_process, kill_process_group, test_kill_process};

use super::family::{forget, is_reused, members, remember_descendants};
use super::process_table::Process;

/// The time in which a process must stop or exit after its signal. It may have to wait for a disk first.
const EFFECT_TIMEOUT: Duration = Duration::from_secs(8);
/// The time in which a paused process must be stopped again. It runs briefly when a tracer or a disk releases it.
const STILL_STOPPED_TIMEOUT: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_micros(500);
/// The maximum number of searches for processes that were started while the others were being signalled.
const MAX_ROUNDS: usize = 16;

/// Sends a signal once to a child and to each of its descendants. Fails if one of them may not be signalled.
pub(crate) fn signal_family(child: u32, signal: Signal) -> io::Result<()> {
    let to_group = signal_group(child, signal);
    // A signal to a group succeeds if any member receives it.
    let to_member = |one: &Process| if one.group == child { check_signals(one) } else { send(one, signal) };
    members(child).iter().map(to_member).fold(Ok(()), Result::and).and(to_group)
}

/// Kills a child and its descendants, and waits until all are gone. Fails with the first one that is not.
pub(crate) fn kill_family(child: &mut Child) -> io::Result<()> {
    let id = child.id();
    remember_descendants(id);
    // A refusal is reported below, for the process that it concerns.
    signal_group(id, Signal::KILL).ok();
    kill_all(|| members(id), |process| process.group == id)?;
    child.kill().map_err(|error| refusal(format_args!("process {id}"), error))?;
    forget(id);
    child.wait().map(drop)
}

/// Kills the processes that `find` returns, and waits until all are gone. `is_dying` tells which of them have been
/// killed already.
pub(crate) fn kill_all(
    find: impl Fn() -> Vec<Process>,
    is_dying: impl Fn(&Process) -> bool,
) -> io::Result<()> {
    let mut all = Vec::new();
    let mut sent = Ok(());
    // A process is stopped first, because a child that it started just before its death could not be recognised.
    for _ in 0..MAX_ROUNDS {
        let known = |one: &Process| all.iter().any(|other: &Process| other.id == one.id);
        let new: Vec<_> = find().into_iter().filter(|one| !known(one)).collect();
        let stopped = new.iter().filter(|one| !is_dying(one) && send(one, Signal::STOP).is_ok()).count();
        all.extend(new);
        if stopped == 0 {
            break;
        }
    }
    all.retain(|process| match send(process, Signal::KILL) {
        Ok(()) => true,
        Err(error) => {
            sent = Err(error);
            false
        }
    });
    let is_gone = |one: &Process| wait_for(one, Process::is_gone, EFFECT_TIMEOUT, "still runs after SIGKILL");
    all.iter().try_for_each(is_gone).and(sent)
}

/// The processes of a family that were seen to stop.
#[derive(Default)]
pub(crate) struct Paused(Vec<Process>);

impl Paused {
    /// Stops a child and its descendants, and waits until none of their threads runs.
    pub(crate) fn stop(child: u32) -> io::Result<Paused> {
        let to_group = signal_group(child, Signal::STOP);
        // The threads of a traced process stop only with the help of its tracer.
        let tracer = Process::read(child).and_then(|process| process.number("status", "TracerPid:"));
        let mut stopped: Vec<Process> = Vec::new();
        for _ in 0..MAX_ROUNDS {
            let is_new = |one: &Process| {
                Some(one.id.into()) != tracer && stopped.iter().all(|other| other.id != one.id)
            };
            let new: Vec<_> = members(child).into_iter().filter(is_new).collect();
            // Parents stop first and continue last, because `su` and `sudo` stop themselves if they see a stopped child.
            for process in &new {
                send(process, Signal::STOP)?;
                wait_for(process, Process::is_stopped, EFFECT_TIMEOUT, "still runs after SIGSTOP")?;
            }
            let is_complete = new.iter().all(|process| process.group == child);
            stopped.extend(new);
            if is_complete {
                return to_group.map(|()| Paused(stopped));
            }
        }
        Err(io::Error::other("it keeps starting new processes"))
    }

    /// Continues a child and its descendants. Fails if something else has continued one of them before.
    pub(crate) fn resume(self, child: u32) -> io::Result<()> {
        let problem = "was continued by another program during the pause";
        let stayed = self
            .0
            .iter()
            .try_for_each(|one| wait_for(one, Process::is_stopped, STILL_STOPPED_TIMEOUT, problem));
        let sent = self.0.iter().rev().map(|process| send(process, Signal::CONT)).fold(Ok(()), Result::and);
        stayed.and(sent).and(signal_family(child, Signal::CONT))
    }
}

/// Checks that this process may send signals to another.
pub(crate) fn check_signals(process: &Process) -> io::Result<()> {
    deliver(process.id, test_kill_process).map_err(|error| refusal(process, error))
}

fn send(process: &Process, signal: Signal) -> io::Result<()> {
    if Process::read(process.id).is_none_or(|now| now.started != process.started) {
        return Ok(());
    }
    deliver(process.id, |id| kill_process(id, signal)).map_err(|error| refusal(process, error))
}

fn signal_group(child: u32, signal: Signal) -> io::Result<()> {
    if is_reused(child) {
        return Ok(());
    }
    let sent = deliver(child, |group| kill_process_group(group, signal));
    sent.map_err(|error| refusal(format_args!("process {child}"), error))
}

/// Calls a function that sends a signal. A receiver that has exited is no error.
fn deliver(id: u32, send: impl FnOnce(Pid) -> Result<(), Errno>) -> io::Result<()> {
    match Pid::from_raw(id as i32).map(send) {
        Some(Err(error)) if error != Errno::SRCH => Err(error.into()),
        _ => Ok(()),
    }
}

fn refusal(process: impl std::fmt::Display, error: io::Error) -> io::Error {
    let why = format!("{process} can't be signalled: {error}; run the benchmark as that user or as root");
    io::Error::new(error.kind(), why)
}

fn wait_for(
    process: &Process,
    state: fn(&Process) -> bool,
    limit: Duration,
    problem: &str,
) -> io::Result<()> {
    let began = Instant::now();
    loop {
        // The time is read first, so that a delay of this thread does not count against the process.
        let waited = began.elapsed();
        if state(process) {
            return Ok(());
        }
        if waited > limit && waited > patient(limit) {
            return Err(io::Error::other(format!("{process} {problem}")));
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}
