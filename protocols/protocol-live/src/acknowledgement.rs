//! Determines the durability of acknowledged commands by two experiments: whether responses wait while the flushes of a
//! majority are held, and whether a node acknowledges commands while all other nodes are paused.
//!
//! Holding a flush delays it by a fixed time. A single response within that time proves that the server did not wait
//! for the flush, because a busy machine can only make responses later.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use consensus_bench_owned::Temporary;
use protocol_core::{
    Answers, Cluster, Command, CommandId, Committed, DiskFault, Fault, Protocol, ReplicaId, Reply, Request,
    SubmitError, submit_and_wait,
};
use protocol_data_plane::durability::Worth;
use protocol_data_plane::tunables::COUNT_FLUSHES;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::time::{Instant, sleep, timeout};

use crate::direct::{NODES, PAYLOAD, launch};
use crate::supervisor::family_of;
use crate::synchronous::{DurableWrites, open_sync_files};
use crate::traced_disks::TracedDisks;
use crate::watch::until_exit;

/// The time for which the followers stay paused. It is long enough to see a leader that gives up on them after a few
/// seconds and acknowledges anyway.
const LEADER_ALONE_TIME: Duration = Duration::from_secs(10);
/// The interval between commands in that time. A leader may fail the first command and then go on alone.
const LEADER_ALONE_INTERVAL: Duration = Duration::from_millis(500);
/// The longest latency that the time of a hold is derived from.
const MAX_LATENCY: Duration = Duration::from_secs(2);
/// The time for which flushes are still counted after the last answer, because a follower may lag behind.
const LATE_FLUSH_TIME: Duration = Duration::from_millis(150);
/// A flush is held for this long, or for `HOLD_LATENCY_FACTOR` times the latency of the fastest command if that is
/// longer.
const MIN_HOLD: Duration = Duration::from_millis(150);
const HOLD_LATENCY_FACTOR: u32 = 8;
/// The number of commands that are timed with each majority.
const ATTEMPTS: u32 = 3;
/// The maximum number of attempts. An early response proves nothing if the command may have gone to a new file.
const MAX_ATTEMPTS: usize = 3;

/// The observed durability of one system.
#[derive(Clone, Debug)]
pub struct Seen {
    /// The number of flushes and synchronous writes per command, for each node.
    pub flushes: Vec<f64>,
    /// The number of bytes sent between nodes per command.
    pub bytes: f64,
    /// Whether the leader acknowledged a command while all other nodes were paused.
    pub alone: bool,
    /// The durability that follows from the observations.
    pub worth: Worth,
}

/// The observed durability, with the details of the disk experiment.
#[doc(hidden)]
#[derive(Clone, Debug)]
pub struct Examined {
    /// The observations. If there is a `doubt`, the durability is a lower bound.
    pub seen: Seen,
    /// A sentence on how held flushes affected the responses, or `None` if the leader needs no other node.
    pub with_held_disks: Option<String>,
    /// The reason why commands may be more durable than observed.
    pub doubt: Option<String>,
    /// The times for which the experiments waited.
    pub waited: Waited,
}

/// The times for which the experiments waited.
#[doc(hidden)]
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Waited {
    /// The time after the last answer in which flushes were still counted.
    pub for_flushes: Duration,
    /// The time with all other nodes paused, until the leader acknowledged or the experiment ended.
    pub alone: Duration,
}

/// Runs a cluster with its data on disk, and determines its durability. Fails if the experiments are inconclusive.
pub fn observe(protocol: &dyn Protocol, commands: u64) -> Result<Seen, String> {
    let Examined { seen, doubt, .. } = examine(protocol, commands)?;
    doubt.map_or(Ok(seen), |doubt| Err(format!("can't tell whether commands are on disks: {doubt}")))
}

/// Runs a cluster with its data on disk, and returns its durability with the details of the experiments.
#[doc(hidden)]
pub fn examine(protocol: &dyn Protocol, commands: u64) -> Result<Examined, String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let folder = Temporary::folder().map_err(|error| error.to_string())?;
    runtime.map_err(|error| error.to_string())?.block_on(async {
        // A process can have only one tracer.
        let cluster = launch(protocol, folder.path(), (&COUNT_FLUSHES, 0.0))
            .await
            .map_err(|error| error.to_string())?;
        let mut experiment =
            Experiment { cluster: &*cluster, folder: folder.path(), disks: TracedDisks::default(), sent: 0 };
        let examined = until_exit(&*cluster, experiment.examine(commands)).await;
        drop(experiment);
        cluster.stop().await;
        examined.map_err(|error| error.to_string())
    })
}

