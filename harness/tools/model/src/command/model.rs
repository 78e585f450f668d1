//! `consensus-bench model`: fits a performance model to runs and prints its predictions.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::time::Duration;

use crate::fitted::by_simulation;
use crate::fitted::by_simulation::{Simulator, spec_at};
use crate::fitted::cells::has_even_arrivals;
use crate::fitted::quorum_latency::{Pattern, Sites};
use crate::fitted::{
    CommitCost, Model, ModelledLoad, Move, PlaceModel, PredictError, Prediction, Setting, Surroundings, file,
    predictions, text,
};
use clap::Args;
use consensus_bench_command::settings;
use consensus_bench_data::escape::printable;
use consensus_bench_data::files::{FileError, file_name};
use consensus_bench_data::machine;
use consensus_bench_data::results::RunResults;
use consensus_bench_data::scenario::Deployment;
use consensus_bench_process::exit::EXIT_OK;
use consensus_bench_process::output::{note, say, with_own_command};
use consensus_bench_run::reading::names_in_modes;
use consensus_bench_run::runner::RunError;
use consensus_bench_run::suite::{Registration, Suite};
use protocol_core::{Settings, SimulationSpec, check_size};
use serde_json::json;

use consensus_bench_command::failure::Failure;
use consensus_bench_command::{Format, step_line, store, values};

/// The folder of models within the store's home.
const MODELS_FOLDER: &str = "models";
const SEED: u64 = 1;

/// The model of one environment, with its deployment if it has one.
type Place<'a> = (&'a PlaceModel, Option<&'a Deployment>);

/// The arguments of `model`.
#[derive(Args)]
pub struct ModelCommand {
    /// Protocol to model
    pub protocol: String,
    /// Runs to fit the model to: ids, `latest`, baselines or paths
    #[arg(default_value = "latest")]
    runs: Vec<String>,
    /// Load to predict: clients=C or rate=R, with replicas=N and topology=T or delay=TIME if they differ from the runs.
    /// CPU time per commit comes from the simulator with the costs of `consensus-bench calibrate`
    #[arg(long, value_name = "KEY=VALUE,…")]
    predict: Vec<PredictionRequest>,
    /// Predicts for another value of a protocol's setting, by simulation
    #[arg(long, value_name = "NAME=VALUE", value_parser = parse_setting)]
    set: Vec<(String, f64)>,
    /// Predicts with the simulator instead of formulas, which is the default for deployments
    #[arg(long)]
    simulate: bool,
    /// Output file for the model; by default models/PROTOCOL.json beside the runs
    #[arg(long, value_name = "FILE")]
    output: Option<PathBuf>,
    /// Output format
    #[arg(long, value_enum, default_value_t = Format::Text)]
    format: Format,
}

/// A parsed `--predict` argument.
#[derive(Clone, Debug, PartialEq)]
struct PredictionRequest {
    load: ModelledLoad,
    replicas: Option<usize>,
    place: Option<TargetNetwork>,
}

/// The network to predict for, instead of the measured one.
#[derive(Clone, Debug, PartialEq)]
enum TargetNetwork {
    Topology(String),
    DelayMs(f64),
}

impl FromStr for PredictionRequest {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut load = None;
        let mut replicas = None;
        let mut place = None;
        for part in text.split(',') {
            let (key, value) = part.split_once('=').ok_or_else(|| format!("`{part}` is not KEY=VALUE"))?;
            let number = |least: f64| {
                let number = value.parse::<f64>().ok().filter(|number| *number >= least && *number <= 1e9);
                number.ok_or_else(|| format!("`{part}`: expected a number from {least} to 1e9"))
            };
            let whole = || {
                number(1.0).and_then(|number| match number.fract() == 0.0 {
                    true => Ok(number as usize),
                    false => Err(format!("`{part}`: expected a whole number")),
                })
            };
            match key {
                "clients" | "rate" if load.is_some() => {
                    return Err("give either clients or rate, and only once".into());
                }
                "clients" => load = Some(ModelledLoad::Clients(whole()?)),
                "rate" => load = Some(ModelledLoad::Rate(number(1e-3)?)),
                "replicas" => replicas = Some(whole()?),
                "topology" | "delay" if place.is_some() => {
                    return Err("give either topology or delay, and only once".into());
                }
                "topology" => place = Some(TargetNetwork::Topology(value.into())),
                "delay" => {
                    let delay = values::time_within("0s", "1day")(value)
                        .map_err(|reason| format!("`{part}`: {reason}"))?;
                    place = Some(TargetNetwork::DelayMs(values::milliseconds(delay)));
                }
                _ => {
                    return Err(format!(
                        "no key `{key}`; available: clients, rate, replicas, topology, delay"
                    ));
                }
            }
        }
        let load = load.ok_or("clients=… or rate=… is missing")?;
        Ok(PredictionRequest { load, replicas, place })
    }
}

