//! Tests that random schedules find deliberate bugs in leases, membership changes and snapshots. A wrapper adds the
//! bugs to a raft-rs replica.

use std::sync::Arc;
use std::time::Duration;

use consensus_bench::scenario::parse;
use consensus_bench::suite::Suite;
use consensus_bench_data::results::Outcome;
use consensus_bench_run::settle::job_of;
use consensus_bench_run::workloads::{CodePath, Workload, WorkloadOutcome};
use consensus_bench_schedules::{Promise, Schedule, ScheduleEvent, ScheduleParameters};
use protocol_core::{
    Application, Change, ClusterSpec, Command, CommandId, Descriptor, DriverOptions, Effects, Input,
    LaunchError, Members, Protocol, Replica, ReplicaId, Replicas, Settings, Slot, Time,
};
use protocol_raft_rs::{Elections, RaftMessage, RaftReplica, RaftRs, RaftSetup, Record};
use raft::eraftpb::MessageType;

use crate::schedules::run;

/// A lease of two heartbeats. No other replica can be elected in fewer than five.
const LEASE_TICKS: u32 = 10;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Slip {
    /// No bug. The replica only has the fixed election timeouts that all variants share.
    None,
    /// A leader answers reads alone during a lease that it counts in ticks, which stop while it is paused.
    LeaseOutlivesPause,
    /// The acknowledgements of an added member also count for another member.
    MemberCountedTwice,
    /// A snapshot claims one entry more than it has.
    SnapshotForgetsLastCommand,
    /// A leader that was asked to leave keeps answering reads.
    RemovedLeaderAnswers,
    /// A leader that has left applies a command that no other replica has.
    RemovedLeaderDiverges,
    /// A leader ignores every membership change, and instead applies a command that no other replica has.
    DivergesInsteadOfChanging,
    /// A leader applies a command that no other replica has, five seconds after its last request.
    DivergesWhenIdle,
}

impl Protocol for Slip {
    fn descriptor(&self) -> Descriptor {
        RaftRs.descriptor()
    }

    fn supports(&self, _: &Change) -> bool {
        // A leader that hands over would end any lease early.
        *self != Slip::LeaseOutlivesPause
    }

    fn replicas(&self, spec: ClusterSpec) -> Result<Replicas, LaunchError> {
        let slip = *self;
        let ClusterSpec { timing, settings, durable, seed, .. } = spec;
        let setup = RaftSetup { timing, settings, durable, elections: Elections::Fixed { seed } };
        Ok(Replicas::new(DriverOptions::of(&self.descriptor()), move |boot| {
            let id = boot.id;
            let application = boot.application.clone();
            let raft = RaftReplica::new(boot, &setup)?;
            Ok(Planted {
                slip,
                id,
                application,
                raft,
                lease: 0,
                was_removed: false,
                added: Members::new(),
                last_request: None,
            })
        }))
    }
}

struct Planted {
    slip: Slip,
    id: ReplicaId,
    application: Application,
    raft: RaftReplica,
    /// The remaining ticks of the lease.
    lease: u32,
    was_removed: bool,
    added: Members,
    last_request: Option<Time>,
}

impl Replica for Planted {
    type Message = RaftMessage;
    type Record = Record;

    fn step(&mut self, now: Time, mut input: Input<RaftMessage>, effects: &mut Effects<Self>) {
        if self.last_request.take_if(|last| now > *last + Duration::from_secs(5)).is_some() {
            self.diverge();
        }
        match &mut input {
            Input::Requests(_) if self.slip == Slip::DivergesWhenIdle => self.last_request = Some(now),
            Input::Timer(_) => self.lease = self.lease.saturating_sub(1),
            Input::Message { from, message: RaftMessage(message) } => match (self.slip, message.msg_type) {
                // A follower has confirmed the leader for a read.
                (Slip::LeaseOutlivesPause, MessageType::MsgHeartbeatResponse)
                    if !message.context.is_empty() =>
                {
                    self.lease = LEASE_TICKS
                }
                (Slip::MemberCountedTwice, MessageType::MsgAppendResponse) if self.added.contains(from) => {
                    let from = ReplicaId::all(3).find(|id| id != from && *id != self.id).unwrap();
                    let mut twin = message.clone();
                    twin.from = u64::from(from.0) + 1;
                    self.raft.step(now, Input::Message { from, message: RaftMessage(twin) }, effects);
                }
                (Slip::SnapshotForgetsLastCommand, MessageType::MsgSnapshot) => {
                    message.mut_snapshot().mut_metadata().index += 1
                }
                _ => {}
            },
            _ => {}
        }
        self.raft.step(now, input, effects);
    }

    fn read(&mut self, now: Time, reads: Vec<Command>, effects: &mut Effects<Self>) -> Vec<Command> {
        if self.lease == 0 && !(self.slip == Slip::RemovedLeaderAnswers && self.was_removed) {
            return self.raft.read(now, reads, effects);
        }
        reads.iter().for_each(|read| effects.answer_read(read.id()));
        Vec::new()
    }

