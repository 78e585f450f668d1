//! A receipt: what a stranger needs to run a result again, and which of its numbers should then hold.

mod check;
mod comparison;
mod file;
mod paths;
#[cfg(test)]
mod tests;
mod verdicts;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

pub use check::{Checked, Expectation, Holds};
pub use comparison::{Compared, Comparison, Finding, Kind, Value};
pub use comparison::{MACHINE_MARGIN, TIME_MARGIN, TRAFFIC_MARGIN};
pub use consensus_bench_data::files::digest;
pub use verdicts::Tally;

use consensus_bench_data::plan::StoredWork;
use consensus_bench_data::results::{
    Class, Manifest, Metric, NumberKind, Outcome, Qualified, RunResults, Safety, ScenarioResult,
};
use consensus_bench_data::row::Row;
use consensus_bench_data::scenario::{Hooks, Scenario};

/// Metrics whose ratio between protocols that ran in turns should hold elsewhere.
const IN_RATIOS: [&str; 4] =
    ["response_ns_p50", "cpu_ns_per_commit", "messages_per_commit", "bytes_per_commit"];
/// The interval of a ratio is wider by this factor on either side: that of one run knows nothing of other runs.
const BETWEEN_RUNS: f64 = 1.1;
/// Significant digits of counts, and of what was timed.
const EXACT_DIGITS: usize = 12;
const TIMED_DIGITS: usize = 4;

/// One run, as far as others can check it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Receipt {
    /// The run's id, which is its time.
    pub run_id: String,
    /// Version, commit, machine and topologies. Of the command only the program's name: arguments may name private hosts.
    pub manifest: Manifest,
    /// Git's id of the commit's `Cargo.lock`; none where the working tree was changed, or is not in git.
    pub lock_file: Option<String>,
    /// [`digest`] of the program; none when it was built again since.
    pub program: Option<String>,
    /// One for each protocol and scenario.
    pub rows: Vec<ReceiptRow>,
}

/// One protocol under one scenario.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ReceiptRow {
    /// Its name in the suite.
    pub protocol: String,
    /// Library or server, with its version.
    pub implementation: String,
    /// As it ran, with its seed and without hooks.
    pub scenario: Scenario,
    /// What was done, where the scenario alone does not say it.
    #[doc(hidden)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plan: Option<StoredWork>,
    /// Those that differ from the defaults.
    pub settings: BTreeMap<String, f64>,
    /// How it ended.
    pub outcome: Outcome,
    /// Why its times are not to be trusted.
    pub disturbed: Vec<String>,
    /// What the safety check saw.
    pub safety: Safety,
    /// Counts, which are equal on every machine.
    pub equal: BTreeMap<String, f64>,
    /// Ratios that should hold on another machine: by the protocol that they are to, and by metric.
    pub ratios: BTreeMap<String, BTreeMap<String, Bounded>>,
    /// What the cycles of faults in real time should show on another machine too, by fault and question.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub verdicts: BTreeMap<String, Tally>,
    /// Times and rates, which are this machine's own.
    pub own: BTreeMap<String, Bounded>,
    /// The counts, times and rates that are not simply exact or measured, with what they are.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub numbers: BTreeMap<String, Qualified>,
    /// Response times of the measured phase in nanoseconds, encoded as in an HdrHistogram log.
    pub histogram: Option<String>,
}

/// A value, and the lower and upper end of its interval. Without an interval all three are the same.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Bounded(pub f64, pub f64, pub f64);

impl Receipt {
    /// What the results say; lock file, program and histograms are for those to add who know the run's folder.
    pub fn of(run: &RunResults) -> Receipt {
        Receipt::of_rows(run, &Vec::from_iter(run.results.iter().cloned().map(Row::from)))
    }

    /// The same with the run's rows, whose events and sizes the receipt then holds.
    #[doc(hidden)]
    pub fn of_rows(run: &RunResults, rows: &[Row]) -> Receipt {
        let mut manifest = run.manifest.clone();
        manifest.command.truncate(1);
        let rows = rows.iter().map(|row| ReceiptRow::of(row, rows)).collect();
        let mut receipt =
            Receipt { run_id: run.run_id.clone(), manifest, lock_file: None, program: None, rows };
        receipt.drop_folders();
        receipt
    }
}

