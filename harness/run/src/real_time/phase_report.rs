//! Turns the phases of an open loop into a row: a result for each phase, and the numbers of all measured phases together.

use std::collections::BTreeMap;
use std::path::Path;

use consensus_bench_data::files::file_name;
use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::results::{
    Metric, PhaseResult, ResourceSample, ResourceUse, ScenarioResult, left_out,
};
use consensus_bench_data::scenario::{PhaseKind, Scenario};
use consensus_bench_load::generator::{OutsideStalls, PhaseRecord};
use consensus_bench_load::quantity;
use consensus_bench_process::output::note;
use hdrhistogram::Histogram;

use super::machine_record::MachineRecord;
use crate::core_use::CoreUse;
use crate::histogram_log::{self, LogError};
use crate::job::Job;
use crate::measure::{
    GeneratorRecord, conduct_of_phase, disturbances, disturbances_outside_stalls, interval, latency_metrics,
    latency_metrics_outside_stalls, metrics_outside_stalls, phase_metrics, read_write_metrics,
    remove_floor_ratios,
};
use crate::reading::reads_bypass_log;
use crate::resources::{memory_growth, resource_metrics, within};
use crate::runner::RunError;

/// The lateness up to which a generator is as punctual as a sleeping thread can be.
const MIN_LATE_TAIL_NS: f64 = 1e6;

/// All measurements of a phase, or of several together.
pub(super) struct MeasuredPhase {
    pub(super) kind: PhaseKind,
    pub(super) record: PhaseRecord,
    /// The machine's wake-up delays and throttling, or `None` if it was not watched.
    pub(super) machine: Option<MachineRecord>,
    /// The records of the individual generators, if there were several.
    pub(super) generators: Vec<GeneratorRecord>,
    /// The CPU time spent spinning, if the threads spun.
    pub(super) spun_ns: Option<u64>,
    /// The share of the time in which other programs kept the cluster from its core, if it was read.
    pub(super) waited_share: Option<f64>,
}

/// Adds the phases and their numbers to the row. `samples` are those of resource usage during the whole load.
pub(super) fn report_phases(
    job: &Job,
    phases: Vec<MeasuredPhase>,
    samples: &[ResourceSample],
    folder: &Path,
    row: &mut ScenarioResult,
) -> Result<(), RunError> {
    for (index, phase) in phases.iter().enumerate() {
        let name = format!(
            "{}.{}{}.{index}-{}",
            job.scenario.name,
            row.protocol,
            row.variant_after("."),
            phase.kind.name()
        );
        row.phases.push(phase.result(job, folder, &name)?);
    }
    let measured: Vec<_> =
        phases.into_iter().filter(|phase| Some(phase.kind) == job.scenario.measured_kind()).collect();
    let samples: Vec<_> = measured.iter().flat_map(|phase| phase.own_samples(samples)).cloned().collect();
    let is_single = measured.len() == 1;
    let Some(all) = measured.into_iter().reduce(MeasuredPhase::followed_by) else { return Ok(()) };
    let of_only = row.measured_phases().next().filter(|_| is_single).map(|only| only.metrics.clone());
    let metrics = of_only.map_or_else(|| all.metrics(job), Ok)?;
    row.disturbed = all.disturbances(job, &metrics);
    let details = all.details(job.scenario.seed, &metrics);
    row.metrics.extend(metrics.into_iter().chain(details));
    let floors = (job.protocol.descriptor().floors)(job.scenario.replicas);
    row.conduct = conduct_of_phase(&all.record, &job.scenario, &floors, job.timing());
    row.resources = resource_use(&job.scenario, samples, &mut row.metrics);
    Ok(())
}

impl MeasuredPhase {
    fn followed_by(mut self, later: MeasuredPhase) -> MeasuredPhase {
        for (generator, more) in self.generators.iter_mut().zip(later.generators) {
            generator.responses.extend(more.responses);
            generator.outside_stalls.extend(more.outside_stalls);
        }
        MeasuredPhase {
            record: self.record.followed_by(later.record),
            machine: self.machine.into_iter().chain(later.machine).reduce(MachineRecord::merge),
            spun_ns: self.spun_ns.into_iter().chain(later.spun_ns).reduce(u64::saturating_add),
            waited_share: self.waited_share.into_iter().chain(later.waited_share).reduce(f64::max),
            ..self
        }
    }

    fn outside_stalls(&self) -> Vec<&OutsideStalls> {
        self.record.windows().filter_map(|window| window.outside_stalls.as_ref()).collect()
    }

