//! A run's folder. Its name begins with the UTC start time, so that names sort by time.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Once;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use super::made_by::NOTE_FILE;
use super::{RESULTS_FILE, StoreError, folder_error, list_names};
use chrono::{DateTime, NaiveDateTime, Utc};
use consensus_bench_data::escape::{as_typed, printable};
use consensus_bench_data::files;
use consensus_bench_data::results::RunResults;
use consensus_bench_owned::remove_leftovers;
use consensus_bench_process::output::note;

/// The basic ISO 8601 format with milliseconds, as in `20261121T114500.123Z`.
const TIME_FORMAT: &str = "%Y%m%dT%H%M%S%.3fZ";

/// The maximum number of attempts to find a free name for runs with the same label and millisecond.
const MAX_NAME_ATTEMPTS: u32 = 1_000;

/// Above this size of all runs together, the user is told how to prune them.
const LARGE_STORE_BYTES: u64 = 1_000_000_000;

/// The number of earlier runs that a new run visits, on average.
const VISITED_RUNS: usize = 32;

/// The folder of one run, with its results, histograms and reports.
#[derive(Clone, Debug)]
pub struct RunFolder {
    /// The run's id, which is the folder's name.
    pub id: String,
    /// The folder.
    pub path: PathBuf,
    /// The start of the run, in seconds since 1970.
    pub started_unix_s: u64,
}

impl RunFolder {
    /// Creates a folder named after the time and a label. Two runs never share a folder.
    ///
    /// Temporary files that killed runs left in their folders are removed, because the signposts to them may have gone with
    /// a restart of the machine. Most calls look only into the newest runs. One that [visits all](visits_all) also prints
    /// a note if they take much space.
    pub(super) fn create(home: &Path, label: &str) -> Result<RunFolder, StoreError> {
        // A clock before 1970 is wrong, but that need not fail the run.
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let folder = RunFolder::create_at(home, label, now)?;
        let names = list_names(home)?;
        let is_whole = visits_all(names.len());
        let count = if is_whole { names.len() } else { VISITED_RUNS };
        let ids: Vec<_> = names.into_iter().rev().filter(|name| is_id(name)).take(count).collect();
        ids.iter().for_each(|id| remove_leftovers(&home.join(id)));
        if !is_whole {
            return Ok(folder);
        }
        static SIZE_CHECK: Once = Once::new();
        SIZE_CHECK.call_once(|| {
            if let Some(advice) = pruning_advice(home, &ids) {
                note!("{}", printable(&advice));
            }
        });
        Ok(folder)
    }

    fn create_at(home: &Path, label: &str, now: Duration) -> Result<RunFolder, StoreError> {
        std::fs::create_dir_all(home).map_err(|source| folder_error("make", home, source))?;
        let first = format!("{}-{}", format_utc(now), sanitize_label(label));
        let mut attempt = 1;
        loop {
            let id = if attempt == 1 { first.clone() } else { format!("{first}-{attempt}") };
            let path = home.join(&id);
            match std::fs::create_dir(&path) {
                Ok(()) => return Ok(RunFolder { id, path, started_unix_s: now.as_secs() }),
                Err(error) if error.kind() == ErrorKind::AlreadyExists && attempt < MAX_NAME_ATTEMPTS => {
                    attempt += 1
                }
                Err(source) => return Err(folder_error("make", &path, source)),
            }
        }
    }

    /// Returns the start time of the run with this id, to the millisecond, or `None` if `id` is not a run id.
    pub fn started(id: &str) -> Option<SystemTime> {
        let (time, label) = id.split_once('-')?;
        let parsed = NaiveDateTime::parse_from_str(time, TIME_FORMAT).ok()?.and_utc();
        // The parser also accepts shorter forms, which no run has.
        let is_ours = parsed.format(TIME_FORMAT).to_string() == time && super::is_safe_name(label);
        is_ours.then(|| parsed.into())
    }

    /// Returns the path of the results file.
    pub fn results_path(&self) -> PathBuf {
        self.path.join(RESULTS_FILE)
    }

    /// Writes the results so far, atomically.
    pub fn write_results(&self, run: &RunResults) -> Result<(), StoreError> {
        Ok(files::write_results(&self.results_path(), run)?)
    }
}

/// Returns whether a new run visits all earlier ones, in a home with this many entries. The more there are, the more rarely
/// it does, so that the average cost of a start does not grow.
fn visits_all(entries: usize) -> bool {
    entries.is_multiple_of(entries.div_ceil(VISITED_RUNS).next_power_of_two())
}

