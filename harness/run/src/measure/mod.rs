//! Computes metrics from records. A phase's confidence intervals come from its blocks of time.
//!
//! Single requests are never resampled, because neighbours share a queue. An interval covers only the
//! variation within the run, and not that between builds or days. Under a ramp it shows how much the metric
//! depends on the rate.

mod changes;
mod conduct;
mod disks;
mod dissemination;
mod exact;
mod generators;
mod latency;
mod outage;
mod outside_stalls;
mod reads;
mod target;
mod virtual_faults;
mod virtual_window;

use consensus_bench_data::metric;
use protocol_core::{Counters, Floors, MessageKind};

pub(crate) use changes::{ProcedureCosts, procedure_floor, procedure_metrics, transfer_floor};
pub use conduct::LagSums;
pub(crate) use conduct::conduct_of_phase;
pub(crate) use conduct::{LinkTimes, conduct, times_of_knowing};
pub use consensus_bench_data::results::OF;
pub use consensus_bench_data::threshold::ACHIEVED_AT_LEAST;
use consensus_bench_data::threshold::run_delay_warning;
pub(crate) use disks::{DiskCycle, disk_metrics, virtual_disk_metrics};
pub(crate) use dissemination::{Churn, dissemination_metrics};
pub(crate) use exact::{ExactRecord, exact_metrics};
pub(crate) use exact::{closed_loop_metrics, message_variant_metrics};
pub(crate) use exact::{growth_fits, growth_metrics};
pub(crate) use generators::{GeneratorRecord, names as generator_names};
pub(crate) use latency::latency_metrics;
pub(crate) use latency::latency_metrics_outside_stalls;
pub(crate) use outage::{
    CyclePeriods, before_fault, fault_cycle, longest_gap_before, longest_outage, p99_ns, restart_metric,
};
pub(crate) use outage::{FaultMarks, Succession, keep_one_timeline, read_metrics, succession_metrics};
pub use outage::{fault_metrics, fault_metrics_of_scenario};
pub(crate) use outside_stalls::{disturbances_outside_stalls, metrics_outside_stalls};
pub(crate) use reads::{read_write_metrics, remove_floor_ratios};
pub(crate) use target::derived_metrics;
pub use target::{generator_kept_up, meets_target, outlasted_stress, overloaded_ns};
pub use virtual_faults::virtual_fault_metrics;
pub use virtual_window::Latencies;

use consensus_bench_data::metric::{Key, TimeBase, Variant, Window};
use consensus_bench_data::results::{Interval, Metric};
use consensus_bench_load::generator::{BlockCounts, IntervalRecord, PhaseRecord};
use consensus_bench_load::ledger::Tally;
use consensus_bench_load::recorder::{PackedHistogram, WindowRecord};
use consensus_bench_stats::bootstrap_interval;

use crate::resources::HeapSpent;

const RESAMPLES: usize = 200;

/// A phase is disturbed if the generator's p99 lateness exceeds both this time and this share of the median.
const LATENESS_FLOOR_NS: f64 = 100_000.0;
const LATENESS_SHARE_OF_P50: f64 = 0.1;

/// Returns the metrics of one phase.
pub fn phase_metrics(record: &PhaseRecord, floors: Floors, seed: u64) -> Vec<Metric> {
    let phase = PhaseTotals { record, seed };
    let mut metrics = phase.declared(floors);
    for (key, quantile) in metric::RESPONSE_PERCENTILES {
        metrics.push(phase.quantile(key, quantile, |recorder| &recorder.requests.response));
    }
    metrics.push(phase.quantile(metric::SERVICE_NS_P50, 0.5, |recorder| &recorder.service));
    metrics.push(phase.quantile(metric::SERVICE_NS_P99, 0.99, |recorder| &recorder.service));
    metrics.push(phase.quantile(metric::QUEUE_DELAY_NS_P99, 0.99, |recorder| &recorder.queue_delay));
    metrics.extend(phase.generator_metrics());
    metrics.retain(|metric| metric.value.is_finite());
    metrics
}

