//! The progress of a measurement, and the [`Steps`] of the command that it belongs to.
//!
//! The generator thread only stores its numbers here. A separate thread shows them, so that a slow terminal delays no
//! request.

mod forecast;
mod steps;

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use protocol_core::{ReplicaId, locked};
use serde::{Deserialize, Serialize};

pub use forecast::{Step, rounded};
pub use steps::{StepLine, Steps};

use crate::ledger::{Counts, Summary};
use crate::quantity;

/// The handle through which a measurement reports its progress. Clones share their state.
#[derive(Clone, Debug, Default)]
pub struct Progress {
    state: Arc<Mutex<ProgressState>>,
    /// Whether the current step's name is kept instead of the less informative names of the load's phases.
    keeps_step: bool,
}

#[derive(Clone, Debug, Default)]
struct ProgressState {
    ends: Option<Instant>,
    seen: ProgressSnapshot,
}

/// A snapshot of a running measurement.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct ProgressSnapshot {
    /// The name of the current phase or step.
    pub phase: String,
    /// The results of the last interval, or `None` before the first.
    pub last: Option<LastInterval>,
    /// The number of requests acknowledged so far.
    pub succeeded: u64,
    /// The number of requests that have failed so far.
    pub failed: u64,
    /// The current leader, if any.
    pub leader: Option<ReplicaId>,
}

/// The results of the most recent interval.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct LastInterval {
    /// The offered rate in requests per second.
    pub offered_per_s: f64,
    /// The rate of acknowledged requests per second.
    pub achieved_per_s: f64,
    /// The median response time.
    pub p50_ns: u64,
    /// The 99th percentile of the response time.
    pub p99_ns: u64,
}

/// The running measurements with their names.
static RUNNING: Mutex<Vec<(String, Progress)>> = Mutex::new(Vec::new());

fn running() -> MutexGuard<'static, Vec<(String, Progress)>> {
    locked(&RUNNING)
}

/// Returns the name and a snapshot of every running measurement.
pub fn now() -> Vec<(String, ProgressSnapshot)> {
    running().iter().map(|(id, progress)| (id.clone(), progress.seen())).collect()
}

/// A guard that keeps a measurement in the list that [now] returns, until it is dropped.
#[derive(Debug)]
pub struct ListingGuard(Progress);

impl Drop for ListingGuard {
    fn drop(&mut self) {
        running().retain(|(_, progress)| !Arc::ptr_eq(&progress.state, &self.0.state));
    }
}

impl Progress {
    /// Adds the measurement to the list that [now] returns, under the name `id`.
    pub fn listed_as(&self, id: &str) -> ListingGuard {
        running().push((id.into(), self.clone()));
        ListingGuard(self.clone())
    }

    /// Returns a snapshot of the progress.
    pub fn seen(&self) -> ProgressSnapshot {
        self.state().seen.clone()
    }

    /// Replaces the snapshot with one from the measuring process.
    pub fn take_over(&self, seen: ProgressSnapshot) {
        self.state().seen = seen;
    }

    /// Returns a handle that ignores the names of the load's phases and keeps showing the current step.
    pub fn of_load(&self) -> Progress {
        Progress { keeps_step: true, ..self.clone() }
    }

    /// Begins a phase with a known duration.
    pub fn phase(&self, name: &str, lasts: Duration) {
        if !self.keeps_step {
            self.begin(name, Some(Instant::now() + lasts));
        }
    }

    /// Begins a step of unknown duration.
    pub fn step(&self, name: &str) {
        self.begin(name, None);
    }

    fn begin(&self, name: &str, ends: Option<Instant>) {
        let mut state = self.state();
        state.seen.phase = name.into();
        state.ends = ends;
        state.seen.last = None;
    }

    /// Records the current leader.
    pub(crate) fn led_by(&self, leader: Option<ReplicaId>) {
        self.state().seen.leader = leader;
    }

    /// Records the numbers of an interval so far, and the requests that have ended during it.
    pub fn interval(&self, offered_per_s: f64, so_far: Summary, ended: Counts) {
        let [p50_ns, p99_ns] = [so_far.p50_ns, so_far.p99_ns].map(|ns| ns as u64);
        let mut state = self.state();
        state.seen.last =
            Some(LastInterval { offered_per_s, achieved_per_s: so_far.rate_per_s, p50_ns, p99_ns });
        state.seen.succeeded += ended.answered;
        state.seen.failed += ended.unanswered();
    }

    fn state(&self) -> MutexGuard<'_, ProgressState> {
        locked(&self.state)
    }

    fn text(&self) -> String {
        let ProgressState { ends, seen: ProgressSnapshot { phase, last, .. } } = self.state().clone();
        let left = ends.map(|ends| ends.saturating_duration_since(Instant::now()).as_secs_f64());
        let left = left.map_or_else(String::new, |left| format!(" for {left:.0} s more"));
        let rates = last.map_or_else(String::new, |last| {
            format!(
                ": {}/s offered, {}/s achieved, p99 {}",
                quantity::count(last.offered_per_s),
                quantity::count(last.achieved_per_s),
                quantity::in_unit(last.p99_ns as f64, "ns")
            )
        });
        format!("{phase}{left}{rates}")
    }
}

/// The amount of output during a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Verbosity {
    /// A live line on a terminal, and otherwise a few plain lines.
    #[default]
    Normal,
    /// Only failures are printed.
    Quiet,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_shows_phase_time_left_rates_and_p99() {
        let progress = Progress::default();
        progress.phase("steady", Duration::from_secs(3_600));
        assert!(
            progress.text().starts_with("steady for 3600 s more")
                || progress.text().starts_with("steady for 3599")
        );
        let so_far = Summary { success: 1.0, rate_per_s: 500.0, p50_ns: 1e6, p99_ns: 1e6 };
        progress.interval(1_000.0, so_far, Counts { due: 50, answered: 50, ..Counts::default() });
        let text = progress.text();
        assert!(text.contains("1.00k/s offered, 500/s achieved, p99 1.00 ms"), "{text}");
        progress.step("leader killed");
        progress.of_load().phase("steady", Duration::from_secs(1));
        progress.led_by(Some(ReplicaId(2)));
        assert_eq!(progress.text(), "leader killed");
        let listed = progress.listed_as("low_load/raft-rs");
        let seen = || now().into_iter().find(|(id, _)| id == "low_load/raft-rs").map(|(_, seen)| seen);
        assert_eq!(seen().map(|seen| (seen.succeeded, seen.leader)), Some((50, Some(ReplicaId(2)))));
        drop(listed);
        assert_eq!(seen(), None);
    }
}