    fn change(&mut self, now: Time, change: Change, effects: &mut Effects<Self>) {
        if let Change::Members(wanted) = &change {
            if self.slip == Slip::DivergesInsteadOfChanging {
                return self.diverge();
            }
            self.was_removed = !wanted.contains(&self.id);
            self.added
                .extend(self.application.standing().members.iter().flat_map(|members| wanted - members));
        }
        self.raft.change(now, change, effects);
    }

    fn flush(&mut self, now: Time, effects: &mut Effects<Self>) {
        self.raft.flush(now, effects);
        if self.slip == Slip::RemovedLeaderDiverges
            && self.was_removed
            && self.application.standing().members.is_some_and(|members| !members.contains(&self.id))
        {
            self.was_removed = false;
            self.diverge();
        }
    }
}

impl Planted {
    fn diverge(&mut self) {
        self.application.log().apply(Slot(u64::MAX / 2), &Command::new(CommandId(500_000), b"x"));
    }
}

#[test]
fn a_violation_after_the_last_request_is_found() {
    let file = "[[scenario]]\nname = 'counts'\nmeasure = { kind = 'exact', topologies = ['lan'], replicas = [3], clients = [1], recovery = false }";
    let scenarios = parse("counts.toml", file).unwrap();
    let suite = Suite::of([Arc::new(Slip::DivergesWhenIdle) as Arc<dyn Protocol>]).unwrap();
    let job = job_of(&suite.all()[0], &scenarios[0], Default::default());
    assert_eq!(job.run(tempfile::tempdir().unwrap().path(), &Default::default()).outcome, Outcome::Unsafe);
    let of_workload = Workload::Path(CodePath::named("small_writes").unwrap()).measure(&suite.all()[0]);
    assert!(matches!(of_workload, WorkloadOutcome::Unsafe(_)), "{of_workload:?}");
    let mut plan = CodePath::named("small_writes").unwrap().scenario();
    plan.seed = 5;
    let row = job_of(&suite.all()[0], &plan, Default::default())
        .run(tempfile::tempdir().unwrap().path(), &Default::default());
    assert_eq!(row.outcome, Outcome::Unsafe, "under another seed");
}

#[test]
fn logs_of_removed_members_and_of_procedures_that_hang_are_checked() {
    let file = "[[scenario]]\nname = 'members'\nstorage = 'wal'\nmeasure = { kind = 'virtual_members', clients = 1, seeds = 1 }";
    let scenarios = parse("members.toml", file).unwrap();
    let slips =
        [(Slip::RemovedLeaderDiverges, "remove_leader"), (Slip::DivergesInsteadOfChanging, "add_member")];
    for (slip, procedure) in skip::thinned(slips, 2) {
        let suite = Suite::of([Arc::new(slip) as Arc<dyn Protocol>]).unwrap();
        let job = job_of(&suite.all()[0], &scenarios[0], Default::default());
        let result = job.run(tempfile::tempdir().unwrap().path(), &Default::default());
        assert_eq!(result.outcome, Outcome::Unsafe, "{slip:?}");
        let first = &result.safety.violations[0];
        assert!(first.starts_with(procedure) && first.contains("command 500000"), "{first}");
    }
}

#[test]
fn each_bug_is_found_by_a_schedule_that_raft_rs_passes() {
    for (slip, promise) in [
        (Slip::LeaseOutlivesPause, Promise::Linearizability),
        // The library panics when it is told to commit entries that it does not have.
        (Slip::MemberCountedTwice, Promise::Health),
        (Slip::SnapshotForgetsLastCommand, Promise::Agreement),
        (Slip::RemovedLeaderAnswers, Promise::Linearizability),
    ] {
        let settings = Settings::default();
        let breaks = |schedule: &Schedule| run(&slip, &settings, schedule).breaks(promise);
        let needs_pauses = |schedule: &Schedule| {
            let mut without = schedule.clone();
            without
                .events
                .retain(|timed| !matches!(timed.event, ScheduleEvent::Fault(protocol_core::Fault::Pause(_))));
            !breaks(&without)
        };
        let mut schedules = (0..1_000)
            .map(|seed| Schedule::for_protocol(&slip, &settings, &ScheduleParameters::default(), seed));
        let found =
            schedules.find(|one| breaks(one) && (slip != Slip::LeaseOutlivesPause || needs_pauses(one)));
        let found = found.unwrap_or_else(|| panic!("{slip:?} is not found"));
        println!("{slip:?}: {found}");
        assert_eq!(run(&RaftRs, &settings, &found).violations, [], "{slip:?}");
    }
}

/// In this schedule the leader is gone while a follower's slow disk is still saving a snapshot.
#[test]
fn raft_rs_does_not_stand_for_election_before_its_snapshot_is_saved() {
    let schedule =
        Schedule::for_protocol(&Slip::None, &Settings::default(), &ScheduleParameters::default(), 2_563);
    assert_eq!(run(&Slip::None, &Settings::default(), &schedule).violations, []);
}
