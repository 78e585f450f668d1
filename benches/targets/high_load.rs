//! The scenario `high_load`: closed loop under Criterion, then its phases in an open loop.

use consensus_bench::bench;
use consensus_bench_suite::{FAMILIES, suite};

fn main() -> std::process::ExitCode {
    bench::scenarios_of(&["high_load"], &FAMILIES, &suite())
}
