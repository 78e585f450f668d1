//! `consensus-bench baseline exact`: computes the exact counts and writes the file to commit. If one protocol fails,
//! the rows of the others are still written.

use std::path::Path;

use consensus_bench_compare::verdict::{Fact, split_row};
use consensus_bench_data::exact_values::{ExactValues, row_of};
use consensus_bench_data::files::FileError;
use consensus_bench_data::results::Outcome;
use consensus_bench_gate::{Counts, counted_scenarios, reason_not_countable};
use consensus_bench_load::interrupt;
use consensus_bench_process::exit::{EXIT_OK, EXIT_TOOL, EXIT_UNSAFE, print_violations, unless_interrupted};
use consensus_bench_process::output::{note, say};
use consensus_bench_run::suite::Suite;
use consensus_bench_store::{Store, StoreError};

use super::super::failure::Failure;
use super::super::step_line;
use consensus_bench_compare::policy::workspace_policy;

/// The maximum number of violations printed for a row. The same violation may recur under every seed.
const MAX_PRINTED_VIOLATIONS: usize = 3;
/// The marker that starts a git merge conflict.
const CONFLICT_MARKER: &[u8] = b"<<<<<<< ";

/// The protocols that are not counted, each with the reason.
type Refusals = Vec<(String, String)>;

pub(super) fn write_counts(suite: &Suite, store: &Store, protocols: &[String]) -> Result<u8, Failure> {
    // Read the file first, so that errors are reported before anything is counted.
    let before = read_committed(store, protocols.is_empty())?;
    let (policy, _) = workspace_policy(store, None)?;
    let scenarios = counted_scenarios(&policy)?;
    scenarios.iter().flat_map(|scenario| suite.sizes_left_out(scenario)).for_each(|which| note!("{which}"));
    let line = step_line();
    let (steady, refused) = partition_countable(&suite.select(protocols)?);
    let counts = match steady.is_empty() {
        // An empty list of names would select every protocol.
        true => Counts::default(),
        false => Counts::all(&suite.select(&steady)?, &policy, |what| line.set_message(what))?,
    };
    drop(line);
    let counted = &counts;
    if interrupt::requested() {
        let broken: Vec<_> =
            counted.rows.iter().filter(|one| one.outcome == Outcome::Unsafe).cloned().collect();
        let code = report_uncounted(&Counts::from(broken), &Vec::new());
        note!("interrupted: the committed counts are unchanged");
        return Ok(unless_interrupted(code));
    }
    let code = report_uncounted(counted, &refused);
    // Counting all protocols drops the rows of removed protocols. A protocol that failed keeps its old row.
    let is_of_another = |row: &str| {
        let protocol = split_row(row).1.unwrap_or_default();
        let is_it = |name: &String| name == protocol || protocol.split(':').next() == Some(name);
        !protocols.is_empty() && !protocols.iter().any(is_it)
    };
    let keeps = |row: &str| is_of_another(row) || has_failed(row, counted, &refused);
    let values = before.only(keeps).with(counts.values().without_zeros());
    let has_new_counts = code == EXIT_OK || counted.values().rows().next().is_some();
    let is_written = has_new_counts && values.rows().next().is_some();
    if is_written {
        say!("{}", store.write_exact_baseline(&values)?.display());
    }
    match (code, is_written) {
        (EXIT_OK, _) => {}
        (_, true) => note!("the file was written without new counts for the rows above"),
        (_, false) => note!("no file was written"),
    }
    Ok(code)
}

/// Reads the committed counts, which are empty if the file does not exist yet. When `all` protocols are counted, an
/// unreadable file is replaced. A file with a merge conflict is always an error, because it may hold other people's
/// changes.
fn read_committed(store: &Store, all: bool) -> Result<ExactValues, Failure> {
    if store.committed.is_none() {
        return Err(StoreError::NoWorkspace.into());
    }
    match store.exact_baseline() {
        Err(StoreError::File(FileError::Missing { .. })) => Ok(ExactValues::default()),
        Err(StoreError::File(FileError::NotJson { path, .. })) if has_conflict(&path) => {
            let path = path.display();
            Err(Failure::baseline(format!(
                "{path} has an unresolved conflict: choose one side, as with `git checkout --theirs {path}`, and count \
                 again"
            )))
        }
        Err(StoreError::File(_)) if all => Ok(ExactValues::default()),
        read => Ok(read?),
    }
}

fn has_conflict(path: &Path) -> bool {
    let text = std::fs::read(path).unwrap_or_default();
    text.split(|&byte| byte == b'\n').any(|line| line.starts_with(CONFLICT_MARKER))
}

/// Returns the names of the deterministic protocols, and the other protocols with the reason why they are not counted.
/// Counts that vary under the same seed cannot serve as a baseline.
fn partition_countable(suite: &Suite) -> (Vec<String>, Refusals) {
    let mut steady = Vec::new();
    let mut refused = Vec::new();
    for registration in suite.all() {
        let name = registration.name.clone();
        match reason_not_countable(registration) {
            Some(why) => refused.push((name, why)),
            None => steady.push(name),
        }
    }
    (steady, refused)
}

