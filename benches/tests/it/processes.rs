//! Tests replicas in separate processes, with the same scenarios, checks and faults as on one thread.

use std::process::{Command, Output, Stdio};

use consensus_bench_data::results::{Outcome, RunResults, ScenarioResult};

use crate::place::{Place, text};

/// A load with long timeouts, so that delays on a busy machine neither fail requests nor cause an election.
const LOAD: &str = r#"
[[scenario]]
name = "load"
timeout_ms = 60000
timing = { heartbeat_ms = 50, election_min_ms = 5000, election_max_ms = 10000 }
[[scenario.phase]]
kind = "steady"
duration_s = 1
rate_per_s = 300
"#;

const FAULTS: &str = r#"
[[scenario]]
name = "faults"
storage = "wal"
[scenario.measure]
kind = "fault_tolerance"
rate_per_s = 300
before_s = 0.5
for_s = 1.5
after_s = 0.5
cycles = 1
[[scenario.measure.fault]]
kind = "crash"
target = "leader"
[[scenario.measure.fault]]
kind = "pause"
target = "leader"
[[scenario.measure.fault]]
kind = "cut"
target = "leader"
"#;

fn run(scenario: &str, arguments: &str) -> Output {
    let place = Place::with("scenario.toml", scenario);
    place.run(&format!("run --no-history --quiet --format json --file scenario.toml {arguments}"))
}

fn results(scenario: &str, arguments: &str) -> Vec<ScenarioResult> {
    let output = run(scenario, arguments);
    let error = text(&output.stderr);
    let results: RunResults =
        serde_json::from_slice(&output.stdout).unwrap_or_else(|e| panic!("{e}: {error}"));
    for result in &results.results {
        assert_eq!(result.outcome, Outcome::Completed, "{}: {:?}", result.protocol, result.safety);
        assert!(result.safety.checked && result.safety.violations.is_empty(), "{:?}", result.safety);
    }
    results.results
}

#[test]
#[cfg(target_os = "linux")]
fn the_limit_of_open_files_is_raised_or_named_before_the_start() {
    let place = Place::with("scenario.toml", LOAD.replace("timeout_ms", "network.kind = 'tcp'\ntimeout_ms"));
    let run_under = |limit: &str| {
        let arguments = "run --no-history --quiet --file scenario.toml --protocol abd --replicas 9";
        let mut command = Command::new("sh");
        command.args(["-c", &format!("ulimit {limit} && exec \"$0\" {arguments}")]);
        command.arg(env!("CARGO_BIN_EXE_consensus-bench")).current_dir(place.path());
        let output = command.env("CONSENSUS_BENCH_HOME", place.home()).output().unwrap();
        (output.status.code(), text(&output.stderr))
    };
    let (code, said) = run_under("-n 100");
    assert!(code == Some(2) && said.contains("may open only 100: raise `ulimit -n`"), "{said}");
    let (code, said) = run_under("-Sn 100");
    assert_eq!(code, Some(0), "{said}");
}

#[test]
#[cfg(target_os = "linux")]
fn a_replica_whose_process_dies_ends_the_run_with_its_exit() {
    let place = Place::with("scenario.toml", LOAD.replace("duration_s = 1", "duration_s = 3600"));
    let mut command = place.command("run --no-history --quiet --file scenario.toml --protocol abd@processes");
    let mut run = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let read = |path: String| std::fs::read_to_string(path).unwrap_or_default();
    let mut killed = None;
    let mut seen = std::time::Instant::now();
    while run.try_wait().unwrap().is_none() {
        let threads = std::fs::read_dir(format!("/proc/{}/task", run.id())).into_iter().flatten().flatten();
        let threads: Vec<_> = threads.map(|thread| thread.path().display().to_string()).collect();
        let named = |name: &str| threads.iter().find(|thread| read(format!("{thread}/comm")).trim() == name);
        if let (None, Some(_), Some(parent)) = (killed, named("load"), named("servers")) {
            let children = read(format!("{parent}/children"));
            let replica = children.split_whitespace().last().unwrap();
            killed = Some(Command::new("sh").args(["-c", "kill -9 $0", replica]).status().unwrap());
            seen = std::time::Instant::now();
        }
        if seen.elapsed() > protocol_core::patient(std::time::Duration::from_secs(60)) {
            run.kill().unwrap();
        }
        std::thread::sleep(std::time::Duration::from_millis(20));
    }
    let output = run.wait_with_output().unwrap();
    let said = text(&output.stdout) + &text(&output.stderr);
    assert!(output.status.code() == Some(1) && said.contains("stopped: signal: 9"), "{said}");
}

