//! Injects disk faults in virtual time, for several seeds.
//!
//! `harness/data/scenarios/quick.toml` defines `virtual_disks`.

use consensus_bench::bench;
use consensus_bench_suite::suite;

fn main() -> std::process::ExitCode {
    bench::scenarios(&["virtual_disks"], &suite())
}
