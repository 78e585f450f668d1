//! The plan of one site, and the parts from which plans are made.

use std::collections::BTreeMap;

use consensus_bench_data::metric::Key;
use consensus_bench_load::reference::{KEPT, WORK};

use crate::accuracy::experiment::Experiment;
use crate::accuracy::parameters::Parameters;
use crate::accuracy::property::{Planted, Property};
use crate::accuracy::site::{Site, System};

/// The round trip between a client and the leader on the topology `lan`.
const LAN_ROUND_TRIP_NS: f64 = 500_000.0;

/// The replicas of a cluster whose costs are counted, and the copies of a command that each follower gets.
pub(super) const REPLICAS: f64 = 3.0;
pub(super) const COPIES: f64 = 2.0;
/// The messages of a command in that cluster.
pub(super) const MESSAGES_PER_COMMAND: f64 = COPIES * (REPLICAS - 1.0);
/// The size of its commands, beside which all headers are negligible.
pub(super) const PAYLOAD_BYTES: f64 = 8_192.0;
/// The allocations of a command, beside which those of the driver are negligible.
pub(super) const ALLOCATIONS_PER_COMMAND: f64 = 2_000.0;

// Reasons that several plans share.
pub(super) const FLUSHES_NEED_STRACE: &str = "a server's flushes are counted only by strace";
pub(super) const HEAP_OF_OTHERS: &str = "only the heap of this process is counted";
pub(super) const NO_SIGNATURES: &str = "a replica program has no way to report signatures";
pub(super) const ONLY_GOSSIP: &str = "only gossip has it, and the planted systems have a leader";

/// The experiments of a site, and the reasons for metrics without one.
pub(in crate::accuracy) struct Plan {
    pub(super) site: Site,
    pub(super) parameters: Parameters,
    pub(in crate::accuracy) experiments: Vec<Experiment>,
    /// The reasons, by the name of the quantity.
    pub(in crate::accuracy) reasons: BTreeMap<&'static str, &'static str>,
}

impl Plan {
    pub(super) fn new(site: Site, parameters: &Parameters) -> Plan {
        Plan { site, parameters: parameters.clone(), experiments: Vec::new(), reasons: BTreeMap::new() }
    }

    pub(super) fn add(&mut self, experiment: Experiment) {
        self.experiments.push(experiment);
    }

    /// Adds an experiment for each of these properties.
    pub(super) fn add_each(&mut self, properties: &[Property], experiment: impl Fn(Planted) -> Experiment) {
        let experiments: Vec<_> =
            properties.iter().map(|property| experiment(self.planted(*property))).collect();
        self.experiments.extend(experiments);
    }

    /// States why these metrics have no planted answer.
    pub(super) fn excuse(&mut self, reason: &'static str, keys: &[&Key]) {
        self.reasons.extend(keys.iter().map(|key| (key.quantity().name, reason)));
    }

    pub(super) fn planted(&self, property: Property) -> Planted<'_> {
        Planted { property, parameters: &self.parameters, site: self.site, hop_ns: self.hop_ns() }
    }

    pub(super) fn is(&self, system: System) -> bool {
        self.site.system == system
    }

    /// Returns the round trip between a client and the system. In real time it is part of the floor.
    pub(super) fn hop_ns(&self) -> f64 {
        if self.site.is_real() { 0.0 } else { LAN_ROUND_TRIP_NS }
    }

    /// Returns the work per command below saturation, where every request also wakes threads.
    pub(super) fn unsaturated_work_us(&self) -> f64 {
        self.parameters.get(WORK).max(if self.is(System::Server) { 10_000.0 } else { 2_500.0 })
    }

    /// Returns the memory that is kept per command, raised until the memory of so many commands is at least `bytes`.
    pub(super) fn kept_bytes(&self, commands: f64, bytes: f64) -> f64 {
        self.parameters.get(KEPT).max(bytes / commands).ceil()
    }
}
