//! What a run is doing right now: one live line on a terminal, one plain line elsewhere.
//!
//! The load's thread only leaves its numbers here; a thread of the line draws them, so that a slow
//! terminal delays no request.

use std::io::IsTerminal;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressStyle};

use protocol_core::{ReplicaId, locked};
use serde::{Deserialize, Serialize};

use crate::quantity;
use crate::recorder::Recorder;

/// How often the line is drawn.
const DRAW_EVERY: Duration = Duration::from_millis(200);

/// Where a measurement reports its progress. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct Progress {
    state: Arc<Mutex<State>>,
    /// Whether phases have names that say more than those of the load.
    keeps_step: bool,
}

#[derive(Clone, Debug, Default)]
struct State {
    ends: Option<Instant>,
    seen: Seen,
}

/// What is known of a measurement while it runs.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Seen {
    /// What it does.
    pub phase: String,
    /// What the last interval came to; none before the first.
    pub last: Option<LastInterval>,
    /// Requests acknowledged so far.
    pub succeeded: u64,
    /// Requests that failed so far.
    pub failed: u64,
    /// Who leads, where someone does.
    pub leader: Option<ReplicaId>,
}

/// What an interval came to.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct LastInterval {
    /// Requests per second that were to be sent.
    pub offered_per_s: f64,
    /// Requests per second that were acknowledged.
    pub achieved_per_s: f64,
    /// Median response time.
    pub p50_ns: u64,
    /// Its 99th percentile.
    pub p99_ns: u64,
}

/// Measurements that run, by their names.
static RUNNING: Mutex<Vec<(String, Progress)>> = Mutex::new(Vec::new());

fn running() -> MutexGuard<'static, Vec<(String, Progress)>> {
    locked(&RUNNING)
}

/// What is known of all measurements that run now, each with its name.
pub fn now() -> Vec<(String, Seen)> {
    running().iter().map(|(id, progress)| (id.clone(), progress.seen())).collect()
}

/// Keeps a measurement among those that run [now] until it is dropped.
#[derive(Debug)]
pub struct Listed(Progress);

impl Drop for Listed {
    fn drop(&mut self) {
        running().retain(|(_, progress)| !Arc::ptr_eq(&progress.state, &self.0.state));
    }
}

impl Progress {
    /// Shows the measurement under this name to those who ask what runs [now].
    pub fn listed_as(&self, id: &str) -> Listed {
        running().push((id.into(), self.clone()));
        Listed(self.clone())
    }

    /// What is known so far.
    pub fn seen(&self) -> Seen {
        self.state().seen.clone()
    }

    /// Takes over what the process that measures knows.
    pub fn take_over(&self, seen: Seen) {
        self.state().seen = seen;
    }

    /// The same for a load whose phases are not worth a name: it goes on under what was said last.
    pub fn of_load(&self) -> Progress {
        Progress { keeps_step: true, ..self.clone() }
    }

    /// A phase begins that is to last so long.
    pub fn phase(&self, name: &str, lasts: Duration) {
        if !self.keeps_step {
            self.begin(name, Some(Instant::now() + lasts));
        }
    }

    /// Something begins whose end is not known.
    pub fn step(&self, name: &str) {
        self.begin(name, None);
    }

    fn begin(&self, name: &str, ends: Option<Instant>) {
        let mut state = self.state();
        (state.seen.phase, state.ends, state.seen.last) = (name.into(), ends, None);
    }

    /// Who leads now.
    pub fn led_by(&self, leader: Option<ReplicaId>) {
        self.state().seen.leader = leader;
    }

    /// What the last interval came to.
    pub fn interval(&self, offered_per_s: f64, recorder: &Recorder, duration_ns: u64) {
        let achieved_per_s = recorder.succeeded as f64 * 1e9 / duration_ns.max(1) as f64;
        let [p50_ns, p99_ns] = [0.5, 0.99].map(|quantile| recorder.response.value_at_quantile(quantile));
        let mut state = self.state();
        state.seen.last = Some(LastInterval { offered_per_s, achieved_per_s, p50_ns, p99_ns });
        state.seen.succeeded += recorder.succeeded;
        state.seen.failed += recorder.failed();
    }

    fn state(&self) -> MutexGuard<'_, State> {
        locked(&self.state)
    }

    fn text(&self) -> String {
        let State { ends, seen: Seen { phase, last, .. } } = self.state().clone();
        let left = ends.map(|ends| ends.saturating_duration_since(Instant::now()).as_secs_f64());
        let left = left.map_or_else(String::new, |left| format!(", {left:.0} s left"));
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

/// How much a run says while it goes on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Verbosity {
    /// A live line on a terminal, otherwise a line at each start.
    #[default]
    Normal,
    /// Nothing but failures.
    Quiet,
}

/// The line of one measurement; it goes when it is dropped.
#[derive(Debug)]
pub struct Line {
    done: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
    _listed: Listed,
}

impl Line {
    /// Shows the progress of `id` on standard error.
    pub fn show(id: &str, progress: &Progress, verbosity: Verbosity) -> Line {
        let done = Arc::new(AtomicBool::new(false));
        let live = std::io::stderr().is_terminal();
        let thread = match verbosity {
            Verbosity::Quiet => None,
            Verbosity::Normal if !live => {
                eprintln!("{id}: running");
                None
            }
            Verbosity::Normal => {
                let (id, progress, done) = (id.to_string(), progress.clone(), done.clone());
                // Without a thread there is no line, and the run is as good.
                std::thread::Builder::new()
                    .name("progress".into())
                    .spawn(move || draw(id, &progress, &done))
                    .ok()
            }
        };
        Line { done, thread, _listed: progress.listed_as(id) }
    }
}

impl Drop for Line {
    fn drop(&mut self) {
        self.done.store(true, Relaxed);
        if let Some(thread) = self.thread.take() {
            thread.thread().unpark();
            thread.join().ok();
        }
    }
}

fn draw(id: String, progress: &Progress, done: &AtomicBool) {
    let bar = ProgressBar::new_spinner();
    if let Ok(style) = ProgressStyle::with_template("{spinner} {prefix} [{elapsed}] {wide_msg}") {
        bar.set_style(style);
    }
    bar.set_prefix(id);
    while !done.load(Relaxed) {
        bar.set_message(progress.text());
        bar.tick();
        std::thread::park_timeout(DRAW_EVERY);
    }
    bar.finish_and_clear();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_text_tells_phase_time_left_rates_and_p99() {
        let progress = Progress::default();
        progress.phase("steady", Duration::from_secs(3_600));
        assert!(
            progress.text().starts_with("steady, 3600 s left") || progress.text().starts_with("steady, 3599")
        );
        let mut recorder = Recorder::new(Duration::from_secs(1));
        for _ in 0..50 {
            recorder.succeed(0, 0, 1_000_000, &protocol_core::Phases::default());
        }
        progress.interval(1_000.0, &recorder, 100_000_000);
        let text = progress.text();
        assert!(text.contains("1.00k/s offered, 500/s achieved, p99 1.00 ms"), "{text}");
        progress.step("leader killed");
        progress.of_load().phase("steady", Duration::from_secs(1));
        progress.led_by(Some(ReplicaId(2)));
        assert_eq!(progress.text(), "leader killed");
        let line = Line::show("low_load/raft-rs", &progress, Verbosity::Quiet);
        let seen = || now().into_iter().find(|(id, _)| id == "low_load/raft-rs").map(|(_, seen)| seen);
        assert_eq!(seen().map(|seen| (seen.succeeded, seen.leader)), Some((50, Some(ReplicaId(2)))));
        drop(line);
        assert_eq!(seen(), None);
    }
}
