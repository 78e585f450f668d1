//! Live mode: one cluster, one load, and a tunable that is changed while it runs.

use std::fmt::{Display, Formatter};

use consensus_bench_data::machine::file_system::log_folder;
use consensus_bench_run::run::{LiveInterval, LiveLoad, RunError, live_real, live_virtual};
use protocol_core::Tunable;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::aimd::{Aimd, has_settled};
use super::{SpaceError, TuneError};
use crate::trial::{LoadKind, P99Target, SettingValues, Trial, TrialError, simulation_of};

/// The tunable's upper limit as a multiple of its initial value, if that is not zero.
const MAX_START_MULTIPLE: f64 = 64.0;
/// The tunable's upper limit if its initial value is zero.
const MAX_VALUE_FROM_ZERO: f64 = 20_000.0;

/// The options of live mode.
#[derive(Clone, Debug)]
pub struct LiveOptions {
    /// The tunable's name. The default is the first tunable that can change while the cluster runs.
    pub tunable: Option<String>,
    /// The latency target.
    pub target: P99Target,
    /// The number of intervals. The value may change after each.
    pub intervals: usize,
    /// Length of an interval in seconds.
    pub interval_s: f64,
}

/// A run in which a tunable was adapted to a latency target.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct LiveRun {
    /// Protocol.
    pub protocol: String,
    /// Scenario.
    pub scenario: String,
    /// The cluster's network and size, as in `wan5, 5 replicas`.
    pub place: String,
    /// The tunable that was adapted.
    pub tunable: String,
    /// The latency target.
    pub target: String,
    /// The intervals, in order.
    pub intervals: Vec<LiveInterval>,
    /// Whether the values of the last third of the intervals lie within a factor of 1.8, which one decrease and the
    /// following increases explain.
    pub settled: bool,
    /// The share of the last third of the intervals in which the latency target was met.
    pub held: f64,
}

/// Runs the scenario's load at its rate, and adapts a tunable after every interval: upwards while the latency target is
/// met, and downwards when it is missed.
pub fn live(trial: &Trial, options: &LiveOptions) -> Result<LiveRun, TuneError> {
    let LoadKind::Open { rate_per_s } = trial.load else {
        let reason = "`--adapt` needs an offered rate: name one with `--rate`".to_string();
        return Err(TrialError::Unsuitable(reason).into());
    };
    trial.check()?;
    trial.check_settings(&SettingValues::new()).map_err(TrialError::Base)?;
    let tunable = find_live_tunable(trial, options.tunable.as_deref())?;
    let start = trial.in_force(&SettingValues::new(), tunable.name).unwrap_or(tunable.default);
    let max_value = if start > 0.0 { start * MAX_START_MULTIPLE } else { MAX_VALUE_FROM_ZERO };
    let mut controller = Aimd::new(&tunable, start, max_value);
    let limit = options.target.below_ns;
    let load = LiveLoad {
        tunable: tunable.name,
        start: controller.value(),
        rate_per_s,
        intervals: options.intervals,
        interval_s: options.interval_s,
    };
    let mut adapt = move |interval: &LiveInterval| controller.update(interval.holds(limit));
    let intervals = if trial.is_virtual() {
        let spec = simulation_of(trial, trial.job.plan.seed)?;
        live_virtual(&trial.job, &spec, &load, &mut adapt)?
    } else {
        let folder = log_folder().map_err(TrialError::Folder)?;
        live_real(&trial.job, &load, folder.path(), Box::new(adapt))?
    };
    let values: Vec<f64> = intervals.iter().map(|interval| interval.value).collect();
    let last = &intervals[intervals.len() - intervals.len() / 3..];
    let held = last.iter().filter(|interval| interval.holds(limit)).count();
    Ok(LiveRun {
        protocol: trial.job.name.clone(),
        scenario: trial.job.plan.name.clone(),
        place: trial.place(),
        tunable: tunable.name.into(),
        target: options.target.to_string(),
        settled: has_settled(&values),
        held: held as f64 / last.len().max(1) as f64,
        intervals,
    })
}

fn find_live_tunable(trial: &Trial, name: Option<&str>) -> Result<Tunable, TuneError> {
    let tunables = trial.job.protocol.descriptor().tunables;
    let mut live = tunables.iter().filter(|tunable| tunable.live);
    let found = match name {
        Some(name) => live.find(|tunable| tunable.name == name),
        None => live.next(),
    };
    found.copied().ok_or_else(|| {
        let live = tunables.iter().filter(|tunable| tunable.live).map(|tunable| tunable.name);
        let protocol = trial.job.name.clone();
        let live = live.collect::<Vec<_>>().join(", ");
        let known = if live.is_empty() { "nothing".into() } else { live };
        TuneError::Space(SpaceError::NotLive { protocol, name: name.unwrap_or("any").into(), known })
    })
}

impl From<RunError> for TuneError {
    fn from(error: RunError) -> Self {
        TuneError::Trial(error.into())
    }
}

impl Display for LiveRun {
    fn fmt(&self, f: &mut Formatter<'_>) -> std::fmt::Result {
        let tunable = &self.tunable;
        let target = &self.target;
        let place = &self.place;
        writeln!(f, "{}/{}: {tunable} is adapted to meet {target}; {place}", self.scenario, self.protocol)?;
        writeln!(
            f,
            "  {:>8} {:>12} {:>10} {:>10} {:>12}",
            "from s",
            self.unit(),
            "p50 ms",
            "p99 ms",
            "commits/s"
        )?;
        for interval in &self.intervals {
            writeln!(
                f,
                "  {:>8.2} {:>12} {:>10.3} {:>10.3} {:>12.0}",
                interval.from_s,
                interval.value,
                interval.response_ns_p50 / 1e6,
                interval.response_ns_p99 / 1e6,
                interval.throughput_per_s,
            )?;
        }
        let settled = if self.settled { "settled" } else { "did not settle" };
        writeln!(
            f,
            "{} {settled} (last third of the intervals); {} was met in {:.0} % of them",
            self.tunable,
            self.target,
            self.held * 100.0
        )
    }
}

impl LiveRun {
    fn unit(&self) -> &str {
        self.tunable.rsplit('_').next().unwrap_or_default()
    }
}
