//! Tests that a slowdown injected into a protocol is detected, and that noise from the machine is not attributed to the
//! protocol.
//!
//! `ci/study tail`, `ci/study order` and `ci/study baseline` run the studies, optimised.
#![allow(clippy::unwrap_used)]

mod studies;
mod tail;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use consensus_bench::progress::Progress;
use consensus_bench::results::{Outcome, ScenarioResult};
use consensus_bench::run::{Limits, Pair};
use consensus_bench::scenario::{self, Scenario};
use tail::{Tailed, Thief};

const TAIL: Duration = Duration::from_millis(2);
const STOLEN: Duration = Duration::from_millis(3);
const THIRTY_A_SECOND: Duration = Duration::from_micros(33_333);
/// The relative error allowed between the measured tail latency and the injected one.
const OFF_AT_MOST: f64 = 0.15;

fn run(scenario: Scenario, tail: Duration) -> ScenarioResult {
    let protocol = Arc::new(Tailed { protocol: Arc::new(protocol_raft_rs::RaftRs), tail });
    let pair = Pair {
        name: "tailed".into(),
        protocol,
        scenario,
        settings: BTreeMap::new(),
        limits: Limits::default(),
    };
    let folder = tempfile::tempdir().unwrap();
    let result = pair.run(folder.path(), &Progress::default());
    assert_eq!(result.outcome, Outcome::Completed);
    result
}

fn value(result: &ScenarioResult, name: &str) -> f64 {
    result.metric(name).map_or(f64::NAN, |metric| metric.value)
}

/// The entry point of the child process that the studies start. It is not a real test.
#[test]
fn steals_time_when_asked() {
    Thief::work();
}

#[test]
fn every_request_is_counted_outside_stalls_or_left_out() {
    let mut scenario = scenario::find(&scenario::profile("quick").unwrap(), "low_load").unwrap().brief();
    scenario.arrivals = scenario::Arrivals::Constant;
    let result = run(scenario, Duration::ZERO);
    let all = result.metric("response_ns_p50").unwrap().n;
    let outside = result.metric("response_ns_p50_outside_stalls").unwrap();
    assert_eq!(result.metric("stalled_share").unwrap().n, all);
    let left_out = result.left_out_share().unwrap_or(0.0);
    assert_eq!(outside.n + (left_out * all as f64).round() as u64, all);
    assert!(result.phases[0].histograms.contains_key("machine"), "{:?}", result.phases[0].histograms);
}

#[test]
#[ignore = "a study of a minute: `ci/study tail`"]
fn injected_tail_is_found_despite_machine_stalls() {
    let scenario = scenario::find(&scenario::profile("quick").unwrap(), "low_load").unwrap().clone();
    let mut missed = 0;
    for disturbed in [false, true] {
        let thief =
            disturbed.then(|| Thief::start(STOLEN, THIRTY_A_SECOND).expect("`chrt` and the right to use it"));
        for _ in 0..5 {
            let without = run(scenario.clone(), Duration::ZERO);
            let with = run(scenario.clone(), TAIL);
            // The injected delay adds to the command's normal latency.
            let [plain, outside] =
                ["response_ns_p99", "response_ns_p99_outside_stalls"].map(|name| value(&with, name));
            let planted = TAIL.as_nanos() as f64 + value(&without, "response_ns_p50_outside_stalls");
            let off = outside / planted - 1.0;
            missed += usize::from(off.abs() > OFF_AT_MOST);
            println!(
                "{}: p99 {:.2} ms as measured, {:.2} ms outside stalls, {:.2} ms planted ({:+.0} %); {:.1} % of the \
                 requests left out; disturbed: {:?}",
                if disturbed { "a core taken for 3 ms 30 times a second" } else { "as the machine is" },
                plain / 1e6,
                outside / 1e6,
                planted / 1e6,
                100.0 * off,
                100.0 * value(&with, "stalled_share"),
                with.disturbed,
            );
        }
        drop(thief);
    }
    assert_eq!(missed, 0, "of 10");
}
