//! The kinds of system that a row can have measured.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::ScenarioResult;
use crate::scenario::{Place, Work};

/// The kind of system under test. It says which processes and threads are the system's own.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum System {
    /// A library in the benchmark's process. It owns the cluster's thread, and all threads that were started there.
    #[default]
    Library,
    /// A replica program. It owns one child process. Its links and logs are threads of the benchmark.
    Program,
    /// A library with a process for each replica, on this machine or on other hosts. It owns those processes.
    Processes,
    /// Servers that the benchmark starts, on this machine or on other hosts. They own their processes and descendants.
    Server,
    /// A cluster that somebody else manages. Its processes can't be observed.
    RunningCluster,
}

impl System {
    /// All kinds.
    pub const ALL: [System; 5] =
        [System::Library, System::Program, System::Processes, System::Server, System::RunningCluster];

    /// Returns whether clients reach the replicas through sockets, and not by calls within the benchmark's process.
    pub fn has_remote_clients(self) -> bool {
        match self {
            System::Library | System::Program => false,
            System::Processes | System::Server | System::RunningCluster => true,
        }
    }
}

impl ScenarioResult {
    /// Returns whether the benchmark started the replicas on other hosts.
    pub fn is_on_hosts(&self) -> bool {
        self.system != System::RunningCluster && self.scenario.placement.place.is_some_and(Place::has_hosts)
    }

    /// Returns whether the row has times that include the pipe to a replica program.
    pub fn is_piped(&self) -> bool {
        let is_timed = !self.scenario.work.is_virtual() || self.scenario.work == Work::Path;
        self.system == System::Program && is_timed
    }

    /// Describes where the clients were, which decides the hops that response times include.
    pub fn client_placement(&self) -> &'static str {
        if self.scenario.work.is_virtual() {
            "simulated, where the scenario places them"
        } else if !self.system.has_remote_clients() {
            "with the leader: latency holds no hop between client and replica"
        } else if self.system == System::RunningCluster {
            "outside the running cluster: latency includes the way there and back"
        } else if self.is_on_hosts() {
            "connected to the replicas' hosts: latency includes the way there and back"
        } else {
            "in another process than the replicas: latency includes a round trip over loopback"
        }
    }
}

/// Describes where the clients of some rows were. It names the protocols if they differ in that.
pub fn client_placement_of(rows: &[ScenarioResult]) -> String {
    let mut placements: Vec<(&str, Vec<&str>)> = Vec::new();
    for row in rows {
        let placement = row.client_placement();
        match placements.iter_mut().find(|(known, _)| *known == placement) {
            Some((_, protocols)) if protocols.contains(&row.protocol.as_str()) => {}
            Some((_, protocols)) => protocols.push(&row.protocol),
            None => placements.push((placement, vec![&row.protocol])),
        }
    }

    let are_alike = placements.windows(2).all(|pair| pair[0].1 == pair[1].1);
    let mut parts = Vec::new();
    for (placement, protocols) in placements {
        parts.push(if are_alike {
            placement.into()
        } else {
            format!("{placement} ({})", protocols.join(", "))
        });
    }
    parts.join("; ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::files::sample_run;

    fn row(protocol: &str, system: System, place: Option<Place>) -> ScenarioResult {
        let mut row = ScenarioResult { protocol: protocol.into(), system, ..sample_run().results.remove(0) };
        row.scenario.placement.place = place;
        row
    }

    #[test]
    fn only_clients_in_the_replicas_process_have_no_hop() {
        for (system, place, expected) in [
            (System::Library, None, "no hop"),
            (System::Program, None, "no hop"),
            (System::Processes, Some(Place::Processes), "over loopback"),
            (System::Processes, Some(Place::Ssh), "hosts"),
            (System::Server, None, "over loopback"),
            (System::Server, Some(Place::Slurm), "hosts"),
            (System::RunningCluster, Some(Place::Ssh), "running cluster"),
        ] {
            let placement = row("a", system, place).client_placement();
            assert!(placement.contains(expected), "{system:?} at {place:?}: {placement}");
        }
    }

    #[test]
    fn protocols_are_named_if_their_clients_differ() {
        let rows = [
            row("a", System::Library, None),
            row("b", System::Library, None),
            row("c", System::Server, None),
        ];

        assert!(client_placement_of(&rows[..2]).ends_with("client and replica"));
        assert!(client_placement_of(&rows).contains("client and replica (a, b); in another process"));
    }
}
