//! Profiles of pairs and of runs.

use std::path::Path;
use std::time::Duration;

use consensus_bench_profile::{
    self as profile, FoundAllocations, FoundProfile, LoadRecord, ProfileError, ProfiledLoad, TakenProfile,
    WatchedLoad,
};

use crate::pair::Pair;
use crate::results::RunResults;
use crate::store::Store;

/// Runs a load on the pair's cluster. Calls `start` after the warm-up, and after `time` calls `stop` with its result.
/// Logs are kept below `folder`.
///
/// A load that leaves the processor idle is extended up to five times, and by a minute more while it lacks
/// samples. The function fails if the
/// run violates safety or if the replicas run in other processes.
pub fn run_load<W: 'static, S: Send + 'static>(
    pair: &Pair,
    load: ProfiledLoad,
    time: Duration,
    folder: &Path,
    start: impl FnOnce() -> Result<W, ProfileError> + Send + 'static,
    stop: impl FnOnce(W) -> Result<S, ProfileError> + Send + 'static,
) -> Result<(LoadRecord, S), ProfileError> {
    profile::run_load(&pair.into(), load, time, folder, start, stop)
}

/// Runs a load like `run_load`, and also returns its parts and the replicas' counters.
pub fn watch_load<W: 'static, S: Send + 'static>(
    pair: &Pair,
    load: ProfiledLoad,
    time: Duration,
    folder: &Path,
    start: impl FnOnce() -> Result<W, ProfileError> + Send + 'static,
    stop: impl FnOnce(W) -> Result<S, ProfileError> + Send + 'static,
) -> Result<WatchedLoad<S>, ProfileError> {
    profile::watch_load(&pair.into(), load, time, folder, start, stop)
}

/// Profiles a load for `time`, with logs below `folder`.
pub fn take_profile(
    pair: &Pair,
    load: ProfiledLoad,
    time: Duration,
    folder: &Path,
) -> Result<TakenProfile, ProfileError> {
    profile::take_profile(&pair.into(), load, time, folder)
}

/// Returns at most one profile for each of a run's results. The profile must have the same protocol, scenario,
/// settings, commit and machine. One in the run's own folder is preferred, and otherwise the one nearest in time.
/// Unreadable profiles are ignored.
pub fn profiles_of(run: &RunResults, folder: &Path, store: &Store) -> Vec<FoundProfile> {
    profile::profiles_of(&run.into(), folder, &store.into())
}

/// Returns the allocation profiles of a run's results, found in the same way as by `profiles_of`.
pub fn allocations_of(run: &RunResults, folder: &Path, store: &Store) -> Vec<FoundAllocations> {
    profile::allocations_of(&run.into(), folder, &store.into())
}
