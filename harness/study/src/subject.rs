//! What a scenario's numbers are about. Trials, profiles and comparisons with a baseline load one cluster without faults, and
//! ask here whether that says anything about the scenario.

use consensus_bench_data::scenario::{Measure, Scenario, Sweep};

/// What a scenario's numbers are about.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Subject<'a> {
    /// One cluster under the load of its phases.
    Load,
    /// The highest rate that one cluster sustains.
    HighestRate,
    /// Closed loops over sizes of the cluster and numbers of clients.
    Sizes(&'a Sweep),
    /// Counts of a load in virtual time.
    Counts,
    /// What faults of replicas, links or disks do, or changes of members, in either clock.
    Events,
    /// Many clusters in one process.
    Groups,
}

impl Subject<'_> {
    /// The subject of a scenario.
    pub fn of(scenario: &Scenario) -> Subject<'_> {
        match &scenario.measure {
            Measure::Resources if scenario.phases.is_empty() => Subject::Groups,
            Measure::Load | Measure::Latency | Measure::Resources => Subject::Load,
            Measure::Throughput(_) => Subject::HighestRate,
            Measure::Scalability(sweep) => Subject::Sizes(sweep),
            Measure::Exact(_) => Subject::Counts,
            Measure::FaultTolerance(_) | Measure::VirtualFaultTolerance(_) => Subject::Events,
        }
    }
}

/// Gives a sweep of one size that size and the most clients that it lists. Its keys `replicas` and `clients` are otherwise
/// values that it never runs.
pub fn at_its_own_size(mut scenario: Scenario) -> Scenario {
    if let Measure::Scalability(sweep) = &scenario.measure {
        scenario.clients = sweep.clients.iter().copied().max().unwrap_or(scenario.clients);
        if let [replicas] = sweep.replicas[..] {
            scenario.replicas = replicas;
        }
    }
    scenario
}

/// Why one cluster under a load without faults does not stand for a scenario, with the remedy; none if it does. `measurement`
/// is what would be made of it, as in "a trial".
pub fn beyond_one_load(scenario: &Scenario, measurement: &str) -> Option<String> {
    let one_size = |sizes: &[usize]| {
        let known = sizes.iter().map(usize::to_string).collect::<Vec<_>>().join(", ");
        (sizes.len() > 1).then(|| {
            format!("{measurement} measures one size; name one with `--replicas`; available: {known}")
        })
    };
    match (Subject::of(scenario), &scenario.measure) {
        (Subject::Events, _) => Some(format!(
            "{measurement} measures a load without faults or membership changes; choose a scenario such as `low_load`"
        )),
        (Subject::Groups, _) => Some(format!(
            "{measurement} measures one cluster, not many groups; choose a scenario such as `low_load`"
        )),
        (Subject::Sizes(sweep), _) => one_size(&sweep.replicas),
        (_, Measure::Exact(plan)) if plan.topologies.len() > 1 => {
            let known = plan.topologies.join(", ");
            Some(format!(
                "{measurement} measures one topology; name one with `--topology`; available: {known}"
            ))
        }
        (_, Measure::Exact(plan)) => one_size(&plan.replicas),
        _ => None,
    }
}
