//! What other hosts are asked, and what this program does there: one replica, or all nodes of a protocol on that host.

use std::io;
use std::path::Path;
use std::time::Duration;

use protocol_live::{Assignment, Server, Survey, serve, serve_replicas, survey};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::place::{Place, asked, hosts, is_server, starting};
use crate::suite::Suite;

/// Looks for so long at what the hosts of a place can do.
pub fn survey_hosts(
    suite: &Suite,
    place: Place,
    folder: Option<&Path>,
    lasts: Duration,
) -> io::Result<Survey> {
    // A host may have none of the servers yet, but libraries are part of this program.
    let known = suite.all().iter().find(|one| !is_server(&*one.protocol)).or(suite.all().first());
    let question = json!({ "part": "host", "protocol": known.map(|one| &one.name) }).to_string();
    survey(&hosts::of(place, None)?, &asked(question), folder, lasts)
}

/// One replica, as a child is asked to run it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ReplicaPart {
    protocol: String,
    assignment: Assignment,
}

impl ReplicaPart {
    /// Runs it until the program that asked is gone.
    pub fn serve(self, suite: &Suite) -> Result<(), String> {
        let protocol = suite.get(&self.protocol).map_err(|error| error.to_string())?.protocol.clone();
        serve(&*protocol, self.assignment).map_err(|error| error.to_string())
    }
}

/// The nodes of one protocol on a host.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct HostPart {
    protocol: String,
}

impl HostPart {
    /// Starts and stops them as it is told, until the program that asked is gone.
    pub fn serve(self, suite: &Suite) -> Result<(), String> {
        let protocol = suite.get(&self.protocol).map_err(|error| error.to_string())?.protocol.clone();
        let served = match Server::behind(&*protocol) {
            Some(server) => server.serve(),
            None => serve_replicas(starting(self.protocol)),
        };
        served.map_err(|error| error.to_string())
    }
}
