//! Computes a phase's resource metrics from its samples.
//!
//! The growth of memory includes logs in memory and the records of the safety check. Its interval is too
//! narrow if memory grows in a few large steps. In the machine's share, I/O wait counts as idle, and stolen
//! time as busy.

use std::collections::BTreeSet;

use consensus_bench_data::metric::{self, Key, Part};
use consensus_bench_data::results::{MemoryLevel, Metric, ResourceSample};
use consensus_bench_load::machine::CLIENTS_THREAD;
use consensus_bench_stats::{Estimate, bootstrap_interval, theil_sen};

use super::servers::HOST_PREFIX;
use super::{CLUSTER_THREAD, GENERATOR_THREAD, SAMPLER_THREAD};

/// The number of blocks into which samples are grouped for confidence intervals. Adjacent samples are correlated,
/// because a queue or a full page cache outlasts one sample. The blocks play the role that a phase's intervals play for
/// client metrics.
const BLOCKS: usize = 12;
/// The minimum number of samples per block. Fewer samples give fewer blocks.
const MIN_BLOCK_SAMPLES: usize = 2;
const RESAMPLES: usize = 200;

/// Returns the samples that lie within a period, given in seconds on the samples' clock.
pub fn within(samples: &[ResourceSample], from_s: f64, until_s: f64) -> &[ResourceSample] {
    let start = samples.partition_point(|sample| sample.at_s - sample.interval_s < from_s);
    let end = samples.partition_point(|sample| sample.at_s <= until_s);
    samples.get(start..end).unwrap_or_default()
}

/// Returns a phase's resource metrics. Rates and shares are time-weighted means with bootstrap intervals over blocks,
/// and levels are the highest sample. Values that the system does not report are omitted.
pub(crate) fn resource_metrics(samples: &[ResourceSample], seed: u64) -> Vec<Metric> {
    let phase = PhaseSamples { samples, seed };
    let thread = |name: &'static str| move |sample: &ResourceSample| sample.cpu_threads.get(name).copied();
    let rate = |of: fn(&ResourceSample) -> f64| move |sample: &ResourceSample| Some(of(sample));
    let mut metrics = vec![
        phase.mean(metric::CPU_PROCESS_CORES, |sample| sample.cpu_process),
        phase.mean(metric::CPU_MACHINE_SHARE, |sample| sample.cpu_machine),
        phase.mean(metric::CLUSTER_THREAD_CORES, thread(CLUSTER_THREAD)),
        phase.mean(metric::GENERATOR_THREAD_CORES, generator_cores),
        phase.mean(metric::SAMPLER_THREAD_CORES, thread(SAMPLER_THREAD)),
        phase.mean(metric::RUN_DELAY_SHARE, |sample| sample.run_delay),
        phase.highest(metric::RSS_BYTES_MAX, |sample| sample.rss_bytes),
        phase.highest(metric::HEAP_LIVE_BYTES_MAX, |sample| sample.heap_live_bytes),
        phase.highest(metric::MEMORY_USED_BYTES_MAX, |sample| sample.memory_used_bytes),
        phase.growth(),
        phase.mean(metric::OS_NETWORK_BYTES_PER_S, |sample| sample.os_network_bytes_per_s),
        phase.mean(metric::TRANSPORT_BYTES_PER_S, rate(|sample| sample.transport_bytes_per_s)),
        phase.mean(metric::TRANSPORT_MESSAGES_PER_S, rate(|sample| sample.transport_messages_per_s)),
        phase.mean(metric::LOG_BYTES_PER_S, rate(|sample| sample.log_bytes_per_s)),
        phase.mean(metric::SYNCS_PER_S, rate(|sample| sample.syncs_per_s)),
        phase.mean(metric::STORAGE_WRITE_BYTES_PER_S, |sample| sample.storage_write_bytes_per_s),
        phase.mean(metric::CPU_PRESSURE_SHARE, |sample| sample.pressure_cpu),
        phase.mean(metric::IO_PRESSURE_SHARE, |sample| sample.pressure_io),
        phase.mean(metric::MEMORY_PRESSURE_SHARE, |sample| sample.pressure_memory),
    ];
    let names: BTreeSet<&String> = samples.iter().flat_map(|sample| sample.cpu_threads.keys()).collect();
    metrics.extend(names.into_iter().filter_map(|name| {
        let host = name.strip_prefix(HOST_PREFIX)?;
        let busy = |sample: &ResourceSample| sample.cpu_threads.get(name).copied();
        Some(phase.mean(&metric::BUSY_CORES.at(Part::Host(host.into())), busy))
    }));
    // The load average is already a one-minute mean, so its samples cannot give a confidence interval.
    let load = phase.mean(metric::LOAD_AVERAGE, |sample| sample.load_average_1m);
    metrics.push(load.map(|load| Metric { lower: None, upper: None, ..load }));
    metrics.into_iter().flatten().collect()
}

