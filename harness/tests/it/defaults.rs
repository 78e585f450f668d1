//! Tests that each key of a user's file can be left out alone, unless it is required.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use consensus_bench::scenario;
use consensus_bench_compare::policy::Policy;
use consensus_bench_data::topology;
use consensus_bench_run::manifests;
use toml::{Table, Value};

const CLUSTER: &str = r#"
place = "processes"
hosts = "a,b"
generators = 1

[[scenario]]
name = "a"
about = "every key"
replicas = 3
payload_bytes = 128
clients = 64
arrivals = "poisson"
timeout_ms = 1000
max_in_flight = 100000
seed = 1
read_percent = 10
storage = "memory"
network = { kind = "channel", delay_ms = 0, jitter_ms = 0, loss = 0, duplication = 0, bandwidth_bytes_per_s = 1e9, base_port = 9000 }
timing = { heartbeat_ms = 50, election_min_ms = 300, election_max_ms = 600 }
target = { response_p99_ms = 100, success = 0.95 }
hooks = { pre = [], post = [], timeout_s = 60 }
measure = { kind = "load" }
phase = [
    { kind = "steady", duration_s = 1, rate_per_s = 10, ramp = { increment_per_s = 1, interval_s = 1 } },
    { kind = "steady", requests = 10, rate_per_s = 10 },
]
"#;

const MEASURES: &str = r#"
[[scenario]]
name = "search"
phase = [{ kind = "steady", duration_s = 1, rate_per_s = 10 }]
measure = { kind = "throughput", start_per_s = 1000, highest_per_s = 1e6, probe_s = 0.5, confirm_s = 2, precision = 0.05 }

[[scenario]]
name = "fixed"
measure = { kind = "fixed_work", commands = 400000, limit_s = 20 }

[[scenario]]
name = "life"
measure = { kind = "long_life", commands = 400000, limit_s = 20 }

[[scenario]]
name = "sweep"
measure = { kind = "scalability", replicas = [3], clients = [1], rounds = 8, round_s = 0.05 }

[[scenario]]
name = "many"
measure = { kind = "groups", groups = [1] }

[[scenario]]
name = "counted"
deployment = { cores = 1, card_bytes_per_s = { in = 1e9, out = 1e8 }, client_regions = [] }

[scenario.measure]
kind = "exact"
topologies = ["lan"]
replicas = [5]
clients = [1, 4096]
warm_up_commits = 200
commits = 20
recovery = true
cores = 0
rates_per_s = [100]
costs = { wake_up_ns = 1, message_ns = 1, byte_ns = 1, request_ns = 1, delivery_ns = 1, sign_ns = 1, verify_ns = 1, mac_ns = 1, fsync_ns = 1 }

[[scenario]]
name = "real"

[scenario.measure]
kind = "fault_tolerance"
rate_per_s = 2000
before_s = 0.4
for_s = 1.2
after_s = 0.6
cycles = 3
fault = [{ kind = "loss", target = "leader", loss = 0.1, for_s = 1, replicas = 5, cycles = 2 }]
event = [
    { kind = "slow", replica = 1, extra_delay_ms = 20, at_s = 0.1 },
    { kind = "cut", link = [0, 1] },
]
"#;

const WITH_LOG: &str = r#"
[[scenario]]
name = "joins"
storage = "wal"
measure = { kind = "virtual_joining", state_mb = [10], seeds = 5, topology = "lan", clients = 10 }

[[scenario]]
name = "returns"
storage = "wal"
measure = { kind = "virtual_fault_tolerance", fault = [{ kind = "return", state_mb = 10 }, { kind = "clock_jump", target = "leader", jump_ms = 10000 }] }
"#;

const TOPOLOGY: &str = r#"
name = "ours"
about = "two sites"
source = "an assumption"
regions = ["north", "south"]
one_way_ms = [[0.25, 12.0], [12.0, 0.25]]
jitter_ms = 0
loss = 0
duplication = 0
bandwidth_bytes_per_s = 1e9
reorder = false
placement = ["north", "north", "south"]
client = "north"
"#;

const REPLICA: &str = r#"
format = 1
name = "mine"
family = "raft"
library = "mine"
version = ["true"]
build = ["true"]
install = "nothing"
replica = { command = ["true"], guarantee = "total-order", tolerates = "minority", sizes = [1, 101], abilities = [] }
tunable = [{ name = "window_entries", about = "a", range = [1, 9], default = 2, role = "window", trades = "b", quiet = false }]
"#;

const SERVER: &str = r#"
format = 1
name = "mine"
family = "raft"

[server]
command = ["serve", "{id}", "{folder}", "{host}:{client_port}", "{peer_port}", "{peers}"]
join = []
peer = "{host}:{port}"
files = {}
peers_use_client_port = false
client = "lines"
acknowledged = "disks-of-majority"
heartbeat_ms = 50
election_ms = 300
largest_payload_bytes = 1000
"#;

const RULE: &str = r#"
[[rule]]
tier = "paired"
scenario = "*"
protocol = "*"
metric = "*"
effect = "warn"
tolerance = 0.1
owner = "us"

