//! Injects disk faults under load, and checks the leader, the replica's recovery, and that nothing is lost.
//!
//! `harness/data/scenarios/quick.toml` defines `disks`.

use consensus_bench_suite::REFERENCES;

fn main() -> std::process::ExitCode {
    consensus_bench::bench::scenarios_of(&["disks"], &REFERENCES, &consensus_bench_suite::suite())
}
