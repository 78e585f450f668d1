//! One life in virtual time, whose slices are timed on the real clock.

use std::time::Duration;

use consensus_bench_data::scenario::Lifespan;
use consensus_bench_load::interrupt;
use consensus_bench_load::machine::{OwnClock, fixed_computation_ns};
use consensus_bench_load::resources::thread_live_bytes;
use protocol_core::Order;

use super::{BURST_SIZE, Life, default_commands};
use crate::job::Job;
use crate::measured_part::measured_part;
use crate::runner::RunError;
use crate::virtual_time::{VirtualClients, simulation_spec};

/// The interval between bursts, which gives 3,200 commands per second.
const BURST_INTERVAL: Duration = Duration::from_millis(20);
/// The delays of a burst's last commands. They arrive alone, so that the life also shows the cost per batch.
const SINGLE_COMMAND_DELAYS: [Duration; 2] = [Duration::from_millis(7), Duration::from_millis(14)];
const BURSTS_PER_SLICE: u32 = 4;
/// The clients' timeout. Gossip may miss a replica, and then no answer would ever come.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(10);

/// Runs one life on this thread, and checks its safety. `before_slice` is called with the index of each slice, and once more
/// after the last one.
pub fn simulated_life(
    job: &Job,
    span: Lifespan,
    before_slice: &mut dyn FnMut(usize),
) -> Result<Life, RunError> {
    let slice_commands = BURST_SIZE * u64::from(BURSTS_PER_SLICE);
    let planned_commands = span.commands.map_or_else(|| default_commands(job), Ok)?;
    let spec = simulation_spec(job, "lan", job.scenario.replicas, job.scenario.seed)?;
    let mut life = Life { slice_commands, planned_commands, ..Life::default() };
    let mut clock = OwnClock::of_this_thread();
    let before = thread_live_bytes();
    let mut clients =
        VirtualClients::start(&*job.protocol, &spec, job.scenario.payload_bytes)?.with_separate_writes();
    // The election is not part of the life.
    clients.send(clients.now(), clients.now() + CLIENT_TIMEOUT);
    clients.drain()?;
    let born = clients.now();
    let mut spent_ns = 0;
    let mut failed = 0;
    while life.was_cut_short()
        && !life.was_overloaded
        && (spent_ns as f64) < span.limit_s * 1e9
        && !interrupt::requested()
    {
        let start = clients.now();
        for at in (0..BURSTS_PER_SLICE).map(|burst| start + BURST_INTERVAL * burst) {
            let together = std::iter::repeat_n(at, BURST_SIZE as usize - SINGLE_COMMAND_DELAYS.len());
            together
                .chain(SINGLE_COMMAND_DELAYS.map(|after| at + after))
                .for_each(|at| clients.send(at, at + CLIENT_TIMEOUT));
        }
        life.computations_ns.push(fixed_computation_ns() as f64);
        before_slice(life.slices_ns.len());
        let end = start + BURST_INTERVAL * BURSTS_PER_SLICE;
        let took_ns = clock.time(|| measured_part(|| clients.simulation.run_until(end)));
        failed += count_failed(&mut clients);
        life.was_overloaded =
            failed as f64 > (1.0 - job.scenario.target.success) * clients.submitted() as f64;
        spent_ns += took_ns;
        life.slices_ns.push(took_ns as f64);
        let held = thread_live_bytes()
            .zip(before)
            .map(|(now, before)| now - before - life.own_bytes() as i64 - clients.checker_bytes);
        life.heap_bytes.extend(held.map(|bytes| bytes.max(0) as f64));
    }
    before_slice(life.slices_ns.len());
    life.age_ns = (clients.now().0 - born.0) as f64;

    if job.protocol.descriptor().order != Order::Set && !life.was_overloaded {
        let limit = clients.now() + CLIENT_TIMEOUT;
        while clients.open() > 0 && clients.run_until_answer(limit) {
            failed += count_failed(&mut clients);
        }
        life.has_unserved_commands = failed + clients.open() > 0;
    }
    life.safety = clients.check()?;
    Ok(life)
}

/// Takes the answers since the last call, and returns the number of failures among them.
fn count_failed(clients: &mut VirtualClients) -> usize {
    clients.take_answers().iter().filter(|answer| answer.outcome.is_err()).count()
}
