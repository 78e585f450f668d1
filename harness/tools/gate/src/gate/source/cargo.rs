//! What cargo alone knows: where a workspace is, which flags a build there has, and where its program is.

use std::io::{BufRead, BufReader, Read, Seek};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde::Deserialize;

use super::{SAME_LAYOUT, text};

/// Between flags, where they are one variable.
const FLAG_ENDS: char = '\x1f';

/// The workspace that the working folder belongs to.
pub(super) fn workspace_here() -> Option<PathBuf> {
    let mut command = Command::new("cargo");
    command.args(["locate-project", "--workspace", "--message-format", "plain"]);
    let output = command.stdin(Stdio::null()).output().ok()?;
    // Without a workspace it prints nothing, which has no folder.
    Path::new(&text(&output)).parent().map(Path::to_path_buf)
}

/// The top of the checkout that a folder is in.
pub(in crate::gate) fn checkout_of(folder: &Path) -> Option<&Path> {
    folder.ancestors().find(|above| above.join(".git").exists())
}

/// Cargo with the configuration and the toolchain of a folder. Cargo also reads the configuration of all folders above, and a
/// commit's folder is within the working tree. So cargo runs outside of the working tree, and is told the commit's own files.
pub(in crate::gate) fn configured_as(folder: &Path) -> Command {
    let mut command = Command::new("cargo");
    // Its errors go into reports.
    command.stdin(Stdio::null()).env("CARGO_TERM_COLOR", "never");
    let folder = std::path::absolute(folder).unwrap_or_else(|_| folder.into());
    let top = checkout_of(&folder);
    let Some((top, outside)) = top.zip(top.and_then(|top| checkout_of(top.parent()?)?.parent())) else {
        command.current_dir(&folder);
        return command;
    };
    command.current_dir(outside).envs(toolchain_of(&folder).map(|name| ("RUSTUP_TOOLCHAIN", name)));
    let own = Vec::from_iter(folder.ancestors().take_while(|above| above.starts_with(top)));
    for above in own.into_iter().rev() {
        let files = ["config", "config.toml"].map(|name| above.join(".cargo").join(name));
        files.into_iter().find(|file| file.is_file()).map(|file| command.arg("--config").arg(file));
    }
    command
}

/// The same, with all intermediate files in `target`. In a `build.build-dir` that both sides share, cargo would take the
/// base's files for the head's.
fn building_in(folder: &Path, target: &Path) -> Command {
    let mut command = configured_as(folder);
    let target = toml::Value::from(target.to_string_lossy().as_ref());
    command.arg("--config").arg(format!("build.build-dir={target}"));
    command
}

/// The toolchain that rustup chooses in a folder; none without rustup.
fn toolchain_of(folder: &Path) -> Option<String> {
    let mut command = Command::new("rustup");
    let output =
        command.current_dir(folder).args(["show", "active-toolchain"]).stdin(Stdio::null()).output().ok()?;
    text(&output).split_whitespace().next().filter(|_| output.status.success()).map(String::from)
}

/// A subcommand that builds the workspace in a folder, optimised, with its lock file as it is.
pub(in crate::gate) fn optimised(subcommand: &str, folder: &Path, target: &Path) -> Command {
    let absolute = |path: &Path| std::path::absolute(path).unwrap_or_else(|_| path.into());
    let mut command = building_in(folder, &absolute(target));
    command
        .args([subcommand, "--release", "--locked", "--manifest-path"])
        .arg(absolute(folder).join("Cargo.toml"));
    command.arg("--target-dir").arg(absolute(target));
    command.envs(flags(folder).map(|flags| ("CARGO_ENCODED_RUSTFLAGS", flags)));
    command
}

/// A build whose program counts how often it executes each piece of its code.
pub(in crate::gate) fn instrumented(folder: &Path, target: &Path) -> Command {
    let flags = format!("{}{FLAG_ENDS}-Cinstrument-coverage", usual_flags(folder).unwrap_or_default());
    let mut command = optimised("build", folder, target);
    command.env("CARGO_ENCODED_RUSTFLAGS", flags.trim_start_matches(FLAG_ENDS));
    command
}

/// The flags of a build in a folder, as `CARGO_ENCODED_RUSTFLAGS` takes them: those of a usual build there, and
/// [`SAME_LAYOUT`]. Cargo takes flags from one of several places and tells them to build scripts alone, so one is asked. None
/// when that fails: then the build keeps its usual flags.
pub(super) fn flags(folder: &Path) -> Option<String> {
    let usual = usual_flags(folder)?;
    Some(match has_layout(&usual) {
        true => usual,
        false => format!("{usual}{FLAG_ENDS}{}", layout()).trim_start_matches(FLAG_ENDS).into(),
    })
}

/// Whether usual builds in a folder have the flags of the gate's, so that each can use what the other made.
pub(in crate::gate) fn builds_alike(folder: &Path) -> bool {
    usual_flags(folder).is_some_and(|usual| has_layout(&usual))
}

fn has_layout(flags: &str) -> bool {
    flags.ends_with(&layout())
}

fn layout() -> String {
    SAME_LAYOUT.replace(' ', &FLAG_ENDS.to_string())
}

/// None when even an empty package can't be built; then the build itself says why.
fn usual_flags(folder: &Path) -> Option<String> {
    let package = tempfile::tempdir().ok()?;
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
    let mut command = building_in(folder, &package.path().join("target"));
    command.args(["check", "--quiet", "--manifest-path"]);
    command.arg(package.path().join("Cargo.toml")).arg("--target-dir").arg(package.path().join("target"));
    command.output().ok()?;
    std::fs::read_to_string(package.path().join("flags")).ok()
}

/// Runs a build that prints JSON messages, and gives the programs that it made; or its errors, if it failed.
pub(super) fn programs_of(
    mut build: Command,
    progress: &dyn Fn(&str),
) -> std::io::Result<Result<Vec<PathBuf>, String>> {
    #[derive(Deserialize)]
    struct Made {
        target: Named,
        executable: Option<PathBuf>,
    }
    #[derive(Deserialize)]
    struct Named {
        name: String,
    }
    let mut errors = tempfile::tempfile()?;
    let mut child = build.stdout(Stdio::piped()).stderr(errors.try_clone()?).spawn()?;
    let lines = child.stdout.take().into_iter().flat_map(|output| BufReader::new(output).split(b'\n'));
    let made = lines.map_while(Result::ok).filter_map(|line| serde_json::from_slice::<Made>(&line).ok());
    let programs =
        made.inspect(|made| progress(&made.target.name)).filter_map(|made| made.executable).collect();
    if child.wait()?.success() {
        return Ok(Ok(programs));
    }
    let mut printed = Vec::new();
    errors.rewind()?;
    errors.read_to_end(&mut printed)?;
    Ok(Err(String::from_utf8_lossy(&printed).into_owned()))
}
