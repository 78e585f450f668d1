//! Fits a plan to a protocol: to its cluster sizes, its place, and the time that its answers take.

use std::time::Duration;

use consensus_bench_data::plan::{Deployment, Event, Placement, Plan, Work};
use consensus_bench_data::scenario::{ExactPlan, Sweep, Target, TimingConfig, TransportKind};
use consensus_bench_data::topology;
use protocol_core::{Descriptor, Order, Timing};

use crate::place::released::registered_placement;
use crate::suite::Registration;

/// The p99 latency target for gossip. Gossip spreads an update in rounds, so the target for a commit does not apply.
const GOSSIP_P99_MS: f64 = 1_000.0;
/// The maximum rate at which a search over gossip starts.
const GOSSIP_START_PER_S: f64 = 200.0;
/// The minimum length of a probe in seconds, because answers must arrive within the probe.
const GOSSIP_PROBE_S: f64 = 2.0;
/// The longest assumed one-way delay. A longer delay would give timeouts above a scenario's limit.
const MAX_ONE_WAY_DELAY: Duration = Duration::from_secs(10);

/// Returns the plan as the protocol can run it.
pub(super) fn fitted(plan: &Plan, one: &Registration) -> Plan {
    // The suite has already turned the share of reads into a setting of the protocol.
    let mut plan = Plan { read_percent: None, ..plan.clone() };
    let protocol = one.protocol.descriptor();
    round_cluster_sizes(&protocol, &mut plan);
    if let (Work::Path, Some(largest)) = (&plan.work, protocol.particulars.largest_payload_bytes) {
        plan.payload_bytes = plan.payload_bytes.min(largest);
    }
    if protocol.order == Order::Set {
        adapt_to_gossip(&mut plan);
    } else {
        extend_timeouts_for_backlog(&mut plan);
    }
    let own = registered_placement(&one.name);
    plan.placement = Placement {
        place: own.place,
        hosts: plan.placement.hosts.or(own.hosts),
        generators: plan.placement.generators.or(own.generators),
    };
    // Processes cannot communicate through in-memory channels.
    if plan.placement.place.is_some() && !plan.work.is_virtual() {
        plan.network.kind = TransportKind::Tcp;
    }
    plan
}

/// Rounds every cluster size up to a size that the protocol supports, and removes duplicates. If there are several
/// sizes, those that are too large are dropped. A size of 0 is a mistake, and is left unchanged.
fn round_cluster_sizes(protocol: &Descriptor, plan: &mut Plan) {
    let raise = |size: &mut usize| *size = if *size == 0 { 0 } else { protocol.size_for(*size) };
    let fits = |size: usize| size == 0 || protocol.fits(size);
    raise(&mut plan.replicas);
    match &mut plan.work {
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

/// Gives a search over gossip a suitable latency target and load, unless the plan sets its own latency target.
fn adapt_to_gossip(plan: &mut Plan) {
    let Work::Throughput(mut search) = plan.work else { return };
    if plan.target != Target::default() {
        return;
    }
    plan.target.response_p99_ms = GOSSIP_P99_MS;
    plan.timeout_ms = plan.timeout_ms.max(2.0 * GOSSIP_P99_MS);
    search.start_per_s = search.start_per_s.min(GOSSIP_START_PER_S);
    let longer = (GOSSIP_PROBE_S / search.probe_s).max(1.0);
    (search.probe_s, search.confirm_s) =
        (search.probe_s * longer, search.confirm_s.max(search.probe_s * longer));
    for phase in &mut plan.phases {
        let lower = (GOSSIP_START_PER_S / phase.rate_per_s).min(1.0);
        phase.rate_per_s *= lower;
        phase.requests = phase.requests.map(|requests| (requests as f64 * lower).ceil() as u64);
        phase.ramp.iter_mut().for_each(|ramp| ramp.increment_per_s *= lower);
    }
    plan.work = Work::Throughput(search);
}

/// Lengthens the default timeouts of closed loops, so that a heartbeat can queue on its network card behind a copy of
/// every open command for every peer. Otherwise the run would measure an overloaded leader's elections instead of its
/// bandwidth.
fn extend_timeouts_for_backlog(plan: &mut Plan) {
    let card = plan.deployment.as_ref().and_then(Deployment::card).filter(|_| plan.timing.is_none());
    let (Some(card), Work::Exact(exact)) = (card, &plan.work) else { return };
    let [clients, replicas] = [&exact.clients, &exact.replicas].map(|all| all.last().copied().unwrap_or(1));
    let bytes = clients * plan.payload_bytes * replicas.saturating_sub(1);
    let backlog = Duration::from_secs_f64(bytes as f64 / card.outgoing.min(card.incoming));
    let known = exact.topologies.iter().filter_map(|name| topology::resolve(name).ok());
    let one_way = known.map(|one| one.largest_one_way(replicas)).max().unwrap_or_default();
    let stretched = Timing::for_delay((one_way + backlog / 2).min(MAX_ONE_WAY_DELAY));
    if stretched.heartbeat >= Timing::for_delay(one_way).heartbeat * 2 {
        let [heartbeat_ms, election_min_ms, election_max_ms] =
            [stretched.heartbeat, stretched.election_min, stretched.election_max]
                .map(|time| time.as_millis() as f64);
        plan.timing = Some(TimingConfig { heartbeat_ms, election_min_ms, election_max_ms });
    }
}
