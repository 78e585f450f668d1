//! Tier 0: runs seeded fault schedules for every protocol: plain ones with and without a Byzantine replica, varied ones
//! and wide ones. The seeds are fixed, so a change that violates a guarantee under one of them is always reported.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use consensus_bench_data::child::{ChildError, ask_within};
use consensus_bench_explore::{
    self as explore, ExploreError, FINDINGS, ScheduleParameters, ScheduleSeries, Search, Survey,
    SweepOptions, check_determinism_of, out_of_reach,
};
use consensus_bench_paired::request::{ChildRequest, Schedules};
use consensus_bench_run::run::stoppable;
use consensus_bench_run::suite::{Registration, Suite};
use protocol_core::{LaunchError, Settings};
use serde::{Deserialize, Serialize};

use super::accepted::Acceptances;
use super::error::GateError;
use super::schedule_files::{SafetyResults, explain_finding, replay_committed, violation_finding};
use super::tiers::{Gate, UNREACHED_REASON, empty_report, is_certain_violation, not_run, unfinished};
use crate::policy::{SafetyPolicy, Shard};
use crate::report::{Finding, FindingVerdict, Tier, TierReport, TierStatus, VerdictEffect};

/// Sweeps shrink nothing. Only a protocol's first finding is shrunk, later, when it is explained.
const SHRINK_BUDGET: usize = 0;
/// The number of schedules that are run at once: enough to keep all cores busy, and few enough to stop soon after a
/// violation.
const SCHEDULES_PER_GROUP: u64 = 100;
/// The number of varied schedules per plain one. More are needed because each tries only one size and one set of
/// settings.
const VARIED_PER_PLAIN: u64 = 10;
/// Drawn settings sometimes overload a healthy protocol. One in this many varied schedules may therefore be cut off,
/// and is replaced by the next seed.
const SCHEDULES_PER_CUT_OFF: u64 = 20;
/// The timeout for one group of schedules, which normally takes seconds.
const GROUP_TIMEOUT: Duration = Duration::from_secs(3_600);

/// The results of the schedules of one plan.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct BatchResult {
    /// The number of schedules that reached a verdict.
    pub(super) schedules: u64,
    pub(super) findings: Vec<explore::FailingSeed>,
    /// The seeds that were cut off at the event limit.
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
        let mut found = SafetyResults::default();
        let ended = stoppable(None, || self.run_files_and_seeds(&mut found, progress));
        let has_violation = found.findings.iter().any(is_certain_violation);
        let report = safety_report(found.judged, found.findings, found.notes);
        match ended {
            Ok(Ok(None)) => Ok(report),
            Ok(Ok(Some(status))) => Ok(TierReport { status, ..report }),
            Ok(Err(error)) if has_violation => Ok(unfinished(report, error)),
            Ok(Err(error)) => Err(error.into()),
            Err(_) => Ok(unfinished(report, "interrupted")),
        }
    }

    /// Runs the committed schedules and the seeds. Results are added to `found` at once, so that they outlast an error
    /// or an interrupt. Returns the tier's status if it did not run to its end.
    fn run_files_and_seeds(
        &self,
        found: &mut SafetyResults,
        progress: &impl Fn(&str),
    ) -> Result<Option<TierStatus>, ExploreError> {
        let (policy, shard) = (&self.options.policy.safety, self.options.policy.shard);
        let is_asked_for = |name: &str| self.is_selected(name);
        if let Err(reason) = replay_committed(self.suite, self.store, is_asked_for, policy.effect, found) {
            return Ok(Some(TierStatus::Failed { reason, of_baseline: false }));
        }
        let reached = Vec::from_iter(self.suite.all().iter().filter(|one| self.is_reached(&one.name)));
        if reached.is_empty() && found.judged == 0 {
            return Ok(Some(TierStatus::NotRun { reason: UNREACHED_REASON.into(), forbidden: false }));
        }
        let folder = self.store.home.join(FINDINGS);
        let seeds = SeedRunner { policy, shard, accepted: &self.accepted, folder: Some(&folder) };
        seeds.judge(&reached, found, progress)?;
        found.notes.extend(shard.map(|Shard { number, of }| {
            format!("this is shard {number} of {of}, and covers only its part of the seeds")
        }));
        found.notes.extend(found.findings.is_empty().then(|| describe_coverage_gaps(&reached)).flatten());
        Ok(None)
    }
}

