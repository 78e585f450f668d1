//! Exit codes, which are the same for all entry points.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use consensus_bench_load::interrupt::{self, EXIT_INTERRUPTED};

use crate::output::{self, note};
use crate::printed;
use consensus_bench_data::files::FileError;

/// Everything ran.
pub const EXIT_OK: u8 = 0;
/// The tool or a system under test failed.
pub const EXIT_TOOL: u8 = 1;
/// The command line or a file it names is wrong.
pub const EXIT_USAGE: u8 = 2;
/// A regression exceeds the tolerance.
pub const EXIT_REGRESSION: u8 = 3;
/// A verdict is inconclusive, and inconclusive verdicts were configured to fail.
pub const EXIT_INCONCLUSIVE: u8 = 4;
/// A baseline is missing or can't be compared with.
pub const EXIT_BASELINE: u8 = 5;
/// A safety check failed; numbers are withheld.
pub const EXIT_UNSAFE: u8 = 6;
/// Some or all of the responses that needed a safety check were not checked.
pub const EXIT_UNCHECKED: u8 = 7;

static HAS_VIOLATION: AtomicBool = AtomicBool::new(false);

/// Makes this process exit with `EXIT_UNSAFE`, whatever fails later. If standard output can't be written, its text goes
/// to standard error, so that the violation is still described.
pub fn record_violation() {
    HAS_VIOLATION.store(true, Relaxed);
    interrupt::set_exit_code(EXIT_UNSAFE);
    printed::CODE_AFTER_EXIT.store(EXIT_UNSAFE, Relaxed);
    output::divert_unwritten();
}

/// Returns the code with which the process exits after work that ended with `code`. A violation takes precedence over
/// everything else, and output that could not be written turns success into `EXIT_TOOL`. Also reports what a library has
/// printed.
pub fn final_code(code: u8) -> u8 {
    printed::finish(![EXIT_OK, EXIT_INTERRUPTED].contains(&code) || HAS_VIOLATION.load(Relaxed));
    if code == EXIT_UNSAFE || HAS_VIOLATION.load(Relaxed) {
        record_violation();
        return EXIT_UNSAFE;
    }
    if code == EXIT_OK && output::has_failed() { EXIT_TOOL } else { code }
}

/// Runs all the work of a command or bench target, and returns its [`final_code`]. A panic after a violation does not
/// change the code.
pub fn with_final_code(work: impl FnOnce() -> u8) -> ExitCode {
    let after_panic =
        |panic| if final_code(EXIT_TOOL) == EXIT_UNSAFE { EXIT_UNSAFE } else { resume_unwind(panic) };
    let work = || refuse_aborting_panics().unwrap_or_else(work);
    catch_unwind(AssertUnwindSafe(work)).map_or_else(after_panic, final_code).into()
}

/// Prints an error and returns its exit code if this program can't catch panics.
pub fn refuse_aborting_panics() -> Option<u8> {
    cfg!(panic = "abort").then(|| {
        note!(
            "error: this program was built with `panic = \"abort\"`, so it can't report a replica that fails; set \
             `panic = \"unwind\"` in [profile.release] of its workspace"
        );
        EXIT_USAGE
    })
}

/// Returns `EXIT_INTERRUPTED` after an interrupt, unless `code` reports a violation. Otherwise returns `code`.
pub fn unless_interrupted(code: u8) -> u8 {
    if interrupt::requested() && code != EXIT_UNSAFE { EXIT_INTERRUPTED } else { code }
}

/// Returns the exit code for an error with a file to compare with: `EXIT_TOOL` if the operating system failed, and
/// `EXIT_BASELINE` if the content is missing or unusable.
pub fn exit_code_of_file(error: &FileError) -> u8 {
    match error {
        FileError::Unreadable { .. } | FileError::Unwritable { .. } | FileError::NotReadableBack { .. } => {
            EXIT_TOOL
        }
        _ => EXIT_BASELINE,
    }
}

/// Prints the violations that a safety check found. The process then exits with `EXIT_UNSAFE`.
pub fn print_violations(what: &str, violations: &[String]) {
    record_violation();
    note!("SAFETY VIOLATION in {what}: numbers are withheld");
    violations.iter().for_each(|violation| note!("  {violation}"));
}
