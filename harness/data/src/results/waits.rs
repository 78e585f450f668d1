//! The waits on the causal path of a typical request in virtual time, which explain a response time above its floor.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Cell, ScenarioResult};

/// The explanation of a row's response times. A row whose response times are at their floors has none.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Waits {
    /// The path of a request in a combination that is above its floor.
    Path(CommitPath),
    /// The reason why no path can be shown.
    Unknown(String),
}

/// The way of one typical request from its client to its answer.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct CommitPath {
    /// The combination in which the request was made.
    pub cell: Cell,
    /// The shortest response time that the links and the flushes allow, in nanoseconds.
    pub floor_ns: u64,
    /// The consecutive waits, which add up to the response time.
    pub waits: Vec<Wait>,
    /// A description of the longest wait above the floor.
    pub cause: String,
    /// The nanoseconds that this wait adds to the floor.
    pub cause_ns: u64,
}

/// One part of a response time.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Wait {
    /// The duration in nanoseconds.
    pub duration_ns: u64,
    /// The replica at which the wait ends; none for the client. Each wait begins where the one before it has ended.
    pub ends_at: Option<u32>,
    /// A description of the message, flush or timer that is waited for.
    pub what: String,
    /// Whether this is the path's `cause`, or a part of it.
    pub is_cause: bool,
}

/// The explanation of a protocol's response times, with the row that it comes from.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ProtocolWaits {
    /// The protocol.
    pub protocol: String,
    /// The settings that tell the row from others of its protocol, each as `NAME=VALUE`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub variant: Vec<String>,
    /// The scenario.
    pub scenario: String,
    /// The explanation.
    pub waits: Waits,
}

impl CommitPath {
    /// Returns the request's response time in nanoseconds.
    pub fn response_ns(&self) -> u64 {
        self.waits.iter().fold(0, |sum, wait| sum.saturating_add(wait.duration_ns))
    }

    /// Returns the response time divided by the floor.
    pub fn over_floor(&self) -> f64 {
        self.response_ns() as f64 / self.floor_ns.max(1) as f64
    }
}

impl ProtocolWaits {
    /// Returns one explanation for each protocol that has any. The path that is furthest above its floor comes first.
    pub fn of<'a>(rows: impl IntoIterator<Item = &'a ScenarioResult>) -> Vec<ProtocolWaits> {
        let explained = rows.into_iter().filter_map(|row| {
            Some(ProtocolWaits {
                waits: row.exact.as_ref()?.waits.clone()?,
                protocol: row.protocol.clone(),
                variant: row.variant.clone(),
                scenario: row.scenario.name.clone(),
            })
        });
        ProtocolWaits::worst_of_each(explained.collect())
    }

    /// Keeps of each protocol the path that is furthest above its floor, and sorts by that distance.
    pub fn worst_of_each(mut all: Vec<ProtocolWaits>) -> Vec<ProtocolWaits> {
        all.sort_by(|a, b| b.over_floor().total_cmp(&a.over_floor()));
        let mut seen = std::collections::BTreeSet::new();
        all.retain(|one| seen.insert(one.protocol.clone()));
        all
    }

    /// Returns the path, if it is known.
    pub fn path(&self) -> Option<&CommitPath> {
        match &self.waits {
            Waits::Path(path) => Some(path),
            Waits::Unknown(_) => None,
        }
    }

    fn over_floor(&self) -> f64 {
        self.path().map_or(0.0, CommitPath::over_floor)
    }
}
