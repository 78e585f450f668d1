//! Hooks: the user's commands that run before and after each row of a scenario.

mod echo;
mod time;

use std::path::Path;
use std::process::{Command, ExitStatus};
use std::time::Duration;

use consensus_bench_data::escape::printable;
use consensus_bench_data::results::Outcome;
use consensus_bench_data::scenario::Hooks;
use consensus_bench_load::interrupt;
use consensus_bench_load::progress::Verbosity;
use consensus_bench_owned::{Proof, Temporary, remove};
use consensus_bench_process::output::note;
use protocol_live::{Ending, Supervised};
use thiserror::Error;

use crate::job::Job;
use echo::Echo;
pub use time::HookTime;

/// Keeps a hook's shell alive at its end, as long as the file `$1` that it then creates. A daemon of another user can only be
/// recognised while this shell is its parent.
const PREAMBLE: &str = r#"hook_end=$1; shift; trap 'hook_code=$?; true 2>/dev/null >"$hook_end" || true
while [ -e "$hook_end" ]; do sleep 0.01; done; exit $hook_code' EXIT;"#;

/// The reason why a hook failed. The message summarises the hook's output, which a quiet run does not show.
#[derive(Debug, Error)]
#[allow(missing_docs)]
pub enum HookError {
    /// The hook could not be started, or its output could not be captured.
    #[error("{when} hook `{}`: {source}", printable(command))]
    Io { when: &'static str, command: String, source: std::io::Error },
    /// The hook exited with a failure.
    #[error("{when} hook `{}` ended with {status}; {output}", printable(command))]
    Failed {
        when: &'static str,
        command: String,
        status: ExitStatus,
        /// The first error and the last lines that the hook printed, as one line of plain text.
        output: String,
    },
    /// The hook timed out and was killed.
    #[error("{when} hook `{}` did not end within {limit:?} (hooks.timeout_s); {output}", printable(command))]
    TimedOut {
        when: &'static str,
        command: String,
        limit: Duration,
        /// The first error and the last lines that the hook printed, as one line of plain text.
        output: String,
    },
    /// The run was interrupted, and the hook was killed.
    #[error("{when} hook `{}` was killed: the run was interrupted", printable(command))]
    Interrupted { when: &'static str, command: String },
}

/// The failure of a command before a job.
#[derive(Debug)]
pub struct SetUpFailure {
    /// The reason.
    pub error: HookError,
    /// Whether the commands may have left something behind, for those [`after`] the job to clean up.
    pub needs_clean_up: bool,
}

/// Runs the commands before a job, in order, until one fails.
pub fn before(job: &Job, folder: &Path, verbosity: Verbosity) -> Result<(), SetUpFailure> {
    let hooks = &job.scenario.hooks;
    for (index, command) in hooks.pre.iter().enumerate() {
        let ended = run("pre", command, hooks, &interrupt::requested, printer("pre", verbosity), |process| {
            set_environment(process, job, folder);
        });

        if let Err(error) = ended {
            // A first command that fails by itself may be a guard, which must also keep the others from running.
            let was_killed = matches!(error, HookError::TimedOut { .. } | HookError::Interrupted { .. });
            return Err(SetUpFailure { error, needs_clean_up: index > 0 || was_killed });
        }
    }
    Ok(())
}

/// Runs all commands after a job whose results are in `results`, and returns the first failure.
pub fn after(
    job: &Job,
    folder: &Path,
    results: &Path,
    outcome: &Outcome,
    verbosity: Verbosity,
) -> Result<(), HookError> {
    let hooks = &job.scenario.hooks;
    let outcome = match outcome {
        Outcome::Completed => "completed",
        Outcome::Interrupted => "interrupted",
        Outcome::Failed { .. } => "failed",
        Outcome::Unsafe => "unsafe",
    };
    // The commands also run after an interrupt, because they may have to clean up.
    let was_interrupted = interrupt::requested();
    let is_interrupted = || !was_interrupted && interrupt::requested();
    let mut ended = Ok(());
    for command in &hooks.post {
        ended =
            ended.and(run("post", command, hooks, &is_interrupted, printer("post", verbosity), |process| {
                set_environment(process, job, folder);
                process.env("CONSENSUS_BENCH_RESULTS", results).env("CONSENSUS_BENCH_OUTCOME", outcome);
            }));
    }
    ended
}

/// Returns a function that prints a line of a hook's output to standard error.
fn printer(when: &'static str, verbosity: Verbosity) -> impl FnMut(&str) + Send + 'static {
    move |line| {
        if verbosity != Verbosity::Quiet {
            note!("{when} hook: {line}");
        }
    }
}

fn set_environment(process: &mut Command, job: &Job, folder: &Path) {
    process
        .env("CONSENSUS_BENCH_RUN_FOLDER", folder)
        .env("CONSENSUS_BENCH_SCENARIO", &job.scenario.name)
        .env("CONSENSUS_BENCH_PROTOCOL", &job.name)
        .env("CONSENSUS_BENCH_ROW", job.id());
}

fn run(
    when: &'static str,
    command: &str,
    hooks: &Hooks,
    is_interrupted: &dyn Fn() -> bool,
    show: impl FnMut(&str) + Send + 'static,
    prepare: impl FnOnce(&mut Command),
) -> Result<(), HookError> {
    let io = |source| HookError::Io { when, command: command.into(), source };
    let mut process = Command::new("sh");
    let folder = Temporary::folder().map_err(io)?;
    let has_ended = folder.path().join("ended");
    let limit = Duration::from_secs_f64(hooks.timeout_s);
    prepare(
        process.args(["-c", &format!("{} {command}", PREAMBLE.replace('\n', "; ")), "sh"]).arg(&has_ended),
    );
    let (echo, capture) = Echo::of(&mut process, show).map_err(io)?;
    let mut child = Supervised::start_captured(process, capture).map_err(io)?;
    let mut ending = child.wait(limit, &|| has_ended.exists() || is_interrupted()).map_err(io)?;
    if has_ended.exists() && remove(&has_ended, Proof::Known).is_ok() {
        ending = child.wait(Duration::MAX, is_interrupted).map_err(io)?;
    }
    let command = command.to_string();
    if ending.is_success() {
        echo.finish();
        // A background process, such as a monitor that a later hook stops, runs until this process ends.
        std::mem::forget(child);
        return Ok(());
    }
    // The captured output is complete only when no writer is left.
    drop(echo);
    match ending {
        Ending::Exited(status) => {
            Err(HookError::Failed { when, command, status, output: child.end().to_string() })
        }
        Ending::TimedOut(limit) => {
            Err(HookError::TimedOut { when, command, limit, output: child.end().to_string() })
        }
        Ending::Interrupted => Err(HookError::Interrupted { when, command }),
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use super::*;

    fn hooks(timeout_s: f64) -> Hooks {
        Hooks { timeout_s, ..Hooks::default() }
    }

    fn message(command: &str, timeout_s: f64) -> String {
        run("pre", command, &hooks(timeout_s), &|| false, |_| {}, |_| {}).unwrap_err().to_string()
    }

    #[test]
    fn failing_command_is_reported_with_its_output() {
        assert!(run("pre", "exit 0", &hooks(60.0), &|| false, |_| {}, |_| {}).is_ok());
        let reported = message("echo to stdout; echo to stderr >&2; exit 3", 60.0);
        for part in ["pre hook", "exit status: 3", "last lines: to stdout | to stderr"] {
            assert!(reported.contains(part), "{reported}");
        }
        assert!(message("exit 1", 60.0).contains("it printed nothing"));
        assert!(message("no-such-command-anywhere", 60.0).contains("not found"));
        assert!(!message("exit 1 # \u{1b}[2J", 60.0).contains(char::is_control));
    }

    #[test]
    fn a_command_that_takes_too_long_is_killed_with_its_children() {
        let reported = message("sleep 600 & echo child $!; wait", 0.5);
        assert!(reported.contains("hooks.timeout_s"), "{reported}");
        let child: u32 = reported.rsplit("child ").next().and_then(|pid| pid.trim().parse().ok()).unwrap();
        // The child is gone, or is a zombie that has not been reaped yet.
        let dead = || match std::fs::read_to_string(format!("/proc/{child}/stat")) {
            Ok(stat) => stat.rsplit(") ").next().is_some_and(|rest| rest.starts_with('Z')),
            Err(_) => true,
        };
        let died = (0..1_000_000).any(|_| {
            std::thread::yield_now();
            dead()
        });
        assert!(died, "the child of the command still runs");
    }

    fn shown(command: &str) -> Vec<String> {
        let (sender, lines) = std::sync::mpsc::channel();
        let show = move |line: &str| _ = sender.send(line.to_string());
        run("pre", command, &hooks(60.0), &|| false, show, |_| {}).ok();
        lines.try_iter().collect()
    }

    #[test]
    fn output_is_shown_as_plain_text_before_the_hook_returns() {
        let printing = r"echo one; echo two >&2; printf '\033[2Jthree'";
        for end in ["true", "exit 3", "tail -f /dev/null & true"] {
            assert_eq!(shown(&format!("{printing}; {end}")), ["one", "two", " [2Jthree"], "{end}");
        }
    }

    #[test]
    fn a_flood_of_output_is_cut_off() {
        let lines = shown("seq 100000");
        assert_eq!(lines[199..], ["200", "(only its first 200 lines are shown)"]);
    }

    #[test]
    fn the_environment_reaches_the_command() {
        let prepared = |process: &mut Command| {
            process.env("CONSENSUS_BENCH_SCENARIO", "mine");
        };
        assert!(
            run(
                "pre",
                "test \"$CONSENSUS_BENCH_SCENARIO\" = mine",
                &hooks(60.0),
                &|| false,
                |_| {},
                prepared
            )
            .is_ok()
        );
    }
}
