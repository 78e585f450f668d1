//! Batches of seeded fault schedules, which run in this program or in that of another commit.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use consensus_bench_compare::request::{ChildRequest, Schedules};
use consensus_bench_process::child::{ChildError, ask_within};
use consensus_bench_process::output::report_error;
use consensus_bench_run::suite::Registration;
use consensus_bench_schedules::{
    ExploreError, FailingSeed, ScheduleParameters, ScheduleSeries, Search, Survey,
};
use protocol_core::{LaunchError, Settings};
use serde::{Deserialize, Serialize};

use crate::known::Failures;
use crate::panic_places::Places;
use crate::schedule_files::{explain_finding, violation_finding};
use consensus_bench_compare::policy::{SafetyPolicy, Shard};
use consensus_bench_compare::verdict::{Fact, Finding, Omission, VerdictEffect};

/// Sweeps shrink nothing. Only a protocol's first finding is shrunk, later, when it is explained.
const SHRINK_BUDGET: usize = 0;
/// The number of schedules that are run at once: enough to keep all cores busy, and few enough to stop soon after a
/// violation.
const SCHEDULES_PER_GROUP: u64 = 100;
/// The number of varied schedules per plain one. More are needed because each tries only one size and one set of
/// settings.
const VARIED_PER_PLAIN: u64 = 10;
/// The timeout for one group of schedules, which normally takes seconds.
const GROUP_TIMEOUT: Duration = Duration::from_secs(3_600);

/// The results of the schedules of one scenario.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct BatchResult {
    /// The number of schedules that reached a verdict.
    pub(crate) schedules: u64,
    pub(crate) findings: Vec<FailingSeed>,
    /// The seeds that were cut off at the event limit.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) undecided: Vec<u64>,
}

/// A number of schedules of one kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Batch {
    pub(crate) series: ScheduleSeries,
    /// The number of Byzantine replicas in plain schedules.
    pub(crate) byzantine: usize,
    pub(crate) first_seed: u64,
    pub(crate) count: u64,
}

impl Batch {
    /// Returns all batches: plain schedules, as many with a Byzantine replica if the protocol tolerates one, varied and
    /// wide schedules. The number of wide schedules is `varied` if the protocol has rare settings, and otherwise
    /// `plain`.
    pub(crate) fn all(
        registration: &Registration,
        plain: u64,
        varied: u64,
    ) -> Result<Vec<Batch>, LaunchError> {
        let protocol = registration.protocol.descriptor();
        let settings = Settings::checked(registration.settings.clone(), &protocol)?;
        let tolerates_one = ScheduleParameters::of(&protocol).bears_a_liar(&protocol, &settings);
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
    pub(crate) fn for_policy(
        registration: &Registration,
        policy: &SafetyPolicy,
    ) -> Result<Vec<Batch>, LaunchError> {
        Batch::all(registration, policy.schedules, policy.schedules.saturating_mul(VARIED_PER_PLAIN))
    }

    /// Returns a shard's part of the seeds.
    pub(crate) fn for_shard(self, Shard { number, of }: Shard) -> Batch {
        let [first, end] = [number - 1, number]
            .map(|shards| (u128::from(self.count) * u128::from(shards) / u128::from(of)) as u64);
        Batch { first_seed: self.first_seed + first, count: end - first, ..self }
    }

    pub(crate) fn name(self) -> &'static str {
        match (self.series, self.byzantine) {
            (ScheduleSeries::Wide(_), _) => "wide schedules",
            (ScheduleSeries::Varied(_), _) => "varied schedules",
            (ScheduleSeries::Plain, 0) => "plain schedules",
            (ScheduleSeries::Plain, _) => "schedules with a Byzantine replica",
        }
    }

    /// Runs the schedules in groups with `explore`, until one violates a guarantee or a group is incomplete. A rare seed that is cut
    /// off is replaced by the next.
    pub(crate) fn run<E>(
        self,
        protocol: &str,
        progress: impl Fn(&str),
        mut explore: impl FnMut(Schedules) -> Result<BatchResult, E>,
    ) -> Result<BatchResult, E> {
        let mut all = BatchResult::default();
        let mut tried = 0;
        while all.schedules < self.count && all.findings.is_empty() {
            progress(&format!("safety/{protocol}: {} of {} {}", all.schedules, self.count, self.name()));
            let count = SCHEDULES_PER_GROUP.min(self.count - all.schedules);
            let BatchResult { schedules, findings, undecided } = explore(Schedules {
                protocol: protocol.into(),
                byzantine: self.byzantine,
                first_seed: self.first_seed + tried,
                count,
            })?;
            tried += count;
            all.schedules += schedules;
            all.findings = findings;
            let is_rare = self.series.tolerates_cut_offs(tried - all.schedules, tried);
            let was_stopped = schedules + (undecided.len() as u64) < count;
            if was_stopped || !(undecided.is_empty() || is_rare) {
                all.undecided = if is_rare { Vec::new() } else { undecided };
                break;
            }
        }
        Ok(all)
    }

    /// Returns the parts of the batch that are run at once.
    pub(crate) fn groups(self) -> impl Iterator<Item = Batch> {
        let from = move |done: u64| Batch {
            first_seed: self.first_seed + done,
            count: SCHEDULES_PER_GROUP.min(self.count - done),
            ..self
        };
        (0..self.count).step_by(SCHEDULES_PER_GROUP as usize).map(from)
    }

