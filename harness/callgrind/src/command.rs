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

/// The variable that keeps the C library from copying and filling with `rep movsb` and `rep stosb`. Callgrind counts those
/// once for each byte, so that one large copy would seem far dearer than many small ones.
pub const C_LIBRARY: (&str, &str) = (
    "GLIBC_TUNABLES",
    "glibc.cpu.x86_rep_movsb_threshold=0x7fffffffffff:glibc.cpu.x86_rep_stosb_threshold=0x7fffffffffff",
);

/// The script that starts its arguments with the usual limit of open files. The harness raises its own, and valgrind dies of a
/// high one. The shell's variables are removed, because the size of the environment moves the stack.
const WITH_FEW_FILES: &str = r#"ulimit -Sn 1024 2>/dev/null; exec env -u PWD -u OLDPWD -u SHLVL -u _ "$@""#;

/// Returns the command that runs `program`, counts only within the function `counted`, and writes the file that
/// [`Executed`](crate::Executed) reads. Its arguments say all that a count depends on, beside the programs.
pub fn command(program: &Path, counted: &str, file: &Path, options: &[String]) -> Command {
    let mut command = Command::new("/bin/sh");
    command.args(["-c", WITH_FEW_FILES, "sh"]).arg(format!("{}={}", C_LIBRARY.0, C_LIBRARY.1));
    if can_disable_aslr() {
        command.args(["setarch", ARCH, "-R"]);
    }
    command
        .args(["valgrind", "--tool=callgrind", "--quiet", "--cache-sim=no"])
        // Only mangled names tell the instances of a generic function apart.
        .args(["--dump-instr=yes", "--dump-line=no", "--demangle=no", "--separate-recs=1"])
        .arg(format!("--toggle-collect=*{counted}*"))
        .arg(format!("--callgrind-out-file={}", file.display()))
        .args(options)
        .arg(program);
    command
}

/// Returns the version of valgrind, or `None` if it is not installed. One that is broken has an empty version, and fails when
/// it is used.
pub fn valgrind_version() -> Option<String> {
    match output_of(Command::new("valgrind").arg("--version"), QUICK) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => None,
        ended => Some(ended.map(|ended| ended.answer()).unwrap_or_default()),
    }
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
