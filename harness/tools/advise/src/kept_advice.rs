//! Stores advice in a run's folder, and gathers the context for advice from profiles and the history.

use std::collections::BTreeMap;
use std::path::Path;

use crate::code_advice::{self, ReadProfile};
use crate::measured::without_disturbed_verdict;
use consensus_bench_data::files::{Document, FileError};
use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::results::{Advice, Evidence, Recommendation, RunResults, ScenarioResult};
use consensus_bench_run::bottlenecks::{Background, TopFunctions, background_key};
use consensus_bench_stats::median;
use consensus_bench_store::Store;

use consensus_bench_history::{History, Lookback};
use consensus_bench_profile::{
    AllocationSite, Attribution, CodePlace, CpuShare, FoundAllocations, FoundProfile, WorkCategory,
    allocations_of, is_profile_of, profiles_of,
};

/// The number of functions that are named for each kind of work.
const MAX_FUNCTIONS_PER_KIND: usize = 3;
/// The minimum number of earlier runs whose median counts as the usual value.
const MIN_EARLIER_RUNS: usize = 3;
/// The maximum number of earlier runs that are read for a row.
const MAX_EARLIER_RUNS: u32 = 20;

/// The name of the file with a run's advice, in the run's folder.
pub(crate) const ADVICE_FILE: &str = "advice.json";

const ADVICE_DOCUMENT: Document = Document { what: "advice on a run", version: 1 };

/// Writes a run's advice into its folder atomically.
pub fn write(folder: &Path, advice: &Advice) -> Result<(), FileError> {
    ADVICE_DOCUMENT.write(&folder.join(ADVICE_FILE), advice)
}

/// Reads the advice in a run's folder, or returns `None` if there is none. A stored verdict that is based on disturbed
/// blocks is withdrawn.
pub fn read(folder: &Path) -> Result<Option<Advice>, FileError> {
    let mut advice: Advice = match ADVICE_DOCUMENT.read_or_older(&folder.join(ADVICE_FILE)) {
        Err(FileError::Missing { .. }) => return Ok(None),
        read => read?,
    };
    for one in &mut advice.recommendations {
        one.status = without_disturbed_verdict(one.status.clone());
    }
    Ok(Some(advice))
}

/// Gathers the context of each row of a run from its profiles and the history. Disturbed profiles are ignored.
pub fn background_of(folder: &Path, run: &RunResults, store: &Store) -> Background {
    let mut background = Background::default();
    let profiles = usable_profiles(run, folder, store);
    let allocations = allocations_of(run, folder, store);
    // The history only refines the advice that the counts give anyway, so an unreadable one is left out.
    let history = History::open_existing(&store.history_path()).ok().flatten();
    for row in &run.results {
        let key = background_key(row);
        let profile = profiles.iter().find(|found| is_profile_of(&found.attribution.profiled, row));
        if let Some(found) = profile.filter(|found| found.attribution.disturbed.is_empty()) {
            add_profile(&mut background, &key, found);
        }
        if let Some(found) = allocations.iter().find(|found| is_profile_of(&found.sites.profiled, row)) {
            background.places.entry(key.clone()).or_default().allocations = allocation_sites(found);
        }
        if let Some(history) = &history {
            background.usual.insert(key, usual_allocations(history, run, row));
        }
    }
    background
}

fn add_profile(background: &mut Background, key: &(String, String), found: &FoundProfile) {
    let profile = &found.attribution;
    let source = code_advice::source(&found.files, profile);
    // If the profile has per-function costs, the advice on code is given separately.
    let protocol = match found.files.places() {
        Ok(Some(places)) => costliest_functions(&places, &source),
        _ => {
            let shares = profile.kinds.iter().map(|kind| (kind.of.name().to_string(), kind.lower));
            background.work_shares.insert(key.clone(), shares.collect());
            functions_of_kinds(profile, &[WorkCategory::ProtocolLogic, WorkCategory::Encoding], &source)
        }
    };
    let encoding = functions_of_kinds(profile, &[WorkCategory::Encoding], &source);
    background.places.insert(key.clone(), TopFunctions { protocol, encoding, allocations: Vec::new() });
}

