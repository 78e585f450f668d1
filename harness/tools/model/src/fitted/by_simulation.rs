//! Predictions by simulation, for cases that no formula covers: a protocol's setting, a topology, a cluster size.
//!
//! The measured cells are simulated too. The median ratio of measured to simulated values corrects the prediction, and
//! the spread of the ratios gives its interval.

use std::collections::BTreeMap;
use std::time::Duration;

use consensus_bench_data::results::Estimate;
use consensus_bench_data::scenario::{Arrivals, Deployment, ExactPlan, Scenario, StorageConfig, Work};
use consensus_bench_data::topology;
use consensus_bench_load::ledger::Times;
use consensus_bench_load::load_kind::LoadKind;
use consensus_bench_run::job::Job;
use consensus_bench_run::runner::RunError;
use consensus_bench_run::settle::job_of;
use consensus_bench_run::suite::Registration;
use consensus_bench_run::{VirtualCluster, VirtualOpenLoop};
use consensus_bench_stats::{jackknife_plus, median};
use protocol_core::{Costs, Observation, Settings, SimulationSpec, Situation, Timing};

use super::cells::{MeasuredCell, ModelledLoad, Surroundings, falls_behind};
use super::folds::PredictedQuantity;
use super::{CommitCost, Prediction, Setting};
use crate::calibration::{CostModel, FittedCell, ProtocolCosts, WorkCosts, of_this_machine};

const SEED: u64 = 1;
const WARM_UP_COMMITS: u64 = 400;
/// The length of a simulation: commits per client and in total at least for a closed loop, and requests for an open
/// loop.
const COMMITS_PER_CLIENT: u64 = 20;
const MIN_COMMITS: u64 = 4_000;
const INITIAL_REQUESTS: f64 = 12_000.0;
/// If a load is too short to show whether the cluster keeps up, it is repeated longer by this factor, up to
/// `MAX_REQUESTS` requests.
const LENGTHENING_FACTOR: f64 = 4.0;
const MAX_REQUESTS: f64 = 200_000.0;
/// If the median grows by more than this factor when the load is lengthened, the cluster is not in a steady state.
const MAX_STEADY_GROWTH: f64 = 2.0;
/// The time by which a request's timeout exceeds the load's duration, so that only a hung cluster leaves it unanswered.
const TIMEOUT_MARGIN_S: f64 = 10.0;
/// The maximum number of cells that are simulated for the correction. They are spread evenly over the measured cells.
const MAX_CORRECTION_CELLS: usize = 10;

/// A simulator of one environment in virtual time.
pub struct Simulator<'a> {
    registration: &'a Registration,
    surroundings: Surroundings,
    deployment: Option<Deployment>,
    costs: CostModel,
    /// This machine's calibration of the costs, or `None` if the scenario defines its own costs.
    calibrated: Option<ProtocolCosts>,
}

/// The result of simulating a setting.
#[derive(Clone, Debug, PartialEq)]
struct SimulationResult {
    throughput_per_s: f64,
    quantiles_ns: (f64, f64),
    /// Whether the cluster sustains the offered load, which is always true in a closed loop. It is `None` if even the
    /// longest load was too short to tell.
    keeps_up: Option<bool>,
    /// The commits divided by the time until the last response. This estimates the throughput of a cluster that is
    /// overloaded so briefly that few requests are answered during the load.
    drained_per_s: f64,
    /// Work per commit.
    work: FittedCell,
}

impl SimulationResult {
    /// Returns the median and the 99th percentile if the cluster keeps up. Otherwise they only reflect the length of
    /// the run.
    fn steady_quantiles_ns(&self) -> Option<(f64, f64)> {
        (self.keeps_up == Some(true)).then_some(self.quantiles_ns)
    }
}

