//! The tunables of ZooKeeper.

use std::time::Duration;

use protocol_core::{Role, Settings, Timing, Tunable};
use protocol_live::set_by_name;

const TICK: Tunable = Tunable::logarithmic("tick_time_ms", (50.0, 10_000.0), 500.0)
    .about("the server's unit of time; the leader sends two heartbeats per tick")
    .role(Role::Heartbeat)
    .trades("time to detect a failed leader, and rate of false suspicions");
const SYNC_LIMIT: Tunable = Tunable::logarithmic("sync_limit_ticks", (1.0, 100.0), 5.0)
    .about("ticks of silence after which a follower leaves its leader")
    .trades("time to detect a failed leader, and rate of false suspicions");
const SNAP_COUNT: Tunable = Tunable::logarithmic("snap_count_transactions", (10.0, 1e8), 100_000.0)
    .about("transactions between two snapshots, at most")
    .role(Role::SnapshotInterval)
    .trades("disk, and how soon a restarted node catches up");
const PRE_ALLOCATED: Tunable = Tunable::logarithmic("pre_alloc_size_kb", (64.0, 1_048_576.0), 65_536.0)
    .about("preallocation step of the log file");

pub(crate) const ALL: [Tunable; 4] = [TICK, SYNC_LIMIT, SNAP_COUNT, PRE_ALLOCATED];

/// The minimum time in milliseconds that followers get to synchronise with a new leader, however short a tick is.
const MIN_INIT_LIMIT_MS: f64 = 5_000.0;

/// Returns the timing. The leader sends two heartbeats per tick.
pub(crate) fn timing(settings: &Settings) -> Timing {
    let tick = Duration::from_millis(settings.get(&TICK).round() as u64);
    let silence = tick * settings.get(&SYNC_LIMIT).round() as u32;
    Timing { heartbeat: tick / 2, election_min: silence, election_max: silence }
}

/// Returns the settings as lines of the server's configuration file.
pub(crate) fn config_lines(settings: &Settings) -> String {
    const NAMES: [(Tunable, &str); 2] = [(SNAP_COUNT, "snapCount"), (PRE_ALLOCATED, "preAllocSize")];
    let tick = settings.get(&TICK).round();
    let times = [
        ("tickTime", tick),
        ("initLimit", (MIN_INIT_LIMIT_MS / tick).ceil().max(5.0)),
        ("syncLimit", settings.get(&SYNC_LIMIT).round()),
    ];
    let lines = times.into_iter().chain(set_by_name(settings, &NAMES));
    lines.map(|(name, value)| format!("{name}={value}\n")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn init_limit_grows_when_the_tick_is_short() {
        assert_eq!(config_lines(&Settings::default()), "tickTime=500\ninitLimit=10\nsyncLimit=5\n");
        let settings = Settings::default().or(&TICK, 100.0).or(&SNAP_COUNT, 1_000.0);
        assert_eq!(config_lines(&settings), "tickTime=100\ninitLimit=50\nsyncLimit=5\nsnapCount=1000\n");
        assert_eq!(timing(&settings).election_min, Duration::from_millis(500));
    }
}
