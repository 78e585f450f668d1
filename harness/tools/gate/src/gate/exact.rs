//! Tier 1: what is counted in virtual time. The same on every machine, so whatever differs was changed by
//! someone.

use std::collections::BTreeMap;
use std::num::NonZero;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Mutex, PoisonError};

use consensus_bench_compare::{ExactValues, row_of};
use consensus_bench_data::files::{self, FileError};
use consensus_bench_data::results::{ExactResult, Metric, Outcome, ScenarioResult};
use consensus_bench_data::scenario::{self, Scenario, ScenarioError};
use consensus_bench_data::store::{StoreError, reason_not_to_compare};
use consensus_bench_load::progress::Progress;
use consensus_bench_run::job::Job;
use consensus_bench_run::run::{Limits, Pair, stoppable, time_limit};
use consensus_bench_run::suite::{Registration, Suite, SuiteError};
use protocol_core::{LaunchError, locked};

use super::error::GateError;
use super::options::BASE;
use super::sides::io;
use super::tiers::{Gate, not_run, ran};
use super::time::TimeBudget;
use super::values::{Known, Reference, judge_values};
use crate::policy::{ExactPolicy, Policy};
use crate::report::{Effect, Finding, FindingVerdict, Tier, TierReport};

/// How the committed counts are made what was counted.
const COMMIT_THEM: &str = "cargo consensus-bench baseline exact";
/// Why a row has no counts where the time of the gate was over before.
const NO_TIME: &str = "the time budget ran out before it was counted (`minutes` in [budget] of the policy)";
/// Where they are, within a repository.
const EXACT_PATH: &str = "baselines/exact.json";

/// What was counted.
#[derive(Clone, Debug, Default)]
pub struct Counted {
    /// The results, in the order of scenarios and protocols.
    pub results: Vec<ScenarioResult>,
}

