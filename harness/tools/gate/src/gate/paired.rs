//! Tier 2: compares the timings of base and head. Every benchmark is screened with a few pairs of processes. Suspicious
//! ones get fresh pairs, and only these decide. A comparison of the base with its own copy shows whether the machine is
//! quiet enough for any verdict.

pub(super) mod aged_and_durable;
mod judging;
mod unmeasured;

use std::path::Path;
use std::process::Command;

use consensus_bench_data::child::{QUICK, output_of};
use consensus_bench_data::named_manifests;
use consensus_bench_data::scenario::USUAL_SEED;
use consensus_bench_data::store::write_stripped;
use consensus_bench_paired::interleave::{
    Round, RoundPurpose, RoundsDesign, Screening, ScreeningResult, Sides, screen_and_confirm,
};
use consensus_bench_paired::{
    Block, BlockProgram, BlockPrograms, BlockSpec, PAIRED_METRICS, PairError, calibrate_commits, run_block,
};
use consensus_bench_run::run::{stoppable, time_limit};

use self::judging::ProtocolRounds;
pub(super) use self::judging::paired_finding;
pub use self::unmeasured::blocked_unmeasured;
use super::error::GateError;
use super::sides::BuiltPrograms;
use super::tiers::{Gate, empty_report, status_after_skipping, violation_report};
use crate::noise::{NOISE_FILE, Noise};
use crate::policy::Policy;
pub use crate::policy::row;
use crate::report::{Control, Finding, FindingVerdict, Tier, TierReport, VerdictEffect};

const BASE: &str = "base";
const HEAD: &str = "head";
const COPY: &str = "copy";
/// The bytes that precede the linker's build id, and the length of that id.
const BUILD_ID_PREFIX: &[u8] = b"\x03\0\0\0GNU\0";
const BUILD_ID_BYTES: usize = 20;
/// The build folders of the two sides, as they appear in the programs.
const BUILD_FOLDERS: [&[u8]; 2] = [b"/gate/base/", b"/gate/head/"];
/// The reason given when there are fewer rounds than the policy requires.
const OUT_OF_TIME_REASON: &str = "the time budget ran out (`minutes` in [budget] of the policy)";
/// Clients of the closed loop.
pub const CLIENTS: usize = 64;

/// A paired comparison: two programs, and the protocols to compare.
#[derive(Clone, Debug)]
pub struct ProgramComparison<'a> {
    /// The program of the base commit.
    pub base: &'a Path,
    /// A byte-identical copy of the base's program.
    pub copy: &'a Path,
    /// The program of the head.
    pub head: &'a Path,
    /// The protocols that both programs have.
    pub protocols: &'a [String],
    /// The measured noise of this machine, if any.
    pub noise: Option<&'a Noise>,
    /// The policy.
    pub policy: &'a Policy,
    /// Seed of the order of processes.
    pub seed: u64,
}

impl<'a> ProgramComparison<'a> {
    /// Creates a comparison for recorded rounds, without programs or noise data.
    fn for_recorded_rounds(protocols: &'a [String], policy: &'a Policy, seed: u64) -> Self {
        let none = Path::new("");
        ProgramComparison { base: none, copy: none, head: none, protocols, noise: None, policy, seed }
    }
}

/// The result of a comparison.
#[derive(Clone, Debug, PartialEq)]
pub struct ComparisonOutcome {
    /// A finding per protocol and metric.
    pub findings: Vec<Finding>,
    /// The comparison of the base with its copy.
    pub control: Control,
    /// Additional notes for the report.
    pub notes: Vec<String>,
    /// The largest shift of CPU time between the base and its copy.
    noise_of_cpu_time: f64,
    /// The rows that there was no time to measure.
    left_out: Vec<String>,
}

