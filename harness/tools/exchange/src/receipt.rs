//! Receipts. A receipt holds everything that someone else needs to repeat a run, and the numbers that should then be
//! reproduced.

mod comparison;
mod conditions;
mod file;
#[cfg(test)]
mod tests;
mod verdicts;

use std::collections::BTreeMap;

use consensus_bench_data::metric::{self, Key};
use serde::{Deserialize, Serialize};

pub use comparison::{ComparedNumber, ComparisonKind, NumberVerdict, ReceiptComparison, Value};
pub use comparison::{MACHINE_MARGIN, TIME_MARGIN, TRAFFIC_MARGIN};
pub use verdicts::Tally;

use consensus_bench_data::results::{
    Class, Manifest, Metric, NumberKind, Outcome, Qualified, RunResults, Safety, ScenarioResult,
};
use consensus_bench_data::scenario::{Hooks, Scenario};
use consensus_bench_data::sharing::shared;
use consensus_bench_data::stored::StoredWork;

/// The factor by which a ratio's interval is widened on each side, because the interval of one run does not include the
/// variation between runs.
const RUN_TO_RUN_FACTOR: f64 = 1.1;
/// The significant digits kept of counts and of timed metrics.
const EXACT_DIGITS: usize = 12;
const TIMED_DIGITS: usize = 4;

/// The parts of a run that others can check.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Receipt {
    /// The run's id, which is its timestamp.
    pub run_id: String,
    /// The version, commit, machine and topologies. The command is reduced to the program's name, because its arguments
    /// may name private hosts.
    pub manifest: Manifest,
    /// The Git object id of the commit's `Cargo.lock`, or `None` if the working tree was modified or is not in Git.
    pub lock_file: Option<String>,
    /// The [digest](consensus_bench_data::files::digest) of the program, or `None` if it has been rebuilt since the run.
    pub program: Option<String>,
    /// A row for each protocol and scenario.
    pub rows: Vec<ReceiptRow>,
}

/// The result of one protocol in one scenario.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ReceiptRow {
    /// The protocol's name in the suite.
    pub protocol: String,
    /// The library or server, with its version.
    pub implementation: String,
    /// The scenario as it ran, with its seed but without hooks.
    pub scenario: Scenario,
    /// The work that was done, if the scenario alone does not describe it.
    #[serde(rename = "plan", default, skip_serializing_if = "Option::is_none")]
    pub work: Option<StoredWork>,
    /// The settings that differ from the defaults.
    pub settings: BTreeMap<String, f64>,
    /// The outcome of the row.
    pub outcome: Outcome,
    /// The reasons why the row's times are unreliable.
    pub disturbed: Vec<String>,
    /// The result of the safety check.
    pub safety: Safety,
    /// The counts, which are equal on every machine.
    pub equal: BTreeMap<String, f64>,
    /// The ratios that should hold on another machine, by reference protocol and metric.
    pub ratios: BTreeMap<String, BTreeMap<String, ValueWithInterval>>,
    /// The results of real-time fault cycles that should hold on another machine too, by fault and question.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub verdicts: BTreeMap<String, Tally>,
    /// The times and rates, which are specific to this machine.
    pub own: BTreeMap<String, ValueWithInterval>,
    /// The kinds of those counts, times and rates that are not plain exact or measured values, such as bounds.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub numbers: BTreeMap<String, Qualified>,
    /// The response times of the measured phase in nanoseconds, encoded as in an HdrHistogram log.
    pub histogram: Option<String>,
}

/// A value with the lower and upper end of its confidence interval. Without an interval, all three are equal.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct ValueWithInterval(pub f64, pub f64, pub f64);

impl Receipt {
    /// Builds a receipt from a run's results. The caller adds the lock file, the program and the histograms, which are
    /// not part of the results.
    pub fn of(run: &RunResults) -> Receipt {
        let mut manifest = run.manifest.clone();
        manifest.command.truncate(1);
        let rows = run.results.iter().map(|row| ReceiptRow::from_row(row, &run.results)).collect();
        let receipt = Receipt { run_id: run.run_id.clone(), manifest, lock_file: None, program: None, rows };
        // Only a number that JSON can't hold fails here, and no stored run has one.
        shared(&receipt).unwrap_or(receipt)
    }
}