/// Returns one line with the features that no schedule can test with these adapters.
fn describe_coverage_gaps(protocols: &[&Registration]) -> Option<String> {
    let mut gaps = BTreeMap::<String, Vec<&str>>::new();
    for registration in protocols.iter().filter(|one| one.simulates().is_ok()) {
        for gap in out_of_reach(&*registration.protocol) {
            gaps.entry(gap).or_default().push(&registration.name);
        }
    }
    let gaps = Vec::from_iter(gaps.iter().map(|(gap, names)| format!("{gap} ({})", names.join(", "))));
    (!gaps.is_empty()).then(|| format!("not covered: {}", gaps.join("; ")))
}

/// Builds the tier's report. A cut-off schedule is no violation, but fails the tier, so that a change that causes a
/// message storm does not pass.
fn safety_report(judged: usize, findings: Vec<Finding>, notes: Vec<String>) -> TierReport {
    let is_open = |found: &&Finding| {
        found.verdict == FindingVerdict::Inconclusive && found.effect == VerdictEffect::Block
    };
    let status = match findings.iter().find(is_open) {
        Some(open) => {
            TierStatus::Failed { reason: open.reason.clone().unwrap_or_default(), of_baseline: false }
        }
        None => TierStatus::Ran,
    };
    TierReport { status, judged, findings, notes, ..empty_report(Tier::Safety) }
}

/// A number of schedules of one kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Batch {
    pub(super) series: ScheduleSeries,
    /// The number of Byzantine replicas in plain schedules.
    pub(super) byzantine: usize,
    pub(super) first_seed: u64,
    pub(super) count: u64,
}

impl Batch {
    /// Returns all batches: plain schedules, as many with a Byzantine replica if the protocol tolerates one, varied and
    /// wide schedules. The number of wide schedules is `varied` if the protocol has rare settings, and otherwise
    /// `plain`.
    pub(super) fn all(
        registration: &Registration,
        plain: u64,
        varied: u64,
    ) -> Result<Vec<Batch>, LaunchError> {
        let protocol = registration.protocol.descriptor();
        let settings = Settings::checked(registration.settings.clone(), &protocol)?;
        let tolerates_one = !protocol.particulars.behaviours.is_empty()
            && (protocol.tolerates)(default_plan(registration).replicas, &settings) > 0;
        let wide = if registration.protocol.rare_settings().is_empty() { plain } else { varied };
        let plain = (0..=usize::from(tolerates_one)).map(|byzantine| Batch {
            series: ScheduleSeries::Plain,
            byzantine,
            first_seed: 0,
            count: plain,
        });
        let drawn = [(ScheduleSeries::Varied(None), varied), (ScheduleSeries::Wide(None), wide)];
        Ok(plain
            .chain(drawn.map(|(series, count)| Batch { series, byzantine: 0, first_seed: 0, count }))
            .collect())
    }

    /// Returns the batches of the safety tier.
    pub(super) fn for_policy(
        registration: &Registration,
        policy: &SafetyPolicy,
    ) -> Result<Vec<Batch>, LaunchError> {
        Batch::all(registration, policy.schedules, policy.schedules.saturating_mul(VARIED_PER_PLAIN))
    }

    /// Returns a shard's part of the seeds.
    fn for_shard(self, Shard { number, of }: Shard) -> Batch {
        let [first, end] = [number - 1, number]
            .map(|shards| (u128::from(self.count) * u128::from(shards) / u128::from(of)) as u64);
        Batch { first_seed: self.first_seed + first, count: end - first, ..self }
    }

