//! Wraps a protocol so that its simulated clusters run on the machines of a deployment. Scenarios, the tuner and trials
//! of advice then all simulate a job's protocol on the same machines.
//!
//! A replica's steps run on one core. With n cores, the costs of bytes, signatures and MACs are divided by n,
//! which is the best that further threads could achieve. Clients have no network card and no CPU, which
//! favours protocols whose clients send to every replica. Neither the bandwidth of disks, the headers of TCP
//! nor the kernel's CPU time is modelled. A card may stay partly idle although bandwidth is the limit, as
//! when proposers take turns.

use std::any::Any;
use std::sync::Arc;
use std::time::Duration;

use consensus_bench_data::scenario::{Deployment, Scenario, Scenarios, usual_profile};
use consensus_bench_data::topology::{self, Topology};
use consensus_bench_load::command_maker::CommandMaker;
use protocol_core::simulation::Machines;
use protocol_core::{Costs, LaunchError, Protocol, Simulation, SimulationSpec};

/// Returns the protocol to use in virtual time, placed on the machines of the scenario's deployment if it has one.
pub(crate) fn deployed(protocol: Arc<dyn Protocol>, scenario: &Scenario) -> Arc<dyn Protocol> {
    let Some(deployment) = scenario.deployment.clone() else { return protocol };
    let topology = scenario.work.topologies().first().and_then(|name| topology::resolve(name).ok());
    Arc::new(DeployedProtocol { protocol, deployment, topology, payload_bytes: scenario.payload_bytes })
}

/// Returns a hint to append to the reason for a failure. Timeouts are not lengthened for faults or for a topology's
/// links, so a backlog may outlast them.
/// A built-in scenario gets no hint, because users can't change it.
pub(crate) fn hint_after_failure(scenario @ Scenario { deployment, work, .. }: &Scenario) -> &'static str {
    let is_built_in = |preset: &str| {
        Scenarios::of_profile(preset).is_ok_and(|scenarios| {
            scenarios.all.iter().any(|one| one.name == scenario.name && one.about == scenario.about)
        })
    };
    let has_limited_links =
        |name: &str| topology::resolve(name).is_ok_and(|topology| topology.bandwidth_bytes_per_s.is_some());
    if is_built_in(usual_profile()) {
        ""
    } else if deployment.as_ref().and_then(Deployment::card).and(work.event_load()).is_some() {
        "; catching up may have filled a network card for longer than the time-outs: try a lower rate or a longer \
         `[scenario.timing]`"
    } else if work.topologies().iter().any(|name| has_limited_links(name)) {
        "; the load may have filled a link for longer than the time-outs: try less load or a longer `[scenario.timing]`"
    } else {
        ""
    }
}

struct DeployedProtocol {
    protocol: Arc<dyn Protocol>,
    deployment: Deployment,
    /// The first topology. A scenario that names client regions has only one.
    topology: Option<Topology>,
    /// The size of a value that is written or read.
    payload_bytes: usize,
}

impl DeployedProtocol {
    fn client_delays(&self, spec: &SimulationSpec) -> Result<Vec<Vec<Duration>>, LaunchError> {
        let from = |region: &String| {
            let delays =
                self.topology.as_ref().and_then(|known| topology::delays_from(known, region, spec.replicas));
            delays.ok_or_else(|| {
                LaunchError::Settings(format!("the topology has no region `{region}` for clients"))
            })
        };
        match &self.deployment.client_regions[..] {
            [] => Ok(vec![spec.client_delays.clone()]),
            regions => regions.iter().map(from).collect(),
        }
    }
}

/// Scales the costs to a machine with `cores` cores. A replica's steps run on one core. Only the costs of bytes and
/// cryptography are divided among the cores, at best evenly.
fn scale_to_cores(costs: Costs, cores: usize) -> Costs {
    let [byte_ns, sign_ns, verify_ns, mac_ns] =
        [costs.byte_ns, costs.sign_ns, costs.verify_ns, costs.mac_ns].map(|ns| ns / cores as f64);
    Costs { byte_ns, sign_ns, verify_ns, mac_ns, ..costs }
}

impl Protocol for DeployedProtocol {
    protocol_core::forward_description!(protocol);

    fn simulate(&self, spec: &SimulationSpec) -> Result<Box<dyn Simulation>, LaunchError> {
        let maker = CommandMaker::of(&self.descriptor(), &spec.settings, self.payload_bytes);
        let machines = Machines::new(self.deployment.card(), &self.client_delays(spec)?)
            .with_values(move |id| maker.value_bytes(id));
        let costs = scale_to_cores(spec.costs, self.deployment.cores);
        let mut simulation = self.protocol.simulate(&SimulationSpec { costs, ..spec.clone() })?;
        if !simulation.deploy(machines) {
            let why = "its simulation has no model of machines: remove `[scenario.deployment]`";
            return Err(LaunchError::NotSimulated { protocol: self.descriptor().name, why });
        }
        Ok(simulation)
    }

    fn is_program(&self) -> bool {
        self.protocol.is_program()
    }

    fn as_any(&self) -> Option<&dyn Any> {
        self.protocol.as_any()
    }
}
