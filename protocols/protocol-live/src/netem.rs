//! Network faults for servers whose traffic the proxy cannot carry: the kernel delays, drops and queues their packets
//! (`tc netem`).
//!
//! Only traffic between nodes is affected, as it leaves the sender's host. This needs root, one host per node, and a
//! network device without existing rules.

use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::process::{Child, Command, Stdio};
use std::sync::Mutex;
use std::time::{Duration, Instant};

use protocol_core::{Degradation, Fault, LinkSpec, ReplicaId, locked, patient};
use serde::{Deserialize, Serialize};

use crate::child::run_to_end;
use crate::supervisor::spare;

/// The handle of the root qdisc that is added to a device. Its first class carries all traffic that is not between
/// nodes.
const ROOT_HANDLE: &str = "cb:";
/// The time limit for one call of `tc` or `ip`.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(5);
/// The maximum number of classes under one root, excluding the class for other traffic.
const MAX_PEERS: usize = 15;
/// The maximum number of packets that the kernel queues for a link.
const MAX_QUEUED_PACKETS: &str = "100000";

/// The links from the node of one host to its peers.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct PeerLinks {
    pub(crate) from: ReplicaId,
    /// The port on which the node listens for its peers.
    pub(crate) port: u16,
    pub(crate) to: Vec<(ReplicaId, IpAddr, u16)>,
    pub(crate) link: LinkSpec,
}

/// The kernel's traffic rules for one node. They are removed when this process ends.
pub(crate) struct Netem {
    from: ReplicaId,
    device: String,
    link: LinkSpec,
    /// The traffic class and the current faults of the link to each peer.
    peers: Mutex<BTreeMap<ReplicaId, PeerLinkState>>,
    guard: Child,
}

#[derive(Clone, Copy, Debug)]
struct PeerLinkState {
    class: usize,
    cut: bool,
    degradation: Degradation,
}

impl Netem {
    pub(crate) fn start(peer_links: &PeerLinks) -> io::Result<Self> {
        if peer_links.to.len() > MAX_PEERS {
            return Err(io::Error::other(format!("more than {MAX_PEERS} peers")));
        }
        let device = find_device(&peer_links.to)?;
        let rules = run("tc", &["qdisc", "show", "dev", &device, "root"])?;
        if !has_default_rules(&rules) {
            return Err(io::Error::other(format!("{device} already has `tc` rules: {}", rules.trim())));
        }
        let guard = spawn_guard(&device)?;
        let peer = |(index, &(to, _, _)): (usize, &(ReplicaId, IpAddr, u16))| {
            (to, PeerLinkState { class: index + 2, cut: false, degradation: Degradation::default() })
        };
        let peers = Mutex::new(peer_links.to.iter().enumerate().map(peer).collect());
        let netem = Netem { from: peer_links.from, device, link: peer_links.link, peers, guard };
        netem.tc(&split_words(&root_qdisc_command(peer_links.to.len())))?;
        for (&(to, address, port), class) in peer_links.to.iter().zip(2..) {
            netem.apply("add", locked(&netem.peers)[&to])?;
            // Match packets to the peer's port, and responses from this node's port.
            for end in [format!("dport {port}"), format!("sport {}", peer_links.port)] {
                netem.tc(&split_words(&format!(
                    "filter add dev DEV parent {ROOT_HANDLE} protocol ip u32 match ip dst {address}/32 match ip {end} 0xffff \
                     flowid {ROOT_HANDLE}{class:x}"
                )))?;
            }
        }
        Ok(netem)
    }

    /// Applies a fault to the links that start at this host.
    pub(crate) fn change(&self, fault: Fault) -> io::Result<()> {
        let mut peers = locked(&self.peers);
        for (&peer, state) in peers.iter_mut() {
            match fault {
                Fault::Cut { from, to } if (from, to) == (self.from, peer) => state.cut = true,
                Fault::Degrade { from, to, extra_delay, loss } if (from, to) == (self.from, peer) => {
                    state.degradation = Degradation { extra_delay, loss };
                }
                Fault::Heal => (state.cut, state.degradation) = (false, Degradation::default()),
                _ => continue,
            }
            self.apply("change", *state)?;
        }
        Ok(())
    }

    fn apply(&self, what: &str, state: PeerLinkState) -> io::Result<()> {
        let class = state.class;
        let link = format!(
            "qdisc {what} dev DEV parent {ROOT_HANDLE}{class:x} handle cb{class:x}: netem limit {MAX_QUEUED_PACKETS}"
        );
        self.tc(&split_words(&format!("{link}{}", netem_options(&self.link, state))))
    }

    fn tc(&self, arguments: &[String]) -> io::Result<()> {
        let arguments: Vec<&str> =
            arguments.iter().map(|word| if word == "DEV" { &self.device } else { word.as_str() }).collect();
        run("tc", &arguments).map(drop)
    }
}

impl Drop for Netem {
    fn drop(&mut self) {
        drop(self.guard.stdin.take());
        let deadline = Instant::now() + patient(COMMAND_TIMEOUT);
        while matches!(self.guard.try_wait(), Ok(None)) && Instant::now() < deadline {
            std::thread::sleep(Duration::from_millis(2));
        }
    }
}

