//! The definition of a benchmark. Files and flags are resolved into a scenario once, and the code that measures reads nothing
//! else.

use std::net::IpAddr;
use std::time::Duration;

use protocol_core::{LinkSpec, NetworkKind, NetworkSpec, Timing};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    Arrivals, Deployment, Episode, Event, ExactPlan, Hooks, NetworkConfig, Phase, PhaseKind, Place,
    StorageConfig, Sweep, TIMELINE, Target, TimingConfig, TransportKind, USUAL_SEED, Work,
};
use crate::escape::read_printable;

/// The definition of a benchmark: a cluster, its network, its load and the work that is done under that load.
///
/// A scenario that is serialized alone lacks its events and its last three fields. A results file keeps them beside its rows.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, remote = "Self")]
#[schemars(
    description = "The definition of a benchmark: a cluster, its network, its load and the kind of measurement."
)]
pub struct Scenario {
    /// Name, as given to `--scenario`.
    pub name: String,
    /// A description of the scenario's purpose.
    #[serde(default, deserialize_with = "read_printable")]
    pub about: String,
    /// Size of the cluster.
    #[serde(default = "default_replicas")]
    pub replicas: usize,
    /// Bytes of every command's payload.
    #[serde(default = "default_payload")]
    pub payload_bytes: usize,
    /// The number of clients in fixed work, and in the closed loop that Criterion times.
    #[serde(default = "default_clients")]
    pub clients: usize,
    /// The arrival process of the open loop.
    #[serde(default)]
    pub arrivals: Arrivals,
    /// The timeout after which an unanswered request counts as failed.
    #[serde(default = "default_timeout")]
    pub timeout_ms: f64,
    /// The maximum number of requests in flight. Further requests count as failed.
    #[serde(default = "default_in_flight")]
    pub max_in_flight: usize,
    /// Seed of arrivals, links and statistics.
    #[serde(default = "default_seed")]
    pub seed: u64,
    /// Links between replicas.
    #[serde(default)]
    pub network: NetworkConfig,
    /// The log storage.
    #[serde(default)]
    pub storage: StorageConfig,
    /// The failure-detection times. By default they grow with the link delay.
    #[serde(default)]
    pub timing: Option<TimingConfig>,
    /// The kind of measurement.
    #[serde(rename = "measure", default)]
    pub work: Work,
    /// The latency target that a rate must meet to count as sustained.
    #[serde(default)]
    pub target: Target,
    /// The shell commands to run before and after each protocol.
    #[serde(default, skip_serializing_if = "Hooks::is_empty")]
    pub hooks: Hooks,
    /// Phases of the open loop, in order.
    #[serde(rename = "phase", default)]
    pub phases: Vec<Phase>,
    /// The percentage of requests that are reads. If `None`, the protocol's settings decide, as they always do in a job.
    #[serde(skip)]
    pub read_percent: Option<f64>,
    /// The machines of a cluster in virtual time. If `None`, only the topology and the costs apply.
    #[serde(skip)]
    pub deployment: Option<Deployment>,
    /// The placement of replicas and generators. A stored row has the place, but not the hosts and generators.
    #[serde(skip)]
    pub placement: Placement,
}

/// The placement of a file's scenarios, unless the command line overrides it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Placement {
    /// The place where replicas run. If `None`, they all run in one process.
    pub place: Option<Place>,
    /// Hosts of that place, separated by commas.
    pub hosts: Option<String>,
    /// The number of processes that generate the load together.
    pub generators: Option<u64>,
}

impl Scenario {
    /// Creates a scenario with this name, default values and no phases.
    pub fn named(name: &str) -> Scenario {
        Scenario {
            name: name.into(),
            about: String::new(),
            replicas: default_replicas(),
            payload_bytes: default_payload(),
            clients: default_clients(),
            arrivals: Arrivals::default(),
            timeout_ms: default_timeout(),
            max_in_flight: default_in_flight(),
            seed: default_seed(),
            network: NetworkConfig::default(),
            storage: StorageConfig::default(),
            timing: None,
            work: Work::Load,
            target: Target::default(),
            hooks: Hooks::default(),
            phases: Vec::new(),
            read_percent: None,
            deployment: None,
            placement: Placement::default(),
        }
    }

    /// Returns the kind of the phases that a row's numbers cover: steady if there is such a phase, or else stress.
    pub fn measured_kind(&self) -> Option<PhaseKind> {
        let mut kinds = [PhaseKind::Steady, PhaseKind::Stress].into_iter();
        kinds.find(|&kind| self.phases.iter().any(|phase| phase.kind == kind))
    }

    /// Returns the phases that a row's numbers cover.
    pub fn measured_phases(&self) -> impl Iterator<Item = &Phase> + Clone {
        let kind = self.measured_kind();
        self.phases.iter().filter(move |phase| Some(phase.kind) == kind)
    }

