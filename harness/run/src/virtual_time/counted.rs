//! Runs a closed loop in virtual time for a tool that counts the cost of commits. All of the cluster's work is in one
//! function, and the clients' work is outside it.

use std::time::{Duration, Instant};

use protocol_core::{Protocol, Settings, Simulation, SimulationSpec, Time};
use serde::{Deserialize, Serialize};

use super::clients::VirtualClients;
use super::simulated::SECOND_NS;
use crate::resources::ThreadHeapCounts;
use crate::runner::RunError;
use consensus_bench_common::stoppable::isolated;

const REPLICAS: usize = 3;
const CLIENTS: u64 = 64;
const PAYLOAD_BYTES: usize = 128;
const ONE_WAY_DELAY: Duration = Duration::from_micros(250);
const SEED: u64 = 1;
/// The clients' timeout. Gossip may miss a replica, and then no answer would ever come.
const CLIENT_TIMEOUT_NS: u64 = 10 * SECOND_NS;
/// The virtual time without an answer after which the cluster counts as stalled.
const STALL_TIMEOUT_S: u64 = 600;

/// The name of the only function in which the cluster works while commits are counted, for tools that need it.
pub const COUNTED_FUNCTION: &str = "until_the_next_counted_answer";

/// The measurements of the counted commits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CountedCommits {
    /// The number of commits. It may exceed the requested number because of the last batch.
    pub commits: u64,
    /// The real time that the commits and the warm-up took, in nanoseconds.
    pub real_ns: u64,
    /// The allocations of all replicas for the commits, or `None` if they are not counted or vary from run to run.
    pub heap: Option<CountedHeap>,
}

/// The heap use of the counted commits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CountedHeap {
    /// The number of allocations.
    pub allocations: u64,
    /// The bytes allocated.
    pub bytes: u64,
}

/// Commits `commits` commands after a warm-up of half as many, and checks safety. The cluster has the smallest
/// supported size of at least three. Only the cluster's work for these commands runs in [`COUNTED_FUNCTION`].
pub fn count_commits(
    protocol: &dyn Protocol,
    settings: &Settings,
    commits: u64,
) -> Result<CountedCommits, RunError> {
    isolated(protocol, || count_on_this_thread(protocol, settings, commits))
}

fn count_on_this_thread(
    protocol: &dyn Protocol,
    settings: &Settings,
    commits: u64,
) -> Result<CountedCommits, RunError> {
    let descriptor = protocol.descriptor();
    let spec = SimulationSpec {
        settings: settings.clone(),
        ..SimulationSpec::uniform(descriptor.size_for(REPLICAS), ONE_WAY_DELAY, SEED)
    };
    // A stoppable simulation is not used, because it reads the clock and so its instruction count varies.
    let mut clients =
        VirtualClients::from_simulation(protocol.simulate(&spec)?, protocol, &spec, PAYLOAD_BYTES);
    let send = |clients: &mut VirtualClients, at: Time| clients.send(at, Time(at.0 + CLIENT_TIMEOUT_NS));
    (0..CLIENTS).for_each(|_| send(&mut clients, Time(0)));
    let mut commit = |wanted: u64, wait: fn(&mut dyn Simulation, Time) -> bool| {
        let mut done = 0;
        let mut heap = ThreadHeapCounts::now().map(|_| ThreadHeapCounts::default());
        while done < wanted {
            let limit = Time(clients.now().0 + STALL_TIMEOUT_S * SECOND_NS);
            let before = ThreadHeapCounts::now();
            if !wait(&mut *clients.simulation, limit) {
                return Err(RunError::Stalled(STALL_TIMEOUT_S));
            }
            if let (Some(heap), Some(before), Some(after)) = (&mut heap, before, ThreadHeapCounts::now()) {
                *heap += after - before;
            }
            for answered in clients.take_answers() {
                done += u64::from(answered.outcome.is_ok());
                send(&mut clients, answered.answered);
            }
        }
        Ok((done, heap))
    };
    let started = Instant::now();
    commit(commits / 2, |simulation, limit| simulation.run_until_answer(limit))?;
    let (commits, heap) = commit(commits, until_the_next_counted_answer)?;
    let real_ns = started.elapsed().as_nanos() as u64;
    let safety = clients.check()?;
    if let Some(violation) = safety.violations.first() {
        return Err(RunError::Unsafe(violation.clone()));
    }
    let heap = heap.filter(|_| !descriptor.particulars.heap_varies);
    let heap = heap.map(|heap| CountedHeap { allocations: heap.allocations, bytes: heap.allocated_bytes });
    Ok(CountedCommits { commits, real_ns, heap })
}

/// Runs until the next answer. The function is never inlined or merged, so that tools can find it by name.
#[inline(never)]
fn until_the_next_counted_answer(simulation: &mut dyn Simulation, limit: Time) -> bool {
    std::hint::black_box(simulation.run_until_answer(limit))
}

#[cfg(test)]
mod tests {
    #[test]
    fn counted_function_constant_matches_the_function_name() {
        let source = include_str!("counted.rs");
        assert!(source.contains(&format!("fn {}(", super::COUNTED_FUNCTION)));
    }
}
