//! Starts callgrind.

use std::env::consts::ARCH;
use std::path::Path;
use std::process::Command;
use std::sync::LazyLock;

use consensus_bench_process::child::{QUICK, output_of};

/// The message for a missing valgrind, with the remedy.
pub const NO_VALGRIND: &str = "valgrind is missing: `apt-get install valgrind` installs it";
/// The reason why callgrind counts nothing.
pub const NO_SYMBOLS: &str = "its program has no symbols: build it without `strip` in [profile.release]";

/// Returns the command that runs `program`, counts only within the function `counted`, and writes the file that
/// [`Executed`](crate::Executed) reads.
pub fn command(program: &Path, counted: &str, file: &Path, options: &[String]) -> Command {
    let mut command = Command::new(if can_disable_aslr() { "setarch" } else { "valgrind" });
    if can_disable_aslr() {
        command.args([ARCH, "-R", "valgrind"]);
    }
    command
        .args(["--tool=callgrind", "--quiet", "--cache-sim=no"])
        // Only mangled names tell the instances of a generic function apart.
        .args(["--dump-instr=yes", "--dump-line=no", "--demangle=no", "--separate-recs=1"])
        .arg(format!("--toggle-collect=*{counted}*"))
        .arg(format!("--callgrind-out-file={}", file.display()))
        .args(options)
        .arg(program);
    command
}

/// Returns the version of valgrind, or `None` if it can't be started.
pub fn valgrind_version() -> Option<String> {
    let ended = output_of(Command::new("valgrind").arg("--version"), QUICK).ok()?;
    ended.status.success().then(|| ended.answer())
}

/// Returns whether `setarch -R` can start programs at the same addresses every time, which containers refuse by default.
/// The result is cached, so that both sides are counted alike.
pub fn can_disable_aslr() -> bool {
    static CAN: LazyLock<bool> = LazyLock::new(|| {
        output_of(Command::new("setarch").args([ARCH, "-R", "true"]), QUICK)
            .is_ok_and(|ended| ended.status.success())
    });
    *CAN
}