impl Gate<'_> {
    pub(super) fn exact(&mut self, progress: &(impl Fn(&str) + Sync)) -> Result<TierReport, GateError> {
        let policy = &self.options.policy;
        let scenarios = counted_scenarios(policy)?;
        if scenarios.is_empty() {
            let reason = "the policy names no scenario: `[exact]` has an empty `scenarios`";
            return Ok(not_run(Tier::Exact, reason.into(), false));
        }
        let reasons: Vec<String> = self.suite.all().iter().filter_map(why_not_simulated).collect();
        let none_committed = || {
            let missing = self.store.exact_baseline();
            matches!(missing, Err(StoreError::NoExactBaseline | StoreError::File(FileError::Missing { .. })))
        };
        // Otherwise counts that are committed would be gone without a word.
        if reasons.len() == self.suite.all().len() && none_committed() {
            return Ok(not_run(Tier::Exact, reasons.join("; "), false));
        }
        let reference = match self.options.counts_of_base {
            true => self.counts_of_base(&scenarios, progress)?,
            false => match self.store.exact_baseline() {
                Err(StoreError::File(FileError::Missing { .. })) if self.sides.is_first => {
                    let reason = format!("no counts are committed yet: `{COMMIT_THEM}` writes them");
                    return Ok(not_run(Tier::Exact, reason, false));
                }
                reference => reference?,
            },
        };
        let committed = !self.options.counts_of_base;
        let base_committed = if committed { self.base_committed() } else { None };
        let limit = self.time.end_of(Tier::Exact);
        // Each row is cut off by itself, so nothing is left to be stopped here.
        let counted = stoppable(Some(limit), || count(self.suite, &scenarios, progress));
        let counted = counted.unwrap_or_else(|_| Ok(Counted::default()))?;
        // A rule may be for what only this change has.
        self.check_names(Tier::Exact, reference.metrics().chain(counted.values().metrics()))?;
        let reference = self.of_this_suite(reference);
        let not_compared = |row: &&str| counted.had_no_time_for(row);
        let not_compared: Vec<Finding> = reference.rows().filter(not_compared).map(without_verdict).collect();
        let reference = reference.only(|row| !counted.had_no_time_for(row));
        let (judged, mut findings) =
            judge_counts(&counted, &reference, committed, base_committed.as_ref(), policy);
        findings.extend(not_compared);
        Ok(TierReport { judged, findings, notes: counted.not_simulated(), ..ran(Tier::Exact) })
    }

    /// The counts that the base has committed; none without a base, or when it has none.
    fn base_committed(&self) -> Option<ExactValues> {
        let (path, text) = self.sides.file_of_base(EXACT_PATH)?;
        // An older base had another shape of the file; then nothing can have been declared beside it.
        ExactValues::parse(&path, &text).ok().map(|values| self.of_this_suite(values))
    }

    /// What the base's own program counts.
    fn counts_of_base(
        &mut self,
        scenarios: &[Scenario],
        progress: &impl Fn(&str),
    ) -> Result<ExactValues, GateError> {
        let Some(built) = self.built(progress)? else {
            return Err(GateError::BaseCounts("there is no base: give one with `--base`".into()));
        };
        let results = self.results_of(&built.base, BASE, scenarios, progress)?;
        if let Some(broken) = results.iter().find(|result| result.outcome == Outcome::Unsafe) {
            return Err(GateError::BaseCounts(format!("it violated safety in {}", row_of(broken))));
        }
        Ok(ExactValues::with_zeros(&results))
    }

    /// What the program of a side counts. A scenario that it lacks, as one that the change adds, is left out.
    pub(super) fn results_of(
        &mut self,
        program: &Path,
        side: &str,
        scenarios: &[Scenario],
        progress: &impl Fn(&str),
    ) -> Result<Vec<ScenarioResult>, GateError> {
        let mut runs: BTreeMap<(Option<PathBuf>, u64), Vec<&str>> = BTreeMap::new();
        for scenario in scenarios {
            let file = self.options.policy.file_of(&scenario.name)?;
            runs.entry((file, scenario.seed)).or_default().push(&scenario.name);
        }
        let mut results: Vec<ScenarioResult> = Vec::new();
        // A program may lack a protocol, and then would run nothing.
        let only = match program_knows(program, &self.options.protocols)? {
            true => self.options.protocols.as_slice(),
            false => &[],
        };
        for ((file, seed), mut names) in runs {
            let known = scenarios_known_to(program, file.as_deref())?;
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
                results.extend(run_of(program, file.as_deref(), &names, seed, only)?);
            }
        }
        Ok(results)
    }
}

/// What the policy asks to be counted of the built-in scenarios, some of them again under other seeds.
pub fn scenarios_of(policy: &ExactPolicy) -> Result<Vec<Scenario>, ScenarioError> {
    let all = scenario::profile("quick")?;
    with_seeds(policy, |names| names.iter().map(|name| scenario::find(&all, name).cloned()).collect())
}

/// The same with scenarios of the policy's own files.
pub(super) fn counted_scenarios(policy: &Policy) -> Result<Vec<Scenario>, ScenarioError> {
    with_seeds(&policy.exact, |names| policy.scenarios_called(names))
}

fn with_seeds(
    policy: &ExactPolicy,
    called: impl Fn(&[String]) -> Result<Vec<Scenario>, ScenarioError>,
) -> Result<Vec<Scenario>, ScenarioError> {
    let mut found = called(&policy.scenarios)?;
    for scenario in called(&policy.seeded_scenarios)? {
        found.extend(policy.seeds.iter().map(|&seed| Scenario { seed, ..scenario.clone() }));
    }
    Ok(found)
}

/// Whether a program has all of these protocols.
fn program_knows(program: &Path, protocols: &[String]) -> Result<bool, GateError> {
    let known = listed_by(program, None, "protocols")?;
    Ok(protocols.iter().all(|protocol| known.contains(protocol)))
}

