//! Classifies the rate of a closed loop that had no time to run for as long as its slowest answers need.

use super::{Number, NumberKind};
use crate::metric::{self, Key};
use crate::results::Metric;
use crate::scenario::Work;

pub(super) const VIRTUAL_REMEDY: &str = "the loop was too short for its slowest answers: raise `commits` and `warm_up_commits`, or lower `timeout_ms`";

/// Returns the reason why a rate of this work is a bound, with what to change.
pub(super) fn remedy_for(work: &Work) -> &'static str {
    match work {
        Work::Exact(_) => VIRTUAL_REMEDY,
        Work::Scalability(_) => {
            "the loop was too short for its slowest answers: raise `round_s`, or lower `timeout_ms`"
        }
        _ => "the loop was too short for its slowest answers: raise `limit_s`, or lower `timeout_ms`",
    }
}

impl Number {
    /// Turns the rate of a loop that was too short into a bound. The rate that the clients' waits imply, which `find` looks up
    /// beside it, tells on which side the truth lies.
    pub(super) fn despite_short_loop<'a>(
        self,
        find: impl Fn(&Key) -> Option<&'a Metric>,
        reason: &'static str,
    ) -> Number {
        let Metric { key, value, .. } = &self.metric;
        if !(key.is(metric::THROUGHPUT_PER_S) || key.is(metric::BEST_PER_S)) {
            return self;
        }
        let Some(implied) = find(&metric::IMPLIED_PER_S.at(key.part().clone())) else { return self };

        let value = *value;
        let kind = if implied.value < value { NumberKind::BelowResolution } else { NumberKind::AtLeast };
        self.into_bound(kind, value, reason)
    }
}
