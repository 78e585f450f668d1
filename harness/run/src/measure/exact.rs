//! Computes the metrics of a run in virtual time. Nothing is sampled, so there are no confidence intervals.

use consensus_bench_data::metric::{self, Key, TimeBase, Variant, Window};
use consensus_bench_data::results::{ExactCell, GrowthFit, Metric, Places};
use consensus_bench_load::ledger::Times;
use consensus_bench_stats::power_law;
use protocol_core::{Counters, Floors, MessageKind, Observation};

use super::virtual_window::Latencies;
use crate::resources::ThreadHeapCounts;

/// The minimum number of cluster sizes for a growth fit.
const MIN_SIZES_FOR_FIT: usize = 3;

/// The raw counts of one combination.
pub(crate) struct ExactRecord<'a> {
    /// The latencies of the measured commands.
    pub latencies: &'a Latencies,
    /// The cluster's state before the first measured command.
    pub before: &'a Observation,
    /// The cluster's state after the last measured command.
    pub after: &'a Observation,
    /// The virtual time between the two states, in nanoseconds.
    pub virtual_ns: u64,
    /// The nanoseconds from the leader's crash to the next commit, or `None` if the leader did not crash.
    pub recovery_ns: Option<u64>,
    /// The simulation's allocations between the two states, or `None` if they are not counted.
    pub heap: Option<ThreadHeapCounts>,
    /// The protocol's theoretical minimum costs.
    pub floors: Floors,
    /// The one-way delay of the links, if all have the same delay.
    pub one_way_ns: Option<u64>,
}

/// Returns the metrics of one combination.
pub(crate) fn exact_metrics(record: &ExactRecord) -> Vec<Metric> {
    exact_metrics_per(record, record.latencies.requests.counts.answered)
}

/// Returns the metrics of a closed loop, which has commands in flight at both ends of the measurement. A command's work
/// starts at its proposal and not at its answer, so costs are divided by the number of commands proposed during the
/// measurement.
pub(crate) fn closed_loop_metrics(record: &ExactRecord) -> Vec<Metric> {
    let spent = record.after.total() - record.before.total();
    // A library that owns its runtime may count no proposals.
    let commands = Some(spent.proposed_commands).filter(|&commands| commands > 0);
    exact_metrics_per(record, commands.unwrap_or(record.latencies.requests.counts.answered))
}

/// Returns the metrics with costs divided by `commands`.
fn exact_metrics_per(record: &ExactRecord, commands: u64) -> Vec<Metric> {
    let Latencies { requests, at_leader, of_writes, .. } = record.latencies;
    let summary = requests.summary(record.virtual_ns);
    let floors = &record.floors;
    let window = Window {
        duration_ns: record.virtual_ns,
        requests: requests.counts,
        commits: commands,
        counters: Some(record.after.total() - record.before.total()),
        allocations: record.heap.map(|heap| heap.allocations),
        allocated_bytes: record.heap.map(|heap| heap.allocated_bytes),
        ..Window::default()
    };
    let batch = metric::COMMANDS_PER_PROPOSAL.value_in(&window).unwrap_or(f64::NAN);

    let mut metrics = Vec::new();
    for (key, formula) in metric::formulas_in(TimeBase::Virtual) {
        let Some(value) = key.value_in(&window).filter(|&value| value > 0.0 || !formula.omits_zero) else {
            continue;
        };
        metrics.extend(with_floor_ratio(key, value, formula.floor.map_or(0.0, |floor| floor(floors, batch))));
    }

    metrics.extend([
        Metric::exact(metric::LEADER_BYTES_SHARE, leader_share(record)),
        Metric::exact(metric::WRITE_LATENCY_NS_P50, of_writes.quantile(0.5)),
        Metric::exact(metric::LEADER_LATENCY_NS_P50, at_leader.quantile(0.5)),
        Metric::exact(metric::LEADER_LATENCY_NS_P99, at_leader.quantile(0.99)),
        Metric::exact(metric::CLIENT_LATENCY_NS_P50, summary.p50_ns),
        Metric::exact(metric::CLIENT_LATENCY_NS_P99, summary.p99_ns),
        Metric::exact(metric::CLIENT_LATENCY_NS_MEAN, requests.response.mean()),
    ]);
    if let Some(one_way) = record.one_way_ns.filter(|&one_way| one_way > 0 && summary.success >= 0.5) {
        let rounds = at_leader.quantile(0.5) / one_way as f64;
        metrics.extend(with_floor_ratio(metric::ROUNDS_PER_COMMIT, rounds, floors.delays));
    }
    metrics.extend(record.recovery_ns.map(|ns| Metric::exact(metric::RECOVERY_NS, ns as f64)));
    metrics.retain(|metric| metric.value.is_finite());
    metrics
}

