//! Tests of inner invariants on the small Raft, and of the situations that a finding records.

use std::sync::Arc;

use consensus_bench::suite::Suite;
use consensus_bench_schedules::{Case, Promise, ScheduleParameters, ScheduleSeries, Search, out_of_reach};
use protocol_core::{ClusterSpec, Descriptor, DriverOptions, LaunchError, Protocol, Replicas, Settings};

use super::planted::Quarry;
use super::planted::{MiniRaft, Planted};

const COMMAND: &str =
    "format 1\nprotocol mini-raft\nreplicas 3\n500 ms command\n600 ms crash 1\n900 ms all faults end\n";

struct Showing(Planted);

impl Protocol for Showing {
    fn descriptor(&self) -> Descriptor {
        Quarry(self.0).descriptor()
    }

    fn replicas(&self, spec: ClusterSpec) -> Result<Replicas, LaunchError> {
        let planted = self.0;
        let ClusterSpec { timing, seed, .. } = spec;
        Ok(Replicas::new(DriverOptions::default(), move |boot| {
            let mut replica = MiniRaft::new(boot, timing, planted, seed);
            replica.shows_state = true;
            Ok(replica)
        }))
    }
}

fn run(protocol: impl Protocol + 'static, schedule: &str) -> (Case, consensus_bench_schedules::Explained) {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), schedule).unwrap();
    let case = Case::read(file.path()).unwrap();
    let suite = Suite::of([Arc::new(protocol) as _]).unwrap();
    let explained = case.run(&suite.all()[0]).unwrap();
    (case, explained)
}

#[test]
fn a_commit_without_a_quorum_is_found_although_no_client_sees_it() {
    assert_eq!(run(Quarry(Planted::AcknowledgeBeforeQuorum), COMMAND).1.violations, []);
    let (_, found) = run(Showing(Planted::AcknowledgeBeforeQuorum), COMMAND);
    assert_eq!(found.violations[0].promise, Promise::Integrity);
    assert!(found.violations[0].what.ends_with("only 1 of its 3 voters ever had"), "{:?}", found.violations);
    let story = found.story();
    let last = story.last().unwrap();
    assert!(last.starts_with('>') && last.contains("voters [0, 1, 2]; matched"), "{story:#?}");
}

#[test]
fn correct_protocol_passes_and_unchecked_invariants_are_reported() {
    let protocol = &Showing(Planted::None);
    let settings = &Settings::default();
    let search = Search {
        name: "a",
        protocol,
        settings,
        plan: ScheduleParameters::default(),
        series: ScheduleSeries::Varied(None),
    };
    assert_eq!(search.run(30).unwrap().report.findings, []);
    let is_unchecked = |protocol: &dyn Protocol| out_of_reach(protocol).concat().contains("inner invariants");
    assert_eq!([is_unchecked(protocol), is_unchecked(&Quarry(Planted::None))], [false, true]);
}

#[test]
fn replay_reports_when_faults_hit_a_different_situation() {
    let (case, first) = run(Quarry(Planted::None), COMMAND);
    let file = tempfile::NamedTempFile::new().unwrap();
    case.with_situations_of(&first).write(file.path(), &[]).unwrap();
    let recorded = std::fs::read_to_string(file.path()).unwrap();
    assert!(recorded.starts_with("format 2") && recorded.contains("acknowledged commands 1"), "{recorded}");
    assert_eq!(run(Quarry(Planted::None), &recorded).1.other_situation, None);
    let earlier = run(Quarry(Planted::None), &recorded.replace("600.000 ms", "1.000 ms")).1;
    let difference = earlier.other_situation.unwrap();
    assert!(difference.ends_with("it is now `no replica leads, acknowledged commands 0`"), "{difference}");
}
