//! The results of a ladder: the curve, the highest sustainable rate, and the CPU time at saturation.

use consensus_bench_data::metric;
use consensus_bench_data::plan::Plan;
use consensus_bench_data::results::{CurvePoint, Knee, KneeLimit, Metric};
use consensus_bench_data::row::Row;
use consensus_bench_data::summary::cpu_of_rung;
use consensus_bench_load::quantity;

use super::super::rung::{BUSY_CORES, Probe, Rung};
use super::{Ladder, SPEED_CHANGE_FACTOR};
use crate::measure::derived_metrics;
use crate::run::core_use::max_wait_share;

impl Ladder {
    /// Adds the ladder's metrics to the result of the scenario's phases.
    pub(in super::super) fn report(&self, scenario: &Plan, result: &mut Row) {
        derived_metrics(scenario, Some((self.knee(), self.curve())), result);
        if let Some(highest_rate) =
            result.metrics.iter_mut().find(|metric| metric.key == metric::SUSTAINABLE_PER_S)
        {
            self.set_range(highest_rate);
        }
        result.metrics.extend(self.saturated_cpu());
        let cpu =
            |rung: &Rung| Some(cpu_of_rung(rung.rate_per_s, rung.cpu_ns_per_commit()?, rung.probes.len()));
        result.metrics.extend(self.rungs.iter().filter_map(cpu));
        result.metrics.extend(self.fixed_computation());
        result.disturbed.extend(self.disturbance(max_wait_share(scenario)));
    }

    /// Returns the capacity in the machine's slowest period, if it was clearly below the highest rate. A slow period
    /// lasts for seconds, so a rate above this capacity cannot be sustained for long.
    pub(in super::super) fn slow_capacity_per_s(&self) -> Option<f64> {
        let highest_per_s = self.rungs[self.confirmed()?].rate_per_s;
        Some(self.lowest_capacity_per_s).filter(|lowest| SPEED_CHANGE_FACTOR * lowest < highest_per_s)
    }

    fn fixed_computation(&self) -> Option<Metric> {
        let mut times = self.computations_ns.clone();
        let middle = consensus_bench_stats::median(&mut times)?;
        let range = times.iter().copied().reduce(f64::min).zip(times.iter().copied().reduce(f64::max));
        Some(Metric::measured(metric::FIXED_COMPUTATION_NS, middle, range, times.len() as u64))
    }

    /// Returns the index of the highest confirmed rung that holds, or `None` if there is none or the ladder was
    /// stopped.
    fn confirmed(&self) -> Option<usize> {
        let is_confirmed = |&index: &usize| self.rungs[index].confirming && self.holds(index);
        (0..self.rungs.len()).rev().find(is_confirmed).filter(|_| self.steps.is_empty())
    }

    pub(super) fn knee(&self) -> Knee {
        let (criteria, held) = (self.criteria(), self.confirmed());
        let failed = Vec::from_iter(
            (held.map_or(0, |index| index + 1)..self.rungs.len())
                .filter(|&index| !self.holds(index) && self.steps.is_empty())
                .map(|index| &self.rungs[index]),
        );
        // Noise largely decides the rung just above the knee, so a saturated rung is used to identify the bottleneck.
        let saturated = failed.iter().find(|rung| rung.mostly(|probe| criteria.is_saturated(probe)));
        let misses_target =
            failed.first().is_some_and(|rung| !rung.mostly(|probe| criteria.meets_target(probe)));
        let limit = match saturated {
            Some(rung) if !misses_target && rung.mostly(|probe| criteria.is_generator_bound(probe)) => {
                KneeLimit::Generator
            }
            _ if held.is_some() && failed.is_empty() => KneeLimit::HighestRate,
            _ => KneeLimit::Target,
        };
        Knee {
            target_p99_ms: self.target.response_p99_ms,
            target_success: self.target.success,
            sustainable_per_s: held.map(|index| self.rungs[index].rate_per_s),
            broke_at_per_s: failed.first().map(|rung| rung.rate_per_s).filter(|_| limit == KneeLimit::Target),
            limit,
        }
    }