/// Splits the metric `messages_per_commit` by message variant, for example into `MsgAppend_sent_per_commit`.
pub(crate) fn message_variant_metrics(
    variants: &[(&str, u64)],
    record: &ExactRecord,
    metrics: &[Metric],
) -> Vec<Metric> {
    let Some(all) = metrics.iter().find(|metric| metric.key == metric::MESSAGES_PER_COMMIT) else {
        return Vec::new();
    };
    let messages = (record.after.total() - record.before.total()).of(MessageKind::Protocol).messages;
    let commands = (messages as f64 / all.value).round();
    let metric = |&(variant, count): &(&str, u64)| {
        let variant: String = variant.chars().filter(char::is_ascii_alphanumeric).collect();
        Metric::exact(&metric::SENT_PER_COMMIT.about(&variant), count as f64 / commands)
    };
    variants.iter().map(metric).filter(|metric| metric.value.is_finite()).collect()
}

/// Returns a cost and, if it has a floor, its ratio to the floor.
fn with_floor_ratio(key: &Key, value: f64, floor: f64) -> Vec<Metric> {
    let mut metrics = vec![Metric::exact(key, value)];
    if floor > 0.0 {
        metrics.push(Metric::exact(&key.with(Variant::OverFloor), value / floor));
    }
    metrics
}

/// Fits the growth of costs with the cluster size, for every topology and client count with at least three sizes.
///
/// Messages are counted per batch, because their number does not depend on the batch size. Bytes are counted per
/// commit. Open loops are skipped: they have no client count, and different rates are different loads.
pub(crate) fn growth_fits(cells: &[ExactCell], floors: impl Fn(usize) -> Floors) -> Vec<GrowthFit> {
    let cells = || cells.iter().filter(|cell| cell.offered_per_s.is_none());
    let mut groups: Vec<(&str, usize)> = Vec::new();
    for cell in cells() {
        let group = (cell.topology.as_str(), cell.clients);
        if !groups.contains(&group) {
            groups.push(group);
        }
    }
    let value = |cell: &ExactCell, key: &Key| cell.metric(key).map_or(f64::NAN, |metric| metric.value);
    let messages = |cell: &ExactCell| {
        value(cell, metric::MESSAGES_PER_COMMIT) * value(cell, metric::COMMANDS_PER_PROPOSAL)
    };
    let bytes = |cell: &ExactCell| value(cell, metric::BYTES_PER_COMMIT);
    let floor = |cell: &ExactCell| floors(cell.replicas).messages_per_batch;
    let mut fits = Vec::new();
    for (topology, clients) in groups {
        let of_group: Vec<&ExactCell> =
            cells().filter(|cell| (cell.topology.as_str(), cell.clients) == (topology, clients)).collect();
        if of_group.len() < MIN_SIZES_FOR_FIT {
            continue;
        }
        let fit = |of: &dyn Fn(&ExactCell) -> f64| {
            power_law(&of_group.iter().map(|cell| (cell.replicas as f64, of(cell))).collect::<Vec<_>>())
        };
        let floor_exponent = fit(&floor).map(|law| round_to_six_decimals(law.exponent));
        for (cost, law, floor_exponent) in [
            ("messages_per_batch", fit(&messages), floor_exponent),
            (metric::BYTES_PER_COMMIT.name(), fit(&bytes), None),
        ] {
            fits.extend(law.map(|law| GrowthFit {
                topology: topology.into(),
                clients,
                cost: cost.into(),
                sizes: of_group.len(),
                exponent: round_to_six_decimals(law.exponent),
                r_squared: round_to_six_decimals(law.r_squared),
                floor_exponent,
            }));
        }
    }
    fits
}

/// Returns the exponents as metrics.
pub(crate) fn growth_metrics(fits: &[GrowthFit], places: &Places) -> impl Iterator<Item = Metric> {
    fits.iter().map(|fit| Metric {
        n: fit.sizes as u64,
        ..Metric::exact(&metric::growth_key(fit, places), fit.exponent)
    })
}

/// Rounds to six decimals. Logarithms differ between machines in the last digits, and exact metrics must not.
fn round_to_six_decimals(value: f64) -> f64 {
    (value * 1e6).round() / 1e6
}

/// Returns the share of all bytes that the busiest replica sent. In a protocol with a leader, that is the leader.
fn leader_share(record: &ExactRecord) -> f64 {
    let bytes = |counters: Counters| MessageKind::ALL.map(|kind| counters.of(kind).bytes).iter().sum::<u64>();
    let pairs = record.after.replicas.iter().zip(&record.before.replicas);
    let sent: Vec<u64> = pairs.map(|(after, before)| bytes(after.counters - before.counters)).collect();
    let most = sent.iter().max().copied().unwrap_or(0);
    most as f64 / sent.iter().sum::<u64>() as f64
}

#[cfg(test)]
mod tests {
    use protocol_core::{Answered, CommandId, ReplicaStatus, Slot, Time, Traffic};

    use super::*;

