//! A plain `cargo bench`, which answers the main questions for one protocol of each family. Its targets leave out what
//! another target or the gate's exact tier measures too.

use consensus_bench_data::plan::{Plan, Work};

use super::args::Manner;
use super::{BenchArgs, FILE_VARIABLE, PROTOCOLS_VARIABLE, chosen_preset};
use crate::call::Call;

/// Faults of a list that run in real time.
const FAULTS: usize = 4;

/// Whether nobody has chosen targets, benchmarks, protocols, scenarios or a baseline.
pub(super) fn is_plain(args: &BenchArgs) -> bool {
    let BenchArgs { filter, exact, save_baseline, baseline, test, list, profile, .. } = args;
    let chooses = filter.is_some() || exact.is_some() || save_baseline.is_some() || baseline.is_some();
    let only_tries = *test || *list || *profile || Manner::from_env().has_format;
    let mut variables = [FILE_VARIABLE, PROTOCOLS_VARIABLE].into_iter();
    let is_set = chosen_preset().is_some() || variables.any(|variable| std::env::var_os(variable).is_some());
    !(chooses || only_tries || is_set) && Call::of_this_process().is_some_and(Call::runs_all_targets)
}

/// The plan with only the first of its faults, if each of them takes real time.
pub(super) fn shortened(plan: Plan) -> Plan {
    match &plan.work {
        Work::Events { faults, timeline } if timeline.is_empty() && !plan.scenario.measure.is_virtual() => {
            let first = Work::apart(faults.iter().copied().take(FAULTS));
            plan.with_work(first)
        }
        _ => plan,
    }
}
