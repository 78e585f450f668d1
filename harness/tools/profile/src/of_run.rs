//! Matches profiles to the results of a run. This is needed because runs and profiles are made by separate commands.

use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use consensus_bench_data::results::{RunResults, ScenarioResult};
use consensus_bench_store::{RunFolder, Store};

use super::allocations::ALLOCATIONS_FILE;
use super::{AllocationSites, Attribution, PROFILE_FOLDER, ProfileFiles, ProfiledBuild, ProfiledWorkload};

/// A profile with its numbers.
#[derive(Clone, Debug)]
pub struct FoundProfile {
    /// The profile's files.
    pub files: ProfileFiles,
    /// The profile's numbers.
    pub attribution: Attribution,
}

/// An allocation profile, with the run that it belongs to.
#[derive(Clone, Debug)]
pub struct FoundAllocations {
    /// The name of the run's folder.
    pub run: String,
    /// The allocation sites.
    pub sites: AllocationSites,
}

/// The profiles in a store. They are read once, however many runs are matched with them.
pub struct StoredProfiles(Vec<Stored<FoundProfile>>);

/// A profile of either kind, with its origin.
struct Stored<F> {
    found: F,
    run_folder: PathBuf,
    /// The id of the run that has taken it.
    taken_by: Option<String>,
}

impl StoredProfiles {
    /// Reads the profiles of all runs. Unreadable ones are ignored.
    pub fn read(store: &Store) -> StoredProfiles {
        StoredProfiles(read_all(store, read_profile))
    }

    /// Returns at most one profile for each of a run's results. The profile must have the same protocol, scenario,
    /// settings, commit and machine. One that the run has taken is preferred, and otherwise the one nearest in time.
    pub fn of(&self, run: &RunResults, folder: &Path) -> Vec<FoundProfile> {
        nearest_matches(run, read_profile(folder), &self.0, |found| &found.attribution.profiled)
    }
}

/// Returns the [profiles of a run](StoredProfiles::of).
pub fn profiles_of(run: &RunResults, folder: &Path, store: &Store) -> Vec<FoundProfile> {
    StoredProfiles::read(store).of(run, folder)
}

/// Returns the allocation profiles of a run's results, found in the same way as by `profiles_of`.
pub fn allocations_of(run: &RunResults, folder: &Path, store: &Store) -> Vec<FoundAllocations> {
    let stored = read_all(store, read_allocations);
    nearest_matches(run, read_allocations(folder), &stored, |found| &found.sites.profiled)
}

fn read_all<F>(store: &Store, found_in: impl Fn(&Path) -> Option<F>) -> Vec<Stored<F>> {
    let mut all = Vec::new();
    for run_folder in store.run_folders() {
        let Some(found) = found_in(&run_folder) else { continue };
        let taken_by = ProfiledBuild::read(&run_folder.join(PROFILE_FOLDER)).taken_by;
        all.push(Stored { found, run_folder, taken_by });
    }
    all
}

/// Returns the best match for each row. `own` is the profile in the run's folder, which takes precedence.
fn nearest_matches<F: Clone>(
    run: &RunResults,
    own: Option<F>,
    stored: &[Stored<F>],
    profiled: impl Fn(&F) -> &ProfiledWorkload,
) -> Vec<F> {
    let distance =
        |one: &&Stored<F>| (one.taken_by.as_ref() != Some(&run.run_id), time_between(run, &one.run_folder));
    let mut all = Vec::new();
    for row in &run.results {
        let matches = |found: &F| matches_result(profiled(found), run, row);
        // Of equally near ones, this is the first in the order of the folders' names, which sort by time.
        let nearest = stored.iter().filter(|one| matches(&one.found)).min_by_key(distance);
        all.extend(own.as_ref().filter(|own| matches(own)).or(nearest.map(|one| &one.found)).cloned());
    }
    all
}

fn read_profile(run_folder: &Path) -> Option<FoundProfile> {
    let files = ProfileFiles { folder: run_folder.join(PROFILE_FOLDER) };
    let attribution = files.attribution().ok()?;
    Some(FoundProfile { files, attribution })
}

fn read_allocations(run_folder: &Path) -> Option<FoundAllocations> {
    let sites = AllocationSites::read(&run_folder.join(PROFILE_FOLDER).join(ALLOCATIONS_FILE)).ok()?;
    Some(FoundAllocations { run: run_folder.file_name()?.to_string_lossy().into_owned(), sites })
}

