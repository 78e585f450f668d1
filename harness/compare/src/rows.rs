//! Pairs the stored rows of a base and a head, and their metrics. Rows that can't be compared are refused with a reason. The
//! verdicts of a command come from [`baseline`](crate::baseline), which runs both programs.

use std::collections::{BTreeMap, BTreeSet};

use crate::pairing::OTHER_HARNESS;
use consensus_bench_data::exact_values::row_of;
use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::results::{Better, Class, Metric, Number, NumberKind, RowOfRun, ScenarioResult};
use consensus_bench_stats::{self as stats, Estimate};
use consensus_bench_store::NamedRuns;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

mod exact;
mod pairs;
mod refusal;
mod text;

pub use exact::{ExactChange, ExactComparison, compare_exact, compare_rows_exact, other_settings};
pub use refusal::same_scenario;

/// The result of [`compare_rows`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Comparison {
    /// Name of the first side.
    pub a: String,
    /// Name of the second side.
    pub b: String,
    /// Rows that both sides have and that can be compared.
    pub rows: Vec<ComparedRow>,
    /// Rows that both sides have and that can't be compared.
    pub refused: Vec<RefusedRow>,
    /// Rows that only the first side has.
    pub only_in_a: Vec<String>,
    /// Rows that only the second side has.
    pub only_in_b: Vec<String>,
}

/// The comparison of a row that both sides have.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ComparedRow {
    /// Scenario and row.
    pub name: String,
    /// The name that findings give the row.
    #[serde(skip)]
    pub row: String,
    /// The disturbances of either side; empty if both were undisturbed.
    pub disturbed: Vec<String>,
    /// Settings that differ; they are the subject of the comparison.
    pub settings: Vec<SettingDifference>,
    /// Other differences, and the metrics that were left out because of them.
    pub notes: Vec<String>,
    /// Metrics of both sides.
    pub metrics: Vec<ComparedMetric>,
    /// Whether the head lacks a metric of the base.
    #[serde(skip)]
    pub lacks_a_metric: bool,
}

/// A row that was not compared.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RefusedRow {
    /// Scenario and row.
    pub name: String,
    /// The reason, on one line.
    pub reason: String,
}

/// A setting that differs between the sides.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct SettingDifference {
    /// Name of the tunable.
    pub name: String,
    /// The value on the first side; none means the protocol's default.
    pub a: Option<f64>,
    /// Its value on the second side.
    pub b: Option<f64>,
}

/// The comparison of a metric that both sides have.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ComparedMetric {
    /// Name, ending in its unit.
    pub name: String,
    /// Unit.
    pub unit: String,
    /// The metric's class.
    pub class: Class,
    /// The direction in which the metric is better.
    pub better: Better,
    /// The first side.
    pub a: Measurement,
    /// The second side.
    pub b: Measurement,
    /// `b` divided by `a`; none if the ratio is undefined, or if a side is only a bound.
    pub ratio: Option<f64>,
    /// The 95 % interval of the relative change from `a` to `b`; none if it cannot be computed.
    pub change: Option<RelativeChange>,
    /// The verdict on the change.
    pub verdict: Verdict,
}

/// A number and its interval.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Measurement {
    /// The estimate.
    pub value: f64,
    /// Lower end of the 95 % interval.
    pub lower: Option<f64>,
    /// Upper end of the 95 % interval.
    pub upper: Option<f64>,
    /// The bound on the true value, if a limit of the benchmark kept it from being measured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bound: Option<Bound>,
}

/// A limit of a value that could not be measured.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Bound {
    /// The value is this or more, as after a time-out.
    AtLeast(f64),
    /// The value is less than this.
    Below(f64),
}

impl Measurement {
    /// Returns the value as `format` writes it, or the bound with its sign.
    pub fn text(self, format: impl Fn(f64) -> String) -> String {
        match self.bound {
            Some(Bound::AtLeast(bound)) => format!("≥ {}", format(bound)),
            Some(Bound::Below(bound)) => format!("< {}", format(bound)),
            None => format(self.value),
        }
    }
}

/// The interval of a relative change, where 0.1 means 10 % more.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct RelativeChange {
    /// Lower end.
    pub lower: f64,
    /// Upper end.
    pub upper: f64,
}

