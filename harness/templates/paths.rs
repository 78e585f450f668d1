//! `cargo bench --bench paths -- election`: the CPU time of one path through each protocol.

fn main() -> std::process::ExitCode {
    consensus_bench::bench::paths_of(&[], &CRATE::suite())
}
