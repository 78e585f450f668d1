//! Measures the cost of Byzantine replicas in virtual time. The numbers are the same on every machine.
//!
//! `harness/data/scenarios/quick.toml` defines `virtual_byzantine`.

use consensus_bench::bench;
use consensus_bench_suite::suite;

fn main() -> std::process::ExitCode {
    bench::scenarios(&["virtual_byzantine"], &suite())
}
