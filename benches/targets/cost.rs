//! Counts the cost of a commit in virtual time.
//!
//! `harness/data/scenarios/quick.toml` defines `cost`.

use consensus_bench::bench;
use consensus_bench_suite::suite;

fn main() -> std::process::ExitCode {
    bench::scenarios(&["cost"], &suite())
}
