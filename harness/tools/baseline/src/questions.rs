//! Chooses the blocks that represent a row in a comparison: short blocks on the same cluster, with the least noisy
//! measure of the row's subject.

use consensus_bench_data::metric::{self, Part};
use consensus_bench_data::plan::{EventKind, Lifespan, Plan, Work};
use consensus_bench_data::row::Row;
use consensus_bench_data::scenario::{FaultKind, FaultTarget, StorageConfig};
use consensus_bench_data::summary::{MEMORY_COMMANDS, OUTAGE, is_durable};
use consensus_bench_load::load_kind::LoadKind;
use consensus_bench_paired::request::BlockLoad;
use consensus_bench_paired::{
    BlockQuantity, ComparisonLoad, GOSSIP_TIMING, SATURATING_CLIENTS, tcp_and_log_variants,
};
use protocol_core::{Family, Order};

/// The range of rates at which both sides keep up with any protocol, and a short block has enough commits.
const RATE_RANGE_PER_S: (f64, f64) = (1_000.0, 10_000.0);
/// The lowest rate that is judged. Below it, a block with enough requests takes seconds.
const MIN_JUDGED_RATE_PER_S: f64 = 10.0;
/// The success ratio from which a row counts as having kept up with its rate.
const MIN_SUCCESS_RATIO: f64 = 0.99;
/// The duration of a block's fault as a multiple of the stored outage, so that a longer outage is visible.
const FAULT_TO_OUTAGE_RATIO: f64 = 3.0;
/// The duration of the load before and after the fault, in seconds.
const FAULT_MARGINS_S: (f64, f64) = (0.15, 0.05);
/// The approximate duration of a block that measures the heap, in seconds.
const HEAP_BLOCK_S: f64 = 0.05;
const CLUSTER_NAME: &str = "side-by-side";

/// The headings of the grid's columns for the heap and for the time without commits.
pub(super) const MEMORY_COLUMN: &str = "memory";
pub(super) const OUTAGE_COLUMN: &str = "outage";

/// A cluster, its load, and the quantities to judge in its blocks.
pub(super) struct Question {
    pub(super) cluster: Plan,
    pub(super) load: ComparisonLoad,
    pub(super) asked: Vec<QuantityColumn>,
}

/// A quantity that blocks measure, and the row's metric that it represents.
pub(super) struct QuantityColumn {
    pub(super) quantity: BlockQuantity,
    /// The heading of the quantity's column in the grid.
    pub(super) column: String,
    /// The row's metric.
    pub(super) metric: String,
}

/// Returns the reason why a comparison cannot judge a scenario, with the remedy, or `None` if it can. Virtual time is
/// compared exactly. In real time both programs run again in short blocks of load on one cluster, which cannot
/// represent other kinds of work.
pub fn why_not_judged(plan: &Plan) -> Option<&'static str> {
    let work = &plan.work;
    Some(match work {
        Work::Load | Work::Latency | Work::Resources => {
            constant_rate(plan).filter(|&rate| rate < MIN_JUDGED_RATE_PER_S)?;
            "a load below 10 requests/s is too sparse for short blocks; compare a higher rate"
        }
        Work::Exact(_) | Work::Throughput(_) | Work::FixedWork(_) | Work::Scalability(_) => return None,
        Work::LongLife(_) if plan.network == Default::default() && plan.storage == StorageConfig::Memory => {
            return None;
        }
        Work::LongLife(_) => {
            "a long life with a `network` or a log is one real-time run, which is too noisy; compare it without either"
        }
        Work::Events { .. } if work.is_virtual() => return None,
        Work::Events { .. } => {
            "faults and membership changes in real time are too long for short blocks; compare them in virtual time, \
             as in `virtual_fault_tolerance`"
        }
        Work::Groups { .. } => {
            "many groups are too slow to start for short blocks; compare `cost`, which counts the idle messages of one group"
        }
    })
}

