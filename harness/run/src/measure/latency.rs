//! Detailed latency metrics: all percentiles, the mean, the standard deviation and the parts of the service time.

use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::results::Metric;
use consensus_bench_load::load::{LatencyPart, PhaseRecord, Recorder};
use consensus_bench_stats::bootstrap_interval;

use super::{PhaseTotals, RESAMPLES};

/// Returns the detailed latency metrics of a phase, which supplement the metrics of every phase.
pub fn latency_metrics(record: &PhaseRecord, seed: u64) -> Vec<Metric> {
    let phase = PhaseTotals { record, seed };
    let mut metrics = Vec::new();
    for (key, quantile) in
        [(metric::RESPONSE_NS_P75, 0.75), (metric::RESPONSE_NS_P90, 0.9), (metric::RESPONSE_NS_P9999, 0.9999)]
    {
        metrics.push(phase.quantile(key, quantile, |recorder| &recorder.response));
    }
    let moments = Moments::from_phase(record);
    metrics.push(moments.metric(metric::RESPONSE_NS_MEAN, seed, PowerSums::mean));
    metrics.push(moments.metric(metric::RESPONSE_NS_SD, seed, PowerSums::deviation));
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

impl PhaseTotals<'_> {
    /// Returns the mean over acknowledged requests of a time whose exact sum is known.
    fn mean(&self, key: &Key, total_ns: impl Fn(&Recorder) -> u64) -> Metric {
        self.ratio_of_ended(key, |recorder| (total_ns(recorder) as f64, recorder.service.len() as f64))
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
    fn from_phase(record: &PhaseRecord) -> Self {
        let recorders = record.intervals.iter().map(|block| &block.recorder).chain(record.tail.iter());
        let sum = |recorder: &Recorder| {
            let mut sum = PowerSums::default();
            for step in recorder.response.iter_recorded() {
                let value = step.value_iterated_to() as f64;
                let count = step.count_at_value() as f64;
                sum.count += count;
                sum.first += count * value;
                sum.second += count * value * value;
            }
            sum
        };
        Moments(recorders.map(sum).collect())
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
