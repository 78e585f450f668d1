//! The places where a protocol's replicas run. `raft-rs` runs them on one thread of this process, `raft-rs@processes`
//! in one process each, and `raft-rs@ssh` on other hosts.

pub(crate) mod hosts;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io;
use std::net::SocketAddr;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;

use consensus_bench_data::scenario::{DiskTrouble, Placement};
use consensus_bench_process::child;
use protocol_core::{Protocol, Settings};
use protocol_live::{Agent, Assignment, Distributed, Server, Start, Talk, out_of_reach};

use serde_json::json;

pub use consensus_bench_data::scenario::Place;
pub use consensus_bench_process::child::PROGRAMS;

pub(crate) use hosts::HOSTS;
pub use protocol_live::{Heard, Overheard, Unknown};

/// The environment variable that holds this program's original arguments as JSON, after it has consumed some of them
/// and re-executed itself.
pub const ARGUMENTS: &str = "CONSENSUS_BENCH_ARGUMENTS";
/// Wraps the named protocol so that it runs at `place`, on the scenario's `hosts`.
pub(crate) fn protocol_at(
    place: Place,
    hosts: Option<String>,
    name: &str,
    protocol: &Arc<dyn Protocol>,
) -> Arc<dyn Protocol> {
    let question = json!({ "part": "host", "protocol": name }).to_string();
    let agent = host_agent(question);
    let hosts = Arc::new(move || hosts::resolve(place, hosts.as_deref()));
    match Server::behind(&**protocol) {
        Some(server) => Arc::new(server.on_hosts(agent, hosts)),
        // A replica program is left unchanged, because its jobs at a place are refused.
        None if protocol.is_program() => protocol.clone(),
        None => Arc::new(Distributed::new(protocol.clone(), replica_starter(name.into()), agent, hosts)),
    }
}

/// Returns the arguments that the user originally typed.
pub fn typed_arguments() -> Vec<String> {
    let before = std::env::var(ARGUMENTS).ok().and_then(|text| serde_json::from_str(&text).ok());
    before.unwrap_or_else(|| std::env::args_os().skip(1).map(|one| one.to_string_lossy().into()).collect())
}

/// Re-executes this program in place of this process. Returns only on failure, with the reason.
pub fn start_again(arguments: Vec<OsString>, variables: BTreeMap<String, OsString>) -> String {
    consensus_bench_process::printed::restore();
    let error = match std::env::current_exe() {
        // Keep `argv[0]`, because hints name the program as it was invoked.
        Ok(itself) => Command::new(&itself)
            .arg0(std::env::args_os().next().unwrap_or(itself.into()))
            .args(arguments)
            .envs(variables)
            .exec(),
        Err(error) => error,
    };
    format!("this program can't restart itself: {error}")
}

/// Returns whether a protocol's nodes are third-party servers.
pub fn is_server(protocol: &dyn Protocol) -> bool {
    Server::behind(protocol).is_some()
}

/// Returns the program of the server that a suite has under this name, and the environment variable that chooses it.
pub fn program_of_server(name: &str, protocol: &dyn Protocol) -> Option<(String, PathBuf)> {
    let (product, program) = Server::behind(protocol)?.program()?;
    // A server such as `etcd-next` has a variable of its own, whereas `etcd-registers` has that of its product.
    let of_name = format!("{PROGRAMS}{}", name.to_uppercase());
    let chosen = std::env::vars_os().filter_map(|(variable, _)| variable.into_string().ok());
    let chosen = chosen.filter(|variable| variable.starts_with(PROGRAMS) && of_name.starts_with(variable));

    let variable =
        chosen.max_by_key(String::len).unwrap_or_else(|| format!("{PROGRAMS}{}", product.to_uppercase()));
    Some((variable, std::path::absolute(program).ok()?))
}