/// Returns the measurements that represent a real-time row, or the reason why there are none.
pub(super) fn for_row(row: &Row, order: Option<Order>) -> Result<Vec<Question>, &'static str> {
    if row.metric(metric::THROUGH_PIPE).is_some() {
        // Both sides would run the current build of the replica program.
        return Err("baselines do not store replica programs; use `gate --base`, or compare two manifests");
    }
    why_not_judged(&row.plan).map_or(Ok(()), Err)?;
    Ok(match &row.plan.work {
        Work::Throughput(_) | Work::FixedWork(_) => {
            let durability = if is_durable(row) { durability_questions(row) } else { Vec::new() };
            [throughput_question(row)].into_iter().chain(durability).collect()
        }
        Work::LongLife(span) => vec![life_question(row, *span)],
        Work::Scalability(_) => size_questions(row),
        _ => {
            let kept_up =
                row.metric(metric::SUCCESS_RATIO).is_some_and(|success| success.value >= MIN_SUCCESS_RATIO);
            let load = block_load(&row.plan, order, kept_up);
            let usual = [
                (BlockQuantity::CPU, "CPU/commit"),
                (BlockQuantity::THROUGHPUT, "commits/s"),
                (BlockQuantity::P50, "p50"),
            ];
            let has_tail = matches!(load, LoadKind::Open { rate_per_s } if rate_per_s >= RATE_RANGE_PER_S.0);
            let asked = usual.into_iter().chain(has_tail.then_some((BlockQuantity::P99, "p99")));
            [load_question(&row.plan, load, asked)].into_iter().chain(memory_question(row)).collect()
        }
    })
}

/// Returns the measurements that an overview row contributes to the summary's columns. The outage comes from virtual
/// time where possible.
pub(super) fn for_overview(row: &Row, has_simulated_outage: bool) -> Vec<Question> {
    let mut questions = for_summary_columns(row, has_simulated_outage);
    if row.family == Family::Gossip.name()
        && matches!(row.plan.work, Work::Throughput(_) | Work::FixedWork(_) | Work::Scalability(_))
    {
        questions.iter_mut().for_each(|one| one.cluster.timing = Some(GOSSIP_TIMING));
    }
    questions
}

fn for_summary_columns(row: &Row, has_simulated_outage: bool) -> Vec<Question> {
    match &row.plan.work {
        // The durable variants of the cluster in memory represent the durable row too, which gossip lacks.
        Work::Throughput(_) | Work::FixedWork(_) if !is_durable(row) => {
            [throughput_question(row)].into_iter().chain(durability_questions(row)).collect()
        }
        Work::LongLife(span) if is_in_one_process(row) => vec![life_question(row, *span)],
        Work::Events { .. } if !has_simulated_outage => Vec::from_iter(outage_question(row)),
        // The throughput already represents the smallest size, and the largest stands for the others.
        Work::Scalability(_) => Vec::from_iter(size_questions(row).into_iter().skip(1).next_back()),
        _ => Vec::new(),
    }
}

/// Returns the position of a row's columns in the grid.
pub(super) fn grid_position(row: &Row) -> usize {
    match row.plan.work {
        Work::Throughput(_) | Work::FixedWork(_) => 0,
        Work::Events { .. } | Work::Exact(_) => 3,
        Work::Scalability(_) => 4,
        _ => 2,
    }
}

pub(super) fn is_in_one_process(row: &Row) -> bool {
    row.plan.placement.place.is_none() && row.metric(metric::THROUGH_PIPE).is_none()
}

/// Returns the load that saturates a row's cluster. The sides can share a core only if the cluster waits for neither a
/// disk nor a slow link.
fn saturating_load(row: &Row, clients: usize) -> ComparisonLoad {
    let Plan { network, storage, .. } = &row.plan;
    let only_computes = network.delay_ms == 0.0
        && network.bandwidth_bytes_per_s.is_none()
        && *storage == StorageConfig::Memory;
    match only_computes && network.base_port.is_none() && is_in_one_process(row) {
        true => ComparisonLoad::Saturated(clients),
        false => ComparisonLoad::Timed(LoadKind::Closed { clients }),
    }
}

