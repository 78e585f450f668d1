//! The checks at the end of a run.

use consensus_bench_common::safety::logs::{self, Claims};
use protocol_core::{AppliedLog, IdSet, Observation, ReplicaId, ReplicaStatus};

use super::ScheduleRun;
use crate::outcome::{Outcome, Promise};
use crate::schedule::Schedule;

impl ScheduleRun<'_> {
    /// Runs the final checks and returns the outcome. The violations are collected in the watch, not in the outcome.
    pub(super) fn judge(&mut self, schedule: &Schedule, is_cut_off: bool) -> Outcome {
        self.watch.check_new_steps();
        let mut logs = self.simulation.audit();
        let observation = self.simulation.observe();
        // A restart makes a Byzantine replica honest, and its library may then complain about messages that the replica
        // itself had sent.
        let byzantine = schedule.byzantine();
        logs.retain(|(id, log)| !(byzantine.contains(id) && has_violations(log)));
        self.check_end(&logs, &observation, is_cut_off);
        // Any other violation may be the cause of this stall.
        if let Some((what, blame)) = self.idle_stall.take().filter(|_| self.watch.violations.is_empty()) {
            self.watch.add_blamed_violation(Promise::Liveness, what, blame);
        }
        let digest =
            |digest: u64, replica: &ReplicaStatus| digest.rotate_left(7) ^ replica.digest ^ replica.delivered;
        Outcome {
            violations: Vec::new(),
            events: self.simulation.events(),
            acknowledged: self.acknowledged.len(),
            digest: observation.replicas.iter().fold(0, digest),
        }
    }

    fn check_end(&mut self, logs: &[(ReplicaId, AppliedLog)], observation: &Observation, is_cut_off: bool) {
        // In a run that was cut off, replicas may be down or behind because of a fault that had not ended.
        if let Some(what) = logs::stopped(observation).filter(|_| !is_cut_off) {
            self.watch.add_violation(Promise::Health, what);
        }
        if let Some(mut registers) = self.registers.take() {
            for what in registers.broken() {
                self.watch.add_violation(Promise::Linearizability, what);
            }
        }
        self.check_logs(logs, observation, is_cut_off);
    }

    /// Checks the logs against each other, and against what clients sent and were told.
    pub(super) fn check_logs(
        &mut self,
        logs: &[(ReplicaId, AppliedLog)],
        observation: &Observation,
        is_cut_off: bool,
    ) {
        let acknowledged = if is_cut_off { IdSet::default() } else { self.acknowledged.clone() };
        let claims = Claims { submitted: self.submitted, acknowledged };
        // Replicas that only lack the end of the log have lost nothing. That is a stall, which is already reported.
        let safety = match logs::check_unless_behind(logs, observation, &claims) {
            Ok(safety) => safety,
            Err(_)
                if self.watch.is_violated(Promise::Liveness) || self.watch.is_violated(Promise::Health) =>
            {
                return;
            }
            Err(_) => logs::check(logs, observation, &claims),
        };
        if safety.violations.is_empty() {
            return;
        }
        let what = safety.violations.join("; ");
        let mut known = false;
        for (promise, broken) in [
            (Promise::Agreement, have_diverged(logs)),
            (Promise::Validity, logs.iter().any(|(_, log)| has_unsent_command(log, self.submitted))),
            (Promise::Integrity, safety.applied_twice > 0 || logs.iter().any(|(_, log)| has_violations(log))),
            (Promise::Durability, safety.lost > 0),
        ] {
            if broken {
                known = true;
                self.watch.add_violation(promise, what.clone());
            }
        }
        if !known {
            self.watch.add_violation(Promise::Integrity, what);
        }
    }
}

fn have_diverged(logs: &[(ReplicaId, AppliedLog)]) -> bool {
    logs.iter().any(|(_, log)| logs.iter().any(|(_, other)| log.agrees_with(other).is_err()))
}

fn has_unsent_command(log: &AppliedLog, submitted: u64) -> bool {
    log.ids().difference(&IdSet::default()).any(|id| id.0 >= submitted)
}

fn has_violations(log: &AppliedLog) -> bool {
    !log.violations().is_empty()
}
