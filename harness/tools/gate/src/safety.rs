//! Tier 0: runs seeded fault schedules for every protocol: plain ones with and without a Byzantine replica, varied ones
//! and wide ones. The seeds are fixed, so a change that violates a guarantee under one of them is always reported.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Instant;

use consensus_bench_compare::request::Schedules;
use consensus_bench_explore::check_determinism_of;
use consensus_bench_load::interrupt;
use consensus_bench_run::place::is_server;
use consensus_bench_run::stoppable;
use consensus_bench_run::suite::Registration;
use consensus_bench_schedules::{ExploreError, FINDINGS, Violation, out_of_reach};
use protocol_core::LaunchError;

use crate::accepted::Acceptances;
use crate::base_schedules::{Base, Comparison, TIME_FOR_FAILING_SEEDS};
use crate::batch::{Batch, BatchResult, run_schedules};
use crate::error::GateError;
use crate::known::{Kind, KnownFailures};
use crate::schedule_files::{SafetyResults, keep_last_stories, replay_committed};
use crate::tiers::{Gate, UNREACHED_REASON, is_certain_violation};
use consensus_bench_compare::policy::{SafetyPolicy, Shard};
use consensus_bench_compare::verdict::{
    Fact, Finding, Omission, Tier, TierReport, TierStatus, VerdictEffect,
};

impl Gate<'_> {
    pub(crate) fn safety(&mut self, progress: &impl Fn(&str)) -> Result<TierReport, GateError> {
        let policy = &self.options.policy.safety;
        if policy.schedules == 0 {
            let reason = "the policy requests no fault schedules: `[safety]` has `schedules = 0`";
            return Ok(TierReport::new(Tier::Safety).omitted(Omission::TurnedOff, reason));
        }
        let mut found = SafetyResults::default();
        let ended = stoppable(None, || self.run_files_and_seeds(&mut found, progress));
        keep_last_stories(&mut found.findings, |one| self.accepted.excuse_for(Tier::Safety, one).is_none());
        let has_violation = found.findings.iter().any(is_certain_violation);
        let report = safety_report(found.judged, found.findings, found.notes);
        match ended {
            Ok(Ok(None)) => Ok(report),
            Ok(Ok(Some(status))) => Ok(TierReport { status, ..report }),
            Ok(Err(error)) if has_violation => Ok(report.omitted(Omission::Error, error.to_string())),
            Ok(Err(error)) => Err(error.into()),
            Err(_) => Ok(report.omitted(Omission::Interrupted, "interrupted")),
        }
    }

    /// Runs the committed schedules and the seeds. Results are added to `found` at once, so that they outlast an error
    /// or an interrupt. Returns the tier's status if it did not run to its end.
    fn run_files_and_seeds(
        &mut self,
        found: &mut SafetyResults,
        progress: &impl Fn(&str),
    ) -> Result<Option<TierStatus>, ExploreError> {
        let policy = &self.options.policy.safety;
        let shard = self.options.policy.shard();
        let reached: Vec<_> = self.suite.all().iter().filter(|one| self.is_reached(&one.name)).collect();
        let tolerates_known = self.tolerates_known();
        let asked = &self.options.protocols;
        let accounted_for: Vec<String> =
            self.all_protocols.iter().chain(self.accepted.removed_protocols()).cloned().collect();
        let mut base = tolerates_known.then_some(Base {
            sides: &mut self.sides,
            time: &mut self.time,
            protocols: &accounted_for,
        });
        let is_asked_for = |name: &str| asked.is_empty() || asked.iter().any(|asked| asked == name);
        let is_known = |path: &Path, protocol: &str, violations: &[_]| {
            base.as_mut().map_or(Ok(false), |base| base.fails_too(path, protocol, violations, progress))
        };
        if let Err(reason) =
            replay_committed(self.suite, self.store, is_asked_for, is_known, policy.effect, found)
        {
            return Ok(Some(TierStatus::Omitted(Omission::Error, reason)));
        }
        if reached.is_empty() && found.judged == 0 {
            return Ok(Some(TierStatus::Omitted(Omission::Unreached, UNREACHED_REASON.into())));
        }
        let folder = self.store.home.join(FINDINGS);
        let mut seeds = SeedRunner { policy, shard, accepted: &self.accepted, folder: Some(&folder), base };
        seeds.judge(&reached, found, progress)?;
        found.notes.extend(shard.map(|Shard { number, of }| {
            format!("this is shard {number} of {of}, and covers only its part of the seeds")
        }));
        found.notes.extend(
            found
                .findings
                .iter()
                .all(|found| found.effect != VerdictEffect::Block)
                .then(|| describe_coverage_gaps(&reached))
                .flatten(),
        );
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
    let gaps: Vec<_> = gaps.iter().map(|(gap, names)| format!("{gap} ({})", names.join(", "))).collect();
    (!gaps.is_empty()).then(|| format!("not covered: {}", gaps.join("; ")))
}