/// Returns the CPU measurements of a row's cluster with sockets and with a log. Waiting for a disk is too noisy to judge, but the CPU time of
/// encoding, decoding and writing the log is not.
fn durability_questions(row: &Row) -> Vec<Question> {
    let columns =
        [("CPU with TCP", "cpu_ns_per_commit_over_tcp"), ("CPU with log", "cpu_ns_per_commit_with_log")];
    let question = |(cluster, (column, metric))| Question {
        cluster,
        load: ComparisonLoad::Saturated(SATURATING_CLIENTS),
        asked: vec![quantity_column(BlockQuantity::CPU, column, metric)],
    };
    let mut cluster = row.plan.cluster(CLUSTER_NAME);
    cluster.network = Default::default();
    let clusters = tcp_and_log_variants(&cluster).into_iter().filter(|_| is_in_one_process(row));
    clusters.zip(columns).map(question).collect()
}

fn life_question(row: &Row, span: Lifespan) -> Question {
    let columns = BlockQuantity::LIFE_QUANTITIES.into_iter().zip([
        metric::LONGEST_PAUSE_NS.quantity().head,
        "aged CPU",
        MEMORY_COLUMN,
    ]);
    let asked =
        columns.map(|(quantity, column)| quantity_column(quantity, column, quantity.metric)).collect();
    Question { cluster: row.plan.cluster(CLUSTER_NAME), load: ComparisonLoad::Life(span), asked }
}

fn load_question<'a>(
    plan: &Plan,
    load: LoadKind,
    asked: impl IntoIterator<Item = (BlockQuantity, &'a str)>,
) -> Question {
    let mut cluster = plan.cluster(CLUSTER_NAME);
    if matches!(load, LoadKind::Open { .. }) {
        let &Plan { arrivals, timeout_ms, max_in_flight, .. } = plan;
        cluster = Plan { arrivals, timeout_ms, max_in_flight, ..cluster };
    }
    let asked =
        asked.into_iter().map(|(quantity, column)| quantity_column(quantity, column, quantity.metric));
    Question { cluster, load: ComparisonLoad::Timed(load), asked: asked.collect() }
}

fn quantity_column(quantity: BlockQuantity, column: &str, metric: impl ToString) -> QuantityColumn {
    QuantityColumn { quantity, column: column.into(), metric: metric.to_string() }
}

/// Returns the closed loop of a row's fixed work. A closed loop also replaces the search for the highest rate, which
/// takes a minute and whose result is bounded by the throughput.
fn throughput_question(row: &Row) -> Question {
    let (clients, rate, cpu) = match row.plan.work {
        Work::FixedWork(_) => (row.plan.clients, metric::THROUGHPUT_PER_S, metric::CPU_NS_PER_COMMIT),
        _ => (SATURATING_CLIENTS, metric::SUSTAINABLE_PER_S, metric::SATURATED_CPU_NS_PER_COMMIT),
    };
    let asked = [(BlockQuantity::THROUGHPUT, rate), (BlockQuantity::CPU, cpu)]
        .map(|(quantity, key)| quantity_column(quantity, quantity.metric.quantity().head, key));
    Question {
        asked: asked.into(),
        cluster: row.plan.cluster(CLUSTER_NAME),
        load: saturating_load(row, clients),
    }
}

fn size_questions(row: &Row) -> Vec<Question> {
    let Work::Scalability(sweep) = &row.plan.work else { return Vec::new() };
    let load = saturating_load(row, sweep.clients.iter().copied().max().unwrap_or(1));
    let of_size = |&replicas: &usize| {
        let metric = metric::BEST_PER_S.at(Part::Size(replicas));
        let asked = vec![quantity_column(BlockQuantity::THROUGHPUT, &format!("{replicas} replicas"), metric)];
        Question { asked, cluster: Plan { replicas, ..row.plan.cluster(CLUSTER_NAME) }, load }
    };
    sweep.replicas.iter().map(of_size).collect()
}

fn memory_question(row: &Row) -> Option<Question> {
    row.metric(metric::OWN_HEAP_BYTES).map(|_| heap_question(&row.plan))
}

fn heap_question(plan: &Plan) -> Question {
    Question {
        cluster: plan.cluster(CLUSTER_NAME),
        load: ComparisonLoad::Fixed(BlockLoad::Heap { commits: MEMORY_COMMANDS }, HEAP_BLOCK_S),
        asked: vec![quantity_column(BlockQuantity::MEMORY, MEMORY_COLUMN, metric::OWN_HEAP_BYTES)],
    }
}

