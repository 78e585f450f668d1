//! Serializes plans, rows and runs.

use std::borrow::Cow;
use std::path::Path;

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::episodes::reconstruct_work;
use super::failure::served_nothing;
use super::plans::RunPlans;
use crate::plan::{Placement, Plan};
use crate::results::{Analysis, Manifest};
use crate::row::{Build, Row, Run};
use crate::scenario::Place;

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
    results: Cow<'a, [Row]>,
    /// The comparison of the protocols; none until the run ends.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    analysis: Option<Cow<'a, Analysis>>,
    /// The way in which the program was built; none in older results.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    build: Option<Build>,
    #[serde(flatten)]
    plans: RunPlans,
}

impl Serialize for Run {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let file = ResultsFile {
            schema_version: self.schema_version,
            run_id: self.run_id.clone(),
            started_unix_s: self.started_unix_s,
            complete: self.complete,
            manifest: Cow::Borrowed(&self.manifest),
            results: Cow::Borrowed(&self.rows),
            analysis: self.analysis.as_ref().map(Cow::Borrowed),
            build: self.build.clone(),
            plans: RunPlans::of_runs([self]),
        };
        file.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Run {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Run, D::Error> {
        let file = ResultsFile::deserialize(deserializer)?;
        let mut rows = file.results.into_owned();
        rows.iter_mut().for_each(|row| file.plans.restore(row));
        Ok(Run {
            schema_version: file.schema_version,
            run_id: file.run_id,
            started_unix_s: file.started_unix_s,
            complete: file.complete,
            manifest: file.manifest.into_owned(),
            rows,
            analysis: file.analysis.map(Cow::into_owned),
            refused: file.plans.refused,
            build: file.build,
        })
    }
}

// With `remote = "Self"`, serde derives inherent functions for rows and plans. The traits call these, and complete what
// was read.

impl Serialize for Row {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Row::serialize(self, serializer)
    }
}

impl<'de> Deserialize<'de> for Row {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Row, D::Error> {
        Row::deserialize(deserializer).map(Row::with_inferred_fields)
    }
}

impl Serialize for Plan {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Plan::serialize(self, serializer)
    }
}

impl<'de> Deserialize<'de> for Plan {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Plan, D::Error> {
        Plan::deserialize(deserializer).map(Plan::with_implied_work)
    }
}

impl Row {
    /// Infers the place, the work and the kind of failure, which a stored result does not state.
    pub fn with_inferred_fields(mut self) -> Row {
        self.plan.placement.place = Place::in_name(&self.protocol);
        self.served_nothing = served_nothing(&self.outcome);
        self.plan.work = reconstruct_work(&self);
        self
    }
}

impl Plan {
    /// Returns the plan as it would be read back from its `scenario` in a file.
    pub fn as_stored(&self) -> Plan {
        let work = self.work.as_stored();
        let placement = Placement::default();
        Plan { work, read_percent: None, deployment: None, placement, ..self.clone() }.with_implied_work()
    }

    /// Returns the [stored](Plan::as_stored) plan without the details that do not affect the measurement: its
    /// description, and the folders of topology files.
    pub fn as_measured(&self) -> Plan {
        let mut plan = Plan { about: String::new(), ..self.as_stored() };
        for reference in plan.work.topologies_mut() {
            if let Some(name) = Path::new(reference.as_str()).file_name() {
                *reference = name.to_string_lossy().into_owned();
            }
        }
        plan
    }
}
