//! Measures the track record of the gate: it reintroduces real bugs into a checkout, and runs the gate on each.
//! `ci/study bugs` calls it.

mod bug;
mod pull_request;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use anyhow::{Context, Result, bail, ensure};

use bug::Bug;

/// The exit codes that refuse a change: a regression, changed counts, or a violated guarantee.
const REFUSED_BY_GATE: [i32; 3] = [3, 5, 6];
/// The share of the bugs that the gate must catch.
const WANTED_PERCENT: usize = 80;

fn main() -> ExitCode {
    let arguments = Vec::from_iter(std::env::args().skip(1));
    let outcome = match &arguments[..] {
        [tree, work, names @ ..] => run(tree.as_ref(), work.as_ref(), names),
        _ => Err(anyhow::anyhow!("usage: `ci/study bugs gate [NAME…]`")),
    };
    outcome.unwrap_or_else(|error| {
        eprintln!("error: {error:#}");
        ExitCode::from(2)
    })
}

fn run(tree: &Path, work: &Path, names: &[String]) -> Result<ExitCode> {
    let mut bugs = Bug::all(tree)?;
    let libraries = bug::libraries(tree, &bugs)?;
    if let Some(unknown) = names.iter().find(|name| bugs.iter().all(|bug| bug.name != **name)) {
        bail!("no bug `{unknown}`; the names are those of the files in ci/planted/bugs");
    }
    bugs.retain(|bug| names.is_empty() || names.contains(&bug.name));
    bugs.sort_by_key(|bug| names.iter().position(|name| *name == bug.name));
    fs::create_dir_all(work)?;
    let caught = pull_request::judge_all(tree, work, &libraries, &bugs)?;
    println!("{caught} of {} caught", bugs.len());
    Ok(ExitCode::from(u8::from(100 * caught < WANTED_PERCENT * bugs.len())))
}

fn built_program() -> Result<PathBuf> {
    let target = std::env::var_os("CARGO_TARGET_DIR").context("CARGO_TARGET_DIR is not set")?;
    Ok(Path::new(&target).join("release/consensus-bench"))
}

fn git(tree: &Path, arguments: &[&str]) -> Result<()> {
    let author = ["-c", "user.name=study", "-c", "user.email=study@localhost"];
    run_checked(Command::new("git").current_dir(tree).args(author).args(arguments)).map(drop)
}

/// Runs a command, and returns its standard output. Fails if the command does.
fn run_checked(command: &mut Command) -> Result<String> {
    let output = command.output().with_context(|| format!("{command:?}"))?;
    ensure!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?)
}