/// Names of the scenarios that a program of another commit can run, of a file or built in. It knows none of a file that
/// it can't read, as one with keys that came later.
fn scenarios_known_to(program: &Path, file: Option<&Path>) -> Result<Vec<String>, GateError> {
    listed_by(program, file, "scenarios")
}

/// Names of what a program lists.
fn listed_by(program: &Path, file: Option<&Path>, what: &str) -> Result<Vec<String>, GateError> {
    let mut command = Command::new(program);
    command.args(["list", "--format", "json"]);
    if let Some(file) = file {
        command.arg("--file").arg(file);
    }
    let output = command.output().map_err(|source| io(program, source))?;
    let listed: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
    let all = listed[what].as_array().into_iter().flatten();
    Ok(all.filter_map(|one| Some(one["name"].as_str()?.to_string())).collect())
}

/// Virtual scenarios, by the program of another commit.
fn run_of(
    program: &Path,
    file: Option<&Path>,
    names: &[&str],
    seed: u64,
    protocols: &[String],
) -> Result<Vec<ScenarioResult>, GateError> {
    let home = tempfile::tempdir().map_err(|source| io("folder for runs", source))?;
    let mut command = Command::new(program);
    command
        .args(["run", "--quiet", "--no-history", "--format", "json"])
        .args(["--scenario", &names.join(","), "--seed", &seed.to_string()])
        .env("CONSENSUS_BENCH_HOME", home.path());
    if let Some(file) = file {
        command.arg("--file").arg(file);
    }
    if !protocols.is_empty() {
        command.args(["--protocol", &protocols.join(",")]);
    }
    let output = command.output().map_err(|source| io(program, source))?;
    // The results record which rows failed or were unsafe, so the exit code matters only if there are none.
    match files::parse_results(Path::new("the base's counts"), &output.stdout) {
        Ok(run) => Ok(run.results),
        Err(error) if output.status.success() => Err(error.into()),
        Err(_) => {
            let printed = String::from_utf8_lossy(&output.stderr);
            Err(GateError::BaseCounts(printed.lines().last().unwrap_or("it printed nothing").into()))
        }
    }
}

/// Counts everything that a policy asks for, on all cores: no clock is in it, so they can't disturb each other.
/// `progress` is called with each finished row.
pub fn count(
    suite: &Suite,
    scenarios: &[Scenario],
    progress: impl Fn(&str) + Sync,
) -> Result<Counted, SuiteError> {
    let mut pairs = suite.pairs(scenarios, Limits::default())?;
    // What a protocol can't be asked has no counts. One that can't be simulated at all stays, so that the report says so.
    let simulates = |pair: &Pair| suite.get(&pair.name).is_ok_and(|one| why_not_simulated(one).is_none());
    pairs.retain(|pair| !simulates(pair) || Job::from(pair.clone()).refusal().is_none());
    let (next, done) = (AtomicUsize::new(0), Mutex::new(Vec::with_capacity(pairs.len())));
    let limit = time_limit();
    let work = || {
        while let Some((index, pair)) = next_pair(&pairs, &next) {
            let run = || pair.run(Path::new("."), &Progress::default());
            let result = stoppable(limit, run).unwrap_or_else(|_| without_time(pair));
            progress(&pair.id());
            locked(&done).push((index, result));
        }
    };
    let threads = std::thread::available_parallelism().map_or(1, NonZero::get);
    std::thread::scope(|scope| {
        (1..threads).for_each(|_| drop(scope.spawn(work)));
        work();
    });
    let mut done = done.into_inner().unwrap_or_else(PoisonError::into_inner);
    done.sort_by_key(|(index, _)| *index);
    Ok(Counted { results: done.into_iter().map(|(_, result)| result).collect() })
}

/// Has no counts, and says why.
fn without_time(pair: &Pair) -> ScenarioResult {
    let exact = ExactResult { not_simulated: Some(NO_TIME.into()), ..ExactResult::default() };
    ScenarioResult { exact: Some(exact), ..pair.blank() }
}

