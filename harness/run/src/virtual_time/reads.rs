//! Measures the cost of a read on an idle cluster, in each of the protocol's read modes.

use std::time::Duration;

use consensus_bench_data::metric;
use consensus_bench_data::results::{Metric, Safety};
use consensus_bench_load::ledger::{ExactTimes, Times};
use protocol_core::{Change, Fault, MessageKind, ReplicaId, Settings, SimulationSpec, Time};

use super::clients::VirtualClients;
use super::simulated::NEVER;
use crate::control::can_move_leader;
use crate::job::Job;
use crate::reading::{ReadMode, read_modes};
use crate::runner::RunError;

/// The number of warm-up requests, and the number of measured reads.
const WARM_UP_REQUESTS: u64 = 100;
const READS: u64 = 200;
/// The percentage of reads. The other commands write, so that there is something to read.
const READ_PERCENT: f64 = 50.0;
/// The interval and the maximum number of requests during a leadership transfer.
const REQUEST_INTERVAL: Duration = Duration::from_millis(5);
const MAX_REQUESTS: usize = 2_000;

/// Measures the messages, delays and allocations of sequential reads, and checks their results.
pub(super) fn measure_read_costs(
    job: &Job,
    spec: &SimulationSpec,
    one_way_ns: u64,
    safety: &mut Safety,
) -> Result<Vec<Metric>, RunError> {
    let mut metrics = Vec::new();
    for way in read_modes(&job.protocol.descriptor()) {
        let counted = measure_reads(job, spec, &way)?;
        let rounds = counted.latency_ns / one_way_ns as f64;
        let costs = [(metric::MESSAGES_PER_READ, counted.messages), (metric::ROUNDS_PER_READ, rounds)];
        let allocations = counted.allocations.map(|allocations| (metric::ALLOCATIONS_PER_READ, allocations));
        metrics.extend(
            costs
                .into_iter()
                .chain(allocations)
                .map(|(key, value)| Metric::exact(&key.about(way.name), value)),
        );
        safety.include(counted.safety);
    }
    let descriptor = job.protocol.descriptor();
    let can_hand_over =
        can_move_leader(&*job.protocol) && (descriptor.tolerates)(spec.replicas, &spec.settings) > 0;
    if let Some(way) = read_modes(&descriptor).first().filter(|_| can_hand_over) {
        let mut clients = warm_clients(job, spec, way)?;
        metrics.extend(
            measure_failed_hand_over(&mut clients)?
                .map(|ns| Metric::exact(metric::FAILED_HAND_OVER_NS, ns as f64)),
        );
        safety.include(clients.check()?);
    }
    Ok(metrics)
}

/// Measures how long writes wait when the leader transfers leadership to a replica that is cut off, while reads
/// continue. Reads can sustain a leader that no longer accepts writes.
fn measure_failed_hand_over(clients: &mut VirtualClients) -> Result<Option<u64>, RunError> {
    let now = clients.simulation.observe();
    let (Some(leader), all) = (now.leader, || ReplicaId::all(now.replicas.len())) else { return Ok(None) };
    let Some(successor) = all().find(|&id| id != leader) else { return Ok(None) };
    for (from, to) in all().filter(|&id| id != successor).flat_map(|id| [(id, successor), (successor, id)]) {
        clients.simulation.inject(Fault::Cut { from, to })?;
    }
    clients.simulation.change(leader, Change::Leader(successor)).ok();
    let began = clients.now();
    let mut writes = Vec::new();
    for _ in 0..MAX_REQUESTS {
        clients.simulation.run_until(clients.now() + REQUEST_INTERVAL);
        if clients.take_answers().iter().any(|answer| answer.outcome.is_ok() && writes.contains(&answer.id.0))
        {
            break;
        }
        writes.extend((!clients.next_is_read()).then(|| clients.submitted()));
        clients.send(clients.now(), NEVER);
    }
    let waited_ns = clients.now().0 - began.0;
    clients.simulation.inject(Fault::Heal)?;
    Ok(Some(waited_ns))
}

struct ReadCosts {
    messages: f64,
    /// The latency at the replica that received the read.
    latency_ns: f64,
    /// The allocations per read, or `None` if the heap is not counted.
    allocations: Option<f64>,
    safety: Safety,
}

/// Starts and warms up a cluster in this read mode.
fn warm_clients(job: &Job, spec: &SimulationSpec, way: &ReadMode) -> Result<VirtualClients, RunError> {
    let mut values = spec.settings.values().clone();
    values.extend(way.with_reads(READ_PERCENT));
    let settings = Settings::checked(values, &job.protocol.descriptor())?;
    let spec = SimulationSpec { settings, ..spec.clone() };
    let mut clients = VirtualClients::start(&*job.protocol, &spec, job.scenario.payload_bytes)?;
    for _ in 0..WARM_UP_REQUESTS {
        clients.send_and_wait()?;
    }
    Ok(clients)
}

fn measure_reads(job: &Job, spec: &SimulationSpec, way: &ReadMode) -> Result<ReadCosts, RunError> {
    let mut clients = warm_clients(job, spec, way)?;
    let sent = |clients: &VirtualClients| {
        let total = clients.simulation.observe().total();
        MessageKind::ALL.map(|kind| total.of(kind).messages).iter().sum::<u64>()
    };
    let started = clients.now();
    let before = sent(&clients);
    let heap_before = clients.heap();
    let mut latencies = ExactTimes::default();
    for _ in 0..READS {
        clients.send_read(clients.now(), NEVER);
        if let Some(answered) = clients.wait_for_last()? {
            latencies.add_time(answered.decided.0 - answered.taken_up.0);
        }
    }
    let ended = clients.now();
    let after = sent(&clients);
    let heap = clients.heap().zip(heap_before).map(|(after, before)| after - before);
    // Subtract the heartbeats of an equally long idle period.
    clients.simulation.run_until(Time(2 * ended.0 - started.0));
    let idle = sent(&clients) - after;
    Ok(ReadCosts {
        messages: (after - before).saturating_sub(idle) as f64 / READS as f64,
        latency_ns: latencies.quantile(0.5),
        allocations: heap.map(|heap| heap.allocations as f64 / READS as f64),
        safety: clients.check()?,
    })
}
