//! The test cases, each with a deliberate problem and the rule that must detect it.

use std::sync::Arc;
use std::time::Duration;

use consensus_bench::scenario;
use consensus_bench_data::results::{Better, ScenarioResult};
use consensus_bench_data::scenario::Scenario;
use consensus_bench_run::job::Job;
use consensus_bench_run::job::Limits;
use consensus_bench_run::settle::job_of;

use super::planted::{Plant, Planted};

/// The simulated costs of work, which create a bottleneck. They are of the magnitude that `calibrate` measures.
const COSTS: &str = "costs = { wake_up_ns = 1500, message_ns = 500, byte_ns = 0.3, request_ns = 400, \
                     delivery_ns = 100, sign_ns = 18000, verify_ns = 36000, mac_ns = 100, fsync_ns = 500000 }";

/// A deliberately detuned protocol and the advice that it must get.
pub struct Case {
    pub name: &'static str,
    /// The text that the advice must name. For a setting, this is the setting's name.
    pub planted: &'static str,
    /// The rule that has to come first.
    pub rule: &'static str,
    /// The detuned job.
    pub job: Job,
    /// The method that confirms the cause.
    pub proof: Proof,
}

/// A method of confirming that the deliberate problem was the cause.
pub enum Proof {
    /// A trial with the recommended setting.
    Trial,
    /// A comparison of one metric with the same job without the problem.
    Without(Box<Job>, Number),
}

/// A metric of a result, with its name and the direction in which it improves.
#[derive(Clone, Copy)]
pub struct Number {
    pub name: &'static str,
    pub better: Better,
    pub of: fn(&ScenarioResult) -> f64,
}

const ALLOCATIONS: Number = Number {
    name: "allocations_per_commit",
    better: Better::Lower,
    of: |result| result.exact.as_ref().unwrap().cells[0].metric("allocations_per_commit").unwrap().value,
};

const BEHIND: Number = Number {
    name: "commands behind",
    better: Better::Lower,
    of: |result| {
        let conduct = result.exact.as_ref().unwrap().cells[0].conduct.as_ref().unwrap();
        conduct.replicas.iter().map(|replica| replica.behind_commands).fold(0.0, f64::max)
    },
};

const REACHED: Number = Number {
    name: "achieved_over_offered",
    better: Better::Higher,
    of: |result| result.metric("achieved_over_offered").unwrap().value,
};

struct Virtual<'a> {
    topologies: &'a [&'a str],
    replicas: usize,
    /// The TOML for the scenario's `clients` and, if it has any, `rates_per_s`.
    load: &'a str,
    /// The TOML for top-level keys of the scenario.
    keys: &'a str,
}

const LAN: Virtual = Virtual { topologies: &["lan"], replicas: 3, load: "clients = [64]", keys: "" };

const WAN_OPEN: Virtual = Virtual {
    topologies: &["wan3"],
    load: "clients = [1]\nrates_per_s = [200]",
    keys: "timeout_ms = 20000",
    ..LAN
};

impl Virtual<'_> {
    fn scenario(&self) -> Scenario {
        let Virtual { topologies, replicas, load, keys } = self;
        let text = format!(
            "[[scenario]]\nname = \"detuned\"\n{keys}\n[scenario.measure]\nkind = \"exact\"\n\
             topologies = {topologies:?}\nreplicas = [{replicas}]\n{load}\nwarm_up_commits = 500\n\
             commits = 2000\nrecovery = false\n{COSTS}\ncores = 1\n"
        );
        scenario::parse("study", &text).unwrap().remove(0)
    }
}

pub fn job(protocol: &str, scenario: &Scenario, settings: &[(&str, f64)]) -> Job {
    let suite = consensus_bench_suite::suite();
    let mut job = job_of(suite.get(protocol).unwrap(), scenario, Limits::default());
    job.settings = settings.iter().map(|&(name, value)| (name.to_string(), value)).collect();
    job
}

/// Returns a case with detuned settings.
fn set(
    name: &'static str,
    rule: &'static str,
    planted: &'static str,
    protocol: &str,
    place: &Virtual,
    settings: &[(&str, f64)],
) -> Case {
    Case { name, planted, rule, job: job(protocol, &place.scenario(), settings), proof: Proof::Trial }
}

