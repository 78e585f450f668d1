//! Shortened scenarios for `--test`, which check that everything runs but give no meaningful measurements.

use super::plan::{Clock, Plan, Work};
use super::{KneeSearch, Scenario};

/// The maximum duration of a phase, which is long enough to send some requests.
const MAX_PHASE_S: f64 = 0.2;
const MAX_RATE_PER_S: f64 = 1_000.0;
/// The megabytes of state, or the number of groups.
const BRIEF_SIZE: u64 = 2;

impl Scenario {
    /// Returns a copy of the scenario in which each part takes a fraction of a second.
    pub fn brief(&self) -> Scenario {
        Plan::from(self.clone()).brief().scenario
    }
}

impl Plan {
    /// Returns a copy of the plan in which each part takes a fraction of a second.
    pub fn brief(&self) -> Plan {
        let mut plan = self.resized(BRIEF_SIZE).unwrap_or_else(|| self.clone());
        for phase in &mut plan.scenario.phases {
            phase.requests = None;
            phase.duration_s = phase.duration_s.min(MAX_PHASE_S);
            phase.rate_per_s = phase.rate_per_s.min(MAX_RATE_PER_S);
            if let Some(ramp) = &mut phase.ramp {
                ramp.interval_s = ramp.interval_s.min(MAX_PHASE_S / 2.0);
                ramp.increment_per_s = ramp.increment_per_s.min(MAX_RATE_PER_S);
            }
        }
        plan.change_work(shorten);
        plan
    }
}

fn shorten(work: &mut Work) {
    // Disk faults and procedures are short, so all of them run. For other faults only the first runs, which is the most
    // important.
    let all_run = work.events().all(|event| event.disk_trouble().is_some() || event.procedure().is_some());
    match work {
        Work::Throughput(search) => {
            let (start_per_s, highest_per_s) = (MAX_RATE_PER_S, 2.0 * MAX_RATE_PER_S);
            *search = KneeSearch { start_per_s, highest_per_s, probe_s: 0.1, confirm_s: 0.1, precision: 1.0 };
        }
        Work::Scalability(sweep) => {
            sweep.replicas.truncate(2);
            sweep.clients.truncate(3);
            (sweep.rounds, sweep.round_s) = (2, 0.01);
        }
        Work::Exact(plan) => {
            plan.topologies.truncate(1);
            plan.replicas.truncate(2);
            plan.clients.truncate(2);
            plan.rates_per_s.truncate(2);
            (plan.warm_up_commits, plan.commits) = (10, 100);
        }
        Work::Events { load, faults, .. } => {
            faults.truncate(if all_run { faults.len() } else { 1 });
            faults.iter_mut().for_each(|event| event.cycles = None);
            load.repeats = 1;
            if load.clock == Clock::Real {
                (load.before_s, load.after_s) = (0.1, 0.1);
                load.for_s = if all_run { load.for_s.min(MAX_PHASE_S) } else { load.for_s };
            }
        }
        Work::LongLife(span) => (span.commands, span.limit_s) = (Some(10_000), 1.0),
        Work::Load | Work::Latency | Work::Resources | Work::Groups { .. } => {}
    }
}

#[cfg(test)]
mod tests {
    use crate::scenario::profile;

    #[test]
    fn shortened_built_in_scenarios_are_valid() {
        for scenario in ["quick", "full", "calibrated"].iter().flat_map(|name| profile(name).unwrap()) {
            scenario.brief().check("brief").unwrap();
        }
    }
}
