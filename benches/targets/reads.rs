//! Measures latency with 50 % reads, in each read mode that a protocol supports.

fn main() -> std::process::ExitCode {
    consensus_bench::bench::reads(50.0, &consensus_bench_suite::suite())
}