/// Returns the time between a run and a folder's creation, or the maximum if the folder's name has no time.
fn time_between(run: &RunResults, folder: &Path) -> Duration {
    let made = folder.file_name().and_then(|name| RunFolder::started(&name.to_string_lossy()));
    // A results file may hold a time that `SystemTime` cannot represent.
    let started = SystemTime::UNIX_EPOCH.checked_add(Duration::from_secs(run.started_unix_s));
    made.zip(started).map_or(Duration::MAX, |(made, started)| {
        made.duration_since(started).or_else(|_| started.duration_since(made)).unwrap_or(Duration::MAX)
    })
}

fn matches_result(profiled: &ProfiledWorkload, run: &RunResults, row: &ScenarioResult) -> bool {
    let is_known_commit = profiled.commit.is_some() && run.manifest.commit.is_some();
    let same_code = !is_known_commit || profiled.commit == run.manifest.commit;
    let here = run.manifest.machine.fingerprint.as_str();
    let same_machine = profiled.machine.is_empty() || profiled.machine == here;
    is_profile_of(profiled, row) && same_code && same_machine
}

/// Returns whether the row's protocol and scenario were profiled, with the row's settings.
pub fn is_profile_of(profiled: &ProfiledWorkload, row: &ScenarioResult) -> bool {
    (&profiled.protocol, &profiled.scenario, &profiled.settings)
        == (&row.protocol, &row.scenario.name, &row.settings)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use consensus_bench_data::files::read_results;

    use super::*;
    use crate::{Frame, Samples, Stack, attribute};

    /// Writes a profile of raft-rs at `commit` into the folder of run `id`.
    fn profile(store: &Store, id: &str, commit: &str, settings: &[(&str, f64)]) {
        let settings: BTreeMap<String, f64> =
            settings.iter().map(|(name, value)| (name.to_string(), *value)).collect();
        let profiled = ProfiledWorkload {
            scenario: "resources".into(),
            protocol: "raft-rs".into(),
            settings,
            commit: Some(commit.into()),
            ..ProfiledWorkload::default()
        };
        let frames = vec![Frame { function: "raft::raft::step".into(), file: String::new() }];
        let stacks = vec![Stack { thread: "cluster".into(), frames, samples: 400 }];
        let samples = Samples { stacks, cpu_s: Some(1.0), wall_s: 1.0, ..Samples::default() };
        let folder = store.home.join(id).join(PROFILE_FOLDER);
        ProfileFiles::write(&folder, &samples, &attribute(&samples, profiled, None)).unwrap();
    }

    #[test]
    fn result_gets_the_nearest_matching_profile() {
        let home = tempfile::tempdir().unwrap();
        let store = Store { home: home.path().into(), committed: None, fingerprint: String::new() };
        let stored = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/it/report-run/results.json");
        let mut run = read_results(Path::new(stored)).unwrap();
        run.manifest.commit = Some("a".into());
        run.started_unix_s = 1_795_262_400; // 2026-11-21T12:00:00Z
        let found = |run: &RunResults| -> Vec<String> {
            let folder = home.path().join("own");
            let folders = profiles_of(run, &folder, &store).into_iter().map(|found| found.files.folder);
            folders.map(|path| path.strip_prefix(home.path()).unwrap().display().to_string()).collect()
        };
        assert_eq!(found(&run), Vec::<String>::new());
        profile(&store, "20261121T090000.000Z-profile", "a", &[]);
        profile(&store, "20261121T120500.000Z-profile", "a", &[]);
        profile(&store, "20261121T120001.000Z-profile", "b", &[]);
        profile(&store, "20261121T120002.000Z-profile", "a", &[("batch", 1.0)]);
        assert_eq!(found(&run), ["20261121T120500.000Z-profile/profile"]);
        run.started_unix_s -= 3 * 3_600;
        assert_eq!(found(&run), ["20261121T090000.000Z-profile/profile"]);
        run.manifest.commit = Some("b".into());
        assert_eq!(found(&run), ["20261121T120001.000Z-profile/profile"]);
        // A profile in the run's own folder takes precedence.
        profile(&store, "own", "b", &[]);
        assert_eq!(found(&run), ["own/profile"]);
        run.results.retain(|result| result.protocol != "raft-rs");
        assert_eq!(found(&run), Vec::<String>::new());
    }
}