/// Returns a line that says how to prune these runs, or `None` if they take little space.
fn pruning_advice(home: &Path, ids: &[String]) -> Option<String> {
    let bytes: u64 = ids.iter().map(|id| size_of(&home.join(id))).sum();
    if bytes <= LARGE_STORE_BYTES {
        return None;
    }
    // Cargo runs a bench target in another folder than the user's.
    let home = std::path::absolute(home).ok()?;
    Some(format!(
        "the stored runs take {:.1} GB; to delete those older than a week, but no baseline or history: \
         find -H {} -maxdepth 1 -name '????????T??????.???Z-*' -mtime +6 -exec test -f {{}}/{NOTE_FILE} ';' \
         -exec rm -r {{}} +",
        bytes as f64 / 1e9,
        as_typed(&home.to_string_lossy())
    ))
}

/// Returns the bytes of the files in a folder and below it, without following links.
fn size_of(path: &Path) -> u64 {
    match path.symlink_metadata() {
        Ok(found) if found.is_dir() => {
            std::fs::read_dir(path).into_iter().flatten().flatten().map(|entry| size_of(&entry.path())).sum()
        }
        found => found.map_or(0, |found| found.len()),
    }
}

/// Returns the ids of the runs in a folder, oldest first. Entries with other names are ignored.
pub(super) fn list_ids(home: &Path) -> Result<Vec<String>, StoreError> {
    let mut names = list_names(home)?;
    names.retain(|name| is_id(name));
    Ok(names)
}

/// Returns whether `name` has the form that [`RunFolder::create`] produces.
pub(super) fn is_id(name: &str) -> bool {
    RunFolder::started(name).is_some()
}

/// Makes a label safe for a folder's name by replacing special characters with `-`.
fn sanitize_label(label: &str) -> String {
    let plain = |c: char| if c.is_ascii_alphanumeric() || c == '_' { c } else { '-' };
    let label: String = label.chars().take(60).map(plain).collect();
    if label.is_empty() { "run".into() } else { label }
}

fn format_utc(since_1970: Duration) -> String {
    DateTime::<Utc>::from(UNIX_EPOCH + since_1970).format(TIME_FORMAT).to_string()
}

#[cfg(test)]
mod tests {
    use consensus_bench_owned::Temporary;
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn dates_are_those_of_the_calendar() {
        // The expected values are those of `date -u -d @SECONDS`.
        for (seconds, millis, expected) in [
            (0, 0, "19700101T000000.000Z"),
            (951_782_399, 999, "20000228T235959.999Z"),
            (951_782_400, 0, "20000229T000000.000Z"),
            (951_868_800, 1, "20000301T000000.001Z"),
            (1_709_164_800, 0, "20240229T000000.000Z"),
            (1_735_689_599, 0, "20241231T235959.000Z"),
            (1_795_261_500, 123, "20261121T114500.123Z"),
            (4_107_542_400, 0, "21000301T000000.000Z"),
        ] {
            let since_1970 = Duration::new(seconds, millis * 1_000_000);
            assert_eq!(format_utc(since_1970), expected);
            assert_eq!(RunFolder::started(&format!("{expected}-a-2")), Some(UNIX_EPOCH + since_1970));
        }
        assert!(!is_id("20261121T114500Z-a"));
    }

    #[test]
    fn runs_that_start_in_the_same_millisecond_get_folders_of_their_own() {
        let home = tempfile::tempdir().unwrap();
        let now = Duration::from_millis(1_795_261_500_123);
        let create = || RunFolder::create_at(&home.path().join("new"), "low load/../x", now).unwrap();
        let first = create();
        let second = create();
        let third = create();
        assert_eq!(first.id, "20261121T114500.123Z-low-load----x");
        assert_eq!(second.id, "20261121T114500.123Z-low-load----x-2");
        assert_eq!(third.started_unix_s, 1_795_261_500);
        assert_eq!(list_ids(&home.path().join("new")).unwrap(), [first.id, second.id, third.id]);
    }