/// The verdict on a change. Runs made at different times differ by more than their intervals show, so timings have a
/// verdict only if both sides were run again, interleaved.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    /// The second side is better.
    Better,
    /// The second side is worse.
    Worse,
    /// The sides differ in a metric that has no better direction.
    Differs,
    /// No difference was seen; with an exact metric, there is none.
    Same,
    /// There is no verdict, because the numbers are stored wall-clock measurements or are too noisy.
    Unknown,
}

/// Returns a row's name in a comparison: scenario, protocol, variant, network and storage.
pub fn name_of(row: &ScenarioResult) -> String {
    format!("{} {}", row.scenario.name, row.row_name())
}

/// Compares the rows that both sides have, in the order of the base.
pub fn compare_rows(a: &NamedRuns, b: &NamedRuns) -> Comparison {
    compare_rows_to_rerun(a, b, |_, _| false)
}

/// Compares like [`compare_rows`]. Two rows for which `can_rerun` holds keep their timings even if they come from
/// different machines, because both programs will run on this one.
pub fn compare_rows_to_rerun(
    a: &NamedRuns,
    b: &NamedRuns,
    can_rerun: impl Fn(RowOfRun, RowOfRun) -> bool,
) -> Comparison {
    let mut comparison = Comparison {
        a: a.name.clone(),
        b: b.name.clone(),
        rows: Vec::new(),
        refused: Vec::new(),
        only_in_a: Vec::new(),
        only_in_b: Vec::new(),
    };
    for (name, in_base, in_head) in pairs::of(a, b) {
        match (in_base.as_slice(), in_head.as_slice()) {
            (_, []) => comparison.only_in_a.push(name),
            ([], _) => comparison.only_in_b.push(name),
            ([a], [b]) => match compare_row(*a, *b, &can_rerun) {
                Ok(row) => comparison.rows.push(row),
                Err(reason) => comparison.refused.push(RefusedRow { name, reason }),
            },
            (in_base, in_head) => {
                let counts = format!(
                    "the base has {} results of this row and the head {}",
                    in_base.len(),
                    in_head.len()
                );
                let reason =
                    format!("{counts}: it is unclear which results to pair; compare runs that have one each");
                comparison.refused.push(RefusedRow { name, reason });
            }
        }
    }
    comparison
}

/// Returns the rows that each side has exactly once, with their names.
pub fn common_rows<'a>(a: &'a NamedRuns, b: &'a NamedRuns) -> Vec<(String, RowOfRun<'a>, RowOfRun<'a>)> {
    unique_pairs(pairs::of(a, b))
}

/// A name with the rows that each side has under it.
type NamedGroup<T> = (String, Vec<T>, Vec<T>);

/// Returns the names that each side has exactly once, with the two items.
pub(crate) fn unique_pairs<T: Copy>(all: Vec<NamedGroup<T>>) -> Vec<(String, T, T)> {
    let once = |(name, in_base, in_head): NamedGroup<T>| match (&in_base[..], &in_head[..]) {
        ([a], [b]) => Some((name, *a, *b)),
        _ => None,
    };
    all.into_iter().filter_map(once).collect()
}

/// Groups all rows by name, in order of first appearance, starting with the base.
pub(crate) fn group_by_name<T>(
    a: impl Iterator<Item = T>,
    b: impl Iterator<Item = T>,
    name_of: impl Fn(&T) -> String,
) -> Vec<NamedGroup<T>> {
    let mut named: Vec<NamedGroup<T>> = Vec::new();
    let mut known = BTreeMap::new();
    for (row, is_head) in a.map(|row| (row, false)).chain(b.map(|row| (row, true))) {
        let name = name_of(&row);
        let index = *known.entry(name.clone()).or_insert_with(|| {
            named.push((name, Vec::new(), Vec::new()));
            named.len() - 1
        });
        let (_, in_base, in_head) = &mut named[index];
        if is_head { in_head.push(row) } else { in_base.push(row) }
    }
    named
}

