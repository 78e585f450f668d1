//! The targets of one `cargo bench`, which know each other by cargo's process. Each target measures and judges its own
//! rows. They share only a page, and the knowledge that a filter has matched.

use consensus_bench_data::caller::calling_cargo;
use consensus_bench_data::files::{Document, FileError};
use consensus_bench_data::store::{RESULTS_FILE, Store};
use serde::{Deserialize, Serialize};

/// Where the runs of the last call are kept, within the home.
const FILE: &str = "cargo-bench.json";
const RUNS: Document = Document { what: "list of the runs of a `cargo bench`", version: 1 };

/// One call of cargo. Numbers of processes come again, so the time belongs to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Call {
    process: u32,
    started_unix_s: u64,
}

/// The runs that are meant where none is named: all of the last call if the newest run is one of them, and else
/// that one alone.
pub(crate) fn newest_runs(store: &Store) -> Vec<String> {
    let newest = store.latest().map(|run| run.run_id).ok();
    let of_call =
        made(store).map(|made| made.runs).filter(|runs| newest.is_some_and(|one| runs.contains(&one)));
    let mut runs = of_call.unwrap_or_default();
    runs.retain(|run| store.home.join(run).join(RESULTS_FILE).is_file());
    if runs.is_empty() { vec!["latest".into()] } else { runs }
}

/// What the last call made. A file that can't be read says no more than one that is not there.
fn made(store: &Store) -> Option<Made> {
    RUNS.read_or_older(&store.home.join(FILE)).ok()
}

/// What the targets of a call made so far.
#[derive(Debug, Serialize, Deserialize)]
struct Made {
    call: Call,
    /// Ids of runs, in their order.
    runs: Vec<String>,
    /// Whether the filter has matched in a target.
    #[serde(default)]
    has_matched: bool,
    /// The benchmarks that a target ran in place of another target.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    stood_in: Vec<String>,
}

impl Call {
    /// The call that this process is a part of; none when no cargo started it.
    pub fn of_this_process() -> Option<Call> {
        let (process, started_unix_s) = calling_cargo()?;
        Some(Call { process, started_unix_s })
    }

    /// Returns the benchmarks that earlier targets ran in place of others, or `None` if the filter has not matched yet.
    pub(crate) fn matched(self, store: &Store) -> Option<Vec<String>> {
        let made = self.made(store);
        made.has_matched.then_some(made.stood_in)
    }

    /// Records that the filter has matched, and which benchmarks this target runs in place of others.
    pub(crate) fn note_match(self, store: &Store, stood_in: Vec<String>) -> Result<(), FileError> {
        let mut made = self.made(store);
        made.has_matched = true;
        made.stood_in.extend(stood_in);
        RUNS.write(&store.home.join(FILE), &made)
    }

    fn made(self, store: &Store) -> Made {
        let nothing = Made { call: self, runs: Vec::new(), has_matched: false, stood_in: Vec::new() };
        made(store).filter(|made| made.call == self).unwrap_or(nothing)
    }

    /// Adds a run to those of the call, and gives all of them. What another call left there is forgotten.
    pub fn add(self, store: &Store, run: &str) -> Result<Vec<String>, FileError> {
        let mut made = self.made(store);
        made.runs.push(run.into());
        RUNS.write(&store.home.join(FILE), &made)?;
        Ok(made.runs)
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use consensus_bench_data::files;

    use super::*;

    #[test]
    fn the_runs_of_one_call_are_together_and_another_call_starts_anew() {
        let home = tempfile::tempdir().unwrap();
        let store = Store { home: home.path().into(), committed: None, fingerprint: String::new() };
        let call = Call { process: 7, started_unix_s: 100 };
        assert_eq!(call.add(&store, "a").unwrap(), ["a"]);
        assert_eq!(call.add(&store, "b").unwrap(), ["a", "b"]);
        assert_eq!(call.matched(&store), None);
        call.note_match(&store, vec!["wan/pbft/exact".into()]).unwrap();
        assert_eq!(call.matched(&store).unwrap(), ["wan/pbft/exact"]);
        let later = Call { started_unix_s: 101, ..call };
        assert_eq!(later.matched(&store), None);
        assert_eq!(later.add(&store, "c").unwrap(), ["c"]);
        // Files of before they had a version are read as well.
        let text = std::fs::read_to_string(home.path().join(FILE)).unwrap();
        assert!(text.contains("\"schema_version\": 1,"), "{text}");
        std::fs::write(home.path().join(FILE), text.replace("\"schema_version\": 1,", "")).unwrap();
        assert_eq!(later.made(&store).runs, ["c"]);
        std::fs::write(home.path().join(FILE), "{").unwrap();
        assert_eq!(later.add(&store, "d").unwrap(), ["d"]);
    }

    #[test]
    fn without_a_name_all_targets_of_the_last_call_are_meant_until_there_is_a_newer_run() {
        let home = tempfile::tempdir().unwrap();
        let store = Store { home: home.path().into(), committed: None, fingerprint: String::new() };
        let run = |label| {
            let folder = store.create_run(label).unwrap();
            let mut results = files::parse_results(Path::new("sample"), files::SAMPLE).unwrap();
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