fn parse_setting(text: &str) -> Result<(String, f64), String> {
    let parsed = settings::parse(&[text.into()]).map_err(|failure| with_own_command(failure.message))?;
    parsed.into_iter().next().ok_or_else(|| "expected NAME=VALUE with a numeric value".into())
}

/// Writes a model, and creates its folder if necessary.
fn write_model(path: &Path, model: &Model) -> Result<(), Failure> {
    if let Some(folder) = path.parent().filter(|folder| !folder.as_os_str().is_empty()) {
        std::fs::create_dir_all(folder)
            .map_err(|source| FileError::Unwritable { path: folder.into(), source })?;
    }
    Ok(file::write(path, model)?)
}

impl ModelCommand {
    /// Runs the command and returns its exit code.
    pub fn run(&self, suite: &Suite) -> Result<u8, Failure> {
        let registration = suite.get(&self.protocol)?;
        if let (Some((name, _)), true) = (self.set.first(), self.predict.is_empty()) {
            return Err(Failure::usage(format!("--set {name}: give --predict too, to name the load")));
        }
        // The suite refuses unknown settings and values before anything is fitted.
        suite.clone().set(&self.protocol, &self.set.iter().cloned().collect())?;
        let store = store();
        let mut runs: Vec<RunResults> = Vec::new();
        for reference in &self.runs {
            runs.extend(store.load(reference)?.runs);
        }
        let fitted = Model::fit(&self.protocol, &runs)?;
        if fitted.places.is_empty() {
            let has_rows =
                |name: &String| runs.iter().flat_map(|run| &run.results).any(|row| row.protocol == *name);
            let modes: Vec<_> = names_in_modes(&self.protocol, &*registration.protocol)
                .into_iter()
                .filter(has_rows)
                .collect();
            let protocol = &self.protocol;
            let runs = self.runs.join(", ");
            if !modes.is_empty() {
                return Err(Failure::baseline(format!(
                    "{runs}: {protocol} has results for each read mode: name one of {}",
                    modes.join(", ")
                )));
            }
            return Err(Failure::baseline(format!(
                "{runs}: no results of {protocol} to fit a model to: `cargo consensus-bench run --preset full \
                 --protocol {protocol} --scenario scalability,throughput` measures enough"
            )));
        }
        let kept = self.keep(&fitted, &store.home)?;
        let found = self.predictions(registration, &fitted, &runs)?;
        match self.format {
            Format::Text => {
                say!("{}", text(&fitted));
                if !found.is_empty() {
                    say!("\n{}", predictions(&found));
                }
                if let Some(path) = kept {
                    say!("\nkept in {}", path.display());
                }
            }
            Format::Json => {
                let of_place = |(place, deployment): Place| {
                    let [closed, open] = place.errors();
                    json!({ "place": place.surroundings.name_on(deployment), "closed_loops": closed, "open_loops": open })
                };
                let errors: Vec<_> = fitted.places().map(of_place).collect();
                let predicted = found
                    .iter()
                    .map(|(place, prediction)| json!({ "place": place, "prediction": prediction }));
                let predicted: Vec<_> = predicted.collect();
                let all = json!({ "model": fitted, "held_out_errors": errors, "predictions": predicted });
                say!("{}", serde_json::to_string_pretty(&all)?);
            }
        }
        Ok(EXIT_OK)
    }

    /// Writes the model and returns its path. Without `--output`, a home that is read-only or full is no error.
    fn keep(&self, model: &Model, home: &Path) -> Result<Option<PathBuf>, Failure> {
        let usual = home.join(MODELS_FOLDER).join(file_name(&self.protocol, "json"));
        let path = self.output.clone().unwrap_or(usual);
        match write_model(&path, model) {
            Err(failure) if self.output.is_none() => {
                note!("the model is not kept: {}", failure.message);
                Ok(None)
            }
            written => written.map(|()| Some(path)),
        }
    }

