//! Latency and recovery on every topology, counted in virtual time.

use consensus_bench::bench;
use consensus_bench_suite::suite;

fn main() -> std::process::ExitCode {
    bench::scenarios(&["wan"], &suite())
}
