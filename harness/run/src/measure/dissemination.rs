//! The speed, cost and completeness with which updates spread to all replicas, in virtual time.

use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::results::Metric;
use consensus_bench_load::ledger::Times;
use protocol_core::{MessageKind, Observation};

use super::exact::ExactRecord;

/// The measurements of a cluster in which some replicas crashed and restarted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Churn {
    /// The time from the crash until every live replica had detected all crashed replicas. It is `None` without a
    /// failure detector, or if detection took too long.
    pub detection_ns: Option<u64>,
    /// The number of live replicas that were declared failed, counted once per observer, or `None` without a failure
    /// detector.
    pub false_suspicions: Option<u64>,
    /// The time from the restart until a later update had reached all replicas, or `None` if no update did.
    pub convergence_ns: Option<u64>,
}

/// Returns the dissemination metrics of one combination, which supplement the common metrics.
pub(crate) fn dissemination_metrics(record: &ExactRecord, churn: Option<Churn>) -> Vec<Metric> {
    let mut metrics = Vec::new();
    let [half, most, nearly_all, all] = &record.latencies.spread;
    for (times, p50, p99) in [
        (half, metric::SPREAD_50_NS_P50, metric::SPREAD_50_NS_P99),
        (most, metric::SPREAD_90_NS_P50, metric::SPREAD_90_NS_P99),
        (nearly_all, metric::SPREAD_99_NS_P50, metric::SPREAD_99_NS_P99),
        (all, metric::SPREAD_100_NS_P50, metric::SPREAD_100_NS_P99),
    ] {
        metrics.extend([Metric::exact(p50, times.quantile(0.5)), Metric::exact(p99, times.quantile(0.99))]);
    }
    metrics.push(Metric::exact(metric::COMPLETENESS_RATIO, record.latencies.requests.counts.success()));
    let spent = record.after.total() - record.before.total();
    let deliveries = deliveries_from_peers(record.before, record.after) as f64;
    for (key, kind) in [
        (metric::PAYLOAD_MESSAGES_PER_DELIVERY, MessageKind::Protocol),
        (metric::CONTROL_MESSAGES_PER_DELIVERY, MessageKind::Control),
    ] {
        let per_delivery = spent.of(kind).messages as f64 / deliveries;
        metrics.push(Metric::exact(key, per_delivery));
    }
    let Churn { detection_ns, false_suspicions, convergence_ns } = churn.unwrap_or_default();
    let nanos = |key: &Key, ns: Option<u64>| ns.map(|ns| Metric::exact(key, ns as f64));
    metrics.extend(nanos(metric::DETECTION_NS, detection_ns));
    metrics.extend(nanos(metric::CONVERGENCE_NS, convergence_ns));
    metrics.extend(false_suspicions.map(|count| Metric::exact(metric::FALSE_SUSPICIONS, count as f64)));
    metrics.retain(|metric| metric.value.is_finite());
    metrics
}

/// Returns the number of deliveries on replicas that received the update from a peer and not from a client.
fn deliveries_from_peers(before: &Observation, after: &Observation) -> u64 {
    let delivered = |observation: &Observation| -> u64 {
        observation.replicas.iter().map(|replica| replica.delivered).sum()
    };
    let own = after.total().proposed_commands - before.total().proposed_commands;
    (delivered(after) - delivered(before)).saturating_sub(own)
}

#[cfg(test)]
mod tests {
    use super::*;
    use protocol_core::{
        Answered, CommandId, Counters, Floors, ReplicaStatus, Slot, Spread, SubmitError, Time,
    };

    use crate::measure::Latencies;

    fn answered(outcome: Result<Slot, SubmitError>) -> Answered {
        Answered {
            id: CommandId(0),
            submitted: Time(100),
            taken_up: Time(100),
            decided: Time(150),
            answered: Time(150),
            outcome,
            output: 0,
            spread: Some(Spread { half: Time(110), most: Time(130), nearly_all: Time(140) }),
        }
    }

    fn observation(delivered: [u64; 3], proposed: u64, payloads: u64) -> Observation {
        let mut counters = Counters { proposed_commands: proposed, ..Counters::default() };
        counters.traffic[MessageKind::Protocol.index()].messages = payloads;
        let status = |delivered| ReplicaStatus { delivered, ..ReplicaStatus::default() };
        let mut replicas: Vec<_> = delivered.into_iter().map(status).collect();
        replicas[0].counters = counters;
        Observation { replicas, ..Observation::default() }
    }

    #[test]
    fn a_late_update_counts_with_its_time_out_for_the_shares_that_it_has_not_reached() {
        let spread = Some(Spread { half: Time(110), most: Time(130), nearly_all: Time(0) });
        let late = Answered {
            spread,
            decided: Time(900),
            answered: Time(900),
            ..answered(Err(SubmitError::TimedOut))
        };
        let latencies = Latencies::of_answers([answered(Ok(Slot(0))), late]);
        let before = observation([5, 5, 5], 5, 100);
        let after = observation([7, 7, 6], 7, 106);
        let record = ExactRecord {
            latencies: &latencies,
            before: &before,
            after: &after,
            virtual_ns: 1,
            recovery_ns: None,
            heap: None,
            floors: Floors::without_cryptography(2.0, 1.0),
            one_way_ns: None,
        };
        let churn = Churn { convergence_ns: Some(9), ..Churn::default() };
        let metrics = dissemination_metrics(&record, Some(churn));
        let value =
            |name: &str| metrics.iter().find(|metric| metric.key.name() == name).map(|metric| metric.value);
        let shares = [50, 90, 99, 100].map(|share| value(&format!("spread_{share}_ns_p99")).unwrap());
        assert_eq!(shares, [10.0, 30.0, 800.0, 800.0]);
        assert_eq!((value("spread_99_ns_p50"), value("spread_100_ns_p50")), (Some(40.0), Some(50.0)));
        assert_eq!(value("completeness_ratio"), Some(0.5));
        // There are five deliveries, two of them on the client's own replica.
        assert_eq!(value("payload_messages_per_delivery"), Some(2.0));
        assert_eq!((value("convergence_ns"), value("detection_ns")), (Some(9.0), None));
    }
}
