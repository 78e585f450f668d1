//! A scenario's failure-detection times, and the tunables that override them.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::role::Role;
use crate::settings::Settings;
use crate::tunable::Tunable;

/// The failure-detection times, which are the same for every protocol in a comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Timing {
    /// The interval between the heartbeats of an idle leader.
    pub heartbeat: Duration,
    /// The minimum election timeout. A follower starts an election after a random period of silence between the minimum
    /// and the maximum.
    pub election_min: Duration,
    /// The maximum election timeout.
    pub election_max: Duration,
}

impl Default for Timing {
    fn default() -> Self {
        Timing {
            heartbeat: Duration::from_millis(50),
            election_min: Duration::from_millis(300),
            election_max: Duration::from_millis(600),
        }
    }
}

impl Timing {
    /// The tunable that overrides the scenario's heartbeat interval.
    pub const HEARTBEAT: Tunable = Tunable::logarithmic("heartbeat_ms", (0.0, 60_000.0), 0.0)
        .about(
            "time between heartbeats of an idle leader, and of other periodic messages; 0: as in the scenario",
        )
        .role(Role::Heartbeat)
        .trades("time to detect a failed replica, and rate of false suspicions");
    /// The tunable that overrides the scenario's minimum election timeout.
    pub const ELECTION_MIN: Tunable = Tunable::logarithmic("election_min_ms", (0.0, 600_000.0), 0.0)
        .about("shortest silence after which a replica suspects the leader; 0: as in the scenario")
        .role(Role::ElectionMin)
        .trades("time to detect a failed replica, and rate of false suspicions");
    /// The tunable that overrides the scenario's maximum election timeout.
    pub const ELECTION_MAX: Tunable = Tunable::logarithmic("election_max_ms", (0.0, 600_000.0), 0.0)
        .about("longest silence after which a replica suspects the leader; 0: as in the scenario")
        .role(Role::ElectionMax)
        .trades("time to detect a failed replica, and rate of false suspicions");
    /// The tunable that enables pre-vote, for libraries that support it (Ongaro, 2014, section 9.6).
    pub const PRE_VOTE: Tunable = Tunable::flag("pre_vote_flag", true)
        .about("1: a replica raises its term only after a majority has granted its pre-vote")
        .trades("whether a replica that was cut off deposes the leader when it returns");

    /// Returns the default times, increased for links with this one-way delay so that no election starts before a
    /// heartbeat can be answered.
    pub fn for_delay(one_way: Duration) -> Self {
        let default = Timing::default();
        let round_trip = one_way * 2;
        let heartbeat = default.heartbeat.max(round_trip * 2);
        Timing {
            heartbeat,
            election_min: default.election_min.max(heartbeat * 6),
            election_max: default.election_max.max(heartbeat * 12),
        }
    }

    /// Returns these times with the overrides from `settings` applied.
    pub fn set_by(self, settings: &Settings) -> Self {
        let set = |tunable: &Tunable, scenario: Duration| match settings.get(tunable) {
            ms if ms > 0.0 => Duration::from_secs_f64(ms / 1e3),
            _ => scenario,
        };
        Timing {
            heartbeat: set(&Timing::HEARTBEAT, self.heartbeat),
            election_min: set(&Timing::ELECTION_MIN, self.election_min),
            election_max: set(&Timing::ELECTION_MAX, self.election_max),
        }
    }

    /// Returns the time that corresponds to `tunable`, in milliseconds, or `None` if it is not one of the three timing
    /// tunables.
    pub fn in_force_ms(&self, tunable: &Tunable) -> Option<f64> {
        let times = [
            (Timing::HEARTBEAT, self.heartbeat),
            (Timing::ELECTION_MIN, self.election_min),
            (Timing::ELECTION_MAX, self.election_max),
        ];
        times.into_iter().find(|(one, _)| one.name == tunable.name).map(|(_, time)| to_ms(time))
    }
}

pub(crate) fn to_ms(time: Duration) -> f64 {
    time.as_nanos() as f64 / 1e6
}
