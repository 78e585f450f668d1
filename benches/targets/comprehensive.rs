//! Runs all scenarios of the profile on all protocols. This bench target runs only when it is named.

fn main() -> std::process::ExitCode {
    consensus_bench::bench::comprehensive(&consensus_bench_suite::suite())
}
