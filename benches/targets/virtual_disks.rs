//! Injects disk faults in virtual time, for several seeds.

use consensus_bench::bench;
use consensus_bench_suite::suite;

fn main() -> std::process::ExitCode {
    bench::scenarios(&["virtual_disks"], &suite())
}
