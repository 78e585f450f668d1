//! Tests that a run prints every fault, size and setting that it measured.

use std::collections::BTreeSet;

use consensus_bench_data::results::ScenarioResult;
use consensus_bench_data::results::groups_in;
use consensus_bench_data::scenario::{Clock, Scenario, Scenarios, Work};
use consensus_bench_load::progress::Progress;
use consensus_bench_report::brief::brief_tables;
use consensus_bench_run::job::Limits;
use consensus_bench_run::settle::job_of;
use consensus_bench_run::settle::shorten::for_test;

use crate::place::Place;

/// Returns a scenario that takes little time, but keeps its faults, topologies and several sizes. Faults run in virtual
/// time, whose rows have the same tables.
fn shortened(scenario: &Scenario) -> Scenario {
    let mut short = for_test(scenario);
    match (&mut short.work, &scenario.work) {
        (Work::Events { load, faults, .. }, Work::Events { faults: all, .. }) => {
            if all.iter().all(|event| event.procedure().is_none()) {
                faults.clone_from(all);
                faults.iter_mut().for_each(|event| event.cycles = None);
            }
            load.clock = Clock::Virtual { topology: "lan".into(), clients: 1 };
            load.rate_per_s = 50.0;
            short.network = Default::default();
        }
        (Work::Exact(exact), Work::Exact(whole)) => {
            exact.topologies.clone_from(&whole.topologies);
            exact.costs = Default::default();
            exact.rates_per_s.truncate(1);
        }
        (Work::Groups { counts }, _) => *counts = vec![1, 3],
        _ => {}
    }
    short
}

/// Returns the texts that a line of a table must have for each case that a row measured.
fn measured_cases(row: &ScenarioResult) -> Vec<Vec<String>> {
    let faults = row.faults.iter().filter(|fault| fault.not_measured.is_none());
    let faults = faults.map(|fault| vec![fault.fault.replace('_', " ")]);
    let loops = row.scalability.iter().flat_map(|found| &found.cells);
    let loops = loops.map(|cell| vec![cell.replicas.to_string(), cell.clients.to_string()]);
    let topologies = row.scenario.work.topologies().len();
    let cells = row.exact.iter().flat_map(|exact| &exact.cells).filter(|cell| cell.clients > 0).map(|cell| {
        let topology = (topologies > 1).then(|| cell.topology.clone());
        topology.into_iter().chain([cell.replicas.to_string(), cell.clients.to_string()]).collect()
    });
    let groups = groups_in(row).into_iter().map(|count| vec![count.to_string()]);
    faults.chain(loops).chain(cells).chain(groups).collect()
}

/// Returns whether adjacent cells of a line name the case, and a number follows them.
fn has_line(printed: &str, case: &[String]) -> bool {
    printed.lines().any(|line| {
        let cells: Vec<_> = line.split("  ").map(str::trim).filter(|cell| !cell.is_empty()).collect();
        // A cell may add the strength of a fault, or the word for clients.
        let names = |(cell, text): (&&str, &String)| {
            cell.strip_prefix(text.as_str())
                .is_some_and(|rest| rest.is_empty() || rest.starts_with(',') || rest.starts_with(" client"))
        };
        cells.windows(case.len() + 1).any(|cells| {
            cells.iter().zip(case).all(names) && cells[case.len()].contains(|c: char| c.is_ascii_digit())
        })
    })
}

#[test]
fn every_built_in_scenario_prints_each_fault_size_and_setting() {
    let suite = consensus_bench_suite::suite();
    let presets = ["quick", "full", "servers", "calibrated"].map(|name| Scenarios::of_profile(name).unwrap());
    let mut names = BTreeSet::new();
    let mut cases = 0;
    for scenario in
        presets.iter().flat_map(|preset| &preset.all).filter(|scenario| names.insert(&scenario.name))
    {
        let is_byzantine = scenario.work.events().any(|event| event.behaviour().is_some());
        let protocol = suite.get(if is_byzantine { "pbft" } else { "raft-rs" }).unwrap();
        let job = job_of(protocol, &shortened(scenario), Limits::default());
        let row = job.run(tempfile::tempdir().unwrap().path(), &Progress::default());
        let rows = [20.0, 40.0]
            .map(|value| ScenarioResult { settings: [("heartbeat_ms".into(), value)].into(), ..row.clone() });
        let printed = brief_tables(&rows);
        for case in measured_cases(&row) {
            assert!(has_line(&printed, &case), "{case:?} is in no line of\n{printed}");
            cases += 1;
        }
        for size in row.scenario.episodes().iter().map(|episode| episode.members) {
            assert!(printed.contains(&format!("{size} replicas")), "{size}: {printed}");
        }
        let tables: String = printed.lines().filter(|line| line.starts_with(' ')).collect();
        assert!(tables.contains("heartbeat_ms=20") && tables.contains("heartbeat_ms=40"), "{printed}");
        assert!(!printed.contains(" not measured"), "{printed}");
    }
    assert!(names.len() > 25 && cases > 100, "{} scenarios, {cases} cases", names.len());
}

#[test]
fn the_far_follower_shows_how_long_it_takes_to_catch_up() {
    let said = Place::new().says("run --scenario virtual_far_follower --protocol raft-rs");
    let line = said.lines().skip_while(|line| !line.ends_with("caught up")).nth(1);
    assert!(line.is_some_and(|line| line.ends_with(" s")), "{said}");
}

#[test]
fn gossip_shows_its_announcements_and_has_no_log() {
    let file = "[[scenario]]\nname = 's'\nstorage = 'wal'\nmeasure = { kind = 'exact', topologies = ['wan5'], replicas = [12], \
                clients = [1], warm_up_commits = 20, commits = 20, recovery = false }";
    let said = Place::with("s.toml", file).says("run --file s.toml --protocol plumtree");
    assert!(said.contains("simulated time, no log.") && said.contains("Messages in all add"), "{said}");
}

#[test]
fn the_hint_for_more_samples_keeps_protocols_settings_and_flags() {
    let flags = "--scenario low_load --protocol raft-rs --set heartbeat_ms=20 --replicas 5";
    let said = Place::new().says(&format!("run {flags} --samples 100"));
    assert!(said.contains(&format!(" run {flags}`")), "{said}");
}
