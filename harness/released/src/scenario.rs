//! Scenarios as programs define them. A [`Plan`] holds more.

use std::path::Path;
use std::time::Duration;

use consensus_bench_data::escape::read_printable;
use consensus_bench_data::plan::{Placement, Plan, Plans, Work};
use consensus_bench_data::scenario::{
    Arrivals, Hooks, NetworkConfig, Phase, ScenarioError, Series, StorageConfig, Target, TimingConfig,
    unknown_scenario,
};
pub use consensus_bench_data::stored::Measure;
use consensus_bench_process::output::note;
use consensus_bench_run::settle::{resize, shorten};
use protocol_core::{NetworkSpec, Timing};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The definition of a benchmark: a cluster, its network, its load and the kind of measurement.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Scenario {
    /// Name, as given to `--scenario`.
    pub name: String,
    /// A description of the scenario's purpose.
    #[serde(default, deserialize_with = "read_printable")]
    pub about: String,
    /// Size of the cluster.
    #[serde(default = "defaults::replicas")]
    pub replicas: usize,
    /// Bytes of every command's payload.
    #[serde(default = "defaults::payload")]
    pub payload_bytes: usize,
    /// The number of clients in the closed loop that Criterion times.
    #[serde(default = "defaults::clients")]
    pub clients: usize,
    /// The arrival process of the open loop.
    #[serde(default)]
    pub arrivals: Arrivals,
    /// The timeout after which an unanswered request counts as failed.
    #[serde(default = "defaults::timeout")]
    pub timeout_ms: f64,
    /// The maximum number of requests in flight. Further requests count as failed.
    #[serde(default = "defaults::in_flight")]
    pub max_in_flight: usize,
    /// Seed of arrivals, links and statistics.
    #[serde(default = "defaults::seed")]
    pub seed: u64,
    /// Links between replicas.
    #[serde(default)]
    pub network: NetworkConfig,
    /// The log storage.
    #[serde(default)]
    pub storage: StorageConfig,
    /// The failure-detection times. By default they grow with the link delay.
    #[serde(default)]
    pub timing: Option<TimingConfig>,
    /// The kind of measurement.
    #[serde(default)]
    pub measure: Measure,
    /// The latency target that a rate must meet to count as sustained.
    #[serde(default)]
    pub target: Target,
    /// The shell commands to run before and after each protocol.
    #[serde(default, skip_serializing_if = "Hooks::is_empty")]
    pub hooks: Hooks,
    /// Phases of the open loop, in order.
    #[serde(rename = "phase", default)]
    pub phases: Vec<Phase>,
}

/// The defaults of plans, as the functions that serde needs.
mod defaults {
    use super::Plan;

    pub(super) fn replicas() -> usize {
        Plan::named("").replicas
    }

    pub(super) fn payload() -> usize {
        Plan::named("").payload_bytes
    }

    pub(super) fn clients() -> usize {
        Plan::named("").clients
    }

    pub(super) fn timeout() -> f64 {
        Plan::named("").timeout_ms
    }

    pub(super) fn in_flight() -> usize {
        Plan::named("").max_in_flight
    }

    pub(super) fn seed() -> u64 {
        Plan::named("").seed
    }
}

crate::mirror! {
    Scenario, Plan;
    equal: name, about, replicas, payload_bytes, clients, arrivals, timeout_ms, max_in_flight, seed,
        network, storage, timing, target, hooks, phases;
    converted: measure as work;
    defaults: read_percent, deployment, placement;
    completed_by: with_implied_work;
}

impl From<Scenario> for Plan {
    fn from(scenario: Scenario) -> Self {
        Self::from(&scenario)
    }
}

crate::accepted_as!(Scenario, Plan);

impl Scenario {
    /// Creates a scenario with this name, default values and no phases.
    pub fn named(name: &str) -> Scenario {
        Plan::named(name).into()
    }

    /// Checks every value against its range. `source` is the name of the scenario's origin in error messages.
    pub fn check(&self, source: &str) -> Result<(), ScenarioError> {
        Plan::from(self).check(source)
    }

    /// Returns a scenario named `name` with the same cluster and no load.
    pub fn cluster(&self, name: &str) -> Scenario {
        Plan::from(self).cluster(name).into()
    }

    /// Returns the specification of the network on which the cluster is launched.
    pub fn network_spec(&self) -> NetworkSpec {
        Plan::from(self).network_spec()
    }

    /// Returns the effective failure-detection times.
    pub fn timing(&self) -> Timing {
        Plan::from(self).timing()
    }

    /// Returns the timeout of a request.
    pub fn timeout(&self) -> Duration {
        Plan::from(self).timeout()
    }

    /// Returns whether several protocols can be interleaved in this scenario.
    pub fn can_take_turns(&self) -> bool {
        Plan::from(self).can_take_turns()
    }

