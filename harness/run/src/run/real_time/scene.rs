//! A cluster under load, which is hit and watched.

use std::sync::Arc;
use std::time::{Duration, Instant};

use consensus_bench_load::interrupt;
use consensus_bench_load::load::Book;
use protocol_core::{Fault, Observation, ReplicaId};

use super::super::RunError;
use super::super::blow::{Blow, Setback};
use super::failover::Sights;
use super::stage::Stage;

/// How often the cluster is looked at while waiting for something …
const LOOK_EVERY: Duration = Duration::from_millis(2);
/// … and at least so often in the time that it takes, as each look costs the machine something.
const LOOKS: u32 = 200;

pub(super) struct Scene<'a> {
    pub(super) stage: &'a Stage,
    pub(super) epoch: Instant,
    /// What clients know.
    pub(super) book: Arc<Book>,
    /// What was seen.
    pub(super) sights: &'a Sights,
}

impl Scene<'_> {
    pub(super) fn now_ns(&self) -> u64 {
        self.epoch.elapsed().as_nanos() as u64
    }

    pub(super) fn look(&self) -> Result<Observation, RunError> {
        let now = self.stage.observe()?;
        self.sights.note(self.now_ns(), &now);
        Ok(now)
    }

    pub(super) fn strike(&self, blows: &[Blow]) -> Result<(), Setback> {
        blows.iter().try_for_each(|&blow| match blow {
            Blow::Fault(fault) => Ok(self.stage.inject(fault)??),
            Blow::Disk(id, fault) => Ok(self.stage.break_disk(id, fault)??),
        })
    }

    /// Takes back what can be, and returns the first that could not.
    pub(super) fn take_back(&self, blows: &[Blow]) -> Result<(), Setback> {
        blows.iter().map(|&blow| self.strike(&[blow])).fold(Ok(()), Result::and)
    }

    /// Starts a replica again, whether it runs or not.
    pub(super) fn start_again(&self, id: ReplicaId) -> Result<(), Setback> {
        if self.is_live(id)? {
            self.strike(&[Blow::Fault(Fault::Crash(id))])?;
        }
        self.strike(&[Blow::Fault(Fault::Restart(id))])
    }

    pub(super) fn is_live(&self, id: ReplicaId) -> Result<bool, RunError> {
        Ok(self.look()?.replicas.get(id.index()).is_some_and(|replica| replica.live))
    }

    /// Waits until a write is acknowledged that was not by now: a cluster without a leader may take another election to
    /// come back, and the time to watch it counts from then. What replicas hold does not tell, as writes to registers
    /// replace each other.
    pub(super) fn served_within(&self, limit: Duration) -> Result<bool, RunError> {
        let before = self.book.writes_acknowledged();
        Ok(self.wait_until(limit, |_| self.book.writes_acknowledged() > before)?.is_some())
    }

    pub(super) fn wait_until(
        &self,
        limit: Duration,
        holds: impl Fn(&Observation) -> bool,
    ) -> Result<Option<Observation>, RunError> {
        let (start, deadline) = (Instant::now(), Instant::now() + limit);
        loop {
            let now = self.look()?;
            if holds(&now) {
                return Ok(Some(now));
            }
            if interrupt::requested() || Instant::now() >= deadline {
                return Ok(None);
            }
            wait_for_next_look(start);
        }
    }
}

/// Between two looks for something that is awaited since then.
pub(super) fn wait_for_next_look(since: Instant) {
    std::thread::sleep(LOOK_EVERY.max(since.elapsed() / LOOKS));
}

pub(super) fn sleep(seconds: f64) {
    sleep_until(Instant::now() + Duration::from_secs_f64(seconds));
}

pub(super) fn sleep_until(until: Instant) {
    while !interrupt::requested() && Instant::now() < until {
        let left = until.saturating_duration_since(Instant::now());
        std::thread::sleep(left.min(Duration::from_millis(100)));
    }
}
