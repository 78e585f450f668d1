//! Measures the CPU, memory, network and storage that a load uses, and finds its bottleneck.
//!
//! `harness/data/scenarios/quick.toml` defines `resources` and `resources_wal`.

use consensus_bench::bench;
use consensus_bench_suite::{FAMILIES, suite};

fn main() -> std::process::ExitCode {
    bench::scenarios_of(&["resources", "resources_wal"], &FAMILIES, &suite())
}
