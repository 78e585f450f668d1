//! The environment variables that choose the scenarios and protocols of bench targets, whose flags belong to Criterion.

use std::path::PathBuf;

use consensus_bench_data::scenario::{self, ScenarioError, Scenarios};
use consensus_bench_process::caller::{folder_of_caller, variable};
use consensus_bench_run::families;
use consensus_bench_run::suite::Suite;

use super::args::BenchArgs;

/// The variable that chooses the preset of the scenario targets. The default preset is `quick`.
pub const PRESET_VARIABLE: &str = "CONSENSUS_BENCH_PRESET";
/// The variable that chooses the protocols of slow bench targets: a comma-separated list of protocols and families, or `all`.
pub const PROTOCOLS_VARIABLE: &str = "CONSENSUS_BENCH_PROTOCOLS";
/// The variable that names a scenario file to use instead of a preset.
pub const FILE_VARIABLE: &str = "CONSENSUS_BENCH_SCENARIOS";

/// Returns the names of the protocols to measure in place of the `usual` ones. An empty list means all.
pub(super) fn chosen_protocols(usual: &[&str], suite: &Suite, args: &BenchArgs) -> Vec<String> {
    match variable(PROTOCOLS_VARIABLE) {
        Some(asked) if asked == "all" => Vec::new(),
        Some(asked) => families::expand(suite, &asked.split(',').map(str::to_string).collect::<Vec<_>>()),
        None => protocols_under_filter(usual, suite, args),
    }
}

/// Returns the protocols that a filter may select. A protocol's name adds no other protocol whose name contains it.
fn protocols_under_filter(usual: &[&str], suite: &Suite, args: &BenchArgs) -> Vec<String> {
    match named_protocol(suite, args) {
        Some(named) if !usual.is_empty() => {
            let names = suite.all().iter().map(|one| one.name.as_str());
            let is_kept = |name: &&str| *name == named || name.contains(named) && usual.contains(name);
            names.filter(is_kept).map(String::from).collect()
        }
        _ if args.filter.is_some() || args.exact.is_some() => Vec::new(),
        _ => usual.iter().map(|name| name.to_string()).collect(),
    }
}

/// Returns the filter if it is exactly the name of a protocol.
pub(super) fn named_protocol<'a>(suite: &Suite, args: &'a BenchArgs) -> Option<&'a str> {
    let filter = args.filter.as_ref()?.as_str();
    suite.all().iter().any(|one| one.name == filter).then_some(filter)
}

pub(super) fn configured_scenarios() -> Result<Scenarios, ScenarioError> {
    match variable(FILE_VARIABLE) {
        Some(path) => Scenarios::read(&resolve_from_caller(path.into())),
        None => Scenarios::of_profile(&preset()),
    }
}

/// Returns the preset that the environment names, if any.
fn chosen_preset() -> Option<String> {
    variable(PRESET_VARIABLE)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_protocols_name_adds_no_other_protocol_that_contains_it() {
        let mut suite = Suite::default();
        let protocol = suite.get("no-op").unwrap().protocol.clone();
        for name in ["bft", "bft-signed", "other"] {
            suite.register(name, protocol.clone(), Default::default()).unwrap();
        }
        let chosen = |usual: &[&str], filter: &str| {
            let args = BenchArgs::parse(["--bench", filter].map(String::from)).unwrap();
            protocols_under_filter(usual, &suite, &args)
        };
        assert_eq!(chosen(&["bft", "other"], "bft"), ["bft"]);
        assert_eq!(chosen(&["other"], "bft-signed"), ["bft-signed"]);
        assert_eq!(chosen(&["bft-signed"], "bft"), ["bft", "bft-signed"]);
        assert!(chosen(&["other"], "bft.*").is_empty() && chosen(&[], "bft").is_empty());
    }
}
