//! Tests the `history` subcommands: exit codes, one-line errors and machine-readable output.

use std::path::{Path, PathBuf};
use std::process::Command;

use consensus_bench_data::files;
use consensus_bench_data::files::SAMPLE;
use consensus_bench_history::{History, Retention, before, now_unix_ms};

use crate::place::{Place, text};

const RUN: &[u8] = SAMPLE;
/// A scenario that takes a moment, and in which small proposals get advice.
const BRIEF: &str = "[[scenario]]\nname = 'a'\n\
    measure = { kind = 'exact', replicas = [3], clients = [1, 64], commits = 640, recovery = false }";

/// A folder in which `history` is called.
struct Recorded(Place);

impl Recorded {
    fn nothing() -> Self {
        Recorded(Place::new())
    }

    /// Records the sample run, with one entry per protocol. The first entry is pinned.
    fn run() -> Self {
        let recorded = Recorded::nothing();
        let run = files::parse_results(Path::new("results-v1.json"), RUN).unwrap();
        let mut history = History::open(&recorded.database()).unwrap();
        for (result, pinned) in run.results.iter().zip([true, false]) {
            history.record(&run, result, &Retention { pinned, ..Retention::default() }).unwrap();
        }
        recorded
    }

    fn path(&self) -> &Path {
        self.0.path()
    }

    fn database(&self) -> PathBuf {
        self.0.home().join("history.sqlite")
    }

    fn says(&self, arguments: &str) -> String {
        let output = self.0.run(&format!("history {arguments}"));
        assert_eq!((output.status.code(), &*text(&output.stderr)), (Some(0), ""), "{arguments}");
        text(&output.stdout)
    }

    fn json(&self, arguments: &str) -> serde_json::Value {
        serde_json::from_str(&self.says(arguments)).unwrap()
    }

    fn refuses(&self, arguments: &str, code: i32) -> String {
        self.0.refuses(&format!("history {arguments}"), code)
    }
}

/// Returns the sample run as this version serializes it.
fn stored() -> serde_json::Value {
    serde_json::to_value(files::parse_results(Path::new("results-v1.json"), RUN).unwrap()).unwrap()
}

#[test]
fn empty_history_explains_how_to_record_a_run() {
    let place = Recorded::nothing();
    let expected = "no run was recorded yet";
    assert!(place.says("list").contains(expected));
    assert!(place.says("list").contains("`cargo consensus-bench run` records one"));
    assert_eq!(place.says("list --format json"), "[]\n");
    for arguments in
        ["show 1", "query --metric response_ns_p99", "trend", "prune", "pin 1", "unpin 1", "export"]
    {
        assert!(place.refuses(arguments, 2).contains(expected), "{arguments}");
    }
    assert!(!place.path().join("home").exists(), "looking made something");
}

#[test]
fn bad_input_gets_one_line_and_its_exit_code() {
    let place = Recorded::run();
    for (arguments, code, expected) in [
        ("show 9", 2, "no entry 9; `cargo consensus-bench history list` lists all"),
        ("show newest", 2, "`newest` is not an entry id: "),
        ("pin 9", 2, "no entry 9"),
        ("unpin 9", 2, "no entry 9"),
        (
            "unpin 1 --keep-for long",
            2,
            "`--keep-for long` is not a valid age: write a number with its unit, as in 7d",
        ),
        ("query --metric response_p99", 2, "no metric `response_p99`; the most similar: response_ns_p99"),
        ("query --metric latency", 2, "no metric `latency`; the nearest are `"),
        ("query --metric response_ns_p99 --since 7", 2, "`--since 7` is not a valid age"),
        ("trend --metric latency", 2, "no metric `latency`; the nearest are `"),
        (
            "trend --protocol paxos",
            2,
            "no entry matches; none has the protocol `paxos`; available: openraft, raft-rs",
        ),
        ("trend --significance 2", 2, "`--significance 2` is outside 0.001 to 0.1"),
        ("trend --significance NaN", 2, "`--significance NaN` is outside 0.001 to 0.1"),
        ("trend --since 7", 2, "`--since 7` is not a valid age"),
        ("list --namespace a/b", 2, "`a/b` is not a valid namespace name"),
        ("prune --older-than week", 2, "`--older-than week` is not a valid age"),
        ("export --output nowhere/history.json", 1, "nowhere/history.json: can't be written"),
    ] {
        let error = place.refuses(arguments, code);
        assert!(error.contains(expected), "{arguments}: {error}");
    }
    let other = Recorded::nothing();
    std::fs::create_dir_all(other.path().join("home")).unwrap();
    std::fs::write(other.database(), "These are not the bytes of a database.").unwrap();
    for arguments in ["list", "prune", "export"] {
        let error = other.refuses(arguments, 2);
        assert!(error.contains("history.sqlite: not a database; move this file away, and"), "{error}");
    }
    assert_eq!(text(&std::fs::read(other.database()).unwrap()), "These are not the bytes of a database.");
}

