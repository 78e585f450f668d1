//! Describes a trial's load as a job, from which its time and memory are estimated. Flags and goals make that load differ
//! from the scenario's.

use std::time::Duration;

use consensus_bench_compare::timings::WARM_UP_SHARE;
use consensus_bench_data::scenario::{Hooks, Phase, PhaseKind, Scenario, Sweep, Work};
use consensus_bench_run::duration::Estimator;
use consensus_bench_run::job::Job;

use super::{LoadKind, Trial};

impl Trial {
    /// Returns a job like one block, which takes `length` in real time.
    pub(crate) fn job_of_block(&self, length: Duration) -> Job {
        let seconds = length.as_secs_f64() * (1.0 + WARM_UP_SHARE);
        let mut scenario = self.scenario_without_load();
        match (&mut scenario.work, self.load) {
            (Work::Exact(exact), LoadKind::Closed { clients }) => exact.clients = vec![clients],
            (Work::Exact(exact), LoadKind::Open { rate_per_s }) => exact.rates_per_s = vec![rate_per_s],
            (work, LoadKind::Closed { clients }) => {
                let replicas = vec![self.replicas()];
                *work = Work::Scalability(Sweep {
                    replicas,
                    clients: vec![clients],
                    rounds: 1,
                    round_s: seconds,
                });
            }
            (_, LoadKind::Open { rate_per_s }) => return self.job_through(&[rate_per_s], seconds),
        }
        self.job.with_scenario(scenario)
    }

    /// Returns the seconds that one block takes, with its cluster's start and its waiting.
    pub(crate) fn block_s(&self, length: Duration) -> f64 {
        Estimator::default().job_s(&self.job_of_block(length))
    }

    /// Returns a job whose one cluster goes through these rates within `seconds` of its own clock.
    pub(crate) fn job_through(&self, rates_per_s: &[f64], seconds: f64) -> Job {
        let duration_s = seconds / rates_per_s.len() as f64;
        let mut scenario = self.scenario_without_load();
        if let Work::Exact(exact) = &mut scenario.work {
            // Each rate would get a cluster of its own, so the highest one gets the requests of all.
            exact.commits = (rates_per_s.iter().sum::<f64>() * duration_s) as u64;
            exact.rates_per_s.extend(rates_per_s.iter().copied().reduce(f64::max));
        } else {
            let phase = |&rate_per_s| Phase {
                kind: PhaseKind::Steady,
                duration_s,
                requests: None,
                rate_per_s,
                ramp: None,
            };
            scenario.phases = rates_per_s.iter().map(phase).collect();
        }
        self.job.with_scenario(scenario)
    }

    fn scenario_without_load(&self) -> Scenario {
        let mut scenario =
            Scenario { phases: Vec::new(), hooks: Hooks::default(), ..self.job.scenario.clone() };
        match &mut scenario.work {
            Work::Exact(exact) => (exact.clients, exact.rates_per_s) = Default::default(),
            work => *work = Work::Load,
        }
        scenario
    }
}
