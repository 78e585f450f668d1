//! Tests that every kind of child process is supervised, and that its failure is reported with the cause.

use std::fs::{self, File};
use std::process::Child;
use std::time::{Duration, Instant};

use protocol_core::patient;

use crate::place::{Place, text};
use skip::has_python;

const CHILD: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/troubled_child.py");
const SCENARIOS: &str = r#"
[[scenario]]
name = "hooks"
hooks = { pre = ["./child pre"], post = ["./child post"], timeout_s = HOOK_LIMIT }
phase = [{ kind = "steady", duration_s = 0.1, rate_per_s = 100 }]
[[scenario]]
name = "counts"
measure = { kind = "exact", topologies = ["lan"], replicas = [5], clients = [1] }
[[scenario]]
name = "load"
timeout_ms = 1000
phase = [{ kind = "steady", duration_s = 0.3, rate_per_s = 100 }]
[[scenario]]
name = "crash"
storage = "wal"
[scenario.measure]
kind = "fault_tolerance"
cycles = 1
rate_per_s = 100
event = [{ kind = "crash", target = "follower", for_s = 0.2 }]
"#;
const COMMANDS: &str = r#"format = 1
name = "commands"
family = "raft"
build = ["./child", "build"]
version = ["./child", "version"]
"#;
const REPLICA: &str = r#"format = 1
name = "replica"
family = "paxos"
[replica]
command = ["./child", "replica"]
guarantee = "total-order"
tolerates = "nothing"
sizes = [2, 101]
abilities = ["ordered-links"]
"#;
const SERVER: &str = r#"format = 1
name = "server"
family = "raft"
[server]
command = ["./child", "server", "{id}", "{folder}", "{host}", "{client_port}", "{first_port}"]
client = "lines"
acknowledged = "one-node"
heartbeat_ms = 10
election_ms = 100
"#;

/// The stages of `troubled_child.py`, each with a command that reaches it. `list` and `block` are requests to another
/// build of this program.
const STAGES: [(&str, &str); 14] = [
    ("server restart", "run --file scenarios.toml --scenario crash --protocol server.toml"),
    ("server load", "run --file scenarios.toml --scenario load --protocol server.toml"),
    ("server read-back", "run --file scenarios.toml --scenario load --protocol server.toml"),
    ("server start", "run --file scenarios.toml --scenario load --protocol server.toml"),
    ("replica run", "run --file scenarios.toml --scenario load --protocol replica.toml --replicas 5"),
    ("replica run", "run --file scenarios.toml --scenario counts --protocol replica.toml"),
    ("replica trial", "list replica.toml"),
    ("replica start", "list replica.toml"),
    ("pre", "run --file scenarios.toml --scenario hooks --protocol raft-rs"),
    ("post", "run --file scenarios.toml --scenario hooks --protocol raft-rs"),
    ("build", "list commands.toml"),
    ("version", "list commands.toml"),
    ("list", "compare ./child ./child"),
    ("block", "compare ./child ./child --protocol raft-rs"),
];
/// The time limit of a child that hangs, on an idle machine. It also applies to the healthy stages before, so it is
/// close to their usual limit.
const LIMIT: Duration = Duration::from_secs(8);

#[derive(Clone, Copy, Debug, PartialEq)]
enum Trouble {
    Hangs,
    Exits,
    /// The child prints much before and after the cause, and exits.
    Floods,
    /// The child hangs, and the command is killed.
    Outlives,
}

/// A command whose child is in trouble. Dropping it kills the command.
struct Case {
    command: Child,
    place: Place,
    trouble: Trouble,
}