    fn name(self) -> &'static str {
        match (self.series, self.byzantine) {
            (ScheduleSeries::Wide(_), _) => "wide schedules",
            (ScheduleSeries::Varied(_), _) => "varied schedules",
            (ScheduleSeries::Plain, 0) => "plain schedules",
            (ScheduleSeries::Plain, _) => "schedules with a Byzantine replica",
        }
    }

    /// Runs the schedules in groups with `explore`, until one violates a guarantee or a group is incomplete.
    fn run<E>(
        self,
        protocol: &str,
        progress: impl Fn(&str),
        mut explore: impl FnMut(Schedules) -> Result<BatchResult, E>,
    ) -> Result<BatchResult, E> {
        let (mut all, mut tried) = (BatchResult::default(), 0);
        while all.schedules < self.count && all.findings.is_empty() {
            progress(&format!("safety/{protocol}: {} of {} {}", all.schedules, self.count, self.name()));
            let count = SCHEDULES_PER_GROUP.min(self.count - all.schedules);
            let BatchResult { schedules, findings, undecided } = explore(Schedules {
                protocol: protocol.into(),
                byzantine: self.byzantine,
                first_seed: self.first_seed + tried,
                count,
            })?;
            (tried, all.schedules, all.findings) = (tried + count, all.schedules + schedules, findings);
            let is_rare = self.series != ScheduleSeries::Plain
                && tried - all.schedules <= tried.div_ceil(SCHEDULES_PER_CUT_OFF);
            let was_stopped = schedules + (undecided.len() as u64) < count;
            if was_stopped || !(undecided.is_empty() || is_rare) {
                all.undecided = if is_rare { Vec::new() } else { undecided };
                break;
            }
        }
        Ok(all)
    }

    /// Runs the batch in another program, which may be built from a different commit.
    pub(super) fn run_in(
        self,
        program: &Path,
        protocol: &str,
        progress: impl Fn(&str),
    ) -> Result<BatchResult, ChildError> {
        self.run_with_command(|| Command::new(program), protocol, progress)
    }

    /// Runs the batch in another program. Only the first finding for which `counts` returns true is kept, and it ends
    /// the batch.
    pub(super) fn run_filtered<E: From<ChildError>>(
        self,
        program: &Path,
        protocol: &str,
        progress: impl Fn(&str),
        mut counts: impl FnMut(&explore::FailingSeed) -> Result<bool, E>,
    ) -> Result<BatchResult, E> {
        self.run(protocol, progress, |asked| {
            let mut explored = self.request(Command::new(program), asked)?;
            for found in std::mem::take(&mut explored.findings) {
                if explored.findings.is_empty() && counts(&found)? {
                    explored.findings.push(found);
                }
            }
            Ok(explored)
        })
    }

    /// Runs the batch in the program that `command` starts.
    pub(super) fn run_with_command(
        self,
        command: impl Fn() -> Command,
        protocol: &str,
        progress: impl Fn(&str),
    ) -> Result<BatchResult, ChildError> {
        self.run(protocol, progress, |asked| self.request(command(), asked))
    }

    fn request(self, command: Command, asked: Schedules) -> Result<BatchResult, ChildError> {
        let program = PathBuf::from(command.get_program());
        let part = match self.series {
            ScheduleSeries::Plain => ChildRequest::Schedules,
            ScheduleSeries::Varied(_) => ChildRequest::VariedSchedules,
            ScheduleSeries::Wide(_) => ChildRequest::WideSchedules,
        };
        ask_within(command, &program, &part(asked), GROUP_TIMEOUT)
    }

    /// Returns the row of a seed, and the command that repeats it.
    fn row_and_command(self, protocol: &str, seed: u64) -> (String, String) {
        let (kind, flag) = match (self.series, self.byzantine) {
            (ScheduleSeries::Wide(_), _) => ("wide_", " --wide".into()),
            (ScheduleSeries::Varied(_), _) => ("varied_", " --varied".into()),
            (ScheduleSeries::Plain, 0) => ("", String::new()),
            (ScheduleSeries::Plain, byzantine) => ("", format!(" --byzantine {byzantine}")),
        };
        (
            format!("safety/{protocol}/{kind}seed={seed}"),
            format!("explore --protocol {protocol} --first-seed {seed} --seeds 1{flag}"),
        )
    }

    fn finding(self, protocol: &str, found: &explore::FailingSeed, effect: VerdictEffect) -> Option<Finding> {
        let (row, command) = self.row_and_command(protocol, found.seed);
        violation_finding(&row, &found.violations, &command, effect)
    }

    /// Returns a finding for each seed that violated a guarantee or was cut off, with the command that repeats it.
    pub(super) fn findings(
        self,
        protocol: &str,
        explored: &BatchResult,
        effect: VerdictEffect,
    ) -> Vec<Finding> {
        let broken = explored.findings.iter().filter_map(|found| self.finding(protocol, found, effect));
        let open = |&seed: &u64| {
            let (row, command) = self.row_and_command(protocol, seed);
            let reason =
                Some(format!("no verdict: {}; `cargo consensus-bench {command}`", Survey::why_undecided()));
            Finding { verdict: FindingVerdict::Inconclusive, reason, ..Finding::about(&row, effect) }
        };
        broken.chain(explored.undecided.iter().map(open)).collect()
    }

    /// Adds the story to a seed's finding, and writes its files to `folder`.
    fn explain(self, finding: Finding, registration: &Registration, seed: u64, folder: &Path) -> Finding {
        let (name, protocol) = (&registration.name, &*registration.protocol);
        let Ok(settings) = Settings::checked(registration.settings.clone(), &protocol.descriptor()) else {
            return finding;
        };
        let plan = ScheduleParameters { seed, liars: self.byzantine, ..default_plan(registration) };
        explain_finding(
            finding,
            &Search { name, protocol, settings: &settings, plan, series: self.series },
            registration,
            folder,
        )
    }
}

