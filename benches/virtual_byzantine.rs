//! Byzantine replicas in virtual time: what they cost. The same numbers on every machine.

use consensus_bench::bench;
use consensus_bench_suite::suite;

fn main() -> std::process::ExitCode {
    bench::scenarios(&["virtual_byzantine"], &suite())
}
