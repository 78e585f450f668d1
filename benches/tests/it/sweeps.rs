//! Tests rows that differ in a setting: lists in `--set`, and runs that are combined or compared.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader};
use std::process::Stdio;
use std::time::Duration;

use serde_json::Value;

use crate::place::Place;

/// A scenario whose rate depends on the size of an append, and one in real time.
const SCENARIOS: &str = r#"
[[scenario]]
name = "append"
storage = "wal"
payload_bytes = 1000
[scenario.measure]
kind = "exact"
topologies = ["metro"]
replicas = [3]
clients = [128]
commits = 512
recovery = false
costs = { fsync_ns = 2000000, message_ns = 20000 }

[[scenario]]
name = "brief"
phase = [{ kind = "steady", duration_s = 0.2, rate_per_s = 500 }]

[[scenario]]
name = "hooked"
hooks = { pre = ['echo "$CONSENSUS_BENCH_ROW" >> rows'] }
measure = { kind = "exact", replicas = [3], clients = [8], commits = 64, recovery = false }

[[scenario]]
name = "large"
payload_bytes = 4096
measure = { kind = "fixed_work", commands = 20000, limit_s = 600 }

[[scenario]]
name = "huge"
payload_bytes = 16000000
phase = [{ kind = "steady", duration_s = 3, rate_per_s = 2 }]

[[scenario]]
name = "far"
clients = 2
network = { delay_ms = 50 }
measure = { kind = "fixed_work", commands = 16000, limit_s = 3000 }

[[scenario]]
name = "far_sizes"
network = { delay_ms = 200 }
measure = { kind = "scalability", replicas = [3, 5], clients = [1], rounds = 2 }

[[scenario]]
name = "endless"
measure = { kind = "exact", replicas = [4], clients = [256], commits = 60000, recovery = false }
"#;
const RUN: &str = "run -q --file s.toml --protocol raft-rs --scenario append --set max_inflight_messages=2";
const SIZE: &str = "max_size_per_msg_bytes";

fn place() -> Place {
    Place::with("s.toml", SCENARIOS)
}

/// Returns the values along the x axis of the first chart, each with its y.
fn first_chart(cards: &Value) -> Vec<(String, f64)> {
    assert_eq!([&cards[0]["id"], &cards[1]["id"]], ["rate-by-setting", "response-by-setting"]);
    let chart = &cards[0]["views"][0]["chart"];
    let values =
        chart["x"]["categories"].as_array().unwrap().iter().map(|value| value.as_str().unwrap().into());
    values
        .zip(
            chart["series"][0]["points"].as_array().unwrap().iter().map(|point| point["y"].as_f64().unwrap()),
        )
        .collect()
}

#[test]
fn each_value_is_a_row_in_every_output() {
    let place = place();
    let run = place.json(&format!("{RUN} --set {SIZE}=65536,4096 --format json"));
    let names = [65536, 4096].map(|size| format!("{SIZE}={size}"));
    let variants: Vec<_> = run["results"].as_array().unwrap().iter().map(|row| &row["variant"][0]).collect();
    assert_eq!(variants, names.each_ref().map(String::as_str));
    assert!(run["features"]["libraries"]["raft"].is_array(), "{}", run["features"]);

    let chart = first_chart(&place.json("report --format json"));
    assert!(chart[0].0 == "4096" && chart[1].0 == "65536" && chart[1].1 > 5.0 * chart[0].1, "{chart:?}");
    place.says("export latest --format bencher --output out.json");
    let exported = std::fs::read_to_string(place.path().join("out.json")).unwrap();
    let outputs = ["history list", "history export --format csv", "report --format openmetrics"];
    for output in outputs.map(|command| place.says(command)).iter().chain([&exported]) {
        assert!(names.iter().all(|name| output.contains(name)), "{output}");
    }
    place.says("receipt --output receipt.json");
    assert!(place.says("reproduce receipt.json").contains("reproduced: all"));
}

