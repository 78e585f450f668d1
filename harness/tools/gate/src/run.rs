//! Runs the tiers in order, and assembles the report.

use std::path::{Path, PathBuf};
use std::time::Instant;

use consensus_bench_data::metric::WORKLOAD_COUNTS;
use consensus_bench_data::scenario::{Scenario, Work};
use consensus_bench_load::interrupt;
use consensus_bench_owned::Temporary;
use consensus_bench_process::trouble::Trouble;
use consensus_bench_run::admission::jobs_of;
use consensus_bench_run::job::Limits;
use consensus_bench_run::suite::Suite;
use consensus_bench_schedules::{FINDINGS, Hang};
use consensus_bench_store::Store;

use crate::accepted;
use crate::accepted::Acceptances;
use crate::counting::counted_scenarios;
use crate::declared;
use crate::error::GateError;
use crate::hand_over::HeadBuild;
use crate::options::{BASE, GateOptions, HEAD};
use crate::record::{EXACT_PATH, has_no_counts};
use crate::schedule_files::hang_finding;
use crate::sides::{BuiltPrograms, Checkouts, io_error};
use crate::tiers::Gate;
use consensus_bench_compare::policy::{Policy, PolicyError, metric_names, project_folder};
use consensus_bench_compare::verdict::{
    Fact, Finding, Objection, Omission, Report, SOURCES_ROW, Scope, SideDescription, Tier, TierReport,
    VerdictEffect, split_row,
};

/// The time of the builds, in seconds, from which the report points to help.
const SLOW_BUILD_S: u64 = 300;

const UNBUILT_REASON: &str = "the sources have changed, but the head's program is the base's; if the change needs a cargo feature, add \
    that to `arguments` in [build] of the policy";

/// The way in which the running program ends its part of a gate.
pub(crate) enum Ended {
    Judged(Box<Report>),
    /// Another program is the head's build, and must judge.
    NotHead(HeadBuild),
}

/// Runs the gate like [`run_gate`] if the running program is the head's build, and otherwise builds the head.
pub(crate) fn run_gate_as_head(
    suite: &Suite,
    store: &Store,
    options: &GateOptions,
    progress: impl Fn(&str) + Sync,
) -> Result<Ended, GateError> {
    let mut sides = Checkouts::find(store, options)?;
    Ok(match HeadBuild::unless_running(&mut sides, options, &progress)? {
        Some(head) => Ended::NotHead(head),
        None => Ended::Judged(run_tiers(suite, store, options, sides, progress)?.into()),
    })
}

