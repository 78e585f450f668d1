//! Shortens scenarios for test runs and for the overview.

use consensus_bench_data::scenario::{Clock, FaultTarget, KneeSearch, PhaseKind, Scenario, Work};

use super::resize::resized;

/// The maximum duration of a phase in a test run, which is long enough to send some requests.
const MAX_PHASE_S: f64 = 0.2;
const MAX_RATE_PER_S: f64 = 1_000.0;
const MAX_CLIENTS: usize = 256;
/// The megabytes of state, or the number of groups, in a test run.
const TEST_SIZE: u64 = 2;

/// The number of faults that are kept from a scenario's list in real time.
const MAX_FAULTS: usize = 1;
/// The number of cluster sizes in a sweep, and its rounds. It keeps only its largest client count.
const MAX_SIZES: usize = 3;
const MAX_ROUNDS: usize = 6;
/// The length of the steady phase of `low_load`, in seconds. It includes enough requests for a p99.
const LOW_LOAD_S: f64 = 2.0;
/// The maximum lengths of other phases, in seconds.
const MAX_PHASES_S: [(PhaseKind, f64); 4] = [
    (PhaseKind::WarmUp, 0.25),
    (PhaseKind::RampUp, 0.3),
    (PhaseKind::Steady, 1.0),
    (PhaseKind::Recovery, 2.0),
];

/// Returns a copy of the scenario in which each part takes a fraction of a second. It shows that everything runs, but
/// gives no meaningful measurements.
pub fn for_test(scenario: &Scenario) -> Scenario {
    let mut scenario = resized(scenario, TEST_SIZE).unwrap_or_else(|| scenario.clone());
    for phase in &mut scenario.phases {
        phase.requests = None;
        phase.duration_s = phase.duration_s.min(MAX_PHASE_S);
        phase.rate_per_s = phase.rate_per_s.min(MAX_RATE_PER_S);
        if let Some(ramp) = &mut phase.ramp {
            ramp.interval_s = ramp.interval_s.min(MAX_PHASE_S / 2.0);
            ramp.increment_per_s = ramp.increment_per_s.min(MAX_RATE_PER_S);
        }
    }
    if matches!(scenario.work, Work::FixedWork(_)) {
        scenario.clients = scenario.clients.min(MAX_CLIENTS);
    }
    shorten_work(&mut scenario.work);
    scenario
}

fn shorten_work(work: &mut Work) {
    // Disk faults and procedures are short, so all of them run. For other faults only the first runs, which is the most
    // important.
    let all_run = work.events().all(|event| event.disk_trouble().is_some() || event.procedure().is_some());
    match work {
        Work::Throughput(search) => {
            let start_per_s = MAX_RATE_PER_S;
            let highest_per_s = 2.0 * MAX_RATE_PER_S;
            *search = KneeSearch { start_per_s, highest_per_s, probe_s: 0.1, confirm_s: 0.1, precision: 1.0 };
        }
        Work::Scalability(sweep) => {
            sweep.replicas.truncate(2);
            sweep.clients.truncate(3);
            sweep.rounds = 2;
            sweep.round_s = 0.01;
        }
        Work::Exact(plan) => {
            plan.topologies.truncate(1);
            plan.replicas.truncate(2);
            plan.clients.truncate(2);
            plan.rates_per_s.truncate(2);
            plan.warm_up_commits = 10;
            plan.commits = 100;
        }
        Work::Events { load, faults, .. } => {
            faults.truncate(if all_run { faults.len() } else { 1 });
            faults.iter_mut().for_each(|event| event.cycles = None);
            load.repeats = 1;
            if load.clock == Clock::Real {
                load.before_s = 0.1;
                load.after_s = 0.1;
                load.for_s = if all_run { load.for_s.min(MAX_PHASE_S) } else { load.for_s };
            }
        }
        Work::LongLife(span) | Work::FixedWork(span) => (span.commands, span.limit_s) = (Some(10_000), 1.0),
        Work::Load | Work::Latency | Work::Resources | Work::Groups { .. } | Work::Path => {}
    }
}

/// Shortens a scenario for the overview. In real time it keeps only the first faults and cluster sizes, and gets shorter
/// phases.
pub fn for_overview(mut scenario: Scenario) -> Scenario {
    for phase in &mut scenario.phases {
        let most = MAX_PHASES_S.iter().find(|(kind, _)| *kind == phase.kind);
        phase.duration_s = most.map_or(phase.duration_s, |(_, most_s)| phase.duration_s.min(*most_s));
    }
    let is_constant = scenario.work == Work::Load && scenario.phases.iter().all(|phase| phase.ramp.is_none());
    if let Some(kind) = scenario.measured_kind().filter(|_| is_constant) {
        scenario
            .phases
            .iter_mut()
            .filter(|phase| phase.kind == kind)
            .for_each(|phase| phase.duration_s = LOW_LOAD_S);
    }
    let is_real = !scenario.work.is_virtual();
    match &mut scenario.work {
        Work::Events { faults, timeline, .. } if is_real && timeline.is_empty() => {
            // The outage of a cluster without its majority is only the length of the fault.
            faults.retain(|fault| fault.target != Some(FaultTarget::Majority));
            faults.truncate(MAX_FAULTS);
        }
        Work::Scalability(sweep) => {
            sweep.replicas.truncate(MAX_SIZES);
            sweep.clients.drain(..sweep.clients.len().saturating_sub(1));
            sweep.rounds = sweep.rounds.min(MAX_ROUNDS);
        }
        _ => {}
    }
    scenario
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::scenario::Scenarios;

    use super::*;

    #[test]
    fn shortened_built_in_scenarios_are_valid() {
        for scenario in
            ["quick", "full", "calibrated"].iter().flat_map(|name| Scenarios::of_profile(name).unwrap().all)
        {
            for_test(&scenario).check("brief").unwrap();
        }
    }

    #[test]
    fn only_real_time_plans_are_shortened_and_stay_valid() {
        let scenarios = Scenarios::of_profile("quick").unwrap();
        let short = |name| for_overview(scenarios.take(name).unwrap());
        let faults: Vec<_> = short("fault_tolerance").work.events().map(|event| event.name()).collect();
        assert_eq!(faults, ["crash_leader"]);
        assert_eq!(short("virtual_byzantine"), scenarios.take("virtual_byzantine").unwrap());
        for name in ["low_load", "stress", "scalability"] {
            assert_ne!(short(name), scenarios.take(name).unwrap());
            short(name).check(name).unwrap();
        }
    }
}
