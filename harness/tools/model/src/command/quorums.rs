//! `consensus-bench quorums`: recommends read and write quorums.

use crate::fitted::by_simulation::spec_at;
use crate::fitted::quorum_latency::Sites;
use crate::quorum_choice::{
    Choice, MeasuredLatency, QuorumError, QuorumRanking, Wishes, at_replicas, rank, text, verify,
};
use clap::Args;
use consensus_bench_data::topology;
use consensus_bench_process::exit::EXIT_OK;
use consensus_bench_process::output::say;
use consensus_bench_run::suite::{Registration, Suite};
use protocol_core::{Settings, SimulationSpec, check_size};
use serde_json::json;

use consensus_bench_command::failure::Failure;
use consensus_bench_command::{Format, values};

/// The default cluster size for a topology with one region.
const DEFAULT_REPLICAS: usize = 3;

/// The arguments of `quorums`.
#[derive(Args)]
pub struct QuorumsCommand {
    /// Protocol whose quorums can be set: omnipaxos, abd or dynamo
    pub protocol: String,
    /// Built-in topology, or a topology file
    #[arg(long)]
    topology: String,
    /// Percentage of requests that are reads
    #[arg(long, value_name = "PERCENT", default_value_t = 50.0, value_parser = values::percent_up_to(100.0))]
    reads: f64,
    /// Size of the cluster; by default a replica per region
    #[arg(long)]
    replicas: Option<usize>,
    /// Failures that reads, writes and elections must survive
    #[arg(long, default_value_t = 1)]
    tolerate: usize,
    /// The leader, for protocols with one; by default the average over all replicas
    #[arg(long)]
    leader: Option<usize>,
    /// Seed of jitter and of the simulation
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Simulates the best and the default quorums, and shows their simulated latencies
    #[arg(long)]
    verify: bool,
    /// Output format
    #[arg(long, value_enum, default_value_t = Format::Text)]
    format: Format,
}

/// The inputs of `--verify`.
struct Verifier<'a> {
    registration: &'a Registration,
    base: &'a Settings,
    spec: &'a SimulationSpec,
    wishes: Wishes,
}

impl Verifier<'_> {
    /// Simulates the best and the default quorums. Pairs each result with the prediction for the replica that was the
    /// leader in that simulation.
    fn measure(&self, ranked: &QuorumRanking) -> Result<Vec<(Choice, MeasuredLatency)>, QuorumError> {
        let protocol = &*self.registration.protocol;
        let best = ranked.choices.first();
        let usual = ranked.default_choice().filter(|usual| Some(*usual) != best);
        let mut measured = Vec::new();
        for choice in best.into_iter().chain(usual) {
            let found = verify(protocol, self.base, choice, self.spec, self.wishes.read_share)?;
            let leads = Wishes { leader: found.leader, ..self.wishes };
            let again = rank(&protocol.descriptor(), self.base, &Sites::of(self.spec), &leads)?;
            let same = |other: &&Choice| (other.read, other.write) == (choice.read, choice.write);
            measured.push((again.choices.iter().find(same).unwrap_or(choice).clone(), found));
        }
        Ok(measured)
    }
}

impl QuorumsCommand {
    /// Runs the command and returns its exit code.
    pub fn run(&self, suite: &Suite) -> Result<u8, Failure> {
        let registration = suite.get(&self.protocol)?;
        let descriptor = registration.protocol.descriptor();
        let read_share = self.reads / 100.0;
        let topology = topology::resolve(&self.topology)?;
        let regions = topology.placement.as_ref().map_or(topology.regions.len(), Vec::len);
        let usual = if regions > 1 { regions } else { DEFAULT_REPLICAS };
        let replicas = self.replicas.unwrap_or_else(|| descriptor.size_for(usual));
        check_size(&descriptor, replicas)?;
        let base = Settings::checked(registration.settings.clone(), &descriptor)?;
        let spec = spec_at(&self.topology, replicas, self.seed)?;
        let wishes =
            Wishes { replicas, read_share, tolerate: self.tolerate, leader: self.leader, seed: self.seed };
        let sites = Sites::of(&spec);
        let ranked = rank(&descriptor, &base, &sites, &wishes)?;
        let Some(best) = ranked.choices.first() else { return Ok(EXIT_OK) };
        let region = |replica: usize| topology.region_of(replica).to_string();
        let at = at_replicas(&descriptor, &base, best, &sites, region, self.seed)?;
        let verifier = Verifier { registration, base: &base, spec: &spec, wishes };
        let measured = if self.verify { verifier.measure(&ranked)? } else { Vec::new() };
        match self.format {
            Format::Text => {
                say!(
                    "{} on {replicas} replicas of {}, {:.0} % reads, from link delays alone",
                    self.protocol,
                    topology.name,
                    self.reads
                );
                say!("{}", text(&ranked, &at, &measured));
            }
            Format::Json => {
                let verified: Vec<_> = measured
                    .iter()
                    .map(|(predicted, found)| json!({ "predicted": predicted, "simulated": found }))
                    .collect();
                let all = json!({
                    "protocol": self.protocol, "topology": topology.name, "replicas": replicas,
                    "read_share": read_share, "ranked": ranked, "best_at_each_replica": at,
                    "verified": verified,
                });
                say!("{}", serde_json::to_string_pretty(&all)?);
            }
        }
        Ok(EXIT_OK)
    }
}
