//! Per-generator metrics for a load with several generators. A generator that differs from the others indicates a host
//! or a link that differs.

use consensus_bench_data::metric::{self, Key, Part};
use consensus_bench_data::results::{Better, Metric};
use consensus_bench_load::generator::OutsideStalls;
use consensus_bench_load::recorder::PackedHistogram;

use super::{quantile_of_blocks, ratio_of_blocks};

/// The measurements of one generator in one phase.
pub(crate) struct GeneratorRecord {
    /// The generator's name, which is derived from its host.
    pub(crate) name: String,
    /// The response times of each interval.
    pub(crate) responses: Vec<PackedHistogram>,
    /// The response times outside the stalls of the generator's machine. It is empty if that machine was not watched.
    pub(crate) outside_stalls: Vec<OutsideStalls>,
}

impl GeneratorRecord {
    pub(crate) fn metrics(&self, seed: u64) -> Vec<Metric> {
        let own = |key: &Key| key.at(Part::Host(self.name.clone()));
        let responses: Vec<&PackedHistogram> = self.responses.iter().collect();
        let quantile = |(key, quantile)| Metric {
            better: Better::Neither,
            ..quantile_of_blocks(&own(key), quantile, &responses, seed)
        };
        let mut metrics: Vec<Metric> =
            [(metric::RESPONSE_NS_P50, 0.5), (metric::RESPONSE_NS_P99, 0.99)].map(quantile).into();
        let shares = self
            .outside_stalls
            .iter()
            .map(|window| (window.left_out as f64, (window.left_out + window.response.len()) as f64));
        metrics.push(ratio_of_blocks(&own(metric::STALLED_SHARE), &shares.collect::<Vec<_>>(), seed));
        metrics.retain(|metric| metric.value.is_finite());
        metrics
    }
}

/// Names each generator after its host. Further generators on the same host are numbered.
pub(crate) fn names(hosts: &[&str]) -> Vec<String> {
    let name = |(index, host): (usize, &&str)| {
        let turn = hosts[..index].iter().filter(|other| *other == host).count() + 1;
        // The name becomes part of a tag in histogram logs.
        let host: String = host
            .chars()
            .map(|letter| if letter.is_whitespace() || letter == ',' { '-' } else { letter })
            .collect();
        if turn == 1 { host } else { format!("{host}-{turn}") }
    };
    hosts.iter().enumerate().map(name).collect()
}

#[cfg(test)]
mod tests {
    use hdrhistogram::Histogram;

    use super::*;

    #[test]
    fn generators_are_named_after_their_hosts() {
        assert_eq!(names(&["a", "b", "a", "a"]), ["a", "b", "a-2", "a-3"]);
        assert_eq!(names(&["this machine"]), ["this-machine"]);
    }

    #[test]
    fn a_generator_has_its_own_percentiles() {
        let mut times = Histogram::new_with_bounds(1, 1_000_000, 3).unwrap();
        (1..=100).for_each(|value| times.record(value * 1_000).unwrap());
        let record = GeneratorRecord {
            name: "a".into(),
            responses: vec![PackedHistogram::of(&times); 4],
            outside_stalls: Vec::new(),
        };
        let metrics = record.metrics(1);
        let names: Vec<&str> = metrics.iter().map(|metric| metric.key.name()).collect();
        assert_eq!(names, ["response_ns_p50@a", "response_ns_p99@a"]);
        assert!((metrics[0].value / 50_000.0 - 1.0).abs() < 0.01);
    }
}