impl Case {
    /// Starts the command, and returns when the child has reached the stage or the command has ended.
    fn start(stage: &str, arguments: &str, trouble: Trouble) -> Case {
        let place = Place::with("trouble", format!("{stage}, {trouble:?}"));
        let hook_limit = if trouble == Trouble::Hangs { patient(LIMIT).as_secs() } else { 6_000 };
        let server_table = &SERVER[SERVER.find("[server]").unwrap()..];
        for (file, content) in [
            ("scenarios.toml", SCENARIOS.replace("HOOK_LIMIT", &hook_limit.to_string())),
            ("commands.toml", [COMMANDS, server_table].concat()),
            ("replica.toml", REPLICA.into()),
            ("server.toml", SERVER.into()),
        ] {
            fs::write(place.path().join(file), content).unwrap();
        }
        std::os::unix::fs::symlink(CHILD, place.path().join("child")).unwrap();
        if stage.starts_with("replica") {
            place.says("new example --language python");
        }
        let mut command = place.command(arguments);
        let printed = File::create(place.path().join("printed")).unwrap();
        if trouble == Trouble::Hangs {
            command.env("CONSENSUS_BENCH_TEST_LIMIT_S", LIMIT.as_secs().to_string());
        }
        let command = command.stdout(printed.try_clone().unwrap()).stderr(printed).spawn().unwrap();
        let mut case = Case { command, place, trouble };
        wait_until("the stage is not reached", || case.read("reached").is_some() || case.has_ended());
        case
    }

    fn read(&self, file: &str) -> Option<String> {
        fs::read(self.place.path().join(file)).ok().map(|bytes| text(&bytes))
    }

    fn has_ended(&mut self) -> bool {
        self.command.try_wait().unwrap().is_some()
    }

    fn check(mut self) {
        if self.trouble == Trouble::Outlives {
            self.command.kill().unwrap();
        }
        wait_until("the command does not end", || self.has_ended());
        let printed = self.read("printed").unwrap();
        let processes = self.read("reached").unwrap_or_else(|| panic!("the stage is not reached: {printed}"));
        let runs = |id: &str| fs::read(format!("/proc/{id}/cmdline")).is_ok_and(|line| !line.is_empty());
        wait_until("the child or its helper still runs", || !processes.split(' ').any(runs));
        let endings: &[&str] = match self.trouble {
            Trouble::Outlives => return,
            Trouble::Hangs => &[" within ", " longer than "],
            Trouble::Exits | Trouble::Floods => &["exit status: 7"],
        };
        let names_the_cause = |line: &str| {
            endings.iter().any(|ending| line.contains(ending))
                && line.contains("panic: the cause")
                && line.contains("the last line")
        };
        // A report wraps its lines.
        assert!(printed.replace("\n  ", " ").lines().any(names_the_cause), "{printed}");
        assert!(printed.len() < 20_000 && !printed.contains(['\u{1b}', '\u{7}']), "{printed:?}");
        // A child that fails is neither a success, nor a violation, nor a panic of the harness.
        assert!(matches!(self.command.wait().unwrap().code(), Some(1 | 2 | 5)), "{printed}");
    }
}

impl Drop for Case {
    fn drop(&mut self) {
        self.command.kill().ok();
        self.command.wait().ok();
    }
}

fn wait_until(complaint: &str, mut is_done: impl FnMut() -> bool) {
    let began = Instant::now();
    while !is_done() {
        assert!(
            began.elapsed() < Duration::from_secs(120) || began.elapsed() < patient(Duration::from_secs(120)),
            "{complaint}"
        );
        std::thread::sleep(Duration::from_millis(25));
    }
}

#[test]
fn every_child_that_exits_hangs_or_floods_is_reported_with_the_cause_and_none_outlives_us() {
    skip::unless!(has_python());
    let troubles = [Trouble::Hangs, Trouble::Exits, Trouble::Floods, Trouble::Outlives];
    let cases = troubles.into_iter().flat_map(|trouble| STAGES.map(|stage| (trouble, stage)));
    // The sample has every stage and every trouble.
    let cases: Vec<_> = skip::thinned(cases, 3).collect();
    let start = |trouble: Trouble| -> Vec<_> {
        let start_one = |&(_, (stage, arguments)): &(Trouble, (&str, &str))| {
            let case = Case::start(stage, arguments, trouble);
            let row = format!("{stage}, {trouble:?}: {arguments}");
            (row.clone(), std::thread::Builder::new().name(row).spawn(|| case.check()).unwrap())
        };
        cases.iter().filter(|case| case.0 == trouble).map(start_one).collect()
    };
    // Limits grow with the load at a command's start, so the children that hang start first, one at a time. Their limits
    // run out while the other rows run.
    let mut checks = start(Trouble::Hangs);
    std::thread::scope(|scope| {
        let others = [Trouble::Exits, Trouble::Floods, Trouble::Outlives];
        let others = others.map(|trouble| scope.spawn(move || start(trouble)));
        checks.extend(others.into_iter().flat_map(|rows| rows.join().unwrap()));
    });
    let failed: Vec<_> =
        checks.into_iter().filter_map(|(row, check)| check.join().err().map(|_| row)).collect();
    assert!(failed.is_empty(), "{failed:#?}");
}

