//! Runs workloads for callgrind, each in a copy of the process, because the allocator's work depends on what ran before.

use std::hint::black_box;
use std::sync::mpsc;

use consensus_bench_data::machine::live_threads;
use consensus_bench_process::child::in_forked_process;
use consensus_bench_run::resources::keep_free_pages;
use consensus_bench_run::suite::Suite;
use consensus_bench_run::workloads::{CodePath, FAILOVER, PLAIN_SEED, SMALL_WRITES, Workload};

use super::side::{WorkloadsError, end_of_a_workload};
use crate::request::WorkloadsRequest;

/// The most threads that a workload has at once.
const MAX_THREADS: usize = 3;

/// Runs the one workload of each request in a copy of this process, and returns the ids of the copies. They inherit the code
/// that valgrind has translated during a warm-up, which would be half of their time. The warm-up ends with
/// [`END_OF_WORKLOAD`](super::side::END_OF_WORKLOAD), and is the same for any runs.
pub fn run_warmed(suite: &Suite, runs: &[(WorkloadsRequest, u64)]) -> Result<Vec<u32>, WorkloadsError> {
    let Some((first, _)) = runs.first() else { return Ok(Vec::new()) };
    keep_free_pages();
    let protocol = suite.get(&first.protocol)?;
    let threads = live_threads();
    let paths = [FAILOVER, SMALL_WRITES].into_iter().filter_map(CodePath::named);
    if let Some(path) = paths.into_iter().find(|path| path.is_taken_by(protocol)) {
        end_of_a_workload(Workload::Path(path).run_unchecked(protocol, PLAIN_SEED, || ()));
    }
    // A copy of the process lacks the other threads, and would wait for them for ever.
    if live_threads() > threads {
        return Err(std::io::Error::other("its library starts threads of its own").into());
    }
    let mut processes = Vec::new();
    for (asked, seed) in runs {
        let (protocol, workloads) = asked.resolve(suite)?;
        processes.push(in_forked_process(|| {
            occupy_used_heaps();
            workloads.iter().for_each(|workload| drop(workload.run_unchecked(&protocol, *seed, || ())));
        })?);
    }
    Ok(processes)
}

/// Starts threads that idle until the process ends. The C library gives them the heaps of the warm-up's threads, so later
/// threads get fresh ones.
fn occupy_used_heaps() {
    let (started, has_started) = mpsc::channel();
    for _ in 0..MAX_THREADS {
        let started = started.clone();
        std::thread::spawn(move || {
            started.send(black_box(Box::new(0_u8))).ok();
            loop {
                std::thread::park();
            }
        });
        has_started.recv().ok();
    }
}
