//! Tier 0: a few seeded schedules of faults for every protocol, with and without a Byzantine replica. The
//! same seeds every time, so a change that violates a guarantee under one of them is always reported.

use std::path::Path;
use std::time::{Duration, Instant};

use consensus_bench_data::child::{PartError, ask};
use consensus_bench_run::run::{stoppable, time_limit};
use consensus_bench_run::suite::{Registration, Suite};
use consensus_bench_study::explore::{self, ExploreError, Plan, Survey, Sweep, survey};
use protocol_core::{LaunchError, Settings};
use serde::{Deserialize, Serialize};

use super::error::GateError;
use super::tiers::{Gate, not_run, ran};
use crate::part::{Part, Schedules};
use crate::policy::SafetyPolicy;
use crate::report::{Effect, Finding, FindingVerdict, Tier, TierReport, TierStatus};

/// Runs that shrinking a schedule may take: the command that replays it shrinks it further.
const SHRINK_BUDGET: usize = 0;
/// Schedules that another program runs at once: enough to keep all cores busy, and few enough to tell how far it is.
const AT_ONCE: u64 = 500;
/// So many schedules take seconds; this means that the program hangs.
const HANGS: Duration = Duration::from_secs(3_600);

/// What schedules of one plan came to.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Explored {
    /// How many were run to a verdict.
    pub(super) schedules: u64,
    pub(super) findings: Vec<explore::Finding>,
    /// Seeds that were cut off at the limit of events.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) undecided: Vec<u64>,
}

impl Gate<'_> {
    pub(super) fn safety(&self, progress: &impl Fn(&str)) -> Result<TierReport, GateError> {
        let policy = &self.options.policy.safety;
        if policy.schedules == 0 {
            let reason = "the policy asks for none: `[safety]` has `schedules = 0`";
            return Ok(not_run(Tier::Safety, reason.into(), false));
        }
        let limit = self.time.end_of(Tier::Safety);
        // Schedules that were cut off are counted below, and Ctrl-C is seen where the tiers are run.
        let (judged, findings, notes) = stoppable(Some(limit), || judge_safety(self.suite, policy, progress))
            .unwrap_or(Ok(Default::default()))?;
        Ok(report_of(judged, findings, notes))
    }
}

/// A schedule that was cut off broke no promise, but a change that makes messages storm must not pass for that.
fn report_of(judged: usize, findings: Vec<Finding>, notes: Vec<String>) -> TierReport {
    let is_open =
        |found: &&Finding| found.verdict == FindingVerdict::Inconclusive && found.effect == Effect::Block;
    let status = match findings.iter().find(is_open) {
        Some(open) => {
            TierStatus::Failed { reason: open.reason.clone().unwrap_or_default(), of_baseline: false }
        }
        None => TierStatus::Ran,
    };
    TierReport { status, judged, findings, notes, ..ran(Tier::Safety) }
}

/// Runs the schedules; how many were run, what they found, and what could not be run.
pub fn judge_safety(
    suite: &Suite,
    policy: &SafetyPolicy,
    progress: impl Fn(&str),
) -> Result<(usize, Vec<Finding>, Vec<String>), ExploreError> {
    let (mut judged, mut findings, mut notes) = (0, Vec::new(), Vec::new());
    let mut sweeps = Vec::new();
    for registration in suite.all() {
        match registration.simulates() {
            Err(error @ LaunchError::NotSimulated { .. }) => {
                notes.push(format!("{}: not explored: {error}", registration.name));
            }
            _ => sweeps.extend(plans_of(registration)?.map(|plan| (registration, plan))),
        }
    }
    for (index, (registration, plan)) in sweeps.iter().enumerate() {
        let (name, liars) = (&registration.name, plan.liars);
        progress(&format!("safety/{name} with {liars} Byzantine"));
        let explore = || explored(registration, *plan, policy.schedules);
        let swept = stoppable(share_of_time(sweeps.len() - index), explore);
        let Explored { schedules, findings: found, undecided } = swept.unwrap_or(Ok(Explored::default()))?;
        judged += schedules as usize;
        findings.extend(found.iter().map(|found| finding(registration, plan, found, policy)));
        findings.extend(undecided.iter().map(|&seed| {
            let why = format!("no verdict: {}", Survey::why_undecided());
            finding_of_seed(registration, plan, seed, (FindingVerdict::Inconclusive, &why), policy)
        }));
        if schedules + (undecided.len() as u64) < policy.schedules {
            notes.push(format!(
                "{name}: {schedules} of {} schedules with {liars} Byzantine replicas: there was no time for more \
                 (`minutes` in [budget] of the policy)",
                policy.schedules
            ));
        }
    }
    Ok((judged, findings, notes))
}

