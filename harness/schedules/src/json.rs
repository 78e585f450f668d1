//! Writes a plain schedule as the JSON of `explore`. In that form a replica's link to itself stands for its disk: a cut stalls
//! its flushes, and a degraded link makes them slow or fail.

use std::time::Duration;

use protocol_core::{Fault, ReplicaId};
use serde::{Serialize, Serializer};
use serde_json::{Value, json};

use super::event::{DiskCondition, ScheduleEvent, TimedEvent};
use super::outcome::Violation;
use super::schedule::Schedule;

/// Serializes a shrunk schedule with its violations, or null if it is a varied one, which this form can't hold.
pub(super) fn serialize_plain<S: Serializer>(
    shrunk: &Option<(Schedule, Vec<Violation>)>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    let plain = shrunk.as_ref().filter(|(schedule, _)| schedule.variation.is_none());
    plain.map(|(schedule, violations)| (schedule_json(schedule), violations)).serialize(serializer)
}

fn schedule_json(schedule: &Schedule) -> Value {
    json!({
        "seed": schedule.seed,
        "replicas": schedule.replicas,
        "conditions": schedule.conditions,
        "fsync_us": schedule.fsync_us,
        "clock_skew_ppm": schedule.clock_skew_ppm,
        "commands_us": schedule.commands_us,
        "steps": schedule.events.iter().map(step_json).collect::<Value>(),
        "horizon_us": schedule.horizon_us,
    })
}

fn step_json(&TimedEvent { at_us, event }: &TimedEvent) -> Value {
    let mut step = match event {
        ScheduleEvent::Task(change, ReplicaId(replica)) => json!({ "change": change, "replica": replica }),
        ScheduleEvent::Disk(replica, disk) => fault_json(as_link_fault(replica, disk)),
        ScheduleEvent::Fault(fault) => fault_json(fault),
    };
    step["at_us"] = at_us.into();
    step
}

fn as_link_fault(replica: ReplicaId, disk: DiskCondition) -> Fault {
    let (extra_delay, loss) = match disk {
        DiskCondition::Stalled => return Fault::Cut { from: replica, to: replica },
        DiskCondition::Slow(by) => (by, 0.0),
        DiskCondition::Failing => (Duration::ZERO, 1.0),
        DiskCondition::FailingOnce => (Duration::ZERO, 0.5),
        DiskCondition::Healthy => (Duration::ZERO, 0.0),
    };
    Fault::Degrade { from: replica, to: replica, extra_delay, loss }
}

fn fault_json(fault: Fault) -> Value {
    match fault {
        Fault::Crash(id) => json!({ "fault": "crash", "replica": id.0 }),
        Fault::Restart(id) => json!({ "fault": "restart", "replica": id.0 }),
        Fault::Pause(id) => json!({ "fault": "pause", "replica": id.0 }),
        Fault::Resume(id) => json!({ "fault": "resume", "replica": id.0 }),
        Fault::Cut { from, to } => json!({ "fault": "cut", "from": from.0, "to": to.0 }),
        Fault::Degrade { from, to, extra_delay, loss } => json!({
            "fault": "degrade", "from": from.0, "to": to.0, "extra_delay_us": extra_delay.as_micros() as u64, "loss": loss,
        }),
        Fault::Heal => json!({ "fault": "heal" }),
        Fault::Corrupt(id, behaviour) => {
            json!({ "fault": "corrupt", "replica": id.0, "behaviour": behaviour.name() })
        }
    }
}

#[cfg(test)]
mod tests {
    use protocol_core::Behaviour;

    use super::*;
    use crate::operator::OperatorTask;

    #[test]
    fn events_keep_their_keys_and_their_words() {
        let one = ReplicaId(1);
        let disk = |condition| ScheduleEvent::Disk(one, condition);
        let task = |index: usize| ScheduleEvent::Task(OperatorTask::ALL[index], one);
        let delay = Duration::from_millis(2);
        let degrade = |from, us, loss| json!({ "at_us": 7, "fault": "degrade", "from": from, "to": 1, "extra_delay_us": us, "loss": loss });
        let link = Fault::Degrade { from: ReplicaId(0), to: one, extra_delay: delay, loss: 0.5 };
        for (event, written, words) in [
            (task(0), json!({ "at_us": 7, "change": "add", "replica": 1 }), "add member 1"),
            (task(3), json!({ "at_us": 7, "change": "compact", "replica": 1 }), "compact the log of 1"),
            (
                disk(DiskCondition::Stalled),
                json!({ "at_us": 7, "fault": "cut", "from": 1, "to": 1 }),
                "the disk of 1 stalls",
            ),
            (disk(DiskCondition::Slow(delay)), degrade(1, 2_000, 0.0), "flushes of 1 take 2ms more"),
            (disk(DiskCondition::Failing), degrade(1, 0, 1.0), "all flushes of 1 fail"),
            (disk(DiskCondition::FailingOnce), degrade(1, 0, 0.5), "the next flush of 1 fails"),
            (disk(DiskCondition::Healthy), degrade(1, 0, 0.0), "the disk of 1 recovers"),
            (ScheduleEvent::Fault(link), degrade(0, 2_000, 0.5), "degrade 0 to 1: 2.000 ms later, 50 % lost"),
        ] {
            assert_eq!((step_json(&event.at(7)), event.to_string().as_str()), (written, words));
        }
        let lie = fault_json(Fault::Corrupt(one, Behaviour::CorruptSignatures));
        assert_eq!(lie, json!({ "fault": "corrupt", "replica": 1, "behaviour": "corrupt_signatures" }));
    }
}
