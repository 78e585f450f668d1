//! What a read costs an idle cluster, in each way that its protocol has of answering it.

use consensus_bench_data::results::{Metric, Safety};
use protocol_core::{MessageKind, Settings, SimulationSpec, Time};

use super::super::{Pair, RunError};
use super::clients::VirtualClients;
use super::simulated::NEVER;
use crate::measure::Latencies;
use crate::reading::{Reading, ways_of_reading};

/// Reads and writes before the reads that count, and those.
const WARM_UP: u64 = 100;
const READS: u64 = 200;
/// Half of the commands read, so that there is something to be read.
const MIXED: f64 = 50.0;

/// Messages and delays of reads that come one by one, and whether each saw what it had to.
pub(super) fn costs_of_reads(
    pair: &Pair,
    spec: &SimulationSpec,
    one_way_ns: u64,
    safety: &mut Safety,
) -> Result<Vec<Metric>, RunError> {
    let mut metrics = Vec::new();
    for way in ways_of_reading(&pair.protocol.descriptor()) {
        let counted = count(pair, spec, &way)?;
        let rounds = counted.latency_ns / one_way_ns as f64;
        let costs = [("messages_per_read", counted.messages), ("rounds_per_read", rounds)];
        metrics.extend(costs.into_iter().map(|(name, value)| Metric {
            name: format!("{}_{name}", way.name),
            ..Metric::exact(name, value)
        }));
        safety.include(counted.safety);
    }
    Ok(metrics)
}

struct Counted {
    messages: f64,
    /// At the replica that was asked.
    latency_ns: f64,
    safety: Safety,
}

fn count(pair: &Pair, spec: &SimulationSpec, way: &Reading) -> Result<Counted, RunError> {
    let mut values = spec.settings.values().clone();
    values.extend(way.with_reads(MIXED));
    let settings = Settings::checked(values, &pair.protocol.descriptor())?;
    let spec = SimulationSpec { settings, ..spec.clone() };
    let mut clients = VirtualClients::of(&*pair.protocol, &spec, pair.scenario.payload_bytes)?;
    for _ in 0..WARM_UP {
        clients.send(clients.now(), NEVER);
        clients.wait()?;
    }
    let sent = |clients: &VirtualClients| {
        let total = clients.simulation.observe().total();
        MessageKind::ALL.map(|kind| total.of(kind).messages).iter().sum::<u64>()
    };
    let (started, before) = (clients.now(), sent(&clients));
    let mut latencies = Latencies::default();
    for _ in 0..READS {
        clients.send_read(clients.now(), NEVER);
        clients.wait()?.iter().for_each(|answered| latencies.record(answered));
    }
    let (ended, after) = (clients.now(), sent(&clients));
    // As many heartbeats come without reads.
    clients.simulation.run_until(Time(2 * ended.0 - started.0));
    let idle = sent(&clients) - after;
    Ok(Counted {
        messages: (after - before).saturating_sub(idle) as f64 / READS as f64,
        latency_ns: latencies.at_leader(0.5),
        safety: clients.check()?,
    })
}
