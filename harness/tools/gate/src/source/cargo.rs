//! Runs cargo to build a workspace, and to find the workspace's folder, its compiler flags and its programs.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use consensus_bench_owned::Temporary;
use consensus_bench_process::child::{TOOL_TIMEOUT, output_of, output_with_progress};
use serde::Deserialize;

use super::environment::{self, checkout_root, configuration_files};
use super::git::stdout_text;
use super::{ALIGN_FUNCTIONS_FLAG, toolchain};

/// The time in which cargo must finish a build, which may start from nothing.
pub(crate) const BUILD_TIMEOUT: Duration = Duration::from_secs(3 * 3_600);
/// The separator between flags in `CARGO_ENCODED_RUSTFLAGS`.
const FLAG_SEPARATOR: char = '\x1f';

const NO_ROOM: &str = "the disk is full; make room there, and run the command again";
const NO_MEMORY: &str =
    "a compiler or the linker was killed or ran out of memory; set CARGO_BUILD_JOBS lower";
/// The words with which cargo, the compiler and linkers report a lack of the machine. `ci/gate` has them too.
const LACKS: [(&str, &str); 7] = [
    ("No space left on device", NO_ROOM),
    ("Disk quota exceeded", NO_ROOM),
    // A linker that maps its output into memory gets this signal from a full disk.
    ("signal 7 [Bus error]", NO_ROOM),
    ("signal: 9, SIGKILL", NO_MEMORY),
    ("signal 9 [Killed]", NO_MEMORY),
    ("Cannot allocate memory", NO_MEMORY),
    ("out of memory", NO_MEMORY),
];

/// Returns the workspace that the current folder belongs to.
pub(super) fn current_workspace() -> Option<PathBuf> {
    let mut command = environment::command("cargo");
    command.args(["locate-project", "--workspace", "--message-format", "plain"]);
    let output = output_of(&mut command, TOOL_TIMEOUT).ok()?;
    // Without a workspace cargo prints nothing, and an empty path has no parent.
    Path::new(&stdout_text(&output)).parent().map(Path::to_path_buf)
}

/// Returns the parent of the working tree if a commit's folder is inside that tree, and otherwise the folder itself.
pub(super) fn folder_outside(folder: &Path) -> &Path {
    checkout_root(folder).and_then(|top| checkout_root(top.parent()?)?.parent()).unwrap_or(folder)
}

/// Returns a cargo command with the configuration and the toolchain of a folder. Cargo also reads the configuration of
/// all parent folders, and a commit's folder is inside the working tree. The command therefore runs outside the working
/// tree, and gets the commit's own configuration files as arguments.
pub(crate) fn configured_command(folder: &Path) -> Command {
    let mut command = with_toolchain("cargo", folder);
    // Disable colours, because cargo's errors go into reports.
    command.env("CARGO_TERM_COLOR", "never");
    let folder = std::path::absolute(folder).unwrap_or_else(|_| folder.into());
    if folder_outside(&folder) != folder {
        for file in configuration_files(&folder).iter().rev() {
            command.arg("--config").arg(file);
        }
    }
    command
}

/// Returns a command for a program of the toolchain that builds a folder.
pub(super) fn with_toolchain(program: &str, folder: &Path) -> Command {
    let mut command = environment::command(program);
    let folder = std::path::absolute(folder).unwrap_or_else(|_| folder.into());
    let outside = folder_outside(&folder);
    // The gate reports a toolchain that is missing when it checks out the commit.
    let toolchain = toolchain::of_commit(&folder, outside).ok().flatten();
    command.current_dir(outside).envs(toolchain.map(|name| ("RUSTUP_TOOLCHAIN", name)));
    command
}

/// Returns a configured cargo command that keeps all intermediate files in `target`. In a `build.build-dir` that both
/// sides share, cargo would mistake the base's files for the head's.
fn command_with_build_dir(folder: &Path, target: &Path) -> Command {
    let mut command = configured_command(folder);
    let target = toml::Value::from(target.to_string_lossy().as_ref());
    command.arg("--config").arg(format!("build.build-dir={target}"));
    command
}

/// Returns a cargo subcommand that builds the workspace in `folder`, optimised and with the lock file unchanged.
pub(crate) fn optimised_command(subcommand: &str, folder: &Path, target: &Path) -> Command {
    let absolute = |path: &Path| std::path::absolute(path).unwrap_or_else(|_| path.into());
    let mut command = command_with_build_dir(folder, &absolute(target));
    command
        .args([subcommand, "--release", "--locked", "--manifest-path"])
        .arg(absolute(folder).join("Cargo.toml"));
    command.arg("--target-dir").arg(absolute(target));
    command.envs(gate_flags(folder).map(|flags| ("CARGO_ENCODED_RUSTFLAGS", flags)));
    command
}

/// Returns a build command that adds coverage counters.
pub(crate) fn instrumented_command(folder: &Path, target: &Path) -> Command {
    let flags =
        format!("{}{FLAG_SEPARATOR}-Cinstrument-coverage", configured_flags(folder).unwrap_or_default());
    let mut command = optimised_command("build", folder, target);
    command.env("CARGO_ENCODED_RUSTFLAGS", flags.trim_start_matches(FLAG_SEPARATOR));
    command
}

