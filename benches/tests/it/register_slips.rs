//! Tests ABD under seeded fault schedules: the real protocol passes them, and deliberate bugs are found. The real
//! adapters cannot be configured to have these bugs, so the tests build replicas with rules that the adapters refuse,
//! or remove records before a restart.

use consensus_bench_schedules::{Promise, Schedule, ScheduleParameters, minimize};
use protocol_core::{
    ClientRule, ClusterSpec, Descriptor, DriverOptions, LaunchError, Protocol, Replicas, Settings,
};
use protocol_register::{Abd, Record, RegisterReplica, RegisterSetup, Rules};

use crate::schedules::{run, sweep};

/// A deliberate bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Planted {
    /// No bug.
    None,
    /// Reads answer without writing back. This shows when one read sees a write that only some replicas have, and a
    /// later read asks other replicas.
    NoWriteBack,
    /// Read and write quorums need not intersect: r + w = n.
    QuorumsMiss,
    /// A write is answered as soon as its coordinator has stored it: w = 1.
    WritesOne,
    /// A restart forgets every value.
    ForgetValues,
    /// A restart forgets the incarnation number, and so reuses tags.
    ForgetIncarnation,
}

/// The first seed that finds each bug. Runs are deterministic, so these are valid until schedules are drawn
/// differently. `how_often_each_slip_shows` then finds the new seeds.
const FIRST_FOUND: [(Planted, u64); 5] = [
    (Planted::NoWriteBack, 31),
    (Planted::QuorumsMiss, 6),
    (Planted::WritesOne, 4),
    (Planted::ForgetValues, 2),
    (Planted::ForgetIncarnation, 75),
];

impl Planted {
    fn rules(self, settings: &Settings, replicas: usize) -> Result<Rules, LaunchError> {
        let correct = Abd::rules(settings, replicas)?;
        Ok(match self {
            Planted::NoWriteBack => Rules { writes_back: false, ..correct },
            Planted::QuorumsMiss => Rules { read_quorum: replicas - correct.write_quorum, ..correct },
            Planted::WritesOne => Rules { write_quorum: 1, ..correct },
            Planted::None | Planted::ForgetValues | Planted::ForgetIncarnation => correct,
        })
    }

    fn keeps(self, record: &Record) -> bool {
        match self {
            Planted::ForgetValues => matches!(record, Record::Incarnation(_)),
            Planted::ForgetIncarnation => matches!(record, Record::Stored(_)),
            _ => true,
        }
    }
}

impl Protocol for Planted {
    fn descriptor(&self) -> Descriptor {
        Abd.descriptor()
    }

    fn replicas(&self, spec: ClusterSpec) -> Result<Replicas, LaunchError> {
        let planted = *self;
        let ClusterSpec { replicas, timing, settings, durable, .. } = spec;
        let rules = planted.rules(&settings, replicas)?;
        let setup = RegisterSetup { rules, timing, settings, durable };
        let clients = ClientRule::Coordinator;
        let options = DriverOptions { clients, ..DriverOptions::of(&self.descriptor()) };
        Ok(Replicas::new(options, move |mut boot| {
            boot.records.retain(|record| planted.keeps(record));
            Ok(RegisterReplica::new(boot, setup.clone()))
        }))
    }
}

#[test]
fn correct_abd_has_no_violations() {
    for (replicas, seeds) in [(1, 5), (2, 10), (3, 60), (5, 30)] {
        let report =
            sweep(&Abd, ScheduleParameters { replicas, ..ScheduleParameters::default() }, seeds, 0).unwrap();
        assert_eq!(report.findings, [], "{replicas} replicas");
    }
}

#[test]
fn each_bug_is_found_and_its_schedule_shrinks() {
    for (slip, seed) in FIRST_FOUND {
        let protocol = slip;
        let settings = Settings::default();
        let outcome = |schedule: &Schedule| run(&protocol, &settings, schedule);
        let schedule = Schedule::draw(&ScheduleParameters { seed, ..ScheduleParameters::default() });
        let found = outcome(&schedule);
        assert!(found.breaks(Promise::Linearizability), "{slip:?} is not found by seed {seed}");
        let fails = |candidate: &Schedule| outcome(candidate).breaks(Promise::Linearizability);
        let (shrunk, _) = minimize(schedule.clone(), 20, fails);
        assert!(fails(&shrunk) && shrunk.size() <= schedule.size(), "{slip:?}");
        // Without the bug, the same schedule passes.
        assert_eq!(run(&Planted::None, &settings, &schedule).violations, [], "{slip:?}");
    }
}