/// Returns a case with a problem inside the protocol.
fn hidden(
    name: &'static str,
    rule: &'static str,
    planted: &'static str,
    plant: Plant,
    number: Number,
) -> Case {
    let healthy = job("raft-rs", &LAN.scenario(), &[]);
    let protocol = Arc::new(Planted { protocol: healthy.protocol.clone(), plant });
    let detuned = Job { protocol, ..job("raft-rs", &LAN.scenario(), &[]) };
    Case { name, planted, rule, job: detuned, proof: Proof::Without(Box::new(healthy), number) }
}

/// Returns the cases in virtual time, which give the same results on every machine.
pub fn in_virtual_time() -> Vec<Case> {
    let many = Virtual { load: "clients = [256]", ..LAN };
    let four = Virtual { replicas: 4, ..LAN };
    let thirteen = Virtual { replicas: 13, load: "clients = [1]", ..LAN };
    let wal = Virtual { keys: "storage = \"wal\"", ..LAN };
    let wan = Virtual { topologies: &["wan3"], load: "clients = [16]", ..LAN };
    let one = "batch-too-small";
    vec![
        set(
            "raft-rs, an entry a message",
            one,
            "max_size_per_msg_bytes",
            "raft-rs",
            &many,
            &[("max_size_per_msg_bytes", 0.0)],
        ),
        set(
            "openraft, a command at a time",
            one,
            "max_payload_entries",
            "openraft",
            &many,
            &[("api_batch_entries", 1.0), ("max_payload_entries", 1.0)],
        ),
        set(
            "pbft, a command a batch",
            one,
            "largest_batch_commands",
            "pbft",
            &four,
            &[("largest_batch_commands", 1.0)],
        ),
        set(
            "elections within a round trip",
            "election-too-twitchy",
            "election_min_ms",
            "raft-rs",
            &wan,
            &[("heartbeat_ms", 20.0), ("election_min_ms", 60.0), ("election_max_ms", 120.0)],
        ),
        set(
            "a storm of heartbeats",
            "heartbeat-storm",
            "heartbeat_ms",
            "raft-rs",
            &thirteen,
            &[("heartbeat_ms", 1.0)],
        ),
        set(
            "a flush for every command",
            "group-commit-off",
            "group_commit_flag",
            "raft-rs",
            &wal,
            &[("group_commit_flag", 0.0)],
        ),
        set(
            "a window of one on a WAN",
            "window-too-small",
            "max_inflight_messages",
            "raft-rs",
            &WAN_OPEN,
            &[("max_inflight_messages", 1.0)],
        ),
        set("a linger of 20 ms", "linger-too-long", "linger_us", "raft-rs", &LAN, &[("linger_us", 20_000.0)]),
        set(
            "batches that never fill",
            "linger-too-long",
            "batch_commands",
            "omnipaxos",
            &LAN,
            &[("batch_commands", 1_000.0), ("flush_batch_ticks", 20.0)],
        ),
        hidden(
            "a hot allocation",
            "allocation-heavy",
            "allocation sites",
            Plant::Allocations(200),
            ALLOCATIONS,
        ),
        hidden(
            "a slow follower",
            "slow-replica",
            "replica 2",
            Plant::SlowFollower(Duration::from_millis(20)),
            BEHIND,
        ),
    ]
}

/// Returns a job with a window of one message, in these topologies.
pub fn window_in(topologies: &[&str]) -> Job {
    let places = Virtual { topologies, ..WAN_OPEN };
    job("raft-rs", &places.scenario(), &[("max_inflight_messages", 1.0)])
}

/// Returns the only case in real time: an open loop at a rate that no generator can reach.
pub fn overloaded_generator() -> Case {
    let at = |rate: f64| {
        let text = format!(
            "[[scenario]]\nname = \"flood\"\narrivals = \"constant\"\n[[scenario.phase]]\nkind = \"steady\"\n\
             duration_s = 0.3\nrate_per_s = {rate}\n"
        );
        job("raft-rs", &scenario::parse("study", &text).unwrap()[0], &[])
    };
    Case {
        name: "an overloaded generator",
        planted: "offer less",
        rule: "generator-limited",
        job: at(1e7),
        proof: Proof::Without(Box::new(at(1e3)), REACHED),
    }
}
