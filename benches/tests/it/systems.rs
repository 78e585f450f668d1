//! Tests that a row knows which kind of system it measured, and has the labels and metrics of that kind.

use consensus_bench_data::results::{RunResults, ScenarioResult, System};
use skip::has_python;

use crate::node_exits::place_with_server;
use crate::place::Place;

const WORK: &str =
    "measure = { kind = 'resources' }\nphase = [{ kind = 'steady', duration_s = 2, rate_per_s = 200 }]";

fn run(place: &Place, protocol: &str) -> RunResults {
    let json = place.says(&format!("run -q --no-history --format json --file s.toml --protocol {protocol}"));
    serde_json::from_str(&json).unwrap()
}

/// Returns the CPU time of this process's threads with a name, as the sampler read it from the kernel.
fn sampled_ns(row: &ScenarioResult, thread: &str) -> f64 {
    let samples = &row.resources.as_ref().unwrap().samples;
    samples.iter().map(|sample| sample.cpu_threads[thread] * sample.interval_s * 1e9).sum()
}

#[test]
#[cfg(target_os = "linux")]
fn systems_in_other_processes_are_not_described_as_libraries() {
    skip::unless!(has_python());
    let place = place_with_server("proxy", WORK);

    for (protocol, system) in
        [("./copying.toml", System::Server), ("raft-rs --place processes", System::Processes)]
    {
        let run = run(&place, protocol);
        let row = &run.results[0];
        assert_eq!(row.system, system);
        assert!(run.manifest.client_placement.contains("over loopback"), "{}", run.manifest.client_placement);

        for absent in ["allocations_per_commit", "cluster_thread_cores"] {
            assert_eq!(row.metric(absent), None, "{protocol}");
        }
        assert_eq!(row.metric("transport_messages_per_s").is_some(), system == System::Processes);

        // The samples lie within the phase, so they can only have less.
        let generator = row.metric("generator_cpu_ns_per_request").unwrap();
        let sampled_ns = sampled_ns(row, "load") + sampled_ns(row, "clients");
        assert!(generator.value * generator.n as f64 > 0.95 * sampled_ns, "{generator:?}, {sampled_ns} ns");
    }
}
