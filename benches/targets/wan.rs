//! Latency and recovery on every topology, counted in virtual time.
//!
//! `harness/data/scenarios/quick.toml` defines `wan`.

use consensus_bench::bench;
use consensus_bench_suite::suite;

fn main() -> std::process::ExitCode {
    bench::scenarios(&["wan"], &suite())
}
