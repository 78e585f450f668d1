//! Kills, pauses or cuts off the leaders of servers, and measures the outages and the lost commands.

fn main() -> std::process::ExitCode {
    consensus_bench_servers::scenario("fault_tolerance", true)
}
