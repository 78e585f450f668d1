//! Tests membership changes, joining replicas and many groups, from the command line to the report page.

use consensus_bench_data::results::{RunResults, ScenarioResult};

use crate::place::Place;

fn rows(place: &Place, arguments: &str) -> Vec<ScenarioResult> {
    let said = place.says(&format!("run --quiet --format json {arguments}"));
    serde_json::from_str::<RunResults>(&said).unwrap().results
}

fn value(row: &ScenarioResult, name: &str) -> f64 {
    row.metric(name).unwrap_or_else(|| panic!("{} has no {name}", row.protocol)).value
}

#[test]
fn members_change_in_both_clocks_or_are_unsupported() {
    let place = Place::new();
    let protocols: Vec<_> = skip::thinned(["raft-rs", "openraft"], 2).collect();
    let all = rows(
        &place,
        &format!("--scenario members,virtual_members --cycles 1 --protocol {},pbft", protocols.join(",")),
    );
    assert_eq!(all.len(), 2 * protocols.len(), "pbft is refused");
    for row in all {
        assert_eq!(row.faults.len(), 7);
        assert!(row.faults.iter().all(|fault| fault.not_measured.is_none()), "{:?}", row.faults);
        assert!(row.safety.checked && row.safety.acknowledged > 0);
        assert!(
            value(&row, "move_leader_new_views") >= 1.0 && value(&row, "add_with_crash_new_views") >= 1.0
        );
        for floor in row.metrics.iter().filter(|metric| metric.key.name().ends_with("_floor")) {
            assert!(value(&row, floor.key.name().trim_end_matches("_floor")) >= floor.value, "{floor:?}");
        }
    }
    place.says("report latest --output page.html");
    let page = std::fs::read_to_string(place.path().join("page.html")).unwrap();
    assert!(page.contains("virtual_members [virtual, wal]: 7 events") && page.contains("replace dead"));
}

#[test]
fn the_state_travels_to_a_replica_that_joins_or_returns() {
    let cases = ["--scenario joining,virtual_joining", "--scenario joining --place processes"];
    for chosen in skip::thinned(cases, 2) {
        for row in rows(&Place::new(), &format!("{chosen} --size 2 --cycles 1 --protocol raft-rs,openraft")) {
            for procedure in ["join_2mb", "return_2mb"] {
                assert!(value(&row, &format!("{procedure}_snapshot_bytes_sent")) > 2e6);
                assert_eq!(value(&row, &format!("{procedure}_changed_ns_floor")), 16e6);
            }
        }
    }
}

#[test]
fn groups_have_their_numbers_or_say_what_they_would_need() {
    let place = Place::new();
    let row = &rows(&place, "--scenario groups --size 30 --protocol raft-rs")[0];
    assert!(value(row, "groups_30_heap_bytes_per_group") > 1e3);
    assert_eq!(row.metric("groups_30_idle_response_ns_p99").unwrap().n, 29);
    std::fs::write(
        place.path().join("s.toml"),
        "[[scenario]]\nname = 's'\nmeasure = { kind = 'groups', groups = [2, 1000000] }",
    )
    .unwrap();
    let said = place.says("run --file s.toml --protocol openraft");
    assert!(said.contains("did not run with 1000000 groups: it needs "), "{said}");
}

/// openraft allocates its queues up front, and touches little of that memory.
#[test]
#[cfg(target_os = "linux")]
fn memory_of_a_group_is_taken_from_allocator_and_kernel() {
    let row = &rows(&Place::new(), "--scenario groups --size 30 --protocol openraft")[0];
    let [heap, resident] =
        ["heap", "resident"].map(|of| value(row, &format!("groups_30_{of}_bytes_per_group")));
    assert!(resident > 1e4 && resident != heap, "{resident} B resident, {heap} B reserved");
}

#[test]
fn traffic_to_down_replicas_counts_crashes_but_not_pauses() {
    let place = Place::new();
    let scenario = "[[scenario]]\nname = 's'\nstorage = 'wal'\nmeasure = { kind = 'virtual_fault_tolerance', rate_per_s = 100, \
                    for_s = 1, seeds = 1, fault = [{ kind = 'crash', target = 'follower' }, { kind = 'pause', target = 'follower' }] }";
    std::fs::write(place.path().join("s.toml"), scenario).unwrap();
    for row in rows(&place, "--file s.toml --protocol raft-rs,openraft") {
        let [to_down, all] =
            ["to_down", "per_cycle"].map(|of| value(&row, &format!("crash_follower_bytes_{of}")));
        assert!(0.0 < to_down && to_down < all / 2.0, "{to_down} of {all}");
        assert_eq!(value(&row, "pause_follower_messages_to_down"), 0.0);
    }
}

#[test]
fn the_floor_of_a_transfer_is_its_time_on_the_link_between_replicas() {
    let place = Place::new();
    let thin = "name = 'thin'\nregions = ['a']\none_way_ms = [[10.0]]\nbandwidth_bytes_per_s = 1.25e6";
    let scenario = "[[scenario]]\nname = 's'\nstorage = 'wal'\nmeasure = { kind = 'virtual_joining', state_mb = [20], \
                    topology = 'thin.toml', rate_per_s = 100, clients = 1, seeds = 1 }";
    std::fs::write(place.path().join("thin.toml"), thin).unwrap();
    std::fs::write(place.path().join("s.toml"), scenario).unwrap();
    let row = &rows(&place, "--file s.toml --protocol raft-rs")[0];
    assert_eq!(value(row, "join_20mb_changed_ns_floor"), 16e9);
    assert!((16e9..17e9).contains(&value(row, "join_20mb_changed_ns")));
}

#[test]
fn wan_membership_changes_keep_prior_latency_and_show_failures() {
    let place = Place::new();
    let scenario = "[[scenario]]\nname = 's'\nreplicas = 5\nstorage = 'wal'\n\
                    measure = { kind = 'virtual_members', topology = 'wan5', rate_per_s = 200, seeds = 2 }";
    std::fs::write(place.path().join("s.toml"), scenario).unwrap();
    let row = &rows(&place, "--file s.toml --protocol raft-rs")[0];
    for change in &row.faults {
        let before_ms = value(row, &format!("{}_response_ns_p99_before_max", change.fault)) / 1e6;
        assert_eq!(before_ms.round(), 142.0, "{}", change.fault);
    }
    let failed = value(row, "add_with_crash_failed_requests");
    assert!(failed > 1_000.0, "{failed}");
    let said = place.says("run --file s.toml --protocol raft-rs");
    assert!(said.contains(&format!(" {failed} in add with crash")), "{said}");
}

#[test]
fn proposers_that_take_turns_are_not_replaced() {
    let place = Place::new();
    let scenario = "[[scenario]]\nname = 's'\nreplicas = 4\nstorage = 'wal'\n\
                    [scenario.measure]\nkind = 'virtual_fault_tolerance'\nrate_per_s = 200\nseeds = 1\n\
                    event = [{ kind = 'disk_stall', target = 'leader' }]";
    std::fs::write(place.path().join("s.toml"), scenario).unwrap();
    for row in rows(&place, "--file s.toml --protocol raft-rs,tendermint-mac") {
        let has = |name: &str| row.faults[0].metrics.iter().any(|metric| metric.key.name() == name);
        let rotates = row.protocol != "raft-rs";
        assert_eq!(
            (has("leader_rotates_share"), has("replaced_share")),
            (rotates, !rotates),
            "{}",
            row.protocol
        );
    }
}