/// Prints the protocols and rows that have no counts, with the reasons, and returns the exit code.
fn report_uncounted(counted: &Counts, refused: &Refusals) -> u8 {
    let mut code = EXIT_OK;
    for (name, why) in refused {
        note!("{name} is not counted: {why}");
        code = EXIT_TOOL;
    }
    for result in &counted.rows {
        let row = row_of(result);
        match &result.outcome {
            Outcome::Completed => {}
            Outcome::Unsafe => {
                let violations = &result.safety.violations;
                print_violations(&row, &violations[..violations.len().min(MAX_PRINTED_VIOLATIONS)]);
                code = EXIT_UNSAFE;
            }
            Outcome::Failed { reason } => {
                note!("{row} is not counted: it failed: {reason}");
                code = code.max(EXIT_TOOL);
            }
            Outcome::Interrupted => note!("{row} is not counted: it was interrupted"),
        }
    }
    // The gate blocks a workload that has counts and fails, so a failure needs no exit code here.
    for (one, (fact, reason)) in counted.workloads.iter().filter_map(|one| Some((one, one.failure()?))) {
        if matches!(fact, Fact::Violation(_)) {
            print_violations(&one.row(), &[reason]);
            code = EXIT_UNSAFE;
        } else {
            note!("{} is not counted: {reason}", one.row());
        }
    }
    counted.not_simulated().iter().for_each(|why| say!("not counted: {why}"));
    code
}

/// Returns whether a row could not be counted in this run. `row` is `scenario/protocol`, optionally with a seed.
fn has_failed(row: &str, counted: &Counts, refused: &Refusals) -> bool {
    let protocol = split_row(row).1;
    refused.iter().any(|(name, _)| Some(name.as_str()) == protocol)
        || counted.had_no_time_for(row)
        || counted.workloads.iter().any(|one| one.failure().is_some() && one.row() == row)
        || counted.rows.iter().any(|result| result.outcome != Outcome::Completed && row_of(result) == row)
}

#[cfg(test)]
#[path = "../../../../protocols/protocol-conformance/tests/toy/mod.rs"]
mod toy;

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::fs;
    use std::sync::Arc;
    use std::time::Instant;

    use consensus_bench_compare::policy::Policy;
    use consensus_bench_gate::count_rows;
    use consensus_bench_run::stoppable;

    use super::toy::{Slip, WithSlip};
    use super::*;

    const POLICY: &str = "[exact]\nscenarios = [\"cost\"]\nseeds = []\nseeded_scenarios = []\n";

    /// Creates a workspace without committed counts.
    fn workspace() -> (tempfile::TempDir, Store) {
        let folder = tempfile::tempdir().unwrap();
        let root = folder.path();
        for name in ["baselines", "ci"] {
            fs::create_dir(root.join(name)).unwrap();
        }
        fs::write(root.join("ci/policy.toml"), POLICY).unwrap();
        let committed = Some(root.join("baselines"));
        let store = Store { home: root.join("home"), committed, fingerprint: "0f3a9c21d4e7".into() };
        (folder, store)
    }

    fn suite() -> Suite {
        let mut suite = Suite::default();
        for (name, slip) in
            [("good", Slip::None), ("fails", Slip::NoClusterOf(7)), ("varies", Slip::RandomOrder)]
        {
            suite.register(name, Arc::new(WithSlip(slip)), BTreeMap::new()).unwrap();
        }
        suite
    }

    fn rows(store: &Store) -> Vec<String> {
        store.exact_baseline().unwrap().rows().map(String::from).collect()
    }

    #[test]
    fn counts_are_written_although_other_protocols_fail() {
        let (_folder, store) = workspace();
        assert_eq!(write_counts(&suite(), &store, &["good".into()]).unwrap(), EXIT_OK);
        assert_eq!(rows(&store), ["cost/good"]);

        // Protocols that fail keep their rows, and protocols that left the suite lose theirs.
        let value = |row: &str| (row.to_string(), "messages".to_string(), 1.0);
        let before = ["cost/fails", "cost/gone", "cost/varies"].map(value);
        store.write_exact_baseline(&before.into_iter().collect()).unwrap();
        assert_eq!(write_counts(&suite(), &store, &[]).unwrap(), EXIT_TOOL);
        assert_eq!(rows(&store), ["cost/fails", "cost/good", "cost/varies"]);
        let counted = store.exact_baseline().unwrap();
        assert_eq!(counted.get("cost/fails", "messages"), Some(1.0));
        // One message goes to and one from each of two backups, even if commands are in flight when counting starts or
        // ends.
        for clients in [1, 64] {
            let name = format!("lan_replicas_3_clients_{clients}_messages_per_commit");
            assert_eq!(counted.get("cost/good", &name), Some(4.0), "{name}");
        }
    }

    #[test]
    fn row_skipped_by_time_limit_keeps_its_committed_counts() {
        let scenarios = counted_scenarios(&Policy::parse(Path::new("policy.toml"), POLICY).unwrap()).unwrap();
        let suite = suite().select(&["good".into()]).unwrap();
        let counted = |limit| {
            stoppable(limit, || Counts::from(count_rows(&suite, &scenarios, |_| {}).unwrap())).unwrap()
        };
        let none = Refusals::new();
        assert!(has_failed("cost/good", &counted(Some(Instant::now())), &none));
        assert!(!has_failed("cost/good", &counted(None), &none));
    }

    #[test]
    fn a_conflict_is_named_before_anything_is_counted() {
        let (folder, store) = workspace();
        let path = folder.path().join("baselines/exact.json");
        let text = "{\n<<<<<<< HEAD\n  \"schema_version\": 1,\n=======\n>>>>>>> other\n}\n";
        fs::write(&path, text).unwrap();
        for protocols in [vec![], vec!["good".to_string()]] {
            let error = write_counts(&suite(), &store, &protocols).unwrap_err().to_string();
            assert!(error.contains("exact.json has an unresolved conflict: choose one side"), "{error}");
            assert_eq!(fs::read_to_string(&path).unwrap(), text);
        }
        fs::write(&path, "cut off").unwrap();
        assert!(write_counts(&suite(), &store, &["good".into()]).is_err(), "others' rows would be lost");
    }
}