/// Runs the schedules. Returns the number that were run, the findings, and notes on protocols that could not be run.
pub fn judge_safety(
    suite: &Suite,
    policy: &SafetyPolicy,
    progress: impl Fn(&str),
) -> Result<(usize, Vec<Finding>, Vec<String>), ExploreError> {
    let seeds = SeedRunner { policy, shard: None, accepted: &Acceptances::default(), folder: None };
    let mut found = SafetyResults::default();
    seeds.judge(&Vec::from_iter(suite.all()), &mut found, &progress)?;
    Ok((found.judged, found.findings, found.notes))
}

/// The seeds of one run of the tier.
struct SeedRunner<'a> {
    policy: &'a SafetyPolicy,
    shard: Option<Shard>,
    /// The accepted findings, which do not stop a protocol's seeds.
    accepted: &'a Acceptances,
    /// The folder for the files of findings. If it is given, each protocol's first new finding is explained.
    folder: Option<&'a Path>,
}

impl SeedRunner<'_> {
    fn judge(
        &self,
        protocols: &[&Registration],
        SafetyResults { judged, findings, notes }: &mut SafetyResults,
        progress: &impl Fn(&str),
    ) -> Result<(), ExploreError> {
        for registration in protocols {
            // Launch the protocol within a schedule first, so that a panic or a hang during the launch is a finding.
            match self.run_all(registration, findings, progress) {
                Ok(schedules) => *judged += schedules as usize,
                Err(error) => match registration.simulates() {
                    Err(why @ LaunchError::NotSimulated { .. }) => notes.push(format!("not explored: {why}")),
                    _ => return Err(error),
                },
            }
        }
        Ok(())
    }

    /// Runs the batches of a protocol up to the first new finding, and returns how many schedules had a verdict.
    fn run_all(
        &self,
        registration: &Registration,
        findings: &mut Vec<Finding>,
        progress: &impl Fn(&str),
    ) -> Result<u64, ExploreError> {
        // Without determinism, neither a pass nor a finding would be meaningful.
        if let Some(what) = check_determinism_of(registration)? {
            let about = Finding::about(&format!("safety/{}", registration.name), self.policy.effect);
            let reason = Some(format!("{}: {what}", registration.name));
            findings.push(Finding { verdict: FindingVerdict::Inconclusive, reason, ..about });
            return Ok(0);
        }
        let mut schedules = 0;
        for batch in Batch::for_policy(registration, self.policy)? {
            let batch = self.shard.map_or(batch, |shard| batch.for_shard(shard));
            let explored = self.run(batch, registration, findings, progress)?;
            schedules += explored.schedules;
            if !explored.findings.is_empty() {
                break;
            }
        }
        Ok(schedules)
    }

    /// Runs a batch and adds its findings to `findings`. The returned findings exclude the accepted ones.
    fn run(
        &self,
        batch: Batch,
        registration: &Registration,
        findings: &mut Vec<Finding>,
        progress: &impl Fn(&str),
    ) -> Result<BatchResult, ExploreError> {
        let (name, effect) = (&registration.name, self.policy.effect);
        let explore = |asked| {
            let mut explored = run_schedules(registration, &asked, batch.series)?;
            explored.findings.retain(|found| {
                let finding = batch.finding(name, found, effect);
                let known = finding.filter(|one| self.accepted.excuse_for(Tier::Safety, one).is_some());
                known.map(|known| findings.push(known)).is_none()
            });
            Ok::<_, ExploreError>(explored)
        };
        let explored = batch.run(name, progress, explore)?;
        let mut found = batch.findings(name, &explored, effect).into_iter();
        if let Some((first, folder)) = explored.findings.first().zip(self.folder) {
            progress(&format!("safety/{name}: shrinking seed {}", first.seed));
            findings.extend(found.next().map(|one| batch.explain(one, registration, first.seed, folder)));
        }
        findings.extend(found);
        if explored.findings.is_empty() && explored.undecided.is_empty() && explored.schedules < batch.count {
            let reason =
                format!("incomplete: {} of {} {} were run", explored.schedules, batch.count, batch.name());
            let about = Finding::about(&format!("safety/{name}"), effect);
            findings.push(Finding { verdict: FindingVerdict::Inconclusive, reason: Some(reason), ..about });
        }
        Ok(explored)
    }
}