fn compare_row(
    a: RowOfRun,
    b: RowOfRun,
    can_rerun: impl Fn(RowOfRun, RowOfRun) -> bool,
) -> Result<ComparedRow, String> {
    refusal::check(a, b)?;
    let machines = [a, b].map(|row| row.run.manifest.machine.fingerprint.as_str());
    let same_machine = machines[0] == machines[1] || can_rerun(a, b);
    let comparable = |metric: &&Metric| same_machine || metric.class == Class::Exact;

    let mut notes = difference_notes(a, b);
    if a.row.has_unrecorded_timeline() != b.row.has_unrecorded_timeline() {
        notes.push(consensus_bench_data::task::TaskDifference::Rules.to_string());
    }
    if !same_machine {
        let [a, b] = machines;
        notes.push(format!("measured on different machines ({a}, {b}): only exact metrics are compared"));
    }
    let served = ServingSides::from_results(a.row, b.row);
    match served {
        ServingSides::Alike => {}
        ServingSides::OnlyBase => notes.push("the head served no requests".into()),
        ServingSides::OnlyHead => notes.push("the base served no requests".into()),
    }
    let mut metrics = Vec::new();
    let in_base = sound_metrics_by_key(a.row);
    let in_head = sound_metrics_by_key(b.row);
    let mut lacks_a_metric = false;
    let mut bounds = Vec::new();
    let of_base = a.row.classifier();
    let of_head = b.row.classifier();
    for metric in a.row.sound_metrics().filter(comparable) {
        match in_head.get(&metric.key).map(|other| of_head(other)) {
            Some(other) if is_same_kind(metric, &other.metric) => {
                let numbers = [of_base(metric), other];
                if numbers.iter().any(|number| number.kind == NumberKind::Absent) {
                    continue;
                }
                if !numbers.iter().all(|number| number.kind.is_value()) {
                    bounds.push(metric.key.name());
                }
                // Keep the stored values beside the bounds, and use only true 95 % intervals, not ranges.
                let [ours, theirs] = [(a, &numbers[0]), (b, &numbers[1])].map(|(side, number)| {
                    let (lower, upper) = number.interval().unzip();
                    Metric { lower, upper, ..side.row.metric(&metric.key).unwrap_or(metric).clone() }
                });
                metrics.push(compare_metrics(&ours, &theirs, numbers.each_ref().map(bound_of), served));
            }
            Some(_) => notes.push(format!("{}: left out: its unit, class or direction differs", metric.key)),
            None => {
                lacks_a_metric = true;
                notes.push(format!("{}: only the base has it", metric.key));
            }
        }
    }
    for metric in b.row.sound_metrics().filter(comparable) {
        if !in_base.contains_key(&metric.key) {
            notes.push(format!("{}: only the head has it", metric.key));
        }
    }
    if !bounds.is_empty() {
        notes.push(format!("limited by the benchmark, on one side or both: {}", bounds.join(", ")));
    }
    if metrics.is_empty() && !same_machine {
        let [a, b] = machines;
        return Err(format!("measured on different machines ({a}, {b}), and the row has no exact metric"));
    }
    let why = |side: &'static str, one: RowOfRun| -> Vec<String> {
        one.row.disturbed.iter().map(|reason| format!("{side}: {reason}")).collect()
    };
    Ok(ComparedRow {
        name: name_of(b.row),
        row: row_of(b.row),
        disturbed: [why("base", a), why("head", b)].concat(),
        settings: different_settings(a.row, b.row),
        notes,
        metrics,
        lacks_a_metric,
    })
}

/// Indexes a row's metrics by name, because a row can have thousands. Of two metrics with the same name, the first is
/// used.
fn sound_metrics_by_key(row: &ScenarioResult) -> BTreeMap<&Key, &Metric> {
    let mut by_key = BTreeMap::new();
    for metric in row.sound_metrics() {
        by_key.entry(&metric.key).or_insert(metric);
    }
    by_key
}

/// Returns notes on differences that do not prevent a comparison, because they may be its subject.
fn difference_notes(a: RowOfRun, b: RowOfRun) -> Vec<String> {
    let commit = |one: RowOfRun| one.run.manifest.commit.clone().unwrap_or_else(|| "none".into());
    let pairs = [
        ("implementation", a.row.implementation.clone(), b.row.implementation.clone()),
        ("consensus-bench", a.run.manifest.harness_version.clone(), b.run.manifest.harness_version.clone()),
        ("commit", commit(a), commit(b)),
    ];
    let differing = pairs.into_iter().filter(|(_, a, b)| a != b);
    let differing = differing.map(|(what, a, b)| format!("{what}: {a} → {b}"));
    let has_other_harness = a.run.manifest.harness_version != b.run.manifest.harness_version;
    let differing = differing.chain(has_other_harness.then(|| OTHER_HARNESS.into()));
    let features = a.row.features.iter().zip(&b.row.features).flat_map(|(base, head)| base.changes_in(head));
    differing
        .chain(features)
        .chain(refusal::target_and_hook_notes(&a.row.scenario, &b.row.scenario))
        .collect()
}

