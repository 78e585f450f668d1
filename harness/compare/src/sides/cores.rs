//! Runs the sides of a round at the same time on one core. The kernel then alternates between them every few
//! milliseconds, so a change of the core's speed affects all of them equally (Bulej et al., "Duet Benchmarking", ICPE
//! 2020).
//!
//! Waits for the core are left out of the throughput. The sides take turns instead under a single client or
//! an open loop, and if their clusters have slow links, a real disk or processes of their own.

use std::collections::BTreeMap;
use std::sync::Mutex;

use consensus_bench_load::machine::{allowed_cores, pin_to_core};
use protocol_core::locked;

/// Long lives may hold gigabytes, so at most this many comparisons run at once.
const MAX_CONCURRENT_COMPARISONS: usize = 4;

/// Calls `work` with each index below `count` and a core of its own, and returns the results in order.
pub fn on_all_cores<T: Send>(count: usize, work: impl Fn(usize, Option<usize>) -> T + Sync) -> Vec<T> {
    let mut cores: Vec<_> =
        allowed_cores().into_iter().rev().take(MAX_CONCURRENT_COMPARISONS).map(Some).collect();
    cores.resize(cores.len().max(1), None);
    let waiting = Mutex::new(0..count);
    let of_workers = run_concurrently(None, &(0..cores.len()).collect::<Vec<_>>(), |worker| {
        std::iter::from_fn(|| locked(&waiting).next())
            .map(|index| (index, work(index, cores[worker])))
            .collect::<Vec<_>>()
    });
    of_workers.into_iter().flatten().collect::<BTreeMap<_, _>>().into_values().collect()
}

/// Calls `measure` for all sides concurrently, and returns the results in order. Any processes that it starts are
/// pinned to `core`.
pub fn run_concurrently<T: Send>(
    core: Option<usize>,
    sides: &[usize],
    measure: impl Fn(usize) -> T + Sync,
) -> Vec<T> {
    let on_core = |side| {
        core.into_iter().for_each(pin_to_core);
        measure(side)
    };
    std::thread::scope(|scope| {
        let threads: Vec<_> = sides.iter().map(|&side| scope.spawn(move || on_core(side))).collect();
        threads
            .into_iter()
            .map(|thread| thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
            .collect()
    })
}
