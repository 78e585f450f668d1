//! The gate, and comparisons with a baseline.

use std::path::PathBuf;
use std::time::Duration;

use consensus_bench_baseline::{self as baseline, RecordedSide, RerunOptions};
use consensus_bench_compare::JudgedComparison;
use consensus_bench_data::exact_values::ExactValues;
use consensus_bench_data::scenario::ScenarioError;
use consensus_bench_gate::gate::policy::{
    ExactPolicy, PairedPolicy, Policy, PolicyError, SafetyPolicy, with_former_scenarios, workspace_policy,
};
use consensus_bench_gate::gate::released::{Finding, GateReport};
use consensus_bench_gate::gate::report::{self, Tier};
use consensus_bench_gate::gate::{
    self, Counts, ExploreError, GateError, GateOptions, Programs, ProveError, ProveOptions, ReferenceSource,
    ReleasedProof as Proof, UnitAndDirection,
};
use consensus_bench_run::suite::{Registration, Suite, SuiteError};
use protocol_core::Descriptor;

use crate::convert;
use crate::results::ScenarioResult;
use crate::scenario::{Scenario, lost_part};
use crate::store::{Recorded, Store};

/// The results of counting.
#[derive(Clone, Debug, Default)]
pub struct Counted {
    /// The results, in the order of scenarios and protocols.
    pub results: Vec<ScenarioResult>,
}

impl From<&Counted> for Counts {
    fn from(counted: &Counted) -> Counts {
        convert(&counted.results).into()
    }
}

impl Counted {
    /// Counts every row of the suite under a policy.
    pub fn all(suite: &Suite, policy: &Policy, progress: impl Fn(&str) + Sync) -> Result<Counted, GateError> {
        let mut policy = policy.clone();
        policy.exact = with_former_scenarios(&policy.exact);
        Ok(Counted { results: convert(Counts::all(suite, &policy, progress)?.rows) })
    }

    /// Returns the values of all complete and safe rows, including zeros.
    pub fn values(&self) -> ExactValues {
        Counts::from(self).values()
    }

    /// Returns a line for each row without counts, with the reason.
    pub fn not_simulated(&self) -> Vec<String> {
        Counts::from(self).not_simulated()
    }

    /// Returns whether a row has no counts because time ran out.
    pub fn had_no_time_for(&self, row: &str) -> bool {
        Counts::from(self).had_no_time_for(row)
    }
}

/// Counts the scenarios on all cores. The runs don't depend on the real clock, so they can't disturb each other.
/// `progress` is called with each finished row.
pub fn count(
    suite: &Suite,
    scenarios: &[Scenario],
    progress: impl Fn(&str) + Sync,
) -> Result<Counted, SuiteError> {
    Ok(Counted { results: convert(gate::count_rows(suite, &convert(scenarios), progress)?) })
}

/// Returns the built-in scenarios that the policy counts, some of them again under other seeds. A timeline is left out,
/// because a scenario cannot hold it; [`Counted::all`] counts that too.
pub fn scenarios_of(policy: &ExactPolicy) -> Result<Vec<Scenario>, ScenarioError> {
    Ok(convert(
        gate::built_in_plans(&with_former_scenarios(policy))?
            .into_iter()
            .filter(|plan| lost_part(plan).is_none()),
    ))
}

/// Judges the counts against the committed counts, or against those of the base commit. `base_committed` are the base's
/// committed counts. Where the head's committed counts differ from them, the change is declared.
pub fn judge_counts(
    counted: &Counted,
    reference: &ExactValues,
    committed: bool,
    base_committed: Option<&ExactValues>,
    policy: &Policy,
) -> (usize, Vec<Finding>) {
    released(gate::judge_counts(&counted.into(), reference, committed, base_committed, policy))
}

fn released((judged, findings): (usize, Vec<report::Finding>)) -> (usize, Vec<Finding>) {
    (judged, findings.iter().map(Into::into).collect())
}

/// Judges every metric of every row. Returns the number of values judged, and the findings.
pub fn judge_values(
    tier: Tier,
    old: &ExactValues,
    new: &ExactValues,
    reference: ReferenceSource<'_>,
    known: impl Fn(&str, &str) -> Option<UnitAndDirection>,
    policy: &Policy,
) -> (usize, Vec<Finding>) {
    released(gate::judge_values(tier, old, new, reference, known, policy))
}

/// Judges the instructions of `new` against `old`. Returns the number of counts judged, and the findings.
pub fn judge_instructions(
    old: &ExactValues,
    new: &ExactValues,
    reference: ReferenceSource<'_>,
    policy: &Policy,
) -> (usize, Vec<Finding>) {
    released(gate::instructions::judge(old, new, reference, policy))
}

/// Runs the schedules. Returns the number that were run, the findings, and notes on protocols that could not be run.
pub fn judge_safety(
    suite: &Suite,
    policy: &SafetyPolicy,
    progress: impl Fn(&str),
) -> Result<(usize, Vec<Finding>, Vec<String>), ExploreError> {
    let (judged, findings, notes) = gate::judge_safety(suite, policy, progress)?;
    Ok((judged, released((judged, findings)).1, notes))
}

