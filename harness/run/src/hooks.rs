//! Hooks: the user's commands that run before and after each protocol of a scenario.

use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use consensus_bench_data::results::{Outcome, ScenarioResult};
use consensus_bench_data::scenario::Hooks;
use consensus_bench_load::interrupt;
use thiserror::Error;

use crate::run::Pair;

/// The interval at which a running command is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The reason why a hook failed. The message includes the hook's output, which is not shown anywhere else.
#[derive(Debug, Error)]
#[allow(missing_docs)]
pub enum HookError {
    /// The hook could not be started, or its output could not be captured.
    #[error("{when} hook `{command}`: {source}")]
    Io { when: &'static str, command: String, source: std::io::Error },
    /// The hook exited with a failure.
    #[error("{when} hook `{command}` ended with {status}{}", format_output(output))]
    Failed {
        when: &'static str,
        command: String,
        status: ExitStatus,
        /// The hook's standard output and standard error.
        output: String,
    },
    /// The hook timed out and was killed.
    #[error(
        "{when} hook `{command}` did not end within {limit:?} (hooks.timeout_s){}",
        format_output(output)
    )]
    TimedOut {
        when: &'static str,
        command: String,
        limit: Duration,
        /// The hook's output until it was killed.
        output: String,
    },
    /// The run was interrupted, and the hook was killed.
    #[error("{when} hook `{command}` was killed: the run was interrupted")]
    Interrupted { when: &'static str, command: String },
}

fn format_output(output: &str) -> String {
    let lines: String = output.lines().map(|line| format!("\n    {line}")).collect();
    if lines.is_empty() { "; it printed nothing".into() } else { format!("; it printed{lines}") }
}

/// Runs the commands before a pair, in order, until one fails.
pub fn before(pair: &Pair, folder: &Path) -> Result<(), HookError> {
    let hooks = &pair.scenario.hooks;
    hooks.pre.iter().try_for_each(|command| {
        run("pre", command, hooks, |process| {
            set_environment(process, pair, folder);
        })
    })
}

/// Runs all commands after a pair whose results are in `results`, and returns the first failure.
pub fn after(pair: &Pair, folder: &Path, results: &Path, result: &ScenarioResult) -> Result<(), HookError> {
    let hooks = &pair.scenario.hooks;
    let outcome = match &result.outcome {
        Outcome::Completed => "completed",
        Outcome::Interrupted => "interrupted",
        Outcome::Failed { .. } => "failed",
        Outcome::Unsafe => "unsafe",
    };
    let mut ended = Ok(());
    for command in &hooks.post {
        ended = ended.and(run("post", command, hooks, |process| {
            set_environment(process, pair, folder);
            process.env("CONSENSUS_BENCH_RESULTS", results).env("CONSENSUS_BENCH_OUTCOME", outcome);
        }));
    }
    ended
}

fn set_environment(process: &mut Command, pair: &Pair, folder: &Path) {
    process
        .env("CONSENSUS_BENCH_RUN_FOLDER", folder)
        .env("CONSENSUS_BENCH_SCENARIO", &pair.scenario.name)
        .env("CONSENSUS_BENCH_PROTOCOL", &pair.name);
}

fn run(
    when: &'static str,
    command: &str,
    hooks: &Hooks,
    prepare: impl FnOnce(&mut Command),
) -> Result<(), HookError> {
    let io = |source| HookError::Io { when, command: command.into(), source };
    let limit = Duration::from_secs_f64(hooks.timeout_s);
    // Use a file, because a child process that outlives the command would keep a pipe open.
    let printed = tempfile::NamedTempFile::new().map_err(io)?;
    let output = || {
        // Output that can't be read back is shown as empty; the failure itself is always reported.
        String::from_utf8_lossy(&std::fs::read(printed.path()).unwrap_or_default()).into_owned()
    };
    let mut process = shell(command);
    prepare(&mut process);
    let sink = printed.reopen().map_err(io)?;
    process.stdin(Stdio::null()).stdout(sink.try_clone().map_err(io)?).stderr(sink);
    let mut child = process.spawn().map_err(io)?;
    let command = command.to_string();
    match wait(&mut child, limit) {
        Ok(Some(status)) if status.success() => Ok(()),
        Ok(Some(status)) => Err(HookError::Failed { when, command, status, output: output() }),
        Ok(None) => {
            kill(&mut child);
            if interrupt::requested() {
                return Err(HookError::Interrupted { when, command });
            }
            Err(HookError::TimedOut { when, command, limit, output: output() })
        }
        Err(source) => Err(HookError::Io { when, command, source }),
    }
}

/// Kills a command and, if it has its own process group, all processes that it started.
fn kill(child: &mut Child) {
    #[cfg(target_os = "linux")]
    if let Some(group) = rustix::process::Pid::from_raw(child.id() as i32) {
        rustix::process::kill_process_group(group, rustix::process::Signal::KILL).ok();
    }
    // These calls fail only if the command has already exited.
    child.kill().ok();
    child.wait().ok();
}

fn shell(command: &str) -> Command {
    #[cfg(windows)]
    let (shell, flag) = ("cmd", "/C");
    #[cfg(not(windows))]
    let (shell, flag) = ("sh", "-c");
    let mut process = Command::new(shell);
    process.arg(flag).arg(command);
    #[cfg(target_os = "linux")]
    std::os::unix::process::CommandExt::process_group(&mut process, 0);
    process
}

/// Waits for a command to exit. Returns `None` after the timeout, or if the run was interrupted.
fn wait(child: &mut Child, limit: Duration) -> std::io::Result<Option<ExitStatus>> {
    let deadline = Instant::now() + limit;
    loop {
        match child.try_wait()? {
            Some(status) => return Ok(Some(status)),
            None if Instant::now() >= deadline || interrupt::requested() => return Ok(None),
            None => std::thread::sleep(POLL_INTERVAL),
        }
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
        run("pre", command, &hooks(timeout_s), |_| {}).unwrap_err().to_string()
    }

    #[test]
    fn failing_command_is_reported_with_its_output() {
        assert!(run("pre", "exit 0", &hooks(60.0), |_| {}).is_ok());
        let reported = message("echo to stdout; echo to stderr >&2; exit 3", 60.0);
        for part in ["pre hook", "exit status: 3", "\n    to stdout", "\n    to stderr"] {
            assert!(reported.contains(part), "{reported}");
        }
        assert!(message("exit 1", 60.0).contains("it printed nothing"));
        assert!(message("no-such-command-anywhere", 60.0).contains("not found"));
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

    #[test]
    fn the_environment_reaches_the_command() {
        let prepared = |process: &mut Command| {
            process.env("CONSENSUS_BENCH_SCENARIO", "mine");
        };
        assert!(run("pre", "test \"$CONSENSUS_BENCH_SCENARIO\" = mine", &hooks(60.0), prepared).is_ok());
    }
}
