//! The measurements behind a recommendation, and their wording in every output: the gain and the price of a setting,
//! and a function's share of the CPU time. The *price* is any other metric that a change makes worse.
//!
//! `advice.json` stores these numbers as evidence of their [`Recommendation`].

use consensus_bench_data::metric::{self, Key, Kind, Quantity};
use consensus_bench_load::quantity;
use protocol_core::{DriverOptions, StorageSpec};

use consensus_bench_data::results::{Change, Effect, Evidence, Recommendation, Status};
use consensus_bench_run::bottlenecks::{CONNECTIONS, PROXY, UNBATCHED};

/// The name of the evidence that holds a function's share of the CPU time.
pub const CPU_SHARE: &str = "share of the CPU time, with the libraries that it uses";
/// The name prefix of the evidence that holds the share of a kind of work in a function's time.
pub(crate) const WORK_SHARE_PREFIX: &str = "share of that spent on ";

/// The name of the evidence whose source is the published crate that a function is in.
pub(crate) const IN_PUBLISHED_CRATE: &str = "share of that in a crate from a registry or from git";

/// Sources of the evidence from a trial.
const TRIAL_SOURCE: &str = "trial";
const BASE_SOURCE: &str = "trial, without the change";
const HEAD_SOURCE: &str = "trial, with the change";

/// The medians of a metric in a trial, without and with a change.
#[derive(Clone, Debug, PartialEq)]
pub struct MedianShift {
    /// The metric.
    pub metric: String,
    /// Its median without the change.
    pub before: f64,
    /// Its median with the change.
    pub after: f64,
}

impl MedianShift {
    /// Formats the shift, as in `p50 20.0 µs → 550 µs`.
    pub fn describe(&self) -> String {
        let [before, after] = [self.before, self.after].map(|value| quantity::in_unit(value, self.unit()));
        format!("{} {before} → {after}", metric_label(&self.metric))
    }

    fn unit(&self) -> &'static str {
        Key::parse(&self.metric).quantity().unit
    }

    fn evidence(&self) -> [Evidence; 2] {
        [(self.before, BASE_SOURCE), (self.after, HEAD_SOURCE)].map(|(value, source)| Evidence {
            what: self.metric.clone(),
            value,
            threshold: None,
            unit: self.unit().into(),
            source: source.into(),
        })
    }
}

/// Records the outcome of a trial, replacing any earlier one. `shifts` covers the trial's own metric and every metric
/// that got worse. `disturbed_blocks` explains a trial that ended without a status.
pub fn enter_trial(
    one: &mut Recommendation,
    status: Status,
    shifts: &[MedianShift],
    disturbed_blocks: usize,
) {
    one.evidence.retain(|seen| !is_from_trial(seen));
    one.evidence.extend(shifts.iter().flat_map(MedianShift::evidence));
    if status == Status::Untested && disturbed_blocks > 0 {
        one.evidence.push(Evidence {
            what: "disturbed blocks, which verify nothing".into(),
            value: disturbed_blocks as f64,
            threshold: None,
            unit: "1".into(),
            source: TRIAL_SOURCE.into(),
        });
    }
    one.status = status;
}

/// Returns whether a piece of evidence comes from a trial rather than from the run.
pub fn is_from_trial(seen: &Evidence) -> bool {
    [TRIAL_SOURCE, BASE_SOURCE, HEAD_SOURCE].contains(&seen.source.as_str())
}

/// Withdraws a verdict that is based on disturbed blocks, which stored advice may contain.
pub(crate) fn without_disturbed_verdict(status: Status) -> Status {
    match status {
        Status::Verified { effect, disturbed } | Status::Refuted { effect, disturbed }
            if !disturbed.is_empty() =>
        {
            Status::Inconclusive { effect, disturbed }
        }
        Status::Rescued { disturbed, .. } if !disturbed.is_empty() => Status::Untested,
        other => other,
    }
}

/// Returns whether a recommendation is based on measurements alone. For a setting, undisturbed blocks of a trial must
/// have confirmed it.
pub fn is_measured(one: &Recommendation) -> bool {
    match (&one.change, &one.status) {
        (_, Status::Verified { disturbed, .. } | Status::Rescued { disturbed, .. }) => disturbed.is_empty(),
        (Change::Code { .. }, Status::Untested) => true,
        // A change with a prediction is a setting of the scenario.
        (Change::Surroundings { .. }, Status::Untested) => one.expected.is_none(),
        _ => false,
    }
}

/// Describes the recommended change, and names the owner of a setting that is not the library's.
pub fn change_in_words(one: &Recommendation) -> String {
    let owner =
        |name: &str| setting_owner(name).map_or_else(String::new, |owner| format!(" (a setting of {owner})"));
    let change = match &one.change {
        Change::Setting { name, from, to } => format!("set {name} from {from} to {to}{}", owner(name)),
        Change::Code { place, action } if action.is_empty() => {
            describe_hotspot(one).unwrap_or_else(|| place.clone())
        }
        Change::Code { place, action } => format!("in {place}: {action}"),
        Change::Surroundings { action } => action.clone(),
    };
    let others = one.with.iter().map(|(name, to)| format!(", and {name} to {to}{}", owner(name)));
    change + &others.collect::<String>()
}

