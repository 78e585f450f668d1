//! Faults under load in virtual time: how long no request is served, seed by seed.

use consensus_bench::bench;
use consensus_bench_suite::suite;

fn main() -> std::process::ExitCode {
    bench::scenarios(&["virtual_fault_tolerance"], &suite())
}