/// Returns the reasons why a phase's wall-clock numbers are unreliable, given its metrics.
pub fn disturbances(metrics: &[Metric]) -> Vec<String> {
    let value = |key: &Key| metrics.iter().find(|metric| metric.key == key).map(|metric| metric.value);
    let mut reasons = Vec::new();
    if let (Some(lateness), Some(p50)) = (value(metric::LATENESS_NS_P99), value(metric::RESPONSE_NS_P50)) {
        let limit = LATENESS_FLOOR_NS.max(LATENESS_SHARE_OF_P50 * p50);
        if lateness > limit {
            reasons.push(format!(
                "1 % of requests were sent more than {:.0} µs late (limit {:.0} µs)",
                lateness / 1e3,
                limit / 1e3
            ));
        }
    }
    if let Some(achieved) =
        value(metric::ACHIEVED_OVER_OFFERED).filter(|&achieved| achieved < ACHIEVED_AT_LEAST)
    {
        reasons.push(format!("the generator reached {:.1} % of the offered load", achieved * 100.0));
    }
    reasons.extend(value(metric::RUN_DELAY_RATIO).and_then(run_delay_warning));
    reasons
}

/// Converts an interval's record to the form stored in results.
pub fn interval(record: &IntervalRecord, phase_start_ns: u64) -> Interval {
    let Tally { counts, response } = &record.window.requests;
    let response = response.unpack();
    let spent = counter_delta(record);
    let protocol = spent.of(MessageKind::Protocol);
    Interval {
        start_s: (record.start_ns - phase_start_ns) as f64 / 1e9,
        duration_s: record.duration_ns as f64 / 1e9,
        offered_per_s: record.offered_per_s,
        sent: counts.due,
        answered: Some(counts.answered),
        succeeded: counts.arrived,
        failed: counts.unanswered(),
        mean_ns: if response.is_empty() { 0.0 } else { response.mean() },
        p95_ns: response.value_at_quantile(0.95),
        p99_ns: response.value_at_quantile(0.99),
        p50_ns: response.value_at_quantile(0.5),
        cpu_ns: record.cpu.map(|cpu| cpu.others_ns()),
        messages: protocol.messages,
        bytes: protocol.bytes,
        syncs: spent.syncs,
        reached: record.covered_ns as f64 / record.duration_ns.max(1) as f64,
    }
}

struct PhaseTotals<'a> {
    record: &'a PhaseRecord,
    seed: u64,
}

impl PhaseTotals<'_> {
    /// Returns the sum of `numerator` divided by the sum of `denominator`, with its bootstrap interval.
    fn ratio(
        &self,
        key: &Key,
        numerator: impl Fn(&IntervalRecord) -> f64,
        denominator: impl Fn(&IntervalRecord) -> f64,
    ) -> Metric {
        let blocks = self.record.intervals.iter().map(|block| (numerator(block), denominator(block)));
        ratio_of_blocks(key, &blocks.collect::<Vec<_>>(), self.seed)
    }

    fn quantile(&self, key: &Key, quantile: f64, of: impl Fn(&WindowRecord) -> &PackedHistogram) -> Metric {
        let blocks: Vec<&PackedHistogram> = self.record.windows().map(of).collect();
        quantile_of_blocks(key, quantile, &blocks, self.seed)
    }

    /// Returns the metrics that have a formula, and their ratios to their floors.
    fn declared(&self, floors: Floors) -> Vec<Metric> {
        let windows: Vec<Window> = self.record.intervals.iter().map(window_of).collect();
        let over_windows = |key: &Key| {
            let formula = key.quantity().formula?;
            let fractions: Option<Vec<_>> = windows.iter().map(|window| formula.fraction(window)).collect();
            Some(ratio_of_blocks(key, &fractions?, self.seed))
        };
        let batch = over_windows(metric::COMMANDS_PER_PROPOSAL).map_or(f64::NAN, |batch| batch.value);
        let is_counted = self.record.intervals.iter().any(|block| has_counters(&block.observed.1.total()));

        let mut metrics = Vec::new();
        for (key, formula) in metric::formulas_in(TimeBase::Real) {
            let Some(metric) = over_windows(key) else { continue };
            // A cluster without counters reports zeros, which are no measurements. Its clients' counts are.
            let is_of_clients = key == metric::THROUGHPUT_PER_S || key == metric::SUCCESS_RATIO;
            if metric.value == 0.0 && (formula.omits_zero || !is_counted && !is_of_clients) {
                continue;
            }
            let over_floor = formula.floor.map(|floor| over_floor(&metric, floor(&floors, batch)));
            metrics.push(metric);
            metrics.extend(over_floor);
        }
        metrics
    }

    /// Returns metrics of how well the generator kept its schedule, and of the run delay.
    fn generator_metrics(&self) -> Vec<Metric> {
        let lateness = self.record.lateness();
        let late = lateness.value_at_quantile(0.99) as f64;
        let mut metrics = vec![
            Metric::measured(metric::LATENESS_NS_P99, late, None, lateness.len()),
            // A generator that misses the rate either takes longer or skips part of the schedule.
            self.ratio(
                metric::ACHIEVED_OVER_OFFERED,
                |block| block.covered_ns as f64,
                |block| block.duration_ns as f64,
            ),
        ];
        if let Some(ratio) = self.record.run_delay_ratio {
            metrics.push(Metric::measured(metric::RUN_DELAY_RATIO, ratio, None, 1));
        }
        metrics
    }
}

