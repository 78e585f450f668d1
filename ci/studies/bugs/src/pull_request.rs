//! Submits each bug as a pull request to the default gate, in a checkout that holds the sources of the libraries.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;

use anyhow::{Context, Result, ensure};

use crate::change::{Change, LIBRARIES};
use crate::report::Report;
use crate::{REFUSED_BY_GATE, built_program, git, run_checked};

/// The exit code of a gate that has judged a change and does not block it.
const PASSED: i32 = 0;

/// Prints the verdict of each bug, keeps its report in `work`, and returns how many were caught.
pub fn judge_all(
    tree: &Path,
    work: &Path,
    libraries: &BTreeMap<String, PathBuf>,
    bugs: &[Change],
) -> Result<usize> {
    if !tree.join(LIBRARIES).exists() {
        commit_libraries(tree, libraries)?;
    }
    let mut caught = 0;
    for bug in bugs {
        bug.apply(tree)?;
        git(tree, &["commit", "--quiet", "--all", "--message", &bug.name])?;
        let judged = judge(tree, work, bug);
        git(tree, &["reset", "--quiet", "--hard", "HEAD^"])?;
        caught += usize::from(judged?);
    }
    Ok(caught)
}

fn commit_libraries(tree: &Path, libraries: &BTreeMap<String, PathBuf>) -> Result<()> {
    fs::create_dir(tree.join(LIBRARIES))?;
    let path = tree.join("Cargo.toml");
    let excluded = format!("exclude = [\"{LIBRARIES}\", ");
    let mut manifest =
        fs::read_to_string(&path)?.replacen("exclude = [", &excluded, 1) + "[patch.crates-io]\n";
    for (name, source) in libraries {
        run_checked(Command::new("cp").arg("-R").arg(source).arg(tree.join(LIBRARIES).join(name)))?;
        manifest += &format!("{name}.path = \"{LIBRARIES}/{name}\"\n");
    }
    fs::write(path, manifest)?;
    run_checked(Command::new("cargo").current_dir(tree).args(["update", "--quiet", "--workspace"]))?;
    git(tree, &["add", "--force", "Cargo.toml", "Cargo.lock", LIBRARIES])?;
    git(tree, &["commit", "--quiet", "--message", "Hold the sources of the libraries"])
}

fn judge(tree: &Path, work: &Path, bug: &Change) -> Result<bool> {
    run_checked(Command::new("cargo").current_dir(tree).args([
        "build",
        "--quiet",
        "--release",
        "--bin",
        "consensus-bench",
    ]))?;
    let [text, json] = ["txt", "json"].map(|extension| work.join(format!("{}.gate.{extension}", bug.name)));
    let began = Instant::now();
    let mut gate = Command::new(built_program()?);
    // `cargo run` sets the variable to this package, so the gate would use this package's workspace.
    gate.current_dir(tree).env_remove("CARGO_MANIFEST_DIR").args(["gate", "--base", "HEAD^", "--write"]);
    let output = gate.arg(format!("json={}", json.display())).output()?;
    fs::write(&text, [output.stdout, output.stderr].concat())?;
    let code = output.status.code().unwrap_or(-1);
    let failure = || format!("{}: the gate failed; see {}", bug.name, text.display());
    ensure!(code == PASSED || REFUSED_BY_GATE.contains(&code), failure());
    let report = Report::read(&json).with_context(failure)?;
    ensure!(
        (code == PASSED) == report.passes(),
        "{}: exit code and report disagree; see {}",
        bug.name,
        text.display()
    );
    println!("{}: {}, after {:.0} s", bug.name, report.describe_catch(bug), began.elapsed().as_secs_f64());
    Ok(report.catches(bug))
}
