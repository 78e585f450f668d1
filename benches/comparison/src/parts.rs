//! What is measured: one command for each part.

use std::path::Path;
use std::process::{Command, Stdio};

use consensus_bench::exit::{EXIT_OK, EXIT_UNSAFE};
use consensus_bench::files::write_atomically;

/// One run of a program, whose results are a file of the data folder.
pub struct Part {
    /// Its name, and that of the file.
    pub name: &'static str,
    /// The alias of cargo that runs the program.
    program: &'static str,
    /// Without protocols and output.
    arguments: &'static str,
    /// Separated by commas.
    protocols: &'static str,
}

/// The folder of receipts.
pub const RECEIPTS: &str = "receipts";

const LIBRARIES: &str = "consensus-bench";
const EXTRA: &str = "consensus-bench-extra";
const SERVERS: &str = "consensus-bench-servers";
/// Servers with one order of commands, whose leader can be killed.
const LED_SERVERS: &str = "etcd,zookeeper,nats,rabbitmq,redis,redis-valkey";
const LED_LIBRARIES: &str = "raft-rs,openraft,omnipaxos,pbft,pbft-signed,tendermint-mac,tendermint";

const LATENCY: &str = "run --profile servers --scenario low_load";
const KILLED: &str = "run --file benches/comparison/leader_killed.toml";
const SAFETY: &str = "run --scenario fault_tolerance --cycles 1";
const DISKS: &str = "run --scenario disks --network tcp --cycles 3";
const DISKS_OF_SERVER: &str = "run --scenario disks --cycles 10";
/// Servers that flush a command only when they are told to: one that does not flush notices nothing of its disk.
const DISKS_OF_NATS: &str = "run --scenario disks --cycles 10 --set sync_interval_ms=0";
const DISKS_OF_REDIS: &str = "run --scenario disks --cycles 10 --set appendfsync_always_flag=1";
const RAFT_LIBRARIES: &str = "raft-rs,openraft";
/// Measured only where its program is named.
const VALKEY: &str = "redis-valkey";
const DURABLE_LIBRARIES: &str = "raft-rs,openraft,omnipaxos,pbft,tendermint-mac";

/// Costs of this machine, for the part `accuracy`.
pub const COSTS: Part = Part {
    name: "costs",
    program: LIBRARIES,
    arguments: "calibrate --output target/comparison/costs-of-machine.json",
    protocols: RAFT_LIBRARIES,
};

/// In the order in which they are measured.
pub static PARTS: &[Part] = &[
    Part { name: "latency", program: LIBRARIES, arguments: LATENCY, protocols: "all" },
    Part { name: "latency-servers", program: SERVERS, arguments: LATENCY, protocols: "all" },
    Part { name: "killed", program: LIBRARIES, arguments: KILLED, protocols: LED_LIBRARIES },
    Part { name: "killed-servers", program: SERVERS, arguments: KILLED, protocols: LED_SERVERS },
    Part { name: "extra_latency", program: EXTRA, arguments: LATENCY, protocols: "all" },
    Part {
        name: "extra_killed",
        program: EXTRA,
        arguments: KILLED,
        protocols: "tendermint,simplex,hotstuff",
    },
    Part {
        name: "extra_cost",
        program: EXTRA,
        arguments: "run --scenario cost",
        protocols: "tendermint,simplex,plumtree",
    },
    Part { name: "safety", program: LIBRARIES, arguments: SAFETY, protocols: "all" },
    Part { name: "safety-extra", program: EXTRA, arguments: SAFETY, protocols: "simplex,hotstuff,gossipsub" },
    Part { name: "safety-etcd", program: SERVERS, arguments: SAFETY, protocols: "etcd,etcd-registers" },
    Part {
        name: "safety-zookeeper",
        program: SERVERS,
        arguments: SAFETY,
        protocols: "zookeeper,zookeeper-registers",
    },
    Part { name: "safety-nats", program: SERVERS, arguments: SAFETY, protocols: "nats" },
    Part { name: "safety-rabbitmq", program: SERVERS, arguments: SAFETY, protocols: "rabbitmq" },
    Part {
        name: "safety-redis",
        program: SERVERS,
        arguments: SAFETY,
        protocols: "redis,redis-registers,redis-valkey",
    },
    Part { name: "safety-serf", program: SERVERS, arguments: SAFETY, protocols: "serf" },
    Part { name: "disks", program: LIBRARIES, arguments: DISKS, protocols: DURABLE_LIBRARIES },
    Part { name: "disks-etcd", program: SERVERS, arguments: DISKS_OF_SERVER, protocols: "etcd" },
    Part { name: "disks-zookeeper", program: SERVERS, arguments: DISKS_OF_SERVER, protocols: "zookeeper" },
    Part { name: "disks-nats", program: SERVERS, arguments: DISKS_OF_NATS, protocols: "nats" },
    Part { name: "disks-rabbitmq", program: SERVERS, arguments: DISKS_OF_SERVER, protocols: "rabbitmq" },
    Part { name: "disks-redis", program: SERVERS, arguments: DISKS_OF_REDIS, protocols: "redis" },
    Part { name: "disks-valkey", program: SERVERS, arguments: DISKS_OF_REDIS, protocols: VALKEY },
    Part {
        name: "reads",
        program: LIBRARIES,
        arguments: "run --scenario low_load --reads 50",
        protocols: "raft-rs,openraft,omnipaxos,pbft,abd",
    },
    Part {
        name: "members",
        program: LIBRARIES,
        arguments: "run --scenario virtual_members",
        protocols: RAFT_LIBRARIES,
    },
    Part {
        name: "joining",
        program: LIBRARIES,
        arguments: "run --scenario joining --place processes",
        protocols: RAFT_LIBRARIES,
    },
    Part {
        name: "groups",
        program: LIBRARIES,
        arguments: "run --scenario groups",
        protocols: RAFT_LIBRARIES,
    },
    Part {
        name: "growth",
        program: LIBRARIES,
        arguments: "run --scenario virtual_scalability",
        protocols: "all",
    },
    Part {
        name: "faults",
        program: LIBRARIES,
        arguments: "run --scenario virtual_fault_tolerance",
        protocols: "all",
    },
    Part { name: "cost", program: LIBRARIES, arguments: "run --scenario cost", protocols: "all" },
    COSTS,
    Part {
        name: "accuracy",
        program: LIBRARIES,
        arguments: "validate --blocks 3 --block-s 0.5 --costs target/comparison/costs-of-machine.json",
        protocols: RAFT_LIBRARIES,
    },
];

