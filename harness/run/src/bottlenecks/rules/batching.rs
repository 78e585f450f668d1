//! Rules for batches that are too small or wait too long to fill, and for windows that allow too few batches in flight.

use std::collections::BTreeMap;

use protocol_core::{Order, Role};

use crate::bottlenecks::facts::Facts;
use crate::bottlenecks::finding::{Finding, best_case_effect, format_duration};
use crate::bottlenecks::tunables::TunableValue;
use consensus_bench_data::metric::{self, Variant};
use consensus_bench_data::results::{Confidence, Resource, ScenarioResult, Severity};
use consensus_bench_data::scenario::Work;

/// The name of the rule that recommends a linger.
pub const UNBATCHED: &str = "unbatched-commands";
/// The recommended linger, and the share of the p99 target that a linger may take in scenarios that measure cost.
const LINGER_NS: f64 = 1e6;
const MAX_LINGER_SHARE: f64 = 0.1;
/// Proposals with fewer than `MIN_BATCH_COMMANDS` commands count as unbatched. At least `MIN_LINGER_ARRIVALS` commands must arrive during the
/// linger.
const MIN_BATCH_COMMANDS: f64 = 4.0;
const MIN_LINGER_ARRIVALS: f64 = 8.0;
/// A batch of this many commands amortises its fixed cost well enough: doubling it saves at most 1/128 of that cost per
/// command.
const AMORTISED_BATCH_COMMANDS: f64 = 64.0;
/// A batch limit matters only if at least this many requests are in flight for each command that a batch may hold.
const MIN_DEMAND_RATIO: f64 = 2.0;
/// The maximum ratio of messages to the floor for a proposal that is sent in one piece. Protocols that announce commits
/// to followers in separate messages have a ratio of 2.
const MAX_UNSPLIT_RATIO: f64 = 2.0;
/// Batches may exceed the limit by this factor and still count as constrained by it.
const LIMIT_SLACK: f64 = 1.25;
/// The minimum share of the response time that a wait must take to be worth fixing.
const MIN_WAIT_SHARE: f64 = 0.25;
/// The share of the configured linger by which responses must exceed the delay of the links. A command that arrives at
/// a random time waits half the linger on average.
const MIN_OBSERVED_LINGER_SHARE: f64 = 0.4;
/// A window of more proposals than this delays a proposal by less than a thirtieth of a round trip.
const WIDE_WINDOW: f64 = 16.0;

pub(super) fn too_small(facts: &Facts) -> Option<Finding> {
    let in_flight = facts.in_flight?;
    let batch = facts.commands_per_proposal?;
    let room = |knob: &TunableValue| knob.commands(facts.payload_bytes);
    let small = facts.knobs_of(Role::BatchSize).filter(|knob| room(knob) <= AMORTISED_BATCH_COMMANDS);
    let mut small: Vec<&TunableValue> =
        small.filter(|knob| in_flight >= MIN_DEMAND_RATIO * room(knob)).collect();
    small.sort_by(|a, b| room(a).total_cmp(&room(b)));
    let &tightest = small.first()?;
    let limit = room(tightest);
    // Proposals are no larger than the limit, or are cut into messages that are.
    let estimates = match facts.messages_over_floor.filter(|&over| over > MAX_UNSPLIT_RATIO) {
        // Commits may or may not be announced in separate messages.
        Some(over) => [batch * (MAX_UNSPLIT_RATIO / over), batch / over],
        None => [batch; 2],
    };
    let in_a_message = estimates.into_iter().find(|&commands| commands <= LIMIT_SLACK * limit)?;
    let carried = in_a_message.min(limit);
    let reason = format!(
        "{} limits a batch to {limit:.0} {} while {in_flight:.0} requests are in flight",
        tightest.name,
        if limit == 1.0 { "command" } else { "commands" }
    );
    let to = recommended_limit(tightest, in_flight, facts.payload_bytes);
    let shared = in_flight.min(TunableValue { value: to, ..tightest.clone() }.commands(facts.payload_bytes));
    let with: BTreeMap<String, f64> = small[1..]
        .iter()
        .map(|knob| (knob.name.clone(), recommended_limit(knob, in_flight, facts.payload_bytes)))
        .collect();
    let mut found = Finding::new("batch-too-small", Resource::Network, Severity::High, reason)
        .impact(1.0 - carried / shared)
        .confidence(Confidence::High)
        .seen(facts, "commands_per_message", in_a_message, Some(LIMIT_SLACK * limit), "1")
        .seen(facts, metric::COMMANDS_PER_PROPOSAL.name(), batch, None, "1")
        .set(&tightest.name, tightest.value)
        .seen(facts, "requests_in_flight", in_flight, Some(MIN_DEMAND_RATIO * limit), "1")
        .change(tightest.change_to(to))
        .expected(best_case_effect(
            metric::MESSAGES_PER_COMMIT,
            carried / shared,
            "all requests in flight share a batch",
        ));
    found.with = with;
    Some(match facts.messages_over_floor {
        Some(over) => {
            found.seen(facts, metric::MESSAGES_PER_COMMIT.with(Variant::OverFloor).name(), over, None, "1")
        }
        None => found,
    })
}

