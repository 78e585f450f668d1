//! Takes one CPU profile, from launching a cluster to writing the files.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use consensus_bench_data::machine;
use consensus_bench_run::job::Job;
use consensus_bench_store::git_commit;
use protocol_core::Counters;

use super::owners::OwnedStacks;
use super::sampling::ShortLived;
use super::simulated::SampledEvents;
use super::work::heap_work;
use super::{
    Attribution, EditablePackages, FunctionCosts, FunctionWork, LoadRecord, LocatableSamples, Owner,
    PROFILE_FOLDER, ProfileError, ProfileFiles, ProfiledLoad, ProfiledWorkload, Samples, Sampling,
    SeenCauses, Stack, WatchedLoad, attribute, over_floor, simulated, watch_load,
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
        add_short_lived(&mut taken, &short_lived, commits);
    }
    Ok(taken)
}

/// Adds to each line the short-lived blocks that it allocates: those that the library frees, and those that are outgrown.
fn add_short_lived(taken: &mut TakenProfile, ShortLived { allocated, freed }: &ShortLived, commits: u64) {
    let owned = OwnedStacks::of(freed);
    let mut dropped = stacks_doing(FunctionWork::Freeing, freed);
    dropped.retain(|stack| owned.owner_of_stack(stack) == Owner::Library);
    let outgrown = stacks_doing(FunctionWork::Growth, freed);
    taken
        .places
        .add_blocks(&ended_by(allocated, &dropped), &taken.authors, commits, |line| &mut line.temporary);
    taken
        .places
        .add_blocks(&ended_by(allocated, &outgrown), &taken.authors, commits, |line| &mut line.outgrown);
}

fn stacks_doing(work: FunctionWork, stacks: &[Stack]) -> Vec<&Stack> {
    stacks.iter().filter(|stack| heap_work(&stack.frames) == Some(work)).collect()
}

/// Returns the allocations of the blocks that these stacks have freed or enlarged. The others lose their frames.
fn ended_by(allocated: &SeenCauses, ends: &[&Stack]) -> SeenCauses {
    let blocks: BTreeSet<&String> = ends.iter().map(|stack| &stack.thread).collect();
    let mut ended = allocated.clone();
    for stack in ended.stacks.iter_mut().filter(|stack| !blocks.contains(&stack.thread)) {
        stack.frames.clear();
    }
    ended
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
    TakenProfile { attribution, places, authors, counters, samples: seen.samples }
}

/// Returns the stacks of a profile.
pub(crate) fn stacks_of(profile: &TakenProfile) -> &[Stack] {
    &profile.samples.stacks
}

impl TakenProfile {
    /// Writes the profile's files into a run's folder.
    pub fn write(&self, run_folder: &Path) -> Result<ProfileFiles, ProfileError> {
        let files = ProfileFiles::write(&run_folder.join(PROFILE_FOLDER), &self.samples, &self.attribution)?;
        files.write_places(&self.places)?;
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
