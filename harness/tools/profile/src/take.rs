//! Takes one CPU profile, from launching a cluster to writing the files.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use consensus_bench_data::machine;
use consensus_bench_run::job::Job;
use consensus_bench_store::git_commit;
use protocol_core::Counters;

use super::owners::OwnedStacks;
use super::sampling::ShortLived;
use super::simulated::SampledEvents;
use super::{
    Attribution, CountedEvent, EditablePackages, FunctionCosts, LoadRecord, LocatableSamples, Owner,
    PROFILE_FOLDER, ProfileError, ProfileFiles, ProfiledBuild, ProfiledLoad, ProfiledWorkload, Samples,
    Sampling, WatchedLoad, attribute, over_floor, simulated, watch_load,
};

/// A profile that has not been written yet.
pub struct TakenProfile {
    /// The profile's numbers.
    pub attribution: Attribution,
    /// The costs of the author's functions.
    pub places: FunctionCosts,
    /// The author's packages.
    pub authors: EditablePackages,
    /// The replicas' counters during the profile.
    pub counters: Counters,
    samples: Samples,
    temporary: BTreeMap<String, f64>,
}

/// Profiles a load for `time`, with logs below `folder`.
pub fn take_profile(
    job: &Job,
    load: ProfiledLoad,
    time: Duration,
    folder: &Path,
) -> Result<TakenProfile, ProfileError> {
    let watched =
        watch_load(job, load, time, folder, || Ok(Sampling::start()?), |one| Ok(one.stop_with_details()?))?;
    Ok(profile_of(job, load, watched))
}

/// Profiles a job's own work for about `time`. In real time that is a closed loop with its clients.
pub fn profile_benchmark(job: &Job, time: Duration, folder: &Path) -> Result<TakenProfile, ProfileError> {
    if !simulated::is_simulated(job) {
        return take_profile(job, ProfiledLoad::Closed { clients: job.scenario.clients }, time, folder);
    }
    let (seen, record) = simulated::sample(job, time)?;
    let events = simulated::causes(job, &record);
    let watched = WatchedLoad { record, parts: Vec::new(), counters: Counters::default(), seen };
    let mut taken = profile_of(job, ProfiledLoad::Other, watched);
    if let Some(SampledEvents { seen, short_lived, commits }) = events {
        taken.places = taken.places.with_causes(&seen, &taken.authors, commits);
        taken.temporary = temporary_blocks(short_lived, &taken, commits);
    }
    Ok(taken)
}

/// Returns the short-lived blocks per commit that each function allocates and the library frees again.
fn temporary_blocks(blocks: ShortLived, taken: &TakenProfile, commits: u64) -> BTreeMap<String, f64> {
    let ShortLived { mut allocated, freed } = blocks;
    let owned = OwnedStacks::of(&freed);
    let by_library: BTreeSet<&String> = freed
        .iter()
        .filter(|stack| owned.owner_of_stack(stack) == Owner::Library)
        .map(|stack| &stack.thread)
        .collect();
    for stack in allocated.stacks.iter_mut().filter(|stack| !by_library.contains(&stack.thread)) {
        stack.frames.clear();
    }
    let places = FunctionCosts::default().with_causes(&[allocated], &taken.authors, commits);
    places
        .functions
        .iter()
        .filter_map(|place| Some((place.place(), place.causes.get(&CountedEvent::Allocations)?.value)))
        .collect()
}

fn profile_of(job: &Job, load: ProfiledLoad, watched: WatchedLoad<LocatableSamples>) -> TakenProfile {
    let authors = EditablePackages::of(&watched.seen.samples.stacks);
    let mut places = FunctionCosts::of(&watched.seen, &authors, watched.measured());
    let WatchedLoad { record, counters, seen, .. } = watched;
    places.over_floor = over_floor(&job.protocol.descriptor(), job.scenario.replicas, &counters);
    let mut attribution =
        attribute(&seen.samples, ProfiledWorkload::of(job, load, &record), record.cpu_ns_per_commit);
    if !record.disturbed.is_empty() {
        attribution.disturbed = record.disturbed;
    }
    attribution.waits = record.waits;
    attribution.runtime = record.runtime;
    TakenProfile { attribution, places, authors, counters, samples: seen.samples, temporary: BTreeMap::new() }
}

/// Returns the stacks of a profile.
pub(crate) fn stacks_of(profile: &TakenProfile) -> &[super::Stack] {
    &profile.samples.stacks
}

impl TakenProfile {
    /// Writes the profile's files into a run's folder.
    pub fn write(&self, run_folder: &Path) -> Result<ProfileFiles, ProfileError> {
        let files = ProfileFiles::write(&run_folder.join(PROFILE_FOLDER), &self.samples, &self.attribution)?;
        files.write_places(&self.places)?;
        ProfiledBuild::add_temporary(&files.folder, &self.temporary)?;
        Ok(files)
    }
}

impl ProfiledWorkload {
    /// Describes a load that ran on this machine at the current commit.
    pub fn of(job: &Job, load: ProfiledLoad, record: &LoadRecord) -> ProfiledWorkload {
        ProfiledWorkload {
            scenario: job.scenario.name.clone(),
            protocol: job.name.clone(),
            settings: job.settings.clone(),
            load,
            commits: Some(record.commits),
            machine: machine::describe().fingerprint,
            commit: git_commit(),
        }
    }
}
