//! Starts `copying_server.py` as a product, in the ways in which people start their servers.

use std::fs::{Permissions, set_permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use protocol_core::{Cluster, Family, LaunchError, LaunchSpec, Order, Protocol, StorageSpec, Timing};
use protocol_data_plane::lines;
use protocol_live::{Client, Failure, Kept, Node, Product, Server, Service, Wiring, Worth, majorities};
use tempfile::TempDir;

/// The system's interpreter, which every user may run.
pub const PYTHON: &str = "/usr/bin/python3";

/// The way in which a node is started.
pub enum Launcher {
    /// A shell script, which finds the server's command in `$SERVER`.
    Script(&'static str),
    /// From this start on, counted over all nodes, the command only waits while a daemon runs the server.
    Daemon { daemon: Arc<Daemon>, from_start: usize },
}

/// A stand-in for a daemon such as Docker's, whose children the benchmark does not supervise.
#[derive(Default)]
pub struct Daemon(Mutex<Vec<Child>>);

impl Daemon {
    pub fn first_process(&self) -> u32 {
        self.0.lock().unwrap()[0].id()
    }
}

impl Drop for Daemon {
    fn drop(&mut self) {
        for child in self.0.get_mut().unwrap() {
            child.kill().ok();
            child.wait().ok();
        }
    }
}

/// Returns whether this machine can run the server by a script, and prints a note if not.
pub fn is_available(script: &str) -> bool {
    let mut dry_run = Command::new("sh");
    dry_run.args(["-c", &script.replace("sleep 600", "true")]).env("SERVER", "true").stdin(Stdio::null());
    let changes_user = script.contains("nobody") || script.contains("--reuid");
    let is_available = Path::new(PYTHON).exists()
        && (!changes_user || rustix::process::geteuid().is_root())
        && dry_run.output().is_ok_and(|output| output.status.success());
    if !is_available {
        skip::unavailable(format!("it needs {PYTHON}, and root for another user: {script}"));
    }
    is_available
}

/// Launches three nodes that copy commands in the given way, and returns them with their folder.
pub async fn launch(
    way: &'static str,
    launcher: Launcher,
) -> (Result<Arc<dyn Cluster>, LaunchError>, TempDir) {
    let folder = tempfile::tempdir().unwrap();
    let script = folder.path().join("server.py");
    std::fs::write(&script, include_str!("copying_server.py")).unwrap();
    for path in [folder.path(), &script] {
        set_permissions(path, Permissions::from_mode(0o755)).unwrap();
    }
    let service = Arc::new(Scripted { way, launcher, starts: AtomicUsize::new(0) });
    let spec =
        LaunchSpec { storage: StorageSpec::Wal { folder: folder.path().into() }, ..LaunchSpec::in_memory(3) };
    (Server::of_program(service, script, "scripted 1.0").launch(spec).await, folder)
}

struct Scripted {
    way: &'static str,
    launcher: Launcher,
    starts: AtomicUsize,
}

#[async_trait]
impl Service for Scripted {
    fn product(&self) -> Product {
        Product {
            name: "scripted",
            program: "server.py",
            folders: &[],
            package: "",
            look_every: Duration::from_millis(10),
            family: Family::Raft,
            order: Order::Total,
            largest_payload_bytes: None,
            commit_means: "in the leader's memory",
            worth: Worth::OneNode,
            quorums: majorities,
            tunables: &[],
            constraints: &[],
            manners: false,
            timing: |_| Timing::default(),
            slowest_start: Duration::from_secs(30),
            wiring: Wiring::OneAddress,
            peer_ports: 1,
            peers_come_as_clients: false,
            other_ports: 0,
            kept: Kept::ByEachNode,
        }
    }

    fn processes(&self, node: &Node) -> io::Result<Vec<Command>> {
        let script = node.program.display();
        let folder = node.folder.display();
        let leader = &node.peers[0];
        let addresses =
            format!("{} {}:{} {}:{}", node.address(), node.host, node.own[0], leader.host, leader.ports[0]);
        let server = format!("{PYTHON} -B {script} {} {} {folder} {addresses}", self.way, node.id);
        let shell = |script: &str| {
            let mut command = Command::new("sh");
            command.args(["-c", script]).env("SERVER", &server).current_dir("/");
            command
        };
        let start = self.starts.fetch_add(1, Relaxed);
        Ok(vec![match &self.launcher {
            Launcher::Script(script) => shell(script),
            Launcher::Daemon { from_start, .. } if start < *from_start => shell("exec $SERVER"),
            Launcher::Daemon { daemon, .. } => {
                daemon.0.lock().unwrap().push(shell("exec $SERVER").stderr(Stdio::null()).spawn()?);
                shell("exec sleep 600")
            }
        }])
    }

    async fn connect(&self, node: &Node) -> Result<Box<dyn Client>, Failure> {
        let refused = |error: io::Error| Failure::Refused(error.to_string());
        let stream = tokio::net::TcpStream::connect(node.address()).await.map_err(refused)?;
        stream.set_nodelay(true).map_err(refused)?;
        Ok(lines::client(stream, node.peers.len()))
    }
}
