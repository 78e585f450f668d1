//! Conversions between a released scenario and the work of a plan. A plan's scenario always mirrors as much of the work
//! as it can represent, because results store the scenario and released functions read it.

use super::measure::Measure;
use super::series::Series;
use crate::scenario::measure::{DEFAULT_EXTRA_DELAY_MS, DEFAULT_LOSS};
use crate::scenario::plan::{
    Clock, Event, EventKind, EventLoad, Plan, Where, Work, disk_faults, joining_events, member_changes,
};
use crate::scenario::{FaultConfig, FaultKind, FaultPlan, Scenario, ScenarioError, VirtualFaultPlan};

impl From<Scenario> for Plan {
    fn from(scenario: Scenario) -> Plan {
        let work = Work::from(&scenario);
        Plan { work, scenario, read_percent: None, deployment: None, placement: Where::default() }
    }
}

/// Derives the work from a released scenario. A plan's own work may contain more, such as a timeline.
impl From<&Scenario> for Work {
    fn from(scenario: &Scenario) -> Work {
        let series = scenario.series();
        let events = |load, listed: &[FaultConfig]| match &series {
            Some(Series::Disks) => Work::apart(load, disk_faults()),
            Some(Series::Members) => Work::apart(load, member_changes()),
            Some(Series::Joining(sizes)) => Work::apart(load, joining_events(sizes)),
            Some(Series::Groups(_)) | None => Work::apart(load, listed.iter().map(event_from_config)),
        };
        match &scenario.measure {
            Measure::Load => Work::Load,
            Measure::Latency => Work::Latency,
            Measure::Resources => match &series {
                Some(Series::Groups(counts)) => Work::Groups { counts: counts.clone() },
                _ => Work::Resources,
            },
            Measure::Throughput(search) => Work::Throughput(*search),
            Measure::Scalability(sweep) => Work::Scalability(sweep.clone()),
            Measure::Exact(plan) => Work::Exact(plan.clone()),
            Measure::FaultTolerance(plan) => {
                let FaultPlan { rate_per_s, before_s, for_s, after_s, cycles: repeats, .. } = *plan;
                let load = EventLoad { clock: Clock::Real, rate_per_s, before_s, for_s, after_s, repeats };
                events(load, &plan.faults)
            }
            Measure::VirtualFaultTolerance(plan) => {
                let VirtualFaultPlan { rate_per_s, before_s, for_s, after_s, seeds: repeats, .. } = *plan;
                let clock = Clock::Virtual { topology: plan.topology.clone(), clients: plan.clients };
                events(EventLoad { clock, rate_per_s, before_s, for_s, after_s, repeats }, &plan.faults)
            }
        }
    }
}

impl Work {
    /// Copies into `scenario` as much of this work as it can represent.
    pub fn write_into(&self, scenario: &mut Scenario) {
        scenario.measure = match self.clone() {
            Work::Load => Measure::Load,
            Work::Latency => Measure::Latency,
            Work::Resources | Work::Groups { .. } | Work::LongLife(_) => Measure::Resources,
            Work::Throughput(search) => Measure::Throughput(search),
            Work::Scalability(sweep) => Measure::Scalability(sweep),
            Work::Exact(plan) => Measure::Exact(plan),
            Work::Events { load, faults, .. } => measure_from_events(load, &faults),
        };
    }
}

fn measure_from_events(load: EventLoad, events: &[Event]) -> Measure {
    let EventLoad { clock, rate_per_s, before_s, for_s, after_s, repeats } = load;
    let faults = events.iter().filter_map(config_from_event).collect();
    match clock {
        Clock::Real => Measure::FaultTolerance(FaultPlan {
            rate_per_s,
            before_s,
            for_s,
            after_s,
            cycles: repeats,
            faults,
        }),
        Clock::Virtual { topology, clients } => Measure::VirtualFaultTolerance(VirtualFaultPlan {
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

/// Returns the scenario of a plan, or an error if the released rules cannot reconstruct the whole plan from it.
pub fn scenario_of(plan: Plan, file: &str) -> Result<Scenario, ScenarioError> {
    let lost = match plan.read_percent {
        Some(_) => "its `read_percent`",
        None if plan.deployment.is_some() => "its `deployment`",
        None if matches!(plan.work, Work::LongLife(_)) => "its long-life measurement",
        None if Work::from(&plan.scenario) != plan.work => "its events or sizes",
        None => return Ok(plan.scenario),
    };
    let name = &plan.scenario.name;
    let reason =
        format!("scenario `{name}`: {lost} can't be used here: run it with `run --file` or `cargo bench`");
    Err(ScenarioError::Syntax { file: file.into(), reason })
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
