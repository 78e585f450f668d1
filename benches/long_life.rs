//! The longest pause, the ageing and the settled memory of a cluster that lives through several compactions.

use consensus_bench::bench;
use consensus_bench_suite::suite;

fn main() -> std::process::ExitCode {
    bench::scenarios(&["long_life"], &suite())
}
