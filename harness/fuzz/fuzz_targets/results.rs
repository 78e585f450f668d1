//! Fuzzes the parser of a run's results, which baselines and the history also use.
#![no_main]

use consensus_bench_fuzz::promise;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    promise::results(bytes);
});