/// Builds the tier's report. A cut-off schedule is no violation, but fails the tier, so that a change that causes a
/// message storm does not pass.
fn safety_report(judged: usize, findings: Vec<Finding>, notes: Vec<String>) -> TierReport {
    let open =
        findings.iter().find(|found| found.omission().is_some() && found.effect == VerdictEffect::Block);
    let status = open.map_or(TierStatus::Ran, |open| {
        TierStatus::Omitted(Omission::Error, open.reason.clone().unwrap_or_default())
    });
    TierReport { status, judged, findings, notes, ..TierReport::new(Tier::Safety) }
}

/// The seeds of one run of the tier.
struct SeedRunner<'a, 'c> {
    policy: &'a SafetyPolicy,
    shard: Option<Shard>,
    /// The accepted findings, which do not stop a protocol's seeds.
    accepted: &'a Acceptances,
    /// The folder for the files of findings. If it is given, each protocol's first new finding is explained.
    folder: Option<&'a Path>,
    /// The base, if its own violations do not block.
    base: Option<Base<'a, 'c>>,
}

/// What is known of one protocol from its earlier batches.
#[derive(Default)]
struct Knowledge {
    failures: KnownFailures,
    kinds_of_base: BTreeSet<Kind>,
    /// Whether the change adds the protocol. All its batches then run, so that one entry can accept all kinds of its failures.
    is_added: bool,
    /// The number of seeds whose failures are accepted.
    accepted: u64,
}

impl SeedRunner<'_, '_> {
    fn judge(
        &mut self,
        protocols: &[&Registration],
        SafetyResults { judged, findings, notes }: &mut SafetyResults,
        progress: &impl Fn(&str),
    ) -> Result<(), ExploreError> {
        for registration in protocols {
            // Launch the protocol within a schedule first, so that a panic or a hang during the launch is a finding.
            match self.run_all(registration, findings, progress) {
                Ok(schedules) => *judged += schedules as usize,
                Err(error) => match registration.simulates() {
                    Err(why @ LaunchError::NotSimulated { .. }) => {
                        let name = &registration.name;
                        let base = self.base.as_mut().filter(|_| !is_server(&*registration.protocol));
                        if base.is_some_and(|base| base.simulates(name, progress)) {
                            let reason = format!("{why}, although the base can");
                            findings.push(without_verdict(name, reason, self.policy.effect));
                        } else {
                            notes.push(format!("not explored: {why}"));
                        }
                    }
                    _ => return Err(error),
                },
            }
        }
        Ok(())
    }

    /// Runs the batches of a protocol up to the first new finding, and returns how many schedules had a verdict.
    fn run_all(
        &mut self,
        registration: &Registration,
        findings: &mut Vec<Finding>,
        progress: &impl Fn(&str),
    ) -> Result<u64, ExploreError> {
        // Without determinism, neither a pass nor a finding would be meaningful.
        if let Some(what) = check_determinism_of(registration)? {
            let reason = format!("{}: {what}", registration.name);
            findings.push(without_verdict(&registration.name, reason, self.policy.effect));
            return Ok(0);
        }
        let mut schedules = 0;
        let mut known = Knowledge::default();
        for batch in Batch::for_policy(registration, self.policy)? {
            let batch = self.shard.map_or(batch, |shard| batch.for_shard(shard));
            let explored = self.run(batch, registration, &mut known, findings, progress)?;
            schedules += explored.schedules;
            if !explored.findings.is_empty() && !known.is_added {
                break;
            }
        }
        let name = &registration.name;
        let of_known = known.failures.finding(name, schedules);
        if (of_known.is_some() || known.accepted > 0)
            && !known.failures.has_a_pass_among(schedules.saturating_sub(known.accepted))
        {
            let reason =
                format!("{name} passes no schedule, so a new bug could not show: repair the known one first");
            findings.push(without_verdict(name, reason, self.policy.effect));
        }
        findings.extend(of_known);
        Ok(schedules)
    }

