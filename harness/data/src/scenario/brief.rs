//! A scenario's shape in a moment, for `--test`: it shows that everything runs, and measures nothing.

use super::plan::{Event, Plan, Work};
use super::{ExactPlan, FaultPlan, KneeSearch, Measure, Scenario, Sweep, VirtualFaultPlan};

/// Long enough to send something.
const PHASE_S: f64 = 0.2;
const RATE_PER_S: f64 = 1_000.0;
/// Megabytes of state, or groups.
const SIZE: u64 = 2;

impl Scenario {
    /// The same scenario, in a fraction of a second per part.
    pub fn brief(&self) -> Scenario {
        Plan::from(self.clone()).brief().scenario
    }
}

impl Plan {
    /// The same plan, in a fraction of a second per part.
    pub fn brief(&self) -> Plan {
        let mut plan = self.resized(SIZE).unwrap_or_else(|| self.clone());
        let mut work = plan.work.clone();
        // Faults of disks and procedures are short, so all of them run. Of other faults the first one matters most.
        let all_run =
            work.events().all(|event| event.disk_trouble().is_some() || event.procedure().is_some());
        if let Work::Events { faults, .. } = &mut work {
            let kept = if all_run { faults.len() } else { 1 };
            *faults = faults.iter().take(kept).map(|event| Event { cycles: None, ..*event }).collect();
        }
        let brief = &mut plan.scenario;
        for phase in &mut brief.phases {
            phase.requests = None;
            phase.duration_s = phase.duration_s.min(PHASE_S);
            phase.rate_per_s = phase.rate_per_s.min(RATE_PER_S);
            if let Some(ramp) = &mut phase.ramp {
                ramp.interval_s = ramp.interval_s.min(PHASE_S / 2.0);
                ramp.increment_per_s = ramp.increment_per_s.min(RATE_PER_S);
            }
        }
        brief.measure = match &self.scenario.measure {
            Measure::Throughput(_) => Measure::Throughput(KneeSearch {
                start_per_s: RATE_PER_S,
                highest_per_s: 2.0 * RATE_PER_S,
                probe_s: 0.1,
                confirm_s: 0.1,
                precision: 1.0,
            }),
            Measure::Scalability(sweep) => Measure::Scalability(Sweep {
                replicas: sweep.replicas.iter().copied().take(2).collect(),
                clients: sweep.clients.iter().copied().take(3).collect(),
                rounds: 2,
                round_s: 0.01,
            }),
            Measure::FaultTolerance(plan) => Measure::FaultTolerance(FaultPlan {
                cycles: 1,
                before_s: 0.1,
                for_s: if all_run { plan.for_s.min(PHASE_S) } else { plan.for_s },
                after_s: 0.1,
                ..plan.clone()
            }),
            Measure::Exact(plan) => Measure::Exact(ExactPlan {
                topologies: plan.topologies.iter().take(1).cloned().collect(),
                replicas: plan.replicas.iter().copied().take(2).collect(),
                clients: plan.clients.iter().copied().take(2).collect(),
                warm_up_commits: 10,
                commits: 100,
                rates_per_s: plan.rates_per_s.iter().copied().take(2).collect(),
                ..plan.clone()
            }),
            Measure::VirtualFaultTolerance(plan) => {
                Measure::VirtualFaultTolerance(VirtualFaultPlan { seeds: 1, ..plan.clone() })
            }
            other => other.clone(),
        };
        plan.with_work(work)
    }
}

#[cfg(test)]
mod tests {
    use crate::scenario::profile;

    #[test]
    fn every_built_in_scenario_is_valid_in_brief() {
        for scenario in ["quick", "full", "calibrated"].iter().flat_map(|name| profile(name).unwrap()) {
            scenario.brief().check("brief").unwrap();
        }
    }
}
