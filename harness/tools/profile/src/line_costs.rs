//! The costs of the lines of a function, with the evidence of how each line uses the heap.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::FunctionWork;

/// The cost of one line, which includes its calls to code that is not the author's.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct LineCost {
    /// The line's number.
    pub line: u32,
    /// The samples of each kind of work.
    pub work: BTreeMap<FunctionWork, u64>,
    /// Whether a copy on this line was seen to allocate. A copy of a small value does not.
    pub copies_to_heap: bool,
    /// Allocations per commit; 0 if they were not counted.
    pub allocations: f64,
    /// Those of the allocations that the library frees soon after. Only workloads count them.
    pub temporary: f64,
    /// Those of the allocations that their collection outgrows soon after. Only workloads count them.
    pub outgrown: f64,
}

impl LineCost {
    /// Returns the samples of all kinds of work.
    pub fn samples(&self) -> u64 {
        self.work.values().sum()
    }

    /// Returns the entry for a line among `lines`, which are in ascending order, and adds it if it is missing.
    pub(super) fn entry(lines: &mut Vec<LineCost>, line: u32) -> &mut LineCost {
        let index = lines.partition_point(|known| known.line < line);
        if lines.get(index).is_none_or(|known| known.line != line) {
            lines.insert(index, LineCost { line, ..LineCost::default() });
        }
        &mut lines[index]
    }
}