#[test]
fn rows_in_real_time_keep_their_own_histograms() {
    let run = place()
        .json("run -q --file s.toml --protocol raft-rs --scenario brief --set linger_us=0,50 --format json");
    let rows = run["results"].as_array().unwrap().iter();
    let files: BTreeSet<_> =
        rows.map(|row| row["phases"][0]["histograms"]["response"].as_str().unwrap()).collect();
    assert_eq!(files.len(), 2);
}

#[test]
fn hooks_run_for_each_row_and_know_it() {
    let place = place();
    place.says("run -q --file s.toml --protocol raft-rs --scenario hooked --set linger_us=1,2");
    let rows = std::fs::read_to_string(place.path().join("rows")).unwrap();
    assert_eq!(rows, "hooked/raft-rs/linger_us=1\nhooked/raft-rs/linger_us=2\n");
}

/// Returns the first line of a command and its `/proc/PID/status` at that time. The command is then killed.
fn announcement(arguments: &str) -> (String, std::io::Result<String>) {
    let place = place();
    let mut child = place.command(arguments).stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    let line = BufReader::new(child.stderr.take().unwrap()).lines().next().unwrap().unwrap();
    let status = std::fs::read_to_string(format!("/proc/{}/status", child.id()));
    child.kill().unwrap();
    child.wait().unwrap();
    (line, status)
}

/// Returns the number before `unit` in the first line of a command.
fn announced(arguments: &str, unit: &str) -> f64 {
    let (line, _) = announcement(arguments);
    let number = line.split_once(unit).and_then(|(before, _)| before.rsplit(' ').next()?.parse().ok());
    number.unwrap_or_else(|| panic!("{line}"))
}

#[test]
fn the_announced_memory_has_the_log_of_each_interleaved_row() {
    let run = "run --file s.toml --protocol raft-rs --scenario large";
    // A log holds 82 MB of payloads, which replicas share unless they have sockets between them.
    for (flags, range) in
        [("", 80.0..120.0), ("--set linger_us=1,2,3,4", 320.0..480.0), ("--network tcp", 240.0..600.0)]
    {
        let megabytes = announced(&format!("{run} {flags}"), " MB of memory");
        assert!(range.contains(&megabytes), "{flags}: {megabytes}");
    }
}

#[test]
#[cfg(target_os = "linux")]
fn an_estimate_needs_no_more_memory_than_its_run() {
    let (_, status) = announcement("run --file s.toml --protocol raft-rs --scenario huge");
    let status = status.unwrap();
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap();
    let peak_kib: u64 = peak.trim().trim_end_matches(" kB").parse().unwrap();
    // The run takes 260 MB, and a pilot with 64 such commands at once would take 2 GB.
    assert!(peak_kib < 500_000, "{peak}");
}

#[test]
fn the_announced_time_has_the_waiting_for_links_and_timers() {
    // Two clients send 16,000 commands and one sends 2,000, which take 100 or 150 ms each.
    for (flags, range) in [("far", 15.0..19.0), ("far --set linger_us=50000", 22.0..28.0)] {
        let minutes = announced(&format!("run --file s.toml --protocol raft-rs --scenario {flags}"), " min");
        assert!(range.contains(&minutes), "{flags}: {minutes}");
    }

    // Each of two sizes elects a leader, is probed for 5 s, and has seven more commands of 400 ms.
    let seconds = announced("run --file s.toml --protocol raft-rs --scenario far_sizes", " s");
    assert!((15.0..24.0).contains(&seconds), "{seconds}");
}

