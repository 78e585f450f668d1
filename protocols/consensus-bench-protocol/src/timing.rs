//! Failure-detection times: those of a scenario, and the tunables that change them.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::role::Role;
use crate::settings::Settings;
use crate::tunable::Tunable;

/// Failure-detection times, the same for every protocol of a comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Timing {
    /// Between heartbeats of an idle leader.
    pub heartbeat: Duration,
    /// A follower that hears nothing for a random time between this …
    pub election_min: Duration,
    /// … and this starts an election.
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
    /// In place of the scenario's heartbeat.
    pub const HEARTBEAT: Tunable = Tunable::logarithmic("heartbeat_ms", (0.0, 60_000.0), 0.0)
        .about(
            "time between heartbeats of an idle leader, and of other periodic messages; 0 is the \
                scenario's",
        )
        .role(Role::Heartbeat)
        .trades("time to detect a failed replica, and rate of false suspicions");
    /// In place of the scenario's shortest election time-out.
    pub const ELECTION_MIN: Tunable = Tunable::logarithmic("election_min_ms", (0.0, 600_000.0), 0.0)
        .about("shortest silence after which a replica suspects the leader; 0 is the scenario's")
        .role(Role::ElectionMin)
        .trades("time to detect a failed replica, and rate of false suspicions");
    /// In place of the scenario's longest election time-out.
    pub const ELECTION_MAX: Tunable = Tunable::logarithmic("election_max_ms", (0.0, 600_000.0), 0.0)
        .about("longest silence after which a replica suspects the leader; 0 is the scenario's")
        .role(Role::ElectionMax)
        .trades("time to detect a failed replica, and rate of false suspicions");
    /// For libraries that can ask for votes on trial (Ongaro, 2014, section 9.6).
    pub const PRE_VOTE: Tunable = Tunable::flag("pre_vote_flag", true)
        .about("1: a replica raises its term only after a majority has said that it would vote for it")
        .trades("whether a replica that was cut off deposes the leader when it returns");

    /// Default times stretched so that an election can't start before a heartbeat's answer over
    /// links of this one-way delay.
    pub fn for_delay(one_way: Duration) -> Self {
        let (default, round_trip) = (Timing::default(), one_way * 2);
        let heartbeat = default.heartbeat.max(round_trip * 2);
        Timing {
            heartbeat,
            election_min: default.election_min.max(heartbeat * 6),
            election_max: default.election_max.max(heartbeat * 12),
        }
    }

    /// These times, but for those that the settings say.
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

    /// The time that a tunable stands for, in milliseconds; none when it stands for none.
    pub fn in_force_ms(&self, tunable: &Tunable) -> Option<f64> {
        let times = [
            (Timing::HEARTBEAT, self.heartbeat),
            (Timing::ELECTION_MIN, self.election_min),
            (Timing::ELECTION_MAX, self.election_max),
        ];
        times.into_iter().find(|(one, _)| one.name == tunable.name).map(|(_, time)| in_ms(time))
    }
}

pub(crate) fn in_ms(time: Duration) -> f64 {
    time.as_secs_f64() * 1e3
}
