//! The results of a ladder: the curve, the highest sustainable rate, and the CPU time at saturation.
//!
//! A point of the curve is the median of its probes. Its percentiles include stalls of the machine, and a
//! probe of fewer than some hundred requests understates p99. If requests queued mostly in the generator, the
//! highest rate is only a lower bound.

use consensus_bench_data::metric;
use consensus_bench_data::results::{CurvePoint, Knee, KneeLimit, Metric, ScenarioResult};
use consensus_bench_data::scenario::Scenario;
use consensus_bench_data::summary::cpu_of_rung;
use consensus_bench_load::quantity;

use super::Ladder;
use crate::core_use::MAX_WAIT_SHARE;
use crate::measure::derived_metrics;
use crate::real_time::rung::{BUSY_CORES, Probe, Rung};

impl Ladder {
    /// Adds the ladder's metrics to the result of the scenario's phases.
    pub(in super::super) fn report(&self, scenario: &Scenario, result: &mut ScenarioResult) {
        derived_metrics(scenario, Some((self.knee(), self.curve())), result);
        let held_ns = self.passed_endurance_run().map(|_| self.endurance_s() * 1e9);
        result.metrics.extend(held_ns.map(|ns| Metric::measured(metric::SUSTAINED_FOR_NS, ns, None, 1)));
        result.metrics.extend(self.saturated_cpu());
        let cpu = |(rung, _): (&Rung, bool)| {
            Some(cpu_of_rung(rung.rate_per_s, rung.cpu_ns_per_commit()?, rung.probes.len()))
        };
        result.metrics.extend(self.rates_of_curve().into_iter().filter_map(cpu));
        result.metrics.extend(self.young_rate());
        result.metrics.extend(self.fixed_computation());
        result.disturbed.extend(self.disturbance());
    }

    /// Returns the rate that the short probes proposed for the first endurance run.
    pub(super) fn young_rate(&self) -> Option<Metric> {
        let proposed_per_s = self.endurance_runs.first()?.rate_per_s;
        Some(Metric::measured(metric::YOUNG_SUSTAINABLE_PER_S, proposed_per_s, None, 1))
    }

    fn fixed_computation(&self) -> Option<Metric> {
        let mut times = self.computations_ns.clone();
        let middle = consensus_bench_stats::median(&mut times)?;
        let range = times.iter().copied().reduce(f64::min).zip(times.iter().copied().reduce(f64::max));
        Some(Metric::measured(metric::FIXED_COMPUTATION_NS, middle, range, times.len() as u64))
    }

    /// Returns the measured rungs and endurance runs by ascending rate, each with whether it held. An endurance run
    /// overrules the short probes at its own rate, and those that held at a higher one.
    fn judged_rates(&self) -> Vec<(&Rung, bool)> {
        let criteria = self.criteria();
        let endurance_runs = || self.endurance_runs.iter().filter(|run| !run.probes.is_empty());
        let is_overruled = |rung: &Rung, held: bool| {
            endurance_runs()
                .any(|run| run.rate_per_s == rung.rate_per_s || held && run.rate_per_s < rung.rate_per_s)
        };
        let rungs = self.rungs.iter().enumerate().filter(|(_, rung)| !rung.probes.is_empty());
        let rungs = rungs.map(|(index, rung)| (rung, self.holds(index)));
        let mut all: Vec<_> = rungs.filter(|&(rung, held)| !is_overruled(rung, held)).collect();
        all.extend(endurance_runs().map(|run| (run, run.mostly(|probe| criteria.passes(probe)))));
        all.sort_by(|a, b| a.0.rate_per_s.total_cmp(&b.0.rate_per_s));
        all
    }

    /// Returns the judged rates, and those that looked for the maximum. One short probe proves no rate, so one that
    /// happened to pass above the knee is left out.
    fn rates_of_curve(&self) -> Vec<(&Rung, bool)> {
        let criteria = self.criteria();
        let missed = self.saturating_rungs.iter().filter(|rung| rung.mostly(|probe| !criteria.passes(probe)));
        self.judged_rates().into_iter().chain(missed.map(|rung| (rung, false))).collect()
    }

