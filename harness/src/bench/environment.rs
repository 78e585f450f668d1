//! The environment variables that choose the scenarios and protocols of bench targets, whose flags belong to Criterion.

use std::path::PathBuf;

use consensus_bench_data::plan::Plans;
use consensus_bench_data::scenario::{self, ScenarioError};
use consensus_bench_process::caller::{folder_of_caller, variable};
use consensus_bench_run::families;
use consensus_bench_run::suite::Suite;

use super::args::BenchArgs;

/// The variable that chooses the preset of the scenario targets. The default preset is `quick`.
pub const PRESET_VARIABLE: &str = "CONSENSUS_BENCH_PRESET";
/// An alias of [`PRESET_VARIABLE`], which takes precedence if both are set.
pub const PROFILE_VARIABLE: &str = "CONSENSUS_BENCH_PROFILE";
/// The variable that chooses the protocols of slow bench targets: a comma-separated list of protocols and families, or `all`.
pub const PROTOCOLS_VARIABLE: &str = "CONSENSUS_BENCH_PROTOCOLS";
/// The variable that names a scenario file to use instead of a preset.
pub const FILE_VARIABLE: &str = "CONSENSUS_BENCH_SCENARIOS";

/// Returns the names of the protocols to measure in place of the `usual` ones. An empty list means all.
pub(super) fn chosen_protocols(usual: &[&str], suite: &Suite, args: &BenchArgs) -> Vec<String> {
    match variable(PROTOCOLS_VARIABLE) {
        Some(asked) if asked == "all" => Vec::new(),
        Some(asked) => families::expand(suite, &Vec::from_iter(asked.split(',').map(str::to_string))),
        None if args.filter.is_some() || args.exact.is_some() => Vec::new(),
        None => usual.iter().map(|name| name.to_string()).collect(),
    }
}

pub(super) fn configured_plans() -> Result<Plans, ScenarioError> {
    match variable(FILE_VARIABLE) {
        Some(path) => Plans::read(&resolve_from_caller(path.into())),
        None => Plans::of_profile(&preset()),
    }
}

/// Returns the preset that the environment names, if any.
fn chosen_preset() -> Option<String> {
    [PRESET_VARIABLE, PROFILE_VARIABLE].into_iter().find_map(variable)
}

fn preset() -> String {
    chosen_preset().unwrap_or_else(|| scenario::usual_profile().into())
}

/// Returns whether the scenarios come from the preset `quick`, whose loads are scaled to each protocol. Other scenarios
/// run as written.
pub(super) fn has_quick_loads() -> bool {
    variable(FILE_VARIABLE).is_none() && preset() == "quick"
}

/// Resolves a path against the folder in which the user ran cargo. Falls back to the package's folder if the file
/// exists only there.
fn resolve_from_caller(path: PathBuf) -> PathBuf {
    let meant = folder_of_caller().join(&path);
    if !meant.is_file() && path.is_file() { path } else { meant }
}
