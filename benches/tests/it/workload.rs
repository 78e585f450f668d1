//! Tests that the settings for reads, keys, skew and sizes take effect for every protocol, in real and in virtual time,
//! or are refused.

use std::collections::BTreeMap;
use std::time::Duration;

use protocol_core::{
    Command, CommandId, Descriptor, Family, Operation, Order, Protocol, Settings, Simulation, SimulationSpec,
    Time,
};
use serde_json::Value;

use crate::place::{Place, text};

const COMMANDS: u64 = 400;

fn settings(protocol: &Descriptor, values: &[(&str, f64)]) -> Result<Settings, String> {
    let values = values.iter().map(|&(name, value)| (name.to_string(), value)).collect();
    Settings::checked(values, protocol).map_err(|error| error.to_string())
}

/// Submits commands one at a time, and returns the simulation and the output of each command.
fn answered(protocol: &dyn Protocol, settings: &Settings) -> (Box<dyn Simulation>, Vec<u64>) {
    let descriptor = protocol.descriptor();
    let spec = SimulationSpec::uniform(descriptor.size_for(3), Duration::from_millis(1), 1);
    let mut simulation = protocol.simulate(&SimulationSpec { settings: settings.clone(), ..spec }).unwrap();
    let answer = |id| {
        let now = simulation.now();
        simulation.submit(now, Command::new(CommandId(id), b"value"), Time(u64::MAX));
        assert!(simulation.run_until_answer(now + Duration::from_secs(60)), "{}", descriptor.name);
        simulation.take_answers()[0].output
    };
    let outputs = (0..COMMANDS).map(answer).collect();
    (simulation, outputs)
}

/// Asserts that the key settings take effect. A read returns the last write to its key, so the outputs alone show how
/// often commands share a key.
pub fn assert_skew_shows(protocol: &dyn Protocol) {
    let descriptor = protocol.descriptor();
    let recent_reads = |keys, skew| {
        let values = [("read_percent", 50.0), ("keys", keys), ("keys_skew", skew)];
        let (_, outputs) = answered(protocol, &settings(&descriptor, &values).unwrap());
        (0..).zip(outputs).filter(|&(id, output)| output > 0 && id - (output - 1) <= 10).count()
    };
    // Of 200 reads, one is expected to see any of the ten commands before it if 1,000 keys are used evenly. With an
    // exponent of 2, the first key alone gets two thirds of all commands.
    let even = recent_reads(1_000.0, 0.0);
    let skewed = recent_reads(1_000.0, 2.0);
    let one_key = recent_reads(1.0, 0.0);
    let name = descriptor.name;
    assert!(even < 8 && (100..170).contains(&skewed) && one_key > 170, "{name}: {even}, {skewed}, {one_key}");
}

#[test]
fn every_protocol_with_reads_follows_keys_and_skew_and_the_others_refuse_them() {
    let mut reading = 0;
    let mut refusing = 0;
    for registration in consensus_bench_suite::suite().all() {
        let descriptor = registration.protocol.descriptor();
        if descriptor.lists(&Operation::READ_PERCENT) {
            assert_skew_shows(&*registration.protocol);
            reading += 1;
            continue;
        }
        for name in ["keys", "keys_skew"] {
            let refused = settings(&descriptor, &[(name, 1.0)]).unwrap_err();
            assert!(refused.contains(&format!("has no setting `{name}`")), "{refused}");
        }
        refusing += 1;
    }
    assert!(reading >= 7 && refusing >= 2, "{reading} read, and {refusing} do not");
}

#[test]
fn a_protocol_that_chooses_keys_itself_refuses_skew() {
    let own = Descriptor {
        order: Order::Reads,
        operation: |id, _| Operation::Write { key: id.0 % 7 },
        tunables: &[Operation::READ_PERCENT],
        ..Descriptor::new("toy", Family::Quorum)
    };
    assert!(settings(&own, &[("keys_skew", 1.0)]).is_err());
    let usual = Descriptor { operation: Operation::on_register, ..own };
    assert!(settings(&usual, &[("keys_skew", 1.0)]).is_ok());
    assert!(settings(&usual, &[("keys_skew", 3.5)]).unwrap_err().contains("is outside 0 to 3"));
}

