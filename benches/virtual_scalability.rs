//! What a commit costs from 3 replicas to 101, counted in virtual time.

use consensus_bench::bench;
use consensus_bench_suite::suite;

fn main() -> std::process::ExitCode {
    bench::scenarios(&["virtual_scalability"], &suite())
}