    /// Returns the name of the transport, which is `virtual` in virtual time.
    pub fn network_name(&self) -> &'static str {
        Plan::from(self).network_name()
    }

    /// Returns the scenario without the details that do not affect the measurement: its description, and the folders of
    /// topology files.
    pub fn as_measured(&self) -> Scenario {
        Plan::from(self).as_measured().into()
    }

    /// Returns a copy of the scenario in which each part takes a fraction of a second.
    pub fn brief(&self) -> Scenario {
        shorten::for_test(&self.into()).into()
    }

    /// Returns the series that the scenario implies, or `None` if it implies none, for example because it lists its own
    /// faults.
    pub fn series(&self) -> Option<Series> {
        Plan { work: self.measure.clone().into(), ..self.into() }.implied_series()
    }

    /// Returns the scenario with a single size (megabytes of state, or a number of groups), or `None` if it has no
    /// sizes.
    pub fn with_size(&self, size: u64) -> Option<Scenario> {
        resize::resized(&self.into(), size).map(Into::into)
    }
}

/// Returns the scenarios of a built-in profile.
pub fn profile(name: &str) -> Result<Vec<Scenario>, ScenarioError> {
    scenarios_in(Plans::of_profile(name)?)
}

/// Reads the scenarios of a file. Paths in the file are relative to the file.
pub fn read(path: &Path) -> Result<Vec<Scenario>, ScenarioError> {
    let (scenarios, at) = read_with_place(path)?;
    if at != Placement::default() {
        note!("{}: `place`, `hosts` and `generators` apply only to `run --file`", path.display());
    }
    Ok(scenarios)
}

/// Reads the scenarios of a file, together with their placement.
pub fn read_with_place(path: &Path) -> Result<(Vec<Scenario>, Placement), ScenarioError> {
    let plans = Plans::read(path)?;
    let placement = plans.all.first().map(|plan| plan.placement.clone()).unwrap_or_default();
    Ok((scenarios_in(plans)?, placement))
}

/// Parses and checks scenarios. `file` is the name of their source in error messages.
pub fn parse(file: &str, text: &str) -> Result<Vec<Scenario>, ScenarioError> {
    scenarios_in(Plans::parse(file, text)?)
}

/// Returns the scenario with this name.
pub fn find<'a>(scenarios: &'a [Scenario], name: &str) -> Result<&'a Scenario, ScenarioError> {
    scenarios
        .iter()
        .find(|scenario| scenario.name == name)
        .ok_or_else(|| unknown_scenario(name, scenarios.iter().map(|scenario| scenario.name.as_str())))
}

/// Converts plans to scenarios, and fails if a scenario cannot represent a plan. Plans that were added to the presets
/// later are skipped instead, because programs that read a preset's file must keep working.
fn scenarios_in(Plans { source, mut all, .. }: Plans) -> Result<Vec<Scenario>, ScenarioError> {
    if all.len() > 1 {
        const ADDITIONS: [&str; 4] = ["long_life", "virtual_absence", "fixed_work", "fixed_work_wal"];
        let is_addition = |plan: &Plan| ADDITIONS.contains(&plan.name.as_str());
        all.retain(|plan| !is_addition(plan) || lost_part(plan).is_none());
    }
    if let Some((name, lost)) = all.iter().find_map(|plan| Some((&plan.name, lost_part(plan)?))) {
        let reason = format!(
            "scenario `{name}`: {lost} can't be used here: run it with `run --file` or `cargo bench`"
        );
        return Err(ScenarioError::Syntax { file: source, reason });
    }
    Ok(all.into_iter().map(Scenario::from).collect())
}

/// Names the part of a plan that a scenario cannot represent, if there is one.
pub(crate) fn lost_part(plan: &Plan) -> Option<&'static str> {
    match plan.read_percent {
        Some(_) => Some("its `read_percent`"),
        None if plan.deployment.is_some() => Some("its `deployment`"),
        None if matches!(plan.work, Work::LongLife(_)) => Some("its long-life measurement"),
        None if matches!(plan.work, Work::FixedWork(_)) => Some("its fixed work"),
        None if plan.as_stored().work != plan.work => Some("its events or sizes"),
        None => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scenarios_round_trip_through_plans_and_are_stored_like_them() {
        for scenario in ["quick", "full", "servers"].iter().flat_map(|name| profile(name).unwrap()) {
            let plan = Plan::from(&scenario);
            assert_eq!(serde_json::to_string(&plan).unwrap(), serde_json::to_string(&scenario).unwrap());
            assert_eq!(Scenario::from(plan), scenario);
        }
        assert_eq!(serde_json::from_str::<Scenario>(r#"{ "name": "a" }"#).unwrap(), Scenario::named("a"));
    }

    #[test]
    fn name_determines_the_series() {
        let text =
            "[[scenario]]\nname = 'joining_1GB_20mb'\nstorage = 'wal'\nmeasure.kind = 'fault_tolerance'";
        let scenario = parse("s.toml", text).unwrap().remove(0);
        assert_eq!(scenario.series(), Some(Series::Joining(vec![20, 1_000])));
        assert_eq!(scenario.with_size(7).unwrap().series(), Some(Series::Joining(vec![7])));
    }

    #[test]
    fn plan_that_a_scenario_cannot_represent_is_refused() {
        let text = "[[scenario]]\nname = 'disks_5_members'\nstorage = 'wal'\nmeasure.kind = 'disks'";
        let error = parse("s.toml", text).unwrap_err().to_string();
        assert!(error.contains("its events or sizes can't be used here"), "{error}");
    }
}
