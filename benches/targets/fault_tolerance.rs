//! Injects faults under load, measures the outages, and checks that nothing is lost.
//!
//! `harness/data/scenarios/quick.toml` defines `fault_tolerance`.

use consensus_bench::bench;
use consensus_bench_suite::{FAMILIES, suite};

fn main() -> std::process::ExitCode {
    bench::scenarios_of(&["fault_tolerance"], &FAMILIES, &suite())
}
