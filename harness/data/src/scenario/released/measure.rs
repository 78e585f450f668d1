//! What a released scenario measures. Inside the harness, [`Work`](crate::plan::Work) says that and more.

use std::path::Path;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::scenario::measure::no_more_keys;
use crate::scenario::{ExactPlan, FaultPlan, KneeSearch, PhaseKind, Scenario, Sweep, VirtualFaultPlan};

/// What is measured. Every kind runs the scenario's phases first, if there are any, and its tables
/// show what it is about.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Measure {
    /// Throughput, latency and cost of the phases.
    #[default]
    #[serde(deserialize_with = "no_more_keys")]
    Load,
    /// Then the highest rate that holds the target, by bisection.
    Throughput(KneeSearch),
    /// Latency in detail, and where it goes inside the cluster.
    #[serde(deserialize_with = "no_more_keys")]
    Latency,
    /// What the load costs in CPU, memory, network and storage, and what limits it.
    #[serde(deserialize_with = "no_more_keys")]
    Resources,
    /// Closed loops over sizes of the cluster and numbers of clients.
    Scalability(Sweep),
    /// Faults under load, one after the other. Files also call it `disks`, when it lists no fault.
    #[serde(alias = "disks")]
    FaultTolerance(FaultPlan),
    /// Counts and latencies in virtual time: the same on every machine.
    Exact(ExactPlan),
    /// Faults under a constant load in virtual time: the same on every machine. Files also call it `virtual_disks`.
    #[serde(alias = "virtual_disks")]
    VirtualFaultTolerance(VirtualFaultPlan),
}

impl Measure {
    /// The name in files.
    pub fn name(&self) -> &'static str {
        match self {
            Measure::Load => "load",
            Measure::Throughput(_) => "throughput",
            Measure::Latency => "latency",
            Measure::Resources => "resources",
            Measure::Scalability(_) => "scalability",
            Measure::FaultTolerance(_) => "fault_tolerance",
            Measure::Exact(_) => "exact",
            Measure::VirtualFaultTolerance(_) => "virtual_fault_tolerance",
        }
    }

    /// What a benchmark's id ends in.
    pub fn id(&self) -> &'static str {
        if matches!(self, Measure::Load) { "open_loop" } else { self.name() }
    }

    /// Whether it is the scenario's phases that give the numbers.
    pub fn needs_phases(&self) -> bool {
        !matches!(self, Measure::Scalability(_) | Measure::FaultTolerance(_)) && !self.is_virtual()
    }

    /// The topologies that it runs over, as the scenario calls them.
    pub fn topologies(&self) -> Vec<&str> {
        match self {
            Measure::Exact(plan) => plan.topologies.iter().map(String::as_str).collect(),
            Measure::VirtualFaultTolerance(plan) => vec![&plan.topology],
            _ => Vec::new(),
        }
    }

    /// The same, to be changed.
    pub fn topologies_mut(&mut self) -> Vec<&mut String> {
        match self {
            Measure::Exact(plan) => plan.topologies.iter_mut().collect(),
            Measure::VirtualFaultTolerance(plan) => vec![&mut plan.topology],
            _ => Vec::new(),
        }
    }

    /// Whether it runs in virtual time, over links of a topology.
    pub fn is_virtual(&self) -> bool {
        matches!(self, Measure::Exact(_) | Measure::VirtualFaultTolerance(_))
    }
}

impl Scenario {
    /// Whether several protocols can run it in turns.
    pub fn can_take_turns(&self) -> bool {
        matches!(self.measure, Measure::Load | Measure::Latency)
            && !self.phases.iter().any(|phase| matches!(phase.kind, PhaseKind::Stress | PhaseKind::Recovery))
            && self.hooks.is_empty()
            // Clusters that are there at the same time can't listen on the same ports.
            && self.network.base_port.is_none()
    }

    /// How messages move: in virtual time over neither channels nor sockets.
    pub fn network_name(&self) -> &'static str {
        if self.measure.is_virtual() { "virtual" } else { self.network.kind.name() }
    }

    /// The scenario as far as it changes what is measured: what it says about itself does not, nor does the folder of
    /// a topology's file.
    pub fn as_measured(&self) -> Scenario {
        let mut scenario = Scenario { about: String::new(), ..self.clone() };
        let name_only = |reference: &mut String| {
            if let Some(name) = Path::new(reference.as_str()).file_name() {
                *reference = name.to_string_lossy().into_owned();
            }
        };
        scenario.measure.topologies_mut().into_iter().for_each(name_only);
        scenario
    }
}
