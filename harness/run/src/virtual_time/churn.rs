//! Crashes and restarts replicas of leaderless protocols in virtual time. It measures failure detection, and the time
//! until updates reach all replicas again.

use std::collections::BTreeSet;
use std::time::Duration;

use consensus_bench_data::scenario::ExactPlan;
use protocol_core::{Fault, Observation, ReplicaId, Time};

use super::clients::VirtualClients;
use crate::measure::Churn;
use crate::runner::RunError;

/// The interval at which suspicions are sampled and updates are sent, and so the precision of the times.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// The minimum time that replicas are down, and the time limit for every wait.
const MIN_DOWNTIME: Duration = Duration::from_secs(5);
const WAIT_TIMEOUT: Duration = Duration::from_secs(300);

impl VirtualClients {
    /// Crashes the fifth of the replicas with the highest ids, and at least one. Restarts them once all others have
    /// detected the crash, or the limit has passed.
    pub(crate) fn churn(&mut self, replicas: usize) -> Result<Churn, RunError> {
        let all: Vec<ReplicaId> = ReplicaId::all(replicas).collect();
        let victims = &all[replicas - (replicas / 5).max(1)..];
        let mut suspicions = SuspicionTracker::default();
        suspicions.update(&self.simulation.observe());
        let crashed = self.now();
        for &victim in victims {
            self.simulation.inject(Fault::Crash(victim))?;
        }
        let mut detected = None;
        while self.now() < crashed + WAIT_TIMEOUT {
            self.simulation.run_until(self.now() + POLL_INTERVAL);
            let observation = self.simulation.observe();
            suspicions.update(&observation);
            detected =
                detected.or_else(|| all_suspect(&observation, victims).then(|| self.now().0 - crashed.0));
            let has_a_detector = !suspicions.seen.is_empty();
            let is_noticed = detected.is_some() || !has_a_detector;
            // A protocol that suspects no replica within half of the limit has no failure detector.
            let waited = if has_a_detector { MIN_DOWNTIME } else { WAIT_TIMEOUT / 2 };
            if is_noticed && self.now() >= crashed + waited {
                break;
            }
        }
        let restarted = self.now();
        for &victim in victims {
            self.simulation.inject(Fault::Restart(victim))?;
        }
        let convergence_ns = self.converge(restarted, &mut suspicions);
        self.drain()?;
        Ok(Churn {
            detection_ns: detected,
            false_suspicions: (!suspicions.seen.is_empty()).then_some(suspicions.wrong),
            convergence_ns,
        })
    }

    /// Sends an update at every step until one has reached all replicas, and returns the time since the restart.
    fn converge(&mut self, restarted: Time, suspicions: &mut SuspicionTracker) -> Option<u64> {
        while self.now() < restarted + WAIT_TIMEOUT {
            self.send(self.now(), self.now() + ExactPlan::SPREAD_TIMEOUT);
            self.simulation.run_until(self.now() + POLL_INTERVAL);
            suspicions.update(&self.simulation.observe());
            let answers = self.take_answers();
            if let Some(first) = answers.iter().find(|answered| answered.outcome.is_ok()) {
                return Some(first.answered.0 - restarted.0);
            }
        }
        None
    }
}

/// Returns whether every live replica suspects all `victims`.
pub(crate) fn all_suspect(observation: &Observation, victims: &[ReplicaId]) -> bool {
    let mut live = observation.replicas.iter().filter(|replica| replica.live);
    live.all(|replica| victims.iter().all(|victim| replica.suspects.contains(victim)))
}

/// A tracker of the replicas' suspicions over time.
#[derive(Default)]
struct SuspicionTracker {
    /// The current suspicions, as pairs of observer and suspect.
    now: BTreeSet<(usize, ReplicaId)>,
    /// All replicas that were ever suspected.
    seen: BTreeSet<ReplicaId>,
    /// The number of suspicions that were wrong when they arose.
    wrong: u64,
}

impl SuspicionTracker {
    fn update(&mut self, observation: &Observation) {
        let replicas = observation.replicas.iter().enumerate();
        let pairs = replicas.flat_map(|(id, replica)| replica.suspects.iter().map(move |&peer| (id, peer)));
        let found: BTreeSet<_> = pairs.collect();
        for &(_, peer) in found.difference(&self.now) {
            self.seen.insert(peer);
            self.wrong += u64::from(observation.replicas[peer.index()].live);
        }
        self.now = found;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use protocol_core::ReplicaStatus;

    fn seen(suspects: [&[u32]; 3], live: [bool; 3]) -> Observation {
        let status = |(suspects, live): (&[u32], bool)| ReplicaStatus {
            live,
            suspects: suspects.iter().map(|&id| ReplicaId(id)).collect(),
            ..ReplicaStatus::default()
        };
        Observation {
            replicas: suspects.into_iter().zip(live).map(status).collect(),
            ..Observation::default()
        }
    }

    #[test]
    fn crash_is_detected_once_all_live_replicas_suspect_it() {
        let victims = [ReplicaId(2)];
        assert!(!all_suspect(&seen([&[2], &[], &[]], [true, true, false]), &victims));
        assert!(all_suspect(&seen([&[2], &[1, 2], &[]], [true, true, false]), &victims));
    }

    #[test]
    fn suspicion_of_a_live_replica_counts_once_as_wrong() {
        let mut suspicions = SuspicionTracker::default();
        suspicions.update(&seen([&[2], &[], &[]], [true, true, false]));
        suspicions.update(&seen([&[2], &[0], &[]], [true, true, false]));
        suspicions.update(&seen([&[2], &[0], &[]], [true, true, true]));
        assert_eq!((suspicions.wrong, suspicions.seen.len()), (1, 2));
        suspicions.update(&seen([&[], &[], &[]], [true, true, true]));
        suspicions.update(&seen([&[2], &[], &[]], [true, true, true]));
        assert_eq!(suspicions.wrong, 2);
    }
}