    /// Returns the first measured phase that has a ramp.
    pub fn measured_ramp(&self) -> Option<&Phase> {
        self.measured_phases().find(|phase| phase.ramp.is_some())
    }

    /// Returns the highest rate at which a measured phase begins.
    pub fn measured_rate_per_s(&self) -> Option<f64> {
        self.measured_phases().map(|phase| phase.rate_per_s).reduce(f64::max)
    }

    /// Returns the rate of the measured phases, or `None` if it changes within them or between them.
    pub fn constant_rate_per_s(&self) -> Option<f64> {
        let rate_per_s = self.measured_rate_per_s()?;
        let is_constant = |phase: &Phase| phase.ramp.is_none() && phase.rate_per_s == rate_per_s;
        self.measured_phases().all(is_constant).then_some(rate_per_s)
    }

    /// Returns a scenario named `name` with the same cluster and no load.
    pub fn cluster(&self, name: &str) -> Scenario {
        Scenario {
            replicas: self.replicas,
            payload_bytes: self.payload_bytes,
            network: self.network.clone(),
            storage: self.storage,
            timing: self.timing,
            placement: self.placement.clone(),
            ..Scenario::named(name)
        }
    }

    /// Returns the specification of the network on which the cluster is launched.
    pub fn network_spec(&self) -> NetworkSpec {
        let network = &self.network;
        let kind = match network.kind {
            TransportKind::Channel => NetworkKind::Channel,
            TransportKind::Tcp => {
                NetworkKind::Tcp { address: IpAddr::from([127, 0, 0, 1]), base_port: network.base_port }
            }
        };
        NetworkSpec {
            kind,
            link: LinkSpec {
                delay: millis(network.delay_ms),
                jitter: millis(network.jitter_ms),
                loss: network.loss,
                duplication: network.duplication,
                bandwidth: network.bandwidth_bytes_per_s,
                // A TCP connection preserves order, and so do the libraries' own transports.
                fifo: true,
                ..LinkSpec::default()
            },
        }
    }

    /// Returns the effective failure-detection times.
    pub fn timing(&self) -> Timing {
        self.timing_for_delay(millis(self.network.delay_ms + self.network.jitter_ms))
    }

    /// Returns the failure-detection times on links with this one-way delay.
    pub fn timing_for_delay(&self, one_way: Duration) -> Timing {
        let usual = Timing::for_delay(one_way);
        self.timing.map_or(usual, |stated| stated.over(usual))
    }

    /// Returns the timeout of a request.
    pub fn timeout(&self) -> Duration {
        millis(self.timeout_ms)
    }

    /// Returns the name of the transport, which is `virtual` in virtual time.
    pub fn network_name(&self) -> &'static str {
        if self.work.is_virtual() { "virtual" } else { self.network.kind.name() }
    }

    /// Returns whether several protocols can be interleaved under this scenario.
    pub fn can_take_turns(&self) -> bool {
        matches!(self.work, Work::Load | Work::Latency)
            && !self.phases.iter().any(|phase| matches!(phase.kind, PhaseKind::Stress | PhaseKind::Recovery))
            && self.hooks.is_empty()
            // Clusters that run at the same time can't listen on the same ports.
            && self.network.base_port.is_none()
    }

    /// Returns the number of members of each cluster that the work launches.
    pub fn sizes(&self) -> Vec<usize> {
        match &self.work {
            Work::Events { .. } => self.episodes().iter().map(|episode| episode.members).collect(),
            Work::Scalability(Sweep { replicas, .. }) | Work::Exact(ExactPlan { replicas, .. }) => {
                replicas.clone()
            }
            _ => vec![self.replicas],
        }
    }

    /// Returns the episodes. The list is empty for work without events.
    pub fn episodes(&self) -> Vec<Episode> {
        let Work::Events { load, faults, timeline } = &self.work else { return Vec::new() };
        let episode = |name, events: Vec<Event>| Episode {
            name,
            members: events[0].replicas.unwrap_or(self.replicas),
            repeats: events[0].cycles.unwrap_or(load.repeats),
            events,
            load: load.clone(),
        };
        let mut timeline = timeline.to_vec();
        timeline.sort_by(Event::order);
        let together = (!timeline.is_empty()).then(|| episode(TIMELINE.into(), timeline));
        faults.iter().map(|event| episode(event.name(), vec![*event])).chain(together).collect()
    }
}

fn default_replicas() -> usize {
    3
}

fn default_payload() -> usize {
    128
}

fn default_clients() -> usize {
    64
}

fn default_timeout() -> f64 {
    1_000.0
}

fn default_in_flight() -> usize {
    100_000
}

fn default_seed() -> u64 {
    USUAL_SEED
}

fn millis(value: f64) -> Duration {
    Duration::from_secs_f64(value.max(0.0) / 1e3)
}
