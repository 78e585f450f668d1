//! The scenario `low_load`: closed loop under Criterion, then its phases in an open loop.
//!
//! `harness/data/scenarios/quick.toml` defines `low_load`.

use consensus_bench::bench;
use consensus_bench_suite::suite;

fn main() -> std::process::ExitCode {
    bench::scenarios(&["low_load"], &suite())
}
