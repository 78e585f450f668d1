//! The two sides of a comparison, the ways in which they fail, and the cores on which they run.

mod cores;
mod error;

use std::collections::BTreeMap;
use std::path::PathBuf;

pub use cores::{on_all_cores, run_concurrently};
pub use error::{ComparisonError, SideFailure};

/// The index of the base among the sides of a round.
pub const BASE: usize = 0;

/// The index of the head.
pub const HEAD: usize = 1;

/// One side of a comparison.
#[derive(Clone, Debug, PartialEq)]
pub struct SideSetup {
    /// The program.
    pub program: PathBuf,
    /// The protocol, by the name that the program knows.
    pub protocol: String,
    /// Values for the protocol's tunables.
    pub settings: BTreeMap<String, f64>,
}