#[test]
fn protocols_of_every_kind_commit_across_processes() {
    // One protocol for each way in which clients send requests.
    let results = results(LOAD, "--place processes --protocol raft-rs,openraft,pbft,plumtree,abd");
    assert_eq!(results.len(), 5);
    for result in &results {
        assert!(result.protocol.ends_with("@processes"), "{}", result.protocol);
        let value = |name: &str| result.metric(name).unwrap_or_else(|| panic!("no {name}")).value;
        assert_eq!(value("success_ratio"), 1.0, "{}", result.protocol);
        assert!(value("messages_per_commit") > 0.0 && value("cpu_ns_per_commit") > 0.0);
    }
}

/// A load that several generators on this machine share.
const SHARED: &str = r#"
place = "processes"
generators = 3
[[scenario]]
name = "shared"
arrivals = "constant"
[[scenario.phase]]
kind = "ramp_up"
duration_s = 0.6
rate_per_s = 100
ramp = { increment_per_s = 100, interval_s = 0.2 }
[[scenario.phase]]
kind = "steady"
duration_s = 1
rate_per_s = 300
"#;

#[test]
fn several_generators_send_one_load() {
    let results = results(SHARED, "--protocol raft-rs");
    let [result] = &results[..] else { panic!("{} results", results.len()) };
    assert_eq!(
        (result.protocol.as_str(), result.metric("generators").unwrap().value),
        ("raft-rs@processes", 3.0)
    );
    // Every request of the reached part of the schedule is sent once, and all generators use the same ramp rate.
    for phase in &result.phases {
        let due: f64 =
            phase.intervals.iter().map(|one| one.offered_per_s * one.duration_s * one.reached).sum();
        let sent: u64 = phase.intervals.iter().map(|one| one.sent).sum();
        assert!((0.95..1.05).contains(&(sent as f64 / due)), "{sent} of {due} in {:?}", phase.phase);
    }
    assert!(result.safety.acknowledged >= 300, "{:?}", result.safety);
    // The results also have each generator's own latencies.
    for generator in ["this-machine", "this-machine-2", "this-machine-3"] {
        assert!(result.metric(format!("response_ns_p99@{generator}")).is_some(), "{generator}");
        assert!(result.phases[1].histograms.contains_key(&format!("response@{generator}")), "{generator}");
    }
}

/// Counts the live processes of this folder's run, identified by an environment variable that they all inherit.
#[cfg(target_os = "linux")]
fn programs_of(place: &Place) -> usize {
    let home = format!("CONSENSUS_BENCH_HOME={}", place.home().display());
    let processes = std::fs::read_dir("/proc").unwrap().flatten();
    let is_ours = |process: &std::fs::DirEntry| {
        let variables = std::fs::read(process.path().join("environ")).unwrap_or_default();
        variables.split(|&byte| byte == 0).any(|variable| variable == home.as_bytes())
    };
    processes.filter(is_ours).count()
}

#[test]
#[cfg(target_os = "linux")]
fn replicas_and_generators_end_with_a_command_that_is_killed() {
    let place = Place::with("scenario.toml", RAMP);
    let mut child = place.command("run --no-history --quiet --file scenario.toml --protocol raft-rs");
    let mut child = child.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    // The command, three replicas and two generators.
    while programs_of(&place) < 6 {
        assert_eq!(child.try_wait().unwrap(), None, "it ended by itself");
        std::thread::sleep(std::time::Duration::from_millis(20));
    }
    child.kill().unwrap();
    child.wait().unwrap();
    let deadline = std::time::Instant::now() + std::time::Duration::from_secs(60);
    while programs_of(&place) > 0 {
        assert!(std::time::Instant::now() < deadline, "{} are left", programs_of(&place));
        std::thread::sleep(std::time::Duration::from_millis(20));
    }
}

#[test]
fn killed_stopped_and_cut_off_leaders_are_replaced_without_a_loss() {
    for result in results(FAULTS, "--protocol raft-rs@processes,openraft@processes") {
        assert_eq!(result.faults.len(), 3);
        for fault in &result.faults {
            assert!(
                fault.not_measured.is_none() && !fault.metrics.is_empty(),
                "{}: {fault:?}",
                result.protocol
            );
        }
    }
}

/// A load with a ramp, during which generators wait for each other.
const RAMP: &str = r#"
place = "processes"
generators = 2
[[scenario]]
name = "ramp"
[[scenario.phase]]
kind = "steady"
duration_s = 60
rate_per_s = 100
ramp = { increment_per_s = 10, interval_s = 0.2 }
"#;

