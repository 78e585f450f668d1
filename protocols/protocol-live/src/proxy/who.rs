//! Identifies the node that opened a connection on this machine. Linux lists the socket of each connection and the
//! sockets of each process, and reading them for the same user's processes needs no root.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{read_dir, read_link, read_to_string};
use std::io;
use std::sync::mpsc::{Sender, channel};
use std::thread::JoinHandle;

use protocol_data_plane::runtime::use_all_cores;
use tokio::sync::oneshot;

/// One end of a connection, as seen by the process that owns it.
#[derive(Debug, PartialEq, Eq)]
struct ConnectionEnd {
    local: u16,
    remote: u16,
    socket: u64,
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
    answer: oneshot::Sender<Option<usize>>,
}

impl DiallerLookup {
    /// Starts the thread for `nodes` nodes. `processes` returns the process ids of a node.
    pub(super) fn new(
        nodes: usize,
        processes: impl Fn(usize) -> Vec<u32> + Send + 'static,
    ) -> io::Result<Self> {
        let (queries, asked) = channel::<Query>();
        let answer = move || {
            use_all_cores();
            while let Ok(first) = asked.recv() {
                let all: Vec<Query> = std::iter::once(first).chain(asked.try_iter()).collect();
                let sockets: BTreeMap<(u16, u16), u64> = established_connections()
                    .into_iter()
                    .map(|end| ((end.local, end.remote), end.socket))
                    .collect();
                let socket_owners = socket_owners(nodes, &processes);
                for Query { ports, answer } in all {
                    let node = sockets.get(&ports).and_then(|socket| socket_owners.get(socket));
                    answer.send(node.copied()).ok();
                }
            }
        };
        let thread = std::thread::Builder::new().name("diallers".into()).spawn(answer)?;
        Ok(DiallerLookup { queries: Some(queries), thread: Some(thread) })
    }

    /// Returns the node whose process opened the connection from port `theirs` to port `ours`.
    pub(super) async fn node(&self, theirs: u16, ours: u16) -> Option<usize> {
        let (answer, answered) = oneshot::channel();
        self.queries.as_ref()?.send(Query { ports: (theirs, ours), answer }).ok()?;
        answered.await.ok()?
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

/// Finds two nodes whose connection does not go through this process. `ports` lists the peer ports of each node.
pub(super) fn find_bypass(
    ports: &[Vec<u16>],
    processes: impl Fn(usize) -> Vec<u32>,
) -> Option<(usize, usize)> {
    let (ours, socket_owners) = (sockets_of(std::process::id()), socket_owners(ports.len(), processes));
    established_connections().into_iter().filter(|end| !ours.contains(&end.socket)).find_map(|end| {
        let to = ports.iter().position(|own| own.contains(&end.remote))?;
        let from = *socket_owners.get(&end.socket)?;
        (from != to).then_some((from, to))
    })
}

/// Maps each socket to the node that owns it.
fn socket_owners(nodes: usize, processes: impl Fn(usize) -> Vec<u32>) -> BTreeMap<u64, usize> {
    let of_node = |node| processes(node).into_iter().flat_map(with_descendants).flat_map(sockets_of);
    (0..nodes).flat_map(|node| of_node(node).map(move |socket| (socket, node))).collect()
}

/// Returns all established TCP connections. The IPv6 table is included, because IPv6 sockets can carry IPv4
/// connections.
fn established_connections() -> Vec<ConnectionEnd> {
    let tables = ["/proc/self/net/tcp", "/proc/self/net/tcp6"];
    tables.iter().flat_map(|table| parse_connections(&read_to_string(table).unwrap_or_default())).collect()
}

fn parse_connections(table: &str) -> Vec<ConnectionEnd> {
    const ESTABLISHED: &str = "01";
    let end = |line: &str| {
        let fields: Vec<&str> = line.split_ascii_whitespace().collect();
        let port = |field: &str| u16::from_str_radix(field.rsplit_once(':')?.1, 16).ok();
        let [_, local, remote, state, _, _, _, _, _, socket, ..] = fields[..] else { return None };
        let end = ConnectionEnd { local: port(local)?, remote: port(remote)?, socket: socket.parse().ok()? };
        (state == ESTABLISHED).then_some(end)
    };
    table.lines().filter_map(end).collect()
}

fn sockets_of(process: u32) -> BTreeSet<u64> {
    let files = read_dir(format!("/proc/{process}/fd")).into_iter().flatten().flatten();
    let socket = |file: std::fs::DirEntry| {
        let target = read_link(file.path()).ok()?;
        target.to_str()?.strip_prefix("socket:[")?.strip_suffix(']')?.parse().ok()
    };
    files.filter_map(socket).collect()
}

/// Returns a process and its descendants. Some servers run below a wrapper script.
fn with_descendants(process: u32) -> Vec<u32> {
    let children = read_to_string(format!("/proc/{process}/task/{process}/children")).unwrap_or_default();
    let below =
        children.split_ascii_whitespace().filter_map(|child| child.parse().ok()).flat_map(with_descendants);
    std::iter::once(process).chain(below).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::{TcpListener, TcpStream};

    #[test]
    fn established_connections_are_read_with_their_ports() {
        let table = "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode\n\
            0: 0100007F:1F90 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 111 1 0 100 0 0 10 0\n\
            1: 0100007F:D431 0100007F:1F90 01 00000000:00000000 00:00000000 00000000     0        0 222 1 0 20 4 30 10 -1\n";
        assert_eq!(parse_connections(table), [ConnectionEnd { local: 0xD431, remote: 0x1F90, socket: 222 }]);
    }

    #[tokio::test]
    #[cfg(target_os = "linux")]
    async fn the_process_at_the_other_end_is_found() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let ours = listener.local_addr().unwrap().port();
        let dialler = TcpStream::connect(("127.0.0.1", ours)).unwrap();
        let theirs = dialler.local_addr().unwrap().port();
        let processes = |node| if node == 1 { vec![std::process::id()] } else { Vec::new() };
        assert_eq!(DiallerLookup::new(3, processes).unwrap().node(theirs, ours).await, Some(1));
        assert_eq!(DiallerLookup::new(3, |_| Vec::new()).unwrap().node(theirs, ours).await, None);
        assert_eq!(find_bypass(&[vec![ours]], processes), None, "it is this process's own");
    }

    #[tokio::test]
    async fn queries_during_a_scan_share_the_next_scan() {
        use std::sync::Arc;
        use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
        let (looks, (go_on, may_go_on)) = (Arc::new(AtomicUsize::new(0)), channel::<()>());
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
            assert_eq!(one.await.unwrap(), None);
        }
        assert_eq!(looks.load(Relaxed), 2);
    }
}
