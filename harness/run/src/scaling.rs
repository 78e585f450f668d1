//! Scales loads to a protocol's capacity. A ramp written for one library would leave a faster library idle, and
//! overload a slower library from the start.

use std::path::Path;

use consensus_bench_data::plan::{Plan, Work};
use consensus_bench_data::scenario::{Phase, PhaseKind, Ramp, Scenario};
use protocol_core::Order;

use crate::pair::Job;
use crate::run::estimate_capacity;

/// A ramp ends at this multiple of the capacity.
const RAMP_OVERLOAD_FACTOR: f64 = 1.5;
/// The multiple for a stress phase, which ends by itself soon after the breaking point. It is higher because the
/// estimate may be only half the capacity.
const STRESS_OVERLOAD_FACTOR: f64 = 3.0;
/// The largest share of the capacity that a constant load uses.
const MAX_UTILISATION: f64 = 0.5;
/// Constant loads up to this rate are the same for all protocols, so that their response times are comparable.
const MAX_UNSCALED_PER_S: f64 = 10_000.0;
/// Gossip with at least this capacity spreads updates immediately, and not in rounds.
const MIN_EAGER_GOSSIP_PER_S: f64 = 2_000.0;
/// Scale factors are these steps times a power of ten, so that most runs on one machine get the same load.
const STEPS: [f64; 7] = [1.0, 1.5, 2.0, 3.0, 5.0, 7.0, 10.0];
const FACTOR_RANGE: (f64, f64) = (1e-4, 100.0);

impl Job {
    /// Returns the job with a load that suits its protocol. If the job will be compared with an `earlier` result, it
    /// uses the load of that result's scenario. Failures are ignored, because the cluster fails again in the run.
    pub fn scaled(mut self, plan: &Plan, earlier: Option<&Scenario>, folder: &Path) -> Job {
        let (pair, written) = (&self.pair, &plan.scenario);
        let capacity = |enough_per_s| estimate_capacity(pair, enough_per_s, folder).ok();
        if matches!(plan.work, Work::Throughput(_)) {
            let is_gossip = pair.protocol.descriptor().order == Order::Set;
            if is_gossip
                && capacity(MIN_EAGER_GOSSIP_PER_S).is_some_and(|capacity| capacity >= MIN_EAGER_GOSSIP_PER_S)
            {
                let Scenario { replicas, network, .. } = pair.scenario.clone();
                self.pair.scenario = Scenario { replicas, network, ..written.clone() };
                self.change_work(|work| work.clone_from(&plan.work));
            }
            return self;
        }
        let Some((needed, may_rise)) = needed_capacity(&written.phases) else { return self };
        let factor = match earlier.and_then(|earlier| earlier.phases.first()) {
            Some(phase) => Some(phase.rate_per_s / written.phases[0].rate_per_s),
            None if may_rise => capacity(FACTOR_RANGE.1 * needed).map(|capacity| capacity / needed),
            None => capacity(needed).map(|capacity| (capacity / needed).min(1.0)),
        };
        scale(&mut self.pair.scenario.phases, factor.map_or(1.0, nearest_step));
        self
    }
}

/// Returns the capacity that these phases are written for, and whether a faster protocol gets more load. Returns `None`
/// for loads that are not scaled.
fn needed_capacity(phases: &[Phase]) -> Option<(f64, bool)> {
    let last_rate = |phase: &Phase| {
        let rise = |ramp: Ramp| ramp.increment_per_s * ((phase.duration_s / ramp.interval_s).round() - 1.0);
        phase.rate_per_s + phase.ramp.map_or(0.0, rise)
    };
    let highest = phases.iter().map(last_rate).max_by(f64::total_cmp)?;
    match phases.iter().any(|phase| phase.ramp.is_some()) {
        true if phases.iter().any(|phase| phase.kind == PhaseKind::Stress) => {
            Some((highest / STRESS_OVERLOAD_FACTOR, true))
        }
        true => Some((highest / RAMP_OVERLOAD_FACTOR, true)),
        false => (highest > MAX_UNSCALED_PER_S).then_some((highest / MAX_UTILISATION, false)),
    }
}

fn nearest_step(factor: f64) -> f64 {
    let factor = factor.clamp(FACTOR_RANGE.0, FACTOR_RANGE.1);
    let decade = 10f64.powf(factor.log10().floor());
    let distance = |step: &f64| (step / factor).ln().abs();
    STEPS
        .map(|step| step * decade)
        .into_iter()
        .min_by(|a, b| distance(a).total_cmp(&distance(b)))
        .unwrap_or(1.0)
}

/// Multiplies the rates by `factor`. The phases keep their lengths.
fn scale(phases: &mut [Phase], factor: f64) {
    let scaled = |value: f64| (value * factor).round().max(1.0);
    for phase in phases {
        phase.rate_per_s = scaled(phase.rate_per_s);
        phase.requests = phase.requests.map(|requests| scaled(requests as f64) as u64);
        phase.ramp.iter_mut().for_each(|ramp| ramp.increment_per_s = scaled(ramp.increment_per_s));
    }
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::scenario::{find, profile};

    use super::*;
    use crate::suite::Suite;

    fn quick(name: &str) -> Scenario {
        find(&profile("quick").unwrap(), name).unwrap().clone()
    }

    #[test]
    fn only_ramps_and_heavy_constant_loads_are_scaled() {
        let needed = |name| needed_capacity(&quick(name).phases);
        assert_eq!(needed("high_load"), Some((25_000.0, true)));
        assert_eq!(needed("resources"), Some((40_000.0, false)));
        assert_eq!([needed("low_load"), needed("latency"), needed("scalability")], [None; 3]);
        assert_eq!([0.0, 1.1, 4.0, 26.0, 90.0, 1e9].map(nearest_step), [1e-4, 1.0, 5.0, 30.0, 100.0, 100.0]);
    }

    #[test]
    fn job_reuses_the_load_of_the_compared_result() {
        let written = quick("stress");
        let suite = Suite::of([]).unwrap();
        let job = Job::from(suite.get("no-op").unwrap().pair(&written, Default::default()));
        for factor in [0.015, 0.3, 1.0, 7.0] {
            let mut earlier = written.clone();
            scale(&mut earlier.phases, nearest_step(factor));
            let scaled = job.clone().scaled(&written.clone().into(), Some(&earlier), Path::new("unused"));
            assert_eq!(scaled.pair.scenario, earlier);
            assert_eq!(earlier.phases[3].ramp.unwrap().increment_per_s, (75_000.0 * factor).round());
        }
    }
}