/// Returns the command for a root qdisc with one band per peer, and a first band for all other traffic. The kernel's
/// default priority map would need three bands, so every priority is mapped to the first.
fn root_qdisc_command(peers: usize) -> String {
    format!("qdisc add dev DEV root handle {ROOT_HANDLE} prio bands {} priomap{}", peers + 1, " 0".repeat(16))
}

/// Returns the `netem` options for a link.
fn netem_options(link: &LinkSpec, state: PeerLinkState) -> String {
    if state.cut {
        return " loss 100%".into();
    }
    let link = link.degraded(state.degradation);
    let mut text = String::new();
    // The kernel's jitter is symmetric around the delay.
    let middle_us = (link.delay + link.jitter / 2).as_micros();
    let swing_us = (link.jitter / 2).as_micros();
    if middle_us > 0 {
        text += &format!(" delay {middle_us}us");
    }
    if swing_us > 0 {
        text += &format!(" {swing_us}us");
    }
    for (name, share) in [("loss", link.loss), ("duplicate", link.duplication)] {
        if share > 0.0 {
            text += &format!(" {name} {}%", 100.0 * share);
        }
    }
    if let Some(bytes_per_s) = link.bandwidth {
        text += &format!(" rate {:.0}bit", 8.0 * bytes_per_s);
    }
    text
}

fn split_words(line: &str) -> Vec<String> {
    line.split_whitespace().map(String::from).collect()
}

/// Returns the single network device through which all peers are routed.
fn find_device(peers: &[(ReplicaId, IpAddr, u16)]) -> io::Result<String> {
    let mut devices = Vec::new();
    for (_, address, _) in peers {
        if !address.is_ipv4() {
            return Err(io::Error::other(format!("{address} is not an IPv4 address")));
        }
        let route = run("ip", &["-o", "route", "get", &address.to_string()])?;
        devices.push(parse_device(&route).ok_or_else(|| io::Error::other(format!("no route to {address}")))?);
    }
    devices.dedup();
    match &devices[..] {
        [device] => Ok(device.clone()),
        _ => Err(io::Error::other("its peers are reached through more than one network device")),
    }
}

fn parse_device(route: &str) -> Option<String> {
    route.split_whitespace().skip_while(|word| *word != "dev").nth(1).map(String::from)
}

/// Returns whether a device has only the kernel's default rules, which have the handle `0:`.
fn has_default_rules(rules: &str) -> bool {
    rules.lines().all(|line| line.split_whitespace().nth(2) == Some("0:"))
}

/// Starts a child process that removes the rules when this process ends for any reason.
fn spawn_guard(device: &str) -> io::Result<Child> {
    let mut guard = Command::new("sh");
    // The device is an argument, not part of the script.
    guard.args(["-c", "read -r _; exec tc qdisc del dev \"$0\" root", device]);
    guard.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
    spare(&mut guard);
    guard.spawn()
}

fn run(program: &str, arguments: &[&str]) -> io::Result<String> {
    let mut command = Command::new(program);
    command.args(arguments);
    let finished = run_to_end(command, patient(COMMAND_TIMEOUT), &|| false);
    let finished = finished.map_err(|error| io::Error::new(error.kind(), format!("{program}: {error}")))?;
    if finished.ending.is_success() {
        return Ok(finished.output.text());
    }
    Err(io::Error::other(format!("`{program} {}` {finished}", arguments.join(" "))))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn links_are_formatted_as_netem_options() {
        let ms = Duration::from_millis;
        let state = PeerLinkState { class: 2, cut: false, degradation: Degradation::default() };
        assert_eq!(netem_options(&LinkSpec::default(), state), "");
        let far = LinkSpec { delay: ms(10), jitter: ms(2), bandwidth: Some(1e6), ..LinkSpec::default() };
        assert_eq!(netem_options(&far, state), " delay 11000us 1000us rate 8000000bit");
        let slow = PeerLinkState { degradation: Degradation { extra_delay: ms(5), loss: 0.25 }, ..state };
        assert_eq!(netem_options(&LinkSpec::default(), slow), " delay 5000us loss 25%");
        assert_eq!(netem_options(&far, PeerLinkState { cut: true, ..state }), " loss 100%");
    }

    #[test]
    fn all_priorities_map_to_the_first_band() {
        let root = split_words(&root_qdisc_command(1));
        let map = root.iter().skip_while(|word| *word != "priomap").skip(1);
        assert_eq!(map.filter(|band| *band == "0").count(), 16);
        assert!(root_qdisc_command(1).contains("bands 2 "));
    }

    #[test]
    fn devices_and_their_rules_are_read() {
        let route = "10.155.0.12 dev eth0 src 10.155.0.11 uid 0 \\    cache\n";
        assert_eq!(parse_device(route).as_deref(), Some("eth0"));
        assert_eq!(parse_device("unreachable"), None);
        assert!(has_default_rules("qdisc noqueue 0: root refcnt 2 \n") && has_default_rules(""));
        assert!(!has_default_rules("qdisc prio 1: root refcnt 2 bands 3\n"));
    }
}
