//! The share of reads in a row's load.

use protocol_core::{Family, Operation};

use crate::results::ScenarioResult;

impl ScenarioResult {
    /// Returns the percentage of requests that were reads, or `None` if all were writes. Register protocols read by
    /// default.
    #[doc(hidden)]
    pub fn read_percent(&self) -> Option<f64> {
        let has_registers = self.family == Family::Quorum.name() && self.safety.registers.is_some();
        let set = self.settings.get(Operation::READ_PERCENT.name).copied();
        set.or(has_registers.then_some(Operation::READ_PERCENT.default)).filter(|&percent| percent > 0.0)
    }
}
