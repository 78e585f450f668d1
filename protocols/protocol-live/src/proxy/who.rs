//! Identifies the node that opened a connection on this machine.

use std::collections::BTreeMap;
use std::io;
use std::sync::mpsc::{Sender, channel};
use std::thread::JoinHandle;

use protocol_data_plane::runtime::use_all_cores;
use tokio::sync::oneshot;

use crate::sockets::{Socket, sockets_of, tcp_sockets};

/// The origin of a connection to the proxy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Dialler {
    Node(usize),
    /// A process that belongs to no node, or whose sockets this process may not see.
    Stranger,
    /// The connection was closed before its owner was found.
    Gone,
}

/// Identifies dialling nodes on a separate thread, because a scan of all the machine's connections is slow enough to
/// stall the links. Queries that arrive during a scan share the next scan.
pub(super) struct DiallerLookup {
    queries: Option<Sender<Query>>,
    thread: Option<JoinHandle<()>>,
}

struct Query {
    /// The dialler's port, and the one that it dialled.
    ports: (u16, u16),
    answer: oneshot::Sender<Dialler>,
}

impl DiallerLookup {
    /// Starts the thread for `nodes` nodes. `processes` returns the ids of all processes of a node.
    pub(super) fn new(
        nodes: usize,
        processes: impl Fn(usize) -> Vec<u32> + Send + 'static,
    ) -> io::Result<Self> {
        let (queries, asked) = channel::<Query>();
        let answer = move || {
            use_all_cores();
            while let Ok(first) = asked.recv() {
                let all: Vec<Query> = std::iter::once(first).chain(asked.try_iter()).collect();
                let sockets: BTreeMap<(u16, u16), u64> = inodes_by_ports(&tcp_sockets());
                let socket_owners = socket_owners(nodes, &processes);
                for Query { ports, answer } in all {
                    let dialler = match sockets.get(&ports).map(|socket| socket_owners.get(socket)) {
                        Some(Some(&node)) => Dialler::Node(node),
                        None if !sockets.is_empty() => Dialler::Gone,
                        _ => Dialler::Stranger,
                    };
                    answer.send(dialler).ok();
                }
            }
        };
        let thread = std::thread::Builder::new().name("diallers".into()).spawn(answer)?;
        Ok(DiallerLookup { queries: Some(queries), thread: Some(thread) })
    }

    /// Returns the origin of the connection from port `theirs` to port `ours`.
    pub(super) async fn node(&self, theirs: u16, ours: u16) -> Option<Dialler> {
        let (answer, answered) = oneshot::channel();
        self.queries.as_ref()?.send(Query { ports: (theirs, ours), answer }).ok()?;
        answered.await.ok()
    }
}

impl Drop for DiallerLookup {
    /// Joins the thread, so that the values it captured do not outlive this object.
    fn drop(&mut self) {
        drop(self.queries.take());
        if let Some(thread) = self.thread.take() {
            thread.join().ok();
        }
    }
}

/// Finds two nodes whose connection does not go through this process. `ports` lists the peer ports of each node, by
/// which nodes on other hosts are recognised.
pub(super) fn find_bypass(
    ports: &[Vec<u16>],
    processes: impl Fn(usize) -> Vec<u32>,
) -> Option<(usize, usize)> {
    let ours = sockets_of(std::process::id()).unwrap_or_default();
    let owners = socket_owners(ports.len(), processes);
    let table = tcp_sockets();
    let inodes = inodes_by_ports(&table);
    table.iter().filter(|end| end.is_established && !ours.contains(&end.inode)).find_map(|end| {
        let other_end = || owners.get(inodes.get(&(end.remote, end.local))?).copied();
        let to = ports.iter().position(|own| own.contains(&end.remote)).or_else(other_end)?;
        let from = *owners.get(&end.inode)?;
        (from != to).then_some((from, to))
    })
}

/// Maps the local and the remote port of each socket to its inode.
fn inodes_by_ports(table: &[Socket]) -> BTreeMap<(u16, u16), u64> {
    table.iter().map(|end| ((end.local, end.remote), end.inode)).collect()
}

/// Maps each socket to the node that owns it.
fn socket_owners(nodes: usize, processes: impl Fn(usize) -> Vec<u32>) -> BTreeMap<u64, usize> {
    let of_node = |node| processes(node).into_iter().filter_map(sockets_of).flatten();
    (0..nodes).flat_map(|node| of_node(node).map(move |socket| (socket, node))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::{TcpListener, TcpStream};

    #[tokio::test]
    #[cfg(target_os = "linux")]
    async fn the_process_at_the_other_end_is_found() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let ours = listener.local_addr().unwrap().port();
        let dialler = TcpStream::connect(("127.0.0.1", ours)).unwrap();
        let theirs = dialler.local_addr().unwrap().port();
        let processes = |node| if node == 1 { vec![std::process::id()] } else { Vec::new() };
        assert_eq!(
            DiallerLookup::new(3, processes).unwrap().node(theirs, ours).await,
            Some(Dialler::Node(1))
        );
        assert_eq!(
            DiallerLookup::new(3, |_| Vec::new()).unwrap().node(theirs, ours).await,
            Some(Dialler::Stranger)
        );
        assert_eq!(find_bypass(&[vec![ours]], processes), None, "it is this process's own");
        drop(dialler);
        // A child that another test starts may hold the socket for a moment.
        let diallers = DiallerLookup::new(3, processes).unwrap();
        while diallers.node(theirs, ours).await != Some(Dialler::Gone) {}
    }

    #[tokio::test]
    async fn queries_during_a_scan_share_the_next_scan() {
        use std::sync::Arc;
        use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
        let looks = Arc::new(AtomicUsize::new(0));
        let (go_on, may_go_on) = channel::<()>();
        let counted = looks.clone();
        let diallers = DiallerLookup::new(1, move |_| {
            counted.fetch_add(1, Relaxed);
            may_go_on.recv().ok();
            Vec::new()
        });
        let diallers = Arc::new(diallers.unwrap());
        let ask = |port| {
            tokio::spawn({
                let diallers = diallers.clone();
                async move { diallers.node(port, 1).await }
            })
        };
        let mut asked = vec![ask(1)];
        while looks.load(Relaxed) == 0 {
            tokio::task::yield_now().await;
        }
        asked.extend((2..=50).map(ask));
        // The runtime has one thread, so all tasks have sent their queries by the time this task runs again.
        tokio::task::yield_now().await;
        (0..2).for_each(|_| go_on.send(()).unwrap());
        for one in asked {
            assert!(matches!(one.await.unwrap(), Some(Dialler::Gone | Dialler::Stranger)));
        }
        assert_eq!(looks.load(Relaxed), 2);
    }
}