#[test]
fn a_killed_sweep_keeps_the_rows_that_have_ended() {
    let place = place();
    // Batches of one command take a hundred times as long.
    let run = "run -q --file s.toml --protocol tendermint-mac --scenario endless --set largest_batch_commands=256,1";
    let mut child = place.command(run).stdout(Stdio::null()).spawn().unwrap();
    let results = loop {
        let mut folders = std::fs::read_dir(place.home()).into_iter().flatten().flatten();
        if let Some(text) = folders.find_map(|one| std::fs::read(one.path().join("results.json")).ok()) {
            break serde_json::from_slice::<Value>(&text).unwrap();
        }
        assert!(child.try_wait().unwrap().is_none(), "it ended without results");
        std::thread::sleep(Duration::from_millis(5));
    };
    child.kill().unwrap();
    child.wait().unwrap();
    assert_eq!(results["results"].as_array().unwrap().len(), 1);
    let history = place.says("history list");
    assert!(history.contains("commands=256") && !history.contains("commands=1 "), "{history}");
}

#[test]
fn a_bad_list_is_refused_before_anything_runs() {
    let place = place();
    let six = "1,2,3,4,5,6";
    for (arguments, expected) in [
        (format!("{RUN} --set linger_us=1,-5"), "`linger_us` = -5 is outside"),
        (format!("{RUN} --set linger_us={six} --set {SIZE}={six}"), "36 combinations"),
        ("explore --protocol raft-rs --set linger_us=1,2".into(), "this command takes one"),
        (
            "tune raft-rs --scenario cost --goal max-throughput --set linger_us=1,2".into(),
            "this command takes one",
        ),
        ("profile commit raft-rs --set linger_us=1,2".into(), "this command takes one"),
        ("model raft-rs --set linger_us=1,2".into(), "this command takes one"),
    ] {
        let error = place.refuses(&arguments, 2);
        assert!(error.contains(expected), "{arguments}: {error}");
    }
    place.refuses("report latest", 2);
}

#[test]
fn a_sweep_does_not_say_that_there_is_no_advice_if_there_is() {
    let file = "[[scenario]]\nname = 'lone'\nmeasure = { kind = 'exact', replicas = [3], clients = [1], recovery = false }";
    let place = Place::with("lone.toml", file);
    let ran = place.says("run --file lone.toml --protocol raft-rs --set linger_us=0,5000");
    assert!(place.says("recommend").contains("set linger_us from 5000 to 0"));
    assert!(!ran.contains("nothing to recommend"), "{ran}");
}

#[test]
fn a_baseline_keeps_each_value_and_a_comparison_names_other_settings() {
    let place = place();
    assert!(
        place.says(&format!("{RUN} --set {SIZE}=4096,65536 --save-baseline both")).contains("2 rows saved")
    );
    let same = place.says(&format!("{RUN} --set {SIZE}=65536,4096 --baseline both --fail-on-regression"));
    assert!(
        same.contains(&format!("raft-rs/{SIZE}=4096")) && !same.contains("configured differently"),
        "{same}"
    );

    let place = Place::with_policy("instructions.effect = 'ignore'\npaired.effect = 'ignore'");
    let idle = "run -q --protocol raft-rs --scenario idle";
    place.says(&format!("{idle} --save-baseline usual"));
    let other = place.says(&format!("{idle} --set heartbeat_ms=20 --baseline usual"));
    assert!(
        other.split_whitespace().collect::<Vec<_>>().join(" ").contains("heartbeat_ms default → 20"),
        "{other}"
    );
}

#[test]
fn combined_runs_keep_each_setting_with_its_advice() {
    let place = place();
    let ids = [4096, 4096, 8192, 65536].map(|size| {
        place.json(&format!("{RUN} --set {SIZE}={size} --format json"))["run_id"]
            .as_str()
            .unwrap()
            .to_string()
    });
    let together = format!("report {} --together", ids.join(" "));
    let chart = first_chart(&place.json(&format!("{together} --format json")));
    assert_eq!(chart.iter().map(|(value, _)| value).collect::<Vec<_>>(), ["4096", "8192", "65536"]);
    place.says(&format!("{together} --output page.html"));
    let page = std::fs::read_to_string(place.path().join("page.html")).unwrap();
    let advised =
        [4096, 8192, 65536].map(|size| page.matches(&format!("with {SIZE}={size}: {SIZE} limits")).count());
    assert_eq!(advised, [1, 1, 0]);
}
