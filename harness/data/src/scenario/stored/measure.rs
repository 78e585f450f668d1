//! Serializes a plan's work as the `measure` of a stored scenario. That form has no timeline, lists only faults of
//! replicas and links, and calls groups, long lives and fixed work `resources`.

use std::borrow::Cow;

use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::plan::{Clock, Event, EventKind, EventLoad, Work};
use crate::scenario::measure::{DEFAULT_EXTRA_DELAY_MS, DEFAULT_LOSS, no_more_keys};
use crate::scenario::{ExactPlan, FaultConfig, FaultKind, FaultPlan, KneeSearch, Sweep, VirtualFaultPlan};

/// The kind of measurement, which also selects the tables that are shown. Every kind first runs the scenario's phases,
/// if there are any.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(tag = "kind", rename_all = "snake_case")]
#[schemars(rename = "Measure")]
enum StoredMeasure {
    /// Throughput, latency and cost of the phases.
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
        StoredMeasure::from(self.clone()).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Work {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Work, D::Error> {
        StoredMeasure::deserialize(deserializer).map(Work::from)
    }
}

impl JsonSchema for Work {
    fn schema_name() -> Cow<'static, str> {
        StoredMeasure::schema_name()
    }

    fn schema_id() -> Cow<'static, str> {
        StoredMeasure::schema_id()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        StoredMeasure::json_schema(generator)
    }
}

impl Work {
    /// Returns the part of the work that the stored form can represent.
    pub(crate) fn as_stored(&self) -> Work {
        StoredMeasure::from(self.clone()).into()
    }
}

impl From<StoredMeasure> for Work {
    fn from(measure: StoredMeasure) -> Work {
        match measure {
            StoredMeasure::Load => Work::Load,
            StoredMeasure::Latency => Work::Latency,
            StoredMeasure::Resources => Work::Resources,
            StoredMeasure::Throughput(search) => Work::Throughput(search),
            StoredMeasure::Scalability(sweep) => Work::Scalability(sweep),
            StoredMeasure::Exact(plan) => Work::Exact(plan),
            StoredMeasure::FaultTolerance(plan) => plan.into(),
            StoredMeasure::VirtualFaultTolerance(plan) => plan.into(),
        }
    }
}

impl From<Work> for StoredMeasure {
    fn from(work: Work) -> StoredMeasure {
        match work {
            Work::Load => StoredMeasure::Load,
            Work::Latency => StoredMeasure::Latency,
            Work::Resources | Work::Groups { .. } | Work::LongLife(_) | Work::FixedWork(_) => {
                StoredMeasure::Resources
            }
            Work::Throughput(search) => StoredMeasure::Throughput(search),
            Work::Scalability(sweep) => StoredMeasure::Scalability(sweep),
            Work::Exact(plan) => StoredMeasure::Exact(plan),
            Work::Events { load, faults, .. } => {
                load.fault_plan(&faults, StoredMeasure::FaultTolerance, StoredMeasure::VirtualFaultTolerance)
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
    pub fn fault_plan<T>(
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
    let (loss, extra_delay_ms) = (Some(loss), Some(extra_delay_ms));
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
    let (loss, extra_delay_ms) =
        (event.loss.unwrap_or(DEFAULT_LOSS), event.extra_delay_ms.unwrap_or(DEFAULT_EXTRA_DELAY_MS));
    Some(FaultConfig { kind, target: target?, for_s, replicas, cycles, loss, extra_delay_ms })
}