    /// Runs the seeds with `explore` although they fail, until a group is incomplete or ends after `until`.
    pub(crate) fn run_despite_failures<E>(
        self,
        until: Option<Instant>,
        protocol: &str,
        progress: impl Fn(&str),
        mut explore: impl FnMut(Schedules) -> Result<BatchResult, E>,
    ) -> Result<BatchResult, E> {
        let mut all = BatchResult::default();
        for Batch { byzantine, first_seed, count, .. } in self.groups() {
            progress(&format!(
                "safety/{protocol}: {} of {} {}",
                first_seed - self.first_seed,
                self.count,
                self.name()
            ));
            let group = explore(Schedules { protocol: protocol.into(), byzantine, first_seed, count })?;
            let was_stopped = group.schedules + (group.undecided.len() as u64) < count;
            all.schedules += group.schedules;
            all.findings.extend(group.findings);
            all.undecided.extend(group.undecided);
            if was_stopped || until.is_some_and(|until| Instant::now() >= until) {
                break;
            }
        }
        Ok(all)
    }

    /// Returns the failures among one side's results. Seeds that were cut off count only if they are too many.
    pub(crate) fn failures(self, all: &BatchResult, places: &Places, side: usize) -> Failures {
        let is_rare = self.series.tolerates_cut_offs(all.undecided.len() as u64, self.count);
        Failures::of(&all.findings, if is_rare { &[] } else { &all.undecided }, places, side)
    }

    /// Runs the batch in another program. Only the first finding for which `counts` returns true is kept, and it ends
    /// the batch.
    pub(crate) fn run_filtered<E: From<ChildError>>(
        self,
        program: &Path,
        protocol: &str,
        progress: impl Fn(&str),
        mut counts: impl FnMut(&FailingSeed) -> Result<bool, E>,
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
    pub(crate) fn run_with_command(
        self,
        command: impl Fn() -> Command,
        protocol: &str,
        progress: impl Fn(&str),
    ) -> Result<BatchResult, ChildError> {
        self.run(protocol, progress, |asked| self.request(command(), asked))
    }

    pub(crate) fn request(self, command: Command, asked: Schedules) -> Result<BatchResult, ChildError> {
        let program = PathBuf::from(command.get_program());
        let part = match self.series {
            ScheduleSeries::Plain => ChildRequest::Schedules,
            ScheduleSeries::Varied(_) => ChildRequest::VariedSchedules,
            ScheduleSeries::Wide(_) => ChildRequest::WideSchedules,
        };
        ask_within(command, &program, &part(asked), GROUP_TIMEOUT)
    }

    /// Returns the row of a seed, and the command that repeats it.
    pub(crate) fn row_and_command(self, protocol: &str, seed: u64) -> (String, String) {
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

    pub(crate) fn finding(
        self,
        protocol: &str,
        found: &FailingSeed,
        effect: VerdictEffect,
    ) -> Option<Finding> {
        let (row, command) = self.row_and_command(protocol, found.seed);
        violation_finding(&row, &found.violations, &command, effect)
    }

    /// Returns a finding for each seed that violated a guarantee or was cut off, with the command that repeats it.
    pub(crate) fn findings(
        self,
        protocol: &str,
        explored: &BatchResult,
        effect: VerdictEffect,
    ) -> Vec<Finding> {
        let broken = explored.findings.iter().filter_map(|found| self.finding(protocol, found, effect));
        let open = |&seed: &u64| {
            let (row, command) = self.row_and_command(protocol, seed);
            let reason =
                format!("no verdict: {}; `cargo consensus-bench {command}`", Survey::why_undecided());
            Finding::new(row, Fact::Omitted(Omission::Error), effect).because(reason)
        };
        broken.chain(explored.undecided.iter().map(open)).collect()
    }

    /// Adds the story to a seed's finding, and writes its files to `folder`.
    pub(crate) fn explain(
        self,
        finding: Finding,
        registration: &Registration,
        seed: u64,
        folder: &Path,
    ) -> Finding {
        let name = &registration.name;
        let protocol = &*registration.protocol;
        let Ok(settings) = Settings::checked(registration.settings.clone(), &protocol.descriptor()) else {
            return finding;
        };
        let plan = ScheduleParameters {
            seed,
            liars: self.byzantine,
            ..ScheduleParameters::of(&protocol.descriptor())
        };
        explain_finding(
            finding,
            &Search { name, protocol, settings: &settings, plan, series: self.series },
            registration,
            folder,
        )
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
    let plan = ScheduleParameters {
        seed: asked.first_seed,
        liars: asked.byzantine,
        ..ScheduleParameters::of(&protocol.descriptor())
    };
    let search = Search { name: &registration.name, protocol, settings: &settings, plan, series };
    let Survey { report, undecided, error } = search.survey(asked.count, SHRINK_BUDGET)?;
    error.into_iter().for_each(report_error);
    Ok(BatchResult { schedules: report.seeds - undecided.len() as u64, findings: report.findings, undecided })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rare_cut_offs_are_replaced_and_frequent_ones_reported() {
        let run = |series, one_in: u64| {
            let explore = |Schedules { first_seed, count, .. }| {
                let undecided: Vec<_> =
                    (first_seed..first_seed + count).filter(|seed| seed % one_in == 1).collect();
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
        let plain = ScheduleSeries::Plain;
        let varied = ScheduleSeries::Varied(None);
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
        assert_eq!(seeds, (0..250).collect::<Vec<_>>());
    }
}