fn run_tiers(
    suite: &Suite,
    store: &Store,
    options: &GateOptions,
    sides: Checkouts<'_>,
    progress: impl Fn(&str) + Sync,
) -> Result<Report, GateError> {
    check_policy(suite, store, options)?;
    let names: Vec<_> = suite.all().iter().map(|registration| registration.name.as_str()).collect();
    let suite = &suite.select(&options.protocols)?;
    let sides = sides.with_working_build();
    let edits = declared::edits(&sides.commits, options);
    let mut strict = declared::under_both_policies(&sides.commits, options);
    strict.counts_of_base |= sides.commits.base.is_some()
        && has_no_counts(store)
        && sides.commits.file_before_change(EXACT_PATH).is_none();
    let mut gate = Gate::with_sides(suite, store, &strict, sides);
    let of_base = gate.sides.commits.file_before_change(accepted::FILE);
    gate.accepted = Acceptances::read(&project_folder(store), of_base.as_deref(), &names)?;
    if gate.tolerates_known() && gate.sides.commits.base.is_some() {
        gate.accepted.leave_kinds_to_base();
    }
    gate.all_protocols = names.iter().map(ToString::to_string).collect();
    gate.sides.notes.append(&mut gate.accepted.notes);
    gate.restrict_to_reached();
    gate.sides.notes.extend(options.policy.ignored_placement_notes());
    gate.sides.notes.extend(options.policy.note_on_dropped_rules(&options.tiers));
    let is_same_code = gate.is_same_code();
    for &tier in &options.tiers {
        if let Some((omission, reason)) =
            reason_to_skip(tier, &gate.earlier, is_same_code).filter(|_| !options.tiers_named)
        {
            gate.earlier.push(TierReport::new(tier).omitted(omission, reason));
            continue;
        }
        progress(tier.name());
        let started = Instant::now();
        let built_for = gate.time.building;
        let report = match gate.run_tier(tier, &progress) {
            Err(error) if options.tiers.len() > 1 || !options.policy.runs(tier) || interrupt::requested() => {
                TierReport::new(tier).omitted(error.omission(), error.to_string())
            }
            ended => ended?,
        };
        let seconds = started.elapsed().saturating_sub(gate.time.building - built_for).as_secs_f64();
        gate.end_tier(TierReport { seconds, ..declared::excuse(report, &strict.policy, &options.policy) });
        if interrupt::requested() {
            break;
        }
    }
    let mut tiers = std::mem::take(&mut gate.earlier);
    if let Some(first) = tiers.first_mut() {
        first.findings.extend(edits);
    }
    if let Some(of_costs) = tiers.iter_mut().find(|one| !matches!(one.tier, Tier::Safety | Tier::Targets))
        && gate.sides.has_unbuilt_change()
    {
        of_costs.findings.push(Finding::omitted(SOURCES_ROW, Omission::SameProgram, UNBUILT_REASON));
    }
    if let seconds @ 1.. = gate.time.building.as_secs() {
        gate.sides.notes.push(format!(
            "the builds took {seconds} s, which count neither in the tiers' times nor in their limit"
        ));
        if seconds >= SLOW_BUILD_S {
            gate.sides.notes.push(Trouble::SlowBuild.to_string());
        }
    }
    if is_same_code && Objection::of_tiers(&tiers).contains(&Objection::Violation) {
        gate.sides
            .notes
            .push("only comments and documents have changed, so the base has this violation too".into());
    }
    gate.note_rules_without_effect(&tiers);
    let (mut advice, acceptance) = gate.accepted.advice(&tiers, &names);
    advice.extend(advice_on_warning_tiers(&tiers, &strict.policy));
    let has_all_costs =
        [Tier::Exact, Tier::Instructions, Tier::Paired].iter().all(|tier| options.tiers.contains(tier));
    let has_loss = tiers.iter().flat_map(|tier| &tier.findings).any(Finding::is_blocking_loss);
    if !has_all_costs && has_loss && acceptance.is_some() {
        advice.push("An entry covers only the tiers that ran, so take it from a run without `--tier` if CI runs them all.".into());
    }
    let folder = gate.sides.folder_of_commands();
    advice.extend(
        folder.iter().map(|folder| format!("The paths and the other commands above start at {folder}.")),
    );
    let edits = gate.edits();
    let commits = &gate.sides.commits;
    let report =
        gate_report(options, tiers, commits.describe_base(), commits.describe_head(), gate.sides.notes);
    Ok(Report { advice, acceptance, folder, edits, ..report })
}

/// Returns the report of a gate that ends because a replica hangs or crashes the process. It blocks regardless of the policy, because nothing
/// else is judged. `commit` is the head's.
pub(crate) fn hang_report(
    hang: &Hang,
    store: &Store,
    options: &GateOptions,
    commit: Option<String>,
) -> Report {
    let findings = Vec::from_iter(hang_finding(hang, &store.home.join(FINDINGS), VerdictEffect::Block));
    let base = options.base.clone().map(|name| SideDescription { name, commit: None });
    let head = SideDescription { name: HEAD.into(), commit };
    let notes = vec![
        "a replica that hangs or crashes its process ends the gate, which so has no other results".into(),
    ];
    gate_report(
        options,
        vec![TierReport { judged: 1, findings, ..TierReport::new(Tier::Safety) }],
        base,
        head,
        notes,
    )
}