/// Returns a measurement of one short cycle with a leader crash.
fn outage_question(row: &Row) -> Option<Question> {
    let Work::Events { load, faults, .. } = &row.plan.work else { return None };
    let is_crash =
        |kind, target| kind == EventKind::Fault(FaultKind::Crash) && target == Some(FaultTarget::Leader);
    let (mut load, mut crash) = (load.clone(), *faults.iter().find(|one| is_crash(one.kind, one.target))?);
    let for_s =
        crash.for_s.unwrap_or(load.for_s).min(FAULT_TO_OUTAGE_RATIO * row.metric(&OUTAGE)?.value / 1e9);
    (crash.for_s, crash.cycles) = (Some(for_s.max(FAULT_MARGINS_S.0)), None);
    ((load.before_s, load.after_s), load.repeats) = (FAULT_MARGINS_S, 1);
    let &Plan { arrivals, timeout_ms, .. } = &row.plan;
    let mut cluster = Plan { arrivals, timeout_ms, ..row.plan.cluster(CLUSTER_NAME) };
    cluster.work = Work::apart(load, [crash]);
    Some(Question {
        cluster,
        load: ComparisonLoad::Fixed(BlockLoad::Fault, for_s + FAULT_MARGINS_S.0 + FAULT_MARGINS_S.1),
        asked: vec![quantity_column(BlockQuantity::OUTAGE, OUTAGE_COLUMN, &*OUTAGE)],
    })
}

/// Returns the rate of the measured phase, or `None` if that phase is a ramp.
fn constant_rate(plan: &Plan) -> Option<f64> {
    let phase = &plan.phases[plan.measured_phase()?];
    phase.ramp.is_none().then_some(phase.rate_per_s)
}

/// Returns the load of a row's blocks, which is normally the row's own rate. If that rate ramps up or overloaded the
/// cluster, the row describes a saturated cluster, and a closed loop with its clients does the same work. Earlier
/// programs have no closed loop for gossip.
fn block_load(plan: &Plan, order: Option<Order>, kept_up: bool) -> LoadKind {
    let (lowest, highest) = RATE_RANGE_PER_S;
    match constant_rate(plan).filter(|&rate| kept_up || rate <= highest) {
        Some(rate_per_s) => LoadKind::Open { rate_per_s },
        None if order == Some(Order::Set) => {
            let first = plan.measured_phase().map_or(lowest, |index| plan.phases[index].rate_per_s);
            LoadKind::Open { rate_per_s: first.clamp(lowest, highest) }
        }
        None => LoadKind::Closed { clients: plan.clients.max(1) },
    }
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::plan::Plans;

    use super::*;

    #[test]
    fn constant_rates_are_kept_and_ramps_become_closed_loops() {
        let scenarios = Plans::of_profile("quick").unwrap();
        let load = |name: &str, order| block_load(&scenarios.take(name).unwrap(), Some(order), true);
        assert_eq!(load("low_load", Order::Total), LoadKind::Open { rate_per_s: 1_000.0 });
        // This scenario's rate rises until requests fail.
        assert_eq!(load("high_load", Order::Total), LoadKind::Closed { clients: 64 });
        assert_eq!(load("high_load", Order::Set), LoadKind::Open { rate_per_s: 10_000.0 });
        assert_eq!(load("latency", Order::Total), LoadKind::Open { rate_per_s: 5_000.0 });
        assert_eq!(load("resources", Order::Total), LoadKind::Open { rate_per_s: 20_000.0 });
        let overloaded = block_load(&scenarios.take("stress").unwrap(), None, false);
        assert_eq!(overloaded, LoadKind::Closed { clients: 256 });
    }

    #[test]
    fn only_events_in_real_time_groups_and_sparse_loads_are_not_judged() {
        let scenarios = Plans::of_profile("quick").unwrap();
        let refused = scenarios.all.iter().filter(|scenario| why_not_judged(scenario).is_some());
        assert_eq!(
            refused.map(|scenario| scenario.name.as_str()).collect::<Vec<_>>(),
            ["fault_tolerance", "byzantine", "disks", "members", "joining", "groups"]
        );
        let mut sparse = scenarios.take("low_load").unwrap();
        sparse.phases.iter_mut().for_each(|phase| phase.rate_per_s = 2.0);
        assert!(why_not_judged(&sparse).is_some());
    }
}
