//! Measures the overhead of the proxy between the nodes of servers.

fn main() -> std::process::ExitCode {
    consensus_bench_servers::main(consensus_bench_servers::proxy_cost::proxy_cost)
}