/// Returns the functions that allocate most.
fn allocation_sites(found: &FoundAllocations) -> Vec<Evidence> {
    let place = |site: &AllocationSite| Evidence {
        what: site.function.clone(),
        value: site.allocations_per_commit,
        threshold: None,
        unit: "allocations/commit".into(),
        source: format!("profile of allocations {}", found.run),
    };
    found.sites.beside_harness().take(MAX_FUNCTIONS_PER_KIND).map(place).collect()
}

/// Returns advice on code, based on the profiles that match a run.
pub fn on_code(folder: &Path, run: &RunResults, store: &Store) -> Vec<Recommendation> {
    let mut by_protocol = BTreeMap::<String, Vec<ReadProfile>>::new();
    for found in usable_profiles(run, folder, store) {
        by_protocol
            .entry(found.attribution.profiled.protocol.clone())
            .or_default()
            .extend(ReadProfile::of(&found));
    }
    by_protocol.values().flat_map(|read| code_advice::of_profiles(read)).collect()
}

/// Returns those profiles of a run that are of the running program, or of the run's commit without any changes.
fn usable_profiles(run: &RunResults, folder: &Path, store: &Store) -> Vec<FoundProfile> {
    let is_clean = run.manifest.commit.as_ref().is_some_and(|commit| !commit.ends_with('+'));
    let mut all = profiles_of(run, folder, store);
    all.retain(|found| {
        is_clean && found.attribution.profiled.commit == run.manifest.commit
            || code_advice::is_of_this_build(found)
    });
    all
}

/// Returns the author's most expensive functions, including the libraries that they call.
fn costliest_functions(places: &consensus_bench_profile::FunctionCosts, source: &str) -> Vec<Evidence> {
    let place = |place: CodePlace| Evidence {
        what: format!("{} {}", place.place(), place.name),
        value: place.alone.share.value,
        threshold: None,
        unit: "of the CPU time".into(),
        source: source.into(),
    };
    places.to_change().into_iter().take(MAX_FUNCTIONS_PER_KIND).map(place).collect()
}

/// Returns the functions that do these kinds of work, with their shares of the CPU time.
fn functions_of_kinds(profile: &Attribution, kinds: &[WorkCategory], source: &str) -> Vec<Evidence> {
    let place = |function: &CpuShare<String>| Evidence {
        what: function.of.clone(),
        value: function.share,
        threshold: None,
        unit: "of the CPU time".into(),
        source: source.into(),
    };
    profile.functions_of(kinds).take(MAX_FUNCTIONS_PER_KIND).map(place).collect()
}

/// Returns the median allocations per commit of the last undisturbed runs before `run` that have the row's work and
/// settings, in virtual time for each combination.
fn usual_allocations(history: &History, run: &RunResults, row: &ScenarioResult) -> BTreeMap<String, f64> {
    let keys = row.metrics.iter().map(|metric| &metric.key);
    let metrics: Vec<&str> =
        keys.filter(|key| key.is(metric::ALLOCATIONS_PER_COMMIT)).map(Key::name).collect();
    if metrics.is_empty() {
        return BTreeMap::new();
    }
    // The start is rounded down to a second.
    let before_unix_ms = i64::try_from(run.started_unix_s.saturating_add(1).saturating_mul(1_000)).ok();
    let lookback = Lookback { metrics, before_unix_ms, limit: Some(MAX_EARLIER_RUNS), with_disturbed: false };
    let mut by_metric: BTreeMap<String, Vec<f64>> = BTreeMap::new();
    for one in history.series_like(row, &lookback).unwrap_or_default() {
        let earlier = one.observations.iter().filter(|seen| seen.run_id != run.run_id);
        by_metric.entry(one.metric).or_default().extend(earlier.map(|seen| seen.value));
    }
    by_metric.retain(|_, values| values.len() >= MIN_EARLIER_RUNS);
    by_metric.into_iter().filter_map(|(name, mut values)| Some((name, median(&mut values)?))).collect()
}

#[cfg(test)]
mod tests;
