use std::fs;

use proptest::prelude::*;

use super::*;
use consensus_bench_data::results::{Outcome, ScenarioResult};

/// Returns an isolated store, with a workspace to promote baselines to.
fn store(folder: &tempfile::TempDir) -> Store {
    let root = folder.path();
    Store {
        home: root.join("home"),
        committed: Some(root.join("baselines")),
        fingerprint: "0f3a9c21d4e7".into(),
    }
}

fn scratch() -> tempfile::TempDir {
    tempfile::tempdir().unwrap()
}

fn located(variables: &[(&str, &Path)], target: &Path, here: &Path) -> Store {
    let variable = |name: &str| {
        variables.iter().find(|(known, _)| *known == name).map(|(_, value)| value.as_os_str().to_os_string())
    };
    Store::from_inputs(variable, || target.into(), here, "f")
}

#[test]
fn the_home_is_in_the_target_folder_unless_the_variable_names_another() {
    let home = |value: &str| {
        located(&[("CONSENSUS_BENCH_HOME", Path::new(value))], "/t".as_ref(), "/here".as_ref()).home
    };
    assert_eq!(["", "own", "/own"].map(home), ["/t/consensus-bench", "/here/own", "/own"].map(PathBuf::from));
}

#[test]
fn committed_baselines_are_in_the_workspace_above() {
    let folder = scratch();
    let root = folder.path();
    let package = root.join("workspace/package");
    let outside = root.join("outside");
    fs::create_dir_all(root.join("workspace/baselines")).unwrap();
    fs::create_dir_all(package.join("baselines")).unwrap();
    fs::create_dir_all(&outside).unwrap();
    fs::write(root.join("workspace/Cargo.toml"), "[workspace] # all of it\nmembers = []\n").unwrap();
    fs::write(package.join("Cargo.toml"), "[package]\n").unwrap();

    let executable = root.join("bin/bench");
    let expected = Some(root.join("workspace/baselines"));
    assert_eq!(located(&[], &executable, &package).committed, expected);
    assert_eq!(located(&[("CARGO_MANIFEST_DIR", &package)], &executable, &outside).committed, expected);
    assert_eq!(located(&[], &executable, &outside).committed, None);
    // An installed program has no workspace, so it uses the current folder's `baselines` if that exists.
    fs::create_dir_all(outside.join("baselines")).unwrap();
    assert_eq!(located(&[], &executable, &outside).committed, Some(outside.join("baselines")));
    assert_eq!(located(&[("CONSENSUS_BENCH_HOME", &outside)], &executable, &outside).committed, None);
}

#[test]
fn the_latest_run_is_the_newest_that_can_be_read() {
    let folder = scratch();
    let store = store(&folder);
    let error = store.latest().unwrap_err().to_string();
    assert!(error.contains("no run with readable results in"), "{error}");

    let write = |id: &str, text: &[u8]| {
        fs::create_dir_all(store.home.join(id)).unwrap();
        fs::write(store.home.join(id).join(RESULTS_FILE), text).unwrap();
    };
    write("20261121T114500.123Z-quick", files::SAMPLE);
    write("20261121T114501.000Z-cut", &files::SAMPLE[..900]);
    write("zzz-no-run", files::SAMPLE);
    fs::create_dir(store.home.join("20261121T114502.000Z-killed")).unwrap();
    assert_eq!(store.latest().unwrap().run_id, "20261121T114500.123Z-quick");
    assert_eq!(store.load("latest").unwrap().name, "20261121T114500.123Z-quick");

    // A test run does not count as a run.
    let test = store.create_test("quick").unwrap();
    fs::write(test.results_path(), files::SAMPLE).unwrap();
    assert_eq!(store.latest().unwrap().run_id, "20261121T114500.123Z-quick");
    assert!(store.load(&test.id).is_err());

    let new = store.create_run("quick").unwrap();
    let mut results = files::sample_run();
    results.run_id = new.id.clone();
    results.complete = false;
    new.write_results(&results).unwrap();
    assert_eq!(store.latest().unwrap(), results);
}

