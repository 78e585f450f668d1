//! Runs the sides of a round at the same time on one core. The kernel then alternates between them every few
//! milliseconds, so a change of the core's speed affects all of them equally (Bulej et al., "Duet Benchmarking", ICPE
//! 2020).

use consensus_bench_load::machine::pin_to_core;

/// Calls `measure` for all sides concurrently, and returns the results in order. Any processes that it starts are
/// pinned to `core`.
pub(super) fn run_concurrently<T: Send>(
    core: Option<usize>,
    sides: &[usize],
    measure: impl Fn(usize) -> T + Sync,
) -> Vec<T> {
    let on_core = |side| {
        core.into_iter().for_each(pin_to_core);
        measure(side)
    };
    std::thread::scope(|scope| {
        let threads = Vec::from_iter(sides.iter().map(|&side| scope.spawn(move || on_core(side))));
        threads
            .into_iter()
            .map(|thread| thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
            .collect()
    })
}
