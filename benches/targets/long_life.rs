//! Measures the longest pause, the ageing and the steady-state memory of a cluster over several compactions.
//!
//! `harness/data/scenarios/quick.toml` defines `long_life`.

use consensus_bench::bench;
use consensus_bench_suite::suite;

fn main() -> std::process::ExitCode {
    bench::scenarios(&["long_life"], &suite())
}
