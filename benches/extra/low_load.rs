//! Latency without queues.

fn main() -> std::process::ExitCode {
    consensus_bench::bench::scenarios(&["low_load"], &consensus_bench_extra::suite())
}
