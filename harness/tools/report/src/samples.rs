//! Test fixtures: a stored run that has everything a report can show, and sample profiles.

use std::path::{Path, PathBuf};

use consensus_bench_data::files::read_results;
use consensus_bench_data::results::{RunResults, ScenarioResult};
use consensus_bench_profile::{
    FoundProfile, Frame, ProfileFiles, ProfiledWorkload, Samples, Stack, attribute,
};
use consensus_bench_store::Store;

use crate::material::{Material, RunProfile};

/// Returns the folder of the stored run.
pub(crate) fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/it/report-run")
}

/// Returns the stored run's results.
pub fn run() -> RunResults {
    read_results(&folder().join("results.json")).unwrap()
}

/// Returns the stored run with the files beside it, but without a history.
pub fn material() -> Material {
    let store = Store { home: folder().join("nowhere"), committed: None, fingerprint: String::new() };
    Material::of_run(&store, run(), &folder())
}

/// Returns the stored run's rows.
pub(crate) fn rows() -> Vec<ScenarioResult> {
    run().results
}

/// Returns material with only the run's results.
pub(crate) fn material_from_results(name: &str, run: RunResults) -> Material {
    Material::of_runs(name, vec![run])
}

/// Writes a profile of raft-rs under the scenario `stress`.
pub(crate) fn profile(folder: &Path, hashing: u64) -> RunProfile {
    let profiled = ProfiledWorkload {
        scenario: "stress".into(),
        protocol: "raft-rs".into(),
        ..ProfiledWorkload::default()
    };
    profile_of(profiled, folder, hashing)
}

/// Writes a profile to `folder`, with 400 samples in the protocol and `hashing` samples in a hash function.
pub(crate) fn profile_of(profiled: ProfiledWorkload, folder: &Path, hashing: u64) -> RunProfile {
    let stack = |function: &str, samples| Stack {
        thread: "cluster".into(),
        frames: vec![Frame { function: function.into(), file: String::new() }],
        samples,
    };
    let stacks = vec![stack("raft::raft::step", 400), stack("blake3::hash", hashing)];
    let samples = Samples { stacks, cpu_s: Some(1.0), wall_s: 1.0, ..Samples::default() };
    let attribution = attribute(&samples, profiled, None);
    let files = ProfileFiles::write(folder, &samples, &attribution).unwrap();
    let svg = std::fs::read_to_string(files.flame_graph()).unwrap();
    RunProfile { profile: FoundProfile { files, attribution }, svg }
}
