//! The tunables of RabbitMQ's quorum queues.

use protocol_core::{Role, Settings, Tunable};
use protocol_live::{is_from, set_by_name};

const WAL_SIZE: Tunable = Tunable::logarithmic("wal_max_size_bytes", (1e6, 1e10), 536_870_912.0)
    .about("bytes of the log that all queues share, after which they go to a file for each queue")
    .trades("memory");
const SEGMENT_ENTRIES: Tunable = Tunable::logarithmic("segment_max_entries", (16.0, 65_535.0), 4_096.0)
    .about("entries in a file of a queue");
const WAL_BATCH: Tunable = Tunable::logarithmic("wal_max_batch_entries", (1.0, 1e6), 8_192.0)
    .about("entries that share a flush of the log, at most")
    .role(Role::BatchSize);

pub(crate) const ALL: [Tunable; 3] = [WAL_SIZE, SEGMENT_ENTRIES, WAL_BATCH];

const ALL_SINCE_4_3: [Tunable; 3] = [WAL_SIZE, SEGMENT_ENTRIES, Tunable { default: 4_096.0, ..WAL_BATCH }];

/// Returns the tunables with the defaults of this version.
pub(crate) fn for_version(version: &str) -> &'static [Tunable] {
    if is_from(version, (4, 3)) { &ALL_SINCE_4_3 } else { &ALL }
}

/// Returns the settings as lines of this version's configuration file. From 4.3 on quorum queues have their own log,
/// and the `raft` keys configure the log of everything else.
pub(crate) fn config_lines(settings: &Settings, version: &str) -> String {
    const NAMES: [(Tunable, &str); 3] = [
        (WAL_SIZE, "wal_max_size_bytes"),
        (SEGMENT_ENTRIES, "segment_max_entries"),
        (WAL_BATCH, "wal_max_batch_size"),
    ];
    let of = if is_from(version, (4, 3)) { "quorum_queue" } else { "raft" };
    set_by_name(settings, &NAMES).map(|(name, value)| format!("{of}.{name} = {value}\n")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_have_the_names_of_the_version() {
        let settings = Settings::default().or(&WAL_SIZE, 1e6).or(&SEGMENT_ENTRIES, 16.0);
        assert_eq!(
            config_lines(&settings, "4.3.0"),
            "quorum_queue.wal_max_size_bytes = 1000000\nquorum_queue.segment_max_entries = 16\n"
        );
        assert!(config_lines(&settings, "4.2.5").starts_with("raft.wal_max_size_bytes = 1000000\n"));
        assert_eq!(config_lines(&Settings::default(), "3.10.8"), "");
    }
}
