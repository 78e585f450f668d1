//! The speed, cost and completeness with which updates spread to all replicas, in virtual time.

use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::results::Metric;
use protocol_core::{Answered, MessageKind, Observation};

use super::exact::{ExactRecord, TimeCounts};

/// The times that updates took to reach given shares of the replicas, and the number of updates that were late.
#[derive(Clone, Debug, Default)]
pub struct Dissemination {
    half: TimeCounts,
    most: TimeCounts,
    nearly_all: TimeCounts,
    all: TimeCounts,
    complete: u64,
    late: u64,
}

impl Dissemination {
    /// Records the end of one update. Commands that are not updates are ignored.
    pub fn record(&mut self, answered: &Answered) {
        let Some(spread) = answered.spread else { return };
        if answered.outcome.is_err() {
            self.late += 1;
            return;
        }
        self.complete += 1;
        let since = |reached: u64| reached.saturating_sub(answered.submitted.0);
        self.half.record(since(spread.half.0));
        self.most.record(since(spread.most.0));
        self.nearly_all.record(since(spread.nearly_all.0));
        self.all.record(since(answered.decided.0));
    }

    /// Returns the number of updates that did not reach all live replicas before their deadline.
    pub fn late(&self) -> u64 {
        self.late
    }
}

/// The measurements of a cluster in which some replicas crashed and restarted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Churn {
    /// The time from the crash until every live replica had detected all crashed replicas. It is `None` without a
    /// failure detector, or if detection took too long.
    pub detection_ns: Option<u64>,
    /// The number of live replicas that were declared failed, counted once per observer, or `None` without a failure
    /// detector.
    pub false_suspicions: Option<u64>,
    /// The time from the restart until a later update had reached all replicas, or `None` if no update did.
    pub convergence_ns: Option<u64>,
}

/// Returns the dissemination metrics of one combination, which supplement the common metrics. Late updates count
/// towards completeness, but not towards the times.
pub fn dissemination_metrics(
    spreading: &Dissemination,
    record: &ExactRecord,
    churn: Option<Churn>,
) -> Vec<Metric> {
    let mut metrics = Vec::new();
    let Dissemination { half, most, nearly_all, all, complete, late } = spreading;
    for (times, p50, p99) in [
        (half, metric::SPREAD_50_NS_P50, metric::SPREAD_50_NS_P99),
        (most, metric::SPREAD_90_NS_P50, metric::SPREAD_90_NS_P99),
        (nearly_all, metric::SPREAD_99_NS_P50, metric::SPREAD_99_NS_P99),
        (all, metric::SPREAD_100_NS_P50, metric::SPREAD_100_NS_P99),
    ] {
        metrics.extend([Metric::exact(p50, times.quantile(0.5)), Metric::exact(p99, times.quantile(0.99))]);
    }
    let ended = (complete + late) as f64;
    metrics.push(Metric::exact(metric::COMPLETENESS_RATIO, *complete as f64 / ended));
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
    use protocol_core::{CommandId, Counters, Floors, ReplicaStatus, Slot, Spread, SubmitError, Time};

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
    fn late_updates_affect_completeness_but_not_times() {
        let mut spreading = Dissemination::default();
        spreading.record(&answered(Ok(Slot(0))));
        spreading.record(&answered(Err(SubmitError::TimedOut)));
        spreading.record(&Answered { spread: None, ..answered(Ok(Slot(0))) });
        assert_eq!(spreading.late(), 1);
        let before = observation([5, 5, 5], 5, 100);
        let after = observation([7, 7, 6], 7, 106);
        let record = ExactRecord {
            latencies: &Latencies::default(),
            before: &before,
            after: &after,
            virtual_ns: 1,
            recovery_ns: None,
            heap: None,
            floors: Floors::without_cryptography(2.0, 1.0),
            one_way_ns: None,
        };
        let churn = Churn { convergence_ns: Some(9), ..Churn::default() };
        let metrics = dissemination_metrics(&spreading, &record, Some(churn));
        let value =
            |name: &str| metrics.iter().find(|metric| metric.key.name() == name).map(|metric| metric.value);
        let shares = [50, 90, 99, 100].map(|share| value(&format!("spread_{share}_ns_p99")).unwrap());
        assert_eq!(shares, [10.0, 30.0, 40.0, 50.0]);
        assert_eq!(value("completeness_ratio"), Some(0.5));
        // There are five deliveries, two of them on the client's own replica.
        assert_eq!(value("payload_messages_per_delivery"), Some(2.0));
        assert_eq!((value("convergence_ns"), value("detection_ns")), (Some(9.0), None));
    }
}
