//! Tests a bug that only a bare majority exposes, planted in a wrapper around the small Raft.

use std::collections::BTreeSet;
use std::sync::Arc;

use consensus_bench::suite::Suite;
use consensus_bench_schedules::{Case, Promise, Violation};
use protocol_core::{
    ClusterSpec, Descriptor, DriverOptions, Effects, Family, Input, LaunchError, Protocol, Rejection,
    Replica, ReplicaId, Replicas, Time,
};

use super::planted::{MiniRaft, Planted};

/// A protocol that refuses commands while it knows that a peer is down.
struct NeedsAll;

impl Protocol for NeedsAll {
    fn descriptor(&self) -> Descriptor {
        Descriptor {
            tolerates: |replicas, _| (replicas - 1) / 2,
            ..Descriptor::new("needs-all", Family::Raft)
        }
    }

    fn replicas(&self, ClusterSpec { timing, seed, .. }: ClusterSpec) -> Result<Replicas, LaunchError> {
        let make = move |boot| Ok(Anxious(MiniRaft::new(boot, timing, Planted::None, seed), BTreeSet::new()));
        Ok(Replicas::new(DriverOptions::default(), make))
    }
}

/// A replica, and its peers that are down.
struct Anxious(MiniRaft, BTreeSet<ReplicaId>);

impl Replica for Anxious {
    type Message = <MiniRaft as Replica>::Message;
    type Record = <MiniRaft as Replica>::Record;

    fn step(&mut self, now: Time, input: Input<Self::Message>, effects: &mut Effects<Self>) {
        match &input {
            Input::Link { peer, up: true } => self.1.retain(|down| down != peer),
            Input::Link { peer, up: false } => self.1.extend([peer]),
            Input::Requests(commands) if !self.1.is_empty() => {
                return commands
                    .iter()
                    .for_each(|one| effects.reject(Rejection { command: one.id(), leader: None }));
            }
            _ => {}
        }
        self.0.step(now, input, effects);
    }

    fn flush(&mut self, now: Time, effects: &mut Effects<Self>) {
        self.0.flush(now, effects);
    }
}

fn violations(ending: &str) -> Vec<Violation> {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("a.schedule");
    std::fs::write(&path, format!("format 1\nprotocol p\nreplicas 3\n{ending}\n900 ms all faults end"))
        .unwrap();
    let suite = Suite::of([Arc::new(NeedsAll) as Arc<dyn Protocol>]).unwrap();
    Case::read(&path).unwrap().run(&suite.all()[0]).unwrap().violations
}

#[test]
fn a_cluster_that_needs_all_its_replicas_stalls_only_with_a_bare_majority() {
    assert_eq!(violations(""), []);
    let found = violations("at the end, only a bare majority runs at first");
    assert!(
        found[0].promise == Promise::Liveness && found[0].what.starts_with("a bare majority"),
        "{found:?}"
    );
}