#[test]
fn baseline_is_saved_and_replaced_row_by_row() {
    let folder = scratch();
    let store = store(&folder);
    let first = files::sample_run();
    let report = store.save_baseline("main", &first).unwrap();
    assert!(report.not_saved.is_empty());
    let names: Vec<_> = report.saved.iter().map(|path| path.file_name().unwrap().to_str().unwrap()).collect();
    assert_eq!(names, ["high_load.raft-rs.channel-memory.json", "high_load.openraft.channel-memory.json"]);

    // A later run replaces its own rows only.
    let mut second = files::sample_run();
    second.run_id = "20261122T000000.000Z-again".into();
    second.results.truncate(1);
    store.save_baseline("main", &second).unwrap();
    let loaded = store.load_baseline("main").unwrap();
    let of: Vec<_> =
        loaded.runs.iter().map(|run| (run.results[0].protocol.as_str(), run.run_id.as_str())).collect();
    assert_eq!(of, [("openraft", first.run_id.as_str()), ("raft-rs", second.run_id.as_str())]);
    assert_eq!(loaded.runs[1], second);
    assert_eq!(store.load("main").unwrap(), loaded);
}

#[test]
fn a_save_that_fails_halfway_leaves_the_baseline_as_it_was() {
    let folder = scratch();
    let store = store(&folder);
    store.save_baseline("main", &files::sample_run()).unwrap();
    let before = store.load_baseline("main").unwrap();
    let mut second = RunResults { run_id: "20261122T000000.000Z-again".into(), ..files::sample_run() };
    assert!(store.save_with_programs("main", &[(&second, Some("nowhere".into()))], &[].into()).is_err());
    // JSON can't hold this value, so the second row can't be written.
    second.results[1].metrics[0].value = f64::NAN;
    assert!(store.save_baseline("main", &second).is_err());
    assert_eq!(store.load_baseline("main").unwrap(), before);
}

#[test]
fn only_completed_results_are_saved_and_the_others_named() {
    let folder = scratch();
    let store = store(&folder);
    let mut run = files::sample_run();
    let like = run.results[0].clone();
    run.results = [
        Outcome::Interrupted,
        Outcome::Failed { reason: "no leader after 10 s".into() },
        Outcome::Unsafe,
        Outcome::Completed,
        Outcome::Completed,
    ]
    .into_iter()
    .map(|outcome| ScenarioResult { outcome, ..like.clone() })
    .collect();
    let mut unchecked = like.clone();
    unchecked.safety.checked = false;
    run.results.push(unchecked);

    let report = store.save_baseline("main", &run).unwrap();
    assert_eq!(report.saved.len(), 1);
    let reasons: Vec<_> = report.not_saved.iter().map(|left| left.reason.as_str()).collect();
    assert_eq!(
        reasons,
        [
            "it was interrupted",
            "it failed: no leader after 10 s",
            "it violated safety",
            "the run has this row twice",
            "its safety was not checked",
        ]
    );
    assert_eq!(report.not_saved[0].row, "high_load raft-rs [channel, memory]");
}

#[test]
fn rows_are_saved_and_found_whatever_they_are_called() {
    let folder = scratch();
    let store = store(&folder);
    let mut run = files::sample_run();
    run.results[0].protocol = "../raft".into();
    run.results[1].scenario.name = "n".repeat(240);
    let report = store.save_baseline("main", &run).unwrap();
    assert_eq!((report.saved.len(), report.not_saved.len()), (2, 0));
    assert!(report.saved.iter().all(|path| path.parent() == Some(&store.home.join("baselines/main"))));
    let loaded = store.load_baseline("main").unwrap();
    let found = |row: &ScenarioResult| loaded.runs.iter().any(|run| run.results[0] == *row);
    assert!(run.results.iter().all(found));
}

#[test]
fn promoted_baselines_are_found_on_the_machine_that_measured_them() {
    let folder = scratch();
    let store = store(&folder);
    store.save_baseline("main", &files::sample_run()).unwrap();
    let local = store.load_baseline("main").unwrap();
    let committed = folder.path().join("baselines/0f3a9c21d4e7/main");
    let names = ["high_load.openraft.channel-memory.json", "high_load.raft-rs.channel-memory.json"];
    assert_eq!(store.promote("main").unwrap(), names.map(|name| committed.join(name)));

    let places: Vec<_> =
        store.list_baselines().unwrap().iter().map(|entry| (entry.place.name(), entry.rows)).collect();
    assert_eq!(places, [("local", 2), ("committed", 2)]);
    store.remove("main").unwrap();
    assert_eq!(store.load_baseline("main").unwrap(), local);
    let error = store.remove("main").unwrap_err().to_string();
    assert!(error.starts_with("baseline `main` is committed: remove it with `git rm -r "), "{error}");

    let other = Store { fingerprint: "another".into(), ..store.clone() };
    assert!(matches!(other.load_baseline("main"), Err(StoreError::UnknownBaseline { .. })));
    other.save_baseline("main", &files::sample_run()).unwrap();
    let error = other.promote("main").unwrap_err().to_string();
    assert!(
        error.ends_with("another machine (0f3a9c21d4e7, this one is another): measure it again here"),
        "{error}"
    );
    assert!(!folder.path().join("baselines/another").exists());
    let nowhere = Store { committed: None, ..store };
    assert!(matches!(nowhere.promote("main"), Err(StoreError::NoWorkspace)));
}