impl ReceiptRow {
    fn from_row(row: &ScenarioResult, all: &[ScenarioResult]) -> ReceiptRow {
        let checked = row.sound_metrics().filter(|_| row.safety.checked);
        let (exact, timed): (Vec<&Metric>, Vec<&Metric>) =
            checked.partition(|metric| metric.class == Class::Exact);
        let named = |metric: &&Metric| Some((metric.key.to_string(), stored_metric(row, &metric.key)?));
        let number_of = row.classifier();
        let qualified = |metric: &&Metric| Some((metric.key.to_string(), Qualified::of(number_of(metric))?));
        // Ratios are relative to the first protocol that has the same guarantee and did equal work.
        let task = row.task();
        let alike = all
            .iter()
            .filter(|other| other.scenario.name == row.scenario.name && other.promise == row.promise);
        let peers = alike.filter(|other| other.task() == task);
        let base = peers
            .take(1)
            .filter(|base| base.protocol != row.protocol && is_interleaved(base) && is_interleaved(row));
        let ratios_to = |base: &ScenarioResult| {
            let ratio = |key: &Key| {
                let headline = |row: &ScenarioResult| {
                    stored_metric(row, &row.number(key).filter(|number| number.kind.is_value())?.metric.key)
                };
                Some((key.to_string(), ValueWithInterval::ratio(headline(row)?, headline(base)?)?))
            };
            let keys = metric::all_keys().filter(|key| key.quantity().is_in_receipts);
            (base.protocol.clone(), keys.filter_map(ratio).collect())
        };
        ReceiptRow {
            protocol: row.protocol.clone(),
            implementation: row.implementation.clone(),
            scenario: Scenario { hooks: Hooks::default(), ..row.scenario.as_stored() },
            work: StoredWork::beyond_scenario(&row.scenario),
            settings: row.settings.clone(),
            outcome: row.outcome.clone(),
            disturbed: row.disturbed.clone(),
            safety: row.safety.clone(),
            equal: exact.iter().filter_map(named).map(|(name, count)| (name, count.0)).collect(),
            ratios: base.map(ratios_to).collect(),
            verdicts: verdicts::tallies_for(row),
            own: timed.iter().filter_map(named).collect(),
            numbers: timed.iter().chain(&exact).filter_map(qualified).collect(),
            histogram: None,
        }
    }

    /// Returns `scenario/protocol`.
    pub fn id(&self) -> String {
        format!("{}/{}", self.scenario.name, self.protocol)
    }
}

/// Returns a row's metric in the form that a receipt stores. All metric values in a receipt go through this function.
fn stored_metric(row: &ScenarioResult, key: &Key) -> Option<ValueWithInterval> {
    let metric = row.metric(key)?;
    if metric.class == Class::Exact {
        let count = round_to_digits(metric.value, EXACT_DIGITS);
        return Some(ValueWithInterval(count, count, count));
    }
    let number = Some(row.number_of(metric)).filter(|number| number.kind != NumberKind::Absent)?;
    let Metric { value, lower, upper, .. } = number.metric;
    Some(ValueWithInterval::new([value, lower.unwrap_or(value), upper.unwrap_or(value)]))
}

/// Returns whether the row was checked and interleaved with others at a fixed rate. A rising rate is excluded, because
/// it ends at the machine's limit.
fn is_interleaved(row: &ScenarioResult) -> bool {
    let scenario = &row.scenario;
    row.safety.checked
        && scenario.can_take_turns()
        && scenario.phases.iter().all(|phase| phase.ramp.is_none())
}

impl ValueWithInterval {
    fn new(numbers: [f64; 3]) -> ValueWithInterval {
        let [value, lower, upper] = numbers.map(|number| round_to_digits(number, TIMED_DIGITS));
        ValueWithInterval(value, lower.min(value), upper.max(value))
    }

    /// Divides two values and adds their logarithmic errors in quadrature. Noise that affected both interleaved rows
    /// cancels in the ratio, so the interval tends to be too wide.
    fn ratio(
        ValueWithInterval(value, lower, upper): ValueWithInterval,
        ValueWithInterval(base, least, most): ValueWithInterval,
    ) -> Option<ValueWithInterval> {
        let error = |one: f64, other: f64| one.ln().hypot(other.ln()).exp() * RUN_TO_RUN_FACTOR;
        let ratio = value / base;
        let ends = match value > 0.0 {
            true => [ratio / error(value / lower, most / base), ratio * error(upper / value, base / least)],
            false => [0.0, upper / least * RUN_TO_RUN_FACTOR],
        };
        (least > 0.0).then(|| ValueWithInterval::new([ratio, ends[0], ends[1]]))
    }
}

fn round_to_digits(value: f64, digits: usize) -> f64 {
    format!("{value:.*e}", digits - 1).parse().unwrap_or(value)
}
