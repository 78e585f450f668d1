//! Tests that a run leaves no processes or data behind, however it ends.

use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use protocol_core::{DiskFault, LaunchSpec, Protocol, ReplicaId};

use crate::mock::{Mock, Slip};

/// The variable that marks the child process that this test kills.
const VICTIM: &str = "CONSENSUS_BENCH_VICTIM";

/// The entry point of the child process that gets killed. It does nothing in a normal test run.
#[tokio::test]
async fn runs_until_it_is_killed_where_that_is_asked_for() {
    if std::env::var_os(VICTIM).is_none() {
        return;
    }
    let cluster = Mock::ordering(Slip::None).launch(LaunchSpec::in_memory(3)).await.unwrap();
    let mut processes: Vec<u32> = cluster.processes().into_iter().map(|one| one.process).collect();
    // If a tracer can be started, check that it does not stay behind either.
    if cluster.break_disk(ReplicaId(0), DiskFault::Stall).await.is_ok() {
        processes.extend(tracer_of(processes[0]));
    }
    let processes = processes.into_iter().map(|process| format!("{process} "));
    println!("\nprocesses: {}", processes.collect::<String>());
    std::future::pending().await
}

#[tokio::test]
async fn killed_benchmark_stops_servers_and_next_run_removes_data() {
    if !cfg!(target_os = "linux") {
        return skip::unavailable("only Linux ends processes with their parent");
    }
    let mut victim = Command::new(std::env::current_exe().unwrap());
    victim.args(["remains::runs_until_it_is_killed_where_that_is_asked_for", "--exact", "--nocapture"]);
    let mut victim = victim.env(VICTIM, "1").stdout(Stdio::piped()).spawn().unwrap();
    let lines = BufReader::new(victim.stdout.take().unwrap()).lines().map_while(Result::ok);
    let processes =
        lines.into_iter().find_map(|line| Some(line.strip_prefix("processes: ")?.to_string())).unwrap();
    let processes: Vec<PathBuf> =
        processes.split_whitespace().map(|id| Path::new("/proc").join(id)).collect();
    assert!(processes.len() >= 3 && processes.iter().all(|process| process.exists()));
    // A node gets the cluster's folder in its environment.
    let environment = std::fs::read_to_string(processes[0].join("environ")).unwrap();
    let folder = Path::new(environment.split(' ').find(|word| word.starts_with("/dev/shm/")).unwrap());
    // Check before the kill, because afterwards another test's cluster may clean up.
    assert!(folder.is_dir());
    victim.kill().unwrap();
    victim.wait().unwrap();
    while processes.iter().any(|process| is_running(process)) {
        tokio::time::sleep(std::time::Duration::from_millis(5)).await;
    }
    Mock::ordering(Slip::None).launch(LaunchSpec::in_memory(1)).await.unwrap().stop().await;
    assert!(!folder.exists(), "the next run cleans up");
}

/// Returns the id of the process that traces `process`, if any.
fn tracer_of(process: u32) -> Option<u32> {
    let status = std::fs::read_to_string(format!("/proc/{process}/status")).ok()?;
    let tracer = status.lines().find_map(|line| line.strip_prefix("TracerPid:"))?.trim().parse().ok()?;
    (tracer != 0).then_some(tracer)
}

/// Returns whether a process exists and is not a zombie.
fn is_running(process: &Path) -> bool {
    std::fs::read_to_string(process.join("stat")).is_ok_and(|stat| !stat.contains(") Z "))
}
