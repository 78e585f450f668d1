//! Measures the throughput of a fixed number of commands, in memory and with TCP and a log.
//!
//! `harness/data/scenarios/quick.toml` defines `fixed_work` and `fixed_work_wal`.

use consensus_bench::bench;
use consensus_bench_suite::{FAMILIES, suite};

fn main() -> std::process::ExitCode {
    bench::scenarios_of(&["fixed_work", "fixed_work_wal"], &FAMILIES, &suite())
}