/// Judges the results of real runs. Returns the number of metrics with a threshold, and their findings. Such a metric
/// is reported as missing if a row lacks it while other rows have it, and so is a run that failed.
pub fn judge_targets(results: &[ScenarioResult], policy: &Policy) -> (usize, Vec<Finding>) {
    released(gate::judge_targets(&convert(results), policy))
}

/// Runs both protocols interleaved on the scenario's cluster, and judges the difference.
pub fn run_named_pair(
    base: &Registration,
    head: &Registration,
    scenario: &Scenario,
    options: &GateOptions,
    progress: impl Fn(&str),
) -> Result<GateReport, GateError> {
    Ok((&gate::run_named_pair(base, head, &scenario.into(), options, progress)?).into())
}

/// Compares a server with itself, in this many `comparisons`, resampled from `rounds` rounds on this machine. Returns
/// the number of false alarms, or the reason why the server can't be run.
pub fn false_verdicts(
    server: &Registration,
    scenario: &Scenario,
    policy: &PairedPolicy,
    rounds_and_comparisons: (usize, usize),
    progress: impl Fn(&str),
) -> Result<usize, String> {
    let (rounds, comparisons) = rounds_and_comparisons;
    gate::false_verdicts(server, &scenario.into(), policy, rounds, comparisons, progress)
        .map_err(|error| error.to_string())
}

/// Returns the head's target directory, which is kept to speed up the next build.
pub fn head_target(store: &Store) -> PathBuf {
    gate::head_target(&store.into())
}

/// Returns the workspace to judge: the one with the committed baselines, or else the one that cargo finds from the
/// current folder.
pub fn workspace(store: &Store) -> PathBuf {
    gate::source::workspace(&store.into())
}

/// Builds both sides and judges the head by its counts, its conformance tests, fault schedules and its speed. It stops
/// at the first violation, because measurements of an incorrect protocol are worthless. `progress` is called with the
/// current step.
pub fn prove(
    suite: &Suite,
    store: &Store,
    options: &ProveOptions,
    progress: impl Fn(&str) + Sync,
) -> Result<Proof, ProveError> {
    Ok((&gate::prove(suite, &store.into(), options, progress)?).into())
}

/// Runs the tiers on the selected protocols of a suite, and returns the report. If one of several tiers fails, the
/// findings of the others are kept. An interrupt is an error, unless a violation was found before it. `progress` is
/// called with the current step.
pub fn run_gate(
    suite: &Suite,
    store: &Store,
    options: &GateOptions,
    progress: impl Fn(&str) + Sync,
) -> Result<GateReport, GateError> {
    Ok((&gate::run_gate(suite, &store.into(), options, progress)?).into())
}

/// Runs only the paired tier, on programs that are already built.
pub fn run_pair(
    suite: &Suite,
    store: &Store,
    options: &GateOptions,
    programs: &Programs,
    progress: impl Fn(&str),
) -> Result<GateReport, GateError> {
    Ok((&gate::run_pair(suite, &store.into(), options, programs, progress)?).into())
}

/// One side of a comparison: its results, and the location of the programs that produced them.
#[derive(Clone, Copy)]
pub struct Side<'a> {
    /// The measured results.
    pub recorded: &'a Recorded,
    /// The reference by which the store found the results, or `None` if this process measured them.
    pub reference: Option<&'a str>,
}

/// The options for running both sides again.
pub struct Rematch<'a> {
    /// The store that holds the programs.
    pub store: &'a Store,
    /// A function that returns a protocol's descriptor, or `None` for an unknown protocol.
    pub known: &'a dyn Fn(&str) -> Option<Descriptor>,
    /// The time budget for the first pass over all comparisons. Nothing runs if it is zero.
    pub budget: Duration,
    /// The extra CPU time per commit that a study injects into the head to test detection, or `None` outside
    /// studies. In a study, two copies of one program are judged as different programs.
    pub planted: Option<f64>,
}

/// Compares two sides, and runs both interleaved if their programs are available. `say` is called beforehand with the
/// expected duration, and `progress` with the current step. An interrupt ends the comparison early with the results so
/// far.
pub fn compare_side_by_side(
    base: Side<'_>,
    head: Side<'_>,
    options: &Rematch<'_>,
    say: impl Fn(&str),
    progress: impl Fn(&str),
) -> Result<JudgedComparison, PolicyError> {
    let of_base = base.recorded.into();
    let of_head = head.recorded.into();
    let sides = [(&of_base, base), (&of_head, head)]
        .map(|(recorded, side)| RecordedSide { recorded, reference: side.reference });
    let Rematch { store, known, budget, planted } = *options;
    let store = &store.into();
    let (policy, path) = workspace_policy(store, None)?;
    let options = RerunOptions {
        store,
        policy: &policy,
        protocols: &[],
        known,
        change: &|_, _| Default::default(),
        budget,
        planted,
        overrides: Default::default(),
    };
    let outcome = baseline::compare_recorded(sides, &Default::default(), &options, say, progress);
    Ok(outcome.map_err(|error| PolicyError::NotUnderstood { path, reason: error.to_string() })?.judged)
}

/// Returns the reason why a comparison cannot judge a scenario, with the remedy, or `None` if it can. Virtual time is
/// compared exactly. In real time both programs run again in short blocks of load on one cluster, which cannot
/// represent other kinds of work.
pub fn why_not_judged(scenario: &Scenario) -> Option<&'static str> {
    consensus_bench_judge::why_not_judged(&scenario.into())
}
