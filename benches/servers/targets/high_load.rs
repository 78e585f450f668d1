//! Measures the load that servers sustain before requests fail.

fn main() -> std::process::ExitCode {
    consensus_bench_servers::scenario("high_load", true)
}
