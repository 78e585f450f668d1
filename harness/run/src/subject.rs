//! Decides whether one cluster under a load without faults, as trials and profiles use it, represents a scenario.

use consensus_bench_data::scenario::Work;

/// Returns the reason, with a remedy, why one cluster under a load without faults does not represent this work, or
/// `None` if it does. `measurement` names the intended use in the message, as in "a trial".
pub fn single_load_refusal(work: &Work, measurement: &str) -> Option<String> {
    let one_size = |sizes: &[usize]| {
        let known = sizes.iter().map(usize::to_string).collect::<Vec<_>>().join(", ");
        (sizes.len() > 1).then(|| {
            format!(
                "{measurement} measures only one cluster size; name one with `--replicas`; available: {known}"
            )
        })
    };
    match work {
        Work::Events { .. } => Some(format!(
            "{measurement} measures a load without faults or membership changes; choose a scenario such as `low_load`"
        )),
        Work::Groups { .. } => Some(format!(
            "{measurement} measures one cluster, not many groups; choose a scenario such as `low_load`"
        )),
        Work::LongLife(_) => Some(format!(
            "{measurement} measures a fresh cluster, not a long-life run; choose a scenario such as `high_load`"
        )),
        Work::Scalability(sweep) => one_size(&sweep.replicas),
        Work::Exact(plan) if plan.topologies.len() > 1 => {
            let known = plan.topologies.join(", ");
            Some(format!(
                "{measurement} measures one topology; name one with `--topology`; available: {known}"
            ))
        }
        Work::Exact(plan) => one_size(&plan.replicas),
        _ => None,
    }
}