impl Gate<'_> {
    pub(super) fn paired(&mut self, progress: &impl Fn(&str)) -> Result<TierReport, GateError> {
        match self.build_programs(progress)? {
            // With manifests, identical copies of this program may start different replica programs.
            Some(built) if named_manifests::all().is_empty() && is_same_program(&built.base, &built.head) => {
                let protocols = closed_loop_protocols(&built.head, HEAD)?;
                let judged =
                    protocols.iter().filter(|name| self.is_reached(name)).count() * PAIRED_METRICS.len();
                let notes =
                    vec!["base and head are the same program, byte for byte: nothing was measured".into()];
                Ok(TierReport { judged, notes, ..empty_report(Tier::Paired) })
            }
            Some(built) => self.run_paired_tier(&built, progress),
            None => {
                let reason = "there is no base: give one with `--base`".into();
                self.nothing_to_compare(Tier::Paired, reason, false)
            }
        }
    }

    pub(super) fn run_paired_tier(
        &mut self,
        built: &BuiltPrograms,
        progress: &impl Fn(&str),
    ) -> Result<TierReport, GateError> {
        let (policy, until) = (&self.options.policy, self.time.deadline_for(Tier::Paired));
        let of_base = list_protocols(&built.base, BASE)?;
        let mut protocols = Vec::from_iter(self.suite.all().iter().filter(|one| self.is_reached(&one.name)));
        let of_head = list_protocols(&built.head, HEAD)?;
        protocols.retain(|one| {
            [&of_base, &of_head].iter().all(|side| side.iter().any(|(name, _)| *name == one.name))
        });
        let names =
            Vec::from_iter(protocols.iter().flat_map(|one| aged_and_durable::metric_names(&one.name)));
        self.record_names(Tier::Paired, names.iter().map(|(row, metric)| (row.as_str(), *metric)));
        let mut report = self.run_closed_loops(built, progress)?.0;
        if report.findings.iter().all(|finding| finding.verdict != FindingVerdict::Unsafe) {
            let (findings, notes) = aged_and_durable::judge(&protocols, built, policy, until, progress);
            report.judged += findings.iter().filter(|finding| finding.shift.is_some()).count();
            report.findings.extend(findings);
            report.notes.extend(notes);
        }
        Ok(report)
    }

    /// Runs the closed-loop comparisons. Returns the report, and the largest shift of CPU time between the base and its
    /// copy.
    pub(super) fn run_closed_loops(
        &mut self,
        built: &BuiltPrograms,
        progress: &impl Fn(&str),
    ) -> Result<(TierReport, f64), GateError> {
        let policy = &self.options.policy;
        let noise = Noise::read(&self.store.machine_file(NOISE_FILE), &self.store.fingerprint)?;
        let (of_base, of_head) =
            (closed_loop_protocols(&built.base, BASE)?, closed_loop_protocols(&built.head, HEAD)?);
        let rows: Vec<String> = of_base.iter().chain(&of_head).map(|name| row(name)).collect();
        let names = rows.iter().flat_map(|row| PAIRED_METRICS.map(|(metric, ..)| (row.as_str(), metric)));
        self.record_names(Tier::Paired, names);
        let measured = |name: &&String| self.is_reached(name);
        let both: Vec<String> =
            of_head.iter().filter(|name| of_base.contains(name)).filter(measured).cloned().collect();
        let comparison = ProgramComparison {
            base: &built.base,
            copy: &built.copy,
            head: &built.head,
            protocols: &both,
            noise: noise.as_ref(),
            policy,
            seed: USUAL_SEED,
        };
        // The limit does not cut the comparison off. The comparison only uses it to plan its rounds.
        let limit = self.time.deadline_for(Tier::Paired);
        let found = stoppable(Some(limit), || judge_programs(&comparison, progress));
        let found = match found.unwrap_or(Err(PairError::Interrupted)) {
            Err(PairError::Unsafe { arm, protocol, reason }) if arm == HEAD => {
                return Ok((violation_report(Tier::Paired, &row(&protocol), reason, policy), 0.0));
            }
            found => found?,
        };
        let mut findings = found.findings;
        let only = |these: &[String], others: &[String], verdict, reason: &str| -> Vec<Finding> {
            let missing = these.iter().filter(|name| !others.contains(name)).filter(measured);
            let finding = |name: &String| {
                let effect = policy.ruling(Tier::Paired, &row(name), "").effect;
                let row = Finding::about(&row(name), effect);
                Finding { verdict, reason: Some(reason.to_string()), ..row }
            };
            missing.map(finding).collect()
        };
        findings.extend(only(&of_base, &of_head, FindingVerdict::Missing, "this benchmark no longer exists"));
        findings.extend(only(&of_head, &of_base, FindingVerdict::New, "the base has no such protocol"));
        findings.retain(|finding| finding.effect != VerdictEffect::Ignore);
        // A protocol that the base lacks was not compared with anything.
        let judged = findings.iter().filter(|finding| finding.verdict != FindingVerdict::New).count();
        let (control, notes) = (Some(found.control), found.notes);
        let status = status_after_skipping(Tier::Paired, &found.left_out, policy);
        Ok((
            TierReport { status, judged, findings, control, notes, ..empty_report(Tier::Paired) },
            found.noise_of_cpu_time,
        ))
    }
}

