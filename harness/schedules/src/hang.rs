//! Detects a replica that never returns from a step, because it hangs or crashes the process. Its thread cannot be killed, so a
//! watchdog on another thread reports the schedule and ends the process.

use std::path::{Path, PathBuf};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;

use consensus_bench_common::files::FileError;
use protocol_core::patient;

use super::case::Case;
use super::crash;
use super::outcome::{Promise, Violation};
use super::running::{self, POLL_INTERVAL, RunningSchedule, ThreadTimes};

/// A replica hangs if one step takes this long on an idle machine. A replica program reaches its own timeout earlier.
const STEP_TIMEOUT: Duration = Duration::from_secs(10);

/// A function that returns the call stack of the thread with the given name, innermost function first.
pub type StackOf = fn(&str) -> Vec<String>;

/// A schedule under which a step never returns.
pub struct Hang {
    /// The schedule, which is not shrunk: every attempt would end the process too.
    pub case: Case,
    /// The violation, which says which replica hangs, when, and in which functions.
    pub violation: Violation,
    /// Whether the library has crashed the process, as with an abort. Its thread is held for the report.
    pub has_crashed: bool,
}

impl Hang {
    fn from_running(running: &RunningSchedule, stack_of: StackOf) -> Hang {
        let (at, replica) = running.witness.latest_round();
        let at_ms = at.0 as f64 / 1e6;
        let crash = running.crash();
        let what = match crash {
            Some(how) if running.has_steps() => {
                format!("replica {replica} crashes the process at {at_ms:.3} ms: {how}")
            }
            Some(how) => format!("the process crashes in the final checks: {how}"),
            None => {
                let place = describe_stack(&stack_of(&running.thread));
                format!("replica {replica} hangs at {at_ms:.3} ms: one step does not end{place}")
            }
        };
        let (protocol, settings, schedule) = running.schedule.clone();
        Hang {
            case: Case { protocol, settings, schedule, situations: Vec::new() },
            violation: Violation { promise: Promise::Health, what },
            has_crashed: crash.is_some(),
        }
    }

    /// Writes the schedule into the folder of findings, and returns its path.
    pub fn write(&self, folder: &Path) -> Result<PathBuf, FileError> {
        let path = self.case.path_in(folder);
        self.case.write(&path, std::slice::from_ref(&self.violation)).map(|()| path)
    }
}

fn describe_stack(functions: &[String]) -> String {
    let functions: Vec<_> = functions.iter().map(|name| format!("`{name}`")).collect();
    if functions.is_empty() { String::new() } else { format!(", in {}", functions.join(", called by ")) }
}

/// Runs `work` under a watchdog. If a replica hangs or crashes the process, the process ends with the exit code that `report` returns.
pub fn with_watchdog<T>(
    stack_of: StackOf,
    report: impl FnOnce(Hang) -> u8 + Send,
    work: impl FnOnce() -> T,
) -> T {
    running::all();
    crash::listen();
    std::thread::scope(|scope| {
        let (_is_working, ended) = channel::<()>();
        scope.spawn(move || {
            // The machine's load is read only now, because it is lower before the schedules begin.
            let hangs = |one: &RunningSchedule| {
                let still = one.poll();
                let ThreadTimes { on_core, waiting_for_core } = one.times_in_standstill();
                // Other programs can't be the reason for the thread's own CPU time.
                still >= STEP_TIMEOUT
                    && (on_core >= STEP_TIMEOUT
                        || still >= patient(STEP_TIMEOUT).max(STEP_TIMEOUT + waiting_for_core))
            };
            while ended.recv_timeout(POLL_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                let all = running::all();
                let crashed = all.iter().find(|one| one.crash().is_some());
                if let Some(stuck) = crashed.or_else(|| all.iter().find(|one| one.has_steps() && hangs(one)))
                {
                    std::process::exit(report(Hang::from_running(stuck, stack_of)).into());
                }
            }
        });
        work()
    })
}

#[cfg(test)]
mod tests {
    use protocol_core::simulation::Witness;

    use super::*;

    #[test]
    fn progress_resets_the_hang_timer() {
        let case = Case::parse("format 1\nprotocol a\nreplicas 3\n1 ms all faults end").unwrap();
        let running = RunningSchedule::new(case.into_parts(), &Witness::of_decisions());
        assert_eq!([(); 3].map(|()| running.poll()), [Duration::ZERO, POLL_INTERVAL, 2 * POLL_INTERVAL]);
        running.record_progress();
        assert_eq!(running.poll(), Duration::ZERO);
        let hang = Hang::from_running(&running, |_| vec!["inner".into(), "outer".into()]);
        assert_eq!(
            hang.violation.what,
            "replica 0 hangs at 0.000 ms: one step does not end, in `inner`, called by `outer`"
        );
    }
}
