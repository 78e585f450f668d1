//! The entry that accepts a slow-down: what it covers, and the entry that covers just what a gate has found.

use std::collections::{BTreeMap, BTreeSet};

use consensus_bench_data::escape::printable;
use consensus_bench_data::metric;
use schemars::JsonSchema;
use serde::Deserialize;

use consensus_bench_compare::verdict::{Finding, FindingVerdict, Tier, worsening_of};

/// The name that stands for all counts of the exact tier.
const COUNTS: &str = "counts";
/// The names that `metrics` can list, with their tiers.
const ACCEPTABLE_METRICS: [(&str, Tier); 12] = [
    (COUNTS, Tier::Exact),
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
#[derive(Clone, Copy)]
enum Limit {
    Percent(f64),
    /// A difference in the metric's unit, for a count that was zero.
    Absolute(f64),
    Gone,
}

impl Limit {
    fn parse(text: &str) -> Option<Limit> {
        let number =
            |text: &str| text.trim().parse().ok().filter(|number: &f64| number.is_finite() && *number > 0.0);
        match text.trim().strip_suffix('%') {
            _ if text == GONE => Some(Limit::Gone),
            Some(percent) => number(percent).map(Limit::Percent),
            None => number(text).map(Limit::Absolute),
        }
    }

    fn covers(self, finding: &Finding) -> bool {
        match self {
            Limit::Percent(most) => percent_worse(finding) <= most,
            Limit::Absolute(most) => {
                finding.base.zip(finding.head).is_some_and(|(base, head)| (head - base).abs() <= most)
            }
            Limit::Gone => finding.head.is_none(),
        }
    }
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
        percent_worse(finding) > 0.0 && self.limit_of(tier, finding).is_some()
    }

    pub(super) fn covers(&self, tier: Tier, finding: &Finding) -> bool {
        self.limit_of(tier, finding).is_some_and(|limit| limit.covers(finding))
    }

    /// Describes why the entry does not cover a finding of its protocol.
    pub(super) fn describe_miss(&self, tier: Tier, finding: &Finding) -> String {
        let row = &finding.row;
        let metric = finding.metric_name();
        match self.limit_of(tier, finding) {
            Some(Limit::Percent(most)) if percent_worse(finding).is_finite() => {
                format!(
                    "it accepts {most} %, but {metric} got worse by {:.1} % in {row}",
                    percent_worse(finding)
                )
            }
            Some(_) => format!("{metric} of {row} is beyond its limit"),
            None => format!("it lacks {metric} of {row}"),
        }
    }

    fn limit_of(&self, tier: Tier, finding: &Finding) -> Option<Limit> {
        let single = self
            .up_to
            .get(&benchmark_of(finding))
            .and_then(|limits| Limit::parse(limits.get(finding.metric_name())?));
        let name = if tier == Tier::Exact { COUNTS } else { finding.metric_name() };
        let general =
            self.metrics.iter().any(|metric| metric == name).then_some(Limit::Percent(self.up_to_percent));
        single.or(general).filter(|_| finding.row.protocol() == self.protocol)
    }
}

/// Returns whether a finding is of a kind that an entry can accept. A committed count is renewed instead.
pub(super) fn is_slowdown(tier: Tier, finding: &Finding) -> bool {
    match (tier, finding.verdict) {
        (Tier::Exact | Tier::Instructions | Tier::Paired, FindingVerdict::Regressed) => true,
        (Tier::Exact, FindingVerdict::Missing) => finding.base.is_some(),
        _ => false,
    }
}

/// Returns the entry that accepts these findings of a protocol, each up to its own size.
pub(super) fn entry_for(protocol: &str, findings: &[(Tier, &Finding)]) -> String {
    let mut limits = Limits::new();
    for &(tier, finding) in findings {
        // The next run differs by about the width of the interval, and a timing also with the machine.
        let width = finding.shift.map_or(0.0, |shift| shift.upper - shift.lower);
        let by = percent_worse(finding) * if tier == Tier::Paired { WIDE_ROOM } else { 1.0 };
        let limit = match finding.head {
            None => GONE.into(),
            Some(_) if by.is_finite() => format!("{} %", (by + 100.0 * (width + ROOM)).ceil()),
            Some(head) => (head * WIDE_ROOM).ceil().to_string(),
        };
        limits.entry(benchmark_of(finding)).or_default().insert(finding.metric_name().into(), limit);
    }
    let mut entry = format!("[[slowdown]]\nprotocol = {}\nreason = \"\"", quoted(protocol));
    for (benchmark, limits) in limits {
        let pairs: Vec<String> =
            limits.iter().map(|(metric, limit)| format!("{} = \"{limit}\"", as_key(metric))).collect();
        entry += &format!("\nup_to.{} = {{ {} }}", as_key(&benchmark), pairs.join(", "));
    }
    entry
}

/// Returns the percentage by which a value got worse. A count that is gone or was zero has worsened without limit.
fn percent_worse(finding: &Finding) -> f64 {
    100.0 * worsening_of(finding).unwrap_or(f64::INFINITY)
}

/// Returns a finding's row without its protocol. A read mode and a seed stay.
pub(super) fn benchmark_of(finding: &Finding) -> String {
    printable(&finding.row.without_protocol())
}

pub(super) fn quoted(text: &str) -> String {
    format!("\"{}\"", printable(text).replace('\\', "\\\\").replace('"', "\\\""))
}

fn as_key(name: &str) -> String {
    let is_bare = name.chars().all(|c| c.is_ascii_alphanumeric() || "_-".contains(c));
    if is_bare { name.into() } else { quoted(name) }
}
