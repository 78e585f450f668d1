//! The command line for the servers that are installed on this machine.

fn main() -> std::process::ExitCode {
    consensus_bench_servers::command_line()
}