    /// Returns the rates above the sustained one that did not hold, in ascending order. A stopped search has none.
    fn failed_rates(&self) -> Vec<&Rung> {
        let sustained = self.passed_endurance_run().map_or(0.0, |run| run.rate_per_s);
        let failed =
            self.judged_rates().into_iter().filter(|(rung, held)| !held && rung.rate_per_s > sustained);
        failed.map(|(rung, _)| rung).filter(|_| self.has_searched()).collect()
    }

    pub(super) fn knee(&self) -> Knee {
        let criteria = self.criteria();
        let held = self.passed_endurance_run();
        let failed = self.failed_rates();
        let is_generator_bound = |rung: &Rung| rung.mostly(|probe| criteria.is_generator_bound(probe));
        // Noise largely decides the rung just above the knee, so a saturated rung is used to identify the bottleneck.
        let saturated = failed.iter().find(|rung| rung.mostly(|probe| criteria.is_saturated(probe)));
        let misses_target = failed.first().is_some_and(|rung| {
            !is_generator_bound(rung) && !rung.mostly(|probe| criteria.meets_target(probe))
        });
        let limit = match saturated {
            Some(rung) if !misses_target && is_generator_bound(rung) => KneeLimit::Generator,
            _ if held.is_some() && failed.is_empty() => KneeLimit::HighestRate,
            _ => KneeLimit::Target,
        };
        Knee {
            target_p99_ms: self.target.response_p99_ms,
            target_success: self.target.success,
            sustainable_per_s: held.map(|run| run.rate_per_s),
            broke_at_per_s: failed.first().map(|rung| rung.rate_per_s).filter(|_| limit == KneeLimit::Target),
            limit,
        }
    }

    /// Returns a point for each rate, from the medians of its probes and the success of them all.
    pub(super) fn curve(&self) -> Vec<CurvePoint> {
        let criteria = self.criteria();
        let point = |(rung, held): (&Rung, bool)| CurvePoint {
            offered_per_s: rung.rate_per_s,
            achieved_per_s: rung.median(|probe| criteria.achieved_per_s(probe)),
            success: rung.success(),
            p50_ns: rung.median(|probe| probe.p50_ns) as u64,
            p99_ns: rung.median(|probe| probe.p99_ns) as u64,
            held,
            generator_kept_up: !rung.mostly(|probe| criteria.is_generator_bound(probe)),
            confirming: rung.confirming,
        };
        self.rates_of_curve().into_iter().map(point).collect()
    }

    /// Returns the rung with the most commits per second among those that kept the replicas busy.
    fn busiest(&self) -> Option<&Rung> {
        let criteria = self.criteria();
        let achieved = |rung: &Rung| rung.median(|probe| criteria.achieved_per_s(probe));
        let is_busy = |rung: &&Rung| {
            rung.mostly(|probe| criteria.is_saturated(probe) && !criteria.is_generator_bound(probe))
                || rung.cpu_ns_per_commit().is_some_and(|cpu_ns| cpu_ns * achieved(rung) >= BUSY_CORES * 1e9)
        };
        self.rungs
            .iter()
            .chain(&self.saturating_rungs)
            .filter(is_busy)
            .max_by(|a, b| achieved(a).total_cmp(&achieved(b)))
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

    /// Returns the reason why the machine may have lowered the sustained rate. A rate that held is true whatever else
    /// ran, so only the lowest rate that failed is examined.
    pub(super) fn disturbance(&self) -> Option<String> {
        let failed = *self.failed_rates().first()?;
        let shares = [
            ("other programs used", failed.median(|probe: &Probe| probe.waited_share)),
            ("the hypervisor took", failed.stolen_share()),
        ];
        let (taker, share) = shares.into_iter().find(|(_, share)| *share > MAX_WAIT_SHARE)?;
        let share = quantity::share(share.min(1.0));
        Some(format!("at the next higher rate, {taker} the cluster's core for {share} of the time"))
    }
}
