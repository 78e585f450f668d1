//! Open loops in virtual time at every offered rate of an exact scenario, each on its own cluster.

use std::time::Duration;

use consensus_bench_data::escape::printable;
use consensus_bench_data::metric;
use consensus_bench_data::results::{Class, ExactCell, ExactResult, Metric, Outcome, ScenarioResult};
use consensus_bench_data::scenario::{Arrivals, ExactPlan};
use consensus_bench_load::interrupt;
use consensus_bench_load::ledger::Times;
use consensus_bench_load::progress::Progress;
use consensus_bench_stats::{FEWEST_FOR_RISE, rises_throughout};
use protocol_core::{Order, SimulationSpec};

use super::cluster::VirtualCluster;
use super::open_loop::VirtualOpenLoop;
use super::record::VirtualRecord;
use super::usage::MachineUsage;
use crate::job::Job;
use crate::measure::{ExactRecord, Latencies, LinkTimes, conduct, exact_metrics, remove_floor_ratios};
use crate::reading::reads_bypass_log;
use crate::runner::RunError;

/// An open loop lasts at least this many idle response times. A shorter one is a burst, which shows no sustained rate.
const MIN_RESPONSE_TIMES: f64 = 20.0;
/// The memory to which the requests of a loop may grow for that, and that of a request beside its payload.
const MAX_EXTENDED_BYTES: f64 = 100e6;
const REQUEST_BYTES: f64 = 256.0;
/// A backlog grows if response times rise by this share of the elapsed time, which is the load's share above the capacity.
const MIN_GROWTH: f64 = 0.005;
/// They must also rise by this share of the idle response time, by which the timing of batches alone can move a median.
const MIN_RISE_OF_IDLE: f64 = 0.1;
/// A cluster that keeps up makes no request of the last part wait for this share of the load's length.
const MAX_WAITED_SHARE: f64 = 0.2;
/// Up to this multiple of the capacity, no request times out while the growth is measured.
const MAX_OVERLOAD_FACTOR: f64 = 4.0;

/// Adds a cell for each topology, size and rate to the results of the closed loops. `spec` returns the cluster for a
/// topology and a size.
pub(crate) fn run(
    job: &Job,
    plan: &ExactPlan,
    progress: &Progress,
    spec: impl Fn(&str, usize) -> Result<SimulationSpec, RunError>,
    found: &mut ExactResult,
    result: &mut ScenarioResult,
) -> Result<(), RunError> {
    for topology in &plan.topologies {
        for &replicas in &plan.replicas {
            for &rate_per_s in &plan.rates_per_s {
                if interrupt::requested() {
                    result.outcome = Outcome::Interrupted;
                    return Ok(());
                }
                progress
                    .step(&format!("{}, {replicas} replicas, {rate_per_s} requests/s", printable(topology)));
                let spec = spec(topology, replicas)?;
                let mut cluster = warmed_up(job, plan, &spec)?;
                let before = cluster.observe();
                let usage_before = MachineUsage::read(cluster.simulation());
                let record = offer(job, plan, &mut cluster, rate_per_s);
                let floors = (job.protocol.descriptor().floors)(replicas);
                let after = cluster.observe();
                let links = LinkTimes::of_spec(&spec, &floors, after.leader);
                let mut metrics = exact_metrics(&ExactRecord {
                    latencies: &record.latencies,
                    before: &before,
                    after: &after,
                    virtual_ns: record.duration_ns,
                    recovery_ns: None,
                    heap: None,
                    floors,
                    one_way_ns: None,
                });
                if reads_bypass_log(&job.protocol.descriptor(), &spec.settings) {
                    remove_floor_ratios(&mut metrics);
                }
                let usage = MachineUsage::read(cluster.simulation());
                metrics.extend(usage.metrics_since(&usage_before, &job.scenario, record.counts().answered));
                let load = open_loop(job, plan, &cluster, rate_per_s);
                if has_waited(&record, &load, cluster.idle_response_s()) {
                    metrics.extend(backlog_growth(&mut warmed_up(job, plan, &spec)?, load));
                }
                found.events += cluster.events();
                found.cells.push(ExactCell {
                    topology: topology.clone(),
                    replicas,
                    clients: 0,
                    offered_per_s: Some(rate_per_s),
                    commits: record.counts().answered,
                    metrics,
                    conduct: Some(conduct((&before, &after), &record.looks, spec.timing, links)),
                });
                result.safety.include(cluster.check_unless_behind()?);
            }
        }
    }
    Ok(())
}

