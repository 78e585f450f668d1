//! A run: the rows of one invocation, with the information that they share.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::ScenarioResult;
use crate::results::{Analysis, Manifest};

/// One manifest, and a row for every job. It is serialized as a results file.
#[derive(Clone, Debug, PartialEq)]
pub struct RunResults {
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
    /// The results: rows, in the order in which they ran.
    pub results: Vec<ScenarioResult>,
    /// The comparison of the protocols; none until the run ends.
    pub analysis: Option<Analysis>,
    /// The requested jobs that were refused.
    pub refused: Vec<Refused>,
    /// The way in which the program was built, or `None` in older results.
    pub build: Option<Build>,
}

/// The way in which a program was built. The manifest has its commit and its compiler.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Build {
    /// Cargo's profile, with its level of optimisation and the variables that override it.
    pub profile: String,
    /// The flags that cargo passed to the compiler.
    pub flags: String,
}

impl Build {
    /// Returns the build of this program.
    pub fn of_this_program() -> Build {
        use consensus_bench_load::machine::{COMPILER_FLAGS, PROFILE};
        Build { profile: PROFILE.into(), flags: COMPILER_FLAGS.into() }
    }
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
    pub run: &'a RunResults,
    /// One of its rows.
    pub row: &'a ScenarioResult,
}