fn default_plan(registration: &Registration) -> ScheduleParameters {
    let protocol = registration.protocol.descriptor();
    let replicas = ScheduleParameters::default().replicas.max(protocol.cluster_sizes.0);
    ScheduleParameters {
        replicas,
        behaviours: protocol.particulars.behaviours,
        ..ScheduleParameters::default()
    }
}

/// Runs schedules in this program.
pub fn run_schedules(
    registration: &Registration,
    asked: &Schedules,
    series: ScheduleSeries,
) -> Result<BatchResult, ExploreError> {
    let protocol = &*registration.protocol;
    let settings = Settings::checked(registration.settings.clone(), &protocol.descriptor())?;
    let plan =
        ScheduleParameters { seed: asked.first_seed, liars: asked.byzantine, ..default_plan(registration) };
    let sweep = SweepOptions { plan, seeds: asked.count, shrink_budget: SHRINK_BUDGET };
    let search = Search { name: &registration.name, protocol, settings: &settings, plan, series };
    let Survey { report, undecided, .. } = search.survey(&sweep, &|| ())?;
    Ok(BatchResult { schedules: report.seeds - undecided.len() as u64, findings: report.findings, undecided })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::GateVerdict;

    #[test]
    fn rare_cut_offs_are_replaced_and_frequent_ones_reported() {
        let run = |series, one_in: u64| {
            let explore = |Schedules { first_seed, count, .. }| {
                let undecided =
                    Vec::from_iter((first_seed..first_seed + count).filter(|seed| seed % one_in == 1));
                Ok::<_, ()>(BatchResult {
                    schedules: count - undecided.len() as u64,
                    findings: Vec::new(),
                    undecided,
                })
            };
            let explored = Batch { series, byzantine: 0, first_seed: 0, count: 1_000 }
                .run("a", |_| {}, explore)
                .unwrap();
            (explored.schedules, explored.undecided.len())
        };
        let (plain, varied) = (ScheduleSeries::Plain, ScheduleSeries::Varied(None));
        assert_eq!([run(varied, 100), run(varied, 10), run(plain, 100)], [(1_000, 0), (90, 10), (99, 1)]);
    }

    #[test]
    fn shards_have_every_seed_once() {
        let all = Batch { series: ScheduleSeries::Plain, byzantine: 0, first_seed: 0, count: 250 };
        let mut seeds = Vec::new();
        for number in 1..=3 {
            let explore = |Schedules { first_seed, count, .. }| {
                seeds.extend(first_seed..first_seed + count);
                Ok::<_, ()>(BatchResult { schedules: count, ..BatchResult::default() })
            };
            all.for_shard(Shard { number, of: 3 }).run("a", |_| {}, explore).unwrap();
        }
        assert_eq!(seeds, Vec::from_iter(0..250));
    }

    #[test]
    fn a_schedule_that_was_cut_off_is_neither_a_pass_nor_a_violation() {
        let verdict = |effect| {
            let open = Finding {
                verdict: FindingVerdict::Inconclusive,
                ..Finding::about("safety/a/seed=1", effect)
            };
            GateVerdict::of(&[safety_report(99, vec![open], Vec::new())])
        };
        assert_eq!(verdict(VerdictEffect::Block), GateVerdict::ToolFailure);
        assert_eq!(verdict(VerdictEffect::Warn), GateVerdict::Pass);
    }
}
