//! A run: the rows of one invocation, with the information that they share.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Row;
use crate::results::{Analysis, Manifest};

/// One manifest, and a row for every job. It is serialized as a results file.
#[derive(Clone, Debug, PartialEq)]
pub struct Run {
    /// The [`SCHEMA_VERSION`](crate::results::SCHEMA_VERSION) of the program that wrote the file.
    pub schema_version: u32,
    /// The name of the run's folder. Run ids sort chronologically.
    pub run_id: String,
    /// Start, in seconds since 1970.
    pub started_unix_s: u64,
    /// Whether the run finished. It is false during the run and after an interruption.
    pub complete: bool,
    /// The information needed to repeat the run.
    pub manifest: Manifest,
    /// The rows, in the order in which they ran.
    pub rows: Vec<Row>,
    /// The comparison of the protocols; none until the run ends.
    pub analysis: Option<Analysis>,
    /// The requested jobs that were refused.
    pub refused: Vec<Refused>,
}

/// A protocol that was refused for a scenario before the start.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Refused {
    /// The scenario's name.
    pub scenario: String,
    /// The protocol's name.
    pub protocol: String,
    /// The reason for the refusal, on one line.
    pub reason: String,
}

/// A row with the run that measured it.
#[derive(Clone, Copy)]
pub struct RowOfRun<'a> {
    /// The run.
    pub run: &'a Run,
    /// One of its rows.
    pub row: &'a Row,
}
