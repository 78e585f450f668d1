//! The rule for protocols that send more messages than a commit needs.

use protocol_core::{Order, Role};

use crate::bottlenecks::facts::Facts;
use crate::bottlenecks::finding::{Finding, best_case_effect};
use consensus_bench_data::metric::{self, Variant};
use consensus_bench_data::results::{Change, Confidence, Resource, Severity};

/// The threshold, as a multiple of the floor. Healthy protocols have 1 to 2, because some announce commits to followers
/// in separate messages.
const AMPLIFICATION_THRESHOLD: f64 = 3.0;
/// The number of resubmissions per commit above which they explain the extra messages.
const MAX_RESUBMISSION_RATIO: f64 = 0.05;

pub(super) fn amplification(facts: &Facts) -> Option<Finding> {
    let over =
        facts.messages_over_floor.filter(|&over| over.is_finite() && over >= AMPLIFICATION_THRESHOLD)?;
    // Protocols that replicate a set have no proposals to share, and need their repair messages to keep the set
    // complete.
    if facts.order == Some(Order::Set) {
        return None;
    }
    let reason = format!("a commit takes {over:.1} times as many messages as the protocol's floor");
    let found = Finding::new("message-amplification", Resource::Network, Severity::Medium, reason)
        .impact(1.0 - 2.0 / over)
        .confidence(Confidence::Low)
        .seen(
            facts,
            metric::MESSAGES_PER_COMMIT.with(Variant::OverFloor).name(),
            over,
            Some(AMPLIFICATION_THRESHOLD),
            "1",
        );
    let commits = facts.commits_per_s.zip(facts.measured_s).map(|(rate, seconds)| rate * seconds);
    let resent = facts.conduct.as_ref().zip(commits).map(|(conduct, all)| conduct.resubmissions as f64 / all);
    if let Some(resent) = resent.filter(|&resent| resent > MAX_RESUBMISSION_RATIO) {
        let action = "find out why clients resend commands, such as a time-out shorter than the response time, or leader changes";
        return Some(
            found
                .seen(facts, "resubmissions_per_commit", resent, Some(MAX_RESUBMISSION_RATIO), "1")
                .confidence(Confidence::Medium)
                .change(Change::Surroundings { action: action.into() }),
        );
    }
    if let Some(knob) = facts.knobs_of(Role::Fanout).find(|knob| knob.value > knob.default) {
        return Some(
            found
                .confidence(Confidence::Medium)
                .set(&knob.name, knob.value)
                .change(knob.change_to(knob.default))
                .expected(best_case_effect(
                    metric::MESSAGES_PER_COMMIT,
                    1.0 / over,
                    "the count falls to the floor",
                )),
        );
    }
    let action = "check which of its messages the protocol needs".into();
    Some(found.change(Change::Code { place: facts.implementation.clone(), action }))
}
