//! Two protocols of one program side by side: two versions of a server, or two settings of anything.

use std::time::Instant;

use consensus_bench_data::results::Better;
use consensus_bench_data::scenario::{Scenario, USUAL_SEED};
use consensus_bench_load::load_kind::LoadKind;
use consensus_bench_run::place::is_server;
use consensus_bench_run::suite::Registration;

use super::error::GateError;
use super::options::GateOptions;
use super::run::report_of;
use super::sides::io;
use super::tiers::{or_not_run, ran};
use crate::pair::{Match, MatchPlan, PAIRED_METRICS, Played, Player, START, play, play_itself};
use crate::policy::PairedPolicy;
use crate::report::{Finding, GateReport, Side, Tier, TierReport};

/// Runs clusters of both, as the scenario has them, in turn, beside the base once more as the control, and judges the difference.
pub fn run_named_pair(
    base: &Registration,
    head: &Registration,
    scenario: &Scenario,
    options: &GateOptions,
    progress: impl Fn(&str),
) -> Result<GateReport, GateError> {
    let (one, plan) = match_of(base, head, scenario, &options.policy.paired)?;
    let (started, tolerance) = (Instant::now(), plan.policy.tolerance);
    let played = play(&[one], &plan, progress);
    let mut findings = played.first().map(|played| findings(played, head, options)).unwrap_or_default();
    findings.iter_mut().for_each(|finding| finding.tolerance = tolerance);
    let notes = played.into_iter().filter_map(|played| played.why_not).collect();
    let judged = findings.len();
    let tier = or_not_run(TierReport { judged, findings, notes, ..ran(Tier::Paired) });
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
    let (one, plan) = match_of(server, server, scenario, policy).map_err(|error| error.to_string())?;
    play_itself(&one, &plan, (rounds, matches), progress)
}

fn match_of(
    base: &Registration,
    head: &Registration,
    scenario: &Scenario,
    policy: &PairedPolicy,
) -> Result<(Match, MatchPlan), GateError> {
    let itself = std::env::current_exe().map_err(|source| io("this program", source))?;
    let player = |one: &Registration| Player {
        program: itself.clone(),
        protocol: one.name.clone(),
        settings: one.settings.clone(),
    };
    let one = Match {
        name: format!("{} and {}", base.name, head.name),
        cluster: scenario.cluster("pair"),
        load: LoadKind::Closed { clients: scenario.clients.max(1) },
        old: player(base),
        copy: Some(itself.clone()),
        new: player(head),
    };
    let plan = MatchPlan { start: START, policy: policy.clone(), seed: USUAL_SEED, planted: 0.0 };
    Ok((one, if is_server(&*base.protocol) { plan.of_servers() } else { plan }))
}

fn findings(played: &Played, head: &Registration, options: &GateOptions) -> Vec<Finding> {
    let row = super::row(&head.name);
    let finding = |&(metric, unit, better): &(&'static str, &str, Better)| {
        let judged = played.metrics.get(metric)?;
        let ruling = options.policy.ruling(Tier::Paired, &row, metric);
        let medians = played.medians.get(metric);
        Some(Finding {
            metric: metric.into(),
            unit: unit.into(),
            better,
            verdict: judged.verdict,
            base: medians.map(|medians| medians.0),
            head: medians.map(|medians| medians.1),
            shift: Some(judged.shift),
            owner: ruling.owner,
            ..Finding::about(&row, ruling.effect)
        })
    };
    PAIRED_METRICS.iter().filter_map(finding).collect()
}
