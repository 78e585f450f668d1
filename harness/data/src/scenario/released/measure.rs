//! The kinds of measurement of a released scenario. Inside the harness, [`Work`](crate::plan::Work) extends them.

use std::path::Path;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::scenario::measure::no_more_keys;
use crate::scenario::{ExactPlan, FaultPlan, KneeSearch, PhaseKind, Scenario, Sweep, VirtualFaultPlan};

/// The kind of measurement, which also selects the tables that are shown. Every kind first runs the scenario's phases,
/// if there are any.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Measure {
    /// Throughput, latency and cost of the phases.
    #[default]
    #[serde(deserialize_with = "no_more_keys")]
    Load,
    /// The phases, followed by a bisection search for the highest rate that meets the latency target.
    Throughput(KneeSearch),
    /// Detailed latency, with a breakdown of the time spent inside the cluster.
    #[serde(deserialize_with = "no_more_keys")]
    Latency,
    /// The load's use of CPU, memory, network and storage, and its bottlenecks.
    #[serde(deserialize_with = "no_more_keys")]
    Resources,
    /// Closed loops over sizes of the cluster and numbers of clients.
    Scalability(Sweep),
    /// Faults under load, one after the other. A file may also use the name `disks` if it lists no faults.
    #[serde(alias = "disks")]
    FaultTolerance(FaultPlan),
    /// Counts and latencies in virtual time: the same on every machine.
    Exact(ExactPlan),
    /// Faults under a constant load in virtual time: the same on every machine. Files also call it `virtual_disks`.
    #[serde(alias = "virtual_disks")]
    VirtualFaultTolerance(VirtualFaultPlan),
}

impl Measure {
    /// Returns the name used in files.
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

    /// Returns the last part of a benchmark's id.
    pub fn id(&self) -> &'static str {
        if matches!(self, Measure::Load) { "open_loop" } else { self.name() }
    }

    /// Returns whether the measurements come from the scenario's phases.
    pub fn needs_phases(&self) -> bool {
        !matches!(self, Measure::Scalability(_) | Measure::FaultTolerance(_)) && !self.is_virtual()
    }

    /// Returns the topologies that the measurement uses, as the scenario refers to them.
    pub fn topologies(&self) -> Vec<&str> {
        match self {
            Measure::Exact(plan) => plan.topologies.iter().map(String::as_str).collect(),
            Measure::VirtualFaultTolerance(plan) => vec![&plan.topology],
            _ => Vec::new(),
        }
    }

    /// Returns mutable references to the topologies that the measurement uses.
    pub fn topologies_mut(&mut self) -> Vec<&mut String> {
        match self {
            Measure::Exact(plan) => plan.topologies.iter_mut().collect(),
            Measure::VirtualFaultTolerance(plan) => vec![&mut plan.topology],
            _ => Vec::new(),
        }
    }

    /// Returns whether the measurement runs in virtual time, over the links of a topology.
    pub fn is_virtual(&self) -> bool {
        matches!(self, Measure::Exact(_) | Measure::VirtualFaultTolerance(_))
    }
}

impl Scenario {
    /// Returns whether several protocols can be interleaved in this scenario.
    pub fn can_take_turns(&self) -> bool {
        matches!(self.measure, Measure::Load | Measure::Latency)
            && !self.phases.iter().any(|phase| matches!(phase.kind, PhaseKind::Stress | PhaseKind::Recovery))
            && self.hooks.is_empty()
            // Clusters that run at the same time can't listen on the same ports.
            && self.network.base_port.is_none()
    }

    /// Returns the name of the transport, which is `virtual` in virtual time.
    pub fn network_name(&self) -> &'static str {
        if self.measure.is_virtual() { "virtual" } else { self.network.kind.name() }
    }

    /// Returns the scenario without the details that do not affect the measurement: its description, and the folders of
    /// topology files.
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
