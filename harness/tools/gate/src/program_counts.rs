//! Obtains the counts of another commit's program by running the same scenarios through its command line.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use consensus_bench_data::files;
use consensus_bench_data::results::ScenarioResult;
use consensus_bench_data::scenario::Scenario;
use consensus_bench_owned::Temporary;
use consensus_bench_process::child::{QUICK, output_of};
use consensus_bench_process::exit::EXIT_USAGE;

use crate::error::GateError;
use crate::sides::io_error;
use crate::tiers::Gate;

/// The time in which another commit's program must have run all scenarios.
const RUN_TIMEOUT: Duration = Duration::from_secs(3 * 3_600);

impl Gate<'_> {
    /// Returns the results of one side's program. Scenarios that it lacks, such as one that the change adds, are left
    /// out.
    pub(crate) fn run_scenarios(
        &mut self,
        program: &Path,
        side: &str,
        scenarios: &[Scenario],
        progress: &impl Fn(&str),
    ) -> Result<Vec<ScenarioResult>, GateError> {
        if scenarios.is_empty() {
            return Ok(Vec::new());
        }
        let mut runs: BTreeMap<(Option<PathBuf>, u64), Vec<&str>> = BTreeMap::new();
        let files = self.options.policy.files_of_scenarios()?;
        for scenario in scenarios {
            runs.entry((files.get(&scenario.name).cloned(), scenario.seed)).or_default().push(&scenario.name);
        }
        let mut rows: Vec<ScenarioResult> = Vec::new();
        // A program that lacks a selected protocol would run nothing, so it runs all its protocols instead.
        let only = match has_protocols(program, &self.options.protocols)? {
            true => self.options.protocols.as_slice(),
            false => &[],
        };
        for ((file, seed), mut names) in runs {
            let known = list_scenarios(program, file.as_deref())?;
            names.retain(|name| {
                let is_known = known.iter().any(|known| known == name);
                let note = format!(
                    "the {side}'s program can't run the scenario `{name}`: its counts are not compared"
                );
                if !is_known && !self.sides.notes.contains(&note) {
                    self.sides.notes.push(note);
                }
                is_known
            });
            if !names.is_empty() {
                progress(&format!("counts of the {side}, seed {seed}"));
                rows.extend(run_scenarios(program, file.as_deref(), &names, seed, only)?);
            }
        }
        Ok(rows)
    }
}

/// Returns whether a program has all of these protocols.
fn has_protocols(program: &Path, protocols: &[String]) -> Result<bool, GateError> {
    let known = list_names(program, None, "protocols")?;
    Ok(protocols.iter().all(|protocol| known.contains(protocol)))
}

/// Returns the scenarios that another commit's program can run, from `file` or built in. The list is empty if the
/// program can't read the file, for example because of newer keys.
fn list_scenarios(program: &Path, file: Option<&Path>) -> Result<Vec<String>, GateError> {
    list_names(program, file, "scenarios")
}

/// Returns the names under the key `what` in the output of a program's `list` command.
fn list_names(program: &Path, file: Option<&Path>, what: &str) -> Result<Vec<String>, GateError> {
    let mut command = Command::new(program);
    command.args(["list", "--format", "json"]);
    if let Some(file) = file {
        command.arg("--file").arg(file);
    }
    let output = output_of(&mut command, QUICK).map_err(|source| io_error(program, source))?;
    // Only a refusal of the file means that the program is too old for it.
    if !output.status.success() && output.status.code() != Some(EXIT_USAGE.into()) {
        return Err(GateError::BaseCounts(output.reason()));
    }
    let listed: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
    let all = listed[what].as_array().into_iter().flatten();
    Ok(all.filter_map(|one| Some(one["name"].as_str()?.to_string())).collect())
}

/// Runs scenarios in virtual time with another commit's program.
fn run_scenarios(
    program: &Path,
    file: Option<&Path>,
    names: &[&str],
    seed: u64,
    protocols: &[String],
) -> Result<Vec<ScenarioResult>, GateError> {
    let home = Temporary::folder().map_err(|source| io_error("folder for runs", source))?;
    let mut command = Command::new(program);
    command
        .args(["run", "--quiet", "--no-history", "--format", "json"])
        .args([format!("--scenario={}", names.join(",")), format!("--seed={seed}")])
        .env("CONSENSUS_BENCH_HOME", home.path());
    if let Some(file) = file {
        command.arg("--file").arg(file);
    }
    if !protocols.is_empty() {
        command.args(["--protocol", &protocols.join(",")]);
    }
    let output = output_of(&mut command, RUN_TIMEOUT).map_err(|source| io_error(program, source))?;
    // The results record which rows failed or were unsafe, so the exit code matters only if there are none.
    match files::parse_results(Path::new("its output"), &output.stdout) {
        Ok(run) => Ok(run.results),
        Err(error) if output.status.success() => Err(GateError::BaseCounts(error.to_string())),
        Err(_) => Err(GateError::BaseCounts(output.reason())),
    }
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::files::SAMPLE;

    use super::*;

    #[test]
    fn the_counts_of_a_program_are_kept_when_one_of_its_scenarios_fails() {
        let folder = tempfile::tempdir().unwrap();
        let program = folder.path().join("program");
        let results = folder.path().join("program.json");
        // Another process writes the script. If this process had it open for writing, a child of another test could
        // inherit the handle and prevent the script from starting.
        let script = r#"printf '#!/bin/sh\ncat "$0.json"\necho FAILED >&2\nexit 1\n' >"$0" && chmod +x "$0""#;
        assert!(Command::new("sh").args(["-c", script]).arg(&program).status().unwrap().success());
        let counted = || run_scenarios(&program, None, &["cost"], 1, &[]);
        assert!(matches!(counted(), Err(GateError::BaseCounts(why)) if why.ends_with("FAILED")));
        std::fs::write(results, SAMPLE).unwrap();
        assert!(!counted().unwrap().is_empty());
    }
}