/// Returns the report of a gate that an error has ended. A head that does not build is blocked, with the compiler's first error.
pub(crate) fn error_report(error: &GateError, options: &GateOptions, commit: Option<String>) -> Report {
    let tier = options.tiers.first().copied().unwrap_or(Tier::Safety);
    let tier = match error.build_error_of_head() {
        Some(reason) => unbuilt_head(tier, reason),
        None => TierReport::new(tier).omitted(error.omission(), error.to_string()),
    };
    let head = SideDescription { name: HEAD.into(), commit };
    gate_report(options, vec![tier], options.base.clone().map(SideDescription::named), head, Vec::new())
}

/// Returns the tier that has ended because the head does not build, for this reason.
pub(crate) fn unbuilt_head(tier: Tier, reason: String) -> TierReport {
    let finding = Finding::new(SOURCES_ROW, Fact::Failure, VerdictEffect::Block).because(&reason);
    TierReport { findings: vec![finding], ..TierReport::new(tier) }.omitted(Omission::Error, reason)
}

/// Returns the advice for each tier that has failed, although the policy only warns of its findings. Such a tier has judged
/// nothing, and has not checked the safety of its runs.
fn advice_on_warning_tiers(tiers: &[TierReport], policy: &Policy) -> Vec<String> {
    let failed =
        tiers.iter().filter(|one| matches!(one.omission(), Some(Omission::Error | Omission::UnusableBase)));
    let warning = failed.map(|one| one.tier).filter(|tier| policy.only_warns(*tier));
    warning
        .map(|tier| format!("The tier {tier} must finish even if it only warns. To go without it, set `effect = \"ignore\"` in [{tier}] of the policy."))
        .collect()
}

/// Returns the reason why a tier need not run, or `None` if it must. A cost that blocks does not stop the tiers
/// that judge other costs, because they find its function, and may show what the change gains in return.
fn reason_to_skip(
    tier: Tier,
    earlier: &[TierReport],
    is_same_code: bool,
) -> Option<(Omission, &'static str)> {
    match Objection::of_tiers(earlier).first() {
        Some(objection @ (Objection::Violation | Objection::Loss))
            if *objection == Objection::Violation || tier == Tier::Targets =>
        {
            Some((
                Omission::Settled,
                "an earlier tier blocks the change; `--tier` runs the named tiers in any case",
            ))
        }
        _ if is_same_code && !matches!(tier, Tier::Safety | Tier::Exact) => {
            Some((Omission::Unreached, "only comments and documents have changed"))
        }
        _ => None,
    }
}

/// Two programs that are already built.
#[derive(Clone, Debug)]
pub struct Programs {
    /// The program to compare with.
    pub base: PathBuf,
    /// The changed program.
    pub head: PathBuf,
}

impl Programs {
    /// Copies the programs to paths of equal length in a temporary folder.
    pub(crate) fn copied(&self) -> Result<(Temporary, BuiltPrograms), GateError> {
        let folder = Temporary::folder().map_err(|source| io_error("folder for programs", source))?;
        let copy = |from: &Path, name: &str| {
            let to = folder.path().join(name);
            std::fs::copy(from, &to).map(|_| to).map_err(|source| io_error(from, source))
        };
        let built = BuiltPrograms { base: copy(&self.base, BASE)?, head: copy(&self.head, HEAD)? };
        Ok((folder, built))
    }
}

fn side(path: &Path) -> SideDescription {
    SideDescription { name: path.display().to_string(), commit: None }
}

/// Runs the tiers of `options` on programs that are already built. Only the tiers that judge costs use these programs.
pub fn judge_built(
    suite: &Suite,
    store: &Store,
    options: &GateOptions,
    programs: &Programs,
    progress: impl Fn(&str) + Sync,
) -> Result<Report, GateError> {
    let (_folder, built) = programs.copied()?;
    let suite = &suite.select(&options.protocols)?;
    let options = &GateOptions { counts_of_base: true, ..options.clone() };
    let names: Vec<&str> = suite.all().iter().map(|one| one.name.as_str()).collect();
    let mut gate = Gate::from_programs(suite, store, options, built);
    gate.reached = Some(names.iter().map(ToString::to_string).collect());
    for &tier in &options.tiers {
        let started = Instant::now();
        let report = gate.run_tier(tier, &progress)?;
        gate.end_tier(TierReport { seconds: started.elapsed().as_secs_f64(), ..report });
    }
    let tiers = gate.earlier;
    let (advice, acceptance) = gate.accepted.advice(&tiers, &names);
    let report =
        gate_report(options, tiers, Some(side(&programs.base)), side(&programs.head), gate.sides.notes);
    Ok(Report { advice, acceptance, ..report })
}

