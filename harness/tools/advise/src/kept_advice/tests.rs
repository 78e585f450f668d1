//! Tests of stored advice and of the context from profiles and the history.

use crate::advice::advise;
use crate::advice::tests::{metric, two_topology_results};
use consensus_bench_data::files;
use consensus_bench_data::results::{Effect, Status};

use super::*;
use consensus_bench_history::Retention;
use consensus_bench_profile::{
    AllocationSites, EditablePackages, Frame, FunctionCosts as Costs, LocatableSamples, MeasuredLoad,
    PROFILE_FOLDER, ProfileFiles, ProfiledWorkload, Samples, Stack, attribute,
};

#[test]
fn usual_allocations_are_those_of_earlier_runs_with_the_same_settings_and_combination() {
    let home = tempfile::tempdir().unwrap();
    let store = Store { home: home.path().into(), committed: None, fingerprint: String::new() };
    let taking = |lan: f64, wan: f64| {
        let mut results = two_topology_results([1.0, 1.0]);
        let result = &mut results.results[0];
        let cells = &mut result.exact.as_mut().unwrap().cells;
        for (cell, count) in cells.iter_mut().zip([lan, wan]) {
            let name = "allocations_per_commit";
            result.metrics.push(metric(&format!("{}_{name}", cell.part().prefix()), count));
            cell.metrics.extend([metric(name, count), metric("messages_per_commit", 50.0)]);
        }
        results
    };
    let swept = |mut run: RunResults| ScenarioResult {
        settings: [("batch".into(), 256.0)].into(),
        variant: vec!["batch=256".into()],
        ..run.results.remove(0)
    };
    let mut history = History::open(&store.history_path()).unwrap();
    for earlier in ["a", "b", "c"] {
        let run = RunResults { run_id: earlier.into(), ..taking(100.0, 400.0) };
        history.record_at(&run, &run.results[0], &Retention::default(), 0).unwrap();
        // Neither a later run nor another value of a sweep is usual for that row.
        history.record_at(&run, &taking(10.0, 40.0).results[0], &Retention::default(), i64::MAX - 1).unwrap();
        history.record_at(&run, &swept(taking(10.0, 40.0)), &Retention::default(), 0).unwrap();
    }
    let found = |now: RunResults| -> Vec<(String, String)> {
        let background = background_of(home.path(), &now, &store);
        let found = advise(&now.results, |_| None, &background).recommendations.into_iter();
        found.map(|one| (one.rule, one.cell.unwrap().topology)).collect()
    };
    assert_eq!(found(taking(300.0, 400.0)), [("allocation-heavy".to_string(), "lan".to_string())]);
    let mut sweep = taking(100.0, 400.0);
    sweep.results.push(swept(taking(10.0, 40.0)));
    assert_eq!(found(sweep), []);
}

