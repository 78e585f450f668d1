//! Shows for one protocol that a change is better and that no test finds a violation. It is the gate under a stricter policy,
//! with the conformance tests, and its report needs a gain to pass. Each side runs its own program, because no other program
//! contains a changed library.

mod assertions;
mod conformance;
mod counts;
mod json;
mod library;
mod notes;
mod patches;
mod schedules;
mod speed;

use std::path::PathBuf;

use consensus_bench_compare::stages::is_outweighed;
use consensus_bench_data::escape::printable;
use consensus_bench_load::interrupt::{self, EXIT_INTERRUPTED};
use consensus_bench_process::child::ChildError;
use consensus_bench_process::exit::{EXIT_BASELINE, EXIT_TOOL, EXIT_USAGE};
use consensus_bench_process::output::with_own_command;
use consensus_bench_run::suite::{Registration, Suite, SuiteError};
use consensus_bench_store::Store;
use protocol_core::LaunchError;
use thiserror::Error;

use self::conformance::Touched;
use crate::base_schedules::Base;
use crate::error::GateError;
use crate::options::{BASE, GateOptions, HEAD};
use crate::run::{check_policy, unbuilt_head};
use crate::sides::is_same_program;
use crate::source;
use crate::source::cargo::first_error;
use crate::source::{Repository, SourceError};
use crate::tiers::Gate;
use consensus_bench_compare::policy::Policy;
use consensus_bench_compare::verdict::{
    Fact, Finding, Objection, Omission, Report, SOURCES_ROW, Scope, SideDescription, Tier, TierReport,
    VerdictEffect,
};
use consensus_bench_data::escape::as_typed;

pub use conformance::{Conformance, FailedTest};
pub(crate) use json::ProofJson;
pub use library::{Library, Patch, PatchError};

/// The default number of fault schedules of each kind: plain, varied, wide, and Byzantine if the protocol tolerates
/// that.
pub(crate) const SCHEDULES: u64 = 10_000;
/// The length of a commit hash in commands.
const SHORT_HASH_LEN: usize = 12;

/// The options of a proof.
#[derive(Clone, Debug)]
pub struct ProveOptions {
    /// The protocol, by its name in the suite.
    pub protocol: String,
    /// The commit to compare with, or `None` for the merge base of the checked-out commit and its base branch.
    pub base: Option<String>,
    /// The changed libraries. If there are any, both sides are the checked-out commit, and only the head is patched.
    pub patches: Vec<Patch>,
    /// The number of fault schedules of each kind.
    pub schedules: u64,
    /// The policy that says what to build, and gives the benchmarks and their tolerances.
    pub policy: Policy,
    /// The path of the policy.
    pub policy_path: PathBuf,
}

/// The report on a change to one protocol, with the facts that only a proof has.
#[derive(Clone, Debug)]
pub struct Proof {
    /// The report, which alone decides. A tier that it lacks was not run, because an earlier one had decided.
    pub report: Report,
    protocol: String,
    /// The library behind the protocol, with its version.
    implementation: String,
    /// The libraries that are patched in the head.
    libraries: Vec<Library>,
    conformance: Option<Conformance>,
    /// The number of schedules requested, and that of the plain ones with a Byzantine replica.
    schedules: [u64; 2],
    /// The commands that reproduce the proof, in order.
    reproduce: Vec<String>,
}

