//! Time per commit in a closed loop with 1, 64 and 256 clients.
//!
//! `LOOPS` in `harness/compare/src/benchmark.rs` defines `commit`.

use consensus_bench_suite::{FAMILIES, suite};

fn main() -> std::process::ExitCode {
    consensus_bench::bench::commit_of(&FAMILIES, &suite())
}
