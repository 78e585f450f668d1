//! Members that change under load, and replicas that join or return with much data, in both clocks.

use consensus_bench_suite::REFERENCES;

fn main() -> std::process::ExitCode {
    let scenarios = ["members", "virtual_members", "joining", "virtual_joining"];
    consensus_bench::bench::scenarios_of(&scenarios, &REFERENCES, &consensus_bench_suite::suite())
}
