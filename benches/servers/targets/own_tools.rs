//! Compares this benchmark's load generator with the servers' own.

fn main() -> std::process::ExitCode {
    consensus_bench_servers::own_tools()
}