/// Returns whether a protocol promises to flush a write before it acknowledges it.
pub(crate) fn promises_disks(protocol: &dyn Protocol) -> bool {
    Server::behind(protocol).is_none_or(Server::promises_disks)
}

/// Returns whether the protocol's cluster is external, that is, not started by the harness.
pub(crate) fn is_external(protocol: &dyn Protocol) -> bool {
    Server::behind(protocol).is_some_and(Server::runs_already)
}

/// Returns the reason why this disk fault cannot be injected into a protocol's nodes at `place`, or `None` if it can.
pub(crate) fn disk_fault_refusal(
    protocol: &dyn Protocol,
    place: Option<Place>,
    trouble: DiskTrouble,
) -> Option<&'static str> {
    if !is_server(protocol) {
        let is_excluded = !protocol.survives_power_failure() && trouble != DiskTrouble::Control;
        return is_excluded
            .then_some("its guarantee covers crashes of processes, but not of machines or disks");
    }
    // The local `PATH` does not apply to other hosts.
    let is_local = place.is_none_or(|place| place == Place::Processes);
    let lacks_tracer = is_local && which::which("strace").is_err();
    let missing = "faults of a server's disk need strace, which is not on the PATH: `apt-get install strace` installs it";
    lacks_tracer.then_some(missing).or(out_of_reach(trouble.fault()))
}

/// Returns the maximum request rate for an external cluster, or `None` for clusters that the harness starts.
pub(crate) fn rate_limit_per_s(protocol: &dyn Protocol, settings: &Settings) -> Option<f64> {
    Server::behind(protocol)?.most_per_s(settings)
}

/// Returns the adapter name of the library that has the same protocol core as this server.
pub fn core_of(protocol: &dyn Protocol) -> Option<&'static str> {
    Server::behind(protocol)?.core()
}

/// Observes the clients of a server, and also returns the requests that were not understood.
pub fn overhear(
    protocol: &dyn Protocol,
    (port, server): (u16, &str),
    ready: impl FnOnce(SocketAddr),
    is_over: impl Fn() -> bool,
) -> Option<io::Result<(Overheard, Unknown)>> {
    Some(Server::behind(protocol)?.overhear(port, server, ready, is_over))
}

/// Returns the agent that starts this program on a host and sends it `question`.
pub(crate) fn host_agent(question: String) -> Agent {
    let variables = std::env::vars().filter(|(name, _)| name.starts_with(PROGRAMS));
    let variables = variables.map(|(name, value)| format!("{name}={value}"));
    let itself = [format!("{}=1", child::VARIABLE), hosts::remote_program_path()];
    Agent { command: ["env".into()].into_iter().chain(variables).chain(itself).collect(), question }
}

/// Starts this program once for each question, on the hosts in round-robin order. The hosts are those of the replicas,
/// or this machine if there are none.
pub(crate) fn start_on_hosts(placement: &Placement, questions: Vec<String>) -> io::Result<Vec<Talk>> {
    let hosts = hosts::resolve(placement.place.unwrap_or(Place::Processes), placement.hosts.as_deref())?;
    hosts
        .iter()
        .cycle()
        .zip(questions)
        .map(|(host, question)| Talk::start(host, &host_agent(question)))
        .collect()
}

pub(crate) fn replica_starter(protocol: String) -> Arc<Start> {
    Arc::new(move |assignment: &Assignment| {
        let mut program = Command::new(std::env::current_exe()?);
        program.env(child::VARIABLE, "1");
        let question = json!({ "part": "replica", "protocol": protocol, "assignment": assignment });
        Ok((program, format!("{question}\n")))
    })
}

#[cfg(test)]
mod tests {
    use crate::bottlenecks;
    use protocol_live::{CONNECTIONS, PROXY};

    #[test]
    fn findings_use_the_real_tunable_names() {
        assert_eq!([bottlenecks::CONNECTIONS, bottlenecks::PROXY], [CONNECTIONS.name, PROXY.name]);
    }
}
