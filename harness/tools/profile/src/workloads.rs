//! Finds the functions behind a cost of a workload that has grown. Both programs sample themselves while they repeat the
//! workload.

use std::collections::BTreeMap;
use std::time::Duration;

use consensus_bench_compare::pairing::Pairing;
use consensus_bench_compare::request::{ChildRequest, WorkloadsRequest};
use consensus_bench_compare::sides::{BASE, HEAD, SideSetup, run_concurrently};
use consensus_bench_compare::timings::workloads::SURVEY_TIMEOUT;
use consensus_bench_compare::verdict::Explanation;
use consensus_bench_data::metric::{self, Key};
use consensus_bench_load::quantity::{count, in_unit};
use consensus_bench_process::child::ask;
use consensus_bench_process::output::note;
use consensus_bench_run::resources::keep_free_pages;
use consensus_bench_run::suite::Registration;
use consensus_bench_run::workloads::{PLAIN_SEED, Workload};

use crate::Stack;
use crate::attribution::attribute_stack;
use crate::culprits::{culprit, inclusive_samples};
use crate::grown::{FunctionSamples, explain, has_name, outline_of};
use crate::sampling::{Causes, CountedEvent, line_tables_warning};
use crate::simulated::{Enough, sample_events, sample_workload};

/// The workload is repeated until its growth has had the samples of this many seconds, its metered part those of
/// `MAX_SAMPLED_CPU_S`, or `LONGEST` has passed.
const SAMPLED_GROWTH_S: f64 = 0.25;
const MAX_SAMPLED_CPU_S: f64 = 1.5;
/// The samples that a second of a request stands for.
const SAMPLES_PER_S: f64 = 500.0;
const LONGEST: Duration = Duration::from_secs(8);
/// The time for which the workload is repeated while counted events are sampled.
const SAMPLED_EVENTS: Duration = Duration::from_millis(300);
/// The counts whose events can be sampled.
const EVENTS: [(&Key, CountedEvent); 4] = [
    (metric::TOTAL_ALLOCATIONS, CountedEvent::Allocations),
    (metric::TOTAL_MESSAGES, CountedEvent::Messages),
    (metric::TOTAL_FLUSHES, CountedEvent::Flushes),
    (metric::TOTAL_SIGNATURE_CHECKS, CountedEvent::Signatures),
];

/// Explains why a workload's metric grew from the base's value to the head's. Returns `None` if the metric has no events
/// to sample, or a side can't profile itself.
pub(crate) fn causes_in_workload(
    pairing: &Pairing,
    workload: &Workload,
    key: &Key,
    values: [f64; 2],
) -> Option<Explanation> {
    if !has_causes(key) {
        return None;
    }
    let cpu_s = seconds_to_sample(values);
    let sample = |side: &SideSetup| {
        let asked = Box::new(WorkloadsRequest::new(side, std::slice::from_ref(workload)));
        let request = ChildRequest::WorkloadProfile { asked, metric: key.to_string(), cpu_s };
        ask::<FunctionSamples>(&side.program, &request, SURVEY_TIMEOUT).ok()
    };
    Some(explain(sample_sides(pairing, sample)?.each_ref(), values, &pairing.edits, |added| {
        match key.quantity().unit {
            "1" => format!("{} {}", count(added), key.quantity().head),
            unit => in_unit(added, unit),
        }
    }))
}

/// Returns the CPU time in which a growth from the base's value to the head's gets enough samples.
pub(crate) fn seconds_to_sample([before, after]: [f64; 2]) -> Option<f64> {
    (after > before).then(|| SAMPLED_GROWTH_S * after / (after - before))
}

/// Has both sides of a pairing sample themselves at once.
pub(crate) fn sample_sides(
    pairing: &Pairing,
    sample: impl Fn(&SideSetup) -> Option<FunctionSamples> + Sync,
) -> Option<[FunctionSamples; 2]> {
    let sides = pairing.profiled_sides();
    let samples = run_concurrently(None, &[BASE, HEAD], |side| sample(&sides[side]));
    samples.into_iter().collect::<Option<Vec<_>>>()?.try_into().ok()
}

