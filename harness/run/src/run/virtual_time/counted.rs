//! Commits of a closed loop in virtual time, for a tool that counts what they take: the work of the cluster is in one
//! function, and that of the clients outside of it.

use std::time::{Duration, Instant};

use protocol_core::{Protocol, Settings, Simulation, SimulationSpec, Time};
use serde::{Deserialize, Serialize};

use super::super::RunError;
use super::clients::VirtualClients;
use super::simulated::SECOND_NS;
use super::stoppable::isolated;
use crate::resources::ThreadHeapCounts;

const REPLICAS: usize = 3;
const CLIENTS: u64 = 64;
const PAYLOAD_BYTES: usize = 128;
const ONE_WAY: Duration = Duration::from_micros(250);
const SEED: u64 = 1;
/// How long clients wait: gossip may leave a replica out, and then no answer would ever come.
const PATIENCE_NS: u64 = 10 * SECOND_NS;
/// A command that takes longer than this is not waited for.
const STALLED_AFTER_S: u64 = 600;

/// The only function in which a cluster works while commits are counted, for tools that ask for a function's name.
pub const COUNTED_FUNCTION: &str = "until_the_next_counted_answer";

/// What counted commits were.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CountedCommits {
    /// How many there were: at least as many as were asked for, as a last batch may be larger.
    pub commits: u64,
    /// How long they and the warm-up took, in nanoseconds of real time.
    pub real_ns: u64,
    /// What all replicas took from the heap for them; none where it is not counted, or varies from run to run.
    pub heap: Option<CountedHeap>,
}

/// What was taken from the heap.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CountedHeap {
    /// Allocations.
    pub allocations: u64,
    /// Bytes of those.
    pub bytes: u64,
}

/// Commits so many commands on a cluster of the smallest size from three on, after half as many of warm-up, and checks
/// its safety. The cluster's work for them, and nothing else, is done in [`COUNTED_FUNCTION`].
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
        ..SimulationSpec::uniform(descriptor.size_for(REPLICAS), ONE_WAY, SEED)
    };
    // Not one that can be stopped: it looks at the clock, and so takes another number of instructions each time.
    let mut clients = VirtualClients::on(protocol.simulate(&spec)?, protocol, &spec, PAYLOAD_BYTES);
    let send = |clients: &mut VirtualClients, at: Time| clients.send(at, Time(at.0 + PATIENCE_NS));
    (0..CLIENTS).for_each(|_| send(&mut clients, Time(0)));
    let mut commit = |wanted: u64, wait: fn(&mut dyn Simulation, Time) -> bool| {
        let (mut done, mut heap) = (0, ThreadHeapCounts::now().map(|_| ThreadHeapCounts::default()));
        while done < wanted {
            let limit = Time(clients.now().0 + STALLED_AFTER_S * SECOND_NS);
            let before = ThreadHeapCounts::now();
            if !wait(&mut *clients.simulation, limit) {
                return Err(RunError::Stalled(STALLED_AFTER_S));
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

/// Has a function of its own, which is never merged into another one, so that a tool finds it by its name.
#[inline(never)]
fn until_the_next_counted_answer(simulation: &mut dyn Simulation, limit: Time) -> bool {
    std::hint::black_box(simulation.run_until_answer(limit))
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_function_that_tools_ask_for_is_called_as_they_are_told() {
        let source = include_str!("counted.rs");
        assert!(source.contains(&format!("fn {}(", super::COUNTED_FUNCTION)));
    }
}
