//! The command line: run, compare, tune, explore, gate.

fn main() -> std::process::ExitCode {
    consensus_bench::cli::main(&CRATE::suite())
}