/// The reason why a proof reached no verdict.
#[derive(Debug, Error)]
#[allow(missing_docs)]
pub enum ProveError {
    #[error(transparent)]
    Gate(#[from] GateError),
    #[error(transparent)]
    Suite(#[from] SuiteError),
    #[error(transparent)]
    Patch(#[from] PatchError),
    #[error("the head's program: {0}")]
    Part(#[from] ChildError),
    /// The protocol has no virtual time.
    #[error("{0}: nothing can be proven without fault schedules, which need virtual time")]
    NotSimulated(LaunchError),
    #[error("HEAD is on its base branch: name the commit to compare with, as in `--base HEAD^`")]
    NoBaseBranch,
    #[error("`{0}` is the checked-out commit: check out the change, or name an earlier commit with `--base`")]
    Itself(String),
    /// One side does not build.
    #[error("{side} does not build: {reason}; `cargo build` shows the full output")]
    NotBuilt { side: String, reason: String },
    #[error(
        "the two programs have no counts that can be compared: `cargo consensus-bench run --scenario cost` shows why"
    )]
    NothingCounted,
    #[error("the conformance tests do not run with the change: {reason}")]
    Tests { reason: String },
}

impl ProveError {
    /// Returns the exit code.
    pub(crate) fn exit_code(&self) -> u8 {
        match self {
            ProveError::Gate(error) => error.exit_code(),
            ProveError::Part(ChildError::Interrupted) => EXIT_INTERRUPTED,
            ProveError::NotBuilt { side, .. } if side.starts_with(BASE) => EXIT_BASELINE,
            ProveError::NothingCounted => EXIT_BASELINE,
            ProveError::Patch(PatchError::Io { .. })
            | ProveError::Part(_)
            | ProveError::NotBuilt { .. }
            | ProveError::Tests { .. } => EXIT_TOOL,
            _ => EXIT_USAGE,
        }
    }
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
    let registration = suite.get(&options.protocol)?;
    check_protocol(registration)?;
    let gate_options = GateOptions {
        tiers: vec![Tier::Exact, Tier::Safety, Tier::Instructions, Tier::Paired],
        tiers_named: true,
        protocols: vec![options.protocol.clone()],
        base: Some(resolve_base(store, options)?),
        counts_of_base: true,
        policy: options.policy.for_proof(options.schedules),
        policy_path: options.policy_path.clone(),
        reproduce: String::new(),
    };
    let protocols: Vec<&str> = suite.all().iter().map(|one| one.name.as_str()).collect();
    options.policy.check_spelling(&options.policy_path, &protocols, &[]).map_err(GateError::from)?;
    // A rule for a tier that a proof lacks gets a note, as in any comparison.
    let mut without_rules = gate_options.clone();
    without_rules.policy.rules.clear();
    check_policy(suite, store, &without_rules)?;
    let suite = &suite.select(&gate_options.protocols)?;
    let mut gate = Gate::new(suite, store, &gate_options)?;
    let mut proof = empty_proof(registration, &gate, options)?;
    proof.report.notes = notes_on_policy(&options.policy, &protocols);
    match run_checks(&mut proof, &mut gate, registration, &options.patches, &progress) {
        // A step that Ctrl-C interrupted must not count as a failure.
        _ if interrupt::requested() => gate.end_tier(TierReport::new(Tier::Paired)),
        Err(ProveError::Gate(error)) => match error.build_error_of_head() {
            Some(reason) => gate.end_tier(unbuilt_head(Tier::Exact, reason)),
            None => return Err(shorten_build_error(error)),
        },
        ended => ended?,
    }
    let timings: Vec<Finding> = gate.earlier.iter().flat_map(|tier| tier.findings.clone()).collect();
    for loss in gate
        .earlier
        .iter_mut()
        .flat_map(|tier| &mut tier.findings)
        .filter(|one| one.is_loss() && !is_outweighed(one, &timings))
    {
        loss.effect = VerdictEffect::Block;
    }
    proof.report.edits = gate.edits();
    proof.report.tiers = gate.earlier;
    let is_unbuilt = proof.report.findings().any(|one| one.row == SOURCES_ROW && one.fact == Fact::Failure);
    let mut notes = if is_unbuilt { Vec::new() } else { notes::on_proof(&proof) };
    notes.extend(proof.report.notes.iter().chain(&gate.sides.notes).cloned());
    proof.report = Report { notes, ..proof.report }.with_own_commands();
    Ok(proof)
}

/// Returns the notes on those parts of a policy that a proof does not obey, or that limit what it shows.
fn notes_on_policy(policy: &Policy, protocols: &[&str]) -> Vec<String> {
    let of_costs = policy
        .rules
        .iter()
        .filter(|rule| matches!(rule.tier, None | Some(Tier::Exact | Tier::Instructions | Tier::Paired)));
    let effects: Vec<VerdictEffect> = of_costs.filter_map(|rule| rule.effect).collect();
    let mut notes = policy.notes_on_rules(&policy.listed_benchmarks().unwrap_or_default(), protocols, &[]);
    if effects.contains(&VerdictEffect::Warn)
        || [policy.exact.effect, policy.paired.effect] != [VerdictEffect::Block; 2]
        || policy.instructions.effect == VerdictEffect::Warn
    {
        notes.push("a proof also rejects the losses that the policy's effects let pass".into());
    }
    if !policy.tolerates_known() {
        notes.push(
            "a proof lets rare stalls pass that the base has too, although `[known]` blocks them".into(),
        );
    }
    if effects.contains(&VerdictEffect::Ignore) {
        notes.push("the costs that rules of the policy ignore were not compared".into());
    }
    notes
}

/// Refuses a protocol that a proof cannot judge, before minutes of building.
fn check_protocol(registration: &Registration) -> Result<(), ProveError> {
    match registration.simulates() {
        Err(error @ LaunchError::NotSimulated { .. }) => Err(ProveError::NotSimulated(error)),
        _ => Ok(()),
    }
}

fn resolve_base(store: &Store, options: &ProveOptions) -> Result<String, ProveError> {
    match &options.base {
        _ if !options.patches.is_empty() => Ok("HEAD".into()),
        Some(base) => Ok(base.clone()),
        None => {
            let repository = Repository::of(&source::workspace(store)).map_err(GateError::from)?;
            repository.base_branch().ok_or(ProveError::NoBaseBranch)
        }
    }
}

/// Returns a proof that names the two sides and has no results yet.
fn empty_proof(
    registration: &Registration,
    gate: &Gate<'_>,
    options: &ProveOptions,
) -> Result<Proof, ProveError> {
    // The base is missing only if it is the all-zero commit.
    let (Some(base), head) = (gate.sides.commits.describe_base(), gate.sides.commits.describe_head()) else {
        return Err(ProveError::NoBaseBranch);
    };
    if options.patches.is_empty() && base.commit == head.commit {
        return Err(ProveError::Itself(base.name));
    }
    let reproduce = reproduce_commands(options, &base, &head);
    Ok(Proof {
        report: Report {
            reproduce: reproduce.join(" && "),
            again: reproduce.last().cloned(),
            ..Report::new(Scope::Proof, Some(base), head, Vec::new())
        },
        protocol: registration.name.clone(),
        implementation: registration.protocol.descriptor().implementation.into(),
        libraries: Vec::new(),
        conformance: None,
        schedules: [0; 2],
        reproduce,
    })
}

/// The steps of a proof, as it reports them.
pub(crate) const PROOF_STEPS: [&str; 6] = [
    "checking out both sides",
    "counts",
    "conformance",
    "schedules",
    "debug assertions",
    "instructions and timings",
];

/// Builds both sides, and runs the checks in order until one finds a violation.
fn run_checks(
    proof: &mut Proof,
    gate: &mut Gate<'_>,
    registration: &Registration,
    patches: &[Patch],
    progress: &(impl Fn(&str) + Sync),
) -> Result<(), ProveError> {
    let [checkout, counts, conformance, schedules, assertions, timings] = PROOF_STEPS;
    progress(checkout);
    let Some(trees) = gate.sides.check_out()? else { return Ok(()) };
    proof.libraries = library::apply(patches, &trees)?;
    // Look for the tests before minutes of building.
    let touched = match patches {
        [] => gate.sides.changed_files().map(|(files, top)| Touched::Files { files, top })?,
        patches => Touched::Packages(patches.iter().map(|patch| patch.package.clone()).collect()),
    };
    let tests = conformance::find(&trees[1], &touched)?;
    let Some(built) = gate.build_programs(progress)? else { return Ok(()) };
    if is_same_program(&built.base, &built.head) {
        let finding =
            Finding::omitted(SOURCES_ROW, Omission::SameProgram, "both sides build the same program");
        gate.end_tier(TierReport { findings: vec![finding], ..TierReport::new(Tier::Exact) });
        return Ok(());
    }
    let goes_on = |gate: &mut Gate<'_>, report: TierReport| {
        gate.end_tier(report);
        !Objection::of_tiers(&gate.earlier).contains(&Objection::Violation) && !interrupt::requested()
    };

    progress(counts);
    let counted = gate.compare_counts(progress)?;
    let has_counts = counted.judged > 0;
    if !goes_on(gate, counted) {
        return Ok(());
    } else if !has_counts {
        return Err(ProveError::NothingCounted);
    }

    progress(conformance);
    let tests = conformance::run(tests, &trees[1], &gate.sides.target(HEAD), progress)?;
    if let Some(failed) =
        conformance::first_shared_failure(&tests, &trees[0], &gate.sides.target(BASE), progress)
    {
        return Err(unsafe_base_error(&format!("its test `{}` fails: {}", failed.name, failed.reason)));
    }
    if !goes_on(gate, proof.conformance.insert(tests).report(&proof.protocol)) {
        return Ok(());
    }

    let count = gate.options.policy.safety.schedules;
    progress(schedules);
    let base = Base { sides: &mut gate.sides, time: &mut gate.time, protocols: &gate.options.protocols };
    let explored = schedules::run(proof, base, &built, registration, count, progress)?;
    if !goes_on(gate, explored) {
        return Ok(());
    }
    progress(assertions);
    let with_assertions = assertions::run(&gate.sides, registration, count, progress)?;
    if goes_on(gate, with_assertions) {
        progress(timings);
        gate.measure_speed(&proof.protocol, &built, progress)?;
    }
    Ok(())
}

/// Returns the error for a base that violates a guarantee, and so cannot serve as a reference.
fn unsafe_base_error(how: &str) -> ProveError {
    let reason = format!(
        "the base violates a guarantee too, so fix that first: {}",
        with_own_command(how.to_string())
    );
    GateError::NothingToCompare(printable(&reason)).into()
}

/// Returns the commands that reproduce the proof, in order.
fn reproduce_commands(options: &ProveOptions, base: &SideDescription, head: &SideDescription) -> Vec<String> {
    let short = |side: &SideDescription| {
        let commit = side.commit.as_deref().unwrap_or(&side.name);
        commit[..SHORT_HASH_LEN.min(commit.len())].to_string()
    };
    let mut words = vec!["--protocol".to_string(), as_typed(&options.protocol)];
    if options.patches.is_empty() {
        words.extend(["--base".to_string(), short(base)]);
    }
    for Patch { package, path } in &options.patches {
        words.extend(["--patch".to_string(), as_typed(&format!("{package}={}", path.display()))]);
    }
    if options.schedules != SCHEDULES {
        words.extend(["--seeds".to_string(), options.schedules.to_string()]);
    }
    let prove = with_own_command(format!("cargo consensus-bench prove {}", words.join(" ")));
    vec![format!("git checkout {}", short(head)), prove]
}

/// Shortens a build failure to one line.
fn shorten_build_error(error: GateError) -> ProveError {
    match error {
        GateError::Source(SourceError::Build { name, output }) => {
            ProveError::NotBuilt { side: name, reason: first_error(&output) }
        }
        error => error.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_error_includes_its_location_or_cause() {
        let compiler = "warning: x\n\nerror[E0425]: cannot find value `y`\n  --> src/a.rs:3:5\n   |\nerror: could not compile `a`";
        assert_eq!(first_error(compiler), "error[E0425]: cannot find value `y` (src/a.rs:3:5)");
        let cargo = "error: failed to parse\n\nCaused by:\n  outer\n\nCaused by:\n  no such key\n";
        assert_eq!(first_error(cargo), "failed to parse: no such key");
        assert_eq!(first_error(""), "cargo printed no error message");
    }
}
