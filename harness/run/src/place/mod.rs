//! Where the replicas of a protocol run. `raft-rs` runs them on one thread of this process, `raft-rs@processes` in a
//! process each, and `raft-rs@ssh` on other hosts.

pub(crate) mod hosts;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io;
use std::net::SocketAddr;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::sync::Arc;

use consensus_bench_data::child;
use consensus_bench_data::plan::Where;
use consensus_bench_data::scenario::DiskTrouble;
use protocol_core::{Descriptor, Protocol, Settings};
use protocol_live::{Agent, Assignment, Distributed, PROXY, Server, Start, Talk, out_of_reach};
use protocol_program::Program;
use serde_json::json;

pub use consensus_bench_data::child::PROGRAMS;
pub use consensus_bench_data::scenario::Place;

pub use consensus_bench_data::plan::use_hosts;
pub use hosts::{HOSTS, hosts_for_children};
pub use protocol_live::{Heard, Overheard, Unknown};

/// The arguments of this program before it took some out for itself and started anew, as JSON.
pub const ARGUMENTS: &str = "CONSENSUS_BENCH_ARGUMENTS";
/// A protocol of this name at a place, on the hosts that a plan lists.
pub(crate) fn protocol_at(
    place: Place,
    hosts: Option<String>,
    name: &str,
    protocol: &Arc<dyn Protocol>,
) -> Arc<dyn Protocol> {
    let question = json!({ "part": "host", "protocol": name }).to_string();
    let (agent, hosts) = (asked(question), Arc::new(move || hosts::of(place, hosts.as_deref())));
    match Server::behind(&**protocol) {
        Some(server) => Arc::new(server.on_hosts(agent, hosts)),
        // Its jobs are refused.
        None if is_program(&**protocol) => protocol.clone(),
        None => Arc::new(Distributed::new(protocol.clone(), starting(name.into()), agent, hosts)),
    }
}

/// The arguments that someone typed.
pub fn typed_arguments() -> Vec<String> {
    let before = std::env::var(ARGUMENTS).ok().and_then(|text| serde_json::from_str(&text).ok());
    before.unwrap_or_else(|| std::env::args_os().skip(1).map(|one| one.to_string_lossy().into()).collect())
}

/// Replaces this process, or returns why it could not.
#[doc(hidden)]
pub fn start_again(arguments: Vec<OsString>, variables: BTreeMap<String, OsString>) -> String {
    let error = match std::env::current_exe() {
        // Hints name the program as it was called.
        Ok(itself) => Command::new(&itself)
            .arg0(std::env::args_os().next().unwrap_or(itself.into()))
            .args(arguments)
            .envs(variables)
            .exec(),
        Err(error) => error,
    };
    format!("this program can't start itself again: {error}")
}

/// The same by what a protocol says of itself: only servers have a proxy.
pub fn are_servers(descriptor: &Descriptor) -> bool {
    descriptor.tunables.iter().any(|tunable| tunable.name == PROXY.name)
}

/// Whether a protocol's nodes are servers that others wrote.
pub fn is_server(protocol: &dyn Protocol) -> bool {
    Server::behind(protocol).is_some()
}

/// Whether a protocol's replicas are another program, which this process drives through pipes.
pub fn is_program(protocol: &dyn Protocol) -> bool {
    Program::behind(protocol).is_some()
}

/// Whether others run the protocol's cluster.
pub(crate) fn runs_already(protocol: &dyn Protocol) -> bool {
    Server::behind(protocol).is_some_and(Server::runs_already)
}

/// Why the disks of a protocol's nodes can't have a fault at a place; none where they can.
pub(crate) fn no_fault_of(
    protocol: &dyn Protocol,
    place: Option<Place>,
    trouble: DiskTrouble,
) -> Option<&'static str> {
    if !is_server(protocol) {
        return None;
    }
    // Other hosts have programs of their own.
    let path = std::env::var_os("PATH").filter(|_| place.is_none_or(|place| place == Place::Processes));
    let lacks_tracer =
        path.is_some_and(|path| !std::env::split_paths(&path).any(|folder| folder.join("strace").is_file()));
    let missing = "faults of a server's disk need strace, which is not on the PATH: `apt-get install strace` installs it";
    lacks_tracer.then_some(missing).or(out_of_reach(trouble.fault()))
}

/// Requests per second that a cluster may get which others run; none for clusters of our own.
pub(crate) fn most_per_s(protocol: &dyn Protocol, settings: &Settings) -> Option<f64> {
    Server::behind(protocol)?.most_per_s(settings)
}

/// The library with the same protocol inside as a server, by the name of its adapter.
pub fn core_of(protocol: &dyn Protocol) -> Option<&'static str> {
    Server::behind(protocol)?.core()
}

/// Listens to clients of a server on its protocol's behalf, as [`Server::overhear`] does; none if it is not a server.
pub fn overhear(
    protocol: &dyn Protocol,
    (port, server): (u16, &str),
    ready: impl FnOnce(SocketAddr),
    is_over: impl Fn() -> bool,
) -> Option<io::Result<Overheard>> {
    Some(overhear_all(protocol, (port, server), ready, is_over)?.map(|(understood, _)| understood))
}

/// The same, with the requests that were not understood.
pub fn overhear_all(
    protocol: &dyn Protocol,
    (port, server): (u16, &str),
    ready: impl FnOnce(SocketAddr),
    is_over: impl Fn() -> bool,
) -> Option<io::Result<(Overheard, Unknown)>> {
    Some(Server::behind(protocol)?.overhear_all(port, server, ready, is_over))
}

/// This program on some host, with a question.
pub(crate) fn asked(question: String) -> Agent {
    let variables = std::env::vars().filter(|(name, _)| name.starts_with(PROGRAMS));
    let variables = variables.map(|(name, value)| format!("{name}={value}"));
    let itself = [format!("{}=1", child::VARIABLE), hosts::program_there()];
    Agent { command: ["env".into()].into_iter().chain(variables).chain(itself).collect(), question }
}

/// Asks this program something on as many hosts, in turn, as there are questions: those that a protocol's replicas run
/// on, and else this machine.
pub(crate) fn ask_on_hosts(placement: &Where, questions: Vec<String>) -> io::Result<Vec<Talk>> {
    let hosts = hosts::of(placement.place.unwrap_or(Place::Processes), placement.hosts.as_deref())?;
    hosts.iter().cycle().zip(questions).map(|(host, question)| Talk::start(host, &asked(question))).collect()
}

pub(crate) fn starting(protocol: String) -> Arc<Start> {
    Arc::new(move |assignment: &Assignment| {
        let mut program = Command::new(std::env::current_exe()?);
        program.env(child::VARIABLE, "1");
        let question = json!({ "part": "replica", "protocol": protocol, "assignment": assignment });
        Ok((program, format!("{question}\n")))
    })
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::findings;
    use protocol_live::CONNECTIONS;

    use super::*;

    #[test]
    fn advice_knows_the_tunables_of_the_bench() {
        assert_eq!([findings::CONNECTIONS, findings::PROXY], [CONNECTIONS.name, PROXY.name]);
    }
}
