//! Measures latency percentiles and their breakdown inside the cluster, in memory and with a log on disk.
//!
//! `harness/data/scenarios/quick.toml` defines `latency` and `latency_wal`.

use consensus_bench::bench;
use consensus_bench_suite::{FAMILIES, suite};

fn main() -> std::process::ExitCode {
    bench::scenarios_of(&["latency", "latency_wal"], &FAMILIES, &suite())
}
