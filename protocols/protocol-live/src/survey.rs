//! Measures hosts and the links between them, before anything is installed on them.

use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use protocol_core::StorageSpec;
use serde::{Deserialize, Serialize};

use crate::host_probe::HostSurvey;
use crate::hosts::{
    Agent, Fleet, HostAnswer, HostOrder, HostSpec, LinkMeasurement, NodeKind, unexpected_answer,
};

/// The measurements of all hosts, and of the link from each host to the next. A single host has no links.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Survey {
    /// The name and the measurements of each host.
    pub hosts: Vec<(String, HostSurvey)>,
    /// The median round-trip time and the bytes per second of each link, in the order of `hosts`.
    pub links: Vec<(u64, u64)>,
}

/// Measures all hosts in parallel for the duration `lasts`. Each host writes to `folder`, or by default to its folder
/// for temporary files.
pub fn survey(
    hosts: &[HostSpec],
    agent: &Agent,
    folder: Option<&Path>,
    lasts: Duration,
) -> io::Result<Survey> {
    // A survey starts no nodes.
    let node_kind =
        NodeKind::Replicas(Arc::new(|_| Err(io::Error::other("a survey of the hosts starts no replicas"))));
    let reached = Fleet::connect(hosts, hosts.len(), 1, &StorageSpec::Memory, &node_kind, agent)?;
    let order = || HostOrder::Survey { folder: folder.map(PathBuf::from), lasts };
    let surveyed: Vec<io::Result<HostAnswer>> = std::thread::scope(|scope| {
        let all: Vec<_> =
            reached.fleet.all().map(|(_, host)| scope.spawn(move || host.request(order()))).collect();
        let gone = |_| Err(io::Error::other("a thread panicked"));
        all.into_iter().map(|one| one.join().unwrap_or_else(gone)).collect()
    });
    let mut all = Survey::default();
    for (spec, answer) in hosts.iter().zip(surveyed) {
        match answer? {
            HostAnswer::Survey(survey) => all.hosts.push((spec.name.clone(), survey)),
            other => return Err(unexpected_answer(&other)),
        }
    }
    let addresses: Vec<SocketAddr> = hosts
        .iter()
        .zip(&reached.ports)
        .map(|(spec, ports)| SocketAddr::new(spec.address, ports[0]))
        .collect();
    let links = reached.fleet.measure_links(&addresses)?;
    all.links = links
        .into_iter()
        .map(|LinkMeasurement { round_trip_ns, bytes_per_s }| (round_trip_ns, bytes_per_s))
        .collect();
    Ok(all)
}
