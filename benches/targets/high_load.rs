//! The scenario `high_load`: closed loop under Criterion, then its phases in an open loop.
//!
//! `harness/data/scenarios/quick.toml` defines `high_load`.

use consensus_bench::bench;
use consensus_bench_suite::{FAMILIES, suite};

fn main() -> std::process::ExitCode {
    bench::scenarios_of(&["high_load"], &FAMILIES, &suite())
}
