//! A performance model of one protocol, fitted to its runs. It predicts settings that were not run, with intervals, and
//! reports its error on held-out data.
//!
//! A *law* is a fitted formula. Closed loops follow a law for the cycle time ([`closed`]) and open loops a queueing law
//! ([`open`]); both are chosen among several by cross-validation ([`folds`]). A *place* is the environment of a
//! measurement. Moving to another place changes a commit's latency by the difference in link delays
//! ([`quorum_latency`]). Anything that no formula covers, such as a protocol's setting, is run in virtual time
//! ([`by_simulation`]).

pub mod by_simulation;
pub mod cells;
pub mod closed;
pub mod file;
pub mod folds;
pub mod open;
pub mod quorum_latency;
pub mod shape;
mod text;

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use thiserror::Error;

pub use cells::{MeasuredCell, MeasuredCells, ModelledLoad, Surroundings};
pub(crate) use folds::Move;
pub use folds::{ChosenLaw, ErrorSummary, HeldOut, PredictedQuantity, Standing};
pub(crate) use text::predictions;
pub use text::text;

use consensus_bench_data::results::{Estimate, RunResults};
use consensus_bench_data::scenario::Deployment;
use consensus_bench_table::quantity;

use closed::{CycleLaw, SizeParameters};
use open::{Capacity, QueueLaw};

/// A model fitted to a protocol's runs, which predicts settings that were not run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Model {
    /// [`file::SCHEMA_VERSION`] of the writer.
    pub schema_version: u32,
    /// The protocol's name.
    pub protocol: String,
    /// Ids of the runs.
    pub runs: Vec<String>,
    /// The fingerprint of the machine that did the runs. Predictions of real times are valid only for that machine.
    pub machine: String,
    /// A model for each environment in which something was measured.
    pub places: Vec<PlaceModel>,
    /// The deployments, in the order of the places. The list is empty if no place has one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub deployments: Vec<Option<Deployment>>,
}

/// The model of one environment.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PlaceModel {
    /// The environment.
    pub surroundings: Surroundings,
    /// The measurements that the model is fitted to.
    pub cells: Vec<MeasuredCell>,
    /// The disturbances and inconsistencies of the runs. The predictions are no more reliable than those runs.
    pub disturbed: Vec<String>,
    /// The law of closed loops.
    pub closed: Option<ChosenLaw<CycleLaw>>,
    /// That law's parameters for each cluster size.
    pub parameters: Vec<SizeParameters>,
    /// The law of open loops.
    pub open: Option<ChosenLaw<QueueLaw>>,
    /// The capacity as a function of cluster size, before it is corrected with open loops.
    pub capacity: Option<Capacity>,
    /// The parts that lack data, each with a command that produces more.
    pub missing: Vec<String>,
}

/// The cluster size and load to predict.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Setting {
    /// The number of replicas.
    pub replicas: usize,
    /// The load.
    pub load: ModelledLoad,
}

/// The prediction for a setting.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Prediction {
    /// The setting.
    pub setting: Setting,
    /// The name of the law or method that made the prediction.
    pub by: String,
    /// Commits per second.
    pub throughput_per_s: Estimate,
    /// The median response time in nanoseconds, or `None` if it grows with the length of the run or was never measured.
    pub p50_ns: Option<Estimate>,
    /// The 99th percentile of the response time, in nanoseconds.
    pub p99_ns: Option<Estimate>,
    /// Whether the offered rate exceeds the cluster's capacity.
    pub saturated: bool,
    /// The ways in which the setting lies outside the measured range.
    pub beyond: Vec<String>,
    /// The simulated CPU cost of a commit, or `None` if it was not requested.
    pub cost: Option<CommitCost>,
}

/// The CPU time of a commit according to the simulator.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CommitCost {
    /// The nanoseconds of all replicas together, excluding flushes, or `None` if they are unknown.
    pub cpu_ns: Option<Estimate>,
    /// The reason why the time is missing, has no interval, or is doubtful.
    pub note: Option<String>,
}

impl CommitCost {
    /// Returns an unknown cost with the given reason.
    pub(crate) fn unknown(reason: impl Into<String>) -> CommitCost {
        CommitCost { cpu_ns: None, note: Some(reason.into()) }
    }
}

/// An error that prevents runs from being fitted together. Its message is one line and gives the remedy.
#[derive(Clone, Debug, PartialEq, Error)]
#[allow(missing_docs)]
pub(crate) enum FitError {
    /// The runs have times from different machines, which cannot be averaged.
    #[error("times of {protocol} from several machines ({}): give runs from a single machine", machines.join(", "))]
    SeveralMachines { protocol: String, machines: Vec<String> },
}

/// An error that prevents a prediction. Its message is one line and gives the remedy.
#[derive(Clone, Debug, PartialEq, Error)]
#[allow(missing_docs)]
pub(crate) enum PredictError {
    /// No law was fitted for this kind of load.
    #[error("{place}: no model was fitted for {loads}: {missing}")]
    NoLaw {
        place: String,
        /// Closed or open loops.
        loads: &'static str,
        missing: String,
    },
    /// The law has no finite value for this setting.
    #[error("{place}: the model can't predict {replicas} replicas under this load")]
    NoValue { place: String, replicas: usize },
}