    /// Returns the metrics of ten commits in five batches on two replicas.
    fn metrics(heap: Option<ThreadHeapCounts>, floors: Floors) -> Vec<Metric> {
        let answered = |id| Answered {
            id: CommandId(id),
            submitted: Time(0),
            taken_up: Time(5),
            decided: Time(505),
            answered: Time(510),
            outcome: Ok(Slot(id)),
            output: 0,
            spread: None,
        };
        let latencies = Latencies::of_answers((0..10).map(answered));
        let replica = |messages: u64, bytes: u64| {
            let mut counters = Counters { proposals: 5, proposed_commands: 10, ..Counters::default() };
            counters.traffic[MessageKind::Protocol.index()] = Traffic { messages, bytes };
            counters.traffic[MessageKind::Heartbeat.index()] = Traffic { messages: 7, bytes: 0 };
            counters.signatures = 10;
            counters.macs = 3;
            ReplicaStatus { counters, ..ReplicaStatus::default() }
        };
        let started = [replica(0, 0), replica(0, 0)].map(|mut replica| {
            replica.counters = Counters::default();
            replica
        });
        let at_rest = Observation { replicas: started.into(), ..Observation::default() };
        let mut at_end = Observation { replicas: vec![replica(15, 300), replica(5, 100)], ..at_rest.clone() };
        at_end.replicas[1].counters.proposals = 0;
        at_end.replicas[1].counters.proposed_commands = 0;
        exact_metrics(&ExactRecord {
            latencies: &latencies,
            before: &at_rest,
            after: &at_end,
            virtual_ns: 1_000_000_000,
            recovery_ns: None,
            heap,
            floors,
            one_way_ns: Some(250),
        })
    }

    fn value(metrics: &[Metric], name: &str) -> Option<f64> {
        metrics.iter().find(|metric| metric.key.name() == name).map(|metric| metric.value)
    }

    #[test]
    fn counts_are_per_commit_and_relative_to_their_floors() {
        let floors = Floors { signatures_per_batch: 2.0, ..Floors::without_cryptography(2.0, 2.0) };
        let heap = ThreadHeapCounts { allocations: 25, allocated_bytes: 1_000 };
        let found = metrics(Some(heap), floors);
        for (name, expected) in [
            ("messages_per_commit", 2.0),
            ("messages_per_commit_over_floor", 2.0),
            ("bytes_per_commit", 40.0),
            ("leader_bytes_share", 0.75),
            ("heartbeats_per_s", 14.0),
            ("signatures_per_commit", 2.0),
            ("signatures_per_commit_over_floor", 2.0),
            ("macs_per_commit", 0.6),
            ("verifications_per_commit", 0.0),
            ("rounds_per_commit", 2.0),
            ("rounds_per_commit_over_floor", 1.0),
            ("allocations_per_commit", 2.5),
            ("allocated_bytes_per_commit", 100.0),
        ] {
            assert_eq!(value(&found, name), Some(expected), "{name}");
        }
        for absent in ["macs_per_commit_over_floor", "verifications_per_commit_over_floor", "recovery_ns"] {
            assert_eq!(value(&found, absent), None, "{absent}");
        }
    }

    #[test]
    fn uncounted_metrics_are_absent_rather_than_zero() {
        let found = metrics(None, Floors::without_cryptography(0.0, 0.0));
        for absent in [
            "allocations_per_commit",
            "allocated_bytes_per_commit",
            "messages_per_commit_over_floor",
            "rounds_per_commit_over_floor",
        ] {
            assert_eq!(value(&found, absent), None, "{absent}");
        }
    }

    #[test]
    fn growth_is_fitted_per_batch_and_compared_with_floors() {
        let cell = |replicas: usize, clients: usize| {
            let n = replicas as f64;
            let metrics = vec![
                // A batch takes n² messages, regardless of its size.
                Metric::exact(metric::MESSAGES_PER_COMMIT, n * n / clients as f64),
                Metric::exact(metric::COMMANDS_PER_PROPOSAL, clients as f64),
                Metric::exact(metric::BYTES_PER_COMMIT, 100.0 * n),
            ];
            ExactCell {
                topology: "lan".into(),
                replicas,
                clients,
                offered_per_s: None,
                commits: 1,
                metrics,
                conduct: None,
            }
        };
        let cells = [cell(3, 1), cell(3, 64), cell(5, 1), cell(5, 64), cell(9, 64)];
        let fits = growth_fits(&cells, |n| Floors::without_cryptography(n as f64, 2.0));
        let name_of =
            |fit| metric::growth_key(fit, &Places::of_topologies([("lan", "lan".into())])).to_string();
        let found: Vec<_> =
            fits.iter().map(|fit| (name_of(fit), fit.sizes, fit.exponent, fit.floor_exponent)).collect();
        assert_eq!(
            found,
            [
                ("lan_clients_64_messages_per_batch_growth_exponent".into(), 3, 2.0, Some(1.0)),
                ("lan_clients_64_bytes_per_commit_growth_exponent".into(), 3, 1.0, None),
            ],
            "two sizes are too few"
        );
        assert!(fits.iter().all(|fit| fit.r_squared == 1.0));
    }
}
