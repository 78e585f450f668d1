//! Tests how requests that meet a stall of the machine are counted.

use consensus_bench_data::scenario::Arrivals;
use consensus_bench_data::scenario::Scenarios;
use consensus_bench_load::progress::Progress;
use consensus_bench_run::job::Limits;
use consensus_bench_run::settle::job_of;
use consensus_bench_run::settle::shorten;

#[test]
fn every_request_is_counted_outside_stalls_or_left_out() {
    let mut scenario = shorten::for_test(&Scenarios::of_profile("quick").unwrap().take("low_load").unwrap());
    scenario.arrivals = Arrivals::Constant;
    let job = job_of(consensus_bench_suite::suite().get("raft-rs").unwrap(), &scenario, Limits::default());
    let result = job.run_sleeping(tempfile::tempdir().unwrap().path(), &Progress::default());
    let all = result.metric("response_ns_p50").unwrap().n;
    let outside = result.metric("response_ns_p50_outside_stalls").unwrap();
    assert_eq!(result.metric("stalled_share").unwrap().n, all);
    let left_out = result.left_out_share().unwrap_or(0.0);
    assert_eq!(outside.n + (left_out * all as f64).round() as u64, all);
    assert!(result.phases[0].histograms.contains_key("machine"), "{:?}", result.phases[0].histograms);
}
