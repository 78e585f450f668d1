//! The scenarios that a name or a filter can select besides those of a preset or a file.

use consensus_bench_command::store;
use consensus_bench_compare::benchmark::standard_scenarios;
use consensus_bench_compare::policy::workspace_policy;
use consensus_bench_data::scenario::{Scenario, Scenarios};
use consensus_bench_process::output::note;

/// Returns the policy's own scenarios and the standard benchmarks, as far as `file` has none of their names. A damaged
/// policy gets a note, because these commands need it for nothing else.
pub(crate) fn scenarios_beside(file: &Scenarios) -> Vec<Scenario> {
    let of_policy = || anyhow::Ok(workspace_policy(&store(), None)?.0.scenarios_beside(file)?);
    of_policy().unwrap_or_else(|error| {
        note!("the policy's own scenarios are not available: {error}");
        standard_scenarios().filter(|scenario| file.take(&scenario.name).is_err()).collect()
    })
}