/// Returns the default if it allows large enough batches, and otherwise the next power of two that does.
fn recommended_limit(knob: &TunableValue, in_flight: f64, payload_bytes: f64) -> f64 {
    let default = TunableValue { value: knob.default, ..knob.clone() };
    if default.commands(payload_bytes) >= in_flight.min(2.0 * AMORTISED_BATCH_COMMANDS) {
        return knob.default;
    }
    let each = if knob.name.ends_with("_bytes") { payload_bytes.max(1.0) } else { 1.0 };
    knob.within((in_flight.max(AMORTISED_BATCH_COMMANDS).log2().ceil()).exp2() * each)
}

/// Returns the wait that a scenario which measures cost can afford, or `None` for other scenarios.
fn affordable_linger_ns(row: &ScenarioResult) -> Option<f64> {
    (row.scenario.work == Work::Resources)
        .then_some(MAX_LINGER_SHARE * row.scenario.target.response_p99_ms * 1e6)
}

pub(crate) fn unbatched(facts: &Facts, row: &ScenarioResult) -> Option<Finding> {
    let rate = facts.commits_per_s?;
    let batch = facts.commands_per_proposal.filter(|&batch| batch > 0.0)?;
    let knob = facts.knobs_of(Role::Linger).find(|knob| knob.nanoseconds() == Some(0.0))?;
    // Operations on registers share no round of messages, however long they wait.
    facts.order.filter(|order| *order == Order::Total)?;
    let arriving = rate * LINGER_NS / 1e9;
    let has_room = facts.knobs_of(Role::BatchSize).all(|knob| knob.commands(facts.payload_bytes) >= arriving);
    if batch >= MIN_BATCH_COMMANDS
        || arriving < MIN_LINGER_ARRIVALS
        || !has_room
        || LINGER_NS > affordable_linger_ns(row)?
    {
        return None;
    }
    let reason = format!(
        "a proposal carries {batch:.1} commands, while {arriving:.0} arrive within {}; waiting for them would \
         delay responses by up to that time",
        format_duration(LINGER_NS)
    );
    Some(
        Finding::new(UNBATCHED, Resource::Cpu, Severity::Low, reason)
            .impact(1.0 - batch / arriving)
            .seen(facts, metric::COMMANDS_PER_PROPOSAL.name(), batch, Some(MIN_BATCH_COMMANDS), "1")
            .seen(
                facts,
                metric::THROUGHPUT_PER_S.name(),
                rate,
                Some(MIN_LINGER_ARRIVALS * 1e9 / LINGER_NS),
                "1/s",
            )
            .change(knob.change_to(knob.of_nanoseconds(LINGER_NS)?)),
    )
}

/// Returns whether a finding objects to a linger that [`unbatched`] would recommend.
pub(crate) fn is_affordable_linger(found: &Finding, row: &ScenarioResult) -> bool {
    let response = found.evidence.first().filter(|_| found.rule == "linger-too-long");
    response.zip(affordable_linger_ns(row)).is_some_and(|(response, most)| response.value <= most)
}

