//! Measures the cost of Byzantine replicas under load in real time, and checks that they do not violate safety.
//!
//! `harness/data/scenarios/quick.toml` defines `byzantine`.

use consensus_bench_suite::BYZANTINE;

fn main() -> std::process::ExitCode {
    consensus_bench::bench::scenarios_of(&["byzantine"], &BYZANTINE, &consensus_bench_suite::suite())
}
