//! Tests of the MCP server, with a script in place of a suite's program.
#![cfg(unix)]
#![allow(clippy::unwrap_used)]

use std::os::unix::fs::PermissionsExt;
use std::time::Duration;

use rmcp::ServiceExt;
use rmcp::model::{CallToolRequestParams, CallToolResult, JsonObject, ReadResourceRequestParams};
use rmcp::transport::TokioChildProcess;
use serde_json::{Value, json};
use tokio::process::Command;

/// A script that echoes its arguments. Its runs `endless` and `left` last until they are interrupted.
const PROGRAM: &str = r#"#!/bin/sh
case "$*" in
*endless*) trap 'echo interrupted; exit 130' TERM; while :; do sleep 0.05; done ;;
*left*) trap 'sleep 0.3; echo kept > "$0.kept"; exit 130' TERM; echo $$ > "$0.id"; mv "$0.id" "$0.runs"; while :; do sleep 0.05; done ;;
*manifests*) echo "forbidden: $CONSENSUS_BENCH_NO_MANIFESTS" ;;
*nobody*) echo "error: no protocol \`nobody\`" >&2; exit 2 ;;
"history list"*) echo '[{"run_id":"2026-x","protocol":"raft-rs","scenario":"low_load"}]' ;;
*) echo "asked: $*" ;;
esac
"#;

fn text(result: &CallToolResult) -> String {
    serde_json::to_value(&result.content).unwrap()[0]["text"].as_str().unwrap().to_string()
}

fn call(tool: &'static str, arguments: Value) -> CallToolRequestParams {
    let arguments: JsonObject = arguments.as_object().unwrap().clone();
    CallToolRequestParams::new(tool).with_arguments(arguments)
}

#[tokio::test]
async fn client_can_call_tools_and_read_resources() {
    let folder = tempfile::tempdir().unwrap();
    let program = folder.path().join("suite");
    std::fs::write(&program, PROGRAM).unwrap();
    std::fs::set_permissions(&program, std::fs::Permissions::from_mode(0o755)).unwrap();
    let mut server = Command::new(env!("CARGO_BIN_EXE_consensus-bench-mcp"));
    server.arg(&program);
    let client = ().serve(TokioChildProcess::new(server).unwrap()).await.unwrap();

    let tools = client.list_all_tools().await.unwrap();
    assert!(
        tools.iter().all(|tool| tool.description.is_some()) && tools.iter().any(|tool| tool.name == "run")
    );
    let says = |name: &str| {
        let tool = tools.iter().find(|tool| tool.name == name).unwrap();
        let hints = tool.annotations.clone().unwrap();
        assert_eq!(hints.open_world_hint, Some(false));
        (hints.read_only_hint.unwrap(), hints.destructive_hint.unwrap())
    };
    for (name, hints) in [("list", (true, false)), ("compare", (true, false)), ("gate", (false, false))] {
        assert_eq!(says(name), hints, "{name}");
    }
    let ran =
        client.call_tool(call("run", json!({ "scenarios": ["low_load"], "protocols": ["a", "b"] }))).await;
    assert_eq!(text(&ran.unwrap()), "asked: run --quiet --scenario low_load --protocol a,b");

    let told = client.call_tool(call("explain", json!({ "rule": "manifests" }))).await.unwrap();
    assert_eq!(text(&told), "forbidden: 1");

    let unknown =
        client.call_tool(call("run", json!({ "scenarios": ["x"], "protocols": ["nobody"] }))).await.unwrap();
    assert_eq!((unknown.is_error, text(&unknown).as_str()), (Some(true), "error: no protocol `nobody`"));
    assert!(client.call_tool(call("erase", json!({}))).await.is_err());

    // Only one measurement runs at a time, but other requests are answered meanwhile.
    let endless = client.call_tool(call("run", json!({ "scenarios": ["endless"] })));
    let meanwhile = async {
        tokio::time::sleep(Duration::from_millis(500)).await;
        let second = client.call_tool(call("run", json!({ "scenarios": ["low_load"] }))).await.unwrap();
        let question = client.call_tool(call("explain", json!({ "rule": "x" }))).await.unwrap();
        (text(&second), text(&question))
    };
    tokio::select! {
        ended = endless => panic!("{ended:?}"),
        (second, question) = meanwhile => {
            assert!(second.contains("measurement is already running"), "{second}");
            assert_eq!(question, "asked: explain x");
        }
    }

    let runs = client.list_all_resources().await.unwrap();
    assert_eq!((runs.len(), runs[0].uri.as_str()), (1, "consensus-bench://run/2026-x"));
    let run = client.read_resource(ReadResourceRequestParams::new(runs[0].uri.clone())).await.unwrap();
    assert!(serde_json::to_string(&run).unwrap().contains("asked: report 2026-x --format text"));
    for uri in ["file:///etc/passwd", "consensus-bench://run/../x", "consensus-bench://run/2/../x"] {
        assert!(client.read_resource(ReadResourceRequestParams::new(uri)).await.is_err(), "{uri}");
    }
    client.cancel().await.unwrap();
}

