//! Handles Ctrl-C and termination signals. After the first signal, a run stops as soon as it can and keeps its results.

use std::io::Write;
use std::sync::atomic::{AtomicU8, Ordering::Relaxed};
use std::time::{Duration, Instant};

pub use consensus_bench_common::interrupt::{is_overdue, receive, request, requested};

/// The exit status that shells use after an interrupt.
pub const EXIT_INTERRUPTED: u8 = 130;

/// Signals within this time are one interrupt. `timeout` sends one to its child, and another to the child's group.
const ONE_INTERRUPT: Duration = Duration::from_millis(500);

/// The code with which a second signal ends the process.
static EXIT_CODE: AtomicU8 = AtomicU8::new(EXIT_INTERRUPTED);

/// Installs a handler for Ctrl-C, termination and hang-up, except for signals that were ignored when this process
/// started. A second signal ends the process immediately.
pub fn listen() -> Result<(), ctrlc::Error> {
    let mut first: Option<Instant> = None;
    dispositions::listen(move || {
        if first.is_some_and(|first| first.elapsed() < ONE_INTERRUPT) {
            return;
        }
        if requested() {
            std::process::exit(i32::from(EXIT_CODE.load(Relaxed)));
        }
        first = Some(Instant::now());
        request();
        // Ctrl-C also ends a program that reads standard error, and `eprintln!` would then panic.
        writeln!(
            protocol_core::notices::Stream::Errors,
            "interrupted: keeping what was measured; press Ctrl-C again to stop at once"
        )
        .ok();
    })
}

/// Sets the code with which a second signal ends the process.
pub fn set_exit_code(code: u8) {
    EXIT_CODE.store(code, Relaxed);
}

/// Installs the handler without printing anything, for a child process whose parent reports the interrupt.
pub fn listen_silently() -> Result<(), ctrlc::Error> {
    dispositions::listen(request)
}

/// Signal dispositions.
#[expect(unsafe_code, reason = "signal dispositions are read and set through the C library")]
mod dispositions {
    use std::mem::zeroed;
    use std::ptr::null;

    use nix::libc::{SIG_IGN, SIGHUP, SIGINT, SIGTERM, c_int, sigaction, signal};

    /// The signals that `ctrlc` handles.
    const HANDLED_SIGNALS: [c_int; 3] = [SIGINT, SIGTERM, SIGHUP];

    /// Installs the handler. Ignored signals stay ignored: `nohup` ignores hang-ups, and a shell script ignores Ctrl-C
    /// for its background jobs.
    pub(super) fn listen(handler: impl FnMut() + Send + 'static) -> Result<(), ctrlc::Error> {
        let ignored = HANDLED_SIGNALS.map(|heard| (heard, is_ignored(heard)));
        ctrlc::set_handler(handler)?;
        for (heard, _) in ignored.into_iter().filter(|(_, is_ignored)| *is_ignored) {
            // SAFETY: no handler of ours runs when a signal is ignored.
            unsafe { signal(heard, SIG_IGN) };
        }
        Ok(())
    }

    fn is_ignored(heard: c_int) -> bool {
        // SAFETY: an all-zero `sigaction` is valid, and without a new action the call only reads the current one.
        unsafe {
            let mut present: sigaction = zeroed();
            sigaction(heard, null(), &raw mut present) == 0 && present.sa_sigaction == SIG_IGN
        }
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::process::Command;

    use nix::libc::{SIGHUP, SIGTERM};

    use super::*;

    /// The environment variable that is set when this test re-executes itself.
    const CHILD_VARIABLE: &str = "CONSENSUS_BENCH_TEST_HANG_UP";

    #[test]
    fn two_signals_at_once_are_one_interrupt() {
        const NAME: &str = "interrupt::tests::two_signals_at_once_are_one_interrupt";
        if std::env::var_os(CHILD_VARIABLE).is_some() {
            listen().unwrap();
            // The shell's own `kill` sends both without a pause.
            let script = "kill -TERM $PPID; kill -HUP $PPID; sleep 0.2";
            assert!(Command::new("sh").args(["-c", script]).status().unwrap().success());
            return;
        }
        let mut again = Command::new(std::env::current_exe().unwrap());
        let ended = again.args(["--exact", NAME]).env(CHILD_VARIABLE, "1").output().unwrap();
        assert!(String::from_utf8_lossy(&ended.stdout).contains("1 passed"), "{ended:?}");
    }

    #[test]
    fn what_was_ignored_at_the_start_stays_ignored() {
        if std::env::var_os(CHILD_VARIABLE).is_some() {
            listen().unwrap();
            let status = std::fs::read_to_string("/proc/self/status").unwrap();
            let has = |mask: &str, signal: i32| {
                let line = status.lines().find_map(|line| line.strip_prefix(mask)).unwrap();
                u64::from_str_radix(line.trim(), 16).unwrap() & (1 << (signal - 1)) != 0
            };
            assert!(has("SigIgn:", SIGHUP) && !has("SigCgt:", SIGHUP));
            assert!(has("SigCgt:", SIGTERM));
            return;
        }
        // Ignores `SIGHUP` as `nohup` does.
        let script =
            "trap '' HUP; exec \"$0\" --exact interrupt::tests::what_was_ignored_at_the_start_stays_ignored";
        let mut again = Command::new("sh");
        again.args(["-c", script]).arg(std::env::current_exe().unwrap()).env(CHILD_VARIABLE, "1");
        let ended = again.output().unwrap();
        assert!(ended.status.success(), "{}", String::from_utf8_lossy(&ended.stdout));
        assert!(String::from_utf8_lossy(&ended.stdout).contains("1 passed"));
    }
}
