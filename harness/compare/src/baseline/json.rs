//! Writes a comparison of stored results as JSON: the stored numbers with the verdicts of the report, and what both programs
//! have shown side by side. Nothing reads it back.

use std::collections::BTreeMap;

use consensus_bench_data::results::Class;
use serde::Serialize;

use super::Outcome;
use crate::rows::{Comparison, RelativeChange, Verdict};
use crate::verdict::{Fact, Finding, Omission, Tier};
use crate::view::verdict_of;

#[derive(Serialize)]
struct Json {
    #[serde(flatten)]
    stored: Comparison,
    side_by_side: Vec<RanRow>,
}

/// The results of running both sides of a row interleaved.
#[derive(Serialize)]
struct RanRow {
    name: String,
    metrics: Vec<RanMetric>,
    /// The reason why some or all metrics could not be judged.
    why_not: Option<String>,
}

#[derive(Serialize)]
struct RanMetric {
    name: String,
    /// The ratio of the head to the base.
    ratio: f64,
    change: RelativeChange,
    pairs: usize,
    verdict: Verdict,
}

impl Outcome {
    /// Returns the JSON that `compare` prints for runs and baselines.
    pub fn json(&self) -> serde_json::Result<String> {
        let mut stored = self.stored.clone();
        let mut ran = BTreeMap::<String, RanRow>::new();
        let places: BTreeMap<String, usize> =
            stored.rows.iter().enumerate().map(|(place, row)| (row.name.clone(), place)).collect();
        for (tier, finding) in self.report.findings_by_tier() {
            let row = &finding.row;
            let own_name = || format!("{} {}", row.benchmark(), row.without_benchmark());
            let name = self.stored_names.get(row).cloned().unwrap_or_else(own_name);
            let metrics = places.get(&name).map_or(&mut [][..], |&place| &mut stored.rows[place].metrics);
            for metric in metrics.iter_mut().filter(|metric| metric.name == finding.metric_name()) {
                metric.verdict = match verdict_of(finding) {
                    Verdict::Unknown if metric.class == Class::Exact => Verdict::Differs,
                    verdict => verdict,
                };
            }
            if tier == Tier::Exact && self.only_counted.contains(row) {
                continue;
            }
            let why_not = match finding.fact {
                Fact::Change(_) => None,
                Fact::SameCounts | Fact::Omitted(Omission::New | Omission::SameProgram) => continue,
                _ => finding.details(),
            };
            let row = ran.entry(name.clone()).or_insert(RanRow { name, metrics: Vec::new(), why_not: None });
            row.metrics.extend(ran_metric(finding));
            row.why_not = row.why_not.take().or(why_not);
        }
        serde_json::to_string_pretty(&Json { stored, side_by_side: ran.into_values().collect() })
    }
}

fn ran_metric(finding: &Finding) -> Option<RanMetric> {
    let relative = finding.change()?.relative().filter(|relative| relative.is_finite()).unwrap_or_default();
    let [lower, upper] = finding.shift().map_or([relative; 2], |shift| [shift.lower, shift.upper]);
    Some(RanMetric {
        name: finding.metric_name().into(),
        ratio: 1.0 + relative,
        change: RelativeChange { lower, upper },
        pairs: finding.shift().map_or(0, |shift| shift.pairs),
        verdict: verdict_of(finding),
    })
}
