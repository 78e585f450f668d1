//! The scenario `stress`: closed loop under Criterion, then all five phases, breaking point and recovery.
//!
//! `harness/data/scenarios/quick.toml` defines `stress`.

use consensus_bench::bench;
use consensus_bench_suite::{FAMILIES, suite};

fn main() -> std::process::ExitCode {
    bench::scenarios_of(&["stress"], &FAMILIES, &suite())
}