/// Starts a server in `folder`, and returns it once its run `left` has begun. `suite.runs` then holds the run's process id.
fn server_with_a_run(folder: &std::path::Path) -> std::process::Child {
    use std::io::{BufRead, BufReader, Write};
    use std::process::{Command, Stdio};
    let program = folder.join("suite");
    std::fs::write(&program, PROGRAM).unwrap();
    std::fs::set_permissions(&program, std::fs::Permissions::from_mode(0o755)).unwrap();
    let mut server = Command::new(env!("CARGO_BIN_EXE_consensus-bench-mcp"));
    let mut server = server.arg(&program).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let input = server.stdin.as_mut().unwrap();
    let mut output = BufReader::new(server.stdout.as_mut().unwrap());
    let mut say = |message: Value| writeln!(input, "{message}").unwrap();
    let client = json!({ "name": "test", "version": "1" });
    let hello = json!({ "protocolVersion": "2025-06-18", "capabilities": {}, "clientInfo": client });
    say(json!({ "jsonrpc": "2.0", "id": 1, "method": "initialize", "params": hello }));
    output.read_line(&mut String::new()).unwrap();
    say(json!({ "jsonrpc": "2.0", "method": "notifications/initialized" }));
    let run = json!({ "name": "run", "arguments": { "scenarios": ["left"] } });
    say(json!({ "jsonrpc": "2.0", "id": 2, "method": "tools/call", "params": run }));
    while !folder.join("suite.runs").exists() {
        assert!(server.try_wait().unwrap().is_none(), "the server ended before the run began");
        std::thread::sleep(Duration::from_millis(5));
    }
    server
}

#[test]
fn run_saves_results_when_assistant_disconnects() {
    let folder = tempfile::tempdir().unwrap();
    // Waiting closes the server's input.
    server_with_a_run(folder.path()).wait().unwrap();
    assert!(folder.path().join("suite.kept").exists(), "the server was gone first, and the run with it");
}

#[test]
#[cfg(target_os = "linux")]
fn a_run_ends_with_a_server_that_is_killed() {
    let folder = tempfile::tempdir().unwrap();
    let mut server = server_with_a_run(folder.path());
    let run = std::fs::read_to_string(folder.path().join("suite.runs")).unwrap();
    server.kill().unwrap();
    server.wait().unwrap();
    let runs = || std::fs::read(format!("/proc/{}/cmdline", run.trim())).is_ok_and(|line| !line.is_empty());
    let began = std::time::Instant::now();
    while runs() {
        assert!(began.elapsed() < Duration::from_secs(120), "the run goes on");
        std::thread::sleep(Duration::from_millis(5));
    }
}

#[test]
fn results_are_stored_by_a_tool_of_another_server() {
    use std::io::Write;
    use std::process::{Command, Stdio};
    let folder = tempfile::tempdir().unwrap();
    let program = folder.path().join("suite");
    std::fs::write(&program, PROGRAM).unwrap();
    std::fs::set_permissions(&program, std::fs::Permissions::from_mode(0o755)).unwrap();
    let itself = env!("CARGO_BIN_EXE_consensus-bench-mcp");
    let store = |tool: &str| {
        let command = format!("'{itself}' '{}'", program.display());
        let order =
            json!({ "command": command, "tool": tool, "arguments": [{ "rule": "benchmark_results_a" }] });
        let mut child = Command::new(itself);
        let child = child.arg("--store").stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = child.spawn().unwrap();
        child.stdin.take().unwrap().write_all(order.to_string().as_bytes()).unwrap();
        let ended = child.wait_with_output().unwrap();
        (
            ended.status.success(),
            String::from_utf8(ended.stdout).unwrap() + &String::from_utf8(ended.stderr).unwrap(),
        )
    };
    assert_eq!(store("explain"), (true, "stored: benchmark_results_a\n".into()));
    let (stored, why) = store("memory_usage");
    assert!(!stored && why.contains("has no tool `memory_usage`; available: list, run"), "{why}");
}
