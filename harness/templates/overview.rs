//! `cargo bench`: the overview of every protocol. `cargo bench -- SCENARIO` runs one scenario in full.

fn main() -> std::process::ExitCode {
    consensus_bench::bench::overview_of(&[], &CRATE::suite())
}
