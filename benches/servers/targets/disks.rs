//! Stalls, slows or fails the disks of servers, and checks the leader, the node's recovery, and that nothing is lost.

fn main() -> std::process::ExitCode {
    consensus_bench_servers::disks()
}
