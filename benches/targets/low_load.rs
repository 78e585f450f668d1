//! The scenario `low_load`: closed loop under Criterion, then its phases in an open loop.

use consensus_bench::bench;
use consensus_bench_suite::suite;

fn main() -> std::process::ExitCode {
    bench::scenarios(&["low_load"], &suite())
}
