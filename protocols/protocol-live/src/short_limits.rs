//! Lets tests of the command line reach the time limits of child processes in seconds.

use std::time::Duration;

/// The environment variable with the longest limit, in whole seconds. Only tests set it.
const VARIABLE: &str = "CONSENSUS_BENCH_TEST_LIMIT_S";

/// Returns the time limit of a child process, which is `usual` unless a test has asked for a shorter one.
pub fn shortened_in_tests(usual: Duration) -> Duration {
    let asked = std::env::var(VARIABLE).ok().and_then(|seconds| seconds.parse().ok());
    if asked.is_some() {
        // A process reads the machine's load once. It does so now, before the test's other children have raised that load.
        protocol_core::patient(usual);
    }
    asked.map_or(usual, |seconds| usual.min(Duration::from_secs(seconds)))
}
