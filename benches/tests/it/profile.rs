//! End-to-end tests of `profile`: creating, finding and comparing profiles, and one-line errors.

use crate::place::{Place, text};

fn runs(place: &Place) -> usize {
    std::fs::read_dir(place.home()).map_or(0, Iterator::count)
}

fn share(profile: &serde_json::Value, kind: &str) -> f64 {
    let kinds = profile["kinds"].as_array().unwrap();
    kinds.iter().find(|share| share["of"] == kind).unwrap()["share"].as_f64().unwrap()
}

#[test]
fn bad_input_gets_one_line_and_its_exit_code_and_leaves_nothing() {
    let place = Place::new();
    std::fs::write(place.path().join("notes.txt"), "hello").unwrap();
    std::fs::create_dir_all(place.path().join("later/profile")).unwrap();
    std::fs::write(place.path().join("later/profile/profile.json"), "{\"schema_version\": 9}").unwrap();
    for (arguments, code, expected) in [
        ("profile", 2, "name a scenario and a protocol"),
        ("profile high_load", 2, "name a scenario and a protocol"),
        ("profile medium raft-rs", 2, "no scenario `medium`"),
        ("profile high_load zab", 2, "no protocol `zab`"),
        ("profile cost raft-rs --rate 5", 2, "with its own load: leave out `--rate`"),
        ("profile idle/abd raft-rs", 2, "already names a protocol"),
        ("profile idle/raft-rs --replicas 7", 2, "a fixed cluster and load"),
        ("profile attack/raft-rs", 2, "no such path"),
        ("profile high_load swim", 2, "swim has no closed loop"),
        ("profile high_load raft-rs --clients 0", 2, "`--clients 0` is outside 1 to 100000"),
        ("profile high_load raft-rs --rate -5", 2, "`--rate -5` is outside 1 to 10000000"),
        ("profile high_load raft-rs --duration soon", 2, "write a time with its unit"),
        ("profile high_load raft-rs --duration 1ms", 2, "expected 100ms to 10m"),
        ("profile high_load raft-rs --set batch=3", 2, "has no setting `batch`"),
        ("profile high_load raft-rs --set batch", 2, "is not NAME=VALUE"),
        ("profile high_load raft-rs --file nowhere.toml", 2, "nowhere.toml: "),
        ("profile diff nowhere latest", 2, "`nowhere` is not a profile"),
        ("profile diff latest latest", 2, "`latest` is not a profile"),
        ("profile diff notes.txt latest", 2, "notes.txt: not JSON"),
        ("profile diff later later", 2, "written by a later version (schema 9"),
    ] {
        let output = place.run(arguments);
        let reported = text(&output.stderr);
        assert_eq!(output.status.code(), Some(code), "{arguments}: {reported}");
        assert!(
            reported.contains(expected) && reported.trim_end().lines().count() == 1,
            "{arguments}: {reported}"
        );
    }
    assert_eq!(runs(&place), 0);
}

#[test]
fn a_build_without_the_heap_profiler_says_how_to_get_one() {
    let place = Place::new();
    let output = place.run("profile high_load raft-rs --allocations --duration 200ms");
    let reported = text(&output.stderr);
    if cfg!(feature = "dhat") {
        assert_eq!(output.status.code(), Some(0), "{reported}");
        assert!(text(&output.stdout).contains("allocations and "), "{}", text(&output.stdout));
    } else {
        assert_eq!(output.status.code(), Some(2), "{reported}");
        assert!(
            reported.contains("--features consensus-bench/dhat") && reported.trim_end().lines().count() == 1,
            "{reported}"
        );
        assert_eq!(runs(&place), 0);
    }
}

