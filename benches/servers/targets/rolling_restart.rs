//! Restarts the followers and the leader as an upgrade would, and measures the outages and the lost commands.

fn main() -> std::process::ExitCode {
    consensus_bench_servers::rolling_restart()
}
