//! The released types and functions for schedules, and their conversion to and from the [`FaultSchedule`] that is
//! drawn, run and shrunk.
//!
//! [`Action`] cannot get new variants, because released programs may match it exhaustively. A disk is therefore encoded
//! as a replica's link to itself, and an operator task as a link from [`OPERATOR`]. No other file depends on this
//! encoding.

use std::fmt;
use std::time::Duration;

use consensus_bench_data::behaviour;
use protocol_core::{Behaviour, Descriptor, DiskFault, Fault, Protocol, ReplicaId, Settings, SimulationSpec};
use serde::{Deserialize, Serialize};

use super::event::{DiskCondition, ScheduleEvent, TimedEvent};
use super::operator::OperatorTask;
use super::outcome::{ExploreError, Outcome};
use super::repeat::first_difference;
use super::run::{ScheduleResult, run_schedule};
use super::schedule::{Conditions, FaultSchedule, ScheduleParameters};
use super::shrink::minimize;

/// The replica number that represents the operator in an [`Action`].
const OPERATOR: u32 = u32::MAX;

/// The complete description of one run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Schedule {
    /// The seed for the random numbers of links and replicas.
    pub seed: u64,
    /// Size of the cluster.
    pub replicas: usize,
    /// The condition of links without faults.
    pub conditions: Conditions,
    /// The duration of a log flush, in microseconds. A crash during that time loses the data being written.
    pub fsync_us: u64,
    /// The amount by which each replica's clock runs faster than true time.
    pub clock_skew_ppm: Vec<i64>,
    /// Times at which clients send a command, ascending; the first is command 0.
    pub commands_us: Vec<u64>,
    /// Faults, in order of time.
    pub steps: Vec<Step>,
    /// The time at which all faults end, in microseconds.
    pub horizon_us: u64,
}

/// An action and its time, in microseconds since the start.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(from = "WrittenStep", into = "WrittenStep")]
pub struct Step {
    /// The time of the action.
    pub at_us: u64,
    /// The action.
    pub action: Action,
}

/// A fault, as data. A replica's link to itself represents its disk: a cut stalls its flushes, and degrading the link
/// makes them slow or fail.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "fault", rename_all = "snake_case")]
#[allow(missing_docs, reason = "each is the fault of the same name, with its numbers")]
pub enum Action {
    Crash {
        replica: u32,
    },
    Restart {
        replica: u32,
    },
    Pause {
        replica: u32,
    },
    Resume {
        replica: u32,
    },
    Cut {
        from: u32,
        to: u32,
    },
    Degrade {
        from: u32,
        to: u32,
        extra_delay_us: u64,
        loss: f64,
    },
    Heal,
    Corrupt {
        replica: u32,
        #[serde(with = "behaviour::as_name")]
        behaviour: Behaviour,
    },
}

/// A smaller schedule that still fails.
#[derive(Clone, Debug, PartialEq)]
pub struct Shrunk {
    /// The smallest failing schedule that was found.
    pub schedule: Schedule,
    /// The number of runs that shrinking took.
    pub runs: usize,
}

/// Runs a schedule, ends all faults, and checks the final state of clients and replicas.
///
/// An [`Outcome`] without violations is a pass, so a run that is cut off at the event limit is reported as a liveness
/// violation. [`survey`](super::survey) distinguishes the two.
pub fn run(
    protocol: &dyn Protocol,
    settings: &Settings,
    schedule: &Schedule,
) -> Result<Outcome, ExploreError> {
    run_schedule(protocol, settings, &schedule.into(), None).map(ScheduleResult::into_outcome)
}

/// Removes the parts of a schedule that are not needed for `fails` to hold, in at most `budget` runs.
pub fn shrink(schedule: &Schedule, budget: usize, mut fails: impl FnMut(&Schedule) -> bool) -> Shrunk {
    let (inner, runs) = minimize(schedule.into(), budget, |candidate| fails(&candidate.into()));
    Shrunk { schedule: (&inner).into(), runs }
}

/// Runs a schedule twice. Returns a message with the first event that differs, or `None` if both runs are the same.
pub fn differs_again(
    protocol: &dyn Protocol,
    settings: &Settings,
    schedule: &Schedule,
) -> Result<Option<String>, ExploreError> {
    first_difference(protocol, settings, &schedule.into())
}

impl Schedule {
    /// Draws a schedule. Each kind of fault is left out in one seed of four, and the frequencies of the others vary by
    /// two orders of magnitude, because some bugs appear only when other faults are absent (swarm testing, Groce et
    /// al., 2012).
    pub fn draw(plan: &ScheduleParameters) -> Schedule {
        (&FaultSchedule::draw(plan)).into()
    }