/// Returns a folder whose file `hooks.toml` has a scenario with these hooks.
fn with_hooks(hooks: &str, duration_s: f64) -> Place {
    let phase = format!("phase = [{{ kind = 'steady', duration_s = {duration_s}, rate_per_s = 100 }}]");
    Place::with("hooks.toml", format!("[[scenario]]\nname = 'hooks'\nhooks = {{ {hooks} }}\n{phase}\n"))
}

#[test]
fn what_a_hook_prints_is_shown_beside_the_json() {
    let place = with_hooks("pre = ['echo before $CONSENSUS_BENCH_PROTOCOL'], post = ['printf after']", 0.1);
    let output = place.run("run --file hooks.toml --protocol raft-rs --format json");
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(said.contains("pre hook: before raft-rs\n") && said.contains("post hook: after\n"), "{said}");
    serde_json::from_slice::<serde_json::Value>(&output.stdout).unwrap();
    assert!(place.run("run --file hooks.toml --protocol raft-rs --quiet").stderr.is_empty());
}

#[test]
fn the_background_process_of_a_hook_lives_as_long_as_the_run() {
    let place = with_hooks(
        "pre = ['sleep 6000 & echo $! >id'], post = ['grep -q sleep /proc/$(cat id)/cmdline']",
        0.1,
    );
    place.says("run --file hooks.toml --protocol raft-rs");
    let id = fs::read_to_string(place.path().join("id")).unwrap();
    let command_line = || fs::read(format!("/proc/{}/cmdline", id.trim())).unwrap_or_default();
    wait_until("the process still runs", || command_line().is_empty());
}

#[test]
fn a_daemon_that_has_lost_its_mark_ends_with_the_run() {
    // This is what `su` does: a new session, and the default limits.
    let place =
        with_hooks("pre = ['''setsid bash -c 'ulimit -x unlimited; sleep 6000 & echo $! >id' ''']", 0.1);
    place.says("run --file hooks.toml --protocol raft-rs");
    let id = fs::read_to_string(place.path().join("id")).unwrap();
    let command_line = || fs::read(format!("/proc/{}/cmdline", id.trim())).unwrap_or_default();
    wait_until("the daemon still runs", || command_line().is_empty());
}

#[test]
fn a_post_hook_runs_to_its_end_after_an_interrupt() {
    let pre = "(while kill -0 $$; do sleep 0.01; done; kill -TERM $PPID) &";
    let post = "sleep 0.1; echo $CONSENSUS_BENCH_OUTCOME >outcome";
    let place = with_hooks(&format!("pre = ['{pre}'], post = ['{post}']"), 600.0);
    let output = place.run("run --file hooks.toml --protocol raft-rs");
    let outcome = fs::read_to_string(place.path().join("outcome")).unwrap_or_default();
    assert_eq!(
        (output.status.code(), outcome.trim()),
        (Some(130), "interrupted"),
        "{}",
        text(&output.stderr)
    );
}

#[test]
fn the_command_of_an_assistant_reads_no_manifest() {
    let place = Place::new();
    fs::create_dir(place.path().join("folder")).unwrap();
    let manifest = REPLICA.replace("[replica]", "build = ['touch', 'built']\n[replica]");
    fs::write(place.path().join("folder/protocol.toml"), manifest).unwrap();
    for arguments in [
        "run --scenario cost --protocol ./folder",
        "run --scenario cost --protocol raft-rs,folder/protocol.toml:lease",
        "compare latest folder/",
        "gate --protocol ./folder",
        "prove --protocol ./folder",
        "recommend --protocol ./folder",
    ] {
        let output = place.command(arguments).env("CONSENSUS_BENCH_NO_MANIFESTS", "1").output().unwrap();
        let error = text(&output.stderr);
        assert!(
            output.status.code() == Some(2) && error.contains("an assistant can't name a manifest"),
            "{arguments}: {error}"
        );
    }
    let built = place.path().join("folder/built");
    assert!(!built.exists());
    place.run("list ./folder");
    assert!(built.exists());
}
