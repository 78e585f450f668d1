//! Injects faults under load, measures the outages, and checks that nothing is lost.

fn main() -> std::process::ExitCode {
    consensus_bench::bench::scenarios(&["fault_tolerance"], &consensus_bench_extra::suite())
}
