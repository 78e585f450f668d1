//! Fits a scenario to a protocol: to its cluster sizes, its place, and the time that its answers take.

use std::time::Duration;

use consensus_bench_data::scenario::{
    Deployment, Event, ExactPlan, Scenario, StorageConfig, Sweep, Target, TransportKind, Work,
};
use consensus_bench_data::topology;
use protocol_core::{Descriptor, Order, Timing};

use crate::place::is_server;
use crate::suite::Registration;

/// The p99 latency target for gossip. Gossip spreads an update in rounds, so the target for a commit does not apply.
const GOSSIP_P99_MS: f64 = 1_000.0;
/// The maximum rate at which a search over gossip starts.
const GOSSIP_START_PER_S: f64 = 200.0;
/// The minimum length of a probe in seconds, because answers must arrive within the probe.
const GOSSIP_PROBE_S: f64 = 2.0;
/// The longest assumed one-way delay. A longer delay would give timeouts above a scenario's limit.
const MAX_ONE_WAY_DELAY: Duration = Duration::from_secs(10);
/// The default time-out of clients under a limited bandwidth, in the times that a round of their commands needs.
const BACKLOGS_TO_WAIT: f64 = 10.0;
/// A scenario's longest time-out.
const MAX_TIMEOUT_MS: f64 = 3.6e6;

/// Returns the scenario as the protocol can run it.
pub(super) fn fitted(scenario: &Scenario, one: &Registration) -> Scenario {
    // The suite has already turned the share of reads into a setting of the protocol.
    let mut scenario = Scenario { read_percent: None, ..scenario.clone() };
    let protocol = one.protocol.descriptor();
    round_cluster_sizes(&protocol, &mut scenario);
    if let (Work::Path, Some(largest)) = (&scenario.work, protocol.particulars.largest_payload_bytes) {
        scenario.payload_bytes = scenario.payload_bytes.min(largest);
    }
    if protocol.order == Order::Set {
        adapt_to_gossip(&mut scenario);
    } else {
        extend_timeouts_for_backlog(&mut scenario);
        extend_patience_for_backlog(&mut scenario);
    }
    scenario.placement.place = one.place;
    // Processes cannot communicate through in-memory channels.
    if scenario.placement.place.is_some() && !scenario.work.is_virtual() {
        scenario.network.kind = TransportKind::Tcp;
    }
    // Servers use their own sockets and folders, whatever the scenario says.
    if is_server(&*one.protocol) && !scenario.work.is_virtual() {
        scenario.network.kind = TransportKind::Tcp;
        scenario.storage = StorageConfig::Wal;
    }
    scenario
}

/// Rounds every cluster size up to a size that the protocol supports, and removes duplicates. If there are several
/// sizes, those that are too large are dropped. A size of 0 is a mistake, and is left unchanged.
fn round_cluster_sizes(protocol: &Descriptor, scenario: &mut Scenario) {
    let raise = |size: &mut usize| *size = if *size == 0 { 0 } else { protocol.size_for(*size) };
    let fits = |size: usize| size == 0 || protocol.fits(size);
    raise(&mut scenario.replicas);
    match &mut scenario.work {
        Work::Scalability(Sweep { replicas, .. }) | Work::Exact(ExactPlan { replicas, .. }) => {
            replicas.iter_mut().for_each(raise);
            replicas.dedup();
            if replicas.iter().any(|&size| protocol.fits(size)) {
                replicas.retain(|&size| fits(size));
            }
        }
        Work::Events { faults, .. } => {
            faults.iter_mut().filter_map(|event| event.replicas.as_mut()).for_each(raise);
            let fits = |event: &Event| event.replicas.is_none_or(fits);
            if faults.iter().any(fits) {
                faults.retain(fits);
            }
        }
        _ => {}
    }
}

