//! Tests `conformance` on servers that claim, truly or falsely, to acknowledge after a majority has flushed.

use std::process::Command;

/// The server is started by a script that stays its parent.
const MANIFEST: &str = r#"format = 1
name = "log"
family = "raft"
[server]
command = ["sh", "-c", "python3 server.py \"$@\"; exit", "sh", "MODE", "{id}", "{folder}", "{host}:{client_port}", "{host}:{peer_port}", "{peers}"]
client = "lines"
acknowledged = "disks-of-majority"
heartbeat_ms = 100
election_ms = 2000
"#;

fn check(mode: &str, code: i32, words: &str) {
    skip::unless!(skip::has_python() && skip::has_strace());
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("server.py"), include_str!("log_server.py")).unwrap();
    std::fs::write(folder.path().join("protocol.toml"), MANIFEST.replace("MODE", mode)).unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_consensus-bench-servers"));
    command.args(["conformance", "."]).current_dir(folder.path()).env("CONSENSUS_BENCH_HOME", "home");
    let output = command.output().unwrap();
    let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    if said.contains("ptrace_scope") {
        return skip::unavailable(said.trim());
    }
    assert!(output.status.code() == Some(code) && said.contains(words), "{mode}: {said}");
}

#[test]
fn every_way_to_write_synchronously_is_durable() {
    check("fsync", 0, "per command on each node: 2.00, ");
    check("dsync", 0, "every answer waits");
    check("segments", 0, "every answer waits");
}

#[test]
fn write_with_a_sync_flag_is_durable_and_the_wait_is_stated() {
    check("flag", 0, "the leader waits, and acknowledges nothing in 10.0 s");
}

#[test]
fn leader_that_gives_up_after_seconds_is_seen() {
    check("gives-up", 3, "with all other nodes paused, the leader acknowledges after ");
}

#[test]
fn flushes_that_answers_do_not_wait_for_are_not_durable() {
    check("late", 3, "is in the memory of a majority");
    check("leader", 3, "with the flushes of nodes 1 and 2 held");
}

#[test]
fn writes_that_cannot_be_stalled_give_no_verdict() {
    check(
        "new-files",
        7,
        "can't tell whether it is on their disks: the server keeps opening new files for synchronous writes",
    );
}
