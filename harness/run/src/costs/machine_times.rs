//! The delays that a machine adds to a request, independent of the protocol.

use std::time::Duration;

use consensus_bench_stats::Spread;
use protocol_core::LinkSpec;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The delays that threads, links and the disk add on this machine.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MachineTimes {
    /// The time from the generator's thread sending a request until a task on the cluster's sleeping thread receives
    /// it, while both threads are otherwise idle.
    pub resume: Spread,
    /// The time from a request being due until an idle cluster receives it, minus the median of `resume`. This is the
    /// time by which the generator oversleeps.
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
        let least = self.link_lateness.at(0.1);
        let median = self.link_lateness.median();
        LinkSpec {
            delay: nominal.delay + Duration::from_nanos(least as u64),
            jitter: nominal.jitter + Duration::from_nanos((2.0 * (median - least)) as u64),
            ..nominal
        }
    }
}
