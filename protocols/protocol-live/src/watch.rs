//! Notices servers that exit by themselves or stop answering, so that a wait for them ends with the cause.

use std::io;
use std::time::{Duration, Instant};

use protocol_core::{Cluster, ReplicaId, open_files, patient};

use crate::cluster::LiveCluster;
use crate::hosts::{HostAnswer, HostOrder};

/// The time that a server gets to exit after it has closed a connection.
const EXIT_TIMEOUT: Duration = Duration::from_secs(1);
/// The intervals at which nodes are polled after a failure, and while they run.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
const WATCH_INTERVAL: Duration = Duration::from_millis(200);
/// The most silent nodes whose output one message quotes.
const MAX_DESCRIBED_NODES: usize = 3;

impl LiveCluster {
    /// Ends the run if a node has exited by itself. After a disk fault that is expected, and the run continues.
    pub(crate) fn end_run_after_exit(&self, requests_fail: bool) {
        // A poll delays the generator, so it is left to other callers and to times of trouble.
        let is_recent =
            |poll: &Option<(Instant, _)>| poll.as_ref().is_some_and(|(at, _)| at.elapsed() < WATCH_INTERVAL);
        let is_due = self.last_poll.try_lock().is_ok_and(|poll| !is_recent(&poll));
        if is_due && (requests_fail || self.silent_nodes().next().is_some()) {
            self.poll_hosts();
        }
        if let Some((id, how)) = self.ids().find_map(|id| Some((id, self.exit_of(id)?))) {
            self.refusals.end_with(&format!("replica {id} stopped: {how}"));
        }
    }

    /// Returns the exit status and the output of a node, if the last poll found that it had exited by itself.
    fn exit_of(&self, id: ReplicaId) -> Option<String> {
        let known = self.members.known(id);
        known.failure.clone().filter(|_| !known.is_up)
    }

    /// Polls the hosts, and returns whether a node has exited by itself.
    pub(crate) fn has_exited(&self, id: ReplicaId) -> bool {
        self.poll_hosts();
        self.exit_of(id).is_some()
    }

    /// Returns the cause of a failed exchange with a node: the node's exit, or else `why` with the node's output.
    pub(crate) fn explain_failure(&self, id: ReplicaId, why: &str) -> String {
        let deadline = Instant::now() + patient(EXIT_TIMEOUT);
        while !self.has_exited(id) && Instant::now() < deadline {
            std::thread::sleep(POLL_INTERVAL);
        }
        let cause = self.exit_of(id).or_else(|| self.out_of_space_message());
        cause.unwrap_or_else(|| self.with_output(id, why))
    }

    /// Describes the nodes that should answer but do not, with their output. Several are described, because the first
    /// may only be overloaded while another hangs.
    pub(crate) fn describe_silent_nodes(&self) -> Option<String> {
        let silent: Vec<_> = self.silent_nodes().collect();
        let id = silent.first()?;
        let describe = |&id: &ReplicaId| self.with_output(id, &format!("node {id} does not answer"));
        Some(match open_files::reserve(0) {
            Ok(()) => silent.iter().take(MAX_DESCRIBED_NODES).map(describe).collect::<Vec<_>>().join("; "),
            Err(error) => {
                format!("node {id} can't be reached, because the benchmark has reached a limit: {error}")
            }
        })
    }

    fn silent_nodes(&self) -> impl Iterator<Item = ReplicaId> {
        self.ids().filter(|&id| {
            let known = self.members.known(id);
            known.is_up && !known.is_paused && !known.answers
        })
    }

    /// Appends a node's output to a message, if this process started the node.
    pub(crate) fn with_output(&self, id: ReplicaId, message: &str) -> String {
        match self.request(id, HostOrder::Output(id)) {
            Ok(HostAnswer::Words(output)) => format!("{message}; {output}"),
            _ => message.into(),
        }
    }
}

/// Polls a cluster until a node has exited by itself, and returns that node with the report of its exit.
pub(crate) async fn first_exit(cluster: &dyn Cluster, interval: Duration) -> (usize, String) {
    loop {
        tokio::time::sleep(interval).await;
        let mut replicas = cluster.observe().replicas.into_iter().enumerate();
        if let Some(exit) = replicas.find_map(|(id, replica)| Some((id, replica.failure?))) {
            return exit;
        }
    }
}

/// Runs `work` until it ends or a node exits by itself. If `work` fails, the error is a node's exit if one follows
/// soon. Otherwise the nodes that do not answer are added to it.
pub(crate) async fn until_exit<T>(
    cluster: &dyn Cluster,
    work: impl Future<Output = io::Result<T>>,
) -> io::Result<T> {
    let exit = async {
        let (id, how) = first_exit(cluster, WATCH_INTERVAL).await;
        io::Error::other(format!("replica {id} stopped: {how}"))
    };
    let mut exit = std::pin::pin!(exit);
    let error = tokio::select! {
        done = work => match done {
            Ok(done) => return Ok(done),
            Err(error) => error,
        },
        error = &mut exit => return Err(error),
    };
    Err(tokio::time::timeout(patient(EXIT_TIMEOUT), exit).await.unwrap_or_else(|_| match cluster.silence() {
        Some(silence) => io::Error::other(format!("{error}; {silence}")),
        None => error,
    }))
}
