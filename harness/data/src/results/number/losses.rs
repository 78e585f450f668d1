//! Classifies the numbers of a fault that may count lost writes as service. The true outage is then longer, and the true
//! share of served requests lower.

use super::{Number, NumberKind};
use crate::metric;
use crate::results::declared::{Combination, Kind};
use crate::results::{FaultResult, ScenarioResult, allows_loss};

const MAY_BE_LOST: &str = "writes that were lost later may count as served";

impl ScenarioResult {
    /// Returns whether writes may have been lost under a fault, without a record of which. Registers show a loss only as a
    /// stale read, and stored results have only the number of lost writes.
    pub(super) fn has_unidentified_losses(&self, fault: &FaultResult) -> bool {
        let may_have_lost =
            fault.lost > 0 || self.reads_missed_writes() && allows_loss(&self.promise, &fault.fault);
        may_have_lost && fault.metric(metric::COMMANDS_LOST).is_none()
    }
}

impl Number {
    /// Turns a number that lost writes would improve into a bound. `value` is what was measured with them.
    pub(super) fn despite_losses(self, value: f64) -> Number {
        let key = &self.metric.key;
        let quantity = key.quantity();
        let is_time = matches!(quantity.kind, Kind::Outage | Kind::Recovery)
            || key.has_quantity_of(metric::RESPONSE_NS_P99_DURING);
        let is_open = matches!(self.kind, NumberKind::AtLeast | NumberKind::Absent);

        if quantity.combination == Combination::ShareOfRequests {
            self.into_bound(NumberKind::BelowResolution, value, MAY_BE_LOST)
        } else if is_time && !is_open && !key.has_quantity_of(metric::READS_UNAVAILABILITY_NS) {
            self.into_bound(NumberKind::AtLeast, value, MAY_BE_LOST)
        } else {
            self
        }
    }
}
