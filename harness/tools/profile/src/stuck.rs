//! Finds the functions in which a thread is stuck.

use std::time::Duration;

use protocol_core::patient;

use super::{Frame, Sampling};

const SAMPLING_DURATION: Duration = Duration::from_secs(1);
const MAX_FUNCTIONS: usize = 4;
/// Linux keeps this many bytes of a thread's name.
const MAX_THREAD_NAME_BYTES: usize = 15;
const STANDARD_PREFIXES: [&str; 4] = ["core::", "alloc::", "std::", "hashbrown::"];

/// Returns the innermost functions that nearly all samples of a thread share, excluding the standard library. The first
/// one contains the loop. A blocked thread yields no samples, and so no functions.
pub fn stack_of_thread(name: &str) -> Vec<String> {
    let Ok(sampling) = Sampling::start() else { return Vec::new() };
    std::thread::sleep(patient(SAMPLING_DURATION));
    let Ok(samples) = sampling.stop() else { return Vec::new() };
    // The system names the main thread after the program.
    let own = std::fs::read_to_string("/proc/self/comm").ok().filter(|_| name == "main");
    let name = own.as_deref().map_or(name.get(..MAX_THREAD_NAME_BYTES).unwrap_or(name), str::trim_end);
    let stacks: Vec<_> = samples.stacks.iter().filter(|stack| stack.thread == name).collect();
    let all: u64 = stacks.iter().map(|stack| stack.samples).sum();
    let is_shared = |frame: &&Frame| {
        let with_it =
            stacks.iter().filter(|stack| stack.frames.iter().any(|one| one.function == frame.function));
        10 * with_it.map(|stack| stack.samples).sum::<u64>() >= 9 * all
    };
    let is_own = |frame: &&Frame| {
        !STANDARD_PREFIXES.iter().any(|name| frame.function.trim_start_matches('<').starts_with(name))
    };
    let usual = stacks.iter().max_by_key(|stack| stack.samples).into_iter().flat_map(|stack| &stack.frames);
    usual
        .filter(is_shared)
        .filter(is_own)
        .take(MAX_FUNCTIONS)
        .map(|frame| frame.function.to_string())
        .collect()
}