/// Returns the length of the longest log of a replica below a folder.
fn longest_log_bytes(folder: &std::path::Path) -> u64 {
    let length = |entry: std::fs::DirEntry| match entry.path().extension() {
        Some(extension) if extension == "wal" => entry.metadata().map_or(0, |file| file.len()),
        _ => longest_log_bytes(&entry.path()),
    };
    std::fs::read_dir(folder).into_iter().flatten().flatten().map(length).max().unwrap_or(0)
}

#[test]
fn an_interrupt_keeps_what_several_generators_measured() {
    skip::unless!(skip::has("command -v pgrep", "procps"));
    let place = Place::with("scenario.toml", RAMP);
    let arguments =
        "run --no-history --quiet --format json --file scenario.toml --protocol raft-rs --storage wal";
    let mut child = place.command(arguments).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    // Such a log has about 200 commands, which are those of several steps of the ramp.
    while longest_log_bytes(&place.home()) < 60_000 {
        assert_eq!(child.try_wait().unwrap(), None, "it ended by itself");
        std::thread::sleep(std::time::Duration::from_millis(20));
    }
    // SIGINT would work too, except in a process that a script started in the background.
    // The other processes answer late, as on a busy machine or a distant host.
    let script =
        "all=$(pgrep -P $0) && kill -STOP $all && kill -TERM $0 && { sleep 1.2; kill -CONT $all; true; }";
    assert!(Command::new("sh").args(["-c", script, &child.id().to_string()]).status().unwrap().success());
    let output = child.wait_with_output().unwrap();
    let results: RunResults = serde_json::from_slice(&output.stdout).unwrap();
    let row = &results.results[0];
    assert_eq!(row.outcome, Outcome::Interrupted, "{}", text(&output.stderr));
    let kept = row.phases.iter().flat_map(|phase| &phase.intervals);
    assert!(kept.map(|interval| interval.succeeded).sum::<u64>() > 0, "{:?}", row.phases);
}

/// A stub that answers like kubectl 1.30, and runs a pod's command on this machine.
const KUBECTL: &str = r#"#!/bin/sh
case "$1 $3" in
"get replica-9") echo 'Error from server (NotFound): pods "replica-9" not found' >&2; exit 1 ;;
"exec replica-8")
    echo 'OCI runtime exec failed: exec failed: unable to start container process: exec: "env": not found' >&2
    echo 'command terminated with exit code 126' >&2
    exit 126 ;;
get*) printf 127.0.0.1 ;;
exec*) shift 4; exec "$@" ;;
esac
"#;

#[test]
fn pods_are_reached_by_kubectl() {
    use std::os::unix::fs::PermissionsExt;
    let place = Place::with("kubectl", KUBECTL);
    std::fs::write(place.path().join("scenario.toml"), LOAD).unwrap();
    let kubectl = place.path().join("kubectl");
    std::fs::set_permissions(kubectl, std::fs::Permissions::from_mode(0o755)).unwrap();
    let path = format!("{}:{}", place.path().display(), std::env::var("PATH").unwrap());
    let run = |hosts: &str| {
        let arguments = "run --no-history --quiet --file scenario.toml --protocol raft-rs --place kubernetes";
        let mut command = place.command(&format!("{arguments} --generators 2 --hosts {hosts}"));
        let output = command.env("PATH", &path).output().unwrap();
        text(&output.stdout) + &text(&output.stderr)
    };
    let said = run("replica-0,replica-1");
    assert!(said.contains("raft-rs@kubernetes") && !said.contains("failed"), "{said}");
    let mut kept = std::fs::read_dir(place.home()).unwrap().flatten();
    let results = kept.find_map(|run| std::fs::read_to_string(run.path().join("results.json")).ok()).unwrap();
    assert!(results.contains("cores@replica-0") && results.contains("cores@replica-1"));
    let said = run("replica-0,replica-9");
    assert!(
        said.contains("replica-9: its address is unknown (kubectl: ended (exit status: 1); it printed: Error from server (NotFound)"),
        "{said}"
    );
    let said = run("replica-0,replica-8");
    assert!(
        said.contains("replica-8: its program ended") && said.contains("OCI runtime exec failed"),
        "{said}"
    );
}

#[test]
fn invalid_places_hosts_and_generators_are_refused() {
    let place = Place::new();
    let error = place.refuses("run --protocol raft-rs@moon", 2);
    assert!(error.contains("no protocol `raft-rs@moon`"), "{error}");
    let error = place.refuses("run --protocol raft-rs --hosts a,b,c", 2);
    assert!(error.contains("nothing runs on the hosts of `--hosts`: add `--place ssh`"), "{error}");
    let error = place.refuses("run --protocol raft-rs --generators 2", 2);
    assert!(error.contains("raft-rs: several generators need replicas in processes"), "{error}");
}