/// Returns the cores that the generator used, with the clients through which it reaches other processes.
fn generator_cores(sample: &ResourceSample) -> Option<f64> {
    Some(sample.cpu_threads.get(GENERATOR_THREAD)? + sample.cpu_threads.get(CLIENTS_THREAD).unwrap_or(&0.0))
}

/// The growth rate of memory.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct MemoryGrowth {
    /// The measured level: the heap if it is counted, and resident memory otherwise.
    pub of: MemoryLevel,
    /// The growth in bytes per second, with its 95 % interval.
    pub bytes_per_s: Estimate,
}

/// Returns the growth rate of memory as the Theil–Sen slope through the block means, or `None` with fewer than two
/// blocks. It includes a protocol's in-memory logs and the data that the harness keeps to check them.
pub(crate) fn memory_growth(samples: &[ResourceSample]) -> Option<MemoryGrowth> {
    let slope = |level: fn(&ResourceSample) -> Option<u64>| -> Option<Estimate> {
        let points: Option<Vec<(f64, f64)>> = blocks(samples).map(|block| mean_point(block, level)).collect();
        theil_sen(&points?)
    };
    let heap = slope(|sample| sample.heap_live_bytes);
    match heap {
        Some(bytes_per_s) => Some(MemoryGrowth { of: MemoryLevel::Heap, bytes_per_s }),
        None => {
            let bytes_per_s = slope(|sample| sample.rss_bytes)?;
            Some(MemoryGrowth { of: MemoryLevel::Rss, bytes_per_s })
        }
    }
}

/// Returns the mean time and mean level of a block, or `None` if a sample lacks the level.
fn mean_point(block: &[ResourceSample], level: fn(&ResourceSample) -> Option<u64>) -> Option<(f64, f64)> {
    let mut sum = (0.0, 0.0);
    for sample in block {
        sum = (sum.0 + sample.at_s, sum.1 + level(sample)? as f64);
    }
    let count = block.len() as f64;
    Some((sum.0 / count, sum.1 / count))
}

/// Splits samples into blocks.
fn blocks(samples: &[ResourceSample]) -> impl Iterator<Item = &[ResourceSample]> {
    samples.chunks(samples.len().div_ceil(BLOCKS).max(MIN_BLOCK_SAMPLES))
}

struct PhaseSamples<'a> {
    samples: &'a [ResourceSample],
    seed: u64,
}

impl PhaseSamples<'_> {
    /// Returns the time-weighted mean, or `None` if no sample has the value.
    fn mean(&self, key: &Key, of: impl Fn(&ResourceSample) -> Option<f64>) -> Option<Metric> {
        // Each block's time-weighted sum and its duration.
        let parts: Vec<(f64, f64)> = blocks(self.samples)
            .map(|block| {
                block.iter().fold((0.0, 0.0), |sum, sample| match of(sample) {
                    Some(value) => (sum.0 + value * sample.interval_s, sum.1 + sample.interval_s),
                    None => sum,
                })
            })
            .filter(|part| part.1 > 0.0)
            .collect();
        let mean = |parts: &[&(f64, f64)]| {
            let (sum, time) = parts.iter().fold((0.0, 0.0), |sum, part| (sum.0 + part.0, sum.1 + part.1));
            sum / time
        };
        let value = mean(&parts.iter().collect::<Vec<_>>());
        let bounds = bootstrap_interval(&parts, RESAMPLES, self.seed, mean);
        let known = self.samples.iter().filter(|sample| of(sample).is_some()).count();
        finite_metric(key, value, bounds, known)
    }

    fn highest(&self, key: &Key, of: impl Fn(&ResourceSample) -> Option<u64>) -> Option<Metric> {
        let known = self.samples.iter().filter_map(&of).count();
        let highest = self.samples.iter().filter_map(of).max()?;
        finite_metric(key, highest as f64, None, known)
    }

    fn growth(&self) -> Option<Metric> {
        let Estimate { value, interval } = memory_growth(self.samples)?.bytes_per_s;
        finite_metric(metric::MEMORY_GROWTH_BYTES_PER_S, value, interval, self.samples.len())
    }
}

