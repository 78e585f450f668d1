//! A protocol's speed on this machine, from a few milliseconds in virtual time. It is used for estimates, and is not reported.

use std::time::Duration;

use consensus_bench_load::machine::OwnClock;
use protocol_core::Family;

use crate::job::Job;
use crate::pilot;
use crate::pilot::{BYTES_PER_ROUND, commit};
use crate::place::is_server;
use crate::runner::RunError;
use crate::simulation_spec;
use crate::virtual_time::VirtualClients;

/// The number of clients whose commands fill batches.
pub(super) const MANY_CLIENTS: usize = 64;
/// Each load runs this often, for this much CPU time. The fastest run counts.
const RUNS: usize = 3;
const RUN_NS: u64 = 2_000_000;

/// The CPU time of a protocol's smallest cluster, in seconds.
#[derive(Clone, Copy, Debug)]
pub(super) struct Speed {
    replicas: usize,
    /// The power of the cluster's size with which the times grow.
    exponent: f64,
    /// The time of a commit with one client.
    alone_s: f64,
    /// The time of a commit with many clients.
    batched_s: f64,
    /// The time of a virtual second without load.
    idle_s: f64,
}

impl Speed {
    const LIBRARY: Speed = Speed { replicas: 3, exponent: 1.0, alone_s: 1e-5, batched_s: 3e-6, idle_s: 2e-4 };
    /// The speed of replicas behind a socket or a pipe.
    const PROCESSES: Speed = Speed { alone_s: 3e-4, batched_s: 5e-5, idle_s: 5e-3, ..Speed::LIBRARY };

    /// Measures the speed of the job's protocol. One that can't be simulated in this process gets a usual speed.
    pub(super) fn of(job: &Job) -> Speed {
        if is_server(&*job.protocol) || job.protocol.is_program() {
            return Speed::PROCESSES;
        }
        pilot::run(job, pilot::TIME_LIMIT, || Speed::measure(job)).unwrap_or(Speed::LIBRARY)
    }

    fn measure(job: &Job) -> Result<Speed, RunError> {
        let descriptor = job.protocol.descriptor();
        let replicas = descriptor.size_for(3);
        let spec = simulation_spec(job, "lan", replicas, job.scenario.seed)?;
        // Beyond a round's bytes, the time of a commit grows in proportion to its payload.
        let payload_bytes = job.scenario.payload_bytes.min(BYTES_PER_ROUND);
        let scale = (job.scenario.payload_bytes as f64 / BYTES_PER_ROUND as f64).max(1.0);
        let at_once = MANY_CLIENTS.min(BYTES_PER_ROUND / payload_bytes.max(1));
        let mut clients = VirtualClients::start(&*job.protocol, &spec, payload_bytes)?;
        // The election is not timed.
        commit(&mut clients, 1)?;
        let alone_s = scale * fastest(|| time_per_commit(&mut clients, 1))?;
        let batched_s = scale * fastest(|| time_per_commit(&mut clients, at_once))?;
        let idle_s = fastest(|| Ok(time_per_idle_second(&mut clients)))?;
        let exponent = if descriptor.family == Family::Byzantine { 2.0 } else { 1.0 };
        Ok(Speed { replicas, exponent, alone_s, batched_s, idle_s })
    }

    /// Returns the time of a commit. Clients share the cost of a batch.
    pub(super) fn commit_s(&self, replicas: usize, clients: usize) -> f64 {
        let of_batch_s = (self.alone_s - self.batched_s).max(0.0);
        let share = 1.0 / clients.max(1) as f64 - 1.0 / MANY_CLIENTS as f64;
        (self.batched_s + of_batch_s * share.max(0.0)) * self.growth(replicas)
    }

    /// Returns the time of a virtual second without load.
    pub(super) fn idle_s(&self, replicas: usize) -> f64 {
        self.idle_s * self.growth(replicas)
    }

    fn growth(&self, replicas: usize) -> f64 {
        (replicas as f64 / self.replicas as f64).powf(self.exponent)
    }
}

fn fastest(mut run: impl FnMut() -> Result<f64, RunError>) -> Result<f64, RunError> {
    (0..RUNS).try_fold(f64::INFINITY, |least, _| Ok(least.min(run()?)))
}

fn time_per_idle_second(clients: &mut VirtualClients) -> f64 {
    let later = clients.now() + Duration::from_secs(1);
    OwnClock::of_this_thread().time(|| clients.simulation.run_until(later)) as f64 / 1e9
}

fn time_per_commit(clients: &mut VirtualClients, at_once: usize) -> Result<f64, RunError> {
    let mut clock = OwnClock::of_this_thread();
    let (mut commands, mut spent_ns) = (0, 0);
    let mut rounds = 1;
    while spent_ns < RUN_NS {
        let mut ended = Ok(());
        spent_ns += clock.time(|| ended = (0..rounds).try_for_each(|_| commit(clients, at_once)));
        ended?;
        commands += rounds * at_once;
        rounds += 1;
    }
    Ok(spent_ns as f64 / 1e9 / commands as f64)
}
