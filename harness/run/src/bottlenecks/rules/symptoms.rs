//! Rules for symptoms of the whole system, which show that something is wrong but not the cause.

use crate::bottlenecks::facts::Facts;
use crate::bottlenecks::finding::{Finding, format_duration};
use consensus_bench_data::metric;
use consensus_bench_data::results::{Confidence, Resource, Severity};

/// Commands count as queued if their wait for a replica exceeds this multiple of the consensus time.
const MAX_WAIT_OVER_CONSENSUS: f64 = 2.0;
/// The wait must also exceed this time, which allows for a thread to wake up.
const NEGLIGIBLE_WAIT_NS: f64 = 1e6;
/// The share of the highest throughput that must be reached within the latency target.
const MIN_OPTIMAL_SHARE: f64 = 0.8;
/// The threshold for the ratio of the 99th percentile to the median.
const MAX_TAIL_RATIO: f64 = 10.0;

pub(super) fn queueing_before_leader(facts: &Facts) -> Option<Finding> {
    let submission = facts.submission_ns?;
    let consensus = facts.consensus_ns?;
    if submission <= MAX_WAIT_OVER_CONSENSUS * consensus || submission <= NEGLIGIBLE_WAIT_NS {
        return None;
    }
    let reason = format!(
        "a command waits {} before a replica handles it, and then takes {}: most of the time is spent in the \
         queue",
        format_duration(submission),
        format_duration(consensus)
    );
    Some(
        Finding::new("queueing-before-leader", Resource::System, Severity::Medium, reason)
            .impact(submission / (submission + consensus))
            .confidence(Confidence::Medium)
            .seen(
                facts,
                metric::SUBMISSION_NS_MEAN.name(),
                submission,
                Some(MAX_WAIT_OVER_CONSENSUS * consensus),
                "ns",
            ),
    )
}

pub(super) fn throughput_degradation(facts: &Facts) -> Option<Finding> {
    let optimal = facts.optimal_per_s?;
    let maximum = facts.maximum_per_s.filter(|&maximum| maximum > 0.0)?;
    let share = optimal / maximum;
    if share >= MIN_OPTIMAL_SHARE {
        return None;
    }
    let reason = format!(
        "the highest throughput is {maximum:.0}/s, but the latency and success target is met only up to \
         {optimal:.0}/s: beyond that, requests queue"
    );
    Some(
        Finding::new("throughput-degradation", Resource::System, Severity::Medium, reason)
            .impact(1.0 - share)
            .seen(facts, "optimal_over_maximum", share, Some(MIN_OPTIMAL_SHARE), "1"),
    )
}

pub(super) fn latency_tail(facts: &Facts) -> Option<Finding> {
    let median = facts.response_ns_p50.filter(|&median| median > 0.0)?;
    let tail = facts.response_ns_p99?;
    let times = tail / median;
    if times <= MAX_TAIL_RATIO {
        return None;
    }
    let reason = format!("the p99 response time is {}, {times:.0} times the median", format_duration(tail));
    Some(
        Finding::new("latency-tail", Resource::System, Severity::Low, reason)
            .impact(1.0 - MAX_TAIL_RATIO / times)
            .seen(facts, "response_ns_p99_over_p50", times, Some(MAX_TAIL_RATIO), "1"),
    )
}
