//! The calculation of metrics from records.

use consensus_bench_data::analysis::{self, CellRounds};
use consensus_bench_data::metric;
use consensus_bench_data::results::{FaultCycle, GrowthFit, ResourceSample, Scalability};
use consensus_bench_load::load::PhaseRecord;
use consensus_bench_run::measure::{self, DiskCycle, ExactRecord, Succession};
use consensus_bench_run::resources;
use protocol_core::Floors;

use crate::convert;
use crate::metrics::Metric;
use crate::parts::{ExactCell, FaultResult};

/// Returns the metrics of one phase.
pub fn phase_metrics(record: &PhaseRecord, floors: Floors, seed: u64) -> Vec<Metric> {
    convert(measure::phase_metrics(record, floors, seed))
}

/// Returns the reasons why a phase's wall-clock numbers are unreliable, given its metrics.
pub fn disturbances(metrics: &[Metric]) -> Vec<String> {
    measure::disturbances(&convert(metrics))
}

/// Returns the detailed latency metrics of a phase, which supplement the metrics of every phase.
pub fn latency_metrics(record: &PhaseRecord, seed: u64) -> Vec<Metric> {
    convert(measure::latency_metrics(record, seed))
}

/// Returns the share of cycles with each outcome, among the cycles in which that outcome was checked.
pub fn disk_metrics(cycles: &[DiskCycle], seed: u64) -> Vec<Metric> {
    convert(measure::disk_metrics(cycles, seed))
}

/// Returns the shares of outcomes in virtual time, over all seeds.
pub fn virtual_disk_metrics(cycles: &[DiskCycle]) -> Vec<Metric> {
    convert(measure::virtual_disk_metrics(cycles))
}

/// Returns the metrics of one combination.
pub fn exact_metrics(record: &ExactRecord) -> Vec<Metric> {
    convert(measure::exact_metrics(record))
}

/// Fits the growth of costs with the cluster size, for every topology and client count with at least three sizes.
///
/// Messages are counted per batch, because their number does not depend on the batch size. Bytes are counted per
/// commit. Open loops are skipped: they have no client count, and different rates are different loads.
pub fn growth_fits(cells: &[ExactCell], floors: impl Fn(usize) -> Floors) -> Vec<GrowthFit> {
    measure::growth_fits(&convert(cells), floors)
}

/// Returns the exponents as metrics.
pub fn growth_metrics(fits: &[GrowthFit]) -> impl Iterator<Item = Metric> {
    let metric = |fit: &GrowthFit| Metric {
        n: fit.sizes as u64,
        name: fit.name(),
        ..Metric::exact(metric::GROWTH_EXPONENT.name(), fit.exponent)
    };
    fits.iter().map(metric)
}

/// Returns the medians over the cycles of one fault, with their confidence intervals or ranges.
pub fn fault_metrics(cycles: &[FaultCycle], tolerated: bool, seed: u64) -> Vec<Metric> {
    convert(measure::fault_metrics(cycles, tolerated, seed))
}

/// Returns the outage metrics of reads, for runs whose other metrics describe writes.
pub fn read_metrics(cycles: &[FaultCycle], seed: u64) -> Vec<Metric> {
    convert(measure::read_metrics(cycles, seed))
}

/// Returns the medians of the observed succession times, with their confidence intervals or ranges.
pub fn succession_metrics(seen: &[Succession], seed: u64) -> Vec<Metric> {
    convert(measure::succession_metrics(seen, seed))
}

/// Returns the metrics of all faults in one list, each prefixed with its fault's name.
pub fn fault_metrics_of_scenario(faults: &[FaultResult]) -> Vec<Metric> {
    convert(measure::fault_metrics_of_scenario(&convert(faults)))
}

/// Returns the metrics of one fault over its seeds. Seeds that lack a value are skipped, and the metric's `n` counts
/// the others.
pub fn virtual_fault_metrics(cycles: &[FaultCycle], tolerated: bool) -> Vec<Metric> {
    convert(measure::virtual_fault_metrics(cycles, tolerated))
}

/// Returns a phase's resource metrics. Rates and shares are time-weighted means with bootstrap intervals over blocks,
/// and levels are the highest sample. Values that the system does not report are omitted.
pub fn resource_metrics(samples: &[ResourceSample], seed: u64) -> Vec<Metric> {
    convert(resources::resource_metrics(samples, seed))
}

/// Summarises the rounds of all combinations, and also returns the summary as metrics: the throughput of every cell,
/// and the best cell and the fitted peak of every size. Metric names start with the size, and those of cells also with
/// the clients, so each name is unique.
///
/// Rounds with the same size and clients form one cell. Rates that are negative or not finite are ignored, and so are
/// cells without rounds. The seed makes the intervals reproducible.
///
/// The throughput of a cell is the harmonic mean of its rounds. Each round commits the same number of commands, so this
/// equals total commits over total time. A median would be more stable, but would hide a stall in every tenth round.
pub fn scalability(measured: &[CellRounds], seed: u64) -> (Scalability, Vec<Metric>) {
    let (found, metrics) = analysis::scalability(measured, seed);
    (found, convert(metrics))
}
