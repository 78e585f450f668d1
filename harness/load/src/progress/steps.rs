//! Shows the steps of a long command on standard error: a live line on a terminal, and a few plain lines in a log.

use std::io::Write;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use console::Term;
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use protocol_core::locked;
use protocol_core::notices::Stream;

use super::forecast::{Basis, Forecast, Step, rounded};
use super::{Progress, Verbosity};

/// The interval at which the live line is redrawn.
const REDRAW_INTERVAL: Duration = Duration::from_millis(200);
/// The longest silence in a log.
const MAX_SILENCE: Duration = Duration::from_secs(60);
/// A log gets a line at the beginning of a step only after this much silence, so that short steps do not flood it.
const MIN_SILENCE: Duration = Duration::from_secs(15);

/// The time in which a command may refuse its input or end, without having said how long it takes.
const SHORT_COMMAND: Duration = Duration::from_secs(3);

/// The steps of a command. Clones share their state.
#[derive(Clone, Debug)]
pub struct Steps {
    started: Instant,
    verbosity: Verbosity,
    state: Arc<Mutex<State>>,
}

#[derive(Debug)]
struct State {
    forecast: Forecast,
    /// The time of the log's last line about a step, or `None` before the first.
    logged: Option<Duration>,
    /// Whether the beginning of a step is worth a line in a log.
    logs_beginnings: bool,
    /// The announcement that is printed if the command turns out to be long.
    pending: Option<String>,
}

impl Steps {
    /// Creates steps whose durations are estimated.
    pub fn estimated(steps: Vec<Step>, verbosity: Verbosity) -> Steps {
        Steps::new(Forecast::new(Basis::Estimates, steps), verbosity)
    }

    /// Creates steps of unknown duration. The time left is estimated from those that are done.
    pub fn counted(names: impl IntoIterator<Item = impl Into<String>>) -> Steps {
        let steps = names.into_iter().map(|name| Step::new(name, 1.0)).collect();
        Steps::new(Forecast::new(Basis::Weights, steps), Verbosity::Normal)
    }

    /// Creates one step that ends within `limit`.
    pub fn limited(name: &str, limit: Duration) -> Steps {
        let step = Step::new(name, limit.as_secs_f64());
        Steps::new(Forecast::new(Basis::Limits, vec![step]), Verbosity::Normal)
    }

    /// Creates no steps, for work that can only say what it does.
    pub fn unknown(verbosity: Verbosity) -> Steps {
        Steps::estimated(Vec::new(), verbosity)
    }

    fn new(forecast: Forecast, verbosity: Verbosity) -> Steps {
        let state = State { forecast, logged: None, logs_beginnings: true, pending: None };
        Steps { started: Instant::now(), verbosity, state: Arc::new(Mutex::new(state)) }
    }

    /// Limits a log to one line a minute.
    pub fn sparse(self) -> Steps {
        locked(&self.state).logs_beginnings = false;
        self
    }

    /// Prints how long `command` takes.
    pub fn announced(self, command: &str) -> Steps {
        self.announced_with(command, "")
    }

    /// Prints how long `command` takes, followed by `more` in the same line.
    pub fn announced_with(self, command: &str, more: &str) -> Steps {
        let words = locked(&self.state).forecast.announcement();
        if let Some(words) = words.filter(|_| self.verbosity != Verbosity::Quiet) {
            print(&format!("{command} {words}{more}"));
        }
        self
    }

    /// Prints how long `command` takes once it has run for a few seconds. This is for work that may still refuse its input,
    /// whose error is then the only line.
    pub fn announced_if_long(self, command: &str) -> Steps {
        let mut state = locked(&self.state);
        state.pending = state.forecast.announcement().map(|words| format!("{command} {words}"));
        drop(state);
        self
    }

    fn due_announcement(&self, now: Duration) -> Option<String> {
        locked(&self.state).pending.take_if(|_| now >= SHORT_COMMAND)
    }

    /// Begins a step, and shows it until the line is dropped.
    pub fn begin(&self, name: &str) -> StepLine {
        self.show(name, Progress::default(), Stream::Errors.is_terminal())
    }

    /// Begins a step that prints while it runs, and so gets plain lines on a terminal too.
    pub fn begin_plainly(&self, name: &str) -> StepLine {
        self.show(name, Progress::default(), false)
    }

    pub(super) fn show(&self, name: &str, progress: Progress, is_live: bool) -> StepLine {
        locked(&self.state).forecast.begin(name, self.started.elapsed());
        let shown = Shown { steps: self.clone(), name: name.into(), progress, done: Arc::default() };
        if self.verbosity == Verbosity::Quiet {
            return StepLine { shown, thread: None };
        }
        if !is_live {
            shown.line_at_beginning(self.started.elapsed()).inspect(|line| print(line));
        }
        let own = shown.clone();
        let show = move || if is_live { own.draw() } else { own.log() };
        // If the thread cannot be spawned, the command continues without it.
        StepLine { shown, thread: std::thread::Builder::new().name("progress".into()).spawn(show).ok() }
    }
}

/// The line of a running step. It is cleared when dropped.
#[derive(Debug)]
pub struct StepLine {
    shown: Shown,
    thread: Option<JoinHandle<()>>,
}

impl StepLine {
    /// Returns the handle through which a measurement reports to this line.
    pub fn progress(&self) -> &Progress {
        &self.shown.progress
    }

    /// Says what the step does now.
    pub fn set_message(&self, message: impl AsRef<str>) {
        self.shown.progress.step(message.as_ref());
    }