[[rule]]
tier = "targets"
metric = "response_ns_p99"
at_most = 1e9
at_least = 1
"#;

/// A key that no table has.
const UNKNOWN: &str = "no_such_key";

type Read = fn(&str) -> Result<(), String>;

/// Returns the file once for each way of changing one of its tables, with the path of that table.
fn changed(file: &Value, change: &dyn Fn(&Table) -> Vec<(String, Table)>) -> Vec<(String, Value)> {
    let mut all = Vec::new();
    if let Value::Array(items) = file {
        for (index, item) in items.iter().enumerate() {
            for (path, item) in changed(item, change) {
                let mut items = items.clone();
                items[index] = item;
                all.push((path, items.into()));
            }
        }
    } else if let Value::Table(table) = file {
        all.extend(change(table).into_iter().map(|(path, table)| (path, table.into())));
        for (key, value) in table {
            for (path, value) in changed(value, change) {
                let mut table = table.clone();
                table.insert(key.clone(), value);
                all.push((format!("{key}.{path}"), table.into()));
            }
        }
    }
    all
}

fn without_each_key(table: &Table) -> Vec<(String, Table)> {
    let without = |key: &String| table.clone().into_iter().filter(|(other, _)| other != key).collect();
    table.keys().map(|key| (key.clone(), without(key))).collect()
}

fn with_unknown_key(table: &Table) -> Vec<(String, Table)> {
    vec![(String::new(), table.clone().into_iter().chain([(UNKNOWN.into(), 1.into())]).collect())]
}

/// Returns the keys without which one of the files is refused. The files together must have every key that the reader knows.
fn required(files: &[&str], read: Read) -> Vec<String> {
    let mut refused = BTreeMap::new();
    let mut known = BTreeSet::new();
    for file in files {
        read(file).unwrap();
        let file = Value::Table(file.parse().unwrap());
        for (path, file) in changed(&file, &without_each_key) {
            *refused.entry(path).or_insert(false) |= read(&toml::to_string(&file).unwrap()).is_err();
        }
        for (path, file) in changed(&file, &with_unknown_key) {
            let error = read(&toml::to_string(&file).unwrap()).err().unwrap_or_default();
            let expected = error.split_once(&format!("unknown field `{UNKNOWN}`")).unwrap_or_default().1;
            let keys = expected.split(';').next().unwrap().split('`').skip(1).step_by(2);
            known.extend(keys.map(|key| format!("{path}{key}")));
        }
    }
    // The two lists of events have the same keys.
    let is_tried = |key: &String| {
        [key.clone(), key.replace(".fault.", ".event."), key.replace(".event.", ".fault.")]
            .iter()
            .any(|key| refused.contains_key(key))
    };
    assert!(known.len() > 5, "{known:?}");
    assert_eq!(known.iter().filter(|key| !is_tried(key)).collect::<Vec<_>>(), [""; 0], "add these to a file");
    refused.into_iter().filter(|(_, is_refused)| *is_refused).map(|(path, _)| path).collect()
}

#[test]
fn a_scenario_needs_only_the_keys_without_a_default() {
    let read: Read = |text| scenario::parse("s.toml", text).map(drop).map_err(|error| error.to_string());
    let of_scenario = |keys: &str| {
        let keys = keys.split_whitespace().map(|key| format!("scenario.{key}"));
        ["scenario".to_string()].into_iter().chain(keys).collect::<Vec<_>>()
    };
    // Any other kind than `load` must be named, a load needs phases, and members need a log.
    assert_eq!(
        required(&[CLUSTER, MEASURES, WITH_LOG], read),
        of_scenario(
            "measure measure.event.kind measure.event.link measure.event.replica measure.fault.kind \
             measure.fault.target measure.kind name phase phase.duration_s phase.kind phase.ramp.increment_per_s \
             phase.ramp.interval_s phase.rate_per_s phase.requests storage"
        )
    );
    read(&CLUSTER.replace(r#"{ kind = "load" }"#, "{}")).unwrap();
}

#[test]
fn a_topology_needs_only_its_name_regions_and_delays() {
    let read: Read = |text| topology::parse("t.toml", text).map(drop).map_err(|error| error.to_string());
    assert_eq!(required(&[TOPOLOGY], read), ["name", "one_way_ms", "regions"]);
}

#[test]
fn a_manifest_needs_only_what_nobody_else_knows() {
    let read: Read = |text| {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, text).unwrap();
        manifests::read(file.path()).map(drop)
    };
    assert_eq!(
        required(&[REPLICA, SERVER], read).join(" "),
        "family format name replica replica.command replica.guarantee replica.tolerates server server.acknowledged \
         server.client server.command server.election_ms server.heartbeat_ms tunable.about tunable.default tunable.name \
         tunable.range"
    );
}

#[test]
fn a_policy_needs_no_key() {
    let read: Read =
        |text| Policy::parse(Path::new("p.toml"), text).map(drop).map_err(|error| error.to_string());
    let shipped = include_str!("../../compare/policy.toml");
    let sections = shipped.split("[[rule]]").next().unwrap();
    // A limit belongs to the tier `targets`.
    assert_eq!(required(&[sections, RULE], read), ["rule.tier"]);
}