impl<'a> Simulator<'a> {
    /// Creates a simulator with the costs that the environment was measured with, or for real time with those of
    /// `consensus-bench calibrate`. `topology` and `settings` override the environment's own.
    pub fn new(
        registration: &'a Registration,
        surroundings: &Surroundings,
        topology: Option<&str>,
        settings: &BTreeMap<String, f64>,
    ) -> Result<Simulator<'a>, RunError> {
        let mut surroundings = surroundings.clone();
        let calibration = surroundings.is_of_the_clock().then(of_this_machine).transpose()?;
        let calibrated =
            calibration.as_ref().map(|known| known.of(&registration.name).cloned()).transpose()?;
        let costs = match (&calibration, &surroundings.topology) {
            (Some(known), None) => known.model(&registration.name)?,
            _ => {
                let plan = ExactPlan {
                    costs: surroundings.costs,
                    cores: surroundings.cores,
                    ..ExactPlan::default()
                };
                CostModel::of(&plan, &registration.name)?
            }
        };
        surroundings.settings.extend(settings.clone());
        surroundings.topology = topology.map(String::from).or(surroundings.topology);
        Ok(Simulator { registration, surroundings, deployment: None, costs, calibrated })
    }

    /// Places the replicas on the machines of a deployment, if there is one.
    pub(crate) fn on(self, deployment: Option<&Deployment>) -> Self {
        Simulator { deployment: deployment.cloned(), ..self }
    }

    /// Returns the job of a scenario with this deployment, cluster size and number of open requests. Its protocol runs
    /// on the deployment's machines, and its scenario has timeouts only if the backlog of a card needs longer ones.
    fn job(&self, replicas: usize, clients: usize) -> Job {
        let topologies = Vec::from_iter(self.surroundings.topology.clone());
        let exact = ExactPlan {
            topologies,
            replicas: vec![replicas],
            clients: vec![clients],
            ..ExactPlan::default()
        };
        let scenario = Scenario {
            work: Work::Exact(exact),
            deployment: self.deployment.clone(),
            payload_bytes: self.surroundings.payload_bytes,
            ..Scenario::named("model")
        };
        job_of(self.registration, &scenario, Default::default())
    }

    /// Replaces the topology with links of this one-way delay between all replicas, with the clients next to the
    /// leader.
    pub(crate) fn over_links_of(mut self, delay_ms: f64) -> Self {
        self.surroundings.topology = None;
        self.surroundings.network.delay_ms = delay_ms;
        self
    }

    fn spec(&self, replicas: usize, scenario: &Scenario) -> Result<SimulationSpec, RunError> {
        let protocol = self.registration.protocol.descriptor();
        let settings = Settings::checked(self.surroundings.settings.clone(), &protocol)?;
        let mut spec = match &self.surroundings.topology {
            Some(reference) => spec_at(reference, replicas, SEED)?,
            None => {
                let network = &self.surroundings.network;
                let millis = |value: f64| Duration::from_secs_f64(value / 1e3);
                let mut spec = SimulationSpec::uniform(replicas, millis(network.delay_ms), SEED);
                spec.links.iter_mut().flatten().for_each(|link| link.jitter = millis(network.jitter_ms));
                spec
            }
        };
        if scenario.timing.is_some() && scenario.timing().election_min > spec.timing.election_min {
            spec.timing = scenario.timing();
        }
        spec.timing = spec.timing.set_by(&settings);
        Situation { replicas, timing: spec.timing, settings: &settings }.check(&protocol)?;
        spec.settings = settings;
        spec.costs = self.costs.costs;
        spec.cores = self.costs.cores;
        spec.durable = self.surroundings.storage == StorageConfig::Wal;
        Ok(spec)
    }

    fn run(&self, setting: Setting) -> Result<SimulationResult, RunError> {
        let LoadKind::Open { rate_per_s } = setting.load.into() else { return self.run_load(setting, 0.0) };
        let mut requests = INITIAL_REQUESTS;
        let mut shorter_p50_ns = f64::INFINITY;
        loop {
            let found = self.run_load(setting, requests / rate_per_s)?;
            let (p50_ns, _) = found.quantiles_ns;
            if found.keeps_up.is_some() {
                return Ok(found);
            }
            if p50_ns > MAX_STEADY_GROWTH * shorter_p50_ns {
                let throughput_per_s = found.drained_per_s;
                return Ok(SimulationResult { keeps_up: Some(false), throughput_per_s, ..found });
            }
            if requests * LENGTHENING_FACTOR > MAX_REQUESTS {
                return Ok(found);
            }
            shorter_p50_ns = p50_ns;
            requests *= LENGTHENING_FACTOR;
        }
    }

    /// Runs one load on a fresh cluster. An open loop lasts `duration_s`.
    fn run_load(&self, setting: Setting, duration_s: f64) -> Result<SimulationResult, RunError> {
        let most_open = match setting.load {
            ModelledLoad::Clients(clients) => clients,
            ModelledLoad::Rate(rate_per_s) => (rate_per_s * duration_s) as usize,
        };
        let job = self.job(setting.replicas, most_open);
        let spec = self.spec(setting.replicas, &job.scenario)?;
        let mut cluster = VirtualCluster::start(&*job.protocol, &spec, job.scenario.payload_bytes)?;
        cluster.closed(1, WARM_UP_COMMITS)?;
        let before = cluster.observe();
        let sent = cluster.sent();
        let simulated = match setting.load.into() {
            LoadKind::Closed { clients } => {
                let commits = (clients as u64 * COMMITS_PER_CLIENT).max(MIN_COMMITS);
                let summary = cluster.closed(clients, commits)?.summary();
                SimulationResult {
                    throughput_per_s: summary.rate_per_s,
                    drained_per_s: summary.rate_per_s,
                    quantiles_ns: (summary.p50_ns, summary.p99_ns),
                    keeps_up: Some(true),
                    work: work_per_commit(&before, &cluster.observe(), cluster.sent() - sent),
                }
            }
            LoadKind::Open { rate_per_s } => {
                let record = cluster.open(&VirtualOpenLoop {
                    arrivals: Arrivals::Poisson,
                    rate_per_s,
                    duration_s,
                    timeout: Duration::from_secs_f64(duration_s + TIMEOUT_MARGIN_S),
                    seed: SEED,
                    lateness: None,
                });
                let at = |quantile| record.latencies.requests.response.quantile(quantile).max(0.0);
                let achieved_per_s = record.summary().rate_per_s;
                let behind = falls_behind(rate_per_s, achieved_per_s, at(0.5), duration_s);
                SimulationResult {
                    // The throughput of a cluster that keeps up equals the offered rate.
                    throughput_per_s: if behind == Some(false) { rate_per_s } else { achieved_per_s },
                    quantiles_ns: (at(0.5), at(0.99)),
                    keeps_up: behind.map(|behind| !behind),
                    drained_per_s: record.counts().answered as f64 / (duration_s + at(1.0) / 1e9),
                    work: work_per_commit(&before, &cluster.observe(), record.counts().answered),
                }
            }
        };
        let safety = cluster.check();
        match safety.violations.is_empty() {
            true => Ok(simulated),
            false => Err(RunError::Unsafe(safety.violations.join("; "))),
        }
    }

    /// Returns the CPU time of a commit under a setting, computed from the cost of each kind of work. The interval
    /// comes from the calibration, so it exists only for the loads that were calibrated: in-memory closed loops over
    /// perfect links in real time.
    pub fn cost_per_commit(&self, setting: Setting) -> Result<CommitCost, RunError> {
        if self.costs.costs == Costs::default() {
            return Ok(CommitCost::unknown("computation takes no time in this set-up"));
        }
        let work = self.run(setting)?.work;
        let value = work.cost_ns(&WorkCosts::from(self.costs.costs));
        let Some(calibrated) = &self.calibrated else {
            let note = Some("based on the scenario's own costs, which have no interval".into());
            return Ok(CommitCost { cpu_ns: Some(Estimate { value, lower: None, upper: None }), note });
        };
        let place = &self.surroundings;
        let is_as_fitted = matches!(setting.load, ModelledLoad::Clients(_))
            && place.topology.is_none()
            && place.storage == StorageConfig::Memory
            && (place.network.delay_ms, place.network.jitter_ms) == (0.0, 0.0);
        let mut notes: Vec<String> = Vec::new();
        let mut cpu_ns = calibrated.of_commit(&work);
        if !is_as_fitted {
            cpu_ns = Estimate { value, lower: None, upper: None };
            notes.push(
                "no interval: costs were fitted only to real-time, in-memory closed loops on perfect links"
                    .into(),
            );
        }
        if !calibrated.disturbed.is_empty() {
            notes.push(format!("the costs are unreliable: {}", calibrated.disturbed.join("; ")));
        }
        Ok(CommitCost { cpu_ns: Some(cpu_ns), note: (!notes.is_empty()).then(|| notes.join("; ")) })
    }
}