/// Starts a cluster, and warms it up with one client.
pub(super) fn warmed_up(
    job: &Job,
    plan: &ExactPlan,
    spec: &SimulationSpec,
) -> Result<VirtualCluster, RunError> {
    let mut cluster = VirtualCluster::start(&*job.protocol, spec, job.scenario.payload_bytes)?;
    // Gossip may miss a replica, and then a closed loop would wait forever.
    if job.protocol.descriptor().order != Order::Set {
        cluster.closed(1, plan.warm_up_commits.max(1))?;
    }
    Ok(cluster)
}

/// Runs the open loop of one rate.
pub(super) fn offer(
    job: &Job,
    plan: &ExactPlan,
    cluster: &mut VirtualCluster,
    rate_per_s: f64,
) -> VirtualRecord {
    let load = open_loop(job, plan, cluster, rate_per_s);
    cluster.open(&load)
}

fn open_loop(
    job: &Job,
    plan: &ExactPlan,
    cluster: &VirtualCluster,
    rate_per_s: f64,
) -> VirtualOpenLoop<'static> {
    let fitting = MAX_EXTENDED_BYTES / (job.scenario.payload_bytes as f64 + REQUEST_BYTES);
    let sustained = (MIN_RESPONSE_TIMES * cluster.idle_response_s() * rate_per_s).min(fitting);
    VirtualOpenLoop {
        arrivals: job.scenario.arrivals,
        rate_per_s,
        duration_s: sustained.ceil().max(plan.commits as f64) / rate_per_s,
        timeout: job.scenario.timeout(),
        seed: job.scenario.seed,
        lateness: None,
    }
}

/// Returns whether requests waited so long that their backlog may have grown.
fn has_waited(record: &VirtualRecord, load: &VirtualOpenLoop, idle_response_s: f64) -> bool {
    record.summary().p99_ns / 1e9 > idle_response_s + MIN_GROWTH * load.duration_s
}

/// Offers a load to a fresh cluster, and returns the growth of its backlog if that keeps growing.
///
/// The arrivals are constant here, because the queue of random ones hides a slight overload for a long time. The time-out
/// is longer, because requests that are given up would limit the backlog.
fn backlog_growth(cluster: &mut VirtualCluster, load: VirtualOpenLoop) -> Option<Metric> {
    let part_s = load.duration_s / FEWEST_FOR_RISE as f64;
    let idle_s = cluster.idle_response_s();
    let least_rise_s = (MIN_GROWTH * part_s).max(MIN_RISE_OF_IDLE * idle_s);
    let timeout = load.timeout.saturating_add(Duration::from_secs_f64(MAX_OVERLOAD_FACTOR * load.duration_s));
    let part = VirtualOpenLoop { arrivals: Arrivals::Constant, duration_s: part_s, timeout, ..load };

    let mut generator = cluster.generator(&part);
    let mut windows = Vec::new();
    for _ in 0..FEWEST_FOR_RISE {
        windows.push(generator.ledger.begin_window(Some(Latencies::default())));
        generator.send(load.rate_per_s);
    }
    generator.ledger.begin_window(None);
    generator.drain();

    let medians_ns: Vec<f64> = windows
        .into_iter()
        .map(|window| generator.ledger.take(window).requests.response.quantile(0.5))
        .collect();
    let first_ns = *medians_ns.first()?;
    let last_ns = *medians_ns.last()?;
    // Under a heavier overload each batch is larger than the one before. All its requests are answered together, so
    // the later ones wait less, and the rise is not steady.
    let has_doubled = last_ns > 2.0 * first_ns + FEWEST_FOR_RISE as f64 * least_rise_s * 1e9;
    let waited_share = (last_ns / 1e9 - idle_s) / load.duration_s;
    if rises_throughout(&medians_ns, least_rise_s * 1e9) || has_doubled || waited_share > MAX_WAITED_SHARE {
        return Some(Metric::exact(metric::BACKLOG_GROWTH_SHARE, waited_share));
    }
    None
}

/// Marks all metrics as wall-clock numbers, because they derive from costs that were measured on a machine's clock.
pub(crate) fn mark_as_wall_clock(cells: &mut [ExactCell]) {
    cells.iter_mut().flat_map(|cell| &mut cell.metrics).for_each(|metric| metric.class = Class::Wall);
}
