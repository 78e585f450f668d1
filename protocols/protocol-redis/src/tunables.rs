//! The tunables of Redis and its sentinels.

use std::time::Duration;

use protocol_core::{Constraint, Role, Settings, Situation, Timing, Tunable};

pub(crate) const ALWAYS_FLUSHED: Tunable = Tunable::flag("appendfsync_always_flag", false)
    .about("1: a write is flushed to the master's disk before it is acknowledged; 0: once a second")
    .trades("writes lost in a power failure");
const MIN_REPLICAS: Tunable = Tunable::linear("min_connected_replicas", (0.0, 6.0), 0.0)
    .about("replicas without which the master takes no writes (min-replicas-to-write)")
    .role(Role::WriteQuorum)
    .trades("writes lost when the master is partitioned");
const DOWN_AFTER: Tunable = Tunable::logarithmic("down_after_ms", (10.0, 600_000.0), 1_000.0)
    .about("silence after which a sentinel declares the master dead; Redis's own default is 30,000")
    .role(Role::ElectionMin)
    .trades("time to detect a failed master, and rate of false suspicions");

pub(crate) const ALL: [Tunable; 3] = [ALWAYS_FLUSHED, MIN_REPLICAS, DOWN_AFTER];

/// Requires fewer connected replicas than there are nodes. Otherwise the master would never accept a write.
pub(crate) const ENOUGH_REPLICAS: Constraint = Constraint {
    says: "min_connected_replicas < n",
    broken: |Situation { replicas, settings, .. }| {
        let needed = settings.get(&MIN_REPLICAS);
        (needed >= *replicas as f64).then(|| {
            format!("min_connected_replicas = {needed} has to be below {replicas}, the number of nodes")
        })
    },
};

/// Returns the timing. Sentinels ping the master once a second, or once per `down_after_ms` if that is shorter. After
/// that timeout they need up to a second to agree on a failover.
pub(crate) fn timing(settings: &Settings) -> Timing {
    let second = Duration::from_secs(1);
    let silence = Duration::from_millis(down_after_ms(settings));
    Timing { heartbeat: silence.min(second), election_min: silence, election_max: silence + second }
}

pub(crate) fn down_after_ms(settings: &Settings) -> u64 {
    settings.get(&DOWN_AFTER).round() as u64
}

/// Returns the settings as lines of the server's configuration file.
pub(crate) fn config_lines(settings: &Settings) -> String {
    let flushed = if settings.get(&ALWAYS_FLUSHED) >= 0.5 { "always" } else { "everysec" };
    format!("appendfsync {flushed}\nmin-replicas-to-write {}\n", settings.get(&MIN_REPLICAS).round())
}
