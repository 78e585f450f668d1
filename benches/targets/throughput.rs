//! Measures throughput under a rising load, the highest rate that meets the latency target, and latency by rate.
//!
//! `harness/data/scenarios/quick.toml` defines `throughput`.

use consensus_bench::bench;
use consensus_bench_suite::{FAMILIES, suite};

fn main() -> std::process::ExitCode {
    bench::scenarios_of(&["throughput"], &FAMILIES, &suite())
}