/// The same schedules of one protocol by the program of a commit, which may have other code than this one. How many there
/// should be comes with it: one that was stopped, or broke a promise, has run fewer.
pub(super) fn judge_safety_of(
    program: &Path,
    registration: &Registration,
    policy: &SafetyPolicy,
    progress: impl Fn(&str),
) -> Result<(TierReport, u64), PartError> {
    let plans: Vec<Plan> = plans_of(registration)
        .map_err(|error| PartError::Failed { program: program.into(), reason: error.to_string() })?
        .collect();
    let (mut judged, mut findings) = (0, Vec::new());
    for plan in &plans {
        let mut run = 0;
        while run < policy.schedules && findings.is_empty() {
            progress(&format!(
                "schedules of faults with {} Byzantine replicas: {run} of {}",
                plan.liars, policy.schedules
            ));
            let asked = Schedules {
                protocol: registration.name.clone(),
                liars: plan.liars,
                first_seed: plan.seed + run,
                count: AT_ONCE.min(policy.schedules - run),
            };
            let explored: Explored = ask(program, &Part::Schedules(asked.clone()), HANGS)?;
            run += explored.schedules;
            findings.extend(explored.findings.iter().map(|found| finding(registration, plan, found, policy)));
            if explored.schedules < asked.count {
                break;
            }
        }
        judged += run as usize;
    }
    let asked = policy.schedules * plans.len() as u64;
    Ok((TierReport { judged, findings, ..ran(Tier::Safety) }, asked))
}

/// What this program says to one who asks it that way.
pub(crate) fn explore_part(registration: &Registration, asked: &Schedules) -> Result<Explored, ExploreError> {
    let plan = plans_of(registration)?.find(|plan| plan.liars == asked.liars).unwrap_or_default();
    explored(registration, Plan { seed: asked.first_seed, liars: asked.liars, ..plan }, asked.count)
}

/// Without Byzantine replicas, and with one where the protocol tolerates it.
fn plans_of(registration: &Registration) -> Result<impl Iterator<Item = Plan> + use<>, LaunchError> {
    let protocol = registration.protocol.descriptor();
    let replicas = Plan::default().replicas.max(protocol.cluster_sizes.0);
    let behaviours = protocol.particulars.behaviours;
    let settings = Settings::checked(registration.settings.clone(), &protocol)?;
    let tolerates_one = !behaviours.is_empty() && (protocol.tolerates)(replicas, &settings) > 0;
    Ok((0..=usize::from(tolerates_one)).map(move |byzantine| Plan {
        replicas,
        liars: byzantine,
        behaviours,
        ..Plan::default()
    }))
}

fn explored(registration: &Registration, plan: Plan, schedules: u64) -> Result<Explored, ExploreError> {
    let protocol = &*registration.protocol;
    let settings = Settings::checked(registration.settings.clone(), &protocol.descriptor())?;
    let options = Sweep { plan, seeds: schedules, shrink_budget: SHRINK_BUDGET };
    let Survey { report, undecided, .. } = survey(protocol, &settings, &options, || {})?;
    Ok(Explored { schedules: report.seeds - undecided.len() as u64, findings: report.findings, undecided })
}

/// When the next of so many sweeps has to end, for each to have as much of the time that is left; never where time
/// is not limited.
fn share_of_time(sweeps: usize) -> Option<Instant> {
    let now = Instant::now();
    time_limit().map(|limit| now + limit.saturating_duration_since(now) / sweeps.max(1) as u32)
}

fn finding(
    registration: &Registration,
    plan: &Plan,
    found: &explore::Finding,
    policy: &SafetyPolicy,
) -> Finding {
    let broken: Vec<String> =
        found.violations.iter().map(|found| format!("{}: {}", found.promise.name(), found.what)).collect();
    finding_of_seed(registration, plan, found.seed, (FindingVerdict::Unsafe, &broken.join("; ")), policy)
}

fn finding_of_seed(
    registration: &Registration,
    plan: &Plan,
    seed: u64,
    (verdict, why): (FindingVerdict, &str),
    policy: &SafetyPolicy,
) -> Finding {
    let name = &registration.name;
    let liars = if plan.liars > 0 { format!(" --liars {}", plan.liars) } else { String::new() };
    let replay =
        format!("cargo consensus-bench explore --protocol {name} --first-seed {seed} --seeds 1{liars}");
    Finding {
        verdict,
        reason: Some(format!("{why}; `{replay}`")),
        ..Finding::about(&format!("safety/{name}/seed={seed}"), policy.effect)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::GateVerdict;

    #[test]
    fn a_schedule_that_was_cut_off_is_neither_a_pass_nor_a_violation() {
        let verdict = |effect| {
            let open = Finding {
                verdict: FindingVerdict::Inconclusive,
                ..Finding::about("safety/a/seed=1", effect)
            };
            GateVerdict::of(&[report_of(99, vec![open], Vec::new())])
        };
        assert_eq!(verdict(Effect::Block), GateVerdict::ToolFailure);
        assert_eq!(verdict(Effect::Warn), GateVerdict::Pass);
    }
}