pub(super) fn linger_too_long(facts: &Facts) -> Option<Finding> {
    let response = facts.response_ns_p50?;
    let in_flight = facts.in_flight?;
    let excess = response - facts.response_floor_ns().unwrap_or(0.0);
    if excess < MIN_WAIT_SHARE * response {
        return None;
    }
    let (knob, linger, to) =
        find_unfillable_batch(facts, in_flight, excess).or_else(|| find_long_linger(facts, excess))?;
    let reason = format!(
        "a response takes {} while the links take {}, because {} makes commands wait for a batch to fill",
        format_duration(response),
        facts.response_floor_ns().map_or("no configured delay".into(), format_duration),
        knob.name
    );
    let left = ((response - linger.min(excess)) / response).max(1e-3);
    let also =
        facts.knobs_of(Role::Linger).filter(|other| other.name != knob.name && other.value > other.default);
    let with: BTreeMap<String, f64> = also.map(|other| (other.name.clone(), other.default)).collect();
    let found = Finding::new("linger-too-long", Resource::Network, Severity::High, reason)
        .impact(linger.min(excess) / response)
        .confidence(Confidence::High)
        .seen(facts, metric::RESPONSE_NS_P50.name(), response, Some(response - excess), "ns")
        .set(&knob.name, knob.value)
        .seen(facts, "requests_in_flight", in_flight, None, "1")
        .change(knob.change_to(to))
        .expected(best_case_effect(metric::RESPONSE_NS_P50, left, "no command waits for its batch"));
    Some(Finding { with, ..found })
}

/// Finds a minimum batch size above the number of requests in flight. Such a batch never fills, and always waits its
/// full time.
fn find_unfillable_batch(facts: &Facts, in_flight: f64, excess: f64) -> Option<(&TunableValue, f64, f64)> {
    let unfilled = |knob: &&TunableValue| knob.value > knob.range.0.max(1.0) && knob.value > in_flight;
    let knob = facts.knobs_of(Role::MinimumBatch).find(unfilled)?;
    Some((knob, excess, knob.within(knob.default.min(in_flight.floor()).max(1.0))))
}

/// Finds a configured linger that explains the excess response time.
fn find_long_linger(facts: &Facts, excess: f64) -> Option<(&TunableValue, f64, f64)> {
    let seen = |knob: &&TunableValue| {
        let linger = knob.nanoseconds().unwrap_or(0.0);
        linger > 0.0
            && excess >= MIN_OBSERVED_LINGER_SHARE * linger
            && linger >= MIN_WAIT_SHARE * (excess + linger) / 2.0
    };
    let knob = facts.knobs_of(Role::Linger).find(seen)?;
    let to = if knob.default < knob.value { knob.default } else { knob.within(knob.value / 10.0) };
    (to < knob.value).then_some((knob, knob.nanoseconds()?, to))
}

pub(super) fn window_too_small(facts: &Facts) -> Option<Finding> {
    let rate = facts.commits_per_s?;
    let batch = facts.commands_per_proposal.filter(|&batch| batch > 0.0)?;
    let floor = facts.consensus_floor_ns?;
    let response = facts.response_ns_p50?;
    let whole_floor = facts.response_floor_ns()?;
    let knob = facts.knobs_of(Role::Window).min_by(|a, b| a.value.total_cmp(&b.value))?;
    let window = knob.value;
    // The number of proposals in flight, by Little's law with the minimum time of a proposal.
    let under_way = rate / batch * floor / 1e9;
    let waited = response - whole_floor;
    let is_full = under_way >= 0.7 * window && facts.in_flight? >= MIN_DEMAND_RATIO * window;
    if window > WIDE_WINDOW || !is_full || waited < 0.1 * response {
        return None;
    }
    // Size the window as if each command were proposed separately, so that no command waits for it.
    let all = (rate * floor / 1e9).max(WIDE_WINDOW).log2().ceil().exp2();
    let to = if knob.default >= 2.0 * window { knob.default } else { knob.within(all) };
    let reason = format!(
        "the window ({} = {window:.0}) is full: {under_way:.1} proposals are in flight over links that take {}, \
         and responses take {}",
        knob.name,
        format_duration(floor),
        format_duration(response)
    );
    let left = whole_floor / response;
    (to > window).then(|| {
        Finding::new("window-too-small", Resource::Network, Severity::High, reason)
            .impact(waited / response)
            .confidence(Confidence::High)
            .seen(facts, "proposals_under_way", under_way, Some(0.7 * window), "1")
            .set(&knob.name, window)
            .seen(facts, metric::RESPONSE_NS_P50.name(), response, Some(whole_floor), "ns")
            .change(knob.change_to(to))
            .expected(best_case_effect(
                metric::RESPONSE_NS_P50,
                left,
                "responses take only the delay of the links",
            ))
    })
}
