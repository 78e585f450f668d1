//! The scenarios and protocols that the environment chooses for bench targets, whose flags are Criterion's.

use std::path::PathBuf;

use consensus_bench_data::caller::{folder_of_caller, variable};
use consensus_bench_data::plan::Plans;
use consensus_bench_data::scenario::{self, ScenarioError};

use super::args::BenchArgs;

/// Chooses the preset of the scenario targets; the default is `quick`.
pub const PRESET_VARIABLE: &str = "CONSENSUS_BENCH_PRESET";
/// The same as [`PRESET_VARIABLE`], which wins if both are set.
pub const PROFILE_VARIABLE: &str = "CONSENSUS_BENCH_PROFILE";
/// Protocols of the targets that take long, separated by commas, or `all`.
pub const PROTOCOLS_VARIABLE: &str = "CONSENSUS_BENCH_PROTOCOLS";
/// A scenario file to use instead of a preset.
pub const FILE_VARIABLE: &str = "CONSENSUS_BENCH_SCENARIOS";

/// Returns the names of the protocols to measure in place of the `usual` ones. An empty list means all.
pub(super) fn chosen_protocols(usual: &[&str], args: &BenchArgs) -> Vec<String> {
    match variable(PROTOCOLS_VARIABLE) {
        Some(asked) if asked == "all" => Vec::new(),
        Some(asked) => asked.split(',').map(str::to_string).collect(),
        None if args.filter.is_some() || args.exact.is_some() => Vec::new(),
        None => usual.iter().map(|name| name.to_string()).collect(),
    }
}

pub(super) fn configured_plans() -> Result<Plans, ScenarioError> {
    match variable(FILE_VARIABLE) {
        Some(path) => Plans::read(&from_caller(path.into())),
        None => Plans::of_profile(&preset()),
    }
}

/// The preset that the environment names, if any.
fn chosen_preset() -> Option<String> {
    [PRESET_VARIABLE, PROFILE_VARIABLE].into_iter().find_map(variable)
}

fn preset() -> String {
    chosen_preset().unwrap_or_else(|| scenario::usual_profile().into())
}

/// Whether the scenarios are those of the preset `quick`, whose loads are scaled to each protocol. Others run as written.
pub(super) fn has_quick_loads() -> bool {
    variable(FILE_VARIABLE).is_none() && preset() == "quick"
}

/// A path as its writer meant it; one that is relative to the package is found as well.
fn from_caller(path: PathBuf) -> PathBuf {
    let meant = folder_of_caller().join(&path);
    if !meant.is_file() && path.is_file() { path } else { meant }
}
