//! The durability of acknowledged commands, measured from outside: fsyncs for each command, and whether a node
//! acknowledges commands while all others are paused.

use std::time::Duration;

use protocol_core::{Cluster, Command, CommandId, Fault, Protocol, ReplicaId, submit_and_wait};
use tokio::time::timeout;

use crate::direct::{NODES, PAYLOAD, launch};
use crate::durability::Worth;
use crate::tunables::COUNT_FLUSHES;

/// Longer than any of them takes for a command, and shorter than it takes to replace a leader.
const PATIENCE_ALONE: Duration = Duration::from_secs(2);

/// What was seen of one system.
#[derive(Clone, Debug)]
pub struct Seen {
    /// Flushes of each node per command.
    pub flushes: Vec<f64>,
    /// Bytes between nodes per command.
    pub bytes: f64,
    /// Whether the leader acknowledged a command while all others stood still.
    pub alone: bool,
    /// What follows from it.
    pub worth: Worth,
}

/// Runs a cluster with its data on disk, and counts.
pub fn observe(protocol: &dyn Protocol, commands: u64) -> Result<Seen, String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let folder = tempfile::tempdir().map_err(|error| error.to_string())?;
    runtime.map_err(|error| error.to_string())?.block_on(async {
        let cluster = launch(protocol, folder.path(), (&COUNT_FLUSHES, 1.0))
            .await
            .map_err(|error| error.to_string())?;
        let seen = watch(&*cluster, commands).await;
        cluster.stop().await;
        seen
    })
}

async fn watch(cluster: &dyn Cluster, commands: u64) -> Result<Seen, String> {
    let submit = async |id| {
        let done = submit_and_wait(cluster, Command::new(CommandId(id), &PAYLOAD)).await;
        done.map_err(|error| error.to_string())
    };
    // The first one waits for a leader.
    submit(0).await?;
    let before = cluster.observe();
    for id in 1..=commands {
        submit(id).await?;
    }
    let after = cluster.observe();
    let spent = |index: usize| after.replicas[index].counters - before.replicas[index].counters;
    let per_command = |count: u64| count as f64 / commands as f64;
    let flushes: Vec<f64> = (0..NODES).map(|index| per_command(spent(index).syncs)).collect();
    let bytes = (0..NODES).flat_map(|index| spent(index).traffic).map(|traffic| traffic.bytes).sum();
    let alone = acknowledges_alone(cluster, submit(commands + 1)).await?;
    let worth = Worth::seen(NODES, flushes.iter().sum(), alone);
    Ok(Seen { flushes, bytes: per_command(bytes), alone, worth })
}

/// Whether a command is acknowledged while all nodes but the leader stand still.
async fn acknowledges_alone(
    cluster: &dyn Cluster,
    submitted: impl Future<Output = Result<protocol_core::Committed, String>>,
) -> Result<bool, String> {
    let leader = cluster.observe().leader.unwrap_or(ReplicaId(0));
    for other in ReplicaId::all(NODES).filter(|&id| id != leader) {
        cluster.inject(Fault::Pause(other)).await.map_err(|error| error.to_string())?;
    }
    let answer = timeout(PATIENCE_ALONE, submitted).await;
    for other in ReplicaId::all(NODES).filter(|&id| id != leader) {
        cluster.inject(Fault::Resume(other)).await.ok();
    }
    Ok(matches!(answer, Ok(Ok(_))))
}
