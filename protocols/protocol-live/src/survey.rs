//! What hosts can do, before anything is installed on them, and the links between them.

use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use protocol_core::StorageSpec;
use serde::{Deserialize, Serialize};

use crate::host_probe::HostSurvey;
use crate::hosts::{Agent, Answer, Crew, Fleet, HostSpec, LinkMeasured, Order, misunderstood};

/// All hosts, with the link from each to the next one; none of a single host.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Survey {
    /// By name.
    pub hosts: Vec<(String, HostSurvey)>,
    /// In the same order: median round trip, and bytes per second.
    pub links: Vec<(u64, u64)>,
}

/// Looks at all hosts at once, for so long. Data is written to `folder` there, or to the one for temporary files.
pub fn survey(
    hosts: &[HostSpec],
    agent: &Agent,
    folder: Option<&Path>,
    lasts: Duration,
) -> io::Result<Survey> {
    // Nothing is started there.
    let crew = Crew::Replicas(Arc::new(|_| Err(io::Error::other("nothing runs during a survey"))));
    let reached = Fleet::reach(hosts, hosts.len(), 1, &StorageSpec::Memory, &crew, agent)?;
    let order = || Order::Survey { folder: folder.map(PathBuf::from), lasts };
    let surveyed: Vec<io::Result<Answer>> = std::thread::scope(|scope| {
        let all: Vec<_> =
            reached.fleet.all().map(|(_, host)| scope.spawn(move || host.tell(order()))).collect();
        let gone = |_| Err(io::Error::other("a thread panicked"));
        all.into_iter().map(|one| one.join().unwrap_or_else(gone)).collect()
    });
    let mut all = Survey::default();
    for (spec, answer) in hosts.iter().zip(surveyed) {
        match answer? {
            Answer::Survey(survey) => all.hosts.push((spec.name.clone(), survey)),
            other => return Err(misunderstood(&other)),
        }
    }
    let addresses: Vec<SocketAddr> = hosts
        .iter()
        .zip(&reached.ports)
        .map(|(spec, ports)| SocketAddr::new(spec.address, ports[0]))
        .collect();
    let links = reached.fleet.links(&addresses)?;
    all.links = links
        .into_iter()
        .map(|LinkMeasured { round_trip_ns, bytes_per_s }| (round_trip_ns, bytes_per_s))
        .collect();
    Ok(all)
}