/// Returns the work per commit between two observations, summed over all replicas.
fn work_per_commit(before: &Observation, after: &Observation, commits: u64) -> FittedCell {
    let delivered = |seen: &Observation| seen.replicas.iter().map(|replica| replica.delivered).sum::<u64>();
    let spent = after.total() - before.total();
    FittedCell::default().with_work(&spent, delivered(after) - delivered(before), commits.max(1))
}

/// Returns the simulation spec for a built-in topology or a topology file, with timeouts that suit its slowest link.
pub fn spec_at(reference: &str, replicas: usize, seed: u64) -> Result<SimulationSpec, RunError> {
    let topology = topology::resolve(reference)?;
    let slowest = topology.largest_one_way(replicas);
    Ok(SimulationSpec {
        links: topology.links(replicas)?,
        client_delays: topology.client_delays(replicas),
        timing: Timing::for_delay(slowest),
        ..SimulationSpec::uniform(replicas, slowest, seed)
    })
}

/// Predicts a setting by simulating it in `changed`. The result is corrected by comparing the measured `cells` with
/// their simulations in `known`, their own environment.
pub fn predict(
    known: &Simulator,
    changed: &Simulator,
    cells: &[MeasuredCell],
    setting: Setting,
) -> Result<Prediction, RunError> {
    let step = cells.len().div_ceil(MAX_CORRECTION_CELLS).max(1);
    let mut ratios: BTreeMap<PredictedQuantity, Vec<f64>> = BTreeMap::new();
    for cell in cells.iter().step_by(step) {
        let simulated = known.run(Setting { replicas: cell.replicas, load: cell.load })?;
        let times = simulated.steady_quantiles_ns();
        let throughput = simulated.keeps_up.is_some().then_some(simulated.throughput_per_s);
        let pairs = [
            (PredictedQuantity::Throughput, Some(cell.throughput_per_s), throughput),
            (PredictedQuantity::P50, cell.p50_ns, times.map(|times| times.0)),
            (PredictedQuantity::P99, cell.p99_ns, times.map(|times| times.1)),
        ];
        for (quantity, measured, simulated) in pairs {
            // Below saturation an open loop's throughput equals its rate in both real and virtual time.
            let says_nothing = quantity == PredictedQuantity::Throughput
                && matches!(cell.load, ModelledLoad::Rate(_))
                && !cell.saturated;
            if let (Some(measured), Some(simulated), false) = (measured, simulated, says_nothing) {
                ratios.entry(quantity).or_default().push((measured / simulated).ln());
            }
        }
    }
    let simulated = changed.run(setting)?;
    let estimate = |quantity, value: f64| {
        corrected_estimate(value, ratios.get(&quantity).map_or(&[][..], Vec::as_slice))
    };
    let saturated = !simulated.keeps_up.ok_or_else(|| too_short_error(setting.load))?;
    let times = simulated.steady_quantiles_ns();
    let (p50_ns, p99_ns) = super::in_order(
        times.map(|times| estimate(PredictedQuantity::P50, times.0)),
        times.map(|times| estimate(PredictedQuantity::P99, times.1)),
    );
    let is_offered = matches!(setting.load, ModelledLoad::Rate(_)) && !saturated;
    Ok(Prediction {
        setting,
        by: "the simulator, corrected by measurements".into(),
        throughput_per_s: match is_offered {
            true => Estimate { value: simulated.throughput_per_s, lower: None, upper: None },
            false => estimate(PredictedQuantity::Throughput, simulated.throughput_per_s),
        },
        p50_ns,
        p99_ns,
        saturated,
        beyond: Vec::new(),
        cost: None,
    })
}

