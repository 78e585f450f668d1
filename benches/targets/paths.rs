//! The CPU time of each path through a library, such as an election or a snapshot.

use consensus_bench_suite::{FAMILIES, suite};

fn main() -> std::process::ExitCode {
    consensus_bench::bench::paths_of(&FAMILIES, &suite())
}
