//! Measures where each server has stored a command by the time it acknowledges it.

fn main() -> std::process::ExitCode {
    consensus_bench_servers::main(consensus_bench_servers::acknowledgement::acknowledgement)
}
