//! Injects faults under load in virtual time, and measures the outages for several seeds.
//!
//! `harness/data/scenarios/quick.toml` defines `virtual_fault_tolerance`.

use consensus_bench::bench;
use consensus_bench_suite::suite;

fn main() -> std::process::ExitCode {
    bench::scenarios(&["virtual_fault_tolerance"], &suite())
}
