//! Measures throughput by cluster size and number of clients.
//!
//! `harness/data/scenarios/quick.toml` defines `scalability`.

use consensus_bench::bench;
use consensus_bench_suite::{FAMILIES, suite};

fn main() -> std::process::ExitCode {
    bench::scenarios_of(&["scalability"], &FAMILIES, &suite())
}
