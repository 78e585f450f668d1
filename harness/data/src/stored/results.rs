//! Serializes scenarios, rows and runs.

use std::borrow::Cow;
use std::path::Path;

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::plans::RunPlans;
use crate::results::{Analysis, Build, Manifest, RunResults, ScenarioResult};
use crate::scenario::{Placement, Scenario};

/// One run: one manifest, and a result for every pair of protocol and scenario.
#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "RunResults")]
pub struct ResultsFile<'a> {
    /// The version of this schema in the program that wrote the file.
    schema_version: u32,
    /// The name of the run's folder. Run ids sort chronologically.
    run_id: String,
    /// Start, in seconds since 1970.
    started_unix_s: u64,
    /// Whether the run finished. It is false during the run and after an interruption.
    complete: bool,
    /// The information needed to repeat the run.
    manifest: Cow<'a, Manifest>,
    /// One result per protocol and scenario, in the order in which they ran.
    results: Cow<'a, [ScenarioResult]>,
    /// The comparison of the protocols; none until the run ends.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    analysis: Option<Cow<'a, Analysis>>,
    /// The way in which the program was built; none in older results.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    build: Option<Build>,
    #[serde(flatten)]
    plans: RunPlans,
}

impl Serialize for RunResults {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let file = ResultsFile {
            schema_version: self.schema_version,
            run_id: self.run_id.clone(),
            started_unix_s: self.started_unix_s,
            complete: self.complete,
            manifest: Cow::Borrowed(&self.manifest),
            results: Cow::Borrowed(&self.results),
            analysis: self.analysis.as_ref().map(Cow::Borrowed),
            build: self.build.clone(),
            plans: RunPlans::of_runs([self]),
        };
        file.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for RunResults {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<RunResults, D::Error> {
        let file = ResultsFile::deserialize(deserializer)?;
        let mut rows = file.results.into_owned();
        rows.iter_mut().for_each(|row| file.plans.restore(row));
        let run = RunResults {
            schema_version: file.schema_version,
            run_id: file.run_id,
            started_unix_s: file.started_unix_s,
            complete: file.complete,
            manifest: file.manifest.into_owned(),
            results: rows,
            analysis: file.analysis.map(Cow::into_owned),
            refused: file.plans.refused,
            build: file.build,
        };
        Ok(run.upgraded())
    }
}

// With `remote = "Self"`, serde derives inherent functions for rows and scenarios. The traits call these, and complete what
// was read.

impl Serialize for ScenarioResult {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        ScenarioResult::serialize(self, serializer)
    }
}

impl<'de> Deserialize<'de> for ScenarioResult {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<ScenarioResult, D::Error> {
        ScenarioResult::deserialize(deserializer).map(ScenarioResult::upgraded)
    }
}

impl Serialize for Scenario {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Scenario::serialize(self, serializer)
    }
}

impl<'de> Deserialize<'de> for Scenario {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Scenario, D::Error> {
        Scenario::deserialize(deserializer).map(Scenario::with_implied_work)
    }
}

impl Scenario {
    /// Returns the scenario as it would be read back from a file without the table `plans`.
    pub fn as_stored(&self) -> Scenario {
        let work = self.work.as_stored();
        let placement = Placement::default();
        Scenario { work, read_percent: None, deployment: None, placement, ..self.clone() }.with_implied_work()
    }

    /// Returns the [stored](Scenario::as_stored) scenario without the details that do not affect the measurement: its
    /// description, and the folders of topology files.
    pub fn as_measured(&self) -> Scenario {
        let mut scenario = Scenario { about: String::new(), ..self.as_stored() };
        for reference in scenario.work.topologies_mut() {
            if let Some(name) = Path::new(reference.as_str()).file_name() {
                *reference = name.to_string_lossy().into_owned();
            }
        }
        scenario
    }
}