impl ReceiptRow {
    fn of(row: &Row, all: &[Row]) -> ReceiptRow {
        let result = &row.result;
        let checked = result.sound_metrics().filter(|_| result.safety.checked);
        let (exact, timed): (Vec<&Metric>, Vec<&Metric>) =
            checked.partition(|metric| metric.class == Class::Exact);
        let named = |metric: &&Metric| Some((metric.name.clone(), number(result, &metric.name)?));
        let qualified =
            |metric: &&Metric| Some((metric.name.clone(), Qualified::of(result.number_of(metric))?));
        // Each ratio is to the first of those that promise the same and did equal work.
        let task = row.task();
        let alike = all
            .iter()
            .filter(|other| other.scenario.name == row.scenario.name && other.promise == row.promise);
        let peers = alike.filter(|other| other.task() == task).map(|other| &other.result);
        let base = peers
            .take(1)
            .filter(|base| base.protocol != result.protocol && takes_turns(base) && takes_turns(result));
        let ratios_to = |base: &ScenarioResult| {
            let ratio = |name: &&str| {
                let headline = |row: &ScenarioResult| {
                    number(row, &row.number(name).filter(|number| number.kind.is_value())?.metric.name)
                };
                Some((name.to_string(), Bounded::ratio(headline(result)?, headline(base)?)?))
            };
            (base.protocol.clone(), IN_RATIOS.iter().filter_map(ratio).collect())
        };
        ReceiptRow {
            protocol: result.protocol.clone(),
            implementation: result.implementation.clone(),
            scenario: Scenario { hooks: Hooks::default(), ..result.scenario.clone() },
            plan: StoredWork::beyond_scenario(row),
            settings: result.settings.clone(),
            outcome: result.outcome.clone(),
            disturbed: result.disturbed.clone(),
            safety: result.safety.clone(),
            equal: exact.iter().filter_map(named).map(|(name, count)| (name, count.0)).collect(),
            ratios: base.map(ratios_to).collect(),
            verdicts: verdicts::of(row),
            own: timed.iter().filter_map(named).collect(),
            numbers: timed.iter().chain(&exact).filter_map(qualified).collect(),
            histogram: None,
        }
    }

    /// `scenario/protocol`.
    pub fn id(&self) -> String {
        format!("{}/{}", self.scenario.name, self.protocol)
    }
}

/// A metric of a row as a receipt holds it. No other place takes the value of a metric.
fn number(result: &ScenarioResult, name: &str) -> Option<Bounded> {
    let metric = result.metric(name)?;
    if metric.class == Class::Exact {
        let count = rounded(metric.value, EXACT_DIGITS);
        return Some(Bounded(count, count, count));
    }
    let number = Some(result.number_of(metric)).filter(|number| number.kind != NumberKind::Absent)?;
    let Metric { value, lower, upper, .. } = number.metric;
    Some(Bounded::new([value, lower.unwrap_or(value), upper.unwrap_or(value)]))
}

/// Whether it ran in turns with others, at a fixed rate: a rising one ends where the machine does.
fn takes_turns(result: &ScenarioResult) -> bool {
    let scenario = &result.scenario;
    result.safety.checked
        && scenario.can_take_turns()
        && scenario.phases.iter().all(|phase| phase.ramp.is_none())
}

impl Bounded {
    fn new(numbers: [f64; 3]) -> Bounded {
        let [value, lower, upper] = numbers.map(|number| rounded(number, TIMED_DIGITS));
        Bounded(value, lower.min(value), upper.max(value))
    }

    /// The errors of both rows add in quadrature, as logarithms. Noise that both met in their turns cancels, so this is
    /// rather too wide.
    fn ratio(Bounded(value, lower, upper): Bounded, Bounded(base, least, most): Bounded) -> Option<Bounded> {
        let error = |one: f64, other: f64| one.ln().hypot(other.ln()).exp() * BETWEEN_RUNS;
        let ratio = value / base;
        let ends = match value > 0.0 {
            true => [ratio / error(value / lower, most / base), ratio * error(upper / value, base / least)],
            false => [0.0, upper / least * BETWEEN_RUNS],
        };
        (least > 0.0).then(|| Bounded::new([ratio, ends[0], ends[1]]))
    }
}

fn rounded(value: f64, digits: usize) -> f64 {
    format!("{value:.*e}", digits - 1).parse().unwrap_or(value)
}