    #[cfg(unix)]
    #[test]
    fn new_run_removes_leftovers_of_killed_runs_only() {
        let home = tempfile::tempdir().unwrap();
        let killed = RunFolder::create_at(home.path(), "killed", Duration::ZERO).unwrap();
        let [left, in_use] = [(); 2].map(|()| Temporary::folder_in(&killed.path).unwrap());
        let left = left.abandon();
        std::fs::write(killed.results_path(), "{}").unwrap();
        RunFolder::create(home.path(), "next").unwrap();
        assert!(!left.exists() && in_use.path().exists());
        assert!(killed.results_path().exists());
    }

    #[test]
    fn the_visits_of_a_start_do_not_grow_with_the_home() {
        for runs in [100, 10_000, 100_000] {
            let whole: Vec<usize> = (runs..2 * runs).filter(|&entries| visits_all(entries)).collect();
            assert!(whole.len() >= 8 && whole.iter().sum::<usize>() <= VISITED_RUNS * runs, "{whole:?}");
        }
    }

    #[cfg(unix)]
    #[test]
    fn leftovers_of_a_recent_run_go_at_once_and_those_of_an_old_one_later() {
        let home = tempfile::tempdir().unwrap();
        let create = |second| RunFolder::create_at(home.path(), "old", Duration::from_secs(second)).unwrap();
        let runs: Vec<_> = (0..200).map(create).collect();
        let [old, recent] = [&runs[0], &runs[199]].map(|run| {
            // Any process may follow a signpost, so the leftover is moved away from it.
            let elsewhere = tempfile::tempdir_in(home.path()).unwrap();
            let left = Temporary::folder_in(&elsewhere).unwrap();
            std::fs::rename(&elsewhere, &run.path).unwrap();
            run.path.join(left.abandon().file_name().unwrap())
        });
        RunFolder::create(home.path(), "next").unwrap();
        assert!(old.exists() && !recent.exists());
        (0..7).for_each(|_| drop(RunFolder::create(home.path(), "next").unwrap()));
        assert!(!old.exists());
    }

    #[cfg(unix)]
    #[test]
    fn a_large_store_keeps_its_runs_until_the_user_follows_the_advice() {
        let home = tempfile::Builder::new().prefix("my runs").tempdir().unwrap();
        let home = home.path();
        let make_old = |folder: &Path| std::fs::File::open(folder).unwrap().set_modified(UNIX_EPOCH).unwrap();
        for second in 0..15 {
            let run = RunFolder::create_at(home, "old", Duration::from_secs(second)).unwrap();
            // The file is sparse, and so takes no space.
            std::fs::File::create(run.results_path()).unwrap().set_len(LARGE_STORE_BYTES / 10).unwrap();
            crate::note_program(&run.path);
            make_old(&run.path);
        }
        let baselines = home.join("baselines");
        std::fs::create_dir(&baselines).unwrap();
        make_old(&baselines);
        let new = RunFolder::create(home, "new").unwrap();
        let ids = list_ids(home).unwrap();
        assert_eq!(ids.len(), 16);
        assert_eq!(pruning_advice(home, &ids[..9]), None);

        let advice = pruning_advice(home, &ids).unwrap();
        let users = RunFolder::create_at(home, "notes", Duration::ZERO).unwrap();
        make_old(&users.path);
        let (_, command) = advice.split_once(": ").unwrap();
        assert!(std::process::Command::new("sh").args(["-c", command]).status().unwrap().success());
        assert_eq!(list_ids(home).unwrap(), [users.id, new.id]);
        assert!(baselines.exists());
    }

    #[test]
    fn other_folders_are_not_runs() {
        for name in [
            "baselines",
            "20261121T114500.123Z",
            "20261121T114500.123Z-",
            "20261121-x",
            "20261121T114500.123Z-a/b",
        ] {
            assert!(!is_id(name), "{name}");
        }
        assert!(is_id("20261121T114500.123Z-quick"));
        let made = RunFolder::started("20261121T114500.123Z-quick").unwrap();
        assert_eq!(made.duration_since(UNIX_EPOCH).unwrap(), Duration::from_millis(1_795_261_500_123));
        assert_eq!(RunFolder::started("20261399T114500.123Z-quick"), None);
        assert_eq!(RunFolder::started("report"), None);
    }

    proptest! {
        #[test]
        fn every_label_yields_a_valid_run_id(label in any::<String>()) {
            let id = format!("{}-{}", format_utc(Duration::ZERO), sanitize_label(&label));
            prop_assert!(is_id(&id));
        }

        #[test]
        fn no_name_makes_the_check_panic(name in any::<String>()) {
            is_id(&name);
        }
    }
}
