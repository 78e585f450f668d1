//! Tests that reading a file takes linear time. Each file is so large that a reader which does quadratic work would need
//! many minutes or run out of memory.

use std::fs;
use std::path::Path;

use consensus_bench_data::scenario::Scenarios;
use consensus_bench_data::topology;
use consensus_bench_data::topology::Topology;

fn repeated(count: usize, item: impl Fn(usize) -> String) -> String {
    (0..count).map(item).collect()
}

fn error_of(text: &str) -> String {
    Scenarios::parse("s.toml", text).unwrap_err().to_string()
}

#[test]
fn too_many_events_are_refused_without_a_search_for_each_line() {
    let head = "[[scenario]]\nname = 'a'\n[scenario.measure]\nkind = 'fault_tolerance'\n";
    let comment = format!("# {}\n", "x".repeat(1 << 20));
    let events = "[[scenario.measure.event]]\nkind = 'pause'\ntarget = 'leader'\n".repeat(20_000);
    let error = error_of(&[head, &comment, &events].concat());
    assert!(error.ends_with("events = 20000; expected 1 to 1000 events in each list"), "{error}");
}

#[test]
fn a_topology_is_read_once_for_all_scenarios_and_regions() {
    let folder = tempfile::tempdir().unwrap();
    let placement = "'a',".repeat(50_000);
    let map = format!("name = 'map'\nregions = ['a']\none_way_ms = [[1]]\nplacement = [{placement}]");
    fs::write(folder.path().join("map.toml"), map).unwrap();
    let scenario = |number| {
        format!(
            "[[scenario]]\nname = 's{number}'\nmeasure = {{ kind = 'exact', topologies = ['map.toml'] }}\n\
             deployment.client_regions = ['a', 'a', 'a']\n"
        )
    };
    let path = folder.path().join("s.toml");
    fs::write(&path, repeated(2_000, scenario)).unwrap();
    assert_eq!(Scenarios::read(&path).unwrap().all.len(), 2_000);
}

#[test]
fn regions_are_not_compared_in_pairs() {
    let one = topology::built_in("lan").unwrap();
    let regions = (0..500_000).map(|number| format!("r{number:06}")).collect();
    let error = Topology { regions, ..one }.check("t.toml").unwrap_err().to_string();
    assert!(error.contains("give 500000, one for each of `regions`"), "{error}");
}

#[test]
fn a_long_name_of_a_table_is_not_copied_for_each_key() {
    let keys = repeated(30_000, |number| format!("k{number} = 1\n"));
    let error = error_of(&format!("[{}]\n{keys}", "x".repeat(1 << 20)));
    assert!(error.starts_with("s.toml: line 1 "));
}

#[cfg(unix)]
#[test]
fn an_endless_file_is_refused_at_the_limit() {
    let error = Scenarios::read(Path::new("/dev/zero")).unwrap_err().to_string();
    assert!(error.contains("it is larger than the limit of 32 MiB"), "{error}");
}
