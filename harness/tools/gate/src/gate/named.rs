//! Two protocols of one program side by side: two versions of a server, or two settings of anything.

use std::time::Instant;

use consensus_bench_data::exit::{EXIT_TOOL, EXIT_UNSAFE};
use consensus_bench_data::scenario::{Scenario, USUAL_SEED};
use consensus_bench_load::load_kind::LoadKind;
use consensus_bench_run::place::is_server;
use consensus_bench_run::suite::Registration;

use super::error::GateError;
use super::options::{GateOptions, HEAD};
use super::paired::finding_of;
use super::run::report_of;
use super::sides::io;
use super::tiers::{broken_promise, or_not_run, ran};
use crate::pair::{Match, MatchLoad, MatchPlan, PairError, Player, Quantity, play, play_itself, row};
use crate::policy::PairedPolicy;
use crate::report::{GateReport, Side, Tier, TierReport};

/// Runs clusters of both, as the scenario has them, in turn, beside the base once more as the control, and judges the difference.
pub fn run_named_pair(
    base: &Registration,
    head: &Registration,
    scenario: &Scenario,
    options: &GateOptions,
    progress: impl Fn(&str),
) -> Result<GateReport, GateError> {
    let ruled = |quantity: Quantity| quantity.under(&options.policy, &head.name);
    let (one, plan) = match_of([base, head], scenario, &options.policy.paired, ruled)?;
    let started = Instant::now();
    let played = play(std::slice::from_ref(&one), &plan, progress).pop().unwrap_or_default();
    let finding = |quantity: &Quantity| {
        let (judged, medians) = (*played.metrics.get(quantity.metric)?, played.medians.get(quantity.metric));
        Some(finding_of(&options.policy, &head.name, quantity, Some(judged), medians.copied()))
    };
    let findings = Vec::from_iter(one.quantities.iter().filter_map(finding));
    let busy = played.was_busy.then(|| "the machine was too busy for anything but CPU time".into());
    let tier = match played.why_not {
        Some(reason) if played.exit_code == EXIT_UNSAFE => {
            broken_promise(Tier::Paired, &row(&head.name), reason, &options.policy)
        }
        Some(reason) if played.exit_code == EXIT_TOOL => {
            return Err(PairError::Failed { arm: HEAD.into(), protocol: head.name.clone(), reason }.into());
        }
        why_not => {
            let notes = why_not.into_iter().chain(busy).collect();
            or_not_run(TierReport { judged: findings.len(), findings, notes, ..ran(Tier::Paired) })
        }
    };
    let tiers = vec![TierReport { seconds: started.elapsed().as_secs_f64(), ..tier }];
    let side = |one: &Registration| Side {
        name: format!("{} ({})", one.name, one.protocol.descriptor().implementation),
        commit: None,
    };
    Ok(report_of(options, tiers, Some(side(base)), side(head), Vec::new()))
}

/// The rate of false alarms of a server against itself, in matches that are drawn from rounds of it on
/// this machine. Why not, if it can't be run.
pub fn false_verdicts(
    server: &Registration,
    scenario: &Scenario,
    policy: &PairedPolicy,
    (rounds, matches): (usize, usize),
    progress: impl Fn(&str),
) -> Result<usize, String> {
    let ruled = |quantity: Quantity| quantity.tolerating(policy.tolerance);
    let (one, plan) =
        match_of([server, server], scenario, policy, ruled).map_err(|error| error.to_string())?;
    play_itself(&one, &plan, (rounds, matches), progress)
}

fn match_of(
    [base, head]: [&Registration; 2],
    scenario: &Scenario,
    policy: &PairedPolicy,
    ruled: impl Fn(Quantity) -> Quantity,
) -> Result<(Match, MatchPlan), GateError> {
    let itself = std::env::current_exe().map_err(|source| io("this program", source))?;
    let player = |one: &Registration| Player {
        program: itself.clone(),
        protocol: one.name.clone(),
        settings: one.settings.clone(),
    };
    let are_servers = is_server(&*base.protocol);
    let ruled = |quantity: Quantity| ruled(if are_servers { quantity.of_servers() } else { quantity });
    let one = Match {
        name: format!("{} and {}", base.name, head.name),
        cluster: scenario.cluster("pair"),
        load: MatchLoad::Timed(LoadKind::Closed { clients: scenario.clients.max(1) }),
        quantities: Quantity::OF_LOADS.map(ruled).into(),
        old: player(base),
        copy: itself.clone(),
        new: player(head),
    };
    let plan = MatchPlan::new(policy.clone(), USUAL_SEED);
    Ok((one, if are_servers { plan.of_servers() } else { plan }))
}