    /// Runs a batch and adds its findings to `findings`. The returned findings exclude the accepted and the known ones.
    fn run(
        &mut self,
        batch: Batch,
        registration: &Registration,
        known: &mut Knowledge,
        findings: &mut Vec<Finding>,
        progress: &impl Fn(&str),
    ) -> Result<BatchResult, ExploreError> {
        let name = &registration.name;
        let effect = self.policy.effect;
        let accepted = self.accepted;
        // A group may be asked for twice: up to the first finding, and then for the comparison with the base.
        let mut done = BTreeMap::<_, BatchResult>::new();
        let mut excused = Vec::new();
        let mut explore = |asked: Schedules| {
            if let Some(explored) = done.get(&(asked.first_seed, asked.count)) {
                return Ok(explored.clone());
            }
            let mut explored = run_schedules(registration, &asked, batch.series)?;
            explored.findings.retain(|found| {
                let finding = batch.finding(name, found, effect);
                let finding = finding.filter(|one| accepted.excuse_for(Tier::Safety, one).is_some());
                finding.map(|finding| excused.push(finding)).is_none()
            });
            done.insert((asked.first_seed, asked.count), explored.clone());
            Ok::<_, ExploreError>(explored)
        };
        let mut batch = batch;
        let mut explored = batch.run(name, progress, &mut explore)?;
        let mut why_new = None;
        let has_failed =
            !(explored.findings.is_empty() && explored.undecided.is_empty() || interrupt::requested());
        if let Some(base) = self.base.as_mut().filter(|_| has_failed) {
            let until = Instant::now() + TIME_FOR_FAILING_SEEDS;
            let mut all = batch.run_despite_failures(Some(until), name, progress, &mut explore)?;
            // A schedule that can't be simulated shows no bug that could be known.
            if let Some(violation) =
                all.findings.iter().flat_map(|found| &found.violations).find(is_not_simulated)
            {
                findings.push(without_verdict(name, violation.what.clone(), effect));
                return Ok(all);
            }
            let ran = all.schedules + all.undecided.len() as u64;
            if Instant::now() >= until {
                known.failures.left_out += batch.count - ran;
                batch.count = ran;
            }
            match base.compare(batch, name, &all, &mut known.kinds_of_base, progress) {
                Ok(Comparison::Known { head, base }) => {
                    known.failures.add(&head, &base, |seed| batch.row_and_command(name, seed).1);
                    explored = BatchResult { schedules: ran, ..BatchResult::default() };
                }
                Ok(Comparison::New(blame)) => {
                    all.findings.retain(|found| blame.seeds.contains(&found.seed));
                    all.undecided.retain(|seed| blame.seeds.contains(seed));
                    explored = all;
                    why_new = Some(blame.reason);
                }
                Ok(Comparison::NoBase) => {
                    explored = all;
                    known.is_added = true;
                    why_new = Some("the base has no such protocol".into());
                }
                Err(why) => {
                    why_new = Some(format!(
                        "the base could not be compared: {}",
                        why.lines().next().unwrap_or_default()
                    ))
                }
            }
        }
        known.accepted += excused.len() as u64;
        findings.append(&mut excused);
        let mut found = batch.findings(name, &explored, effect).into_iter();
        let is_told = findings
            .iter()
            .any(|one| one.row.protocol() == name && one.schedule().is_some_and(|one| one.remark.is_some()));
        if let Some((first, folder)) = explored.findings.first().zip(self.folder).filter(|_| !is_told) {
            progress(&format!("safety/{name}: shrinking seed {}", first.seed));
            let explained = found.next().map(|one| batch.explain(one, registration, first.seed, folder));
            findings.extend(explained.map(|one| with_remark(one, why_new)));
        }
        findings.extend(found);
        if explored.findings.is_empty() && explored.undecided.is_empty() && explored.schedules < batch.count {
            let reason =
                format!("incomplete: {} of {} {} were run", explored.schedules, batch.count, batch.name());
            findings.push(without_verdict(name, reason, effect));
        }
        Ok(explored)
    }
}

/// Returns the finding of a protocol whose schedules allow no verdict. It fails the tier if `effect` blocks.
fn without_verdict(protocol: &str, reason: String, effect: VerdictEffect) -> Finding {
    Finding::new(format!("safety/{protocol}"), Fact::Omitted(Omission::Error), effect).because(reason)
}

/// Returns whether a host has ended a schedule, because the library did something that it can't simulate.
fn is_not_simulated(violation: &&Violation) -> bool {
    violation.what.contains(LaunchError::NOT_SIMULATED)
}

/// Adds a remark on the base to a finding's schedule.
fn with_remark(mut finding: Finding, remark: Option<String>) -> Finding {
    finding.schedule_mut().into_iter().for_each(|schedule| schedule.remark = remark.clone());
    finding
}

#[cfg(test)]
mod tests {
    use super::*;
    use consensus_bench_compare::verdict::Objection;

    #[test]
    fn a_schedule_that_was_cut_off_is_neither_a_pass_nor_a_violation() {
        let verdict = |effect| {
            let open = without_verdict("a", "it was cut off".into(), effect);
            Objection::of_tiers(&[safety_report(99, vec![open], Vec::new())]).pop()
        };
        assert_eq!(verdict(VerdictEffect::Block), Some(Objection::Unfinished));
        assert_eq!(verdict(VerdictEffect::Warn), None);
    }
}