    /// Predicts every requested setting in every environment that has a law for it. Fails if a setting has a law in
    /// none of them.
    fn predictions(
        &self,
        registration: &Registration,
        fitted: &Model,
        runs: &[RunResults],
    ) -> Result<Vec<(String, Prediction)>, Failure> {
        let line = step_line();
        let here = machine::describe().fingerprint;
        let other_machine = Some(fitted.machine.as_str()).filter(|machine| *machine != here);
        let mut found = Vec::new();
        for request in &self.predict {
            let before = found.len();
            let mut first_error = None;
            for (place, deployment) in fitted.places() {
                line.set_message(place.surroundings.name_on(deployment));
                let is_even = |cell| runs.iter().any(|run| has_even_arrivals(cell, &run.results));
                if matches!(request.load, ModelledLoad::Rate(_)) && place.cells.iter().any(is_even) {
                    first_error.get_or_insert(PredictError::NoLaw {
                        place: place.surroundings.name_on(deployment),
                        loads: "random arrivals",
                        missing: "predictions assume them, so measure with `arrivals = \"poisson\"`".into(),
                    });
                    continue;
                }
                let rows = runs.iter().flat_map(|run| &run.results);
                let rows =
                    rows.filter(|row| place.cells.iter().any(|cell| cell.scenario == row.scenario.name));
                let timeout = rows.map(|row| row.scenario.timeout()).max().unwrap_or_default();
                let is_late = |tail_ns: f64| tail_ns > timeout.as_nanos() as f64;
                match self.predict_in(registration, place, deployment, request, other_machine)? {
                    Ok((place, late))
                        if matches!(request.load, ModelledLoad::Rate(_))
                            && late.p99_ns.is_some_and(|tail| is_late(tail.value)) =>
                    {
                        let missing =
                            format!("this load exceeds {timeout:?}, so measure with a longer `timeout_ms`");
                        first_error.get_or_insert(PredictError::NoLaw {
                            place,
                            loads: "requests that time out",
                            missing,
                        });
                    }
                    Ok(prediction) => found.push(prediction),
                    Err(error) => {
                        first_error.get_or_insert(error);
                    }
                }
            }
            if let (Some(error), true) = (first_error, found.len() == before) {
                return Err(error.into());
            }
        }
        drop(line);
        Ok(found)
    }

    /// Predicts a setting in one environment. The inner error means that the environment has no suitable law.
    fn predict_in(
        &self,
        registration: &Registration,
        place: &PlaceModel,
        deployment: Option<&Deployment>,
        request: &PredictionRequest,
        other_machine: Option<&str>,
    ) -> Result<Result<(String, Prediction), PredictError>, Failure> {
        let first = place.cells.first().map_or(1, |cell| cell.replicas);
        let setting = Setting { replicas: request.replicas.unwrap_or(first), load: request.load };
        check_size(&registration.protocol.descriptor(), setting.replicas)?;
        let mut name = place.surroundings.name_on(deployment);
        match &request.place {
            Some(TargetNetwork::Topology(topology)) => name += &format!(" → {topology}"),
            Some(TargetNetwork::DelayMs(delay)) => name += &format!(" → links of {delay} ms"),
            None => {}
        }
        name.extend(self.set.iter().map(|(set, value)| format!(", {set}={value}")));
        let simulator = || self.simulator(registration, place, deployment, request);
        let known = || Simulator::new(registration, &place.surroundings, None, &BTreeMap::new());
        // Formulas know neither cards nor regions. A deployment gets them only if this machine lacks its costs.
        let has_costs =
            || (other_machine.is_none() || !place.surroundings.is_of_the_clock()) && known().is_ok();
        let mut prediction = if self.simulate || !self.set.is_empty() || (deployment.is_some() && has_costs())
        {
            by_simulation::predict(&known()?.on(deployment), &simulator()?, &place.cells, setting)?
        } else {
            if deployment.is_some() {
                note!(
                    "{}: formulas ignore the limits of a deployment; to simulate it, calibrate and run it on this machine",
                    printable(&name)
                );
            }
            let by = request.place.as_ref();
            let by = by.map(|to| latency_change(registration, &place.surroundings, to, setting.replicas));
            match place.predict(setting, by.transpose()?) {
                Ok(prediction) => prediction,
                Err(error) => return Ok(Err(error)),
            }
        };
        prediction.cost = Some(match other_machine {
            Some(machine) if place.surroundings.is_of_the_clock() => {
                CommitCost::unknown(format!("the runs are from another machine ({machine})"))
            }
            _ => match simulator().and_then(|simulator| simulator.cost_per_commit(setting)) {
                Err(error @ RunError::Unsafe(_)) => return Err(error.into()),
                cost => cost.unwrap_or_else(|error| CommitCost::unknown(error.to_string())),
            },
        });
        Ok(Ok((name, prediction)))
    }

