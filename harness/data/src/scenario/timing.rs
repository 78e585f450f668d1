//! The failure-detection times that a scenario states, and the defaults of those that it leaves out.

use std::time::Duration;

use protocol_core::Timing;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The default time-outs, in heartbeat intervals.
const ELECTION_MIN_HEARTBEATS: u32 = 6;
const ELECTION_MAX_HEARTBEATS: u32 = 12;

/// Failure-detection times. One that is left out or 0 has its default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct TimingConfig {
    /// The interval between heartbeats.
    pub heartbeat_ms: f64,
    /// The minimum election timeout.
    pub election_min_ms: f64,
    /// The maximum election timeout.
    pub election_max_ms: f64,
}

impl TimingConfig {
    /// Returns the stated times, and the others from `usual`. A default follows the stated times if it would otherwise break
    /// their order, and a time-out lasts at least its usual number of heartbeat intervals.
    pub fn over(&self, usual: Timing) -> Timing {
        let [heartbeat, min, max] =
            [self.heartbeat_ms, self.election_min_ms, self.election_max_ms].map(stated);
        let heartbeat = heartbeat.unwrap_or(match (min, max) {
            (Some(min), _) if min <= usual.heartbeat * 2 => min / ELECTION_MIN_HEARTBEATS,
            (None, Some(max)) if max <= usual.heartbeat * 4 => max / ELECTION_MAX_HEARTBEATS,
            _ => usual.heartbeat,
        });
        let longer_min = usual.election_min.max(heartbeat * ELECTION_MIN_HEARTBEATS);
        let election_min = min.unwrap_or(match max {
            Some(max) if max <= longer_min => (heartbeat + max) / 2,
            _ => longer_min,
        });
        let longer_max = usual.election_max.max(heartbeat * ELECTION_MAX_HEARTBEATS);
        let election_max =
            max.unwrap_or(if longer_max > election_min { longer_max } else { election_min * 2 });
        Timing { heartbeat, election_min, election_max }
    }
}

impl From<Timing> for TimingConfig {
    fn from(timing: Timing) -> TimingConfig {
        let [heartbeat_ms, election_min_ms, election_max_ms] =
            [timing.heartbeat, timing.election_min, timing.election_max]
                .map(|time| time.as_nanos() as f64 / 1e6);
        TimingConfig { heartbeat_ms, election_min_ms, election_max_ms }
    }
}

fn stated(ms: f64) -> Option<Duration> {
    Duration::try_from_secs_f64(ms / 1e3).ok().filter(|time| !time.is_zero())
}

#[cfg(test)]
mod tests {
    use crate::scenario::Scenarios;

    fn in_force(keys: &str) -> Result<[u128; 3], String> {
        let file = format!("[[scenario]]\nname = 'a'\nmeasure.kind = 'fixed_work'\n{keys}");
        let timing = Scenarios::parse("s.toml", &file).map_err(|error| error.to_string())?.all[0].timing();
        Ok([timing.heartbeat, timing.election_min, timing.election_max].map(|time| time.as_millis()))
    }

    #[test]
    fn any_time_can_be_stated_alone() {
        for (keys, expected) in [
            ("timing = {}", [50, 300, 600]),
            ("timing.heartbeat_ms = 10", [10, 300, 600]),
            ("timing.heartbeat_ms = 100", [100, 600, 1_200]),
            ("timing.election_min_ms = 150", [50, 150, 600]),
            ("timing.election_min_ms = 30", [5, 30, 600]),
            ("timing.election_min_ms = 3000", [50, 3_000, 6_000]),
            ("timing.election_max_ms = 2000", [50, 300, 2_000]),
            ("timing.election_max_ms = 120", [10, 65, 120]),
            ("timing.election_max_ms = 5000\nnetwork.delay_ms = 50", [200, 1_200, 5_000]),
        ] {
            assert_eq!(in_force(keys), Ok(expected), "{keys}");
        }
    }

    #[test]
    fn times_out_of_order_or_range_are_refused_by_a_key_that_was_stated() {
        for (keys, key) in [
            ("heartbeat_ms = 100, election_min_ms = 100", "timing.election_min_ms = 100"),
            ("heartbeat_ms = 100, election_max_ms = 90", "timing.election_max_ms = 90"),
            ("election_min_ms = 100, election_max_ms = 90", "timing.election_max_ms = 90"),
            ("heartbeat_ms = -1", "timing.heartbeat_ms = -1"),
            ("election_min_ms = nan", "timing.election_min_ms = NaN"),
        ] {
            let error = in_force(&format!("timing = {{ {keys} }}")).unwrap_err();
            assert!(error.contains(key), "{error}");
        }
    }
}
