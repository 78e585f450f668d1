//! Known answers that hold only if every request counts in the phase in which it was due.

use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::scenario::{Phase, PhaseKind, Scenario};
use consensus_bench_load::reference::{REFERENCE, TAIL, TAIL_SHARE, WORK};

use super::{Experiment, KnownAnswer, LOOSE_TOLERANCE, TIGHT_TOLERANCE};

/// The length of the measured phase. It is short, so that a planted tail reaches far into the next one.
const STEADY_S: f64 = 2.0;
const RATE_PER_S: f64 = 2_000.0;
/// A tail that is barely more than the slowest 1 %, so that p99 leaves it if a quarter of it is missed.
const LONG_TAIL_US: f64 = 500_000.0;
const LONG_TAIL_PERCENT: f64 = 1.2;
/// The share of the requests that take longer than the clients wait.
const LATE_PERCENT: f64 = 20.0;
const SHORT_TIMEOUT_MS: f64 = 250.0;
const OVERLOAD_WORK_US: f64 = 50.0;
/// At twice the capacity, each percent of capacity that the machine withholds lengthens the wait by two percent.
const WAIT_TOLERANCE: f64 = 2.0 * LOOSE_TOLERANCE;

/// Returns the experiments on a tail at the end of a phase, on time-outs and on an overload.
pub(super) fn experiments() -> [Experiment; 3] {
    let p99 = known("p99 before another phase", metric::RESPONSE_NS_P99, LONG_TAIL_US * 1e3, TIGHT_TOLERANCE);
    let tail = experiment(RATE_PER_S, &[p99])
        .with_setting(TAIL, LONG_TAIL_US)
        .with_setting(TAIL_SHARE, LONG_TAIL_PERCENT);

    let success = known("success with time-outs", metric::SUCCESS_RATIO, 1.0 - LATE_PERCENT / 100.0, 0.01);
    let mut late = experiment(RATE_PER_S, &[success])
        .with_setting(TAIL, LONG_TAIL_US)
        .with_setting(TAIL_SHARE, LATE_PERCENT);
    late.scenario.timeout_ms = SHORT_TIMEOUT_MS;

    // At twice the capacity, a request waits for as long as the overload has lasted when it is due.
    let capacity_per_s = 1e6 / OVERLOAD_WORK_US;
    let answers = [
        known("commits/s in an overload", metric::THROUGHPUT_PER_S, capacity_per_s, LOOSE_TOLERANCE),
        known("p99 in an overload", metric::RESPONSE_NS_P99, 0.99 * STEADY_S * 1e9, WAIT_TOLERANCE),
    ];
    [tail, late, experiment(2.0 * capacity_per_s, &answers).with_setting(WORK, OVERLOAD_WORK_US)]
}

fn known(quantity: &'static str, metric: &'static Key, truth: f64, tolerance: f64) -> KnownAnswer {
    KnownAnswer { quantity, metric, truth: Some((truth, tolerance)) }
}

/// Returns an experiment whose steady phase is followed by a light load.
fn experiment(rate_per_s: f64, answers: &[KnownAnswer]) -> Experiment {
    // A count of requests keeps stalls of the machine from extending the phase.
    let phase = |kind, duration_s: f64, rate_per_s: f64| {
        let requests = Some((duration_s * rate_per_s) as u64);
        Phase { kind, duration_s, requests, rate_per_s, ramp: None }
    };
    let phases = vec![phase(PhaseKind::Steady, STEADY_S, rate_per_s), phase(PhaseKind::Recovery, 0.6, 100.0)];
    let scenario = Scenario {
        replicas: 1,
        timeout_ms: 20_000.0,
        max_in_flight: 1_000_000,
        phases,
        ..Scenario::named("requests")
    };
    Experiment { protocol: REFERENCE, settings: Default::default(), scenario, answers: answers.to_vec() }
}
