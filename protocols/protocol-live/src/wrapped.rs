//! Notices the exit of a server whose wrapper, such as a shell script, goes on running.
//!
//! The server is the process that listens on the node's port. After a restart it may exit before it listens, so it is
//! then recognised by its command line.

use std::time::{Duration, Instant};

use crate::sockets::{listeners_at, tcp_sockets};
use crate::supervisor::{Process, is_alive};

/// The time that a wrapper gets to exit after its server, because its own status says more.
const WRAPPER_EXIT_TIME: Duration = Duration::from_millis(200);

/// A server that descends from the process that was started for its node.
#[derive(Debug)]
pub(crate) struct WrappedServer {
    port: u16,
    command_lines: Vec<Vec<u8>>,
    /// The server's processes. The list is empty from a restart until one of them is seen.
    processes: Vec<Process>,
    gone_since: Option<Instant>,
}

impl WrappedServer {
    /// Starts watching the processes that listen on a port.
    pub(crate) fn new(port: u16, processes: Vec<Process>) -> Self {
        let command_lines = processes.iter().filter_map(|process| command_line(process.id)).collect();
        WrappedServer { port, command_lines, processes, gone_since: None }
    }

    /// Forgets the processes, because the node is started again.
    pub(crate) fn restart(&mut self) {
        self.processes.clear();
        self.gone_since = None;
    }

    /// Looks for the server. `family` has the ids of all current processes of its node.
    pub(crate) fn look(&mut self, family: &[u32]) {
        if self.processes.iter().any(|process| is_alive(process.id) || !process.is_gone()) {
            return;
        }
        let is_server = |id: &u32| command_line(*id).is_some_and(|line| self.command_lines.contains(&line));
        let found: Vec<_> = family.iter().copied().filter(is_server).filter_map(Process::read).collect();
        if !found.is_empty() {
            self.processes = found;
            self.gone_since = None;
        } else if !self.processes.is_empty() {
            // A server may hand its port over to a successor.
            let is_gone = listeners_at(&tcp_sockets(), self.port).is_empty();
            self.gone_since = is_gone.then(|| self.gone_since.unwrap_or_else(Instant::now));
        }
    }

    /// Returns whether the server has been seen to be gone for a moment.
    pub(crate) fn has_exited(&self) -> bool {
        self.gone_since.is_some_and(|since| since.elapsed() >= WRAPPER_EXIT_TIME)
    }
}

/// Returns the command line of a process, or `None` if it has exited.
fn command_line(process: u32) -> Option<Vec<u8>> {
    std::fs::read(format!("/proc/{process}/cmdline")).ok().filter(|line| !line.is_empty())
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use std::net::TcpListener;
    use std::process::{Child, Command};

    use super::*;

    fn start(seconds: &str) -> Child {
        let child = Command::new("sleep").arg(seconds).spawn().unwrap();
        while command_line(child.id()).is_none_or(|line| !line.starts_with(b"sleep")) {
            std::thread::yield_now();
        }
        child
    }

    fn end(mut child: Child) {
        child.kill().unwrap();
        child.wait().unwrap();
    }

    #[test]
    fn a_restarted_server_is_gone_only_after_it_was_seen_and_while_nothing_listens() {
        let successor = TcpListener::bind("127.0.0.1:0").unwrap();
        let first = start("600");
        let port = successor.local_addr().unwrap().port();
        let mut server = WrappedServer::new(port, Vec::from_iter(Process::read(first.id())));
        end(first);
        // One reading may miss the listener.
        assert!((0..3).any(|_| {
            server.look(&[]);
            server.gone_since.is_none()
        }));
        // Nothing listens on this port.
        server.port = 0;
        server.restart();
        for (seconds, is_server) in [("601", false), ("600", true)] {
            let process = start(seconds);
            server.look(&[process.id()]);
            assert_eq!(server.gone_since, None);
            end(process);
            server.look(&[]);
            assert_eq!(server.gone_since.is_some(), is_server);
        }
    }
}
