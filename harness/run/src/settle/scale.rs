//! Scales loads to a protocol's capacity. A ramp written for one library would leave a faster library idle, and
//! overload a slower library from the start.

use consensus_bench_data::scenario::{Phase, PhaseKind, Scenario, Work};
use protocol_core::Order;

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

/// Scales the load of a scenario that was `fitted` to a protocol from the `written` scenario. `capacity` probes the protocol's
/// highest rate, and may stop at the rate that it is given.
pub(super) fn scaled(
    mut fitted: Scenario,
    written: &Scenario,
    order: Order,
    earlier: Option<&Scenario>,
    capacity: impl Fn(f64) -> Option<f64>,
) -> Scenario {
    if matches!(written.work, Work::Throughput(_)) {
        let is_eager = || match earlier {
            // Rates that were searched with different latency targets can't be compared.
            Some(earlier) => earlier.target != fitted.target,
            None => capacity(MIN_EAGER_GOSSIP_PER_S).is_some_and(|found| found >= MIN_EAGER_GOSSIP_PER_S),
        };
        if order == Order::Set && is_eager() {
            let Scenario { replicas, network, placement, read_percent, .. } = fitted;
            return Scenario { replicas, network, placement, read_percent, ..written.clone() };
        }
        return fitted;
    }
    let Some((needed, may_rise)) = needed_capacity(&written.phases) else { return fitted };
    let factor = match earlier.and_then(|earlier| earlier.phases.first()) {
        Some(phase) => Some(phase.rate_per_s / written.phases[0].rate_per_s),
        None if may_rise => capacity(FACTOR_RANGE.1 * needed).map(|capacity| capacity / needed),
        None => capacity(needed).map(|capacity| (capacity / needed).min(1.0)),
    };
    scale(&mut fitted.phases, factor.map_or(1.0, nearest_step));
    fitted
}

/// Returns the capacity that these phases are written for, and whether a faster protocol gets more load. Returns `None`
/// for loads that are not scaled.
fn needed_capacity(phases: &[Phase]) -> Option<(f64, bool)> {
    let highest = phases.iter().map(Phase::last_rate_per_s).max_by(f64::total_cmp)?;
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
    use consensus_bench_data::scenario::Scenarios;

    use super::*;

    fn quick(name: &str) -> Scenario {
        Scenarios::of_profile("quick").unwrap().take(name).unwrap()
    }

    #[test]
    fn gossip_keeps_the_target_of_the_compared_result() {
        let eager = quick("throughput");
        let mut in_rounds = quick("throughput");
        in_rounds.target.response_p99_ms = 1_000.0;
        for (earlier, capacity) in [(&eager, 900.0), (&in_rounds, 3_500.0)] {
            assert_eq!(
                &scaled(in_rounds.clone(), &eager, Order::Set, Some(earlier), |_| Some(capacity)),
                earlier
            );
        }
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
        for factor in [0.015, 0.3, 1.0, 7.0] {
            let mut earlier = written.clone();
            scale(&mut earlier.phases, nearest_step(factor));
            let scaled = scaled(written.clone(), &written, Order::Total, Some(&earlier), |_| None);
            assert_eq!(scaled, earlier);
            assert_eq!(earlier.phases[3].ramp.unwrap().increment_per_s, (75_000.0 * factor).round());
        }
    }
}
