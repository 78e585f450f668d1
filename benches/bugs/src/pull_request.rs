//! Submits each bug as a pull request to the default gate, in a checkout that holds the sources of the libraries.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::bug::Bug;
use crate::{REFUSED_BY_GATE, built_program, git, run_checked};

/// The folder of the checkout that holds the libraries.
const LIBRARIES: &str = "libraries";
/// The exit code of a gate that has judged a change and does not block it.
const PASSED: i32 = 0;

/// Prints the verdict of each bug, keeps its report in `work`, and returns how many were blocked.
pub fn judge_all(
    tree: &Path,
    work: &Path,
    libraries: &BTreeMap<String, PathBuf>,
    bugs: &[Bug],
) -> Result<usize> {
    if !tree.join(LIBRARIES).exists() {
        commit_libraries(tree, libraries)?;
    }
    let mut caught = 0;
    for bug in bugs {
        for edit in &bug.edit {
            let folder = edit.package.as_ref().map_or(tree.into(), |name| tree.join(LIBRARIES).join(name));
            let path = folder.join(&edit.file);
            fs::write(&path, edit.applied_to(&fs::read_to_string(&path)?)?)?;
        }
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

fn judge(tree: &Path, work: &Path, bug: &Bug) -> Result<bool> {
    run_checked(Command::new("cargo").current_dir(tree).args([
        "build",
        "--quiet",
        "--release",
        "--bin",
        "consensus-bench",
    ]))?;
    let [text, json] = ["txt", "json"].map(|extension| work.join(format!("{}.gate.{extension}", bug.name)));
    let (began, mut gate) = (Instant::now(), Command::new(built_program()?));
    // `cargo run` sets the variable to this package, so the gate would use this package's workspace.
    gate.current_dir(tree).env_remove("CARGO_MANIFEST_DIR").args(["gate", "--base", "HEAD^", "--write"]);
    let output = gate.arg(format!("json={}", json.display())).output()?;
    fs::write(&text, [output.stdout, output.stderr].concat())?;
    let code = output.status.code().unwrap_or(-1);
    let is_caught = REFUSED_BY_GATE.contains(&code);
    let report: Value = serde_json::from_slice(&fs::read(&json).unwrap_or_default()).unwrap_or_default();
    let blocking = first_blocking(&report, &bug.protocol);
    ensure!(
        is_caught == blocking.is_some(),
        "{}: exit code and report disagree; see {}",
        bug.name,
        text.display()
    );
    let verdict = blocking.map(|finding| format!("caught by {finding}"));
    let verdict = verdict.or((code == PASSED).then(|| "missed".into()));
    let verdict =
        verdict.with_context(|| format!("{}: the gate failed; see {}", bug.name, text.display()))?;
    println!("{}: {verdict}, after {:.0} s", bug.name, began.elapsed().as_secs_f64());
    Ok(is_caught)
}

/// Describes the first finding in a report that blocks `protocol`. Within a tier, any other verdict takes precedence
/// over `changed`.
fn first_blocking(report: &Value, protocol: &str) -> Option<String> {
    let text = |value: &Value, key: &str| value[key].as_str().unwrap_or_default().to_string();
    let findings = |tier: &Value| {
        let blocks = |one: &&Value| {
            let is_of_protocol =
                text(one, "row").split('/').nth(1).is_some_and(|name| name.starts_with(protocol));
            let objects =
                ["unsafe", "regressed", "changed", "missing"].contains(&text(one, "verdict").as_str());
            is_of_protocol && objects && one["effect"] == "block"
        };
        let one = tier["findings"]
            .as_array()?
            .iter()
            .filter(blocks)
            .min_by_key(|one| one["verdict"] == "changed")?;
        let reason = text(one, "reason");
        let words =
            [text(tier, "tier"), text(one, "verdict"), text(one, "row"), text(one, "metric")].join(" ");
        Some(format!("{} ({})", words.trim(), reason.split(';').next().unwrap_or_default()))
    };
    report["tiers"].as_array()?.iter().find_map(findings)
}
