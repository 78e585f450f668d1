//! Tests that a fault either has its effect on a server or fails, however the server is started and its nodes talk.
#![cfg(target_os = "linux")]
#![allow(clippy::unwrap_used)]

mod launchers;

use std::sync::Arc;
use std::time::{Duration, Instant};

use launchers::{Daemon, Launcher, is_available, launch};
use protocol_core::{Cluster, Command, CommandId, Fault, ReplicaId, patient, submit_and_wait};

const FOLLOWER: ReplicaId = ReplicaId(1);

async fn wait_until(what: &str, mut is_reached: impl AsyncFnMut() -> bool) {
    let deadline = Instant::now() + patient(Duration::from_secs(30));
    while !is_reached().await {
        assert!(Instant::now() < deadline, "not reached: {what}");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

/// Submits 100 more commands, and waits until these nodes report them.
async fn replicate(cluster: &dyn Cluster, nodes: &[usize]) {
    let held = |node: usize| cluster.observe().replicas[node].delivered;
    let before = held(0);
    for id in before..before + 100 {
        submit_and_wait(cluster, Command::new(CommandId(id), b"x")).await.unwrap();
    }
    wait_until("replication", async || nodes.iter().all(|&node| held(node) == before + 100)).await;
}

async fn isolate_follower(cluster: &dyn Cluster) -> Result<(), String> {
    for other in [ReplicaId(0), ReplicaId(2)] {
        for (from, to) in [(FOLLOWER, other), (other, FOLLOWER)] {
            cluster.inject(Fault::Cut { from, to }).await.map_err(|error| error.to_string())?;
        }
    }
    Ok(())
}

/// Returns the state letters of the running Python processes that have `word` in their arguments.
fn states_of_servers(word: &str) -> String {
    let state = |entry: std::fs::DirEntry| {
        let read = |file| std::fs::read_to_string(entry.path().join(file)).ok();
        read("cmdline").filter(|line| line.starts_with(launchers::PYTHON) && line.contains(word))?;
        read("stat")?.rsplit_once(") ")?.1.chars().next()
    };
    std::fs::read_dir("/proc").unwrap().flatten().filter_map(state).collect()
}

#[tokio::test]
async fn faults_reach_a_server_below_any_launcher() {
    let launchers = [
        "exec $SERVER",
        "exec su -s /bin/sh nobody -c \"exec $SERVER\"",
        "exec runuser -u nobody -- $SERVER",
        "exec setpriv --reuid=65534 $SERVER",
        "exec su -s /bin/sh nobody -c \"(setsid $SERVER &); exec sleep 600\"",
        "bash -c \"ulimit -Sx unlimited; setsid $SERVER &\"; exec sleep 600",
    ];
    for script in launchers.into_iter().filter(|script| is_available(script)) {
        let (cluster, folder) = launch("proxy", Launcher::Script(script)).await;
        let cluster = cluster.unwrap();
        let folder_name = folder.path().display().to_string();
        let stopped = || states_of_servers(&folder_name).matches('T').count();
        replicate(&*cluster, &[0, 1, 2]).await;
        assert!(cluster.processes().iter().all(|node| node.cpu_ns > 0), "{script}");

        cluster.inject(Fault::Pause(FOLLOWER)).await.unwrap();
        assert_eq!(stopped(), 1, "{script}");
        cluster.inject(Fault::Resume(FOLLOWER)).await.unwrap();
        assert_eq!(stopped(), 0, "{script}");

        isolate_follower(&*cluster).await.unwrap();
        replicate(&*cluster, &[0, 2]).await;
        assert_eq!(cluster.observe().replicas[1].delivered, 100, "{script}");
        cluster.inject(Fault::Heal).await.unwrap();

        cluster.inject(Fault::Crash(FOLLOWER)).await.unwrap();
        assert_eq!(states_of_servers(&folder_name).len(), 2, "{script}");
        cluster.inject(Fault::Restart(FOLLOWER)).await.unwrap();
        replicate(&*cluster, &[0, 1, 2]).await;
        cluster.stop().await;
        assert_eq!(states_of_servers(&folder_name), "", "{script}");
    }
}

#[tokio::test]
async fn a_server_that_is_left_to_a_daemon_is_refused_and_ended() {
    skip::unless!(is_available(""));
    let daemon = Arc::new(Daemon::default());
    let (cluster, folder) = launch("proxy", Launcher::Daemon { daemon: daemon.clone(), from_start: 0 }).await;
    let error = cluster.err().unwrap().to_string();
    assert!(error.contains("node 0 could not be paused or ended: its port"), "{error}");
    assert!(error.contains(&format!("belongs to process {} (python3", daemon.first_process())), "{error}");
    assert_eq!(states_of_servers(&folder.path().display().to_string()), "");
}

#[tokio::test]
async fn faults_fail_if_a_server_gets_out_of_reach_later() {
    skip::unless!(is_available(""));
    let (cluster, folder) = launch("proxy", Launcher::Daemon { daemon: Arc::default(), from_start: 3 }).await;
    let cluster = cluster.unwrap();
    for fault in [Fault::Crash, Fault::Restart] {
        cluster.inject(fault(FOLLOWER)).await.unwrap();
    }
    replicate(&*cluster, &[0, 1, 2]).await;
    // A busy machine may delay the answer beyond one pause.
    wait_until("a pause that fails", async || {
        cluster.inject(Fault::Pause(FOLLOWER)).await.unwrap();
        replicate(&*cluster, &[0, 1, 2]).await;
        let resumed = cluster.inject(Fault::Resume(FOLLOWER)).await;
        resumed.is_err_and(|error| error.to_string().contains("node 1 answered while it was paused"))
    })
    .await;
    for fault in [Fault::Crash, Fault::Restart] {
        let error = cluster.inject(fault(FOLLOWER)).await.unwrap_err().to_string();
        assert!(error.contains("node 1 was killed, but its port"), "{error}");
    }
    cluster.stop().await;
    assert_eq!(states_of_servers(&folder.path().display().to_string()), "");
}

#[tokio::test]
async fn a_cut_fails_if_the_nodes_talk_past_the_proxy() {
    skip::unless!(is_available(""));
    for (way, why) in [
        ("direct", "have a connection that bypasses the proxy"),
        ("file", "but sent only 0 bytes through the proxy"),
        ("mixed", "no link led from node 0 to node 1, but node 1 got 100 of the commands"),
    ] {
        let (cluster, _folder) = launch(way, Launcher::Script("exec $SERVER")).await;
        let cluster = cluster.unwrap();
        replicate(&*cluster, &[0, 1, 2]).await;
        let has_sent = || cluster.observe().total().traffic.iter().any(|traffic| traffic.bytes >= 1_000);
        wait_until("a heartbeat", async || way != "mixed" || has_sent()).await;
        let mut cut = isolate_follower(&*cluster).await;
        if cut.is_ok() {
            replicate(&*cluster, &[0, 1, 2]).await;
            cut = cluster.inject(Fault::Heal).await.map_err(|error| error.to_string());
        }
        assert!(cut.as_ref().is_err_and(|error| error.contains(why)), "{way}: {cut:?}");
        cluster.stop().await;
    }
}

#[tokio::test]
async fn a_server_that_exits_below_a_living_wrapper_is_noticed() {
    // The wrapper ends its server when a file appears.
    let script = "set -- $SERVER; $SERVER & while [ ! -e \"$6/end\" ]; do sleep 0.01; done; \
                  echo error: lost; kill -9 $!; exec sleep 600";
    skip::unless!(is_available(""));
    let (cluster, _folder) = launch("proxy", Launcher::Script(script)).await;
    let cluster = cluster.unwrap();
    replicate(&*cluster, &[0, 1, 2]).await;
    let wrapper = cluster.processes().into_iter().find(|node| node.replica == FOLLOWER).unwrap().process;
    let environment = std::fs::read_to_string(format!("/proc/{wrapper}/environ")).unwrap();
    let server = environment.split('\0').find(|variable| variable.starts_with("SERVER=")).unwrap();
    std::fs::write(format!("{}/end", server.split(' ').nth(5).unwrap()), "").unwrap();
    let failures =
        || cluster.observe().replicas.into_iter().filter_map(|node| node.failure).collect::<Vec<_>>();
    wait_until("the exit", async || !failures().is_empty()).await;
    let failures = failures();
    assert!(failures[0].starts_with("the server exited, but its wrapper still runs; "), "{failures:?}");
    assert!(failures.len() == 1 && failures[0].contains("error: lost"), "{failures:?}");
    cluster.stop().await;
}
