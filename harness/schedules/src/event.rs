//! The events of a schedule.

use std::fmt;
use std::time::Duration;

use protocol_core::{DiskFault, Fault, ReplicaId};

use super::operator::OperatorTask;

/// A fault or an operator task.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum ScheduleEvent {
    /// A fault of a replica or a link. [`Fault::Heal`] heals all disks too.
    Fault(Fault),
    /// A replica's disk changes its condition.
    Disk(ReplicaId, DiskCondition),
    /// The operator begins a task.
    Task(OperatorTask, ReplicaId),
}

/// The condition of a disk in a schedule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskCondition {
    /// No flush ends.
    Stalled,
    /// Each flush takes this much longer.
    Slow(Duration),
    /// Every flush fails.
    Failing,
    /// The next flush fails.
    FailingOnce,
    /// Flushes work as usual.
    Healthy,
}

impl DiskCondition {
    /// Converts the condition to the contract's fault type.
    pub(super) fn fault(self) -> DiskFault {
        match self {
            DiskCondition::Stalled => DiskFault::Stall,
            DiskCondition::Slow(by) => DiskFault::Slow(by),
            DiskCondition::Failing => DiskFault::Fail,
            DiskCondition::FailingOnce => DiskFault::FailOnce,
            DiskCondition::Healthy => DiskFault::Heal,
        }
    }
}

impl ScheduleEvent {
    pub(super) fn at(self, at_us: u64) -> TimedEvent {
        TimedEvent { at_us, event: self }
    }
}

/// An event and its time, in microseconds since the start.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct TimedEvent {
    /// The time.
    pub at_us: u64,
    /// The event.
    pub event: ScheduleEvent,
}

impl fmt::Display for TimedEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:>12.3} ms  {}", self.at_us as f64 / 1e3, self.event)
    }
}

/// The alternate form (`{:#}`) is used in schedule files, and does not round.
impl fmt::Display for ScheduleEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            ScheduleEvent::Task(task, ReplicaId(replica)) => write!(f, "{task} {replica}"),
            ScheduleEvent::Disk(ReplicaId(replica), disk) => match disk {
                DiskCondition::Stalled => write!(f, "the disk of {replica} stalls"),
                DiskCondition::Slow(by) if f.alternate() => {
                    write!(f, "flushes of {replica} take {:.3} ms more", by.as_micros() as f64 / 1e3)
                }
                DiskCondition::Slow(by) => write!(f, "flushes of {replica} take {by:?} more"),
                DiskCondition::Healthy => write!(f, "the disk of {replica} recovers"),
                DiskCondition::FailingOnce => write!(f, "the next flush of {replica} fails"),
                DiskCondition::Failing => write!(f, "all flushes of {replica} fail"),
            },
            ScheduleEvent::Fault(fault) => match fault {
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
