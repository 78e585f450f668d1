//! Detailed latency metrics: all percentiles, the mean, the standard deviation and the parts of the service time.

use consensus_bench_data::metric::{self, Key, Variant};
use consensus_bench_data::results::Metric;
use consensus_bench_load::generator::{LatencyPart, OutsideStalls, PhaseRecord};
use consensus_bench_load::recorder::{PackedHistogram, WindowRecord};
use consensus_bench_stats::bootstrap_interval;

use super::{PhaseTotals, RESAMPLES, quantile_of_blocks};

/// Returns the detailed latency metrics of a phase, which supplement the metrics of every phase.
pub(crate) fn latency_metrics(record: &PhaseRecord, seed: u64) -> Vec<Metric> {
    let phase = PhaseTotals { record, seed };
    let responses: Vec<_> = record.windows().map(|window| &window.requests.response).collect();
    let mut metrics = distribution(&responses, Variant::Plain, seed);
    metrics.push(phase.mean(metric::SERVICE_NS_MEAN, |recorder| recorder.service_total_ns));
    for part in LatencyPart::ALL {
        let [mean, p50, p99] = metric::of_stage(part);
        metrics.push(phase.mean(mean, |recorder| recorder.parts.total_ns(part)));
        for (key, quantile) in [(p50, 0.5), (p99, 0.99)] {
            metrics.push(phase.quantile(key, quantile, |recorder| recorder.parts.histogram(part)));
        }
    }
    metrics.push(phase.mean(metric::CONSENSUS_NS_MEAN, |recorder| {
        recorder.parts.total_ns(LatencyPart::Replication) + recorder.parts.total_ns(LatencyPart::QuorumWait)
    }));
    metrics.retain(|metric| metric.value.is_finite());
    metrics
}

/// Returns the further percentiles, the mean and the standard deviation of the requests that no stall delayed.
pub(crate) fn latency_metrics_outside_stalls(windows: &[&OutsideStalls], seed: u64) -> Vec<Metric> {
    let responses: Vec<_> = windows.iter().map(|window| &window.response).collect();
    distribution(&responses, Variant::OutsideStalls, seed)
}

/// Returns the further percentiles, the mean and the standard deviation of these blocks of response times.
fn distribution(blocks: &[&PackedHistogram], variant: Variant, seed: u64) -> Vec<Metric> {
    let percentiles = metric::FURTHER_PERCENTILES
        .map(|(key, quantile)| quantile_of_blocks(&key.with(variant), quantile, blocks, seed));
    let moments = Moments::of(blocks);
    let mean = moments.metric(&metric::RESPONSE_NS_MEAN.with(variant), seed, PowerSums::mean);
    let deviation = moments.metric(&metric::RESPONSE_NS_SD.with(variant), seed, PowerSums::deviation);
    percentiles.into_iter().chain([mean, deviation]).collect()
}

impl PhaseTotals<'_> {
    /// Returns the mean over acknowledged requests of a time whose exact sum is known.
    fn mean(&self, key: &Key, total_ns: impl Fn(&WindowRecord) -> u64) -> Metric {
        self.ratio(key, |block| total_ns(&block.window) as f64, |block| block.counts().answered as f64)
    }
}

/// Sums of powers of a block's response times, from its histogram.
#[derive(Clone, Copy, Default)]
struct PowerSums {
    count: f64,
    first: f64,
    second: f64,
}

impl PowerSums {
    fn mean(self) -> f64 {
        self.first / self.count
    }

    fn deviation(self) -> f64 {
        (self.second / self.count - self.mean().powi(2)).max(0.0).sqrt()
    }
}

struct Moments(Vec<PowerSums>);

impl Moments {
    fn of(blocks: &[&PackedHistogram]) -> Self {
        let sum = |block: &&PackedHistogram| {
            let mut sum = PowerSums::default();
            for &(value, count) in block.steps() {
                let value = value as f64;
                let count = count as f64;
                sum.count += count;
                sum.first += count * value;
                sum.second += count * value * value;
            }
            sum
        };
        Moments(blocks.iter().map(sum).collect())
    }

    fn metric(&self, key: &Key, seed: u64, of: impl Fn(PowerSums) -> f64) -> Metric {
        let total = |blocks: &[&PowerSums]| {
            let add = |a: PowerSums, b: &&PowerSums| PowerSums {
                count: a.count + b.count,
                first: a.first + b.first,
                second: a.second + b.second,
            };
            of(blocks.iter().fold(PowerSums::default(), add))
        };
        let value = total(&self.0.iter().collect::<Vec<_>>());
        let bounds = bootstrap_interval(&self.0, RESAMPLES, seed, total);
        Metric::measured(key, value, bounds, self.0.iter().map(|sum| sum.count).sum::<f64>() as u64)
    }
}
