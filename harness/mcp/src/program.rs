//! Runs a suite's program as a child process, once for each request.

use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use consensus_bench_process::child::die_with_parent_in_foreground;
use consensus_bench_process::named_manifests;
use rustix::process::{Pid, Signal, kill_process};
use tokio::process::Command;

/// The time that a run has to save its results after it is told to stop.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) struct Program {
    path: PathBuf,
}

/// The output and exit code of a command.
pub(crate) struct CommandOutput {
    pub(crate) output: String,
    pub(crate) errors: String,
    /// The exit code, or `None` if a signal ended the process.
    pub(crate) code: Option<i32>,
}

impl Program {
    pub(crate) fn new(path: PathBuf) -> Self {
        Program { path }
    }

    /// Runs a command. When `until` completes, the command receives SIGTERM, which stops it as Ctrl-C would. SIGINT is
    /// not used because a background process may ignore it. The wait is unlimited, because the command has its own
    /// timeouts and the assistant can cancel it.
    pub(crate) async fn run(
        &self,
        arguments: &[String],
        until: impl Future<Output = ()>,
    ) -> std::io::Result<CommandOutput> {
        let mut command = Command::new(&self.path);
        command.args(arguments).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        command.env(named_manifests::FORBIDDEN, "1");
        die_with_parent_in_foreground(command.as_std_mut());
        let child = command.kill_on_drop(true).spawn()?;
        let process = child.id().and_then(|id| Pid::from_raw(id as i32));
        let ended = child.wait_with_output();
        tokio::pin!(ended);
        let ended = tokio::select! {
            ended = &mut ended => ended?,
            () = until => {
                if let Some(process) = process {
                    kill_process(process, Signal::TERM).ok();
                }
                let late = |_| std::io::Error::other("it did not exit after an interrupt");
                tokio::time::timeout(SHUTDOWN_TIMEOUT, &mut ended).await.map_err(late)??
            }
        };
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        Ok(CommandOutput {
            output: text(&ended.stdout),
            errors: text(&ended.stderr),
            code: ended.status.code(),
        })
    }
}
