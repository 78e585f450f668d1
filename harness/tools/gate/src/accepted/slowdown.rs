//! The entry that accepts a slow-down: what it covers, and the entry that covers just what a gate has found.

use crate::workloads::count_named;
use std::collections::{BTreeMap, BTreeSet};

use consensus_bench_data::escape::printable;
use consensus_bench_data::metric;
use schemars::JsonSchema;
use serde::Deserialize;

use consensus_bench_compare::verdict::{Fact, Finding, FindingVerdict, Omission, Tier, VerdictEffect};

/// The name that stands for all counts of the exact tier.
const COUNTS: &str = "counts";
/// The name that stands for all timings.
const TIMINGS: &str = "timings";
/// The name that stands for every benchmark.
const EVERY_BENCHMARK: &str = "*";
/// The names that `metrics` can list, with their tiers.
const ACCEPTABLE_METRICS: [(&str, Tier); 13] = [
    (COUNTS, Tier::Exact),
    (TIMINGS, Tier::Paired),
    (metric::TOTAL_INSTRUCTIONS.name(), Tier::Instructions),
    (metric::INSTRUCTIONS_PER_COMMIT.name(), Tier::Instructions),
    (metric::ALLOCATIONS_PER_COMMIT.name(), Tier::Instructions),
    (metric::ALLOCATED_BYTES_PER_COMMIT.name(), Tier::Instructions),
    (metric::CPU_NS_PER_COMMIT.name(), Tier::Paired),
    (metric::TOTAL_CPU_NS.name(), Tier::Paired),
    (metric::THROUGHPUT_PER_S.name(), Tier::Paired),
    (metric::RESPONSE_NS_P50.name(), Tier::Paired),
    (metric::LONGEST_PAUSE_NS.name(), Tier::Paired),
    (metric::AGED_NS_PER_COMMIT.name(), Tier::Paired),
    (metric::SETTLED_HEAP_BYTES.name(), Tier::Paired),
];
/// The limit that accepts the loss of a metric.
const GONE: &str = "gone";
/// The relative room that an offered limit leaves for another compiler or a rebase.
const ROOM: f64 = 0.005;
/// The factor on the change of a timing, and on that of a count which has no interval.
const WIDE_ROOM: f64 = 1.25;

/// The factor on the largest loss, and the least limit in percent, for the timings that a blocked gate has left out.
const UNMEASURED_ROOM: (f64, f64) = (2.0, 20.0);

/// Limits as they are written, by benchmark and metric.
type Limits = BTreeMap<String, BTreeMap<String, String>>;

/// An accepted slow-down of one protocol. It applies only to the change that adds it to the file.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Slowdown {
    pub(super) protocol: String,
    /// The limits of single values.
    #[serde(default)]
    up_to: Limits,
    /// The metrics that may get worse by `up_to_percent` in every benchmark.
    #[serde(default)]
    metrics: Vec<String>,
    #[serde(default)]
    up_to_percent: f64,
    pub(super) reason: String,
}

/// The largest worsening that is accepted.
#[derive(Clone, Copy, Default)]
struct Limit {
    percent: Option<f64>,
    /// A difference in the metric's unit. Beside a percentage, it holds only for a count that was zero.
    absolute: Option<f64>,
    may_be_gone: bool,
}

impl Limit {
    /// Parses a limit such as `5 %`, `40`, `gone` or `5 % or 40`.
    fn parse(text: &str) -> Option<Limit> {
        let number =
            |text: &str| text.trim().parse().ok().filter(|number: &f64| number.is_finite() && *number > 0.0);
        let mut limit = Limit::default();
        for part in text.split(" or ").map(str::trim) {
            match part.strip_suffix('%') {
                _ if part == GONE => limit.may_be_gone = true,
                Some(percent) => limit.percent = Some(number(percent)?),
                None => limit.absolute = Some(number(part)?),
            }
        }
        Some(limit)
    }

    fn covers(self, finding: &Finding) -> bool {
        let by = percent_worse(finding);
        let difference = finding.change().and_then(|change| Some((change.head? - change.base?).abs()));
        let is_within = |most: f64| {
            (self.percent.is_none() || !by.is_finite())
                && difference.is_some_and(|difference| difference <= most)
        };
        self.percent.is_some_and(|most| by <= most)
            || self.absolute.is_some_and(is_within)
            || self.may_be_gone && difference.is_none()
    }

