//! The scenarios that a name or a filter can select besides those of a preset or a file.

use consensus_bench_command::store;
use consensus_bench_data::plan::{Plan, Plans};
use consensus_bench_judge::benchmark::standard_plans;
use consensus_bench_judge::policy::{self, workspace_policy};
use consensus_bench_process::output::note;

/// Returns the policy's own scenarios and the standard benchmarks, as far as `file` has none of their names. A damaged
/// policy gets a note, because these commands need it for nothing else.
pub(crate) fn plans_beside(file: &Plans) -> Vec<Plan> {
    let of_policy = || anyhow::Ok(policy::plans_beside(&workspace_policy(&store(), None)?.0, file)?);
    of_policy().unwrap_or_else(|error| {
        note!("the policy's own scenarios are not available: {error}");
        standard_plans().filter(|plan| file.take(&plan.name).is_err()).collect()
    })
}
