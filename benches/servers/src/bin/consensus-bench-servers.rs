//! The command line over the servers that this machine has.

fn main() -> std::process::ExitCode {
    consensus_bench_servers::command_line()
}