#[test]
fn a_trend_says_how_many_runs_it_needs() {
    let place = Recorded::run();
    let shown = place.says("trend");
    assert!(
        shown.contains("series with fewer than the 12 runs that are needed; the longest has 1"),
        "{shown}"
    );
    let shown = place.says("trend --metric response_ns_p99 --protocol raft-rs");
    assert!(shown.contains("\n1 run; 12 are needed to find a change\n"), "{shown}");
    let trends = place.json("trend --metric response_ns_p99 --format json");
    assert_eq!(
        (&trends["judged"], &trends["too_few"], &trends["entries"]),
        (&0.into(), &2.into(), &2.into())
    );
    assert_eq!(trends["trends"][0]["changes"], serde_json::json!([]));
}

#[test]
fn entries_are_listed_shown_and_queried() {
    let place = Recorded::run();
    let listed = place.json("list --format json");
    let ids: Vec<_> = listed.as_array().unwrap().iter().map(|entry| entry["id"].as_i64().unwrap()).collect();
    assert_eq!(ids, [2, 1]);
    assert_eq!(listed[1]["key"], "high_load/raft-rs/channel/memory");
    assert!(listed[1]["pinned"] == true && listed[1]["expires_unix_ms"].is_null());
    assert!(listed[0]["pinned"] == false && listed[0]["expires_unix_ms"].is_null());

    let first = place.says("list --limit 1");
    assert!(first.contains("openraft") && !first.contains("raft-rs"), "{first}");
    assert!(first.contains("There are older entries: `--limit N` shows more than 1"), "{first}");
    assert!(!place.says("list --limit 2").contains("older"));
    let none = place.says("list --namespace nightly");
    let expected = "no entry matches; none has the namespace `nightly`; available: default\n";
    assert_eq!(none, expected);

    let run = stored();
    assert!(place.json("show 1 --format json")["result"] == run["results"][0]);
    let shown = place.says("show 2");
    assert!(shown.contains("entry 2: high_load/openraft/channel/memory in namespace default"), "{shown}");
    assert!(shown.contains("queue_delay_ns_p99"), "{shown}");

    let points =
        place.json("query --metric response_ns_p99 --protocol raft-rs --since 1h --limit 5 --format json");
    assert_eq!(points.as_array().unwrap().len(), 1);
    let metrics = run["results"][0]["metrics"].as_array().unwrap();
    let metric = metrics.iter().find(|metric| metric["name"] == "response_ns_p99").unwrap();
    for field in ["value", "lower", "upper", "unit"] {
        assert_eq!(points[0][field], metric[field], "{field}");
    }
    assert_eq!(points[0]["run_id"], run["run_id"]);
    assert!(place.says("query --metric response_ns_p99").contains("interval or range"));
    assert!(place.says("query --metric response_ns_p99 --scenario x").starts_with("no entry matches"));
}

#[test]
fn pins_decide_what_pruning_removes() {
    let place = Recorded::run();
    assert_eq!(place.says("prune"), "0 entries and 0 trials of `tune` removed\n");
    assert_eq!(
        place.says("prune --older-than 0s --dry-run"),
        "1 entry and 0 trials of `tune` would be removed\n"
    );
    assert_eq!(place.says("pin 2"), "entry 2 is kept until it is unpinned\n");
    assert_eq!(place.says("prune --older-than 0s"), "0 entries and 0 trials of `tune` removed\n");
    assert_eq!(place.says("unpin 1"), "entry 1 is kept until it is pruned\n");
    assert_eq!(place.says("unpin 1 --keep-for 30d"), "entry 1 expires in 30days\n");
    let expires = place.json("show 1 --format json")["expires_unix_ms"].as_i64().unwrap();
    assert!(before(expires, std::time::Duration::from_secs(29 * 24 * 60 * 60)) > now_unix_ms());
    assert_eq!(place.says("prune --older-than 0s"), "1 entry and 0 trials of `tune` removed\n");
    let left = place.json("list --format json");
    assert_eq!((left.as_array().unwrap().len(), &left[0]["id"]), (1, &2.into()));
}

