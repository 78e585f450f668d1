//! The servers that this machine has, as a suite of the harness.

pub mod acknowledgement;
mod choice;
mod own_tools;
pub mod proxy_cost;

use std::collections::BTreeMap;
use std::process::ExitCode;
use std::sync::Arc;

use consensus_bench::bench::scenarios_of;
use consensus_bench::output::use_command;
use consensus_bench::resources::CountingAllocator;
use consensus_bench::scenario::use_profile;
use consensus_bench::suite::{Registration, Suite, SuiteError};
use protocol_core::Order;
use protocol_live::{ENDS_IN_ORDER, Server, Service};

use choice::{Choice, Source};

/// The library that is a port of etcd's own.
const LIBRARY: &str = "raft-rs";

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

/// Runs a bench target over all servers that are found or were named.
pub fn main(run: impl FnOnce(&Suite) -> ExitCode) -> ExitCode {
    introduce();
    Choice::of_bench_target().and_then(suite_of).map_or_else(refuse, |suite| run(&suite))
}

/// Runs the command line over all servers that are found or were named.
pub fn command_line() -> ExitCode {
    introduce();
    consensus_bench::cli::main_with_flags(|flags| Choice::of_command_line(flags).and_then(suite_of))
}

fn introduce() {
    use_profile("servers");
    use_command("cargo consensus-bench-servers");
}

fn suite_of(choice: Choice) -> Result<Suite, String> {
    suite(&choice).map_err(|error| error.to_string())
}

fn refuse(error: String) -> ExitCode {
    eprintln!("error: {error}");
    ExitCode::from(2)
}

/// The bench target that runs the servers' own load generators beside ours.
pub fn own_tools() -> ExitCode {
    let find = |choice: Choice| {
        // The tools would leave their keys in a cluster that others run.
        let found =
            products().into_iter().filter_map(|(service, _)| match choice.get(service.product().name) {
                Some(Source::Running(_)) => None,
                source => server(service, source).ok(),
            });
        own_tools::compare(&found.collect::<Vec<_>>())
    };
    Choice::of_bench_target().map_or_else(refuse, find)
}

/// The bench target of a scenario. Of registers, and where it takes long of libraries and gossip too, nothing is measured
/// unless they are named.
pub fn scenario(name: &str, takes_long: bool) -> ExitCode {
    main(|suite| scenario_on(name, takes_long, suite))
}

/// The bench target of an upgrade: every server is asked to end, not killed.
pub fn rolling_restart() -> ExitCode {
    main(|suite| {
        let in_order = BTreeMap::from([(ENDS_IN_ORDER.name.into(), 1.0)]);
        let mut suite = suite.clone();
        for one in suite.all().to_vec() {
            // Libraries have no processes that could be asked.
            suite.set(&one.name, &in_order).ok();
        }
        scenario_on("rolling_restart", true, &suite)
    })
}

/// The bench target of disks: every server flushes a command before it acknowledges it, as one that does not flush notices
/// nothing.
pub fn disks() -> ExitCode {
    main(|suite| {
        let mut suite = suite.clone();
        for (service, _) in products() {
            let Some((setting, value)) = service.flushes_by() else { continue };
            // One that was left out has no settings either, and an old version may not have this one.
            suite.set(service.product().name, &BTreeMap::from([(setting.into(), value)])).ok();
        }
        scenario_on("disks", true, &suite)
    })
}

fn scenario_on(name: &str, takes_long: bool, suite: &Suite) -> ExitCode {
    let usual = |one: &&Registration| match one.protocol.descriptor().order {
        Order::Total => !takes_long || one.name != LIBRARY,
        Order::Set => !takes_long,
        Order::Reads | Order::Eventual => false,
    };
    let usual: Vec<&str> = suite.all().iter().filter(usual).map(|one| one.name.as_str()).collect();
    scenarios_of(&[name], &usual, suite)
}

/// Every product, in the order of tables; with a second name where clients can also read and write registers.
fn products() -> Vec<(Arc<dyn Service>, Option<&'static str>)> {
    vec![
        (Arc::new(protocol_etcd::Etcd), Some("etcd-registers")),
        (Arc::new(protocol_zookeeper::ZooKeeper), Some("zookeeper-registers")),
        (Arc::new(protocol_nats::Nats), None),
        (Arc::new(protocol_rabbitmq::RabbitMq), None),
        (Arc::new(protocol_redis::Redis), Some("redis-registers")),
        (Arc::new(protocol_serf::Serf::default()), None),
    ]
}

/// The servers that are installed, without a choice.
pub fn installed() -> Result<Suite, SuiteError> {
    suite(&Choice::default())
}

/// A server that is started from the program that was chosen or found, or that runs already.
fn server(service: Arc<dyn Service>, source: Option<&Source>) -> Result<Server, String> {
    match source {
        Some(Source::Running(running)) => Server::attach(service, running.clone()),
        Some(Source::Program(program)) => Server::find(service, Some(program)),
        None => Server::find(service, None),
    }
}

/// What is found. Each server that is missing costs one line.
fn suite(choice: &Choice) -> Result<Suite, SuiteError> {
    let mut suite =
        Suite::default().with_clients(products().into_iter().map(|(service, _)| service).collect());
    for (service, registers) in products() {
        let name = service.product().name;
        match server(service.clone(), choice.get(name)) {
            Ok(server) => {
                let registers = registers.map(|name| (name, server.as_registers(name)));
                suite.register(name, Arc::new(server), BTreeMap::new())?;
                if let Some((name, server)) = registers {
                    suite.register(name, Arc::new(server), BTreeMap::new())?;
                }
            }
            Err(missing) => eprintln!("{missing}"),
        }
        for (name, source) in choice.beside(name) {
            match server(service.clone(), Some(source)) {
                Ok(server) => drop(suite.register(name, Arc::new(server), BTreeMap::new())?),
                Err(why) => eprintln!("{name}: {why}"),
            }
        }
    }
    // What servers add to their core: a port of etcd's Raft, and gossip like Serf's.
    suite.register(LIBRARY, Arc::new(protocol_raft_rs::RaftRs), BTreeMap::new())?;
    suite.register("swim", Arc::new(protocol_swim::Swim), BTreeMap::new())?;
    Ok(suite)
}

#[cfg(test)]
mod tests {
    use std::fs::{Permissions, write};
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn another_program_of_a_server_is_a_row_of_its_own() {
        let folder = tempfile::tempdir().unwrap();
        let program = folder.path().join("etcd");
        write(&program, "#!/bin/sh\necho etcd Version: 9.8.7\n").unwrap();
        std::fs::set_permissions(&program, Permissions::from_mode(0o755)).unwrap();
        let suite = suite(&Choice { chosen: vec![("etcd-next".into(), Source::Program(program))] }).unwrap();
        let next = suite.get("etcd-next").unwrap();
        assert_eq!(next.protocol.descriptor().implementation, "etcd 9.8.7");
        let usual = suite.get("etcd").map(|one| one.protocol.descriptor().implementation);
        assert_ne!(usual.ok(), Some("etcd 9.8.7"));
    }
}