    fn own_samples<'a>(&self, all: &'a [ResourceSample]) -> &'a [ResourceSample] {
        let Some(first) = self.record.intervals.first() else { return &[] };
        within(all, first.start_ns as f64 / 1e9, self.record.end_ns() as f64 / 1e9)
    }

    /// Returns the phase's result, and writes its histograms to a log of this name.
    fn result(&self, job: &Job, folder: &Path, name: &str) -> Result<PhaseResult, RunError> {
        let delays = self.machine.as_ref().map(|machine| &machine.delays);
        // Keep the measurements even if their histogram file cannot be written.
        let histograms = write_histograms(folder, name, &self.record, delays, &self.generators)
            .inspect_err(|error| note!("{}: {error}", job.id()))
            .unwrap_or_default();
        let start_ns = self.record.intervals.first().map_or(0, |first| first.start_ns);
        Ok(PhaseResult {
            phase: self.kind,
            duration_s: self.record.duration_ns() as f64 / 1e9,
            intervals: self.record.intervals.iter().map(|block| interval(block, start_ns)).collect(),
            metrics: self.metrics(job)?,
            histograms,
        })
    }

    /// Returns the metrics that every phase has.
    fn metrics(&self, job: &Job) -> Result<Vec<Metric>, RunError> {
        let descriptor = job.protocol.descriptor();
        let mut metrics =
            phase_metrics(&self.record, (descriptor.floors)(job.scenario.replicas), job.scenario.seed);
        if let Some(MachineRecord { delays, periods }) = &self.machine {
            metrics.extend(metrics_outside_stalls(
                &metrics,
                &self.outside_stalls(),
                delays,
                *periods,
                job.scenario.seed,
            ));
        }
        if reads_bypass_log(&descriptor, &job.checked_settings()?) {
            remove_floor_ratios(&mut metrics);
        }
        Ok(metrics)
    }

    /// Returns the metrics that only a row has, given those of every phase.
    fn details(&self, seed: u64, metrics: &[Metric]) -> Vec<Metric> {
        let mut details = latency_metrics(&self.record, seed);
        if left_out(metrics).is_some() {
            details.extend(latency_metrics_outside_stalls(&self.outside_stalls(), seed));
        }
        details.extend(read_write_metrics(&self.record, seed));
        details.extend(self.generators.iter().flat_map(|one| one.metrics(seed)));
        if let Some(spun_ns) = self.spun_ns {
            let due: u64 = self.record.intervals.iter().map(|block| block.counts().due).sum();
            let ns = spun_ns as f64 / due.max(1) as f64;
            details.push(Metric::measured(metric::SPIN_CPU_NS_PER_REQUEST, ns, None, due));
        }
        details
    }

    fn disturbances(&self, job: &Job, metrics: &[Metric]) -> Vec<String> {
        let mut reasons = match self.machine {
            Some(_) => disturbances_outside_stalls(&self.record.lateness(), metrics),
            None => disturbances(metrics),
        };
        if reasons.is_empty() && job.system().has_remote_clients() {
            reasons.extend(late_tail(metrics));
        }
        // Failed requests never count as stalled, so only the cluster's wait shows that it was starved.
        reasons.extend(CoreUse::disturbance(self.waited_share.as_slice()));
        reasons
    }
}

/// Writes a phase's histogram log, and returns a map from each tag to the file's name.
fn write_histograms(
    folder: &Path,
    name: &str,
    record: &PhaseRecord,
    delays: Option<&Histogram<u64>>,
    generators: &[GeneratorRecord],
) -> Result<BTreeMap<String, String>, LogError> {
    let file = file_name(name, "hlog");
    histogram_log::write_with_machine(&folder.join(&file), record, delays, generators)?;
    let of_machine = delays.map(|_| histogram_log::MACHINE_TAG);
    let tags = histogram_log::TAGS.into_iter().chain(of_machine).map(String::from);
    let of_generators = generators.iter().map(|one| histogram_log::tag_of(&one.name));
    Ok(tags.chain(of_generators).map(|tag| (tag, file.clone())).collect())
}

/// Adds the resource metrics of the measured phases and returns their samples, or returns `None` if they were not sampled.
fn resource_use(
    scenario: &Scenario,
    samples: Vec<ResourceSample>,
    metrics: &mut Vec<Metric>,
) -> Option<ResourceUse> {
    if samples.is_empty() {
        return None;
    }
    metrics.extend(resource_metrics(&samples, scenario.seed));
    let memory_growth_of = memory_growth(&samples).map(|growth| growth.of);
    Some(ResourceUse { samples, memory_growth_of, bottlenecks: Vec::new() })
}

/// Returns the reason to mark a row whose tail is mostly the generator's lateness, although no request was left out. The
/// cause may be the machine or the system itself.
fn late_tail(metrics: &[Metric]) -> Option<String> {
    let value = |key: &Key| metrics.iter().find(|one| one.key == key).map(|one| one.value);
    let late_ns = value(metric::LATENESS_NS_P99)?;
    let limit_ns = MIN_LATE_TAIL_NS.max(value(metric::RESPONSE_NS_P99)? / 2.0);
    if left_out(metrics).is_some() || late_ns <= limit_ns {
        return None;
    }
    Some(format!(
        "1 % of the requests were sent over {} late, which is most of p99",
        quantity::in_unit(late_ns, "ns")
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tail_that_is_mostly_lateness_disturbs_a_row() {
        let reason = |late_ns, p99_ns| {
            late_tail(&[
                Metric::measured(metric::LATENESS_NS_P99, late_ns, None, 100),
                Metric::measured(metric::RESPONSE_NS_P99, p99_ns, None, 100),
            ])
        };

        assert!(reason(9e6, 10e6).is_some());
        assert_eq!(reason(9e6, 70e6), None);
        assert_eq!(reason(0.2e6, 0.3e6), None);
    }
}
