//! Response times and the highest rate with TCP and a log on disk.
//!
//! `harness/data/scenarios/quick.toml` defines `durable`.

use consensus_bench::bench;
use consensus_bench_suite::{FAMILIES, suite};

fn main() -> std::process::ExitCode {
    bench::scenarios_of(&["durable"], &FAMILIES, &suite())
}