#[test]
#[cfg(target_os = "linux")]
fn a_profile_is_made_found_and_compared() {
    let place = Place::new();
    let plain: serde_json::Value =
        serde_json::from_str(&place.says("profile high_load raft-rs --format json --duration 1s")).unwrap();
    let shares: f64 =
        plain["kinds"].as_array().unwrap().iter().map(|kind| kind["share"].as_f64().unwrap()).sum();
    assert!((shares - 1.0).abs() < 1e-9);
    assert!(share(&plain, "protocol_logic") > 0.0 && share(&plain, "unknown") < 0.1, "{plain}");
    assert!(plain["profiled"]["commits"].as_u64().unwrap() > 0);
    let cpu = &plain["cpu_ns_per_commit"];
    assert!(cpu["lower"].as_f64().unwrap() > 0.0 && cpu["upper"].as_f64() >= cpu["value"].as_f64());
    let waits = plain["waits"]["phases"].as_array().unwrap();
    let parts: f64 = waits.iter().map(|phase| phase["share"].as_f64().unwrap()).sum();
    assert!((parts - 1.0).abs() < 1e-9);
    assert!(plain["runtime"]["busy"].as_f64().unwrap() > 0.0);

    // Profile an open loop, with a protocol that is known to spend its time on signatures.
    let reported = place
        .says("profile high_load pbft-signed --set client_signatures_flag=0 --rate 500 --duration 1500ms");
    assert!(
        reported.contains("500 requests/s in an open loop") && reported.contains("per CPU second"),
        "{reported}"
    );

    let first = std::fs::read_dir(place.home()).unwrap().map(|run| run.unwrap().path()).min().unwrap();
    let difference = place.json(&format!("profile diff {} latest --format json", first.display()));
    assert_eq!(difference["measured"], "ns_per_commit");
    let kinds = difference["kinds"].as_array().unwrap();
    let crypto = kinds.iter().find(|change| change["of"] == "hashing and crypto").unwrap();
    assert!(crypto["change"]["lower"].as_f64().unwrap() > 0.0, "{crypto}");
    assert!(difference["notes"][0].as_str().unwrap().contains("high_load/pbft-signed"));

    let last = std::fs::read_dir(place.home()).unwrap().map(|run| run.unwrap().path()).max().unwrap();
    for file in ["profile.json", "profile.pb", "stacks.folded", "flamegraph.svg", "flamegraph-diff.svg"] {
        let size = last.join("profile").join(file).metadata().unwrap().len();
        assert!(size > 0, "{file}");
    }
}

#[test]
fn advice_on_a_protocol_is_found_after_a_run_of_another_one() {
    let place = Place::new();
    place.says("run --scenario cost --protocol raft-rs --set max_size_per_msg_bytes=0");
    place.says("run --scenario cost --protocol abd");
    place.says("recommend --protocol raft-rs");
    assert!(place.refuses("recommend --protocol pbft", 2).contains("no results of protocol `pbft`"));
    place.says("profile high_load pbft --duration 1s");
    place.says("recommend --protocol pbft");
}

#[test]
#[cfg(target_os = "linux")]
fn a_workload_is_profiled_without_its_preparation_and_advised_on_only_for_its_program() {
    let place = Place::new();
    let profile = place.json("profile catch_up/raft-rs --duration 100ms --format json");
    assert!(profile["owners"]["samples"]["library"].as_u64() > Some(0), "{}", profile["owners"]);
    let folder = std::fs::read_dir(place.home())
        .unwrap()
        .map(|run| run.unwrap().path().join("profile"))
        .find(|path| path.is_dir())
        .unwrap();
    let stacks = std::fs::read_to_string(folder.join("stacks.folded")).unwrap();
    assert!(stacks.contains("catch_up") && !stacks.contains("crash_follower"));
    assert!(!place.says("recommend").contains("another build"));
    std::fs::remove_file(folder.join("build.json")).unwrap();
    assert!(place.says("recommend").contains("raft-rs, catch_up: its newest profile is of another build"));
}

#[test]
#[cfg(target_os = "linux")]
fn pprof_samples_if_the_kernel_refuses_a_timer_for_the_thread() {
    let place = Place::new();
    let mut command = std::process::Command::new("bash");
    command.args([
        "-c",
        "ulimit -i 0 && exec \"$0\" profile many_replicas/raft-rs --duration 100ms --format json",
    ]);
    command.arg(env!("CARGO_BIN_EXE_consensus-bench")).env("CONSENSUS_BENCH_HOME", place.home());
    let output = command.current_dir(place.path()).output().unwrap();
    assert!(output.status.success(), "{}", text(&output.stderr));
    let profile: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    let owned = |owner: &str| profile["owners"]["samples"][owner].as_u64().unwrap_or(0);
    assert!(owned("library") > 0, "{}", profile["owners"]);
    // The samples that pprof loses in the C library have no owner.
    let all = profile["sampling"]["samples"].as_u64().unwrap();
    assert!(owned("library") + owned("adapter") + owned("harness") < all, "{} of {all}", profile["owners"]);
}
