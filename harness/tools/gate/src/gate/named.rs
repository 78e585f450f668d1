//! Compares two protocols of one program, such as two versions of a server or two settings. Two programs on a cluster
//! that the user chose are judged in the same way.

use std::path::{Path, PathBuf};
use std::time::Instant;

use consensus_bench_data::exit::{EXIT_TOOL, EXIT_UNSAFE};
use consensus_bench_data::plan::Plan;
use consensus_bench_data::scenario::USUAL_SEED;
use consensus_bench_load::load_kind::LoadKind;
use consensus_bench_paired::{
    BlockQuantity, ComparisonLoad, PairError, PairedComparison, SamplingPlan, SideSetup, count_false_alarms,
    run_comparisons,
};
use consensus_bench_run::place::is_server;
use consensus_bench_run::suite::{Registration, Suite};

use super::error::GateError;
use super::options::{BASE, GateOptions, HEAD};
use super::paired::{list_protocols, paired_finding};
use super::run::{Programs, gate_report};
use super::sides::io_error;
use super::tiers::{empty_report, mark_not_run_if_empty, unfinished, violation_report};
use crate::policy::{PairedPolicy, row, sampling_plan, with_policy_tolerance};
use crate::report::{GateReport, SideDescription, Tier, TierReport};

const BUSY_NOTE: &str = "the machine was too busy for anything but CPU time";

/// Runs both protocols interleaved on the scenario's cluster, with a second run of the base as the control, and judges
/// the difference.
pub fn run_named_pair(
    base: &Registration,
    head: &Registration,
    scenario: &Plan,
    options: &GateOptions,
    progress: impl Fn(&str),
) -> Result<GateReport, GateError> {
    let ruled = |quantity: BlockQuantity| with_policy_tolerance(quantity, &options.policy, &head.name);
    let (one, plan) = comparison_and_plan([base, head], scenario, &options.policy.paired, ruled)?;
    let side = |one: &Registration| SideDescription {
        name: format!("{} ({})", one.name, one.protocol.descriptor().implementation),
        commit: None,
    };
    run_and_report(&[one], &plan, options, [base, head].map(side), progress)
}

/// Judges one program against another, with each protocol of the suite on the scenario's cluster.
pub(crate) fn compare_programs_on(
    suite: &Suite,
    programs: &Programs,
    scenario: &Plan,
    options: &GateOptions,
    progress: impl Fn(&str),
) -> Result<GateReport, GateError> {
    let (mut comparisons, mut plan) = (Vec::new(), sampling_plan(&options.policy.paired, USUAL_SEED));
    let whole = |path: &Path| path.canonicalize().map_err(|source| io_error(path, source));
    let (base, head) = (whole(&programs.base)?, whole(&programs.head)?);
    let known = [list_protocols(&base, BASE)?, list_protocols(&head, HEAD)?];
    for one in
        suite.all().iter().filter(|one| known.iter().all(|side| side.contains(&(one.name.clone(), true))))
    {
        let ruled = |quantity: BlockQuantity| with_policy_tolerance(quantity, &options.policy, &one.name);
        let (mut found, own_plan) = comparison_and_plan([one, one], scenario, &options.policy.paired, ruled)?;
        (found.base.program, found.copy, found.head.program) = (base.clone(), base.clone(), head.clone());
        found.name.clone_from(&one.name);
        comparisons.push(found);
        plan = if is_server(&*one.protocol) { own_plan } else { plan };
    }
    let side = |path: &PathBuf| SideDescription { name: path.display().to_string(), commit: None };
    run_and_report(&comparisons, &plan, options, [&programs.base, &programs.head].map(side), progress)
}

fn run_and_report(
    comparisons: &[PairedComparison],
    plan: &SamplingPlan,
    options: &GateOptions,
    [base, head]: [SideDescription; 2],
    progress: impl Fn(&str),
) -> Result<GateReport, GateError> {
    let (started, mut tier) = (Instant::now(), empty_report(Tier::Paired));
    let results = run_comparisons(comparisons, plan, progress);
    let has_violation = results.iter().any(|result| result.exit_code == EXIT_UNSAFE);
    for (one, result) in comparisons.iter().zip(results) {
        let protocol = &one.head.protocol;
        let finding = |quantity: &BlockQuantity| {
            let (judged, medians) =
                (*result.metrics.get(quantity.metric)?, result.medians.get(quantity.metric));
            Some(paired_finding(&options.policy, &row(protocol), quantity, Some(judged), medians.copied()))
        };
        match result.failure.as_ref().map(ToString::to_string) {
            Some(reason) if result.exit_code == EXIT_UNSAFE => {
                tier.findings
                    .extend(violation_report(Tier::Paired, &row(protocol), reason, &options.policy).findings);
            }
            Some(reason) if result.exit_code == EXIT_TOOL => {
                let error = PairError::Failed { arm: HEAD.into(), protocol: protocol.clone(), reason };
                if !has_violation {
                    return Err(error.into());
                }
                tier = unfinished(tier, error);
            }
            why_not => {
                tier.findings.extend(one.quantities.iter().filter_map(finding));
                tier.notes.extend(why_not.into_iter().chain(result.was_busy.then(|| BUSY_NOTE.into())));
            }
        }
    }
    tier.notes.dedup();
    let tier = TierReport { judged: tier.findings.len(), seconds: started.elapsed().as_secs_f64(), ..tier };
    Ok(gate_report(options, vec![mark_not_run_if_empty(tier)], Some(base), head, Vec::new()))
}

/// Compares a server with itself, in this many `comparisons`, resampled from `rounds` rounds on this machine. Returns
/// the number of false alarms, or the reason why the server can't be run.
pub fn false_verdicts(
    server: &Registration,
    scenario: &Plan,
    policy: &PairedPolicy,
    (rounds, comparisons): (usize, usize),
    progress: impl Fn(&str),
) -> Result<usize, String> {
    let ruled = |quantity: BlockQuantity| quantity.with_min_tolerance(policy.tolerance);
    let (one, plan) =
        comparison_and_plan([server, server], scenario, policy, ruled).map_err(|error| error.to_string())?;
    count_false_alarms(&one, &plan, (rounds, comparisons), progress).map_err(|error| error.to_string())
}

fn comparison_and_plan(
    [base, head]: [&Registration; 2],
    scenario: &Plan,
    policy: &PairedPolicy,
    ruled: impl Fn(BlockQuantity) -> BlockQuantity,
) -> Result<(PairedComparison, SamplingPlan), GateError> {
    let itself = std::env::current_exe().map_err(|source| io_error("this program", source))?;
    let setup = |one: &Registration| SideSetup {
        program: itself.clone(),
        protocol: one.name.clone(),
        settings: one.settings.clone(),
    };
    let are_servers = is_server(&*base.protocol);
    let ruled = |quantity: BlockQuantity| ruled(if are_servers { quantity.for_servers() } else { quantity });
    let one = PairedComparison {
        name: format!("{} and {}", base.name, head.name),
        cluster: scenario.cluster("pair"),
        load: ComparisonLoad::Timed(LoadKind::Closed { clients: scenario.clients.max(1) }),
        quantities: BlockQuantity::LOAD_QUANTITIES.map(ruled).into(),
        base: setup(base),
        copy: itself.clone(),
        head: setup(head),
    };
    let plan = sampling_plan(policy, USUAL_SEED);
    Ok((one, if are_servers { plan.for_servers() } else { plan }))
}