/// A row with committed counts that there was no time to compare: it has not passed.
fn without_verdict(row: &str) -> Finding {
    let about = Finding::about(row, Effect::Block);
    Finding { verdict: FindingVerdict::Inconclusive, reason: Some(NO_TIME.into()), ..about }
}

fn why_not_simulated(registration: &Registration) -> Option<String> {
    match registration.simulates() {
        Err(error @ LaunchError::NotSimulated { .. }) => Some(format!("{}: {error}", registration.name)),
        _ => None,
    }
}

fn next_pair<'a>(pairs: &'a [Pair], next: &AtomicUsize) -> Option<(usize, &'a Pair)> {
    let index = next.fetch_add(1, Relaxed);
    let pair = pairs.get(index).filter(|_| !consensus_bench_load::interrupt::requested())?;
    Some((index, pair))
}

impl Counted {
    /// What is counted under a policy, with every row of the suite: what `baselines/exact.json` is made of. It takes no
    /// longer than a gate will, which has to count it again.
    pub fn all(suite: &Suite, policy: &Policy, progress: impl Fn(&str) + Sync) -> Result<Counted, GateError> {
        let scenarios = counted_scenarios(policy)?;
        let limit = TimeBudget::of(policy.budget.minutes, &Tier::ALL).end_of(Tier::Exact);
        let counted = stoppable(Some(limit), || count(suite, &scenarios, progress));
        Ok(counted.unwrap_or_else(|_| Ok(Counted::default()))?)
    }

    /// The values of all rows that are complete and safe, zeros among them.
    pub fn values(&self) -> ExactValues {
        ExactValues::with_zeros(self.results.iter().filter(|result| reason_not_to_compare(result).is_none()))
    }

    /// Rows that broke a promise, and those that did not come to their end; virtual time does not fail by chance.
    fn broken(&self, policy: &Policy) -> Vec<Finding> {
        let finding = |result: &ScenarioResult, verdict, reason: String| {
            let ruling = policy.ruling(Tier::Exact, &row_of(result), "");
            Finding { verdict, reason: Some(reason), ..Finding::about(&row_of(result), ruling.effect) }
        };
        let of = |result: &ScenarioResult| match &result.outcome {
            Outcome::Unsafe => {
                let found = finding(result, FindingVerdict::Unsafe, result.safety.violations.join("; "));
                Some(Finding { effect: policy.safety.effect, ..found })
            }
            Outcome::Failed { reason } => {
                Some(finding(result, FindingVerdict::Missing, format!("it failed: {reason}")))
            }
            Outcome::Interrupted => {
                Some(finding(result, FindingVerdict::Missing, "it was interrupted".into()))
            }
            Outcome::Completed => None,
        };
        let ran = |result: &&ScenarioResult| {
            result.exact.as_ref().is_none_or(|exact| exact.not_simulated.is_none())
        };
        self.results.iter().filter(ran).filter_map(of).collect()
    }

    /// Why some rows have no counts, a line each.
    pub fn not_simulated(&self) -> Vec<String> {
        let why = |result: &ScenarioResult| {
            let why = result.exact.as_ref()?.not_simulated.clone()?;
            Some(format!("{}: {why}", row_of(result)))
        };
        self.results.iter().filter_map(why).collect()
    }

    /// Whether a row would have counts, had there been time for it.
    pub fn had_no_time_for(&self, row: &str) -> bool {
        let why = |result: &ScenarioResult| result.exact.as_ref()?.not_simulated.clone();
        self.results.iter().any(|result| row_of(result) == row && why(result).as_deref() == Some(NO_TIME))
    }

    fn known(&self, row: &str, metric: &str) -> Option<Known> {
        let result = self.results.iter().find(|result| row_of(result) == row)?;
        let Metric { unit, better, .. } = result.metric(metric)?;
        Some(Known { unit: unit.clone(), better: *better })
    }
}

