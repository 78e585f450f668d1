//! Tier 0: seeded schedules of faults for every protocol: plain ones with and without a Byzantine replica, varied and wide ones. The
//! same seeds every time, so a change that violates a guarantee under one of them is always reported.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use consensus_bench_data::child::{PartError, ask_within};
use consensus_bench_explore::{
    self as explore, ExploreError, FINDINGS, Plan, Search, Series, Survey, Sweep, out_of_reach,
};
use consensus_bench_run::run::{stoppable, time_limit};
use consensus_bench_run::suite::{Registration, Suite};
use protocol_core::{LaunchError, Settings};
use serde::{Deserialize, Serialize};

use super::error::GateError;
use super::schedule_files::{explained, finding_of, replay_committed};
use super::tiers::{Gate, not_run, ran};
use crate::part::{Part, Schedules};
use crate::policy::SafetyPolicy;
use crate::report::{Effect, Finding, FindingVerdict, Tier, TierReport, TierStatus};

/// Only the first finding of a protocol is shrunk, when it is explained.
const SHRINK_BUDGET: usize = 0;
/// Schedules that are run at once: enough to keep all cores busy, and few enough to stop soon after a violation.
const AT_ONCE: u64 = 100;
/// Varied schedules that a gate runs for each plain one: each of them tries only one size and one setting.
const VARIED_PER_PLAIN: u64 = 10;
/// Drawn settings overload a healthy protocol now and then. Of this many varied schedules one may be cut off, and the next
/// seed takes its place.
const ONE_CUT_OFF_IN: u64 = 20;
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
            let reason = "the policy requests no fault schedules: `[safety]` has `schedules = 0`";
            return Ok(not_run(Tier::Safety, reason.into(), false));
        }
        let limit = self.time.end_of(Tier::Safety);
        let folder = self.store.home.join(FINDINGS);
        let judge = || {
            let is_asked_for = |name: &str| self.asks_for(name);
            let replayed = match replay_committed(self.suite, self.store, is_asked_for, policy.effect) {
                Ok(replayed) => replayed,
                Err(reason) => {
                    let status = TierStatus::Failed { reason, of_baseline: false };
                    return Ok(TierReport { status, ..ran(Tier::Safety) });
                }
            };
            let (judged, findings, notes) = judge_seeds(self.suite, policy, Some(&folder), progress)?;
            let findings = [replayed.findings, findings].concat();
            let gaps = findings.is_empty().then(|| not_covered(self.suite)).flatten();
            Ok(report_of(
                replayed.judged + judged,
                findings,
                [replayed.notes, notes, Vec::from_iter(gaps)].concat(),
            ))
        };
        // Schedules that were cut off are counted in the report, and Ctrl-C is seen where the tiers are run.
        stoppable(Some(limit), judge).unwrap_or_else(|_| Ok(ran(Tier::Safety)))
    }
}

/// What the adapters give no schedule a way to try, in one line.
fn not_covered(suite: &Suite) -> Option<String> {
    let mut gaps = BTreeMap::<String, Vec<&str>>::new();
    for registration in suite.all().iter().filter(|one| one.simulates().is_ok()) {
        for gap in out_of_reach(&*registration.protocol) {
            gaps.entry(gap).or_default().push(&registration.name);
        }
    }
    let gaps = Vec::from_iter(gaps.iter().map(|(gap, names)| format!("{gap} ({})", names.join(", "))));
    (!gaps.is_empty()).then(|| format!("not covered: {}", gaps.join("; ")))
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

/// A number of schedules of one kind, from seed 0 on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Batch {
    pub(super) series: Series,
    /// Byzantine replicas of plain schedules.
    pub(super) byzantine: usize,
    pub(super) count: u64,
}

impl Batch {
    /// Plain schedules without Byzantine replicas, as many with one where the protocol tolerates it, and varied ones. Wide
    /// ones are as many as the varied if the protocol has rare settings to draw, and else as many as the plain.
    pub(super) fn all(
        registration: &Registration,
        plain: u64,
        varied: u64,
    ) -> Result<Vec<Batch>, LaunchError> {
        let protocol = registration.protocol.descriptor();
        let settings = Settings::checked(registration.settings.clone(), &protocol)?;
        let tolerates_one = !protocol.particulars.behaviours.is_empty()
            && (protocol.tolerates)(plan_of(registration).replicas, &settings) > 0;
        let wide = if registration.protocol.rare_settings().is_empty() { plain } else { varied };
        let plain = (0..=usize::from(tolerates_one)).map(|byzantine| Batch {
            series: Series::Plain,
            byzantine,
            count: plain,
        });
        let drawn = [(Series::Varied(None), varied), (Series::Wide(None), wide)];
        Ok(plain.chain(drawn.map(|(series, count)| Batch { series, byzantine: 0, count })).collect())
    }

