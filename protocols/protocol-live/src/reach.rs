//! Makes sure that signals reach a server, so that it can be paused and killed and does not outlive the run.
//!
//! Commands that are known to put a server out of reach are refused before the start. For all others the ports decide:
//! the processes that listen on them must descend from the node's command.

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, TcpStream};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use protocol_core::patient;
use protocol_data_plane::node::Node;

use crate::sockets::{files_of, listeners_at, sockets_of, tcp_sockets};
use crate::supervisor::{Process, check_signals, kill_all, members};

/// The programs that run a command as another user.
const USER_CHANGERS: [&str; 5] = ["su", "sudo", "runuser", "doas", "pkexec"];
/// The programs that have a daemon or another machine run a command.
const LAUNCHERS: [&str; 7] =
    ["docker", "docker-compose", "nerdctl", "kubectl", "ssh", "systemctl", "systemd-run"];
const LAUNCHER_REMEDY: &str = "let the command run the server itself, in the foreground";
/// The number of times that the ports are read before a node is refused, because one reading may be incomplete.
const MAX_READINGS: usize = 3;
/// The time in which the ports of a killed server must close. With io_uring they stay open for a moment.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(500);
/// The time in which a server that has detached must listen, in order to be recognised.
const LISTEN_TIMEOUT: Duration = Duration::from_secs(1);
/// The timeout for connecting to a port of this machine. Only a listener with a full queue lets it run out.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(200);

/// Refuses a command that would start a server which signals do not reach.
pub(crate) fn check_command(command: &Command, reaches_other_users: bool) -> io::Result<()> {
    let name = Path::new(command.get_program()).file_name().unwrap_or_default().to_string_lossy();
    // With this option, `systemd-run` becomes the command itself.
    let stays = name == "systemd-run" && command.get_args().any(|argument| argument == "--scope");
    let why = if LAUNCHERS.contains(&&*name) && !stays {
        format!(
            "`{name}` leaves the server to another process, so it could not be paused or ended; {LAUNCHER_REMEDY}"
        )
    } else if USER_CHANGERS.contains(&&*name) && !reaches_other_users {
        format!(
            "`{name}` runs the server as another user, so it could not be paused or ended; run the benchmark as that \
             user without `{name}`, or as root"
        )
    } else {
        return Ok(());
    };
    Err(io::Error::other(why))
}

/// A server whose processes were seen to be within reach.
#[derive(Clone, Debug, Default)]
pub(crate) struct Reached {
    /// The ports on which the server listens, without those of the node's auxiliary processes.
    pub(crate) ports: BTreeSet<u16>,
    /// Whether the server is a descendant of the command's process, and not that process itself.
    pub(crate) is_wrapped: bool,
    /// The processes that listen for clients, if the system shows them.
    pub(crate) listeners: Vec<Process>,
}

/// Checks that a node which answers is served by processes that signals reach. `children` are the processes that were
/// started for it, the server first.
pub(crate) fn check_node(node: &Node, children: &[u32]) -> io::Result<Reached> {
    let mut checked = read_node(node, children);
    for _ in 1..MAX_READINGS {
        checked = checked.or_else(|_| read_node(node, children));
    }
    checked
        .map_err(|error| io::Error::other(format!("node {} could not be paused or ended: {error}", node.id)))
}

fn read_node(node: &Node, children: &[u32]) -> io::Result<Reached> {
    let families: Vec<_> = children.iter().map(|&child| members(child)).collect();
    families.iter().flatten().try_for_each(check_signals)?;
    let sockets_of_family = |family: &Vec<Process>| {
        let each = family.iter().map(|process| sockets_of(process.id)).collect::<Option<Vec<_>>>()?;
        Some(each.into_iter().flatten().collect::<BTreeSet<_>>())
    };
    let sockets = families.iter().map(sockets_of_family).collect::<Option<Vec<_>>>();
    let table = tcp_sockets();
    let mut reached = Reached { ports: [node.client].into(), is_wrapped: true, listeners: Vec::new() };
    // If the system does not show the sockets, only the effect of each fault can be checked.
    let Some(sockets) = sockets.filter(|_| !table.is_empty() && families.iter().any(|one| !one.is_empty()))
    else {
        return Ok(reached);
    };
    for &port in [node.client].iter().chain(&node.own) {
        let listeners = listeners_at(&table, port);
        match sockets.iter().position(|own| !own.is_disjoint(&listeners)) {
            Some(0) if port == node.client => {
                reached.is_wrapped = !has_any(children[0], &listeners);
                reached
                    .listeners
                    .extend(families[0].iter().filter(|one| has_any(one.id, &listeners)).cloned());
            }
            Some(0) => drop(reached.ports.insert(port)),
            Some(_) => drop(reached.ports.remove(&port)),
            None if listeners.is_empty() && port != node.client => {}
            None => {
                let owner = Process::all().find(|process| has_any(process.id, &listeners));
                let owner = owner.map_or("a process".into(), |process| process.to_string());
                return Err(io::Error::other(format!(
                    "its port {port} belongs to {owner}, which does not descend from the node's command; \
                     {LAUNCHER_REMEDY}, and end that process if it still runs"
                )));
            }
        }
    }
    Ok(reached)
}

