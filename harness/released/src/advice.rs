//! Advice for results.

use std::path::Path;

use consensus_bench_advise::{advice, code_advice, kept_advice};
use consensus_bench_data::results::{Advice, Recommendation};
use consensus_bench_profile::FoundProfile;
use consensus_bench_run::findings::Background;
use protocol_core::Descriptor;

use crate::convert;
use crate::results::RunResults;
use crate::store::Store;

/// Returns advice on all results of a run. `descriptor` looks up a protocol by name; without a descriptor, the
/// protocol's tunables are unknown.
pub fn advise(
    results: &RunResults,
    descriptor: impl Fn(&str) -> Option<Descriptor>,
    background: &Background,
) -> Advice {
    advice::advise(&convert(&results.results), descriptor, background)
}

/// Gathers the context of a run from its profiles and the history. Disturbed profiles are ignored.
pub fn background_of(folder: &Path, run: &RunResults, store: &Store) -> Background {
    kept_advice::background_of(folder, &run.into(), &store.into())
}

/// Returns advice on code, based on the profiles that match a run.
pub fn on_code(folder: &Path, run: &RunResults, store: &Store) -> Vec<Recommendation> {
    kept_advice::on_code(folder, &run.into(), &store.into())
}

/// Returns advice from the newest profiles of each protocol that `is_asked` accepts. A profile of another build is
/// withheld, with the command that makes a new one.
pub fn of_newest(
    store: &Store,
    commit_and_machine: (Option<&str>, &str),
    is_asked: impl Fn(&str) -> bool,
) -> Advice {
    code_advice::of_newest(&store.into(), is_of(commit_and_machine), is_asked)
}

/// Returns one line on the code of the measured protocols: the top hotspot in this build's newest profile, or the
/// command that makes a profile. Returns `None` if `measured` is empty.
pub fn in_a_line(store: &Store, build: (Option<&str>, &str), measured: &[(&str, &str)]) -> Option<String> {
    code_advice::in_a_line(&store.into(), is_of(build), measured)
}

/// Returns a test for the profiles of a commit on a machine. The caller may be another program than the profiled one.
fn is_of(commit_and_machine: (Option<&str>, &str)) -> impl Fn(&FoundProfile) -> bool {
    let (commit, machine) = commit_and_machine;
    move |found| {
        let profiled = &found.attribution.profiled;
        profiled.commit.as_deref() == commit && (profiled.machine.is_empty() || profiled.machine == machine)
    }
}