/// Describes the settings and cargo features that differ between two rows, as in `heartbeat_ms default → 20`.
pub fn describe_changes(base: &ScenarioResult, head: &ScenarioResult) -> Vec<String> {
    let value = |value: Option<f64>| value.map_or("default".into(), |value| value.to_string());
    let settings = different_settings(base, head).into_iter();
    let settings = settings.map(|one| format!("{} {} → {}", one.name, value(one.a), value(one.b)));
    let features = base.features.iter().zip(&head.features).flat_map(|(base, head)| base.changes_in(head));
    settings.chain(features).collect()
}

fn different_settings(a: &ScenarioResult, b: &ScenarioResult) -> Vec<SettingDifference> {
    let names: BTreeSet<&String> = a.settings.keys().chain(b.settings.keys()).collect();
    let pairs = names.into_iter().map(|name| SettingDifference {
        name: name.clone(),
        a: a.settings.get(name).copied(),
        b: b.settings.get(name).copied(),
    });
    pairs.filter(|setting| setting.a != setting.b).collect()
}

fn is_same_kind(a: &Metric, b: &Metric) -> bool {
    a.unit == b.unit && a.class == b.class && a.better == b.better
}

fn bound_of(number: &Number) -> Option<Bound> {
    match number.kind {
        NumberKind::AtLeast => Some(Bound::AtLeast(number.metric.value)),
        NumberKind::BelowResolution => Some(Bound::Below(number.metric.value)),
        _ => None,
    }
}

fn compare_metrics(
    a: &Metric,
    b: &Metric,
    bounds: [Option<Bound>; 2],
    served: ServingSides,
) -> ComparedMetric {
    let (ratio, change) = match bounds {
        [None, None] => (stats::ratio(a.value, b.value), stats::relative_change(estimate(a), estimate(b))),
        _ => (None, None),
    };
    ComparedMetric {
        name: a.key.to_string(),
        unit: a.unit.clone(),
        class: a.class,
        better: a.better,
        a: Measurement { value: a.value, lower: a.lower, upper: a.upper, bound: bounds[0] },
        b: Measurement { value: b.value, lower: b.lower, upper: b.upper, bound: bounds[1] },
        ratio,
        change: change.map(|(lower, upper)| RelativeChange { lower, upper }),
        verdict: verdict(a, b, served),
    }
}

fn estimate(metric: &Metric) -> Estimate {
    Estimate { value: metric.value, interval: metric.lower.zip(metric.upper) }
}

/// The sides of a row that served any requests.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ServingSides {
    /// Both, or neither, or it was not measured.
    Alike,
    OnlyBase,
    OnlyHead,
}

impl ServingSides {
    fn from_results(a: &ScenarioResult, b: &ScenarioResult) -> ServingSides {
        let served =
            |row: &ScenarioResult| row.metric(metric::THROUGHPUT_PER_S).map(|metric| metric.value > 0.0);
        match (served(a), served(b)) {
            (Some(true), Some(false)) => ServingSides::OnlyBase,
            (Some(false), Some(true)) => ServingSides::OnlyHead,
            _ => ServingSides::Alike,
        }
    }
}

/// Judges a stored metric. Exact counts are only equal or different, because one seed can't show that one is
/// worse. Timings stored at different times get no verdict,
/// unless one side served nothing. That side is then worse in every metric, however fast it failed.
fn verdict(a: &Metric, b: &Metric, served: ServingSides) -> Verdict {
    match (a.class, served, a.better) {
        (Class::Exact, ..) if a.value == b.value => Verdict::Same,
        (Class::Exact, ..) => Verdict::Differs,
        (_, ServingSides::Alike, _) | (_, _, Better::Neither) => Verdict::Unknown,
        (_, ServingSides::OnlyBase, _) => Verdict::Worse,
        (_, ServingSides::OnlyHead, _) => Verdict::Better,
    }
}

#[cfg(test)]
mod tests;
