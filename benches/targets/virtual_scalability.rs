//! Counts the cost of a commit in virtual time, for 3 to 101 replicas.
//!
//! `harness/data/scenarios/quick.toml` defines `virtual_scalability`.

use consensus_bench::bench;
use consensus_bench_suite::suite;

fn main() -> std::process::ExitCode {
    bench::scenarios(&["virtual_scalability"], &suite())
}
