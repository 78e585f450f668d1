//! The tasks that this program performs as a child process, on this or another host: running one replica, or all of a
//! protocol's nodes on that host.

use std::io;
use std::path::Path;
use std::time::Duration;

use protocol_live::{Assignment, Server, Survey, serve, serve_replicas, survey};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::place::{Place, host_agent, hosts, is_server, replica_starter};
use crate::suite::Suite;

/// Surveys the capabilities of a place's hosts for the time `lasts`.
pub fn survey_hosts(
    suite: &Suite,
    place: Place,
    host_list: Option<&str>,
    folder: Option<&Path>,
    lasts: Duration,
) -> io::Result<Survey> {
    // Prefer a library, which is part of this program, because a host may not have any server installed yet.
    let known = suite.all().iter().find(|one| !is_server(&*one.protocol)).or(suite.all().first());
    let question = json!({ "part": "host", "protocol": known.map(|one| &one.name) }).to_string();
    survey(&hosts::resolve(place, host_list)?, &host_agent(question), folder, lasts)
}

/// The request to a child process to run one replica.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ReplicaPart {
    protocol: String,
    assignment: Assignment,
}

impl ReplicaPart {
    /// Runs the replica until the parent program exits.
    pub fn serve(self, suite: &Suite) -> anyhow::Result<()> {
        let protocol = suite.get(&self.protocol)?.protocol.clone();
        Ok(serve(&*protocol, self.assignment)?)
    }
}

/// The request to a child process to manage one protocol's nodes on a host.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct HostPart {
    protocol: String,
}

impl HostPart {
    /// Starts and stops the nodes on request, until the parent program exits.
    pub fn serve(self, suite: &Suite) -> anyhow::Result<()> {
        let protocol = suite.get(&self.protocol)?.protocol.clone();
        let served = match Server::behind(&*protocol) {
            Some(server) => server.serve(),
            None => serve_replicas(replica_starter(self.protocol)),
        };
        Ok(served?)
    }
}
