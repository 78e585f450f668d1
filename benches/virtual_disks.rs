//! Faults of disks in virtual time, seed by seed.

use consensus_bench::bench;
use consensus_bench_suite::suite;

fn main() -> std::process::ExitCode {
    bench::scenarios(&["virtual_disks"], &suite())
}
