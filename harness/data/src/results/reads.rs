//! How much of a row's load was reads.

use protocol_core::{Family, Operation};

use super::ScenarioResult;

impl ScenarioResult {
    /// The reads among its requests, in per cent; none if all were writes. Registers read without being asked to.
    #[doc(hidden)]
    pub fn read_percent(&self) -> Option<f64> {
        let has_registers = self.family == Family::Quorum.name() && self.safety.registers.is_some();
        let set = self.settings.get(Operation::READ_PERCENT.name).copied();
        set.or(has_registers.then_some(Operation::READ_PERCENT.default)).filter(|&percent| percent > 0.0)
    }
}