impl Part {
    /// Whether it is this part, or the same of other systems.
    pub fn is_of(&self, name: &str) -> bool {
        self.name.split('-').next() == Some(name)
    }

    /// Whether it needs no program that has to be named.
    pub fn is_required(&self) -> bool {
        self.protocols != VALKEY
    }

    /// Whether it gives the results of a run.
    pub fn is_run(&self) -> bool {
        self.arguments.starts_with("run")
    }

    /// Its receipt, from the folder of the page.
    pub fn receipt(&self) -> Option<String> {
        self.is_run().then(|| format!("{RECEIPTS}/{}.json", self.name))
    }

    /// The command that repeats one row.
    pub fn command_of_a_row(&self) -> String {
        format!("cargo {} {} --protocol ROW", self.program, self.arguments)
    }

    /// Runs it, and keeps what it prints and its receipt. Programs of servers are `NAME=FILE`.
    pub fn measure(&self, data: &Path, programs: &[String]) -> Result<(), String> {
        let is_there =
            |name: &&str| *name != VALKEY || programs.iter().any(|program| program.starts_with(VALKEY));
        let protocols = Vec::from_iter(self.protocols.split(',').filter(is_there)).join(",");
        if protocols.is_empty() {
            eprintln!("{}: left out without --program {VALKEY}=FILE", self.name);
            return Ok(());
        }
        let arguments = format!("{} {} --protocol {protocols}", self.program, self.arguments);
        eprintln!("{}: cargo {arguments}", self.name);
        let (results, receipt) =
            (data.join(format!("{}.json", self.name)), self.receipt().map(|file| data.join(file)));
        let mut command = Command::new("cargo");
        command.args(arguments.split(' ')).args(["--format", "json"]);
        if self.is_run() {
            command.args(["--no-history", "--quiet"]);
        }
        if self.program == SERVERS {
            command.args(programs.iter().flat_map(|program| ["--program", program]));
        }
        let output = command.stderr(Stdio::inherit()).output().map_err(|error| format!("cargo: {error}"))?;
        // Which protocols broke a promise is a result too.
        let is_result =
            [EXIT_OK, EXIT_UNSAFE].map(|code| Some(i32::from(code))).contains(&output.status.code());
        if !is_result || output.stdout.is_empty() {
            return Err(format!("{}: {}: its command says why", self.name, output.status));
        }
        write_atomically(&results, &output.stdout).map_err(|error| error.to_string())?;
        let Some(receipt) = receipt else { return Ok(()) };
        let written = Command::new("cargo")
            .args([self.program, "receipt"])
            .arg(results)
            .arg("--output")
            .arg(receipt)
            .status();
        if written.is_ok_and(|status| status.success()) {
            Ok(())
        } else {
            Err(format!("{}: its receipt was not written", self.name))
        }
    }
}