/// Returns whether a recommendation changes a setting of consensus-bench, which the author of a protocol can't ship.
pub fn is_own_setting(one: &Recommendation) -> bool {
    matches!(&one.change, Change::Setting { name, .. } if setting_owner(name).is_some())
}

/// Returns the owner of a setting that protocols list although their library or server does not have it.
pub(crate) fn setting_owner(setting: &str) -> Option<&'static str> {
    let is_among = |names: [&str; 2]| names.contains(&setting);
    if is_among([DriverOptions::LINGER.name, DriverOptions::LARGEST_PROPOSAL.name]) {
        Some("consensus-bench's driver, not of the library")
    } else if is_among([StorageSpec::GROUP_COMMIT.name, StorageSpec::COMPACTION.name]) {
        Some("consensus-bench's log, not of the library")
    } else if is_among([CONNECTIONS, PROXY]) {
        Some("consensus-bench, not of the server")
    } else {
        None
    }
}

/// Describes the gain and the price of a confirmed setting, as in `a trade-off: CPU time -25 %, p50 20.0 µs → 550 µs`. For
/// an unconfirmed setting it returns only a price that is known in advance.
pub fn describe_trade_off(one: &Recommendation) -> Option<String> {
    let shifts = trial_shifts(one);
    let (gain, mut price) = match &one.status {
        Status::Verified { effect, .. } if is_measured(one) => {
            let others = shifts.iter().filter(|shift| shift.metric != effect.metric);
            (format_gain(effect), others.map(MedianShift::describe).collect::<Vec<_>>())
        }
        Status::Rescued { .. } if is_measured(one) => {
            ("commits where the current settings do not".into(), Vec::new())
        }
        _ => return known_price(&one.rule).map(|price| format!("a trade-off: {price}")),
    };
    // A trial measures the price of a linger, but not the prices that only show under faults.
    if one.rule != UNBATCHED || price.is_empty() {
        price.extend(known_price(&one.rule).map(|price| format!("but {price}")));
    }
    Some(match (price.is_empty(), shifts.is_empty()) {
        (false, _) => format!("a trade-off: {gain}, {}", price.join(", ")),
        (true, false) => format!("{gain}, and no drawback was found"),
        (true, true) => format!("{gain}; drawbacks were not measured"),
    })
}

/// Returns the price that a rule's change always has.
fn known_price(rule: &str) -> Option<&'static str> {
    match rule {
        UNBATCHED => Some("responses wait for the linger"),
        "election-too-twitchy" => Some("a crashed leader is replaced later"),
        "election-too-slow" => Some("a short pause of the leader starts an election"),
        _ => None,
    }
}

fn trial_shifts(one: &Recommendation) -> Vec<MedianShift> {
    let from = |source: &'static str| one.evidence.iter().filter(move |seen| seen.source == source);
    let shift = |(before, after): (&Evidence, &Evidence)| MedianShift {
        metric: before.what.clone(),
        before: before.value,
        after: after.value,
    };
    from(BASE_SOURCE).zip(from(HEAD_SOURCE)).map(shift).collect()
}

fn format_gain(effect: &Effect) -> String {
    format!("{} {}", metric_label(&effect.metric), quantity::change(effect.ratio - 1.0))
}

fn metric_label(metric: &str) -> &str {
    let key = Key::parse(metric);
    match key.quantity() {
        _ if key == metric::CPU_NS_PER_COMMIT => "CPU time",
        _ if key == metric::THROUGHPUT_PER_S => "throughput",
        Quantity { kind: Kind::Response, head, .. } if !head.is_empty() => head,
        _ => metric,
    }
}

/// Returns a hotspot's share of the CPU time, or `None` for other advice.
pub fn cpu_share(one: &Recommendation) -> Option<f64> {
    one.evidence.iter().find(|seen| seen.what == CPU_SHARE).map(|seen| seen.value)
}

/// Describes a hotspot, or returns `None` for other advice. For example:
/// `raft/src/raft.rs:7 (step) takes 16 % of the CPU time, 80 % of that for copies`.
pub fn describe_hotspot(one: &Recommendation) -> Option<String> {
    let Change::Code { place, .. } = &one.change else { return None };
    let work =
        one.evidence.iter().find_map(|seen| Some((seen.value, seen.what.strip_prefix(WORK_SHARE_PREFIX)?)));
    let work =
        work.map_or_else(String::new, |(share, on)| format!(", {:.0} % of that for {on}", 100.0 * share));
    Some(format!("{place} takes {:.0} % of the CPU time{work}", 100.0 * cpu_share(one)?))
}