/// Returns the flags of a normal build in `folder` plus [`ALIGN_FUNCTIONS_FLAG`], encoded for
/// `CARGO_ENCODED_RUSTFLAGS`. Cargo takes flags from one of several places and reveals them only to build scripts, so
/// this runs one. Returns `None` if that fails, and the build then keeps its normal flags.
pub(super) fn gate_flags(folder: &Path) -> Option<String> {
    let usual = configured_flags(folder)?;
    Some(match has_alignment_flag(&usual) {
        true => usual,
        false => format!("{usual}{FLAG_SEPARATOR}{}", encoded_alignment_flag())
            .trim_start_matches(FLAG_SEPARATOR)
            .into(),
    })
}

/// Returns whether normal builds in a folder have the same flags as the gate's, so that they can share artifacts.
pub(crate) fn has_gate_flags(folder: &Path) -> bool {
    configured_flags(folder).is_some_and(|usual| has_alignment_flag(&usual))
}

fn has_alignment_flag(flags: &str) -> bool {
    flags.ends_with(&encoded_alignment_flag())
}

fn encoded_alignment_flag() -> String {
    ALIGN_FUNCTIONS_FLAG.replace(' ', &FLAG_SEPARATOR.to_string())
}

/// Returns the flags of a normal build in `folder`, or `None` if even an empty package can't be built. The real build
/// then reports the reason.
fn configured_flags(folder: &Path) -> Option<String> {
    let package = Temporary::folder().ok()?;
    let write = |file: &str, text: &str| std::fs::write(package.path().join(file), text).ok();
    write(
        "Cargo.toml",
        "[package]\nname = \"flags\"\nedition = \"2021\"\n[lib]\npath = \"lib.rs\"\n[workspace]\n",
    )?;
    write("lib.rs", "")?;
    write(
        "build.rs",
        r#"fn main() { std::fs::write("flags", std::env::var("CARGO_ENCODED_RUSTFLAGS").unwrap()).unwrap() }"#,
    )?;
    let mut command = command_with_build_dir(folder, &package.path().join("target"));
    command.args(["check", "--quiet", "--manifest-path"]);
    command.arg(package.path().join("Cargo.toml")).arg("--target-dir").arg(package.path().join("target"));
    output_of(&mut command, TOOL_TIMEOUT).ok()?;
    std::fs::read_to_string(package.path().join("flags")).ok()
}

/// Runs a build that prints JSON messages. Returns the programs that it built, or its errors if it failed.
pub(super) fn built_programs(
    mut build: Command,
    progress: &dyn Fn(&str),
) -> std::io::Result<Result<Vec<PathBuf>, String>> {
    #[derive(Deserialize)]
    struct Artifact {
        target: ArtifactTarget,
        executable: Option<PathBuf>,
    }
    #[derive(Deserialize)]
    struct ArtifactTarget {
        name: String,
    }
    let artifact = |line: &[u8]| serde_json::from_slice::<Artifact>(line).ok();
    let show = |line: &[u8]| artifact(line).iter().for_each(|made| progress(&made.target.name));
    let ended = output_with_progress(&mut build, &[], BUILD_TIMEOUT, &show)?;
    if !ended.status.success() {
        let printed = Some(ended.stderr.text()).filter(|printed| !printed.trim().is_empty());
        return Ok(Err(printed.unwrap_or_else(|| format!("cargo {}", ended.summary()))));
    }
    Ok(Ok(ended.stdout.split(|&byte| byte == b'\n').filter_map(|line| artifact(line)?.executable).collect()))
}

/// Returns what the machine lacked for a build that printed this, or `None` if the sources may be at fault. An error with a place in
/// the sources is theirs, whatever words it quotes.
pub(super) fn lack_of_machine(printed: &str) -> Option<&'static str> {
    let mut errors = printed.lines().skip_while(|line| !line.starts_with("error"));
    if errors.clone().nth(1).is_some_and(|line| line.trim_start().starts_with("--> ")) {
        return None;
    }
    errors.find_map(|line| Some(LACKS.iter().find(|(words, _)| line.contains(words))?.1))
}

/// Returns the first error that cargo or the compiler printed, with its location or its cause.
pub(crate) fn first_error(printed: &str) -> String {
    let lines: Vec<&str> = printed.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
    let begin = lines.iter().position(|line| line.starts_with("error")).unwrap_or(0);
    let Some(first) = lines.get(begin) else { return "cargo printed no error message".into() };
    let first = first.strip_prefix("error: ").unwrap_or(first);
    let place = lines.get(begin + 1).and_then(|line| line.strip_prefix("--> "));
    let cause = lines.iter().rposition(|line| *line == "Caused by:").and_then(|index| lines.get(index + 1));
    match (place, cause) {
        (Some(place), _) => format!("{first} ({place})"),
        (None, Some(cause)) => format!("{first}: {cause}"),
        (None, None) => first.into(),
    }
}
