//! State shared by the bench targets of one `cargo bench`, which is identified by cargo's process. Each target measures
//! and judges its own rows. The targets share only an HTML report and a record of whether the filter has matched.

use consensus_bench_data::files::{Document, FileError};
use consensus_bench_process::caller::calling_cargo;
use consensus_bench_store::{RESULTS_FILE, Store};
use serde::{Deserialize, Serialize};

/// The file in the store's home that lists the runs of the last invocation.
const RECORD_FILE: &str = "cargo-bench.json";
const RECORD_FORMAT: Document = Document { what: "list of the runs of a `cargo bench`", version: 1 };

/// One invocation of cargo. Process ids are reused, so the start time is part of the key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Call {
    process: u32,
    started_unix_s: u64,
}

/// Returns the runs to use when none is named: all runs of the last invocation if they include the newest run, and
/// otherwise only the newest run.
pub(crate) fn newest_runs(store: &Store) -> Vec<String> {
    let newest = store.latest().map(|run| run.run_id).ok();
    let of_call = read_last_record(store)
        .map(|record| record.runs)
        .filter(|runs| newest.is_some_and(|one| runs.contains(&one)));
    let mut runs = of_call.unwrap_or_default();
    runs.retain(|run| store.home.join(run).join(RESULTS_FILE).is_file());
    if runs.is_empty() { vec!["latest".into()] } else { runs }
}

/// Reads the record of the last invocation. An unreadable file is treated as missing.
fn read_last_record(store: &Store) -> Option<CallRecord> {
    RECORD_FORMAT.read(&store.home.join(RECORD_FILE)).ok()
}

/// The record of what the targets of one invocation have run so far.
#[derive(Debug, Serialize, Deserialize)]
struct CallRecord {
    call: Call,
    /// The ids of the runs, in order.
    runs: Vec<String>,
    /// Whether the filter has matched in a target.
    #[serde(default)]
    has_matched: bool,
    /// The benchmarks that a target ran in place of another target.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    stood_in: Vec<String>,
}

impl Call {
    /// Returns the invocation that this process belongs to, or `None` if cargo did not start it.
    pub fn of_this_process() -> Option<Call> {
        let (process, started_unix_s) = calling_cargo()?;
        Some(Call { process, started_unix_s })
    }

    /// Returns the benchmarks that earlier targets ran in place of others, or `None` if the filter has not matched yet.
    pub(crate) fn earlier_matches(self, store: &Store) -> Option<Vec<String>> {
        let record = self.read_record(store);
        record.has_matched.then_some(record.stood_in)
    }

    /// Records that the filter has matched, and which benchmarks this target runs in place of others.
    pub(crate) fn record_match(self, store: &Store, stood_in: Vec<String>) -> Result<(), FileError> {
        let mut record = self.read_record(store);
        record.has_matched = true;
        record.stood_in.extend(stood_in);
        RECORD_FORMAT.write(&store.home.join(RECORD_FILE), &record)
    }

    fn read_record(self, store: &Store) -> CallRecord {
        let nothing = CallRecord { call: self, runs: Vec::new(), has_matched: false, stood_in: Vec::new() };
        read_last_record(store).filter(|record| record.call == self).unwrap_or(nothing)
    }

    /// Adds a run to this invocation and returns all its runs. The record of any other invocation is overwritten.
    pub fn add(self, store: &Store, run: &str) -> Result<Vec<String>, FileError> {
        let mut record = self.read_record(store);
        record.runs.push(run.into());
        RECORD_FORMAT.write(&store.home.join(RECORD_FILE), &record)?;
        Ok(record.runs)
    }
}

#[cfg(test)]
mod tests {

    use consensus_bench_data::files;

    use super::*;

    #[test]
    fn runs_are_grouped_by_cargo_invocation() {
        let home = tempfile::tempdir().unwrap();
        let store = Store { home: home.path().into(), committed: None, fingerprint: String::new() };
        let call = Call { process: 7, started_unix_s: 100 };
        assert_eq!(call.add(&store, "a").unwrap(), ["a"]);
        assert_eq!(call.add(&store, "b").unwrap(), ["a", "b"]);
        assert_eq!(call.earlier_matches(&store), None);
        call.record_match(&store, vec!["wan/pbft/exact".into()]).unwrap();
        assert_eq!(call.earlier_matches(&store).unwrap(), ["wan/pbft/exact"]);
        let later = Call { started_unix_s: 101, ..call };
        assert_eq!(later.earlier_matches(&store), None);
        assert_eq!(later.add(&store, "c").unwrap(), ["c"]);
        let text = std::fs::read_to_string(home.path().join(RECORD_FILE)).unwrap();
        assert!(text.contains("\"schema_version\": 1,"), "{text}");
        std::fs::write(home.path().join(RECORD_FILE), "{").unwrap();
        assert_eq!(later.add(&store, "d").unwrap(), ["d"]);
    }

    #[test]
    fn default_runs_are_last_invocation_until_a_newer_run() {
        let home = tempfile::tempdir().unwrap();
        let store = Store { home: home.path().into(), committed: None, fingerprint: String::new() };
        let run = |label| {
            let folder = store.create_run(label).unwrap();
            let mut results = files::sample_run();
            results.run_id.clone_from(&folder.id);
            folder.write_results(&results).unwrap();
            folder.id
        };
        assert_eq!(newest_runs(&store), ["latest"]);
        let call = Call { process: 7, started_unix_s: 100 };
        let ids = ["cost", "wan"].map(run);
        ids.iter().for_each(|id| drop(call.add(&store, id).unwrap()));
        assert_eq!(newest_runs(&store), ids);
        std::fs::remove_dir_all(home.path().join(&ids[0])).unwrap();
        assert_eq!(newest_runs(&store), ids[1..]);
        run("run");
        assert_eq!(newest_runs(&store), ["latest"]);
    }
}
