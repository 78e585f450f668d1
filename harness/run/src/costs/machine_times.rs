//! What a request meets on a machine whatever the protocol.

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
    /// How much later than its delay a message arrives over a delayed link, less the same.
    pub link_lateness: Spread,
    /// An append and its flush, three logs at once, less the same.
    pub flush: Spread,
}

impl MachineTimes {
    /// All spreads by name.
    pub fn spreads(&self) -> [(&'static str, &Spread); 4] {
        [
            ("resume", &self.resume),
            ("hand_over", &self.hand_over),
            ("link_lateness", &self.link_lateness),
            ("flush", &self.flush),
        ]
    }

    /// A link of real time as it is on this machine. Its lateness goes from what one in ten messages
    /// stays below to twice the way from there to the median, evenly: so the median is right, and the
    /// far tail, which other programs cause, is left out. A link without delay passes messages on
    /// by a call, and is not late.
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
