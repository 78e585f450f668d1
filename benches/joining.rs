//! Replicas that join or return with much data. Each has its own process, so that only the leader's work holds requests up.

fn main() -> std::process::ExitCode {
    let protocols = ["raft-rs@processes", "openraft@processes"];
    consensus_bench::bench::scenarios_of(&["joining"], &protocols, &consensus_bench_suite::suite())
}
