//! One profile of CPU time, from the launch of a cluster to its files.

use std::path::Path;
use std::time::Duration;

use consensus_bench_data::machine;
use consensus_bench_data::store::git_commit;
use consensus_bench_run::run::Pair;
use protocol_core::Counters;

use super::{
    Attribution, Authors, LoadRecord, PROFILE_FOLDER, Places, ProfileError, ProfileFiles, Profiled,
    ProfiledLoad, Samples, Sampling, WatchedLoad, attribute, over_floor, watch_load,
};

/// A profile before it is written.
#[non_exhaustive]
pub struct TakenProfile {
    /// Its numbers.
    pub attribution: Attribution,
    /// What the author's functions cost.
    pub places: Places,
    /// The author's packages.
    pub authors: Authors,
    /// What the replicas counted meanwhile.
    pub counters: Counters,
    samples: Samples,
}

/// Samples a load for this long; logs are kept below `folder`.
pub fn take_profile(
    pair: &Pair,
    load: ProfiledLoad,
    time: Duration,
    folder: &Path,
) -> Result<TakenProfile, ProfileError> {
    let watched =
        watch_load(pair, load, time, folder, || Ok(Sampling::start()?), |one| Ok(one.stop_with_details()?))?;
    let authors = Authors::of(&watched.seen.samples.stacks);
    let mut places = Places::of(&watched.seen, &authors, watched.measured());
    let WatchedLoad { record, counters, seen, .. } = watched;
    places.over_floor = over_floor(&pair.protocol.descriptor(), pair.scenario.replicas, &counters);
    let mut attribution =
        attribute(&seen.samples, Profiled::of(pair, load, &record), record.cpu_ns_per_commit);
    if !record.disturbed.is_empty() {
        attribution.disturbed = record.disturbed;
    }
    (attribution.waits, attribution.runtime) = (record.waits, record.runtime);
    Ok(TakenProfile { attribution, places, authors, counters, samples: seen.samples })
}

/// Returns the stacks of a profile.
pub fn stacks_of(profile: &TakenProfile) -> &[super::Stack] {
    &profile.samples.stacks
}

impl TakenProfile {
    /// Writes its files into the folder of a run.
    pub fn write(&self, run_folder: &Path) -> Result<ProfileFiles, ProfileError> {
        let files = ProfileFiles::write(&run_folder.join(PROFILE_FOLDER), &self.samples, &self.attribution)?;
        files.write_places(&self.places)?;
        Ok(files)
    }
}

impl Profiled {
    /// What ran under a load, on this machine and at this commit.
    pub fn of(pair: &Pair, load: ProfiledLoad, record: &LoadRecord) -> Profiled {
        Profiled {
            scenario: pair.scenario.name.clone(),
            protocol: pair.name.clone(),
            settings: pair.settings.clone(),
            load,
            commits: Some(record.commits),
            machine: machine::describe().fingerprint,
            commit: git_commit(),
        }
    }
}