/// Returns a quantile of all blocks combined, with its bootstrap interval over the blocks.
fn quantile_of_blocks(key: &Key, quantile: f64, blocks: &[&PackedHistogram], seed: u64) -> Metric {
    let counts = BlockCounts::of(blocks);
    let all: Vec<usize> = (0..blocks.len()).collect();
    let value = counts.quantile(quantile, &all.iter().collect::<Vec<_>>());
    let bounds = bootstrap_interval(&all, RESAMPLES, seed, |drawn| counts.quantile(quantile, drawn));
    let n = blocks.iter().map(|histogram| histogram.len()).sum();
    Metric::measured(key, value, bounds, n)
}

/// Returns the sum of the numerators divided by the sum of the denominators, with its bootstrap interval over the
/// blocks.
fn ratio_of_blocks(key: &Key, blocks: &[(f64, f64)], seed: u64) -> Metric {
    let total = |blocks: &[&(f64, f64)]| {
        let (above, below) = blocks.iter().fold((0.0, 0.0), |sum, block| (sum.0 + block.0, sum.1 + block.1));
        above / below
    };
    let value = total(&blocks.iter().collect::<Vec<_>>());
    let most = if key.has_quantity_of(metric::SUCCESS_RATIO) { 1.0 } else { f64::INFINITY };
    let bounds =
        bootstrap_interval(blocks, RESAMPLES, seed, total).map(|(lower, upper)| (lower, upper.min(most)));
    let n = blocks.iter().map(|block| block.1).sum::<f64>() as u64;
    Metric::measured(key, value, bounds, n)
}

/// Returns a cost divided by its floor.
fn over_floor(cost: &Metric, floor: f64) -> Metric {
    Metric {
        key: cost.key.with(Variant::OverFloor),
        value: cost.value / floor,
        lower: cost.lower.map(|lower| lower / floor),
        upper: cost.upper.map(|upper| upper / floor),
        ..cost.clone()
    }
}

/// Returns the counts of an interval.
fn window_of(block: &IntervalRecord) -> Window {
    Window {
        duration_ns: block.duration_ns,
        requests: block.counts(),
        commits: block.counts().arrived,
        counters: Some(counter_delta(block)),
        cpu_ns: block.cpu.map(|cpu| cpu.others_ns()),
        generator_cpu_ns: block.cpu.map(|cpu| cpu.thread_ns),
        allocations: block.heap.as_ref().map(HeapSpent::allocations_of_others),
        allocated_bytes: block.heap.as_ref().map(HeapSpent::allocated_bytes_of_others),
    }
}

/// Returns whether the replicas report counters. Those that do count at least their proposals or messages.
fn has_counters(total: &Counters) -> bool {
    total.proposals > 0 || total.traffic.iter().any(|traffic| traffic.messages > 0)
}

/// Returns the change in the cluster's counters during an interval.
fn counter_delta(block: &IntervalRecord) -> Counters {
    block.observed.1.total() - block.observed.0.total()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_interval_of_a_success_ends_at_all_requests() {
        let blocks = [(100.0, 100.0), (100.0, 100.0), (100.0, 100.0), (100.0, 100.0), (60.0, 100.0)];
        assert_eq!(ratio_of_blocks(metric::SUCCESS_RATIO, &blocks, 1).upper, Some(1.0));
    }

    fn named(name: &str, value: f64) -> Metric {
        Metric::measured(&Key::parse(name), value, None, 1)
    }

    #[test]
    fn a_run_is_disturbed_by_lateness_shortfall_or_run_delay() {
        let run = |lateness, p50, achieved, delay| {
            disturbances(&[
                named("lateness_ns_p99", lateness),
                named("response_ns_p50", p50),
                named("achieved_over_offered", achieved),
                named("run_delay_ratio", delay),
            ])
            .len()
        };
        assert_eq!(run(90_000.0, 10_000.0, 1.0, 0.01), 0);
        assert_eq!(run(110_000.0, 10_000.0, 1.0, 0.01), 1);
        assert_eq!(run(110_000.0, 2_000_000.0, 1.0, 0.01), 0, "a tenth of the median is allowed");
        assert_eq!(run(90_000.0, 10_000.0, 0.99, 0.01), 1);
        assert_eq!(run(90_000.0, 10_000.0, 1.0, 0.03), 1);
    }
}