#[test]
fn a_log_without_reads_writes_the_keys_that_are_set() {
    for name in ["raft-rs", "openraft"] {
        let protocol = consensus_bench_suite::suite().get(name).unwrap().protocol.clone();
        let most_keys_held = |values: &[(&str, f64)]| {
            let (simulation, _) = answered(&*protocol, &settings(&protocol.descriptor(), values).unwrap());
            let held = |log| {
                serde_json::to_value(log).unwrap()["registers"]["held"].as_object().map(|held| held.len())
            };
            simulation.audit().into_iter().map(|(_, log)| held(log)).max().unwrap()
        };
        assert_eq!((most_keys_held(&[]), most_keys_held(&[("keys", 5.0)])), (None, Some(5)), "{name}");
        let [even, skewed] = [0.0, 2.0].map(|skew| most_keys_held(&[("keys_skew", skew)]).unwrap());
        assert!(even > 300 && skewed < 50, "{name}: {even} and {skewed} keys");
    }
}

/// An open loop in real time, and both kinds of loop in virtual time.
const LOADS: &str = "
[[scenario]]
name = 'open'
payload_bytes = 4000
timeout_ms = 20000
network = { kind = 'tcp' }
phase = [{ kind = 'steady', duration_s = 0.5, rate_per_s = 400 }]

[[scenario]]
name = 'counted'
payload_bytes = 4000
measure = { kind = 'exact', replicas = [3], clients = [1], rates_per_s = [500], commits = 200, recovery = false }
";

#[test]
fn skew_is_set_on_the_command_line_and_reads_stay_linearizable() {
    let place = Place::with("s.toml", LOADS);
    let keys_used = |skew: f64| {
        let run = place.json(&format!(
            "run --file s.toml --scenario open --protocol raft-rs,openraft,raft-rs@processes -q --format json \
             --set read_percent=50 --set keys=1000000 --set keys_skew={skew}"
        ));
        let share = |row: &Value| {
            let registers = &row["safety"]["registers"];
            assert_eq!(registers["violated_keys"], 0);
            registers["keys"].as_f64().unwrap() / registers["operations"].as_f64().unwrap()
        };
        run["results"].as_array().unwrap().iter().map(share).collect::<Vec<_>>()
    };
    let even = keys_used(0.0);
    let skewed = keys_used(3.0);
    assert!(
        even.iter().zip(&skewed).all(|(&even, &skewed)| even > 0.9 && skewed < 0.3),
        "{even:?}, {skewed:?}"
    );
    assert!(place.says("list raft-rs").contains("--set keys_skew=0 (0 to 3)"));
    let refused = place.run("run --file s.toml --protocol swim --set keys_skew=1");
    assert_eq!(refused.status.code(), Some(2), "{}", text(&refused.stderr));
}

#[test]
fn payloads_of_all_sizes_halve_the_bytes_that_a_library_sends() {
    let place = Place::with("s.toml", LOADS);
    let bytes = |arguments: &str| {
        let run = place.json(&format!("run --file s.toml --protocol raft-rs -q --format json {arguments}"));
        let metrics =
            run["results"].as_array().unwrap().iter().flat_map(|row| row["metrics"].as_array().unwrap());
        let named =
            metrics.map(|metric| (metric["name"].as_str().unwrap().to_string(), metric["value"].as_f64()));
        named.collect::<BTreeMap<_, _>>()
    };
    let whole = bytes("");
    let varied = bytes("--set payload_sizes_flag=1");
    let shared = bytes("--set payload_sizes_flag=1 --scenario open --place processes --generators 2");
    for (varied, name) in [
        (&varied, "bytes_per_commit"),
        (&shared, "bytes_per_commit"),
        (&varied, "lan_replicas_3_clients_1_bytes_per_commit"),
        (&varied, "lan_replicas_3_rate_500_bytes_per_commit"),
    ] {
        let share = varied[name].unwrap() / whole[name].unwrap();
        assert!((0.35..0.7).contains(&share), "{name}: {share}");
    }
}
