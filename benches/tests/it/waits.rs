//! Tests that the path of a typical request names a planted cause of latency, for which no protocol has a tunable.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use consensus_bench_data::results::{CommitPath, Outcome, Waits};
use consensus_bench_data::scenario::Scenarios;
use consensus_bench_load::progress::Progress;
use consensus_bench_run::job::Limits;
use consensus_bench_run::settle::job_of;
use consensus_bench_run::suite::Suite;
use consensus_bench_run::waits::explain;
use protocol_core::{
    Boot, ClusterSpec, Command, CommandId, Descriptor, DriverOptions, Effects, Input, LaunchError, Message,
    MessageKind, Protocol, Replica, ReplicaId, Replicas, Time, TimerId, Wire,
};
use protocol_omnipaxos::{OmniReplica, Omnipaxos, Setup};
use protocol_raft_rs::{Elections, RaftReplica, RaftRs, RaftSetup};

use crate::place::Place;

const TICK: TimerId = TimerId(1_000);
const TICK_INTERVAL: Duration = Duration::from_millis(7);
/// Commands arrive while others cross an ocean.
const FAR: &str = r#"topologies = ["wan3"], replicas = [3], clients = [1], rates_per_s = [20]"#;
const NEAR: &str = r#"topologies = ["lan"], replicas = [3], clients = [1], rates_per_s = [100]"#;
const DISK: &str = r#"topologies = ["lan"], replicas = [3], clients = [1], costs = { fsync_ns = 5000000 }"#;
const ALONE: &str = r#"topologies = ["wan3"], replicas = [3], clients = [1]"#;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Cause {
    None,
    /// The leader proposes only when its earlier commands are committed.
    OneInFlight,
    /// A follower returns each of the leader's messages, and handles it when it comes again.
    RoundTrip,
    /// The leader proposes at its next tick.
    LeaderTick,
    /// A follower handles messages at its next tick.
    FollowerTick,
    /// The leader sends a proposal after its own flush.
    FlushFirst,
    /// The leader handles answers when it has one from every follower.
    AllReplicas,
}

/// A replica with a cause of latency, which begins with the first command.
struct Slowed<R: Replica> {
    inner: R,
    cause: Cause,
    /// The followers that have not answered since they were sent a command.
    awaited: BTreeSet<ReplicaId>,
    leads: bool,
    uncommitted: BTreeSet<CommandId>,
    held_inputs: Vec<Input<R::Message>>,
    held_sends: Option<Vec<(ReplicaId, R::Message)>>,
    /// The messages with commands that were returned, by sender and encoding.
    returned: BTreeSet<(ReplicaId, Vec<u8>)>,
    returning: Vec<(ReplicaId, R::Message)>,
}

impl<R: Replica> Slowed<R> {
    fn replicas(
        cause: Cause,
        descriptor: &Descriptor,
        inner: impl Fn(Boot<R::Record>) -> Result<R, LaunchError> + Send + Sync + 'static,
    ) -> Replicas {
        Replicas::new(DriverOptions::of(descriptor), move |boot| {
            Ok(Slowed {
                awaited: BTreeSet::new(),
                inner: inner(boot)?,
                cause,
                leads: false,
                uncommitted: BTreeSet::new(),
                held_inputs: Vec::new(),
                held_sends: None,
                returned: BTreeSet::new(),
                returning: Vec::new(),
            })
        })
    }

    fn release(&mut self, now: Time, effects: &mut Effects<Self>) {
        for input in std::mem::take(&mut self.held_inputs) {
            if let Input::Requests(commands) = &input {
                self.uncommitted.extend(commands.iter().map(Command::id));
            }
            self.inner.step(now, input, effects);
        }
    }
}

/// Returns whether a message is long enough to have a command's payload.
fn has_command(message: &impl Message) -> bool {
    message.kind() == MessageKind::Protocol && message.encoded_len() >= 256
}

impl<R: Replica> Replica for Slowed<R> {
    type Message = R::Message;
    type Record = R::Record;
    const FIFO: bool = true;

