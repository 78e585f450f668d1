//! Measures latency at a load too low for queueing.

fn main() -> std::process::ExitCode {
    consensus_bench::bench::scenarios(&["low_load"], &consensus_bench_extra::suite())
}