impl Model {
    /// Returns each place with its deployment.
    pub(crate) fn places(&self) -> impl Iterator<Item = (&PlaceModel, Option<&Deployment>)> {
        let deployment = |index: usize| self.deployments.get(index).and_then(Option::as_ref);
        self.places.iter().enumerate().map(move |(index, place)| (place, deployment(index)))
    }

    /// Fits a model to all results of a protocol. An environment with too few cells gets no law, but a note on what to
    /// run. Machine-dependent times must all come from one machine. Results of different commits are fitted together,
    /// with a note.
    pub(crate) fn fit(protocol: &str, runs: &[RunResults]) -> Result<Model, FitError> {
        let mut timed_machines = BTreeSet::new();
        let mut commits = BTreeSet::new();
        for run in runs {
            let places = cells::cells(protocol, &run.results);
            if !places.is_empty() {
                commits.insert(run.manifest.commit.clone().unwrap_or_else(|| "unknown".into()));
            }
            if places.iter().any(|place| place.surroundings.is_of_the_clock()) {
                timed_machines.insert(run.manifest.machine.fingerprint.clone());
            }
        }
        if timed_machines.len() > 1 {
            let machines = timed_machines.into_iter().collect();
            return Err(FitError::SeveralMachines { protocol: protocol.into(), machines });
        }
        let commits: Vec<String> = commits.into_iter().collect();
        let mixed = (commits.len() > 1).then(|| format!("runs of several commits: {}", commits.join(", ")));
        let results: Vec<_> = runs.iter().flat_map(|run| run.results.iter().cloned()).collect();
        let (mut places, mut deployments): (Vec<_>, Vec<_>) =
            cells::cells_with_deployments(protocol, &results).into_iter().unzip();
        if deployments.iter().all(Option::is_none) {
            deployments.clear();
        }
        places.iter_mut().for_each(|place| place.disturbed.extend(mixed.clone()));
        let first = || runs.first().map(|run| run.manifest.machine.fingerprint.clone());
        Ok(Model {
            schema_version: file::SCHEMA_VERSION,
            protocol: protocol.into(),
            runs: runs.iter().map(|run| run.run_id.clone()).collect(),
            machine: timed_machines.pop_first().or_else(first).unwrap_or_default(),
            places: places.into_iter().map(|measured| PlaceModel::fit(protocol, measured)).collect(),
            deployments,
        })
    }
}

impl PlaceModel {
    /// Fits the laws of one environment.
    pub fn fit(protocol: &str, measured: MeasuredCells) -> PlaceModel {
        let MeasuredCells { surroundings, cells, disturbed } = measured;
        let (open_cells, closed_cells): (Vec<MeasuredCell>, Vec<MeasuredCell>) =
            cells.iter().cloned().partition(|cell| matches!(cell.load, ModelledLoad::Rate(_)));
        let closed = closed::fit(&closed_cells);
        let capacity = match open_cells.is_empty() && closed.is_none() {
            true => None,
            false => Capacity::of(closed.as_ref(), &closed_cells, &open_cells),
        };
        let open = capacity.as_ref().and_then(|capacity| open::fit(&open_cells, capacity));
        let parameters =
            closed.as_ref().map(|chosen| closed::parameters(chosen, &closed_cells)).unwrap_or_default();
        let mut place = PlaceModel {
            surroundings,
            cells,
            disturbed,
            closed,
            parameters,
            open,
            capacity,
            missing: Vec::new(),
        };
        place.missing = place.find_missing(protocol, closed_cells.len(), open_cells.len());
        place
    }

    fn find_missing(&self, protocol: &str, closed: usize, open: usize) -> Vec<String> {
        let command = |scenario: &str, key: &str| match self.surroundings.topology {
            None => {
                format!("cargo consensus-bench run --preset full --protocol {protocol} --scenario {scenario}")
            }
            Some(_) => format!("a scenario of kind `exact` with more `{key}`"),
        };
        let mut missing = Vec::new();
        if self.closed.is_none() {
            let command = command("scalability", "clients");
            missing.push(format!(
                "closed loops: {closed} cells, too few to fit a law; measure more with: {command}"
            ));
        }
        if self.open.is_none() {
            let command = command("throughput", "rates_per_s");
            missing.push(format!(
                "open loops: {open} cells, too few to fit a law; measure more with: {command}"
            ));
        }
        missing
    }

    /// Returns the errors on held-out cells, for closed loops and for open loops.
    pub fn errors(&self) -> [Vec<ErrorSummary>; 2] {
        let closed: Vec<&HeldOut> = self.closed.iter().flat_map(ChosenLaw::held_out).collect();
        let open: Vec<&HeldOut> = self.open.iter().flat_map(ChosenLaw::held_out).collect();
        [folds::summaries(closed.into_iter()), folds::summaries(open.into_iter())]
    }

