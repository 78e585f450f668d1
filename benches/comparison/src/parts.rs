//! The measurements of the comparison, divided into parts of one command each.

use std::path::Path;
use std::process::Stdio;

use consensus_bench::exit::{EXIT_OK, EXIT_TOOL, EXIT_UNSAFE};
use consensus_bench::files::write_atomically;

use crate::cargo::cargo;

/// One run of a program, whose results are one file in the data folder.
pub struct Part {
    /// The name of the part and of its file.
    pub name: &'static str,
    /// The cargo alias that runs the program.
    program: &'static str,
    /// The arguments of the subcommand `run`, except for the protocols and the output.
    arguments: &'static str,
    /// The protocols, separated by commas.
    protocols: &'static str,
}

/// The folder of receipts.
pub const RECEIPTS: &str = "receipts";

const SPIN_VARIABLE: &str = "CONSENSUS_BENCH_SPIN";
const LIBRARIES: &str = "consensus-bench";
const EXTRA: &str = "consensus-bench-extra";
const SERVERS: &str = "consensus-bench-servers";
const WITH_LEADER: &str =
    "raft-rs,raft-rs+messages_wait,openraft,omnipaxos,omnipaxos+messages_wait,pbft,tendermint-mac";
const RAFT: &str = "raft-rs,openraft";
/// A protocol that is measured only if `--program` gives its path.
const VALKEY: &str = "redis-valkey";

const LATENCY: &str = "--file benches/comparison/scenarios.toml --scenario latency";
const LATENCY_OF_BYZANTINE: &str = "--file benches/comparison/scenarios.toml --scenario latency_of_byzantine";
const LATENCY_OF_SERVERS: &str = "--file benches/comparison/scenarios.toml --scenario latency_of_servers";
const GOSSIP: &str = "--file benches/comparison/scenarios.toml --scenario gossip";
const OUTAGES: &str = "--file benches/comparison/scenarios.toml --scenario outages";
const OUTAGES_OF_SERVERS: &str = "--file benches/comparison/scenarios.toml --scenario outages_of_servers";

/// Replica programs in Go and C. In virtual time they do the same work as libraries; their CPU time includes a pipe.
const PROGRAMS: &str = "benches/manifests/etcd-raft/protocol.toml,benches/manifests/libraft/protocol.toml";
/// A placeholder for the scenarios of `curves.toml`, with the calibrated costs of the part's only protocol.
const CURVES: &str = "";

const fn part(
    name: &'static str,
    program: &'static str,
    arguments: &'static str,
    protocols: &'static str,
) -> Part {
    Part { name, program, arguments, protocols }
}

/// All parts, in the order of measurement. No system is in two parts that share a table.
pub static PARTS: &[Part] = &[
    part("curves-raft-rs", LIBRARIES, CURVES, "raft-rs"),
    part("curves-openraft", LIBRARIES, CURVES, "openraft"),
    part("curves-omnipaxos", LIBRARIES, CURVES, "omnipaxos"),
    part("curves-pbft", LIBRARIES, CURVES, "pbft"),
    part("curves-abd", LIBRARIES, CURVES, "abd"),
    part("latency", LIBRARIES, LATENCY, "raft-rs,openraft,omnipaxos,abd,dynamo,no-op"),
    part("latency-byzantine", LIBRARIES, LATENCY_OF_BYZANTINE, "pbft,pbft-signed,tendermint-mac,tendermint"),
    part("latency-extra", EXTRA, LATENCY_OF_BYZANTINE, "simplex,hotstuff"),
    part("latency-servers", SERVERS, LATENCY_OF_SERVERS, "etcd,zookeeper,rabbitmq,nats,redis,redis-valkey"),
    part("latency-gossip", LIBRARIES, GOSSIP, "plumtree,swim"),
    part("latency-gossipsub", EXTRA, GOSSIP, "gossipsub"),
    part("latency-serf", SERVERS, GOSSIP, "serf"),
    part("outages", LIBRARIES, OUTAGES, WITH_LEADER),
    part("outages-programs", LIBRARIES, OUTAGES, PROGRAMS),
    part("servers-etcd", SERVERS, OUTAGES_OF_SERVERS, "etcd"),
    part("servers-zookeeper", SERVERS, OUTAGES_OF_SERVERS, "zookeeper"),
    part("servers-rabbitmq", SERVERS, OUTAGES_OF_SERVERS, "rabbitmq"),
    part("servers-redis", SERVERS, OUTAGES_OF_SERVERS, "redis,redis-valkey"),
    part("growth", LIBRARIES, "--scenario virtual_scalability", "raft-rs,pbft,dynamo,plumtree"),
    part("cost", LIBRARIES, "--scenario cost", "all"),
    part("members", LIBRARIES, "--scenario virtual_members", "raft-rs,openraft,openraft+prompt_step_down"),
    part("groups", LIBRARIES, "--scenario groups", RAFT),
];