    fn step(&mut self, now: Time, input: Input<R::Message>, effects: &mut Effects<Self>) {
        match (self.cause, input) {
            (Cause::LeaderTick | Cause::FollowerTick, Input::Start) => {
                effects.set_timer(TICK, TICK_INTERVAL);
                self.inner.step(now, Input::Start, effects);
            }
            (_, Input::Timer(TICK)) => {
                effects.set_timer(TICK, TICK_INTERVAL);
                self.release(now, effects);
            }
            (Cause::OneInFlight | Cause::LeaderTick, input @ Input::Requests(_)) if self.leads => {
                self.held_inputs.push(input);
            }
            (Cause::FollowerTick, Input::Message { from, message }) if has_command(&message) => {
                self.held_inputs.push(Input::Message { from, message });
            }
            (Cause::RoundTrip, Input::Message { from, message }) if has_command(&message) => {
                let mut bytes = Vec::new();
                message.encode(&mut bytes);
                if self.leads || self.returned.insert((from, bytes)) {
                    self.returning.push((from, message));
                } else {
                    self.inner.step(now, Input::Message { from, message }, effects);
                }
            }
            (Cause::FlushFirst, input @ Input::Requests(_)) if self.leads => {
                self.held_sends.get_or_insert_default();
                self.inner.step(now, input, effects);
            }
            (Cause::FlushFirst, input @ Input::Synced(_)) => {
                self.held_sends
                    .take()
                    .into_iter()
                    .flatten()
                    .for_each(|(to, message)| effects.send(to, message));
                self.inner.step(now, input, effects);
            }
            (Cause::AllReplicas, Input::Message { from, message })
                if self.leads && message.kind() == MessageKind::Protocol =>
            {
                self.held_inputs.push(Input::Message { from, message });
                self.awaited.remove(&from);
                if self.awaited.is_empty() {
                    self.release(now, effects);
                }
            }
            (_, input) => {
                if let Input::Requests(commands) = &input {
                    self.uncommitted.extend(commands.iter().map(Command::id));
                }
                self.inner.step(now, input, effects);
            }
        }
    }

    fn flush(&mut self, now: Time, effects: &mut Effects<Self>) {
        self.inner.flush(now, effects);
        for (_, command) in effects.delivered() {
            self.uncommitted.remove(&command.id());
        }
        if self.cause == Cause::OneInFlight && self.uncommitted.is_empty() && !self.held_inputs.is_empty() {
            self.release(now, effects);
            self.inner.flush(now, effects);
        }
        let mut sends = effects.take_sends();
        for (to, _) in sends.iter().filter(|(_, message)| has_command(message)) {
            self.leads = true;
            self.awaited.insert(*to);
        }
        sends.append(&mut self.returning);
        match &mut self.held_sends {
            Some(held) => held.extend(sends),
            None => sends.into_iter().for_each(|(to, message)| effects.send(to, message)),
        }
    }
}

#[allow(clippy::all, dead_code, reason = "the template is compact, and is checked where it is defined")]
mod template {
    include!("../../../protocols/consensus-bench-protocol/template.rs");

    pub fn descriptor() -> Descriptor {
        PrimaryBackup.descriptor()
    }

