//! Tests faults that name a replica or a link, in real and in virtual time.

use serde_json::{Value, json};

use crate::place::Place;

/// Runs one cycle of a timeline, and returns its record.
fn record(clock: &str, replicas: usize, events: &str) -> Value {
    let measure = format!("kind = {clock} = 1, rate_per_s = 100, for_s = 0.4, event = [{events}]");
    records(replicas, &measure)[0].clone()
}

fn records(replicas: usize, measure: &str) -> Value {
    let scenario = format!(
        "[[scenario]]\nname = 's'\nstorage = 'wal'\nreplicas = {replicas}\nmeasure = {{ {measure} }}"
    );
    let run =
        Place::with("s.toml", scenario).says("run --file s.toml --protocol raft-rs --quiet --format json");
    let run: Value = serde_json::from_str(&run).unwrap();
    run["records"].as_object().unwrap().values().next().unwrap()["episodes"][0]["cycles"].clone()
}

const VIRTUAL: &str = "'virtual_fault_tolerance', seeds";

#[test]
fn a_role_means_the_same_replica_after_an_election() {
    let events = "{ kind = 'crash', replica = 'leader', for_s = 1.5 }, \
                  { kind = 'cut', link = ['follower_2', 'leader'], at_s = 2 }, { kind = 'pause', replica = 1, at_s = 3 }";
    for clock in [VIRTUAL, "'fault_tolerance', cycles"] {
        let strikes = &record(clock, 3, events)["strikes"];
        let [crashed, cut, paused] = [0, 1, 2].map(|index| &strikes[index]["replicas"]);
        assert!(strikes[0]["hit_leader"] == true && cut[1] == crashed[0] && cut[0] != cut[1], "{strikes}");
        assert_eq!(paused, &json!([1]));
    }
}

#[test]
fn cut_links_stop_a_cluster_only_where_no_path_joins_a_quorum() {
    let demand = |links: &[[u32; 2]]| {
        let events: Vec<_> =
            links.iter().map(|link| format!("{{ kind = 'cut', link = {link:?} }}")).collect();
        record(VIRTUAL, 3, &events.join(", "))["moments"][0]["demand"].clone()
    };
    assert_eq!(demand(&[[0, 1], [0, 2]]), "go_on");
    assert_eq!(demand(&[[0, 1], [0, 2], [1, 2]]), "must_stop");
}

#[test]
fn replica_numbers_in_faults_skip_the_spare_replica() {
    let events = "{ kind = 'crash', replica = 2 }, { kind = 'add_member', at_s = 1 }";
    let measure = format!("kind = {VIRTUAL} = 4, rate_per_s = 100, for_s = 0.4, event = [{events}]");
    for cycle in records(3, &measure).as_array().unwrap() {
        let [crash, join] = [0, 1].map(|index| &cycle["strikes"][index]);
        assert!(crash["began_ns"] == 0 && crash["replicas"] != join["replicas"], "{cycle}");
    }
}