    /// Says what the command does now, and moves on to the step of that name if there is one.
    pub fn advance_to(&self, message: &str) {
        let steps = &self.shown.steps;
        locked(&steps.state).forecast.begin(message, steps.started.elapsed());
        self.set_message(message);
    }

    /// Records which share of the step is done.
    pub fn reach(&self, share: f64) {
        locked(&self.shown.steps.state).forecast.reach(share);
    }
}

impl Drop for StepLine {
    fn drop(&mut self) {
        self.shown.done.store(true, Relaxed);
        if let Some(thread) = self.thread.take() {
            thread.thread().unpark();
            thread.join().ok();
        }
    }
}

/// The state that a step shares with the thread that shows it.
#[derive(Clone, Debug)]
struct Shown {
    steps: Steps,
    name: String,
    progress: Progress,
    done: Arc<AtomicBool>,
}

impl Shown {
    fn draw(&self) {
        const REDRAWS_PER_S: u8 = 20;
        let terminal = Term::read_write_pair(std::io::stdin(), Stream::Errors);
        let style = ProgressStyle::with_template("{spinner} [{elapsed}] {wide_msg}");
        let bar = ProgressBar::with_draw_target(None, ProgressDrawTarget::term(terminal, REDRAWS_PER_S))
            .with_style(style.unwrap_or_else(|_| ProgressStyle::default_spinner()))
            .with_elapsed(self.steps.started.elapsed());
        while !self.done.load(Relaxed) {
            if let Some(line) = self.steps.due_announcement(self.steps.started.elapsed()) {
                bar.suspend(|| print(&line));
            }
            bar.set_message(self.text(self.steps.started.elapsed(), &self.progress.text()));
            bar.tick();
            std::thread::park_timeout(REDRAW_INTERVAL);
        }
        bar.finish_and_clear();
    }

    fn log(&self) {
        while !self.done.load(Relaxed) {
            let now = self.steps.started.elapsed();
            self.steps.due_announcement(now).inspect(|line| print(line));
            self.line_after_silence(now).inspect(|line| print(line));
            let next = match &*locked(&self.steps.state) {
                State { pending: Some(_), .. } => SHORT_COMMAND,
                State { logged, .. } => logged.unwrap_or_default() + MAX_SILENCE,
            };
            std::thread::park_timeout(next.saturating_sub(now));
        }
    }

    fn line_at_beginning(&self, now: Duration) -> Option<String> {
        let is_due = |state: &State| {
            state.logs_beginnings
                && state.pending.is_none()
                && state.logged.is_none_or(|logged| now >= logged + MIN_SILENCE)
        };
        self.claim_line(now, is_due).then(|| self.text(now, "running"))
    }

    /// Returns a line if the log has been silent for too long, however many steps have passed meanwhile.
    fn line_after_silence(&self, now: Duration) -> Option<String> {
        let is_due = |state: &State| now >= state.logged.unwrap_or_default() + MAX_SILENCE;
        let line =
            || format!("after {}: {}", rounded(now.as_secs_f64()), self.text(now, &self.progress.text()));
        self.claim_line(now, is_due).then(line)
    }

    fn claim_line(&self, now: Duration, is_due: impl Fn(&State) -> bool) -> bool {
        let mut state = locked(&self.steps.state);
        let is_due = is_due(&state);
        if is_due {
            state.logged = Some(now);
        }
        is_due
    }

    fn text(&self, now: Duration, doing: &str) -> String {
        let position = locked(&self.steps.state).forecast.position(now);
        let parts = [position.as_str(), &self.name, doing];
        parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join(": ")
    }
}

/// Prints a line. Progress that can't be shown must not end the command.
fn print(line: &str) {
    Stream::Errors.write_all(format!("{line}\n").as_bytes()).ok();
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the log of `count` steps that take `each_s` seconds.
    fn log_of(count: u64, each_s: u64, is_sparse: bool) -> Vec<String> {
        let planned = (0..count).map(|number| Step::new(format!("s{number}"), each_s as f64));
        let steps = Steps::estimated(planned.collect(), Verbosity::Normal);
        let steps = if is_sparse { steps.sparse() } else { steps };
        let mut log = Vec::new();
        for number in 0..count {
            let name = format!("s{number}");
            let began = Duration::from_secs(number * each_s);
            locked(&steps.state).forecast.begin(&name, began);
            let shown =
                Shown { steps: steps.clone(), name, progress: Progress::default(), done: Arc::default() };
            log.extend(shown.line_at_beginning(began));
            shown.progress.step("busy");
            log.extend((0..each_s).filter_map(|s| shown.line_after_silence(began + Duration::from_secs(s))));
        }
        log
    }

    #[test]
    fn a_log_has_the_beginning_of_a_long_step_and_a_line_each_minute() {
        assert_eq!(
            log_of(2, 90, false),
            [
                "step 1 of 2, about 3 min left: s0: running",
                "after 60 s: step 1 of 2, about 2 min left: s0: busy",
                "step 2 of 2, about 1.5 min left: s1: running",
                "after 2.5 min: step 2 of 2, about 30 s left: s1: busy",
            ]
        );
    }

    #[test]
    fn only_a_long_command_is_announced_later() {
        let steps = Steps::counted(["a", "b"]).announced_if_long("gate");
        let lines = [1, 3, 4].map(|seconds| steps.due_announcement(Duration::from_secs(seconds)));
        assert_eq!(lines, [None, Some("gate has 2 steps, and estimates its time as it runs".into()), None]);
    }

    #[test]
    fn many_short_steps_neither_flood_a_log_nor_leave_it_silent() {
        assert_eq!(log_of(200, 1, false).len(), 14);
        assert_eq!(log_of(200, 1, true).len(), 3);
    }
}