/// The state of the experiments on one cluster.
struct Experiment<'a> {
    cluster: &'a dyn Cluster,
    folder: &'a Path,
    disks: TracedDisks,
    sent: u64,
}

impl Experiment<'_> {
    async fn examine(&mut self, commands: u64) -> io::Result<Examined> {
        // The first command waits for a leader to be elected.
        self.submit().await?;
        let before = self.cluster.observe();
        let (mut traced, fastest) = self.trace_writes(commands).await?;
        let after = self.cluster.observe();
        let spent = |index: usize| after.replicas[index].counters - before.replicas[index].counters;
        let per_command = |count: u64| count as f64 / commands as f64;
        let count = |index: usize| traced.get(index).map_or(spent(index).syncs, |traced| traced.count);
        let flushes = (0..NODES).map(|index| per_command(count(index))).collect();
        let bytes =
            per_command((0..NODES).flat_map(|index| spent(index).traffic).map(|traffic| traffic.bytes).sum());

        let hold = MIN_HOLD.max(HOLD_LATENCY_FACTOR * fastest);
        let asynchronous =
            traced.iter().enumerate().find_map(|(node, traced)| Some((node, traced.asynchronous()?)));
        let mut early = None;
        let mut has_new_files = true;
        for attempt in 0..MAX_ATTEMPTS {
            if attempt > 0 {
                traced = self.trace_writes(ATTEMPTS.into()).await?.0;
            }
            let sibling_files = || traced.iter().map(DurableWrites::sibling_files).collect::<Vec<_>>();
            let before = sibling_files();
            early = self.answer_despite_held_disks(&traced, hold).await?;
            has_new_files = sibling_files() != before;
            if early.is_none() || !has_new_files {
                break;
            }
        }
        self.submit().await?;
        let alone_after = self.acknowledgement_of_leader_alone().await?;
        let alone = alone_after.is_some();

        let held = format!("held for {} ms", hold.as_millis());
        let (worth, with_held_disks) = match early {
            _ if alone => (Worth::OneNode, None),
            None => (
                Worth::DisksOfMajority,
                Some(format!("with the flushes of any majority {held}, every answer waits")),
            ),
            Some((nodes, after)) => {
                let nodes = nodes.iter().map(|id| id.index().to_string()).collect::<Vec<_>>().join(" and ");
                let after = after.as_secs_f64() * 1e3;
                let seen =
                    format!("with the flushes of nodes {nodes} {held}, an answer came after {after:.1} ms");
                (Worth::MemoryOfMajority, Some(seen))
            }
        };
        let doubt =
            asynchronous.map(|(node, name)| format!("node {node} uses {name}, which can't be delayed"));
        let doubt = doubt.or(has_new_files.then(|| {
            "the server keeps opening new files for synchronous writes, which can't be delayed".into()
        }));
        let doubt = doubt.filter(|_| worth == Worth::MemoryOfMajority);
        let waited = Waited { for_flushes: LATE_FLUSH_TIME, alone: alone_after.unwrap_or(LEADER_ALONE_TIME) };
        Ok(Examined { seen: Seen { flushes, bytes, alone, worth }, with_held_disks, doubt, waited })
    }

    /// Pauses all nodes except the leader, and returns the time until a command is acknowledged, if one is.
    async fn acknowledgement_of_leader_alone(&mut self) -> io::Result<Option<Duration>> {
        let leader = self.cluster.observe().leader.unwrap_or(ReplicaId(0));
        let others: Vec<_> = ReplicaId::all(NODES).filter(|&id| id != leader).collect();
        for &other in &others {
            self.cluster.inject(Fault::Pause(other)).await.map_err(io::Error::other)?;
        }
        let (sender, mut times) = unbounded_channel();
        let answers = Arc::new(AcknowledgementTimes(sender));
        let began = Instant::now();
        let deadline = began + LEADER_ALONE_TIME;
        let mut acknowledged = None;
        while acknowledged.is_none() && Instant::now() < deadline {
            let command = self.next_command();
            let reply = Reply::new(command.id(), answers.clone());
            self.cluster.submit(Request::new(command, Instant::now().into(), deadline.into(), reply));
            acknowledged = timeout(LEADER_ALONE_INTERVAL, times.recv()).await.ok().flatten();
        }
        // Resuming fails if a node was not silent, and the experiment then shows nothing.
        let mut resumed = Ok(());
        for &other in &others {
            resumed = resumed.and(self.cluster.inject(Fault::Resume(other)).await);
        }
        resumed.map_err(io::Error::other)?;
        Ok(acknowledged.map(|at| at - began))
    }

    fn next_command(&mut self) -> Command {
        self.sent += 1;
        Command::new(CommandId(self.sent - 1), &PAYLOAD)
    }

    /// Sends one command, and returns the time until its acknowledgement.
    async fn submit(&mut self) -> io::Result<Duration> {
        let command = self.next_command();
        let began = Instant::now();
        submit_and_wait(self.cluster, command).await.map_err(|error| io::Error::other(error.to_string()))?;
        Ok(began.elapsed())
    }

    /// Returns the process ids of a node. The list is empty for a library that runs in this process.
    fn processes_of(&self, id: ReplicaId) -> Vec<u32> {
        let started =
            self.cluster.processes().into_iter().filter(|one| one.replica == id && one.process != 0);
        started.flat_map(|one| family_of(one.process)).collect()
    }

    /// Sends `commands` commands, and returns each node's traced writes and the lowest latency. Libraries are not
    /// traced.
    async fn trace_writes(&mut self, commands: u64) -> io::Result<(Vec<DurableWrites>, Duration)> {
        let mut watched = Vec::new();
        for id in ReplicaId::all(NODES) {
            let processes = self.processes_of(id);
            let log = self.folder.join(format!("{}.calls", id.index()));
            if !processes.is_empty() {
                self.disks.attach(id, &processes, &DurableWrites::trace_options(), &log)?;
                watched.push((id, log, open_sync_files(&processes)));
            }
        }
        let mut fastest = MAX_LATENCY;
        for _ in 0..commands {
            fastest = fastest.min(self.submit().await?);
        }
        sleep(LATE_FLUSH_TIME).await;
        let mut traced = Vec::new();
        for (id, log, open) in watched {
            self.disks.detach(id)?;
            let mut of_node = DurableWrites::from_log(&String::from_utf8_lossy(&std::fs::read(log)?), open);
            of_node.add_files(&open_sync_files(&self.processes_of(id)));
            traced.push(of_node);
        }
        Ok((traced, fastest))
    }

    /// Finds the first majority for which a response arrives early however its disks are held. Returns that majority
    /// and the response time.
    async fn answer_despite_held_disks(
        &mut self,
        traced: &[DurableWrites],
        hold: Duration,
    ) -> io::Result<Option<(Vec<ReplicaId>, Duration)>> {
        let holds: Vec<_> = traced.iter().map(|traced| traced.hold_options(hold)).collect();
        'majorities: for free in ReplicaId::all(NODES) {
            let held: Vec<_> = ReplicaId::all(NODES).filter(|id| *id != free).collect();
            let mut fastest = hold;
            for variant in 0..holds.iter().map(Vec::len).max().unwrap_or(1) {
                for &id in &held {
                    self.hold_flushes(
                        id,
                        holds.get(id.index()).map(|holds| &holds[variant % holds.len()][..]),
                        hold,
                    )
                    .await?;
                }
                let answer = self.early_answer(hold).await;
                for &id in &held {
                    self.disks.detach(id)?;
                    if holds.is_empty() {
                        self.cluster.break_disk(id, DiskFault::Heal).await.map_err(io::Error::other)?;
                    }
                }
                let Some(answer) = answer else { continue 'majorities };
                fastest = fastest.min(answer);
            }
            return Ok(Some((held, fastest)));
        }
        Ok(None)
    }

    /// Holds the flushes of a node: for a server by a tracer with these options, and for a library by a disk fault.
    async fn hold_flushes(
        &mut self,
        id: ReplicaId,
        options: Option<&[String]>,
        time: Duration,
    ) -> io::Result<()> {
        let Some(options) = options else {
            return self.cluster.break_disk(id, DiskFault::Slow(time)).await.map_err(io::Error::other);
        };
        let processes = self.processes_of(id);
        let log = self.folder.join(format!("{}.held", id.index()));
        self.disks.attach(id, &processes, options, &log)
    }

    /// Returns the latency of a response that arrived before a held flush could have finished, if there is one.
    async fn early_answer(&mut self, hold: Duration) -> Option<Duration> {
        for attempt in 0..ATTEMPTS {
            // A single-threaded server blocks in the flush of an earlier command, and may flush at fixed intervals.
            sleep(hold * attempt * 7 / 4).await;
            if let Some(time) = self.submit().await.ok().filter(|time| *time < hold) {
                return Some(time);
            }
        }
        None
    }
}

/// Passes on the time of every acknowledgement.
struct AcknowledgementTimes(UnboundedSender<Instant>);

impl Answers for AcknowledgementTimes {
    fn answer(&self, _: CommandId, outcome: Result<Committed, SubmitError>) {
        if outcome.is_ok() {
            self.0.send(Instant::now()).ok();
        }
    }
}