    /// Raises the limit so that it covers a finding in the next run too. That run differs by about the width of the interval,
    /// and a timing also with the machine.
    fn raise_for(&mut self, tier: Tier, finding: &Finding) {
        let width = finding.shift().map_or(0.0, |shift| shift.upper - shift.lower);
        let by = percent_worse(finding) * if tier == Tier::Paired { WIDE_ROOM } else { 1.0 };
        match finding.change().and_then(|change| change.head) {
            None => self.may_be_gone = true,
            Some(_) if by.is_finite() => raise(&mut self.percent, by + 100.0 * (width + ROOM)),
            Some(head) => raise(&mut self.absolute, head * WIDE_ROOM),
        }
    }

    fn text(self) -> String {
        let percent = self.percent.map(|percent| format!("{percent} %"));
        let parts =
            [percent, self.absolute.map(|most| most.to_string()), self.may_be_gone.then(|| GONE.into())];
        parts.into_iter().flatten().collect::<Vec<_>>().join(" or ")
    }
}

fn raise(limit: &mut Option<f64>, to: f64) {
    *limit = Some(limit.unwrap_or(0.0).max(to.ceil()));
}

impl Slowdown {
    pub(super) fn check(&self) -> Result<(), String> {
        for (benchmark, limits) in &self.up_to {
            if let Some((metric, text)) = limits.iter().find(|(_, text)| Limit::parse(text).is_none()) {
                return Err(printable(&format!(
                    "up_to.{benchmark}.{metric} = {text:?}; expected a share such as \"5 %\", a number above 0, or \"{GONE}\""
                )));
            }
        }
        if self.metrics.is_empty() && self.up_to_percent == 0.0 && self.first_tier().is_some() {
            return Ok(());
        }
        let names = ACCEPTABLE_METRICS.map(|(name, _)| name);
        if self.metrics.is_empty() || self.metrics.iter().any(|metric| !names.contains(&metric.as_str())) {
            return Err(format!(
                "`metrics` must list some of {}; `up_to` accepts single values",
                names.join(", ")
            ));
        }
        let may_be_infinite = self.metrics.iter().any(|metric| metric == COUNTS);
        match self.up_to_percent > 0.0 && (self.up_to_percent.is_finite() || may_be_infinite) {
            true => Ok(()),
            false => Err(format!("up_to_percent = {}; expected a number above 0", self.up_to_percent)),
        }
    }

    /// Returns what the entry grants. Another reason or order of metrics does not make it a new entry.
    pub(super) fn grant(&self) -> (String, Limits, BTreeSet<String>, u64) {
        (
            self.protocol.clone(),
            self.up_to.clone(),
            self.metrics.iter().cloned().collect(),
            self.up_to_percent.to_bits(),
        )
    }

    /// Returns the first tier that judges one of the entry's metrics. Its findings are the most reproducible.
    pub(super) fn first_tier(&self) -> Option<Tier> {
        let tier_of = |metric: &String| {
            ACCEPTABLE_METRICS.iter().find(|(name, _)| name == metric).map_or(Tier::Exact, |(_, tier)| *tier)
        };
        self.metrics.iter().chain(self.up_to.values().flat_map(BTreeMap::keys)).map(tier_of).min()
    }

    /// Returns whether the finding's value got worse, and the entry has a limit for that value.
    pub(super) fn names(&self, tier: Tier, finding: &Finding) -> bool {
        let is_tolerated_count = tier != Tier::Paired && finding.verdict() == FindingVerdict::Passed;
        percent_worse(finding) > 0.0 && !is_tolerated_count && self.limit_of(tier, finding).is_some()
    }

    pub(super) fn covers(&self, tier: Tier, finding: &Finding) -> bool {
        self.limit_of(tier, finding).is_some_and(|limit| limit.covers(finding))
    }

    /// Describes why the entry does not cover a finding of its protocol.
    pub(super) fn describe_miss(&self, tier: Tier, finding: &Finding) -> String {
        let row = &finding.row;
        let metric = finding.metric_name();
        match self.limit_of(tier, finding) {
            Some(Limit { percent: Some(most), .. }) if percent_worse(finding).is_finite() => {
                format!(
                    "it accepts {most} %, but {metric} got worse by {:.1} % in {row}",
                    percent_worse(finding)
                )
            }
            Some(_) => format!("{metric} of {row} is beyond its limit"),
            None => format!("it lacks {metric} of {row}"),
        }
    }