    /// Returns a point for each rung, from the medians of its probes.
    pub(super) fn curve(&self) -> Vec<CurvePoint> {
        let criteria = self.criteria();
        let point = |(index, rung): (usize, &Rung)| CurvePoint {
            offered_per_s: rung.rate_per_s,
            achieved_per_s: rung.median(|probe| criteria.achieved_per_s(probe)),
            success: rung.median(|probe| probe.success),
            p50_ns: rung.median(|probe| probe.p50_ns) as u64,
            p99_ns: rung.median(|probe| probe.p99_ns) as u64,
            held: self.holds(index),
            generator_kept_up: !rung.mostly(|probe| criteria.is_generator_bound(probe)),
            confirming: rung.confirming,
        };
        self.rungs.iter().enumerate().filter(|(_, rung)| !rung.probes.is_empty()).map(point).collect()
    }

    /// Sets the bounds of the highest rate. They cover the capacities that single probes measured, or else reach up to
    /// the rate that missed the latency target.
    fn set_range(&self, highest_rate: &mut Metric) {
        let (Some(index), criteria) = (self.confirmed(), self.criteria()) else { return };
        let probes = self.rungs[index..].iter().flat_map(|rung| &rung.probes);
        let capacities = probes.filter(|probe| criteria.is_saturated(probe) && criteria.meets_target(probe));
        let capacities = Vec::from_iter(capacities.map(|probe| criteria.achieved_per_s(probe)));
        let (held, broke) = (highest_rate.value, self.knee().broke_at_per_s);
        highest_rate.lower = Some(capacities.iter().copied().fold(held, f64::min));
        let highest = capacities.iter().copied().reduce(f64::max).filter(|&highest| highest > held);
        highest_rate.upper = broke.map(|broke| highest.unwrap_or(broke));
        highest_rate.n = if highest.is_some() { capacities.len() as u64 } else { 1 };
    }

    /// Returns the rung with the most commits per second among those that kept the replicas busy.
    fn busiest(&self) -> Option<&Rung> {
        let criteria = self.criteria();
        let achieved = |rung: &Rung| rung.median(|probe| criteria.achieved_per_s(probe));
        let is_busy = |rung: &&Rung| {
            rung.mostly(|probe| criteria.is_saturated(probe) && !criteria.is_generator_bound(probe))
                || rung.cpu_ns_per_commit().is_some_and(|cpu_ns| cpu_ns * achieved(rung) >= BUSY_CORES * 1e9)
        };
        self.rungs.iter().filter(is_busy).max_by(|a, b| achieved(a).total_cmp(&achieved(b)))
    }

    pub(super) fn saturated_cpu(&self) -> Option<Metric> {
        let rung = self.busiest().filter(|_| self.steps.is_empty())?;
        let all = || rung.probes.iter().filter_map(|probe| probe.cpu_ns_per_commit);
        let range = all().reduce(f64::min).zip(all().reduce(f64::max));
        Some(Metric::measured(
            metric::SATURATED_CPU_NS_PER_COMMIT,
            rung.cpu_ns_per_commit()?,
            range,
            all().count() as u64,
        ))
    }

    pub(super) fn disturbance(&self, max_wait_share: f64) -> Option<String> {
        let deciding = self.rungs[self.confirmed().unwrap_or(0)..].iter();
        let stolen = deciding.clone().map(Rung::stolen_share).fold(0.0, f64::max);
        let waited = deciding.map(|rung| rung.median(|probe: &Probe| probe.waited_share)).fold(0.0, f64::max);
        let shared = (waited > max_wait_share).then(|| {
            format!(
                "near the highest rate, other programs used the cluster's core for {} of the time",
                quantity::share(waited)
            )
        });
        let stolen = (stolen > max_wait_share.max(self.limits.precision)).then(|| {
            format!(
                "near the highest rate, the hypervisor took the cluster's core for {} of the time",
                quantity::share(stolen)
            )
        });
        shared.or(stolen).or_else(|| {
            let [slow, fast] = self.find_slowed_rung()?.1.map(|per_s| quantity::in_unit(per_s, "1/s"));
            Some(format!(
                "its capacity varied from {slow} to {fast}, as it does when the machine's speed changes"
            ))
        })
    }
}