    /// Draws a schedule that the protocol tolerates. Crashes, cuts and disk faults are left out if the protocol
    /// guarantees nothing under them.
    pub fn borne(
        protocol: &Descriptor,
        settings: &Settings,
        plan: &ScheduleParameters,
        seed: u64,
    ) -> Schedule {
        (&FaultSchedule::draw_tolerated(protocol, settings, plan, seed)).into()
    }

    /// Draws a schedule that the protocol tolerates, and adds the operator tasks that it supports, such as membership
    /// changes and snapshots.
    pub fn of(
        protocol: &dyn Protocol,
        settings: &Settings,
        plan: &ScheduleParameters,
        seed: u64,
    ) -> Schedule {
        (&FaultSchedule::for_protocol(protocol, settings, plan, seed)).into()
    }

    /// Returns the specification of the simulated cluster.
    pub fn spec(&self, settings: &Settings) -> SimulationSpec {
        FaultSchedule::from(self).spec(settings)
    }

    /// Returns the number of steps and commands, which shrinking reduces.
    pub fn size(&self) -> usize {
        self.steps.len() + self.commands_us.len()
    }
}

impl Action {
    /// Returns the affected replica and its disk fault, or `None` if this is not a disk fault.
    pub fn of_disk(self) -> Option<(ReplicaId, DiskFault)> {
        match ScheduleEvent::from(self) {
            ScheduleEvent::Disk(replica, disk) => Some((replica, disk.fault())),
            ScheduleEvent::Fault(_) | ScheduleEvent::Task(..) => None,
        }
    }

    /// Converts the action to the contract's fault type.
    pub fn fault(self) -> Fault {
        match self {
            Action::Crash { replica } => Fault::Crash(ReplicaId(replica)),
            Action::Restart { replica } => Fault::Restart(ReplicaId(replica)),
            Action::Pause { replica } => Fault::Pause(ReplicaId(replica)),
            Action::Resume { replica } => Fault::Resume(ReplicaId(replica)),
            Action::Cut { from, to } => Fault::Cut { from: ReplicaId(from), to: ReplicaId(to) },
            Action::Degrade { from, to, extra_delay_us, loss } => Fault::Degrade {
                from: ReplicaId(from),
                to: ReplicaId(to),
                extra_delay: Duration::from_micros(extra_delay_us),
                loss,
            },
            Action::Heal => Fault::Heal,
            Action::Corrupt { replica, behaviour } => Fault::Corrupt(ReplicaId(replica), behaviour),
        }
    }
}

impl From<Action> for ScheduleEvent {
    fn from(action: Action) -> ScheduleEvent {
        match action {
            Action::Degrade { from: OPERATOR, to, extra_delay_us: number, .. }
                if number < OperatorTask::ALL.len() as u64 =>
            {
                ScheduleEvent::Task(OperatorTask::ALL[number as usize], ReplicaId(to))
            }
            Action::Cut { from, to } if from == to => Self::Disk(ReplicaId(to), DiskCondition::Stalled),
            Action::Degrade { from, to, extra_delay_us, loss } if from == to => {
                let disk = match loss {
                    0.0 if extra_delay_us == 0 => DiskCondition::Healthy,
                    0.0 => DiskCondition::Slow(Duration::from_micros(extra_delay_us)),
                    1.0 => DiskCondition::Failing,
                    _ => DiskCondition::FailingOnce,
                };
                ScheduleEvent::Disk(ReplicaId(to), disk)
            }
            _ => ScheduleEvent::Fault(action.fault()),
        }
    }
}

impl From<ScheduleEvent> for Action {
    fn from(event: ScheduleEvent) -> Action {
        let degrade = |from, to, extra_delay: Duration, loss| Action::Degrade {
            from,
            to,
            extra_delay_us: extra_delay.as_micros() as u64,
            loss,
        };
        match event {
            ScheduleEvent::Task(task, id) => degrade(OPERATOR, id.0, Duration::from_micros(task as u64), 0.0),
            ScheduleEvent::Disk(ReplicaId(id), disk) => match disk {
                DiskCondition::Stalled => Action::Cut { from: id, to: id },
                DiskCondition::Slow(by) => degrade(id, id, by, 0.0),
                DiskCondition::Failing => degrade(id, id, Duration::ZERO, 1.0),
                DiskCondition::FailingOnce => degrade(id, id, Duration::ZERO, 0.5),
                DiskCondition::Healthy => degrade(id, id, Duration::ZERO, 0.0),
            },
            ScheduleEvent::Fault(fault) => match fault {
                Fault::Crash(id) => Action::Crash { replica: id.0 },
                Fault::Restart(id) => Action::Restart { replica: id.0 },
                Fault::Pause(id) => Action::Pause { replica: id.0 },
                Fault::Resume(id) => Action::Resume { replica: id.0 },
                Fault::Cut { from, to } => Action::Cut { from: from.0, to: to.0 },
                Fault::Degrade { from, to, extra_delay, loss } => degrade(from.0, to.0, extra_delay, loss),
                Fault::Heal => Action::Heal,
                Fault::Corrupt(id, behaviour) => Action::Corrupt { replica: id.0, behaviour },
            },
        }
    }
}

