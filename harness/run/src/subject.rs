//! Trials and profiles load one cluster without faults, and ask here whether that says anything about a plan.

use consensus_bench_data::plan::{Plan, Work};

/// Gives a sweep of one size that size and the most clients that it lists. Its keys `replicas` and `clients` are otherwise
/// values that it never runs.
pub fn at_its_own_size(mut plan: Plan) -> Plan {
    if let Work::Scalability(sweep) = &plan.work {
        plan.scenario.clients = sweep.clients.iter().copied().max().unwrap_or(plan.scenario.clients);
        if let [replicas] = sweep.replicas[..] {
            plan.scenario.replicas = replicas;
        }
    }
    plan
}

/// Why one cluster under a load without faults does not stand for this work, with the remedy; none if it does. `measurement`
/// is what would be made of it, as in "a trial".
pub fn beyond_one_load(work: &Work, measurement: &str) -> Option<String> {
    let one_size = |sizes: &[usize]| {
        let known = sizes.iter().map(usize::to_string).collect::<Vec<_>>().join(", ");
        (sizes.len() > 1).then(|| {
            format!("{measurement} measures one size; name one with `--replicas`; available: {known}")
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
            "{measurement} measures a young cluster, not a long life; choose a scenario such as `high_load`"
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