    /// Those of the safety tier.
    pub(super) fn of_policy(
        registration: &Registration,
        policy: &SafetyPolicy,
    ) -> Result<Vec<Batch>, LaunchError> {
        Batch::all(registration, policy.schedules, policy.schedules.saturating_mul(VARIED_PER_PLAIN))
    }

    fn name(self) -> &'static str {
        match (self.series, self.byzantine) {
            (Series::Wide(_), _) => "wide schedules",
            (Series::Varied(_), _) => "varied schedules",
            (Series::Plain, 0) => "plain schedules",
            (Series::Plain, _) => "schedules with a Byzantine replica",
        }
    }

    /// Has its schedules run, a few at a time, until one breaks a promise or some are not run.
    fn run<E>(
        self,
        protocol: &str,
        progress: impl Fn(&str),
        explore: impl Fn(Schedules) -> Result<Explored, E>,
    ) -> Result<Explored, E> {
        let (mut all, mut first_seed) = (Explored::default(), 0);
        while all.schedules < self.count && all.findings.is_empty() {
            progress(&format!("safety/{protocol}: {} of {} {}", all.schedules, self.count, self.name()));
            let count = AT_ONCE.min(self.count - all.schedules);
            let Explored { schedules, findings, undecided } = explore(Schedules {
                protocol: protocol.into(),
                byzantine: self.byzantine,
                first_seed,
                count,
            })?;
            (first_seed, all.schedules, all.findings) =
                (first_seed + count, all.schedules + schedules, findings);
            let is_rare = self.series != Series::Plain
                && first_seed - all.schedules <= first_seed.div_ceil(ONE_CUT_OFF_IN);
            let was_stopped = schedules + (undecided.len() as u64) < count;
            if was_stopped || !(undecided.is_empty() || is_rare) {
                all.undecided = if is_rare { Vec::new() } else { undecided };
                break;
            }
        }
        Ok(all)
    }

    /// The same by the program of a commit, which may have other code than this one.
    pub(super) fn run_in(
        self,
        program: &Path,
        protocol: &str,
        progress: impl Fn(&str),
    ) -> Result<Explored, PartError> {
        self.run_within(|| Command::new(program), protocol, progress)
    }

    /// The same by a command that starts such a program.
    pub(super) fn run_within(
        self,
        command: impl Fn() -> Command,
        protocol: &str,
        progress: impl Fn(&str),
    ) -> Result<Explored, PartError> {
        let program = PathBuf::from(command().get_program());
        let part = match self.series {
            Series::Plain => Part::Schedules,
            Series::Varied(_) => Part::VariedSchedules,
            Series::Wide(_) => Part::WideSchedules,
        };
        self.run(protocol, progress, |asked| ask_within(command(), &program, &part(asked), HANGS))
    }

    /// A finding for each seed that broke a promise or was cut off, with the command that repeats it.
    pub(super) fn findings(self, protocol: &str, explored: &Explored, effect: Effect) -> Vec<Finding> {
        let (kind, flag) = match (self.series, self.byzantine) {
            (Series::Wide(_), _) => ("wide_", " --wide".into()),
            (Series::Varied(_), _) => ("varied_", " --varied".into()),
            (Series::Plain, 0) => ("", String::new()),
            (Series::Plain, byzantine) => ("", format!(" --byzantine {byzantine}")),
        };
        let row = |seed| format!("safety/{protocol}/{kind}seed={seed}");
        let command = |seed| format!("explore --protocol {protocol} --first-seed {seed} --seeds 1{flag}");
        let broken = explored.findings.iter().filter_map(|found| {
            Some(finding_of(&row(found.seed), found.violations.first()?, &command(found.seed), effect))
        });
        let open = |&seed: &u64| Finding {
            verdict: FindingVerdict::Inconclusive,
            reason: Some(format!(
                "no verdict: {}; `cargo consensus-bench {}`",
                Survey::why_undecided(),
                command(seed)
            )),
            ..Finding::about(&row(seed), effect)
        };
        broken.chain(explored.undecided.iter().map(open)).collect()
    }

    /// The finding of a seed with its story, and its files in a folder.
    fn explained(self, finding: Finding, registration: &Registration, seed: u64, folder: &Path) -> Finding {
        let (name, protocol) = (&registration.name, &*registration.protocol);
        let Ok(settings) = Settings::checked(registration.settings.clone(), &protocol.descriptor()) else {
            return finding;
        };
        let plan = Plan { seed, liars: self.byzantine, ..plan_of(registration) };
        explained(
            finding,
            &Search { name, protocol, settings: &settings, plan, series: self.series },
            registration,
            folder,
        )
    }
}

