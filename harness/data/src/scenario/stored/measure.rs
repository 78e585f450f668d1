//! Serializes a plan's work as the `measure` of a stored scenario. That form has no timeline, lists only faults of
//! replicas and links, and calls groups, long lives and fixed work `resources`. Programs know it as `Measure`.

use std::borrow::Cow;

use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::scenario::measure::{DEFAULT_EXTRA_DELAY_MS, DEFAULT_LOSS, no_more_keys};
use crate::scenario::{
    Clock, Event, EventKind, EventLoad, ExactPlan, FaultConfig, FaultKind, FaultPlan, KneeSearch, Sweep,
    VirtualFaultPlan, Work,
};

/// The kind of measurement, which also selects the tables that are shown. Every kind first runs the scenario's phases,
/// if there are any.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub(crate) enum Measure {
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

impl Serialize for Work {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Measure::from(self.clone()).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Work {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Work, D::Error> {
        Measure::deserialize(deserializer).map(Work::from)
    }
}

impl JsonSchema for Work {
    fn schema_name() -> Cow<'static, str> {
        Measure::schema_name()
    }

    fn schema_id() -> Cow<'static, str> {
        Measure::schema_id()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        Measure::json_schema(generator)
    }
}

impl Work {
    /// Returns the part of the work that the stored form can represent.
    pub(crate) fn as_stored(&self) -> Work {
        Measure::from(self.clone()).into()
    }
}

impl From<Measure> for Work {
    fn from(measure: Measure) -> Work {
        match measure {
            Measure::Load => Work::Load,
            Measure::Latency => Work::Latency,
            Measure::Resources => Work::Resources,
            Measure::Throughput(search) => Work::Throughput(search),
            Measure::Scalability(sweep) => Work::Scalability(sweep),
            Measure::Exact(plan) => Work::Exact(plan),
            Measure::FaultTolerance(plan) => plan.into(),
            Measure::VirtualFaultTolerance(plan) => plan.into(),
        }
    }
}

impl From<&Measure> for Work {
    fn from(measure: &Measure) -> Work {
        measure.clone().into()
    }
}

impl From<Work> for Measure {
    fn from(work: Work) -> Measure {
        match work {
            Work::Load => Measure::Load,
            Work::Latency => Measure::Latency,
            Work::Resources | Work::Groups { .. } | Work::LongLife(_) | Work::FixedWork(_) | Work::Path => {
                Measure::Resources
            }
            Work::Throughput(search) => Measure::Throughput(search),
            Work::Scalability(sweep) => Measure::Scalability(sweep),
            Work::Exact(plan) => Measure::Exact(plan),
            Work::Events { load, faults, .. } => {
                load.fault_plan(&faults, Measure::FaultTolerance, Measure::VirtualFaultTolerance)
            }
        }
    }
}

impl From<FaultPlan> for Work {
    fn from(FaultPlan { rate_per_s, before_s, for_s, after_s, cycles, faults }: FaultPlan) -> Work {
        let load = EventLoad { clock: Clock::Real, rate_per_s, before_s, for_s, after_s, repeats: cycles };
        Work::apart(load, faults.iter().map(event_from_config))
    }
}

impl From<VirtualFaultPlan> for Work {
    fn from(plan: VirtualFaultPlan) -> Work {
        let VirtualFaultPlan { topology, clients, rate_per_s, before_s, for_s, after_s, seeds, faults } =
            plan;
        let clock = Clock::Virtual { topology, clients };
        let load = EventLoad { clock, rate_per_s, before_s, for_s, after_s, repeats: seeds };
        Work::apart(load, faults.iter().map(event_from_config))
    }
}

impl EventLoad {
    /// Builds the fault plan for this load and the events that such a plan can list, and passes it to the function for
    /// the load's clock.
    pub(crate) fn fault_plan<T>(
        self,
        events: &[Event],
        in_real_time: impl FnOnce(FaultPlan) -> T,
        in_virtual_time: impl FnOnce(VirtualFaultPlan) -> T,
    ) -> T {
        let EventLoad { clock, rate_per_s, before_s, for_s, after_s, repeats } = self;
        let faults = events.iter().filter_map(config_from_event).collect();
        match clock {
            Clock::Real => {
                in_real_time(FaultPlan { rate_per_s, before_s, for_s, after_s, cycles: repeats, faults })
            }
            Clock::Virtual { topology, clients } => in_virtual_time(VirtualFaultPlan {
                topology,
                rate_per_s,
                clients,
                before_s,
                for_s,
                after_s,
                seeds: repeats,
                faults,
            }),
        }
    }
}

fn event_from_config(fault: &FaultConfig) -> Event {
    let FaultConfig { kind, target, for_s, replicas, cycles, loss, extra_delay_ms } = *fault;
    let loss = Some(loss);
    let extra_delay_ms = Some(extra_delay_ms);
    let event = Event::new(EventKind::Fault(kind), Some(target));
    without_redundant_keys(Event { for_s, replicas, cycles, loss, extra_delay_ms, ..event })
}

/// Clears `loss` and `extra_delay_ms` if the fault's kind ignores them or they have the default values. Released files
/// may set both on any fault.
pub(crate) fn without_redundant_keys(event: Event) -> Event {
    let EventKind::Fault(kind) = event.kind else { return event };
    Event {
        loss: event.loss.filter(|&loss| kind == FaultKind::Loss && loss != DEFAULT_LOSS),
        extra_delay_ms: event
            .extra_delay_ms
            .filter(|&ms| kind == FaultKind::Slow && ms != DEFAULT_EXTRA_DELAY_MS),
        ..event
    }
}

fn config_from_event(event: &Event) -> Option<FaultConfig> {
    let Event { kind: EventKind::Fault(kind), target, for_s, replicas, cycles, .. } = *event else {
        return None;
    };
    let loss = event.loss.unwrap_or(DEFAULT_LOSS);
    let extra_delay_ms = event.extra_delay_ms.unwrap_or(DEFAULT_EXTRA_DELAY_MS);
    Some(FaultConfig { kind, target: target?, for_s, replicas, cycles, loss, extra_delay_ms })
}
