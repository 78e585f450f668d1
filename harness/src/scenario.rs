//! Scenarios as plain data, which are parsed from TOML and checked before anything runs.

use std::path::Path;

use consensus_bench_data::scenario::Scenarios;
pub use consensus_bench_data::scenario::{
    NetworkConfig, Phase, PhaseKind, Scenario, ScenarioError, StorageConfig, TransportKind, Work,
};

/// Reads and checks the scenarios of a file. Paths in the file are relative to the file.
///
/// ```no_run
/// for scenario in consensus_bench::scenario::read("scenarios.toml".as_ref())? {
///     println!("{}: {} replicas", scenario.name, scenario.replicas);
/// }
/// # Ok::<(), consensus_bench::scenario::ScenarioError>(())
/// ```
pub fn read(path: &Path) -> Result<Vec<Scenario>, ScenarioError> {
    Ok(Scenarios::read(path)?.all)
}

/// Parses and checks scenarios. `file` is the name of their source in error messages.
///
/// ```
/// let text = "[[scenario]]\nname = 'five'\nreplicas = 5\nmeasure.kind = 'exact'";
/// let scenarios = consensus_bench::scenario::parse("five.toml", text)?;
/// assert_eq!(scenarios[0].replicas, 5);
/// # Ok::<(), consensus_bench::scenario::ScenarioError>(())
/// ```
pub fn parse(file: &str, text: &str) -> Result<Vec<Scenario>, ScenarioError> {
    Ok(Scenarios::parse(file, text)?.all)
}
