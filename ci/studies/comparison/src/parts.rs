//! The measurements of the comparison, divided into parts of one command each.

use std::path::Path;
use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use consensus_bench_data::files::write_atomically;
use consensus_bench_process::exit::{EXIT_OK, EXIT_TOOL, EXIT_UNSAFE};

use crate::calibrated::scenarios_for;
use crate::cargo::cargo;
use Scenarios::{Calibrated, LowRate, OnDisk, Preset, Virtual};

/// One run of a program, whose results are one file in the data folder.
pub struct Part {
    /// The name of the part and of its file.
    pub name: &'static str,
    /// The cargo alias that runs the program.
    program: &'static str,
    scenarios: Scenarios,
    /// The protocols, separated by commas.
    protocols: &'static str,
}

/// The scenarios of a part, with their names separated by commas.
#[derive(Clone, Copy)]
enum Scenarios {
    /// Scenarios of `on-disk.toml`.
    OnDisk(&'static str),
    /// Scenarios of `scenarios.toml` that run in real time.
    LowRate(&'static str),
    /// Scenarios of `scenarios.toml` that run in virtual time.
    Virtual(&'static str),
    /// Scenarios of the default preset.
    Preset(&'static str),
    /// All scenarios of `simulated.toml`, with the calibrated costs of the part's only protocol.
    Calibrated,
}

/// The folder of receipts.
pub const RECEIPTS: &str = "receipts";

const SPIN_VARIABLE: &str = "CONSENSUS_BENCH_SPIN";
const LIBRARIES: &str = "consensus-bench";
const EXTRA: &str = "consensus-bench-extra";
const SERVERS: &str = "consensus-bench-servers";
const WITH_LOG: &str = "raft-rs,openraft,omnipaxos,pbft,tendermint-mac";
const WITH_LEADER: &str = "raft-rs,raft-rs+no_check_quorum,raft-rs+messages_wait,openraft,openraft+check_quorum,\
                           omnipaxos,omnipaxos+no_messages_wait,pbft,tendermint-mac";
/// Replica programs in Go and C. In virtual time they do the same work as libraries; their CPU time includes a pipe.
const PROGRAMS: &str = "benches/manifests/etcd-raft/protocol.toml,benches/manifests/libraft/protocol.toml";
/// A protocol that is measured only if `--program` gives its path.
const VALKEY: &str = "redis-valkey";

const OF_LIBRARIES: Scenarios = OnDisk("work_of_libraries,response,outages_of_2_s");
const OF_SERVERS: Scenarios = OnDisk("work_of_servers,response,outages_of_6_s");
const OF_JAVA: Scenarios = OnDisk("work_of_servers,response_of_java,outages_of_6_s");
const WITH_LONG_FAULTS: Scenarios = OnDisk("work_of_servers,response,outages_of_12_s");
const WITH_RESTS: Scenarios = OnDisk("work_of_servers,response,outages_after_a_rest");

/// The servers' executables from `ci/install newest`.
const NEWEST_SERVERS: [(&str, &str); 5] = [
    ("etcd", "target/servers/usr/bin/etcd"),
    ("zookeeper", "target/servers/usr/share/java/zookeeper.jar"),
    ("rabbitmq", "target/servers/usr/lib/rabbitmq/bin/rabbitmq-server"),
    ("nats", "target/servers/usr/sbin/nats-server"),
    ("redis", "target/servers/bin/redis-server"),
];

const fn part(
    name: &'static str,
    program: &'static str,
    scenarios: Scenarios,
    protocols: &'static str,
) -> Part {
    Part { name, program, scenarios, protocols }
}

/// All parts, in the order of measurement. No cell of a table is measured by two parts.
pub static PARTS: &[Part] = &[
    part("disk-libraries", LIBRARIES, OF_LIBRARIES, WITH_LOG),
    part("disk-etcd", SERVERS, OF_SERVERS, "etcd"),
    part("disk-zookeeper", SERVERS, OF_JAVA, "zookeeper"),
    part("disk-rabbitmq", SERVERS, WITH_RESTS, "rabbitmq"),
    part("disk-nats", SERVERS, WITH_LONG_FAULTS, "nats"),
    part("disk-redis", SERVERS, OF_SERVERS, "redis,redis-valkey"),
    part("latency", LIBRARIES, LowRate("latency"), "raft-rs,openraft,omnipaxos,abd,dynamo,no-op"),
    part(
        "latency-byzantine",
        LIBRARIES,
        LowRate("latency_of_byzantine"),
        "pbft,pbft-signed,tendermint-mac,tendermint",
    ),
    part("latency-extra", EXTRA, LowRate("latency_of_byzantine"), "simplex,hotstuff"),
    part("latency-gossip", LIBRARIES, LowRate("gossip"), "plumtree,swim"),
    part("latency-gossipsub", EXTRA, LowRate("gossip"), "gossipsub"),
    part("latency-serf", SERVERS, LowRate("gossip"), "serf"),
    part("simulated-raft-rs", LIBRARIES, Calibrated, "raft-rs"),
    part("simulated-openraft", LIBRARIES, Calibrated, "openraft"),
    part("simulated-omnipaxos", LIBRARIES, Calibrated, "omnipaxos"),
    part("outages", LIBRARIES, Virtual("outages"), WITH_LEADER),
    part("outages-programs", LIBRARIES, Virtual("outages"), PROGRAMS),
    part("growth", LIBRARIES, Preset("virtual_scalability"), "raft-rs,pbft,dynamo,plumtree"),
    part("cost", LIBRARIES, Preset("cost"), "all,raft-rs+no_skip_bcast_commit"),
    part("members", LIBRARIES, Preset("virtual_members"), "raft-rs,openraft,openraft+prompt_step_down"),
    part("groups", LIBRARIES, Preset("groups"), "raft-rs,openraft"),
];

impl Part {
    /// Returns whether this part's name, up to the first hyphen, is `name`.
    pub fn is_of(&self, name: &str) -> bool {
        self.name.split('-').next() == Some(name)
    }

    /// Returns whether the part measures servers instead of libraries.
    pub fn has_servers(&self) -> bool {
        self.program == SERVERS
    }

    /// Returns whether the rows run again with their knobs doubled. In real time that would take five times as long, and
    /// noise would withhold numbers that depend on no knob.
    pub fn is_doubled(&self) -> bool {
        !matches!(self.scenarios, OnDisk(_) | LowRate(_))
    }

    /// Returns the path of the part's receipt, relative to the page's folder.
    pub fn receipt(&self) -> String {
        format!("{RECEIPTS}/{}.json", self.name)
    }

    /// Returns the command that runs the part's receipt again.
    pub fn command(&self) -> String {
        let flags = match self.newest_server() {
            Some((name, file)) => format!(" --program {name}={file}"),
            // A receipt starts no program unless its manifest is named.
            None if self.protocols == PROGRAMS => format!(" --protocol {PROGRAMS}"),
            None => String::new(),
        };
        let program = self.program;
        let receipt = self.receipt();
        let variable = if self.is_doubled() { String::new() } else { format!("{SPIN_VARIABLE}=0 ") };
        format!("{variable}cargo {program} reproduce docs/evidence/comparison/{receipt}{flags}")
    }

    fn newest_server(&self) -> Option<(&'static str, &'static str)> {
        NEWEST_SERVERS.into_iter().find(|(name, _)| self.protocols.split(',').any(|own| own == *name))
    }

    /// Returns the flags that select the scenarios. For calibrated scenarios it calibrates the protocol first.
    fn scenario_flags(&self, data: &Path) -> Result<String> {
        Ok(match self.scenarios {
            OnDisk(names) => format!("--file ci/studies/comparison/on-disk.toml --scenario {names}"),
            LowRate(names) | Virtual(names) => {
                format!("--file ci/studies/comparison/scenarios.toml --scenario {names}")
            }
            Preset(names) => format!("--scenario {names}"),
            Calibrated => format!("--file {}", scenarios_for(self.protocols, data)?.display()),
        })
    }

    /// Runs the part, and saves its results and its receipt. `programs` gives the servers' executables as `NAME=FILE`.
    pub fn measure(&self, data: &Path, programs: &[String]) -> Result<()> {
        let is_given = |name: &str| programs.iter().any(|program| program.split('=').next() == Some(name));
        let protocols = self.protocols.split(',').filter(|name| *name != VALKEY || is_given(VALKEY));
        let protocols = protocols.collect::<Vec<_>>().join(",");
        let scenarios = self.scenario_flags(data)?;
        let double = if self.is_doubled() { " --double" } else { "" };
        let arguments = format!("{} run {scenarios} --protocol {protocols}{double}", self.program);
        eprintln!("{}: cargo {arguments}", self.name);
        let results = data.join(format!("{}.json", self.name));
        let receipt = data.join(self.receipt());
        let mut command = cargo();
        command.args(arguments.split(' ')).args(["--format", "json", "--no-history", "--quiet"]);
        // The threads of servers sleep between requests, so those of libraries must not spin either.
        command.env(SPIN_VARIABLE, "0");
        if self.has_servers() {
            let newest =
                self.newest_server().filter(|(name, file)| !is_given(name) && Path::new(file).exists());
            let newest = newest.map(|(name, file)| format!("{name}={file}"));
            command.args(programs.iter().chain(&newest).flat_map(|program| ["--program", program]));
        }
        let output = command.stderr(Stdio::inherit()).output().context("cargo")?;
        // A violated guarantee is a result too, and a failed row does not invalidate the others.
        let is_result =
            [EXIT_OK, EXIT_TOOL, EXIT_UNSAFE].map(|code| Some(code.into())).contains(&output.status.code());
        ensure!(
            is_result && !output.stdout.is_empty(),
            "{}: the run failed ({}); see its error above",
            self.name,
            output.status
        );
        write_atomically(&results, &output.stdout)?;
        let written =
            cargo().args([self.program, "receipt"]).arg(results).arg("--output").arg(receipt).status()?;
        ensure!(written.success(), "{}: its receipt was not written", self.name);
        Ok(())
    }
}