    pub fn replicas(cause: super::Cause, spec: ClusterSpec) -> Replicas {
        super::Slowed::replicas(cause, &descriptor(), move |boot| Ok(Node::new(&spec, boot)))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Library {
    RaftRs,
    Omnipaxos,
    Template,
}

struct Planted(Library, Cause);

impl Protocol for Planted {
    fn descriptor(&self) -> Descriptor {
        let descriptor = match self.0 {
            Library::RaftRs => RaftRs.descriptor(),
            Library::Omnipaxos => Omnipaxos.descriptor(),
            Library::Template => template::descriptor(),
        };
        Descriptor { name: "planted", ..descriptor }
    }

    fn replicas(&self, spec: ClusterSpec) -> Result<Replicas, LaunchError> {
        let ClusterSpec { timing, settings, durable, seed, .. } = spec.clone();
        Ok(match self.0 {
            Library::RaftRs => {
                let setup = RaftSetup { timing, settings, durable, elections: Elections::Random };
                Slowed::replicas(self.1, &self.descriptor(), move |boot| {
                    Ok(RaftReplica::new(boot, &setup)?.drawing_from(seed))
                })
            }
            Library::Omnipaxos => {
                let setup = Setup { timing, settings, durable, quorum: None };
                Slowed::replicas(self.1, &self.descriptor(), move |boot| OmniReplica::new(boot, &setup))
            }
            Library::Template => template::replicas(self.1, spec),
        })
    }
}

fn scenario_file(load: &str) -> String {
    format!(
        "[[scenario]]\nname = \"planted\"\nstorage = \"wal\"\npayload_bytes = 256\n\
         measure = {{ kind = \"exact\", warm_up_commits = 10, commits = 60, recovery = false, {load} }}"
    )
}

/// Returns the explanation under the first seed that elects replica 0, which is beside the clients.
fn waits_of(suite: &Suite, name: &str, load: &str) -> Option<Waits> {
    let mut scenario =
        Scenarios::parse("planted.toml", &scenario_file(load)).unwrap().take("planted").unwrap();
    for seed in 1..=32 {
        scenario.seed = seed;
        let job = job_of(suite.get(name).unwrap(), &scenario, Limits::default());
        let row = job.run_sleeping(Path::new("unused"), &Progress::default());
        assert_eq!(row.outcome, Outcome::Completed, "{name}, {load}");
        let conduct = row.exact.as_ref().unwrap().cells[0].conduct.as_ref().unwrap();
        if conduct.leader == Some(0) || name == "tendermint-mac" {
            return explain(&job, &row);
        }
    }
    panic!("no seed elects replica 0 of {name}");
}

fn planted(library: Library, cause: Cause, load: &str) -> Option<Waits> {
    let protocol: Arc<dyn Protocol> = Arc::new(Planted(library, cause));
    waits_of(&Suite::of([protocol]).unwrap(), "planted", load)
}

/// Returns the path of a planted cause, after checking that the cause explains most of the time above the floor.
fn path_of(library: Library, cause: Cause, load: &str) -> CommitPath {
    let Some(Waits::Path(path)) = planted(library, cause, load) else {
        panic!("{library:?} with {cause:?} has {:?}", planted(library, cause, load));
    };
    assert!(path.cause_ns as f64 >= 0.9 * (path.response_ns() - path.floor_ns) as f64, "{path:#?}");
    assert!(path.waits.iter().any(|wait| wait.is_cause), "{path:#?}");
    path
}

const LIBRARIES: [(Library, &str, &str); 3] = [
    (Library::RaftRs, "MsgAppend", "MsgAppendResponse"),
    (Library::Omnipaxos, "AcceptDecide", "Accepted"),
    (Library::Template, "Append", "Appended"),
];

#[test]
fn one_append_in_flight_waits_for_the_answer_to_the_one_before() {
    for (library, append, answer) in LIBRARIES {
        let CommitPath { cause, .. } = path_of(library, Cause::OneInFlight, FAR);
        assert!(cause.contains(&format!("waits for {answer} from replica")), "{cause}");
        assert!(cause.ends_with(&format!("and only then sends {append}")), "{cause}");
    }
}

#[test]
fn a_needless_round_trip_is_counted_and_its_messages_are_named() {
    for (library, append, answer) in LIBRARIES {
        let path =
            path_of(library, Cause::RoundTrip, r#"topologies = ["lan"], replicas = [3], clients = [1]"#);
        assert_eq!(
            path.cause,
            format!("the commit takes 4 messages in sequence ({append}, {answer}), and the floor 2")
        );
        // The request, four messages and the answer each take a quarter of a millisecond.
        assert_eq!((path.response_ns(), path.floor_ns, path.cause_ns), (1_500_000, 1_000_000, 500_000));
    }
}

#[test]
fn a_tick_is_named_at_the_replica_that_waits_for_it() {
    for (library, append, answer) in LIBRARIES {
        for (planted, sent) in [(Cause::LeaderTick, append), (Cause::FollowerTick, answer)] {
            let CommitPath { cause, .. } = path_of(library, planted, NEAR);
            assert!(cause.contains("waits for a timer, and only then"), "{library:?}: {cause}");
            assert!(cause.ends_with(sent), "{library:?}: {cause}");
        }
    }
}

#[test]
fn a_flush_before_sending_is_one_more_than_the_floor_has() {
    for (library, append, _) in LIBRARIES {
        let path = path_of(library, Cause::FlushFirst, DISK);
        let end =
            format!("only then sends {append}; the commit takes 2 flushes in sequence, and the floor 1");
        assert!(path.cause.ends_with(&end), "{path:#?}");
        assert_eq!((path.response_ns(), path.floor_ns), (11_000_000, 6_000_000));
    }
}

#[test]
fn waiting_for_all_replicas_names_the_furthest() {
    for (library, _, answer) in LIBRARIES {
        let CommitPath { cause, .. } =
            path_of(library, Cause::AllReplicas, &format!("{ALONE}, rates_per_s = [1]"));
        assert!(cause.ends_with(&format!("{answer} from replica 2, although a quorum is nearer")), "{cause}");
    }
}

#[test]
fn a_protocol_at_its_floor_gets_no_path() {
    for (library, ..) in LIBRARIES {
        for load in [FAR, NEAR] {
            assert_eq!(planted(library, Cause::None, load), None, "{library:?}, {load}");
        }
    }
    let suite = consensus_bench_suite::suite();
    let jitter = r#"topologies = ["jitter"], replicas = [3], clients = [1, 8]"#;
    for (name, load) in [
        ("raft-rs", DISK),
        ("raft-rs", jitter),
        ("openraft", FAR),
        ("pbft", ALONE),
        ("tendermint-mac", ALONE),
    ] {
        assert_eq!(waits_of(&suite, name, load), None, "{name}, {load}");
    }
}

#[test]
fn a_byzantine_protocol_is_measured_against_the_floor_of_its_own_leader() {
    let window = [("window_batches".to_string(), 1.0)].into();
    let suite =
        consensus_bench_suite::suite().select(&["pbft".into()]).unwrap().with_settings(&window).unwrap();
    for (topology, rate) in [("wan3", 20), ("lan", 3_000)] {
        let load =
            format!("topologies = ['{topology}'], replicas = [4], clients = [1], rates_per_s = [{rate}]");
        let Some(Waits::Path(path)) = waits_of(&suite, "pbft", &load) else { panic!("no path") };
        // The Commit that opens the window belongs to the batch before.
        assert_eq!(message_names(&path), ["PrePrepare", "Prepare", "Commit"], "{path:#?}");
        assert!(
            path.cause.starts_with("replica 0 waits for ") && path.cause.ends_with("sends PrePrepare"),
            "{path:#?}"
        );
    }
}

#[test]
fn a_short_round_trip_is_not_blamed_for_a_long_detour() {
    let window = [("window_requests".to_string(), 1.0)].into();
    let suite =
        consensus_bench_suite::suite().select(&["openraft".into()]).unwrap().with_settings(&window).unwrap();
    let load = r#"topologies = ["wan3"], replicas = [4], clients = [1]"#;
    let Some(Waits::Path(path)) = waits_of(&suite, "openraft", load) else { panic!("no path") };
    assert!(path.cause.contains("replica 0 waits for AppendEntriesResponse"), "{path:#?}");
}

#[test]
fn distant_leaders_that_take_turns_are_given_as_the_reason() {
    let load = r#"topologies = ["wan3"], replicas = [4], clients = [1], rates_per_s = [50]"#;
    let waits = waits_of(&consensus_bench_suite::suite(), "tendermint-mac", load);
    assert!(matches!(&waits, Some(Waits::Unknown(why)) if why.contains("take turns")), "{waits:?}");
}

/// Returns the names of the messages between replicas.
fn message_names(path: &CommitPath) -> Vec<&str> {
    let messages = path.waits.iter().filter_map(|wait| wait.what.split_once(" travels from replica"));
    messages.map(|(name, _)| name).filter(|name| *name != "the answer").collect()
}

#[test]
fn a_path_under_load_has_only_the_messages_of_its_own_command() {
    let suite = consensus_bench_suite::suite();
    let load = r#"topologies = ["lan"], replicas = [3], clients = [1], rates_per_s = [1000], costs = { fsync_ns = 2000000 }"#;
    for (name, expected) in
        [("pbft", &["PrePrepare", "Prepare", "Commit"][..]), ("omnipaxos", &["AcceptDecide", "Accepted"])]
    {
        let Some(Waits::Path(path)) = waits_of(&suite, name, load) else { panic!("{name} has no path") };
        assert_eq!(message_names(&path), expected, "{path:#?}");
        assert!(path.cause.contains("flush"), "{path:#?}");
    }
}

#[test]
fn the_run_its_page_and_recommend_show_the_path_and_say_why_there_is_none() {
    let place = Place::with("far.toml", scenario_file(FAR));
    let ran = place.says("run --file far.toml --protocol raft-rs --set max_inflight_messages=1");
    let advice = place.says("recommend latest");
    assert!(advice.starts_with("raft-rs answers a typical request in "), "{advice}");
    place.says("report latest --output page.html");
    let page = std::fs::read_to_string(place.path().join("page.html")).unwrap();
    for shown in [&ran, &advice, &page] {
        assert!(shown.contains("MsgAppendResponse travels from replica"), "{shown}");
    }
    // The window holds the append to the nearer follower back, whichever follower the commit then goes through.
    assert!(!advice.contains("although"), "{advice}");
    assert!(page.contains("The path of a typical request"));

    place.says("run --file far.toml --protocol abd");
    let advice = place.says("recommend latest");
    assert!(advice.contains("no path of a commit is shown for abd: it commits to no common log"), "{advice}");
}