/// Returns whether functions can be named for a workload's metric.
fn has_causes(key: &Key) -> bool {
    key == metric::TOTAL_CPU_NS || event_of(key.name()).is_some()
}

fn event_of(metric: &str) -> Option<CountedEvent> {
    EVENTS.iter().find(|(key, _)| key.name() == metric).map(|(_, event)| *event)
}

/// Repeats the first workload in this process, and samples the CPU time or the events that `metric` counts. The result is
/// empty if this system cannot sample.
pub fn sample_workloads(
    protocol: &Registration,
    workloads: &[Workload],
    metric: &str,
    cpu_s: Option<f64>,
) -> FunctionSamples {
    let Some(workload) = workloads.first() else { return FunctionSamples::default() };
    let (stacks, samples_per_weight) = sample_metric(protocol, workload, metric, cpu_s);
    // The sampling error depends on the number of samples, and not on the events that each represents.
    let scaled = |weight: u64| (weight as f64 * samples_per_weight).round() as u64;
    let [functions, within] = [own_samples(&stacks), inclusive_samples(&stacks)]
        .map(|all| all.into_iter().map(|(name, weight)| (name, scaled(weight))).collect());
    FunctionSamples {
        all: scaled(stacks.iter().map(|stack| stack.samples).sum()),
        functions,
        within,
        outline: outline_of(&stacks),
    }
}

/// Returns the function that has most of a workload's cost, or `None` if that cost can't be sampled, or if the program
/// lacks line tables.
pub(crate) fn main_cause(protocol: &Registration, workload: &Workload, key: &Key) -> Option<String> {
    let stacks = if key == metric::HELD_HEAP_BYTES {
        // The heap may have been allocated before the measured part.
        let causes = Causes::start()?;
        workload.run_unchecked(protocol, PLAIN_SEED, || ());
        causes.stop().into_iter().find(|seen| seen.of == CountedEvent::AllocatedBytes)?.stacks
    } else {
        has_causes(key).then(|| sample_metric(protocol, workload, key.name(), None))?.0
    };
    if let Some(warning) = line_tables_warning(&stacks) {
        note!("{warning}");
        return None;
    }
    culprit(&stacks).or_else(|| {
        let (function, _) = own_samples(&stacks).into_iter().max_by_key(|(_, samples)| *samples)?;
        has_name(&function).then_some(function)
    })
}

/// Returns the stacks behind a metric, and the number of samples for each unit of their weights.
fn sample_metric(
    protocol: &Registration,
    workload: &Workload,
    metric: &str,
    cpu_s: Option<f64>,
) -> (Vec<Stack>, f64) {
    keep_free_pages();
    let of_cpu = || {
        let samples = SAMPLES_PER_S * cpu_s.map_or(MAX_SAMPLED_CPU_S, |cpu_s| cpu_s.min(MAX_SAMPLED_CPU_S));
        let enough = Enough { samples, shortest: Duration::ZERO, longest: LONGEST };
        Some((sample_workload(workload, protocol, enough).ok()?.0.samples.stacks, 1.0))
    };
    let of_events = |event| {
        let seen = sample_events(workload, protocol, SAMPLED_EVENTS)?
            .seen
            .into_iter()
            .find(|seen| seen.of == event)?;
        let weight: u64 = seen.stacks.iter().map(|stack| stack.samples).sum();
        Some((seen.stacks, seen.looks as f64 / weight.max(1) as f64))
    };
    event_of(metric).map_or_else(of_cpu, of_events).unwrap_or_default()
}

fn own_samples(stacks: &[Stack]) -> BTreeMap<String, u64> {
    let mut functions = BTreeMap::new();
    for stack in stacks {
        *functions.entry(attribute_stack(stack).function).or_default() += stack.samples;
    }
    functions
}
