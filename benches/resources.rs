//! What a load costs in CPU, memory, network and storage, and what limits it.

use consensus_bench::bench;
use consensus_bench_suite::{FAMILIES, suite};

fn main() -> std::process::ExitCode {
    bench::scenarios_of(&["resources", "resources_wal"], &FAMILIES, &suite())
}