    /// Predicts a setting in this environment, or in one where commands take longer by `by`.
    pub(crate) fn predict(&self, setting: Setting, by: Option<Move>) -> Result<Prediction, PredictError> {
        match setting.load {
            ModelledLoad::Clients(_) => self.predict_closed(setting, by),
            ModelledLoad::Rate(rate) => self.predict_open(setting, rate, by),
        }
    }

    fn predict_closed(&self, setting: Setting, by: Option<Move>) -> Result<Prediction, PredictError> {
        let chosen = self.closed.as_ref().ok_or_else(|| self.no_law_error("closed loops"))?;
        let moved = by.map(|by| chosen.moved(by, setting.replicas));
        let chosen = moved.as_ref().unwrap_or(chosen);
        let (new_size, beyond) = self.find_extrapolations(setting);
        let predict = |quantity| {
            chosen.predict((setting.replicas, setting.load), quantity, new_size, !beyond.is_empty())
        };
        let throughput_per_s =
            predict(PredictedQuantity::Throughput).ok_or_else(|| self.no_value_error(setting))?;
        let (p50_ns, p99_ns) = in_order(predict(PredictedQuantity::P50), predict(PredictedQuantity::P99));
        let by = chosen.candidate.clone();
        Ok(Prediction { setting, by, throughput_per_s, p50_ns, p99_ns, saturated: false, beyond, cost: None })
    }

    fn predict_open(
        &self,
        setting: Setting,
        rate: f64,
        by: Option<Move>,
    ) -> Result<Prediction, PredictError> {
        let known = self.open.as_ref().zip(self.capacity.as_ref());
        let (chosen, capacity) = known.ok_or_else(|| self.no_law_error("open loops"))?;
        let per_s = capacity.per_s(setting.replicas);
        let with_size = chosen.map(|law| law.with_size(setting.replicas, per_s));
        let chosen = with_size.moved(by.unwrap_or_default(), setting.replicas);
        let (new_size, beyond) = self.find_extrapolations(setting);
        let predict = |quantity| {
            chosen.predict((setting.replicas, setting.load), quantity, new_size, !beyond.is_empty())
        };
        let throughput =
            predict(PredictedQuantity::Throughput).ok_or_else(|| self.no_value_error(setting))?;
        let saturated = throughput.value < rate;
        // Below saturation the throughput equals the offered rate, so it has no interval.
        let throughput_per_s =
            if saturated { throughput } else { Estimate { lower: None, upper: None, ..throughput } };
        let (p50_ns, p99_ns) = in_order(predict(PredictedQuantity::P50), predict(PredictedQuantity::P99));
        Ok(Prediction {
            setting,
            by: chosen.candidate.clone(),
            throughput_per_s,
            p50_ns,
            p99_ns,
            saturated,
            beyond,
            cost: None,
        })
    }

    /// Returns whether the cluster size was not measured, and the ways in which the setting lies outside the measured
    /// range.
    fn find_extrapolations(&self, setting: Setting) -> (bool, Vec<String>) {
        let alike = |cell: &&MeasuredCell| {
            matches!(cell.load, ModelledLoad::Rate(_)) == matches!(setting.load, ModelledLoad::Rate(_))
        };
        let cells: Vec<MeasuredCell> = self.cells.iter().filter(alike).cloned().collect();
        let sizes = folds::sizes_of(&cells);
        let mut beyond = Vec::new();
        if let (Some(first), Some(last)) = (sizes.first(), sizes.last())
            && !(first..=last).contains(&&setting.replicas)
        {
            beyond.push(format!("{} replicas, but only {first} to {last} were measured", setting.replicas));
        }
        let loads = || cells.iter().filter(|cell| !cell.saturated).map(|cell| cell.load.size());
        let least = loads().fold(f64::INFINITY, f64::min);
        let most = loads().fold(0.0, f64::max);
        let load = setting.load.size();
        let unit = if matches!(setting.load, ModelledLoad::Rate(_)) { "requests/s" } else { "clients" };
        if load < least || load > most {
            let [load, least, most] = [load, least, most].map(quantity::count);
            beyond.push(format!("{load} {unit}, but only {least} to {most} were measured"));
        }
        (!sizes.contains(&setting.replicas), beyond)
    }

    fn no_law_error(&self, loads: &'static str) -> PredictError {
        let about = |missing: &&String| missing.starts_with(loads);
        let missing = self.missing.iter().find(about).cloned().unwrap_or_default();
        PredictError::NoLaw { place: self.surroundings.name(), loads, missing }
    }

    fn no_value_error(&self, setting: Setting) -> PredictError {
        PredictError::NoValue { place: self.surroundings.name(), replicas: setting.replicas }
    }
}

/// Returns a median and a 99th percentile that is no lower. The two are fitted separately, so they can cross.
fn in_order(p50: Option<Estimate>, p99: Option<Estimate>) -> (Option<Estimate>, Option<Estimate>) {
    let have_crossed = p50.zip(p99).is_some_and(|(p50, p99)| p99.value < p50.value);
    (p50, if have_crossed { p50 } else { p99 })
}

#[cfg(test)]
mod tests;