/// Runs the schedules; how many were run, what they found, and what could not be run.
pub fn judge_safety(
    suite: &Suite,
    policy: &SafetyPolicy,
    progress: impl Fn(&str),
) -> Result<(usize, Vec<Finding>, Vec<String>), ExploreError> {
    judge_seeds(suite, policy, None, progress)
}

/// The same, and the first finding of each protocol is explained if there is a folder for its files.
fn judge_seeds(
    suite: &Suite,
    policy: &SafetyPolicy,
    folder: Option<&Path>,
    progress: impl Fn(&str),
) -> Result<(usize, Vec<Finding>, Vec<String>), ExploreError> {
    let (mut judged, mut findings, mut notes) = (0, Vec::new(), Vec::new());
    let mut batches = Vec::new();
    for registration in suite.all() {
        // A panic at the launch is a finding of the first schedule.
        let simulates = catch_unwind(AssertUnwindSafe(|| registration.simulates()));
        if let Ok(Err(error @ LaunchError::NotSimulated { .. })) = simulates {
            notes.push(format!("{}: not explored: {error}", registration.name));
            continue;
        }
        let all = Batch::of_policy(registration, policy)?;
        batches.extend(all.into_iter().map(|batch| (registration, batch)));
    }
    // Short ones first: what they leave of their time goes to the long ones.
    batches.sort_by_key(|(_, batch)| batch.series != Series::Plain);
    let mut broken = Vec::new();
    for (index, (registration, batch)) in batches.iter().enumerate() {
        let name = &registration.name;
        if broken.contains(&name) {
            continue;
        }
        let run = || batch.run(name, &progress, |asked| explore_part(registration, &asked, batch.series));
        let explored =
            stoppable(share_of_time(batches.len() - index), run).unwrap_or(Ok(Explored::default()))?;
        judged += explored.schedules as usize;
        let mut found = batch.findings(name, &explored, policy.effect).into_iter();
        if let Some((first, folder)) = explored.findings.first().zip(folder) {
            progress(&format!("safety/{name}: shrinking seed {}", first.seed));
            findings.extend(found.next().map(|one| batch.explained(one, registration, first.seed, folder)));
        }
        findings.extend(found);
        if !explored.findings.is_empty() {
            broken.push(name);
        } else if explored.undecided.is_empty() && explored.schedules < batch.count {
            notes.push(format!(
                "{name}: {} of {} {}: the time budget ran out (`minutes` in [budget] of the policy)",
                explored.schedules,
                batch.count,
                batch.name()
            ));
        }
    }
    Ok((judged, findings, notes))
}

fn plan_of(registration: &Registration) -> Plan {
    let protocol = registration.protocol.descriptor();
    let replicas = Plan::default().replicas.max(protocol.cluster_sizes.0);
    Plan { replicas, behaviours: protocol.particulars.behaviours, ..Plan::default() }
}

/// Runs schedules in this program.
pub(crate) fn explore_part(
    registration: &Registration,
    asked: &Schedules,
    series: Series,
) -> Result<Explored, ExploreError> {
    let protocol = &*registration.protocol;
    let settings = Settings::checked(registration.settings.clone(), &protocol.descriptor())?;
    let plan = Plan { seed: asked.first_seed, liars: asked.byzantine, ..plan_of(registration) };
    let sweep = Sweep { plan, seeds: asked.count, shrink_budget: SHRINK_BUDGET };
    let search = Search { name: &registration.name, protocol, settings: &settings, plan, series };
    let Survey { report, undecided, .. } = search.survey(&sweep, &|| ())?;
    Ok(Explored { schedules: report.seeds - undecided.len() as u64, findings: report.findings, undecided })
}

/// When the next of so many sweeps has to end, for each to have as much of the time that is left; never where time
/// is not limited.
fn share_of_time(sweeps: usize) -> Option<Instant> {
    let now = Instant::now();
    time_limit().map(|limit| now + limit.saturating_duration_since(now) / sweeps.max(1) as u32)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::GateVerdict;

    #[test]
    fn a_few_varied_schedules_that_are_cut_off_are_replaced_and_a_storm_is_reported() {
        let run = |series, one_in: u64| {
            let explore = |Schedules { first_seed, count, .. }| {
                let undecided =
                    Vec::from_iter((first_seed..first_seed + count).filter(|seed| seed % one_in == 1));
                Ok::<_, ()>(Explored {
                    schedules: count - undecided.len() as u64,
                    findings: Vec::new(),
                    undecided,
                })
            };
            let explored = Batch { series, byzantine: 0, count: 1_000 }.run("a", |_| {}, explore).unwrap();
            (explored.schedules, explored.undecided.len())
        };
        let (plain, varied) = (Series::Plain, Series::Varied(None));
        assert_eq!([run(varied, 100), run(varied, 10), run(plain, 100)], [(1_000, 0), (90, 10), (99, 1)]);
    }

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