/// Returns whether two programs are identical in everything that runs, as after a change to comments.
pub(super) fn is_same_program(one: &Path, other: &Path) -> bool {
    let Ok(folder) = tempfile::tempdir() else { return false };
    let stripped = |program: &Path, name: &str| {
        let path = folder.path().join(name);
        write_stripped(program, &path).ok().map(|_| path)
    };
    stripped(one, BASE)
        .zip(stripped(other, HEAD))
        .is_some_and(|(one, other)| are_stripped_identical(&one, &other))
}

/// Returns whether two programs without debug sections are identical in everything that runs.
pub fn are_stripped_identical(one: &Path, other: &Path) -> bool {
    let contents = std::fs::read(one).ok().zip(std::fs::read(other).ok());
    contents.is_some_and(|(one, other)| one == other || differ_only_in_build_ids(&one, &other))
}

/// Returns whether two programs differ only in the linker's build id and the build folder, whose path is equally long
/// on both sides.
fn differ_only_in_build_ids(one: &[u8], other: &[u8]) -> bool {
    let around = |bytes: &[u8], index: usize, before: usize, after: usize, wanted: &[u8]| {
        let part = &bytes[index.saturating_sub(before)..(index + after).min(bytes.len())];
        part.windows(wanted.len()).any(|window| window == wanted)
    };
    let is_name = |index: usize| {
        around(one, index, BUILD_ID_PREFIX.len() + BUILD_ID_BYTES - 1, 0, BUILD_ID_PREFIX)
            || (around(one, index, BUILD_FOLDERS[0].len(), BUILD_FOLDERS[0].len(), BUILD_FOLDERS[0])
                && around(other, index, BUILD_FOLDERS[1].len(), BUILD_FOLDERS[1].len(), BUILD_FOLDERS[1]))
    };
    let differs = |(index, (one, other)): (usize, (&u8, &u8))| (one != other).then_some(index);
    one.len() == other.len() && one.iter().zip(other).enumerate().filter_map(differs).all(is_name)
}

/// Returns the protocols that a program knows and that can be measured in a closed loop.
fn closed_loop_protocols(program: &Path, side: &str) -> Result<Vec<String>, GateError> {
    Ok(list_protocols(program, side)?
        .into_iter()
        .filter_map(|(name, has_closed_loop)| has_closed_loop.then_some(name))
        .collect())
}

/// Returns all protocols that a program knows, each with whether it can be measured in a long closed loop.
pub(super) fn list_protocols(program: &Path, side: &str) -> Result<Vec<(String, bool)>, GateError> {
    let no_list = |reason: String| PairError::NoBlock { arm: side.into(), reason };
    let output = output_of(Command::new(program).args(["list", "--format", "json"]), QUICK)
        .map_err(|source| PairError::NotStarted { program: program.into(), source })?;
    if output.status.code().is_none() {
        let reason = format!("it crashed at startup ({}): build it again; {}", output.status, output.stderr);
        return Err(
            PairError::NotStarted { program: program.into(), source: std::io::Error::other(reason) }.into()
        );
    }
    if !output.status.success() {
        return Err(no_list(output.reason()).into());
    }
    let listed: serde_json::Value =
        serde_json::from_slice(&output.stdout).map_err(|error| no_list(error.to_string()))?;
    let protocols = listed["protocols"].as_array().ok_or_else(|| no_list("it lists no protocols".into()))?;
    let listed = |protocol: &serde_json::Value| {
        Some((protocol["name"].as_str()?.to_string(), protocol["closed_loop"] != false))
    };
    Ok(protocols.iter().filter_map(listed).collect())
}

