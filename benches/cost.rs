//! What a commit costs, counted in virtual time.

use consensus_bench::bench;
use consensus_bench_suite::{FAMILIES, suite};

fn main() -> std::process::ExitCode {
    bench::overview(&["cost"], &FAMILIES, &suite()).unwrap_or_else(|| bench::scenarios(&["cost"], &suite()))
}