/// Checks that nothing listens on these ports of a node that was killed.
pub(crate) fn check_closed(node: &Node, ports: &BTreeSet<u16>) -> io::Result<()> {
    let host: IpAddr = node.host.parse().map_err(io::Error::other)?;
    let is_open = |port: &&u16| TcpStream::connect_timeout(&(host, **port).into(), CONNECT_TIMEOUT).is_ok();
    let began = Instant::now();
    while let Some(port) = ports.iter().find(is_open) {
        if began.elapsed() > patient(CLOSE_TIMEOUT) {
            return Err(io::Error::other(format!(
                "node {} was killed, but its port {port} accepts connections, so a process that the benchmark did \
                 not start serves it",
                node.id
            )));
        }
        std::thread::sleep(CLOSE_TIMEOUT / 20);
    }
    Ok(())
}

/// Kills the servers that a node's command left to another process, or that detached before they were seen. Such a
/// process listens on the node's port and uses its folder. The processes in `supervised` are left alone.
pub(crate) fn end_strays(node: &Node, supervised: &[u32]) -> io::Result<()> {
    let folder = std::path::absolute(&node.folder)?;
    let is_suspect = |process: &Process| {
        let arguments = std::fs::read(format!("/proc/{}/cmdline", process.id)).unwrap_or_default();
        let current = std::fs::read_link(format!("/proc/{}/cwd", process.id));
        has_word(&String::from_utf8_lossy(&arguments), &folder.to_string_lossy())
            || files_of(process.id).into_iter().flatten().chain(current).any(|file| file.starts_with(&folder))
    };
    let suspects =
        || Process::younger().filter(|process| !supervised.contains(&process.id)).filter(is_suspect);
    let began = Instant::now();
    // A daemon that has just detached does not listen yet.
    while suspects().next().is_some() && began.elapsed() < patient(LISTEN_TIMEOUT) {
        let listeners = listeners_at(&tcp_sockets(), node.client);
        if !listeners.is_empty() {
            return kill_all(
                || suspects().filter(|process| has_any(process.id, &listeners)).collect(),
                |_| false,
            );
        }
        std::thread::sleep(LISTEN_TIMEOUT / 20);
    }
    Ok(())
}

/// Returns whether a text contains `word` without a letter or digit next to it.
fn has_word(text: &str, word: &str) -> bool {
    text.match_indices(word).any(|(at, _)| {
        !text[..at].ends_with(char::is_alphanumeric)
            && !text[at + word.len()..].starts_with(char::is_alphanumeric)
    })
}

fn has_any(process: u32, sockets: &BTreeSet<u64>) -> bool {
    sockets_of(process).is_some_and(|own| !own.is_disjoint(sockets))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_that_put_a_server_out_of_reach_are_refused() {
        for (line, is_root, refusal) in [
            ("/usr/bin/sudo -u etcd etcd", false, Some("`sudo` runs the server as another user")),
            ("su etcd -c etcd", true, None),
            ("docker run etcd", true, Some("`docker` leaves the server to another process")),
            ("systemd-run --wait etcd", true, Some("`systemd-run` leaves")),
            ("systemd-run --scope etcd", false, None),
            ("./docker/etcd --name su", false, None),
        ] {
            let words: Vec<_> = line.split(' ').collect();
            let error = check_command(Command::new(words[0]).args(&words[1..]), is_root).err();
            assert_eq!(error.is_some(), refusal.is_some(), "{line}");
            assert!(
                error.zip(refusal).is_none_or(|(error, start)| error.to_string().starts_with(start)),
                "{line}"
            );
        }
    }
}
