//! Fuzzes the parser of a machine's noise calibration, which determines the metrics that may block a change.
#![no_main]

use consensus_bench_fuzz::promise;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    promise::noise(bytes);
});
