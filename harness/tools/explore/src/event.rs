//! The events of a schedule.

use std::fmt;
use std::time::Duration;

use protocol_core::{DiskFault, Fault, ReplicaId};

use super::operator::Task;

/// A fault or an operator task.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Event {
    /// A fault of a replica or a link. [`Fault::Heal`] heals all disks too.
    Fault(Fault),
    /// A replica's disk changes its condition.
    Disk(ReplicaId, Disk),
    /// The operator begins a task.
    Operator(Task, ReplicaId),
}

/// The condition of a disk in a schedule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Disk {
    Stalled,
    /// Each flush takes this much longer.
    Slow(Duration),
    Failing,
    FailingOnce,
    Healthy,
}

impl Disk {
    /// Converts the condition to the contract's fault type.
    pub(super) fn fault(self) -> DiskFault {
        match self {
            Disk::Stalled => DiskFault::Stall,
            Disk::Slow(by) => DiskFault::Slow(by),
            Disk::Failing => DiskFault::Fail,
            Disk::FailingOnce => DiskFault::FailOnce,
            Disk::Healthy => DiskFault::Heal,
        }
    }
}

/// An event and its time, in microseconds since the start.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Timed {
    pub(super) at_us: u64,
    pub(super) event: Event,
}

impl fmt::Display for Timed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:>12.3} ms  {}", self.at_us as f64 / 1e3, self.event)
    }
}

/// The alternate form (`{:#}`) is used in schedule files, and does not round.
impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Event::Operator(task, ReplicaId(replica)) => write!(f, "{task} {replica}"),
            Event::Disk(ReplicaId(replica), disk) => match disk {
                Disk::Stalled => write!(f, "the disk of {replica} stalls"),
                Disk::Slow(by) if f.alternate() => {
                    write!(f, "flushes of {replica} take {:.3} ms more", by.as_micros() as f64 / 1e3)
                }
                Disk::Slow(by) => write!(f, "flushes of {replica} take {by:?} more"),
                Disk::Healthy => write!(f, "the disk of {replica} recovers"),
                Disk::FailingOnce => write!(f, "the next flush of {replica} fails"),
                Disk::Failing => write!(f, "all flushes of {replica} fail"),
            },
            Event::Fault(fault) => match fault {
                Fault::Crash(id) => write!(f, "crash {}", id.0),
                Fault::Restart(id) => write!(f, "restart {}", id.0),
                Fault::Pause(id) => write!(f, "pause {}", id.0),
                Fault::Resume(id) => write!(f, "resume {}", id.0),
                Fault::Cut { from, to } => write!(f, "cut {} to {}", from.0, to.0),
                Fault::Degrade { from: ReplicaId(from), to: ReplicaId(to), extra_delay, loss } => {
                    let delay_ms = extra_delay.as_micros() as f64 / 1e3;
                    let percent = if f.alternate() { 100.0 * loss } else { (100.0 * loss).round() };
                    write!(f, "degrade {from} to {to}: {delay_ms:.3} ms later, {percent} % lost")
                }
                Fault::Heal => write!(f, "heal all links and disks"),
                Fault::Corrupt(id, behaviour) => write!(f, "make {} {}", id.0, behaviour.name()),
            },
        }
    }
}