    /// Returns a simulator of the environment, with the requested links and settings instead of its own.
    fn simulator<'a>(
        &self,
        registration: &'a Registration,
        place: &PlaceModel,
        deployment: Option<&Deployment>,
        request: &PredictionRequest,
    ) -> Result<Simulator<'a>, RunError> {
        let set: BTreeMap<String, f64> = self.set.iter().cloned().collect();
        let topology = match &request.place {
            Some(TargetNetwork::Topology(reference)) => Some(reference.as_str()),
            Some(TargetNetwork::DelayMs(_)) | None => None,
        };
        let changed = Simulator::new(registration, &place.surroundings, topology, &set)?.on(deployment);
        Ok(match request.place {
            Some(TargetNetwork::DelayMs(delay)) => changed.over_links_of(delay),
            _ => changed,
        })
    }
}

/// Returns the change in a command's latency when the cluster moves to other links.
fn latency_change(
    registration: &Registration,
    from: &Surroundings,
    to: &TargetNetwork,
    replicas: usize,
) -> Result<Move, Failure> {
    let descriptor = registration.protocol.descriptor();
    let settings = Settings::checked(from.settings.clone(), &descriptor)?;
    let uniform =
        |delay_ms: f64| SimulationSpec::uniform(replicas, Duration::from_secs_f64(delay_ms / 1e3), SEED);
    let before = match &from.topology {
        Some(topology) => spec_at(topology, replicas, SEED)?,
        None => uniform(from.network.delay_ms),
    };
    let after = match to {
        TargetNetwork::Topology(topology) => spec_at(topology, replicas, SEED)?,
        TargetNetwork::DelayMs(delay) => uniform(*delay),
    };
    let pattern = Pattern::of(&descriptor, &settings, replicas)?;
    Ok(pattern
        .map_or_else(Move::default, |pattern| pattern.moved(&Sites::of(&before), &Sites::of(&after), SEED)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_are_read_or_refused_in_one_line() {
        let request: PredictionRequest = "clients=128,replicas=5,topology=wan3".parse().unwrap();
        let topology = Some(TargetNetwork::Topology("wan3".into()));
        assert_eq!(
            request,
            PredictionRequest { load: ModelledLoad::Clients(128), replicas: Some(5), place: topology }
        );
        let request: PredictionRequest = "rate=2.5e3,delay=0s".parse().unwrap();
        assert_eq!(
            (request.load, request.place),
            (ModelledLoad::Rate(2_500.0), Some(TargetNetwork::DelayMs(0.0)))
        );
        assert_eq!("rate=9,delay=1500us".parse::<PredictionRequest>(), "rate=9,delay=1.5ms".parse());
        for (text, expected) in [
            ("rate=9,delay=20", "with its unit"),
            ("replicas=3", "clients=… or rate=… is missing"),
            ("clients=0", "a number from 1"),
            ("clients=1.5", "a whole number"),
            ("clients=2,rate=3", "give either clients or rate, and only once"),
            ("clients=2,topology=lan,delay=3ms", "give either topology or delay, and only once"),
            ("clients", "`clients` is not KEY=VALUE"),
            ("speed=3", "no key `speed`; available: clients"),
            ("rate=inf", "a number from"),
        ] {
            let error = text.parse::<PredictionRequest>().unwrap_err();
            assert!(error.contains(expected) && error.lines().count() == 1, "{text}: {error}");
        }
        assert_eq!(parse_setting("a=2"), Ok(("a".into(), 2.0)));
        assert!(parse_setting("a").is_err() && parse_setting("a=b").is_err());
    }
}
