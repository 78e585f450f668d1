//! Classifies the numbers of a fault. The benchmark ends every fault and leaves gaps between requests, so it can only
//! measure outages that are longer than these gaps and shorter than the fault.

use consensus_bench_stats::FEWEST_FOR_MEDIAN;

use super::{FEWEST_BEYOND, Number, NumberKind, TOO_FEW_SAMPLES};
use crate::metric;
use crate::results::declared::{Combination, Form, Kind};
use crate::results::headline::named;
use crate::results::key::Variant;
use crate::results::{Class, FaultCycle, FaultResult, Metric};

/// An outage must span at least this many consecutive requests. A shorter gap may just be a client switching replicas.
const MIN_OUTAGE_REQUESTS: f64 = 10.0;
/// An outage must also be this many times as long as the longest gap before the fault, because that period was observed
/// for a shorter time.
const CALM_GAP_FACTOR: f64 = 3.0;
/// A cluster without a majority counts as unavailable throughout the fault if its outage lasts this share of the fault.
const FULL_OUTAGE_SHARE: f64 = 0.9;
/// The corresponding share for other clusters. They still answer requests in flight, so their outage begins shortly
/// after the fault.
const FULL_OUTAGE_SHARE_TOLERATED: f64 = 0.95;

const NOT_RECOVERED: &str = "the cluster did not recover before the fault ended";
const NO_OUTAGE: &str = "gaps between commits are equally long without a fault";

impl Metric {
    /// Returns how this metric of an episode was combined over its cycles. Only a median has bounds, so a stored metric
    /// with bounds is one, whatever its quantity declares.
    pub fn combination(&self) -> Combination {
        if self.lower.is_some() { Combination::Median } else { self.key.combination() }
    }
}

impl FaultResult {
    /// Returns the metric with this name as a classified number.
    /// [`ScenarioResult::number`](crate::results::ScenarioResult::number) also takes the client's timeout into account.
    pub fn number(&self, name: impl AsRef<str>) -> Option<Number> {
        let metric = self.metric(name)?;
        let key = &metric.key;
        let number = self.classify_spread(metric);
        let is_outage = key.quantity().kind == Kind::Outage;
        let ends_with_outage =
            key.quantity().kind == Kind::Recovery || key.has_quantity_of(metric::RESPONSE_NS_P99_DURING);
        let ends_with_outage = self.tolerated && ends_with_outage;
        let Some(first) = self.cycles.first() else { return Some(number) };
        if key == metric::RESPONSE_NS_P99_DURING && metric.class != Class::Exact && !self.is_procedure() {
            let samples = first.rate_before_per_s * first.fault_ns as f64 / 1e9 * metric.n as f64;
            if samples / 100.0 < FEWEST_BEYOND {
                return Some(number.into_absent(TOO_FEW_SAMPLES));
            }
        }
        let resolution = self.resolution_ns();
        Some(match self.unrecovered_ns().filter(|_| is_outage || ends_with_outage) {
            Some(lasted)
                if metric.value
                    >= lasted
                        * if self.tolerated { FULL_OUTAGE_SHARE_TOLERATED } else { FULL_OUTAGE_SHARE } =>
            {
                number.into_bound(NumberKind::AtLeast, metric.value.min(lasted), NOT_RECOVERED)
            }
            _ if is_outage && metric.value < resolution => {
                number.into_bound(NumberKind::BelowResolution, resolution, NO_OUTAGE)
            }
            // The upper end reflects the fault's duration rather than the cluster, so the range is open.
            Some(lasted) if number.metric.upper.is_some_and(|upper| upper >= FULL_OUTAGE_SHARE * lasted) => {
                Number { metric: Metric { upper: None, ..number.metric }, ..number }
            }
            _ => number,
        })
    }

    /// Returns the metric with this name.
    pub fn metric(&self, name: impl AsRef<str>) -> Option<&Metric> {
        named(&self.metrics, name)
    }

    /// Returns whether the event is a procedure, which completes on its own instead of being ended by the benchmark.
    fn is_procedure(&self) -> bool {
        self.metric(metric::CHANGED_NS).is_some()
    }

    /// Classifies a value over cycles. A median has a 95 % interval, or a range if the cycles are few or are seeds. A
    /// share of requests has the range of its cycles.
    fn classify_spread(&self, metric: &Metric) -> Number {
        let mut number = Number::unqualified(metric);
        let key = &metric.key;
        let end = |end| {
            let end = self.metric(key.with(end)).filter(|_| key.variant() == Variant::Plain);
            end.map(|end| end.value)
        };
        let is_median = metric.combination() == Combination::Median && key.quantity().form != Form::Floor;
        if let (Some(lowest), Some(highest)) = (end(Variant::Lowest), end(Variant::Highest)) {
            number.kind = NumberKind::Range;
            number.metric.lower = Some(lowest);
            number.metric.upper = Some(highest);
        } else if metric.class != Class::Exact && is_median && (metric.n as usize) < FEWEST_FOR_MEDIAN {
            number.kind = NumberKind::Range;
        }
        number
    }

    /// Returns the shortest duration among the faults that ended before the cluster recovered.
    fn unrecovered_ns(&self) -> Option<f64> {
        // For a timeline, only the record shows which fault caused the outage.
        let longest_ns = self.cycles.iter().map(|cycle| cycle.unavailability_ns).max()? as f64;
        if let Some(recorded) =
            self.metric(metric::UNRECOVERED_NS).filter(|_| longest_ns >= self.resolution_ns())
        {
            return Some(recorded.value);
        }
        let lasted_throughout = |cycle: &&FaultCycle| match self.tolerated {
            true => {
                // If most requests were served during the fault, a long outage must have come after the fault.
                let due = cycle.rate_before_per_s * cycle.fault_ns as f64 / 1e9;
                let served_most = cycle.acknowledged_during as f64 > due / 2.0;
                let outage_ns = if served_most { 0 } else { cycle.unavailability_ns };
                let longest_ns = cycle.first_commit_ns.unwrap_or(u64::MAX).max(outage_ns);
                longest_ns as f64 >= FULL_OUTAGE_SHARE_TOLERATED * cycle.fault_ns as f64
            }
            false => cycle.unavailability_ns as f64 >= FULL_OUTAGE_SHARE * cycle.fault_ns as f64,
        };
        let faults = self.cycles.iter().filter(|_| !self.is_procedure());
        faults.filter(lasted_throughout).map(|cycle| cycle.fault_ns).min().map(|ns| ns as f64)
    }

    /// Returns the shortest outage that can be distinguished from no outage.
    pub(super) fn resolution_ns(&self) -> f64 {
        let rates = self.cycles.iter().map(|cycle| cycle.rate_before_per_s);
        let of_load = MIN_OUTAGE_REQUESTS * 1e9 / rates.fold(0.0, f64::max);
        let calm_gap = self.metric(metric::GAP_BEFORE_NS).map_or(0.0, |gap| gap.value);
        if of_load.is_finite() { of_load.max(CALM_GAP_FACTOR * calm_gap) } else { 0.0 }
    }
}
