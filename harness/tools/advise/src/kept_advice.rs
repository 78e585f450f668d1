//! Stores advice in a run's folder, and gathers the context for advice from profiles and the history.

use std::collections::BTreeMap;
use std::path::Path;

use crate::code_advice::{self, ReadProfile};
use crate::measured::without_disturbed_verdict;
use consensus_bench_data::files::{Document, FileError};
use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::results::{Advice, Evidence, Recommendation};
use consensus_bench_data::row::{Row, Run};
use consensus_bench_run::findings::{Background, TopFunctions};
use consensus_bench_stats::median;
use consensus_bench_store::Store;

use consensus_bench_history::{Filter, History, SeriesOptions};
use consensus_bench_profile::{
    AllocationSite, Attribution, CodePlace, CpuShare, FoundProfile, WorkCategory, allocations_of, profiles_of,
};

/// The number of functions that are named for each kind of work.
const MAX_FUNCTIONS_PER_KIND: usize = 3;
/// The minimum number of earlier runs whose median counts as the usual value.
const MIN_EARLIER_RUNS: usize = 3;

/// The name of the file with a run's advice, in the run's folder.
pub const ADVICE_FILE: &str = "advice.json";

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

/// Gathers the context of a run from its profiles and the history. Disturbed profiles are ignored.
pub fn background_of(folder: &Path, run: &Run, store: &Store) -> Background {
    let mut background = Background::default();
    for found in usable_profiles(run, folder, store) {
        let profile = found.attribution;
        if profile.disturbed.is_empty() {
            let key = (profile.profiled.protocol.clone(), profile.profiled.scenario.clone());
            let source = code_advice::source(&found.files, &profile);
            // If the profile has per-function costs, the advice on code is given separately.
            let protocol = match found.files.places() {
                Ok(Some(places)) => costliest_functions(&places, &source),
                _ => {
                    let shares = profile.kinds.iter().map(|kind| (kind.of.name().to_string(), kind.lower));
                    background.work_shares.insert(key.clone(), shares.collect());
                    functions_of_kinds(
                        &profile,
                        &[WorkCategory::ProtocolLogic, WorkCategory::Encoding],
                        &source,
                    )
                }
            };
            let places = TopFunctions {
                protocol,
                encoding: functions_of_kinds(&profile, &[WorkCategory::Encoding], &source),
                allocations: Vec::new(),
            };
            background.places.insert(key, places);
        }
    }
    for found in allocations_of(run, folder, store) {
        let place = |site: &AllocationSite| Evidence {
            what: site.function.clone(),
            value: site.allocations_per_commit,
            threshold: None,
            unit: "allocations/commit".into(),
            source: format!("profile of allocations {}", found.run),
        };
        let key = (found.sites.profiled.protocol.clone(), found.sites.profiled.scenario.clone());
        let sites = found.sites.beside_harness().take(MAX_FUNCTIONS_PER_KIND).map(place);
        background.places.entry(key).or_default().allocations = sites.collect();
    }
    background.usual = usual_allocations(run, store);
    background
}

/// Returns advice on code, based on the profiles that match a run.
pub fn on_code(folder: &Path, run: &Run, store: &Store) -> Vec<Recommendation> {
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
fn usable_profiles(run: &Run, folder: &Path, store: &Store) -> Vec<FoundProfile> {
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

/// Returns the median allocations per commit of earlier undisturbed runs with the same scenario and settings, in
/// virtual time for each combination. The result is empty if the history cannot be read, because the history only
/// refines the advice that the counts give anyway.
fn usual_allocations(run: &Run, store: &Store) -> BTreeMap<(String, String), BTreeMap<String, f64>> {
    let Ok(Some(history)) = History::open_existing(&store.history_path()) else {
        return BTreeMap::new();
    };
    let options = SeriesOptions::default();
    let of = |row: &Row| {
        let protocol = row.protocol.clone();
        let scenario = row.plan.name.clone();
        let key = (protocol.clone(), scenario.clone());
        let filter = Filter { protocol: Some(protocol), scenario: Some(scenario), ..Filter::default() };
        let all = history.series(&filter, &options).ok()?.series;
        let alike = all.iter().filter(|one| {
            Key::parse(&one.metric).is(metric::ALLOCATIONS_PER_COMMIT)
                && (&one.scenario, &one.settings) == (&row.plan, &row.settings)
        });
        let mut by_metric: BTreeMap<String, Vec<f64>> = BTreeMap::new();
        for one in alike {
            let earlier = one.observations.iter().filter(|seen| seen.run_id != run.run_id);
            by_metric.entry(one.metric.clone()).or_default().extend(earlier.map(|seen| seen.value));
        }
        by_metric.retain(|_, values| values.len() >= MIN_EARLIER_RUNS);
        let medians =
            by_metric.into_iter().filter_map(|(name, mut values)| Some((name, median(&mut values)?)));
        Some((key, medians.collect()))
    };
    run.rows.iter().filter_map(of).collect()
}

#[cfg(test)]
mod tests;
