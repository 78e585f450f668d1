//! Measures membership changes under load, in real and in virtual time.
//!
//! `harness/data/scenarios/quick.toml` defines `members` and `virtual_members`.

use consensus_bench_suite::{REFERENCES, suite};

fn main() -> std::process::ExitCode {
    consensus_bench::bench::scenarios_of(&["members", "virtual_members"], &REFERENCES, &suite())
}