#[test]
fn unknown_name_error_lists_the_known_names() {
    let folder = scratch();
    let store = store(&folder);
    let error = |outcome: Result<NamedRuns, StoreError>| outcome.unwrap_err().to_string();
    assert_eq!(error(store.load_baseline("main")), "no baseline `main`; there are no baselines yet");
    store.save_baseline("v1.0", &files::sample_run()).unwrap();
    store.save_baseline("main", &files::sample_run()).unwrap();
    store.promote("main").unwrap();
    assert_eq!(error(store.load_baseline("mian")), "no baseline `mian`; baselines: main, v1.0");
    for second in 0..7 {
        fs::create_dir(store.home.join(format!("20261121T11450{second}.000Z-quick"))).unwrap();
    }
    let message = error(store.load("mian"));
    assert!(message.starts_with("`mian` is not a results file, run folder, baseline or run; "), "{message}");
    assert!(message.contains("baselines: main, v1.0; last runs: 20261121T114506.000Z-quick, "), "{message}");
    assert!(message.contains("T114502") && !message.contains("T114501"), "{message}");
    let message = error(store.load("20261121T114506.000Z-quick"));
    assert!(message.contains("has no results") && !message.contains("last runs"), "{message}");
    for name in ["", ".hidden", "a/b", "..", "latest", "a b"] {
        assert!(
            matches!(store.save_baseline(name, &files::sample_run()), Err(StoreError::BadName { .. })),
            "{name}"
        );
    }
    assert!(matches!(store.load(""), Err(StoreError::UnknownReference { .. })));
    assert!(matches!(store.remove("mian"), Err(StoreError::UnknownBaseline { .. })));
}

#[test]
fn a_path_is_loaded_as_it_stands_and_damage_is_reported() {
    let folder = scratch();
    let store = store(&folder);
    let file = folder.path().join(RESULTS_FILE);
    fs::write(&file, files::SAMPLE).unwrap();
    for reference in [file.as_path(), folder.path()] {
        assert_eq!(store.load(reference.to_str().unwrap()).unwrap().runs, [files::sample_run()]);
    }
    fs::write(&file, &files::SAMPLE[..500]).unwrap();
    assert!(store.load(file.to_str().unwrap()).unwrap_err().to_string().contains("truncated"));

    store.save_baseline("main", &files::sample_run()).unwrap();
    let row = store.home.join("baselines/main/extra.json");
    fs::write(&row, files::SAMPLE).unwrap();
    let error = store.load_baseline("main").unwrap_err().to_string();
    assert!(
        error.contains("extra.json: a baseline's file must contain one result, but this one contains 2"),
        "{error}"
    );
}

proptest! {
    #[test]
    fn no_reference_makes_the_store_panic(reference in any::<String>()) {
        let folder = scratch();
        let store = store(&folder);
        store.load(&reference).ok();
        store.load_baseline(&reference).ok();
        store.remove(&reference).ok();
    }
}

#[test]
fn instruction_counts_are_per_machine_and_not_listed_as_baselines() {
    let folder = scratch();
    let store = store(&folder);
    assert_eq!(store.instructions_baseline().unwrap(), None);
    let row = |value| ("instructions/a".to_string(), "instructions_per_commit".to_string(), value);
    let values: ExactValues = [row(0.1 + 0.2)].into_iter().collect();
    let path = store.write_instructions_baseline(&values).unwrap();
    assert_eq!(path, folder.path().join("baselines/0f3a9c21d4e7/instructions.json"));
    assert_eq!(store.instructions_baseline().unwrap(), Some(values));
    assert_eq!(store.list_baselines().unwrap(), []);
    let elsewhere = Store { fingerprint: "000000000000".into(), ..store.clone() };
    assert_eq!(elsewhere.instructions_baseline().unwrap(), None);

    let text = fs::read_to_string(&path).unwrap();
    fs::write(&path, &text[..text.len() / 2]).unwrap();
    let error = store.instructions_baseline().unwrap_err().to_string();
    assert!(error.contains("instructions.json: truncated (EOF"), "{error}");
    // Outside a workspace they are kept beside the runs.
    let nowhere = Store { committed: None, ..store };
    assert_eq!(nowhere.instructions_baseline().unwrap(), None);
}