/// Measures and judges a comparison. `progress` is called with the current step.
pub fn judge_programs(
    comparison: &ProgramComparison<'_>,
    progress: impl Fn(&str),
) -> Result<ComparisonOutcome, PairError> {
    let policy = &comparison.policy.paired;
    let side =
        |name: &str, program: &Path| BlockProgram { name: name.into(), program: program.into(), burn: 0 };
    let base = side(BASE, comparison.base);
    let arms = vec![base.clone(), side(HEAD, comparison.head), side(COPY, comparison.copy)];
    let programs = BlockPrograms { arms, seed: comparison.seed };
    let benches = ProtocolRounds::new(comparison);
    let mut specs = Vec::new();
    for &protocol in &benches.protocols {
        progress(&format!("paired/{protocol}: measuring the time per commit"));
        let commits = calibrate_commits(&base, protocol, CLIENTS, policy.block_ms)?;
        specs.push(BlockSpec { protocol: protocol.into(), clients: CLIENTS, commits, burn: 0 });
    }
    let design = RoundsDesign {
        comparisons: specs.len(),
        seed: comparison.seed,
        screen_rounds: policy.screen_pairs,
        max_screen_rounds: policy.screen_pairs,
        confirm_rounds: policy.confirm_pairs,
        warms_up: true,
        until: time_limit(),
    };
    let mut builds = ProgramRunner { benches, programs, specs, progress: &progress };
    let schedule = screen_and_confirm(&mut builds, &design)?;
    if !schedule.interrupted.is_empty() {
        return Err(PairError::Interrupted);
    }
    let mut outcome = builds.benches.outcome();
    outcome.left_out =
        schedule.left_out.iter().map(|(index, _)| row(&builds.specs[*index].protocol)).collect();
    outcome.notes.extend(schedule.left_out.iter().map(|(index, took)| {
        let (row, seconds) = (row(&builds.specs[*index].protocol), took.as_secs_f64());
        format!("{row}: not measured: a round takes {seconds:.0} s: {OUT_OF_TIME_REASON}")
    }));
    let usual = policy.confirm_pairs;
    outcome.notes.extend(
        schedule
            .shortened_to
            .map(|fewest| format!("{fewest} pairs instead of {usual}: {OUT_OF_TIME_REASON}")),
    );
    Ok(outcome)
}

/// Base, head and copy as the sides of one comparison for each protocol.
struct ProgramRunner<'a> {
    benches: ProtocolRounds<'a>,
    programs: BlockPrograms,
    specs: Vec<BlockSpec>,
    progress: &'a dyn Fn(&str),
}

impl Sides for ProgramRunner<'_> {
    type Block = Block;
    type Error = PairError;

    fn sides(&self, _: RoundPurpose) -> usize {
        self.programs.arms.len()
    }

    fn announce(&self, Round { comparison, stage, index, count, .. }: Round) {
        let stage = match stage {
            RoundPurpose::WarmUp => "warm up",
            RoundPurpose::Screen => "screen",
            RoundPurpose::Confirm => "confirm",
        };
        let protocol = &self.specs[comparison].protocol;
        (self.progress)(&format!("paired/{protocol}: {stage}, pair {} of {count}", index + 1));
    }

    fn measure(&mut self, round: Round, side: usize) -> Result<Option<Block>, PairError> {
        run_block(&self.programs.arms[side], &self.specs[round.comparison]).map(Some)
    }

    fn record(&mut self, round: Round, blocks: Vec<Block>) {
        self.benches.record(round.comparison, round.stage, blocks);
    }
}

impl Screening for ProgramRunner<'_> {
    fn look(&self, comparisons: &[usize]) -> Vec<ScreeningResult> {
        comparisons.iter().map(|&index| self.benches.look(index)).collect()
    }

    fn rounds_to_confirm(&self, comparison: usize, _: usize) -> usize {
        self.benches.confirm_rounds_needed(comparison)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_build_id_and_folder_may_differ() {
        let program = |folder: &str, id: u8, code: u8| {
            let text = format!("/x/gate/{folder}/harness");
            [b"elf", BUILD_ID_PREFIX, &[id; BUILD_ID_BYTES], &[code], b"0123456789abcdef", text.as_bytes()]
                .concat()
        };
        let base = program("base", 1, 7);
        assert!(differ_only_in_build_ids(&base, &program("head", 2, 7)));
        assert!(!differ_only_in_build_ids(&base, &program("head", 2, 8)));
        assert!(!differ_only_in_build_ids(&base, &base[1..]));
    }
}