#[test]
fn profiles_supply_code_locations_as_evidence() {
    let home = tempfile::tempdir().unwrap();
    let store = Store { home: home.path().into(), committed: None, fingerprint: String::new() };
    let run = files::sample_run();
    let result = &run.results[0];
    let profiled = ProfiledWorkload {
        scenario: result.scenario.name.clone(),
        protocol: result.protocol.clone(),
        settings: result.settings.clone(),
        ..ProfiledWorkload::default()
    };
    let folder = home.path().join("20261121T120000.000Z-profile");
    let stack = |function: &str, samples| Stack {
        thread: "cluster".into(),
        frames: vec![Frame { function: function.into(), file: String::new() }],
        samples,
    };
    let stacks = vec![stack("raft::raft::step", 400), stack("blake3::hash", 100)];
    let samples = Samples { stacks, cpu_s: Some(1.0), wall_s: 1.0, ..Samples::default() };
    let attribution = attribute(&samples, profiled.clone(), None);
    ProfileFiles::write(&folder.join(PROFILE_FOLDER), &samples, &attribution).unwrap();
    let places = |store: &Store| {
        let found = background_of(home.path(), &run, store).places.into_values().next().unwrap();
        [found.protocol, found.encoding, found.allocations]
            .map(|all| all.into_iter().map(|one| (one.what, one.value, one.source)).collect::<Vec<_>>())
    };
    let source = "profile 20261121T120000.000Z-profile".to_string();
    assert_eq!(places(&store), [vec![("raft::raft::step".to_string(), 0.8, source.clone())], vec![], vec![]]);
    // With per-function costs, a library counts towards its caller.
    let stacks = vec![Stack {
        frames: ["blake3::hash", "mine::log::Log::append"]
            .map(|function| Frame { function: function.into(), file: String::new() })
            .into(),
        ..stack("", 500)
    }];
    let sampled =
        LocatableSamples { samples: Samples { stacks, ..Samples::default() }, ..LocatableSamples::default() };
    let costs = Costs::of(&sampled, &EditablePackages::default(), MeasuredLoad::default());
    ProfileFiles { folder: folder.join(PROFILE_FOLDER) }.write_places(&costs).unwrap();
    assert_eq!(places(&store)[0], [("mine Log::append".to_string(), 1.0, source)]);
    let on_code: Vec<String> = on_code(home.path(), &run, &store).into_iter().map(|one| one.rule).collect();
    assert_eq!(on_code, ["hashing-heavy"]);
    let site = |function: &str, share| AllocationSite {
        krate: String::new(),
        function: function.into(),
        share,
        allocations_per_commit: 100.0 * share,
        bytes_per_commit: 1.0,
    };
    let sites = AllocationSites {
        schema_version: 1,
        profiled,
        commits: 1,
        allocations_per_commit: 100.0,
        bytes_per_commit: 2.0,
        sites: vec![
            site("consensus-bench/src/load/pacer.rs: pace", 0.75),
            site("mine/src/log.rs: push", 0.25),
        ],
    };
    sites.write(&folder.join(PROFILE_FOLDER)).unwrap();
    let source = "profile of allocations 20261121T120000.000Z-profile".to_string();
    assert_eq!(places(&store)[2], [("mine/src/log.rs: push".to_string(), 25.0, source)]);
}

#[test]
fn advice_is_kept_with_its_version() {
    let folder = tempfile::tempdir().unwrap();
    assert_eq!(read(folder.path()).unwrap(), None);
    let advice = advise(&two_topology_results([9.0, 1.0]).results, |_| None, &Background::default());
    assert!(!advice.recommendations.is_empty());
    write(folder.path(), &advice).unwrap();
    assert_eq!(read(folder.path()).unwrap().as_ref(), Some(&advice));
    let path = folder.path().join(ADVICE_FILE);
    let text = std::fs::read_to_string(&path).unwrap();
    assert!(text.contains("\"schema_version\": 1"), "{text}");
    std::fs::write(&path, text.replace("\"schema_version\": 1,", "")).unwrap();
    assert_eq!(read(folder.path()).unwrap(), Some(advice), "advice of before files had versions");
    std::fs::write(&path, text.replace("\"schema_version\": 1", "\"schema_version\": 9")).unwrap();
    assert!(read(folder.path()).unwrap_err().to_string().contains("written by a later version"));
    std::fs::write(&path, "{").unwrap();
    assert!(read(folder.path()).unwrap_err().to_string().contains("advice.json: truncated"));
}

#[test]
fn stored_verdict_on_disturbed_blocks_becomes_inconclusive() {
    let folder = tempfile::tempdir().unwrap();
    let mut advice = advise(&two_topology_results([9.0, 1.0]).results, |_| None, &Background::default());
    let effect = Effect {
        metric: "cpu_ns_per_commit".into(),
        ratio: 0.906,
        lower: 0.9,
        upper: 0.95,
        basis: String::new(),
    };
    let mut read_back = |disturbed: &BTreeMap<String, usize>| {
        advice.recommendations[0].status =
            Status::Verified { effect: effect.clone(), disturbed: disturbed.clone() };
        write(folder.path(), &advice).unwrap();
        read(folder.path()).unwrap().unwrap().recommendations.remove(0).status
    };
    assert!(matches!(read_back(&BTreeMap::new()), Status::Verified { .. }));
    let disturbed = [("threads waited".to_string(), 20)].into();
    assert_eq!(read_back(&disturbed), Status::Inconclusive { effect: effect.clone(), disturbed });
}
