//! The tunables of etcd. The defaults are etcd's own, which its documentation recommends for members that are close
//! together.

use std::time::Duration;

use protocol_core::{Constraint, Role, Settings, Situation, Timing, Tunable};
use protocol_live::{is_from, set_by_name};

const HEARTBEAT: Tunable = Tunable::logarithmic("heartbeat_interval_ms", (1.0, 10_000.0), 100.0)
    .about("time between heartbeats of the leader; about the round trip between the nodes")
    .role(Role::Heartbeat)
    .trades("time to detect a failed leader, and rate of false suspicions");
const ELECTION: Tunable = Tunable::logarithmic("election_timeout_ms", (10.0, 50_000.0), 1_000.0)
    .about("shortest silence after which a node suspects the leader; the longest is twice that")
    .role(Role::ElectionMin)
    .trades("time to detect a failed leader, and rate of false suspicions");
const SNAPSHOT_COUNT: Tunable = Tunable::logarithmic("snapshot_count_entries", (10.0, 1e8), 100_000.0)
    .about("entries of the log between two snapshots")
    .role(Role::SnapshotInterval)
    .trades("memory, disk, and how soon a restarted node catches up");
const BATCH_INTERVAL: Tunable = Tunable::logarithmic("backend_batch_interval_ms", (1.0, 10_000.0), 100.0)
    .about("longest time between two commits of the key-value store to its file");
const BATCH_LIMIT: Tunable = Tunable::logarithmic("backend_batch_limit_operations", (1.0, 1e6), 10_000.0)
    .about("most operations between two commits of the key-value store to its file");

pub(crate) const ALL: [Tunable; 5] = [HEARTBEAT, ELECTION, SNAPSHOT_COUNT, BATCH_INTERVAL, BATCH_LIMIT];

const ALL_SINCE_3_6: [Tunable; 5] =
    [HEARTBEAT, ELECTION, Tunable { default: 10_000.0, ..SNAPSHOT_COUNT }, BATCH_INTERVAL, BATCH_LIMIT];

/// Returns the tunables with the defaults of this version.
pub(crate) fn for_version(version: &str) -> &'static [Tunable] {
    if is_from(version, (3, 6)) { &ALL_SINCE_3_6 } else { &ALL }
}

/// Requires an election timeout of at least five heartbeats, without which etcd does not start.
pub(crate) const ELECTION_SPANS_HEARTBEATS: Constraint = Constraint {
    says: "election_timeout_ms ≥ 5 heartbeat_interval_ms",
    broken: |Situation { settings, .. }| {
        let heartbeat = settings.get(&HEARTBEAT);
        let election = settings.get(&ELECTION);
        (election < 5.0 * heartbeat).then(|| {
            format!(
                "election_timeout_ms = {election} has to be at least five times heartbeat_interval_ms = {heartbeat}"
            )
        })
    },
};

pub(crate) fn timing(settings: &Settings) -> Timing {
    let time = |tunable| Duration::from_millis(settings.get(tunable).round() as u64);
    Timing { heartbeat: time(&HEARTBEAT), election_min: time(&ELECTION), election_max: 2 * time(&ELECTION) }
}

pub(crate) fn arguments(settings: &Settings) -> Vec<String> {
    const NAMES: [(Tunable, &str); 4] = [
        (HEARTBEAT, "heartbeat-interval"),
        (ELECTION, "election-timeout"),
        (SNAPSHOT_COUNT, "snapshot-count"),
        (BATCH_LIMIT, "backend-batch-limit"),
    ];
    let counts = set_by_name(settings, &NAMES).map(|(name, value)| format!("--{name}={value}"));
    let times = set_by_name(settings, &[(BATCH_INTERVAL, "backend-batch-interval")])
        .map(|(name, value)| format!("--{name}={value}ms"));
    counts.chain(times).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_was_set_is_passed_on() {
        assert_eq!(arguments(&Settings::default()), Vec::<String>::new());
        let settings = Settings::default().or(&HEARTBEAT, 20.0).or(&BATCH_INTERVAL, 5.0);
        assert_eq!(arguments(&settings), ["--heartbeat-interval=20", "--backend-batch-interval=5ms"]);
    }

    #[test]
    fn defaults_are_those_of_the_version() {
        let count = |version| {
            for_version(version).iter().find(|one| one.name == SNAPSHOT_COUNT.name).unwrap().default
        };
        assert_eq!(
            ["3.4.23", "3.5.21", "3.6.0", "4.0"].map(count),
            [100_000.0, 100_000.0, 10_000.0, 10_000.0]
        );
    }

    #[test]
    fn election_timeout_must_span_five_heartbeats() {
        let broken = |settings: &Settings| {
            (ELECTION_SPANS_HEARTBEATS.broken)(&Situation {
                replicas: 3,
                timing: Timing::default(),
                settings,
            })
        };
        assert_eq!(broken(&Settings::default().or(&HEARTBEAT, 200.0)), None);
        let said = broken(&Settings::default().or(&HEARTBEAT, 201.0)).unwrap();
        assert!(said.contains("five times heartbeat_interval_ms = 201"), "{said}");
    }
}
