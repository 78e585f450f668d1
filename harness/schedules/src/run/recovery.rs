//! The liveness checks after the faults end: progress with a bare majority, the recovery of all replicas, and their
//! restart. New commands can wake a stalled cluster, so it first gets none.

use std::time::Duration;

use consensus_bench_common::control::RunState;
use protocol_core::{CommandId, Fault, IdSet, Observation, Order, ReplicaId, ReplicaStatus};

use super::{BUDGET_PERIOD, OBSERVE_INTERVAL, ScheduleRun};
use crate::outcome::{ExploreError, Promise};
use crate::schedule::Schedule;
use crate::watch::Blame;

/// Virtual time after the last fault within which every replica must have caught up and answer.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(60);
/// The number of probes, which are commands sent after the last fault.
const PROBES: u64 = 3;
/// The pause before the first probe, which gives the cluster time to elect a leader.
const PROBE_DELAY: Duration = Duration::from_secs(1);
/// The number of probes for registers, where only a read shows the final value of a key.
const REGISTER_PROBES: u64 = 16;

impl ScheduleRun<'_> {
    /// Crashes as many replicas as may fail, the leader first, and ends all other faults. The remaining replicas must
    /// answer new commands. Returns whether the check reached a verdict.
    pub(super) fn check_bare_majority(
        &mut self,
        schedule: &Schedule,
        tolerates: impl Fn(usize) -> usize,
    ) -> Result<bool, ExploreError> {
        let byzantine = schedule.byzantine();
        // It is unknown which of the operator's membership changes have taken effect by now.
        let may_fail = tolerates(schedule.replicas).min(tolerates(self.operator.min_members()));
        let mut up: Vec<_> = ReplicaId::all(schedule.replicas).collect();
        up.rotate_left((schedule.seed % schedule.replicas as u64) as usize);
        let leader = self.observe().leader;
        // Until a cluster has committed something, its first replica may be the only one that knows the members.
        let founder = self.acknowledged.is_empty().then_some(ReplicaId(0));
        up.sort_by_key(|id| (byzantine.contains(id), Some(*id) == founder, Some(*id) != leader));
        up.retain(|id| self.crashes_left.is_none() || self.run_states[id.index()] != RunState::Down);
        let crashes = self.crashes_left.unwrap_or(may_fail.saturating_sub(byzantine.len()));
        let away: Vec<_> = up.drain(..crashes).collect();
        if away.is_empty() || self.order == Order::Set {
            return Ok(true);
        }
        away.iter().try_for_each(|&id| self.apply_fault(Fault::Crash(id)))?;
        self.apply_fault(Fault::Heal)?;
        up.iter().try_for_each(|&id| self.apply_fault(Fault::Resume(id)))?;
        let mut end = self.simulation.now() + RECOVERY_TIMEOUT;
        let mut probe_at = self.simulation.now() + PROBE_DELAY;
        let mut pause = PROBE_DELAY;
        let mut rounds = Vec::new();
        let mut progress = self.progress();
        let mut extensions = 0;
        while !self.is_at_limit() && self.watch.violations.is_empty() {
            // Restart replicas that learn only now that a flush had failed.
            up.iter().try_for_each(|&id| self.apply_fault(Fault::Restart(id)))?;
            self.simulation.run_until(self.simulation.now() + 10 * OBSERVE_INTERVAL);
            let leader = self.observe().leader.filter(|id| up.contains(id));
            let now = self.simulation.now();
            let is_answered =
                |first: &u64| (*first..first + PROBES).all(|id| self.acknowledged.contains(CommandId(id)));
            if rounds.iter().any(is_answered) {
                break;
            }
            if now >= probe_at {
                probe_at = now + pause;
                pause = 2 * pause;
                rounds.push(self.submitted);
                // A replica that was removed would send clients to the crashed leader for ever.
                (0..PROBES).for_each(|_| self.submit_to(leader, now));
            }
            // With tiny batches on bad links, earlier commands can take longer, and clients repeat them faster than
            // they commit.
            if now >= end && std::mem::replace(&mut progress, self.progress()) != progress {
                end = now + RECOVERY_TIMEOUT;
                extensions += 1;
            } else if now >= end && extensions > 1 {
                // The cluster was still making progress after the first period. A new leader commits nothing until it
                // has replicated that backlog.
                return Ok(false);
            } else if now >= end {
                let down = away.iter().map(ReplicaId::to_string).collect::<Vec<_>>().join(", ");
                let what = format!(
                    "a bare majority answered no new commands in {RECOVERY_TIMEOUT:?}; down: {down}, and all other faults have ended"
                );
                self.watch.add_violation(Promise::Liveness, what);
            }
        }
        Ok(true)
    }

    /// Returns the number of acknowledged commands, and the most commands that any replica has applied.
    fn progress(&mut self) -> (u64, Option<u64>) {
        let applied = self.observe().replicas.iter().map(|replica| replica.delivered).max();
        (self.acknowledged.len(), applied)
    }

    /// Returns whether no replica has applied a write that was acknowledged after those in `before`. A protocol may
    /// answer before it applies, so equal logs do not show that the replicas are done.
    fn has_unapplied_answers(&self, before: &IdSet) -> bool {
        if self.order != Order::Total {
            return false;
        }
        let logs = self.simulation.audit();
        let is_unapplied = |id| logs.iter().all(|(_, log)| !log.is_read(id) && !log.ids().contains(id));
        self.acknowledged.difference(before).any(is_unapplied)
    }

    /// Waits at least `least` without sending commands, until all commands have ended and all replicas have caught up.
    /// Records a stall if nothing moves for `RECOVERY_TIMEOUT`.
    fn wait_idle(&mut self, schedule: &Schedule, least: Duration) -> Result<(), ExploreError> {
        let began = self.simulation.now();
        self.run_until(began + least)?;
        let mut moved_at = began;
        let mut progress = None;
        while self.recovers_when_idle && !self.is_at_limit() && self.watch.violations.is_empty() {
            // Restart replicas that learn only now that a flush had failed.
            ReplicaId::all(schedule.replicas).try_for_each(|id| self.apply_fault(Fault::Restart(id)))?;
            let observation = self.observe();
            let now = self.simulation.now();
            let are_members = self.operator.request_members(&observation, &mut *self.simulation);
            let is_settled = self.ended.len() == self.submitted && self.is_level(&observation) && are_members;
            if is_settled && !self.has_unapplied_answers(&IdSet::default()) {
                break;
            }
            let counts: Vec<_> = observation.replicas.iter().map(|replica| replica.delivered).collect();
            let state = (self.ended.len(), counts.clone());
            if progress.replace(state.clone()).is_some_and(|before| before != state) {
                moved_at = now;
            } else if now >= moved_at + RECOVERY_TIMEOUT {
                self.idle_stall = Some(self.describe_idle_stall(&counts));
                break;
            }
            let interval = if now < began + PROBE_DELAY { 4 } else { 40 };
            self.simulation.run_until(now + interval * OBSERVE_INTERVAL);
        }
        Ok(())
    }

    fn describe_idle_stall(&self, applied: &[u64]) -> (String, Blame) {
        let mut open = (0..self.submitted).map(CommandId).filter(|&id| !self.ended.contains(id));
        let first = open.next();
        let what = match first {
            Some(id) => {
                let is_read = self.registers.as_ref().is_some_and(|registers| registers.is_read(id));
                let kind = if is_read { "read" } else { "write" };
                let more =
                    Some(open.count()).filter(|&more| more > 0).map(|more| format!(", and {more} more"));
                format!(
                    "a {kind} was neither answered nor refused: command {}{}",
                    id.0,
                    more.unwrap_or_default()
                )
            }
            None => format!("replicas did not catch up: they applied {applied:?} commands"),
        };
        let blame = first.map_or(Blame::Nobody, Blame::Unanswered);
        (format!("in {RECOVERY_TIMEOUT:?} without faults and new commands, {what}"), blame)
    }

    /// Returns whether all honest replicas of a log have applied equally many commands.
    fn is_level(&self, now: &Observation) -> bool {
        let is_gone = |replica: &ReplicaStatus| !replica.live && self.crashes_left.is_some();
        let mut counts =
            now.replicas.iter().filter(|one| !one.corrupted && !is_gone(one)).map(|one| one.delivered);
        let first = counts.next();
        self.order != Order::Total || counts.all(|count| Some(count) == first)
    }

    /// Ends all faults, and waits until the cluster has recovered, first without and then with new commands. Returns
    /// whether the check reached a verdict within the event limit.
    pub(super) fn recover(&mut self, schedule: &Schedule) -> Result<bool, ExploreError> {
        self.apply_fault(Fault::Heal)?;
        self.operator.add_all();
        for replica in ReplicaId::all(schedule.replicas) {
            self.apply_fault(Fault::Resume(replica))?;
            self.apply_fault(Fault::Restart(replica))?;
        }
        self.wait_idle(schedule, PROBE_DELAY)?;
        self.probe(schedule)
    }

    /// Restarts all replicas at the moment at which a write is answered, if the schedule says so and nothing is wrong
    /// yet. They must then restore their logs. Returns whether the check reached a verdict.
    pub(super) fn restart_all(&mut self, schedule: &Schedule) -> Result<bool, ExploreError> {
        if !schedule.restarts_all() || self.crashes_left.is_some() || self.idle_stall.is_some() {
            return Ok(true);
        }
        // The restart erases what the replicas have applied.
        let observation = self.observe();
        self.check_logs(&self.simulation.audit(), &observation, false);
        if !self.watch.violations.is_empty() {
            return Ok(true);
        }
        let is_read =
            |id: &CommandId| self.registers.as_ref().is_some_and(|registers| registers.is_read(*id));
        let mut next = (self.submitted..self.submitted + REGISTER_PROBES).map(CommandId);
        let write = next.find(|id| !is_read(id)).unwrap_or(CommandId(self.submitted));
        (self.submitted..=write.0).for_each(|_| self.submit(self.simulation.now()));
        let end = self.simulation.now() + RECOVERY_TIMEOUT;
        while !self.ended.contains(write) && self.simulation.now() < end && !self.is_at_limit() {
            self.simulation.run_until_answer(end);
            self.observe();
        }
        for fault in [Fault::Crash, Fault::Restart] {
            ReplicaId::all(schedule.replicas).try_for_each(|id| self.apply_fault(fault(id)))?;
        }
        self.wait_idle(schedule, Duration::ZERO)?;
        // New commands tell a stall from a loss.
        let is_restored =
            self.recovers_when_idle && self.idle_stall.is_none() && self.watch.violations.is_empty();
        if is_restored { Ok(!self.is_at_limit()) } else { self.probe(schedule) }
    }

    /// Sends new commands, and waits until they are answered and all replicas have caught up. Returns whether the check
    /// reached a verdict within the event limit.
    fn probe(&mut self, schedule: &Schedule) -> Result<bool, ExploreError> {
        let mut end = self.simulation.now() + (RECOVERY_TIMEOUT - PROBE_DELAY);
        let mut progress = None;
        let mut first_probe = self.submitted;
        let acknowledged_before = self.acknowledged.clone();
        let probes = if self.order.shows_in_logs() { PROBES } else { REGISTER_PROBES };
        (0..probes).for_each(|_| self.submit(self.simulation.now()));
        let mut probe_again = self.simulation.now() + PROBE_DELAY;
        loop {
            // Restart replicas that learn only now that a flush had failed. Stop after a health violation, because a
            // replica that can't restart would be retried for ever.
            let all = ReplicaId::all(schedule.replicas);
            for replica in all.filter(|_| !self.watch.is_violated(Promise::Health)).collect::<Vec<_>>() {
                self.apply_fault(Fault::Restart(replica))?;
            }
            let observation = self.observe();
            let probes = first_probe..self.submitted;
            let missing = probes.clone().filter(|&id| !self.acknowledged.contains(CommandId(id))).count();
            let level = self.is_level(&observation);
            let are_members = self.operator.request_members(&observation, &mut *self.simulation);
            if missing == 0 && level && are_members {
                let may_wait = self.simulation.now() < end && !self.is_at_limit();
                if may_wait && self.has_unapplied_answers(&acknowledged_before) {
                    self.simulation.run_until(self.simulation.now() + PROBE_DELAY);
                    continue;
                }
                return Ok(true);
            }
            if self.is_at_limit() {
                return Ok(false);
            }
            if self.simulation.now() >= end {
                let counts: Vec<u64> = observation.replicas.iter().map(|replica| replica.delivered).collect();
                // With tiny batches on bad links, catching up can take longer.
                if schedule.variation.is_some() && progress.replace(counts.clone()).as_ref() != Some(&counts)
                {
                    end = end + BUDGET_PERIOD;
                    continue;
                }
                let unanswered = match missing {
                    0 => "all new commands were answered, but".into(),
                    _ => format!(
                        "{missing} of {} new commands were not answered, and",
                        probes.end - probes.start
                    ),
                };
                let what = format!(
                    "{RECOVERY_TIMEOUT:?} after all faults ended, {unanswered} replicas applied {counts:?} commands{}",
                    if are_members { "" } else { "; not all replicas have rejoined" }
                );
                self.watch.add_violation(Promise::Liveness, what);
                return Ok(true);
            }
            if self.order == Order::Set && self.simulation.now() >= probe_again {
                first_probe = self.submitted;
                (0..PROBES).for_each(|_| self.submit(self.simulation.now()));
                probe_again = self.simulation.now() + PROBE_DELAY;
            }
            self.simulation.run_until(self.simulation.now() + OBSERVE_INTERVAL);
        }
    }
}
