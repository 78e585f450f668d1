//! A plain `cargo bench`, which answers the main questions for one protocol of each family. Its targets leave out what
//! another target or the gate's exact tier measures too.

use consensus_bench_data::plan::{Plan, Work};
use consensus_bench_data::scenario::{FaultTarget, PhaseKind};

use super::args::Manner;
use super::{BenchArgs, FILE_VARIABLE, PROTOCOLS_VARIABLE, chosen_preset};
use crate::call::Call;

/// Faults of a list that run in real time.
const FAULTS: usize = 1;
/// Sizes of a sweep.
const FIRST: usize = 3;
/// The phases before the ladder of rates, in seconds. Each of its clusters repeats the warm-up.
const WARM_UP_S: f64 = 0.1;
const RAMP_S: f64 = 0.5;

/// Whether nobody has chosen targets, benchmarks, protocols or scenarios.
pub(super) fn is_plain(args: &BenchArgs) -> bool {
    let BenchArgs { filter, exact, save_baseline, baseline, test, list, profile, .. } = args;
    // A comparison of the overview measures too little to be saved.
    let chooses = filter.is_some() || exact.is_some() || save_baseline.is_some() && baseline.is_some();
    let only_tries = *test || *list || *profile || Manner::from_env().has_format;
    let mut variables = [FILE_VARIABLE, PROTOCOLS_VARIABLE].into_iter();
    let is_set = chosen_preset().is_some() || variables.any(|variable| std::env::var_os(variable).is_some());
    !(chooses || only_tries || is_set) && Call::of_this_process().is_some_and(Call::runs_all_targets)
}

/// The plan with only its first faults and sizes in real time, and with a shorter ramp before a search.
pub(super) fn shortened(mut plan: Plan) -> Plan {
    if let Work::Throughput(_) = plan.work {
        for phase in &mut plan.scenario.phases {
            let longest_s = if phase.kind == PhaseKind::WarmUp { WARM_UP_S } else { RAMP_S };
            phase.duration_s = phase.duration_s.min(longest_s);
        }
    }
    let is_real = !plan.work.is_virtual();
    plan.change_work(|work| match work {
        Work::Events { faults, timeline, .. } if is_real && timeline.is_empty() => {
            // The outage of a cluster without its majority is only the length of the fault.
            faults.retain(|fault| fault.target != Some(FaultTarget::Majority));
            faults.truncate(FAULTS);
        }
        Work::Scalability(sweep) => sweep.replicas.truncate(FIRST),
        _ => {}
    });
    plan
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::plan::Plans;

    use super::*;

    #[test]
    fn only_what_takes_real_time_is_shortened_and_stays_valid() {
        let plans = Plans::of_profile("quick").unwrap();
        let short = |name| shortened(plans.take(name).unwrap());
        let faults = Vec::from_iter(short("fault_tolerance").work.events().map(|event| event.name()));
        assert_eq!(faults, ["crash_leader"]);
        assert_eq!(short("virtual_byzantine"), plans.take("virtual_byzantine").unwrap());
        for name in ["throughput", "scalability"] {
            assert_ne!(short(name), plans.take(name).unwrap());
            short(name).check(name).unwrap();
        }
    }
}