/// Returns the metric, or `None` if the value is not finite.
fn finite_metric(key: &Key, value: f64, bounds: Option<(f64, f64)>, n: usize) -> Option<Metric> {
    value.is_finite().then(|| Metric::measured(key, value, bounds, n as u64))
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::results::Class;

    use super::*;

    fn sample(index: u32, interval_s: f64) -> ResourceSample {
        ResourceSample {
            at_s: f64::from(index + 1) * interval_s,
            interval_s,
            cpu_process: Some(1.0 + 0.1 * f64::from(index % 3)),
            cpu_threads: [(CLUSTER_THREAD.to_string(), 0.75)].into(),
            rss_bytes: Some(1_000 + u64::from(index % 7)),
            transport_bytes_per_s: 100.0,
            load_average_1m: Some(2.0),
            ..ResourceSample::default()
        }
    }

    fn samples(count: u32) -> Vec<ResourceSample> {
        (0..count).map(|index| sample(index, 0.05)).collect()
    }

    fn named<'a>(metrics: &'a [Metric], name: &str) -> Option<&'a Metric> {
        metrics.iter().find(|metric| metric.key.name() == name)
    }

    #[test]
    fn within_returns_only_fully_contained_samples() {
        let samples: Vec<_> = (0..10).map(|index| sample(index, 1.0)).collect();
        let ends = |from, until| {
            within(&samples, from, until).iter().map(|sample| sample.at_s as u32).collect::<Vec<_>>()
        };
        assert_eq!(ends(2.0, 5.0), [3, 4, 5]);
        assert_eq!(ends(2.5, 4.5), [4]);
        assert_eq!(ends(-1.0, 99.0).len(), 10);
        assert!(ends(9.5, 9.9).is_empty() && ends(5.0, 2.0).is_empty());
    }

    #[test]
    fn means_are_time_weighted_and_levels_are_maxima() {
        let mut uneven = samples(60);
        // This sample is three times as long as the others.
        uneven.push(ResourceSample {
            at_s: 3.15,
            interval_s: 0.15,
            cpu_process: Some(4.1),
            ..sample(0, 0.05)
        });
        let metrics = resource_metrics(&uneven, 1);
        let cpu = named(&metrics, "cpu_process_cores").unwrap();
        assert!((cpu.value - (60.0 * 1.1 + 3.0 * 4.1) / 63.0).abs() < 1e-12, "{cpu:?}");
        assert!(cpu.lower.unwrap() < cpu.value && cpu.value < cpu.upper.unwrap());
        assert_eq!((cpu.n, cpu.class), (61, Class::Cpu));
        assert_eq!(named(&metrics, "rss_bytes_max").unwrap().value, 1_006.0);
        let cluster = named(&metrics, "cluster_thread_cores").unwrap();
        assert!((cluster.value - 0.75).abs() < 1e-12);
        let load = named(&metrics, "load_average").unwrap();
        assert_eq!((load.value, load.lower), (2.0, None));
    }

    #[test]
    fn unreported_values_are_omitted() {
        let metrics = resource_metrics(&samples(60), 1);
        for name in
            ["generator_thread_cores", "heap_live_bytes_max", "io_pressure_share", "cpu_machine_share"]
        {
            assert!(named(&metrics, name).is_none(), "{name}");
        }
        assert_eq!(named(&metrics, "syncs_per_s").unwrap().value, 0.0);
        assert_eq!(resource_metrics(&[], 1), []);
        let one = resource_metrics(&samples(1), 1);
        assert_eq!(named(&one, "transport_bytes_per_s").unwrap().lower, None);
        assert!(named(&one, "memory_growth_bytes_per_s").is_none());
    }

    #[test]
    fn interval_is_wider_for_correlated_samples() {
        let width = |of: fn(u32) -> bool| {
            let wave = (0..120).map(|index| ResourceSample {
                cpu_process: Some(if of(index) { 2.0 } else { 0.0 }),
                ..sample(index, 0.05)
            });
            let metrics = resource_metrics(&wave.collect::<Vec<_>>(), 3);
            let cpu = named(&metrics, "cpu_process_cores").unwrap();
            assert!((cpu.value - 1.0).abs() < 1e-9);
            cpu.upper.unwrap() - cpu.lower.unwrap()
        };
        // The same values, first alternating and then in runs of 30 samples.
        assert!(width(|index| index % 2 == 0) < 0.01);
        assert!(width(|index| index % 60 < 30) > 0.5);
    }

    #[test]
    fn growth_uses_the_heap_or_falls_back_to_resident_memory() {
        let mut samples = samples(60);
        for (index, sample) in samples.iter_mut().enumerate() {
            sample.rss_bytes = Some(1_000_000);
            sample.heap_live_bytes = Some(500_000 + 1_000 * index as u64 + (index as u64 * 37) % 11);
        }
        let heap = memory_growth(&samples).unwrap();
        assert_eq!(heap.of, MemoryLevel::Heap);
        // A thousand bytes every 50 ms.
        assert!((heap.bytes_per_s.value - 20_000.0).abs() < 20.0, "{heap:?}");
        let (low, high) = heap.bytes_per_s.interval.unwrap();
        assert!(low <= 20_000.0 && 20_000.0 <= high, "{heap:?}");
        samples[30].heap_live_bytes = None;
        let rss = memory_growth(&samples).unwrap();
        assert_eq!((rss.of, rss.bytes_per_s.value), (MemoryLevel::Rss, 0.0));
    }
}
