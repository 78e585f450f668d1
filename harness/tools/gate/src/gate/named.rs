//! Compares two protocols of one program, such as two versions of a server or two settings. Two programs on a cluster
//! that the user chose are judged in the same way.

use std::path::{Path, PathBuf};
use std::time::Instant;

use consensus_bench_data::plan::Plan;
use consensus_bench_data::scenario::USUAL_SEED;
use consensus_bench_paired::{
    COPY, PairError, PairedComparison, Readings, SideSetup, is_change, record_rounds, replay, run_comparisons,
};
use consensus_bench_run::place::is_server;
use consensus_bench_run::suite::{Registration, Suite};
use rand::SeedableRng;
use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;

use super::error::GateError;
use super::options::{GateOptions, HEAD};
use super::paired::Listings;
use super::paired::judging::{first_failure, outcome_of};
use super::paired::rows::ProtocolSides;
use super::run::{Programs, gate_report};
use super::sides::{BuiltPrograms, io_error};
use super::tiers::{mark_not_run_if_empty, unfinished};
use crate::policy::{PairedPolicy, Policy, sampling_plan, time_of};
use crate::report::{GateReport, SideDescription, TierReport};

/// Runs both protocols interleaved on the scenario's cluster, with a second run of the base as the control, and judges
/// the difference.
pub fn run_named_pair(
    base: &Registration,
    head: &Registration,
    scenario: &Plan,
    options: &GateOptions,
    progress: impl Fn(&str),
) -> Result<GateReport, GateError> {
    let itself = std::env::current_exe().map_err(|source| io_error("this program", source))?;
    let comparison = closed_loop(&ProtocolSides::within(&itself, [base, head], &options.policy), scenario);
    let side = |one: &Registration| SideDescription {
        name: format!("{} ({})", one.name, one.protocol.descriptor().implementation),
        commit: None,
    };
    let is_server = |_: &str| is_server(&*base.protocol);
    run_and_report(Vec::from_iter(comparison), is_server, options, [base, head].map(side), progress)
}

/// Judges one program against another, with each protocol of the suite on the scenario's cluster.
pub(crate) fn compare_programs_on(
    suite: &Suite,
    programs: &Programs,
    scenario: &Plan,
    options: &GateOptions,
    progress: impl Fn(&str),
) -> Result<GateReport, GateError> {
    let whole = |path: &Path| path.canonicalize().map_err(|source| io_error(path, source));
    let (base, head) = (whole(&programs.base)?, whole(&programs.head)?);
    let built = BuiltPrograms { copy: base.clone(), base, head };
    let listings = Listings::of(&built)?;
    let known = listings.with_closed_loops();
    let shared = suite.all().iter().filter(|one| known.iter().all(|side| side.contains(&one.name)));
    let comparisons = shared.filter_map(|one| {
        closed_loop(&listings.sides(&one.name, Some(one), &built, &options.policy)?, scenario)
    });
    let is_server = |name: &str| suite.get(name).is_ok_and(|one| is_server(&*one.protocol));
    let side = |path: &PathBuf| SideDescription { name: path.display().to_string(), commit: None };
    run_and_report(
        comparisons.collect(),
        is_server,
        options,
        [&programs.base, &programs.head].map(side),
        progress,
    )
}

fn run_and_report(
    mut comparisons: Vec<PairedComparison>,
    is_server: impl Fn(&str) -> bool,
    options: &GateOptions,
    [base, head]: [SideDescription; 2],
    progress: impl Fn(&str),
) -> Result<GateReport, GateError> {
    let (started, policy) = (Instant::now(), &options.policy);
    let plan = sampling_plan(&policy.paired, USUAL_SEED).adapted_to_servers(&mut comparisons, is_server);
    let until = started + plan.time_limit(time_of(policy), &comparisons);
    let results = run_comparisons(&comparisons, &plan.ending_at(until), progress);
    let tier = outcome_of(&comparisons, &results, policy).report(policy);
    let tier = match first_failure(&comparisons, &results) {
        Some(PairError::Unsafe { arm, .. }) if arm == HEAD => TierReport { judged: tier.judged + 1, ..tier },
        Some(error) if tier.judged == 0 => return Err(error.into()),
        Some(error) => unfinished(tier, error),
        None => tier,
    };
    let tier = TierReport { seconds: started.elapsed().as_secs_f64(), ..tier };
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
) -> anyhow::Result<usize> {
    let mut whole = Policy::shipped()?;
    (whole.paired, whole.rules) = (policy.clone(), Vec::new());
    let itself = std::env::current_exe()?;
    let mut specs =
        Vec::from_iter(closed_loop(&ProtocolSides::within(&itself, [server; 2], &whole), scenario));
    let plan =
        sampling_plan(policy, USUAL_SEED).adapted_to_servers(&mut specs, |_| is_server(&*server.protocol));
    let Some(spec) = specs.first() else { return Ok(0) };
    let recorded = record_rounds(spec, &plan, &[0.0; COPY + 1], rounds, progress)?;
    let mut drawn = Vec::from_iter(
        recorded.into_iter().map(|round| Vec::from_iter(round.into_iter().map(Readings::from))),
    );
    let mut random = ChaCha8Rng::seed_from_u64(plan.seed);
    // A server's rounds are few, so each comparison also shuffles the roles of its sides.
    let differs = |_: &usize| {
        drawn.iter_mut().for_each(|round| round.shuffle(&mut random));
        drawn.shuffle(&mut random);
        replay(&spec.quantities, vec![drawn.clone()], &plan)[0].metrics.values().any(is_change)
    };
    Ok((0..comparisons).filter(differs).count())
}

fn closed_loop(sides: &ProtocolSides<'_>, scenario: &Plan) -> Option<PairedComparison> {
    sides.closed_loop(scenario.cluster("pair"), scenario.clients.max(1))
}

impl<'a> ProtocolSides<'a> {
    /// Creates the sides for two protocols of one program.
    pub(crate) fn within(program: &'a Path, protocols: [&Registration; 2], policy: &'a Policy) -> Self {
        let [base, head] = protocols.map(|one| SideSetup {
            program: program.into(),
            protocol: one.name.clone(),
            settings: one.settings.clone(),
        });
        ProtocolSides { base, head, copy: program, policy }
    }
}