fn gate_report(
    options: &GateOptions,
    tiers: Vec<TierReport>,
    base: Option<SideDescription>,
    head: SideDescription,
    notes: Vec<String>,
) -> Report {
    let report =
        Report { notes, reproduce: options.reproduce.clone(), ..Report::new(Scope::Gate, base, head, tiers) };
    // If the gate has judged nothing at all, each tier says why.
    let is_idle =
        report.tiers.iter().all(|tier| tier.judged == 0) && Objection::of_tiers(&report.tiers).is_empty();
    if is_idle { report.relied_on() } else { report }.with_own_commands()
}

/// Refuses a policy with unknown names. This runs before minutes of judging, and before unselected protocols are
/// removed from the suite.
pub(crate) fn check_policy(suite: &Suite, store: &Store, options: &GateOptions) -> Result<(), GateError> {
    let policy = &options.policy;
    let path = &options.policy_path;
    let names: Vec<&str> = suite.all().iter().map(|registration| registration.name.as_str()).collect();
    policy.check_spelling(path, &names, &[])?;
    let runs = |tier: Tier| options.tiers.contains(&tier) && policy.runs(tier);
    if runs(Tier::Targets) {
        let scenarios = policy.scenarios_named(&policy.targets.scenarios)?;
        let suite = suite
            .select(&policy.targets.protocols)
            .map_err(|source| GateError::PolicyProtocol { path: path.clone(), source })?;
        // The tier itself reports jobs that can't run.
        if let Ok(jobs) = jobs_of(&suite, &scenarios, Limits::default()) {
            policy.check_targets(path, &jobs)?;
        }
    }
    if runs(Tier::Exact) {
        let scenarios = counted_scenarios(policy)?;
        if let Some(scenario) = scenarios.iter().find(|plan| !has_reproducible_counts(&plan.work)) {
            let reason = format!(
                "[exact]: `{}` runs in real time or with measured costs, so its counts are not reproducible: list it \
                 in [targets]",
                scenario.name
            );
            return Err(PolicyError::NotUnderstood { path: path.clone(), reason }.into());
        }
        // The tier itself reports an unreadable baseline, and checks the rules for a custom scenario that is not
        // committed yet.
        if let (false, Ok(committed)) = (options.counts_of_base, store.exact_baseline()) {
            let own = policy.files_of_scenarios()?;
            let is_new = |scenario: &Scenario| {
                !committed.rows().any(|row| split_row(row).0 == scenario.name)
                    && own.contains_key(&scenario.name)
            };
            if !scenarios.iter().any(is_new) {
                let workloads = policy.listed_workloads()?;
                let rows: Vec<String> =
                    names.iter().flat_map(|name| workloads.iter().map(|one| one.row(name))).collect();
                let of_workloads =
                    rows.iter().flat_map(|row| WORKLOAD_COUNTS.iter().map(|key| (row.as_str(), key.name())));
                policy.check_names(path, Tier::Exact, committed.metrics().chain(of_workloads))?;
            }
        }
    }
    if runs(Tier::Paired) {
        let known = metric_names(&policy.all_benchmarks()?, &names);
        let timed = known.iter().filter(|(tier, ..)| *tier == Tier::Paired);
        policy.check_names(
            path,
            Tier::Paired,
            timed.map(|(_, row, metric)| (row.as_str(), metric.as_str())),
        )?;
    }
    Ok(())
}

/// Returns whether the work has the same counts in every run.
fn has_reproducible_counts(work: &Work) -> bool {
    match work {
        Work::Exact(plan) => !plan.costs.is_calibrated(),
        work => work.is_virtual(),
    }
}
