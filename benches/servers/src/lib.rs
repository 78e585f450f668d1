//! The suite of the servers that are installed on this machine.

pub mod acknowledgement;
mod choice;
mod own_tools;
pub mod proxy_cost;

use std::collections::BTreeMap;
use std::process::ExitCode;
use std::sync::Arc;

use consensus_bench::bench::scenarios_of;
use consensus_bench::resources::CountingAllocator;
use consensus_bench::suite::{Registration, Suite, SuiteError};
use consensus_bench_data::scenario::use_profile;
use consensus_bench_process::output::use_command;
use protocol_core::Order;
use protocol_live::{ENDS_IN_ORDER, Server, Service};

use choice::{ServerChoice, Source};

/// The library that is a port of etcd's Raft.
const LIBRARY: &str = "raft-rs";

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

/// Runs a bench target over all servers that are found or were named.
pub fn main(run: impl FnOnce(&Suite) -> ExitCode) -> ExitCode {
    set_profile_and_command();
    ServerChoice::from_bench_args().and_then(build_suite).map_or_else(report_usage_error, |suite| run(&suite))
}

/// Runs the command line over all servers that are found or were named.
pub fn command_line() -> ExitCode {
    set_profile_and_command();
    consensus_bench::cli::main_with_flags(|flags| {
        ServerChoice::from_command_line(flags).and_then(build_suite)
    })
}

fn set_profile_and_command() {
    use_profile("servers");
    use_command("cargo consensus-bench-servers");
}

fn build_suite(choice: ServerChoice) -> Result<Suite, String> {
    suite(&choice).map_err(|error| error.to_string())
}

fn report_usage_error(error: String) -> ExitCode {
    eprintln!("error: {error}");
    ExitCode::from(2)
}

/// Runs the bench target that compares the servers' own load generators with ours.
pub fn own_tools() -> ExitCode {
    let find = |choice: ServerChoice| {
        // The tools would leave their keys behind in an externally managed cluster.
        let found =
            products().into_iter().filter_map(|(service, _)| match choice.get(service.product().name) {
                Some(Source::Running(_)) => None,
                source => server(service, source).ok(),
            });
        own_tools::compare(&found.collect::<Vec<_>>())
    };
    ServerChoice::from_bench_args().map_or_else(report_usage_error, find)
}

/// Runs the bench target of a scenario. Registers are measured only if they are named. With `takes_long`, so are
/// libraries and gossip.
pub fn scenario(name: &str, takes_long: bool) -> ExitCode {
    main(|suite| run_scenario(name, takes_long, suite))
}

/// Runs the bench target of rolling restarts, in which servers are shut down gracefully instead of being killed.
pub fn rolling_restart() -> ExitCode {
    main(|suite| {
        let in_order = BTreeMap::from([(ENDS_IN_ORDER.name.into(), 1.0)]);
        let mut suite = suite.clone();
        for one in suite.all().to_vec() {
            // Libraries have no processes to shut down, and so lack this setting.
            suite.set(&one.name, &in_order).ok();
        }
        run_scenario("rolling_restart", true, &suite)
    })
}

/// Runs the bench target of disk faults. Every server is set to flush a command before acknowledging it, because a
/// server that does not flush would not notice the faults.
pub fn disks() -> ExitCode {
    main(|suite| {
        let mut suite = suite.clone();
        for (service, _) in products() {
            let Some((setting, value)) = service.flushes_by() else { continue };
            // The server may be missing from the suite, or an old version may lack this setting.
            suite.set(service.product().name, &BTreeMap::from([(setting.into(), value)])).ok();
        }
        run_scenario("disks", true, &suite)
    })
}

fn run_scenario(name: &str, takes_long: bool, suite: &Suite) -> ExitCode {
    let usual = |one: &&Registration| match one.protocol.descriptor().order {
        Order::Total => !takes_long || one.name != LIBRARY,
        Order::Set => !takes_long,
        Order::Reads | Order::Eventual => false,
    };
    let usual: Vec<&str> = suite.all().iter().filter(usual).map(|one| one.name.as_str()).collect();
    scenarios_of(&[name], &usual, suite)
}

/// Returns every product in the order of the tables, with a second name if it can also be measured as registers.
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

/// Returns the suite of the installed servers, ignoring the flags that choose servers.
pub fn installed() -> Result<Suite, SuiteError> {
    suite(&ServerChoice::default())
}

/// Returns the server for `source`: a running cluster, a chosen executable, or by default the installed one.
fn server(service: Arc<dyn Service>, source: Option<&Source>) -> Result<Server, String> {
    match source {
        Some(Source::Running(running)) => Server::attach(service, running.clone()),
        Some(Source::Program(program)) => Server::find(service, Some(program)),
        None => Server::find(service, None),
    }
}

/// Returns whether a command line is about a server: it names that server, or it chooses no protocols.
fn is_wanted(server: &str, arguments: &str) -> bool {
    let names_any = products().iter().any(|(service, _)| arguments.contains(service.product().name));
    let chooses = names_any
        || arguments.contains("--protocol") && !arguments.split([' ', '=']).any(|word| word == "all");
    arguments.contains(server) || !chooses
}

/// Builds the suite of all servers that are found, and prints a line for each missing one that is wanted.
fn suite(choice: &ServerChoice) -> Result<Suite, SuiteError> {
    let arguments = std::env::args_os().skip(1).chain(std::env::var_os("CONSENSUS_BENCH_PROTOCOLS"));
    let arguments = arguments.map(|word| word.to_string_lossy().into_owned()).collect::<Vec<_>>().join(" ");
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
            Err(missing) if is_wanted(name, &arguments) => eprintln!("{missing}"),
            Err(_) => {}
        }
        for (name, source) in choice.variants_of(name) {
            match server(service.clone(), Some(source)) {
                Ok(server) => drop(suite.register(name, Arc::new(server), BTreeMap::new())?),
                Err(why) => eprintln!("{name}: {why}"),
            }
        }
    }
    // These libraries show what servers add to their core protocol: a port of etcd's Raft, and gossip like Serf's.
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
    fn a_missing_server_matters_only_if_it_would_run() {
        let wanted = [
            "run",
            "run --protocol all",
            "run --protocol etcd,nats",
            "run --protocol etcd",
            "run --protocol a.toml",
        ];
        assert_eq!(wanted.map(|arguments| is_wanted("nats", arguments)), [true, true, true, false, false]);
    }

    #[test]
    fn another_program_of_a_server_is_a_row_of_its_own() {
        let folder = tempfile::tempdir().unwrap();
        let program = folder.path().join("etcd");
        write(&program, "#!/bin/sh\necho etcd Version: 9.8.7\n").unwrap();
        std::fs::set_permissions(&program, Permissions::from_mode(0o755)).unwrap();
        let suite =
            suite(&ServerChoice { chosen: vec![("etcd-next".into(), Source::Program(program))] }).unwrap();
        let next = suite.get("etcd-next").unwrap();
        assert_eq!(next.protocol.descriptor().implementation, "etcd 9.8.7");
        let usual = suite.get("etcd").map(|one| one.protocol.descriptor().implementation);
        assert_ne!(usual.ok(), Some("etcd 9.8.7"));
    }
}
