//! Members that change, replicas that join and many groups, from the command line to the page.

use consensus_bench::results::{RunResults, ScenarioResult};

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
    let all = rows(&place, "--scenario members,virtual_members --cycles 1 --protocol raft-rs,openraft,pbft");
    assert_eq!(all.len(), 4, "pbft is refused");
    for row in all {
        assert_eq!(row.faults.len(), 7);
        assert!(row.faults.iter().all(|fault| fault.not_measured.is_none()), "{:?}", row.faults);
        assert!(row.safety.checked && row.safety.acknowledged > 0);
        assert!(
            value(&row, "move_leader_new_views") >= 1.0 && value(&row, "add_with_crash_new_views") >= 1.0
        );
        for floor in row.metrics.iter().filter(|metric| metric.name.ends_with("_floor")) {
            assert!(value(&row, floor.name.trim_end_matches("_floor")) >= floor.value, "{floor:?}");
        }
    }
    place.says("report latest --output page.html");
    let page = std::fs::read_to_string(place.path().join("page.html")).unwrap();
    assert!(page.contains("When members change (virtual_members)") && page.contains("replace dead"));
}

#[test]
fn the_state_travels_to_a_replica_that_joins_or_returns() {
    for chosen in ["--scenario joining,virtual_joining", "--scenario joining --place processes"] {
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
    assert!(said.contains("not run") && said.contains("needs "), "{said}");
}
