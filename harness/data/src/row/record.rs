//! The record of what happened in a row's episodes.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// What happened to the clusters of a row.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Record {}

impl Record {
    /// Whether nothing is known.
    pub fn is_empty(&self) -> bool {
        *self == Record::default()
    }
}
