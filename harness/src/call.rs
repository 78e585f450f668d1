//! The targets of one `cargo bench`: each is its own process, and the user wants one answer.
//!
//! They know each other by cargo's process, which is the parent of all. Each leaves the answer as far as it goes, so
//! that one which fails loses nothing; the last one also prints it.

pub(crate) mod targets;

use std::path::Path;

use consensus_bench_data::caller::{calling_cargo, command_line};
use consensus_bench_data::files::{Document, FileError};
use consensus_bench_data::store::{RESULTS_FILE, Store};
use consensus_bench_gate::baseline::Deferred;
use serde::{Deserialize, Serialize};

use self::targets::{Asked, own_name};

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
    /// What they left to the comparison with a baseline.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    deferred: Vec<Deferred>,
}

impl Call {
    /// The call that this process is a part of; none when no cargo started it.
    pub fn of_this_process() -> Option<Call> {
        let (process, started_unix_s) = calling_cargo()?;
        Some(Call { process, started_unix_s })
    }

    /// Whether this process ends the call, as far as runs go; none when that can't be known. Cargo stops at a target that
    /// fails, unless it is asked to go on.
    pub(crate) fn ends_here(self, has_failed: bool) -> Option<bool> {
        let asked = Asked::parse(&command_line(self.process)?)?;
        if has_failed && !asked.goes_on {
            return Some(true);
        }
        asked.ends_with(&own_name()?, Path::new(&std::env::var_os("CARGO_MANIFEST_DIR")?))
    }

    /// Whether cargo runs the usual targets, because none is named.
    pub(crate) fn runs_all_targets(self) -> bool {
        command_line(self.process)
            .and_then(|line| Asked::parse(&line))
            .is_some_and(|asked| asked.names_none())
    }

    /// The runs that the call made so far, in their order.
    pub(crate) fn runs(self, store: &Store) -> Vec<String> {
        self.made(store).runs
    }

    /// What its targets so far have left to the comparison with a baseline.
    pub(crate) fn deferred(self, store: &Store) -> Vec<Deferred> {
        self.made(store).deferred
    }

    /// Leaves a scenario to that comparison.
    pub(crate) fn defer(self, store: &Store, scenario: Deferred) -> Result<(), FileError> {
        let mut made = self.made(store);
        made.deferred.push(scenario);
        RUNS.write(&store.home.join(FILE), &made)
    }

    fn made(self, store: &Store) -> Made {
        let nothing = Made { call: self, runs: Vec::new(), deferred: Vec::new() };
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
    use consensus_bench_data::files;

    use super::*;

    #[test]
    fn the_runs_of_one_call_are_together_and_another_call_starts_anew() {
        let home = tempfile::tempdir().unwrap();
        let store = Store { home: home.path().into(), committed: None, fingerprint: String::new() };
        let call = Call { process: 7, started_unix_s: 100 };
        assert_eq!(call.add(&store, "a").unwrap(), ["a"]);
        assert_eq!(call.add(&store, "b").unwrap(), ["a", "b"]);
        assert_eq!(call.runs(&store), ["a", "b"]);
        let later = Call { started_unix_s: 101, ..call };
        assert!(later.runs(&store).is_empty());
        assert_eq!(later.add(&store, "c").unwrap(), ["c"]);
        // Files of before they had a version are read as well.
        let text = std::fs::read_to_string(home.path().join(FILE)).unwrap();
        assert!(text.contains("\"schema_version\": 1,"), "{text}");
        std::fs::write(home.path().join(FILE), text.replace("\"schema_version\": 1,", "")).unwrap();
        assert_eq!(later.runs(&store), ["c"]);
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