/// Returns the error for an open loop that did not reach a steady state even in the longest run.
fn too_short_error(load: ModelledLoad) -> RunError {
    RunError::Failed(format!(
        "{} requests/s: {MAX_REQUESTS} requests finish before response times reach a steady state, so it is unclear \
         whether the cluster keeps up; predict a lower rate",
        load.size()
    ))
}

/// Multiplies a simulated value by the median ratio, and adds the jackknife+ interval of the ratios.
fn corrected_estimate(simulated: f64, log_ratios: &[f64]) -> Estimate {
    let middle = |ratios: &[f64]| median(&mut ratios.to_vec()).unwrap_or(0.0);
    let pairs = log_ratios.iter().enumerate().map(|(index, ratio)| {
        let others: Vec<f64> =
            log_ratios.iter().enumerate().filter(|(at, _)| *at != index).map(|(_, other)| *other).collect();
        (simulated.ln() + middle(&others), ratio - middle(&others))
    });
    let pairs: Vec<(f64, f64)> = pairs.collect();
    let interval = jackknife_plus(&pairs).filter(|_| log_ratios.len() > 1);
    Estimate {
        value: simulated * middle(log_ratios).exp(),
        lower: interval.map(|(lower, _)| lower.exp()),
        upper: interval.map(|(_, upper)| upper.exp()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn simulated_value_is_corrected_by_the_median_ratio() {
        let found = corrected_estimate(100.0, &[0.5, 2.0, 4.0].map(f64::ln));
        assert!((found.value - 200.0).abs() < 1e-9);
        assert!(found.lower.unwrap() < 100.0 && found.upper.unwrap() > 200.0, "{found:?}");
        assert_eq!(corrected_estimate(100.0, &[]), Estimate { value: 100.0, lower: None, upper: None });
        assert_eq!(corrected_estimate(100.0, &[0.0]).lower, None, "one cell says nothing of the spread");
    }
}