    /// Returns the limit that names a finding most closely.
    fn limit_of(&self, tier: Tier, finding: &Finding) -> Option<Limit> {
        let names = [finding.metric_name(), group_of(tier)];
        let of_benchmark = |benchmark: &str| {
            let limits = self.up_to.get(benchmark)?;
            Limit::parse(names.iter().find_map(|name| limits.get(*name))?)
        };
        let is_listed =
            self.metrics.iter().any(|metric| metric == names[1] || tier != Tier::Exact && metric == names[0]);
        let general = is_listed.then_some(Limit { percent: Some(self.up_to_percent), ..Limit::default() });
        let limit =
            of_benchmark(&benchmark_of(finding)).or_else(|| of_benchmark(EVERY_BENCHMARK)).or(general);
        limit.filter(|_| finding.row.protocol() == self.protocol)
    }
}

/// Returns the name that stands for all metrics of a tier, which is empty if there is none.
fn group_of(tier: Tier) -> &'static str {
    match tier {
        Tier::Exact => COUNTS,
        Tier::Paired => TIMINGS,
        _ => "",
    }
}

/// Returns whether a finding is of a kind that an entry can accept. A committed count is renewed instead.
pub(super) fn is_slowdown(tier: Tier, finding: &Finding) -> bool {
    let Fact::Change(change) = &finding.fact else { return false };
    tier != Tier::Targets && finding.is_loss()
        || tier == Tier::Exact && change.verdict == FindingVerdict::Missing
}

/// Returns the entry that accepts what blocks among all findings of a protocol. Each metric gets the limit of its largest loss.
pub(super) fn entry_for(protocol: &str, findings: &[(Tier, &Finding)]) -> String {
    let blocking =
        findings.iter().filter(|(tier, one)| one.effect == VerdictEffect::Block && is_slowdown(*tier, one));
    // A timing that is worse by about its tolerance may block in the next run.
    let undecided = findings.iter().filter(|(tier, one)| {
        let is_worse =
            one.worsening() > Some(0.0) && one.shift().is_some_and(|shift| shift.lower * shift.upper > 0.0);
        *tier == Tier::Paired && one.verdict() == FindingVerdict::Inconclusive && is_worse
    });
    let mut limits = BTreeMap::<&str, Limit>::new();
    for &(tier, finding) in blocking.clone().chain(undecided) {
        let is_named = tier == Tier::Instructions
            || count_named(finding.metric_name()).is_some()
            || finding.is_on(metric::LONGEST_PAUSE_NS);
        limits
            .entry(if is_named { finding.metric_name() } else { group_of(tier) })
            .or_default()
            .raise_for(tier, finding);
    }
    if findings.iter().any(|(_, one)| one.omission() == Some(Omission::Settled)) {
        let largest = blocking
            .clone()
            .map(|(_, one)| percent_worse(one))
            .filter(|by| by.is_finite())
            .fold(0.0, f64::max);
        raise(
            &mut limits.entry(TIMINGS).or_default().percent,
            (UNMEASURED_ROOM.0 * largest).max(UNMEASURED_ROOM.1),
        );
    }
    let function = blocking.filter_map(|(_, one)| one.function()).next();
    let reason = function.map_or("the change is worth its cost".into(), |function| {
        format!("the work in {function} is needed")
    });
    let pairs: Vec<String> =
        limits.iter().map(|(metric, limit)| format!("{metric} = \"{}\"", limit.text())).collect();
    let [protocol, reason, every] = [protocol, &reason, EVERY_BENCHMARK].map(quoted);
    format!(
        "[[slowdown]]\nprotocol = {protocol}\nreason = {reason}\nup_to.{every} = {{ {} }}",
        pairs.join(", ")
    )
}

/// Returns the percentage by which a value got worse. A count that is gone or was zero has worsened without limit.
fn percent_worse(finding: &Finding) -> f64 {
    100.0 * finding.worsening().unwrap_or(f64::INFINITY)
}

/// Returns a finding's row without its protocol. A read mode and a seed stay.
pub(super) fn benchmark_of(finding: &Finding) -> String {
    printable(&finding.row.without_protocol())
}

pub(super) fn quoted(text: &str) -> String {
    format!("\"{}\"", printable(text).replace('\\', "\\\\").replace('"', "\\\""))
}
