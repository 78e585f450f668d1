//! Latency and recovery on every topology, counted in virtual time.

use consensus_bench::bench;
use consensus_bench_suite::{FAMILIES, suite};

fn main() -> std::process::ExitCode {
    bench::overview(&["wan"], &FAMILIES, &suite()).unwrap_or_else(|| bench::scenarios(&["wan"], &suite()))
}