#[test]
fn exports_are_complete_and_go_to_a_file_whole() {
    let place = Recorded::run();
    let run = stored();
    let entries = place.json("export");
    let results: Vec<_> = entries.as_array().unwrap().iter().map(|entry| entry["result"].clone()).collect();
    assert!(serde_json::Value::from(results) == run["results"]);
    assert_eq!(place.json("export --protocol openraft").as_array().unwrap().len(), 1);

    std::fs::write(place.path().join("history.csv"), "old").unwrap();
    assert_eq!(place.says("export --format csv --output history.csv"), "");
    let csv = std::fs::read_to_string(place.path().join("history.csv")).unwrap();
    assert_eq!(csv, place.says("export --format csv"));
    assert!(csv.starts_with("id,recorded,namespace,key,scenario,protocol,run_id,commit,"), "{csv}");
    let metrics: usize =
        (0..2).map(|result| run["results"][result]["metrics"].as_array().unwrap().len()).sum();
    assert_eq!(csv.lines().count(), 1 + metrics);
    assert_eq!(place.says("export --format csv --namespace nightly").lines().count(), 1);
}

#[test]
fn exports_go_into_pipes_and_to_standard_output() {
    let place = Recorded::run();
    let expected = place.says("export --format csv");
    assert_eq!(place.says("export --format csv --output -"), expected);
    let pipe = place.path().join("pipe");
    assert!(Command::new("mkfifo").arg(&pipe).status().unwrap().success());
    let reader = std::thread::spawn({
        let pipe = pipe.clone();
        move || std::fs::read(pipe).unwrap()
    });
    assert_eq!(place.says("export --format csv --output pipe"), "");
    assert!(!pipe.metadata().unwrap().is_file());
    assert_eq!(text(&reader.join().unwrap()), expected);
    assert!(!place.path().join("-").exists());
}

#[test]
fn a_history_that_cant_be_written_can_be_read() {
    let place = Recorded::run();
    let listed = place.says("list");
    // A directory at this path keeps SQLite from creating its write-ahead log, even for root.
    std::fs::create_dir(place.path().join("home/history.sqlite-wal")).unwrap();
    assert_eq!(place.says("list"), listed);
    assert!(place.says("show 1").contains("entry 1"));
    let error = place.refuses("pin 2", 1);
    assert!(error.contains("is read-only for this user: get write permission for it"), "{error}");
}

#[test]
fn every_command_explains_itself_with_an_example() {
    let place = Recorded::nothing();
    for command in ["list", "show", "query", "prune", "pin", "unpin", "export"] {
        let help = place.says(&format!("{command} --help"));
        assert!(help.contains(&format!("Example: cargo consensus-bench history {command}")), "{help}");
    }
}

#[test]
fn advice_on_a_baseline_keeps_that_of_all_rows_of_its_run() {
    let place = Place::with("s.toml", BRIEF);
    place.says("run --file s.toml --protocol raft-rs --set largest_proposal_commands=1,2");
    place.says("baseline save b latest");
    let given = place.json("recommend b --format json");
    let run = place.home().join(place.json("history show 1 --format json")["run_id"].as_str().unwrap());
    let stored: serde_json::Value =
        serde_json::from_slice(&std::fs::read(run.join("advice.json")).unwrap()).unwrap();
    assert!(given["recommendations"].as_array().unwrap().len() >= 2, "{given}");
    assert_eq!(stored["recommendations"], given["recommendations"]);
}

#[cfg(target_os = "linux")]
#[test]
fn reading_commands_give_the_same_answers_in_a_full_and_in_a_read_only_home() {
    if !skip::succeeds("unshare -rm mount -t tmpfs tmpfs /tmp") {
        return skip::unavailable("this user can't mount a file system in a namespace");
    }
    let place = Place::with("s.toml", BRIEF);
    place.says("run --file s.toml --protocol raft-rs --set largest_proposal_commands=1");
    let script = r#"
        set -e
        answers() {
            for command in recommend 'history list' 'history trend' 'report --format json'; do "$0" $command; done
            "$0" model raft-rs --format json
            cat "$("$0" report | sed 's/^report: //')" | grep -c '</html>'
        }
        mv home stored && mkdir home && mount -t tmpfs -o size=8m tmpfs home && cp -r stored/. home
        answers > usual
        cat /dev/zero > home/filler || answers > full
        mount -o remount,ro home && answers > read-only
    "#;
    let output = Command::new("unshare")
        .args(["-rm", "sh", "-c", script, env!("CARGO_BIN_EXE_consensus-bench")])
        .current_dir(place.path())
        .env("CONSENSUS_BENCH_HOME", place.home())
        .env("TMPDIR", place.path())
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", text(&output.stderr));
    let [usual, full, read_only] =
        ["usual", "full", "read-only"].map(|file| std::fs::read_to_string(place.path().join(file)).unwrap());
    assert!(usual.contains("largest_proposal_commands") && usual.contains("a/raft-rs"), "{usual}");
    assert_eq!((&full, &read_only), (&usual, &usual));
}