/// Gives a search over gossip a suitable latency target and load, unless the scenario sets its own latency target.
fn adapt_to_gossip(scenario: &mut Scenario) {
    let Work::Throughput(mut search) = scenario.work else { return };
    if scenario.target != Target::default() {
        return;
    }
    scenario.target.response_p99_ms = GOSSIP_P99_MS;
    scenario.timeout_ms = scenario.timeout_ms.max(2.0 * GOSSIP_P99_MS);
    search.start_per_s = search.start_per_s.min(GOSSIP_START_PER_S);
    let longer = (GOSSIP_PROBE_S / search.probe_s).max(1.0);
    (search.probe_s, search.confirm_s) =
        (search.probe_s * longer, search.confirm_s.max(search.probe_s * longer));
    for phase in &mut scenario.phases {
        let lower = (GOSSIP_START_PER_S / phase.rate_per_s).min(1.0);
        phase.rate_per_s *= lower;
        phase.requests = phase.requests.map(|requests| (requests as f64 * lower).ceil() as u64);
        phase.ramp.iter_mut().for_each(|ramp| ramp.increment_per_s *= lower);
    }
    scenario.work = Work::Throughput(search);
}

/// Lengthens the clients' default time-out if their commands must queue for a card or a link for a large part of it. A
/// scenario with open loops keeps it, because it bounds their backlog.
fn extend_patience_for_backlog(scenario: &mut Scenario) {
    let Work::Exact(exact) = &scenario.work else { return };
    if scenario.timeout_ms != Scenario::named("").timeout_ms || !exact.rates_per_s.is_empty() {
        return;
    }
    let [clients, replicas] = [&exact.clients, &exact.replicas].map(|all| all.last().copied().unwrap_or(1));
    let card = scenario.deployment.as_ref().and_then(Deployment::card);
    let for_each_peer = card.map(|card| card.outgoing.min(card.incoming) / replicas.saturating_sub(1) as f64);
    let links = exact.topologies.iter().filter_map(|name| topology::resolve(name).ok()?.links(replicas).ok());
    let limits = links.flatten().flatten().filter_map(|link| link.bandwidth).chain(for_each_peer);
    if let Some(bytes_per_s) = limits.reduce(f64::min) {
        let backlog_ms = 1e3 * (clients * scenario.payload_bytes) as f64 / bytes_per_s;
        scenario.timeout_ms =
            (BACKLOGS_TO_WAIT * backlog_ms).ceil().clamp(scenario.timeout_ms, MAX_TIMEOUT_MS);
    }
}

/// Lengthens the default timeouts of closed loops, so that a heartbeat can queue on its network card behind a copy of
/// every open command for every peer. Otherwise the run would measure an overloaded leader's elections instead of its
/// bandwidth.
fn extend_timeouts_for_backlog(scenario: &mut Scenario) {
    let card = scenario.deployment.as_ref().and_then(Deployment::card);
    let (Some(card), Work::Exact(exact)) = (card, &scenario.work) else { return };
    let [clients, replicas] = [&exact.clients, &exact.replicas].map(|all| all.last().copied().unwrap_or(1));
    let bytes = clients * scenario.payload_bytes * replicas.saturating_sub(1);
    let backlog = Duration::from_secs_f64(bytes as f64 / card.outgoing.min(card.incoming));
    let known = exact.topologies.iter().filter_map(|name| topology::resolve(name).ok());
    let one_way = known.map(|one| one.largest_one_way(replicas)).max().unwrap_or_default();
    let stretched = Timing::for_delay((one_way + backlog / 2).min(MAX_ONE_WAY_DELAY));
    if stretched.heartbeat >= Timing::for_delay(one_way).heartbeat * 2 {
        let [heartbeat, election_min, election_max] =
            [stretched.heartbeat, stretched.election_min, stretched.election_max]
                .map(|time| Duration::from_millis(time.as_millis() as u64));
        let in_whole_ms = Timing { heartbeat, election_min, election_max };
        scenario.timing = Some(scenario.timing.unwrap_or_default().over(in_whole_ms).into());
    }
}
