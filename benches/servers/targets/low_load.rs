//! Measures the latency of servers at a load too low for queueing.

fn main() -> std::process::ExitCode {
    consensus_bench_servers::scenario("low_load", false)
}
