//! Measures many groups in one process, of which only one has load.
//!
//! `harness/data/scenarios/quick.toml` defines `groups`.

use consensus_bench_suite::REFERENCES;

fn main() -> std::process::ExitCode {
    consensus_bench::bench::scenarios_of(&["groups"], &REFERENCES, &consensus_bench_suite::suite())
}