/// Judges what was counted against the committed counts, or those of the base commit. `base_committed` are the
/// counts that the base has committed: where the head's own differ, the change has been declared.
pub fn judge_counts(
    counted: &Counted,
    reference: &ExactValues,
    committed: bool,
    base_committed: Option<&ExactValues>,
    policy: &Policy,
) -> (usize, Vec<Finding>) {
    let source = if committed { Reference::Committed(COMMIT_THEM) } else { Reference::Base };
    let known = |row: &str, metric: &str| counted.known(row, metric);
    let mut findings = counted.broken(policy);
    for finding in &mut findings {
        let is_failure = finding.verdict == FindingVerdict::Missing;
        if is_failure && was_never_counted(&finding.row, reference) {
            (finding.verdict, finding.effect) = (FindingVerdict::New, Effect::Warn);
        }
    }
    let broken: Vec<String> = findings.iter().map(|finding| finding.row.clone()).collect();
    // The committed file leaves zeros out.
    let now = if committed { counted.values().without_zeros() } else { counted.values() };
    let (judged, found) = judge_values(Tier::Exact, reference, &now, source, known, policy);
    findings.extend(found.into_iter().filter(|finding| !broken.contains(&finding.row)));
    if let Some(before) = base_committed {
        let (_, declared) = judge_values(Tier::Exact, before, reference, Reference::Base, known, policy);
        findings.extend(declared.into_iter().map(|finding| Finding {
            verdict: FindingVerdict::Declared,
            effect: Effect::Warn,
            reason: Some("the committed count changes too: the reviewer decides".into()),
            ..finding
        }));
    }
    (judged, findings)
}

/// Whether the reference has other rows of a protocol, but not this one: the scenario failed before the change too.
fn was_never_counted(row: &str, reference: &ExactValues) -> bool {
    let protocol = |row: &str| row.split('/').nth(1).map(String::from);
    let mut of_protocol = reference.rows().filter(|other| protocol(other) == protocol(row)).peekable();
    of_protocol.peek().is_some() && of_protocol.all(|other| other != row)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::path::Path;

    use consensus_bench_data::files::{SAMPLE, parse_results};

    use super::*;

    #[test]
    fn the_counts_of_a_program_are_kept_when_one_of_its_scenarios_fails() {
        let folder = tempfile::tempdir().unwrap();
        let (program, results) = (folder.path().join("program"), folder.path().join("program.json"));
        // Written by another process: a file that this one has open for writing can't be started by a child of another test.
        let script = r#"printf '#!/bin/sh\ncat "$0.json"\necho FAILED >&2\nexit 1\n' >"$0" && chmod +x "$0""#;
        assert!(Command::new("sh").args(["-c", script]).arg(&program).status().unwrap().success());
        let counted = || run_of(&program, None, &["cost"], 1, &[]);
        assert!(matches!(counted(), Err(GateError::BaseCounts(why)) if why == "FAILED"));
        std::fs::write(results, SAMPLE).unwrap();
        assert!(!counted().unwrap().is_empty());
    }

    #[test]
    fn a_scenario_that_has_always_failed_for_a_protocol_warns_and_one_that_fails_now_blocks() {
        let mut failed = parse_results(Path::new("sample"), SAMPLE).unwrap().results.remove(0);
        failed.outcome = Outcome::Failed { reason: "a replica is behind".into() };
        let (own, other) = (row_of(&failed), format!("other/{}", failed.protocol));
        let counted = Counted { results: vec![failed] };
        let effect = |committed: &str| {
            let rows =
                BTreeMap::from([(committed.to_string(), BTreeMap::from([("messages".to_string(), 1.0)]))]);
            let (_, findings) = judge_counts(&counted, &rows.into(), true, None, &Policy::shipped().unwrap());
            findings.into_iter().find(|finding| finding.row == own).unwrap().effect
        };
        assert_eq!(
            [&*other, &*own, "other/stranger"].map(effect),
            [Effect::Warn, Effect::Block, Effect::Block]
        );
    }
}