impl From<&Step> for TimedEvent {
    fn from(step: &Step) -> TimedEvent {
        TimedEvent { at_us: step.at_us, event: step.action.into() }
    }
}

impl From<&Schedule> for FaultSchedule {
    fn from(schedule: &Schedule) -> FaultSchedule {
        let &Schedule { seed, replicas, conditions, fsync_us, horizon_us, .. } = schedule;
        let clock_skew_ppm = schedule.clock_skew_ppm.clone();
        let commands_us = schedule.commands_us.clone();
        let events = schedule.steps.iter().map(TimedEvent::from).collect();
        FaultSchedule {
            seed,
            replicas,
            conditions,
            fsync_us,
            clock_skew_ppm,
            commands_us,
            events,
            horizon_us,
            strikes: Vec::new(),
            variation: None,
        }
    }
}

impl From<&FaultSchedule> for Schedule {
    fn from(inner: &FaultSchedule) -> Schedule {
        let &FaultSchedule { seed, replicas, conditions, fsync_us, horizon_us, .. } = inner;
        let clock_skew_ppm = inner.clock_skew_ppm.clone();
        let commands_us = inner.commands_us.clone();
        let step = |&TimedEvent { at_us, event }: &TimedEvent| Step { at_us, action: event.into() };
        let steps = inner.events.iter().map(step).collect();
        Schedule { seed, replicas, conditions, fsync_us, clock_skew_ppm, commands_us, steps, horizon_us }
    }
}

/// The JSON representation of a step.
#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum WrittenStep {
    Task {
        at_us: u64,
        change: OperatorTask,
        replica: u32,
    },
    Fault {
        at_us: u64,
        #[serde(flatten)]
        action: Action,
    },
}

impl From<Step> for WrittenStep {
    fn from(Step { at_us, action }: Step) -> Self {
        match action.into() {
            ScheduleEvent::Task(change, ReplicaId(replica)) => WrittenStep::Task { at_us, change, replica },
            ScheduleEvent::Fault(_) | ScheduleEvent::Disk(..) => WrittenStep::Fault { at_us, action },
        }
    }
}

impl From<WrittenStep> for Step {
    fn from(written: WrittenStep) -> Self {
        match written {
            WrittenStep::Task { at_us, change, replica } => {
                Step { at_us, action: ScheduleEvent::Task(change, ReplicaId(replica)).into() }
            }
            WrittenStep::Fault { at_us, action } => Step { at_us, action },
        }
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        TimedEvent::from(self).fmt(f)
    }
}

impl fmt::Display for Schedule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        FaultSchedule::from(self).fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_event_survives_the_released_types_and_json() {
        for seed in 0..50 {
            let plan = ScheduleParameters {
                seed,
                replicas: 7,
                liars: 2,
                behaviours: &Behaviour::LIES,
                ..ScheduleParameters::default()
            };
            let mut inner = FaultSchedule::draw(&plan);
            let tasks = OperatorTask::ALL.map(|task| ScheduleEvent::Task(task, ReplicaId(2)).at(7));
            inner.events.extend(tasks);
            let json = serde_json::to_string(&Schedule::from(&inner)).unwrap();
            assert!(json.contains(r#"{"at_us":7,"change":"remove","replica":2}"#), "{json}");
            let read: Schedule = serde_json::from_str(&json).unwrap();
            assert_eq!(read.steps, Schedule::from(&inner).steps, "seed {seed}");
            assert_eq!(FaultSchedule::from(&read).events, inner.events, "seed {seed}");
        }
    }

    #[test]
    fn released_actions_keep_their_meaning() {
        let degrade = |from, extra_delay_us, loss| Action::Degrade { from, to: 1, extra_delay_us, loss };
        for (action, meaning) in [
            (degrade(u32::MAX, 0, 0.0), "add member 1"),
            (degrade(u32::MAX, 3, 0.0), "compact the log of 1"),
            (Action::Cut { from: 1, to: 1 }, "the disk of 1 stalls"),
            (degrade(1, 2_000, 0.0), "flushes of 1 take 2ms more"),
            (degrade(1, 0, 1.0), "all flushes of 1 fail"),
            (degrade(1, 0, 0.5), "the next flush of 1 fails"),
            (degrade(1, 0, 0.0), "the disk of 1 recovers"),
            (degrade(0, 2_000, 0.5), "degrade 0 to 1: 2.000 ms later, 50 % lost"),
        ] {
            assert!(Step { at_us: 0, action }.to_string().ends_with(meaning), "{meaning}");
            assert_eq!(Action::from(ScheduleEvent::from(action)), action);
        }
    }
}