impl Part {
    /// Returns whether this part's name, up to the first hyphen, is `name`.
    pub fn is_of(&self, name: &str) -> bool {
        self.name.split('-').next() == Some(name)
    }

    /// Returns the path of the part's receipt, relative to the page's folder.
    pub fn receipt(&self) -> String {
        format!("{RECEIPTS}/{}.json", self.name)
    }

    /// Returns the commands that repeat the part or one of its rows.
    pub fn commands(&self) -> String {
        let reproduce =
            format!("cargo {} reproduce docs/evidence/comparison/{}", self.program, self.receipt());
        let run = |protocols| {
            format!(
                "{SPIN_VARIABLE}=0 cargo {} run {} --protocol {protocols} --double",
                self.program, self.arguments
            )
        };
        match (self.arguments, self.protocols) {
            (CURVES, _) => reproduce,
            // A receipt starts no program unless its manifest is named.
            (_, PROGRAMS) => format!("{reproduce} --protocol {PROGRAMS}\n{}", run(PROGRAMS)),
            _ => run("ROW"),
        }
    }

    /// Runs the part, and saves its results and its receipt. `programs` gives the servers' executables as `NAME=FILE`.
    pub fn measure(&self, data: &Path, programs: &[String]) -> Result<(), String> {
        let is_there =
            |name: &&str| *name != VALKEY || programs.iter().any(|program| program.starts_with(VALKEY));
        let protocols = Vec::from_iter(self.protocols.split(',').filter(is_there)).join(",");
        let scenarios = match self.arguments {
            CURVES => format!("--file {}", crate::calibrated::scenarios_for(self.protocols, data)?.display()),
            given => given.into(),
        };
        let arguments = format!("{} run {scenarios} --protocol {protocols} --double", self.program);
        eprintln!("{}: cargo {arguments}", self.name);
        let (results, receipt) = (data.join(format!("{}.json", self.name)), data.join(self.receipt()));
        let mut command = cargo();
        command.args(arguments.split(' ')).args(["--format", "json", "--no-history", "--quiet"]);
        // The threads of servers sleep between requests, so those of libraries must not spin either.
        command.env(SPIN_VARIABLE, "0");
        if self.program == SERVERS {
            command.args(programs.iter().flat_map(|program| ["--program", program]));
        }
        let output = command.stderr(Stdio::inherit()).output().map_err(|error| format!("cargo: {error}"))?;
        // A violated guarantee is a result too, and a failed row does not invalidate the others.
        let is_result =
            [EXIT_OK, EXIT_TOOL, EXIT_UNSAFE].map(|code| Some(code.into())).contains(&output.status.code());
        if !is_result || output.stdout.is_empty() {
            return Err(format!("{}: the run failed ({}); see its error above", self.name, output.status));
        }
        write_atomically(&results, &output.stdout).map_err(|error| error.to_string())?;
        let written =
            cargo().args([self.program, "receipt"]).arg(results).arg("--output").arg(receipt).status();
        if written.is_ok_and(|status| status.success()) {
            Ok(())
        } else {
            Err(format!("{}: its receipt was not written", self.name))
        }
    }
}
