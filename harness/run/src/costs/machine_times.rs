//! The delays that a machine adds to a request, independent of the protocol.

use std::time::Duration;

use consensus_bench_stats::Spread;
use protocol_core::LinkSpec;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// What threads, links and the disk add on this machine.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MachineTimes {
    /// From a hand-over by the generator's thread until a task on the cluster's sleeping thread has it,
    /// where that is all that either does.
    pub resume: Spread,
    /// From the moment that a request is due until an idle cluster has it, less the median of `resume`:
    /// how late the generator's own sleep ends.
    pub hand_over: Spread,
    /// The time by which a message exceeds its link's delay, minus the median of `resume`.
    pub link_lateness: Spread,
    /// The time of an append and its flush with three concurrent logs, minus the median of `resume`.
    pub flush: Spread,
}

impl MachineTimes {
    /// Returns all distributions with their names.
    pub fn spreads(&self) -> [(&'static str, &Spread); 4] {
        [
            ("resume", &self.resume),
            ("hand_over", &self.hand_over),
            ("link_lateness", &self.link_lateness),
            ("flush", &self.flush),
        ]
    }

    /// Returns `nominal` with the lateness that a real-time link has on this machine.
    ///
    /// The lateness is uniform, starts at the measured 10th percentile and is centred on the median. This keeps the
    /// median right and omits the far tail, which other programs cause. A link without delay delivers by a direct call
    /// and is never late.
    pub fn link(&self, nominal: LinkSpec) -> LinkSpec {
        if nominal.delay.is_zero() && nominal.jitter.is_zero() {
            return nominal;
        }
        let (least, median) = (self.link_lateness.at(0.1), self.link_lateness.median());
        LinkSpec {
            delay: nominal.delay + Duration::from_nanos(least as u64),
            jitter: nominal.jitter + Duration::from_nanos((2.0 * (median - least)) as u64),
            ..nominal
        }
    }
}
