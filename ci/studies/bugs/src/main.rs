//! Measures the track record of the gate: which real bugs it catches, and which harmless changes it blocks. `ci/study`
//! calls it.

mod change;
mod precision;
mod programs;
mod pull_request;
mod report;
mod schedules;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use anyhow::{Context, Result, bail, ensure};

use change::{Change, Kind};
use programs::Builder;

/// The exit codes that refuse a change: a regression, changed counts, or a violated guarantee.
const REFUSED_BY_GATE: [i32; 3] = [3, 5, 6];
/// The share of the bugs that the gate must catch.
const WANTED_PERCENT: usize = 80;
const USAGE: &str = "wrong arguments; see `ci/study --help`";

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let outcome = match &arguments[..] {
        [study, tree, work, operands @ ..] => run(study, tree.as_ref(), work.as_ref(), operands),
        _ => Err(anyhow::anyhow!(USAGE)),
    };
    outcome.unwrap_or_else(|error| {
        eprintln!("error: {error:#}");
        ExitCode::from(2)
    })
}

fn run(study: &str, tree: &Path, work: &Path, operands: &[String]) -> Result<ExitCode> {
    fs::create_dir_all(work)?;
    let succeeded = match (study, operands) {
        ("gate", names) => {
            let bugs = Change::bugs(tree)?;
            let libraries = change::libraries(tree, &bugs)?;
            let bugs = select(bugs, names)?;
            let caught = pull_request::judge_all(tree, work, &libraries, &bugs)?;
            println!("{caught} of {} caught", bugs.len());
            100 * caught >= WANTED_PERCENT * bugs.len()
        }
        ("precision", names) => {
            let changes = select(Change::of_costs(tree)?, names)?;
            precision::judge_all(&mut Builder::new(tree, work, &changes)?, work, &changes)
        }
        ("schedules", names) => {
            let bugs = select(Change::bugs(tree)?, names)?;
            schedules::replay_all(&mut Builder::new(tree, work, &bugs)?, tree, &bugs)?
        }
        ("programs", names) => {
            let mut changes = Change::of_costs(tree)?;
            if !names.is_empty() {
                changes.extend(Change::bugs(tree)?.into_iter().filter(|bug| bug.kind != Kind::Performance));
            }
            let changes = select(changes, names)?;
            let mut builder = Builder::new(tree, work, &changes)?;
            for change in &changes {
                builder.unchanged(&change.protocol)?;
                println!("{}", builder.changed(change)?.display());
            }
            true
        }
        ("judge", [protocol]) => {
            println!("{}", Builder::new(tree, work, &[])?.judge(protocol)?.display());
            true
        }
        ("judge", [protocol, base, head]) => {
            let judge = Builder::new(tree, work, &[])?.judge(protocol)?;
            precision::judge_one(&precision::Pair { judge, base: base.into(), head: head.into() }, work)?
        }
        _ => bail!(USAGE),
    };
    Ok(ExitCode::from(u8::from(!succeeded)))
}

/// Returns the named changes in the order of `names`, or all if none is named.
fn select(mut changes: Vec<Change>, names: &[String]) -> Result<Vec<Change>> {
    if let Some(unknown) = names.iter().find(|name| changes.iter().all(|change| change.name != **name)) {
        bail!("this study has no change `{unknown}`; the names are those of committed files in ci/planted");
    }
    changes.retain(|change| names.is_empty() || names.contains(&change.name));
    changes.sort_by_key(|change| names.iter().position(|name| *name == change.name));
    Ok(changes)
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
