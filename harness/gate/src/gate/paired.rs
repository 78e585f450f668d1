//! Tier 2: base and head side by side. Every benchmark gets a few pairs of processes; those that look suspicious
//! get fresh ones, and only these decide. The base against its own copy shows whether the machine allows any
//! verdict.

mod judging;
mod unmeasured;

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use consensus_bench_data::scenario::USUAL_SEED;
use consensus_bench_data::store::write_stripped;
use consensus_bench_run::run::{stoppable, time_limit};

use self::judging::{benches_of, judge_rounds, pairs_to_confirm, suspects_of};
pub use self::unmeasured::blocked_unmeasured;
use super::error::GateError;
use super::sides::Built;
use super::tiers::{Gate, broken_promise, ran};
use crate::pair::{
    Arm, Arms, BlockSpec, Blocks, NOISE_FILE, Noise, PAIRED_METRICS, PairError, calibrate_commits, run_round,
};
use crate::policy::Policy;
use crate::report::{Control, Effect, Finding, FindingVerdict, Tier, TierReport};

const BASE: &str = "base";
const HEAD: &str = "head";
const COPY: &str = "copy";
/// What a linker writes before its id of a build, and how long that is.
const BUILD_ID: &[u8] = b"\x03\0\0\0GNU\0";
const BUILD_ID_BYTES: usize = 20;
/// Where the sides are built, as programs know it.
const FOLDERS: [&[u8]; 2] = [b"/gate/base/", b"/gate/head/"];
/// Fewer rounds can't tell a regression from chance.
const FEWEST_ROUNDS: usize = 8;
/// What is done about it.
const NO_TIME: &str = "there was no time for more (`minutes` in [budget] of the policy)";
/// Clients of the closed loop.
pub const CLIENTS: usize = 64;

/// Two programs, and what to compare of them.
#[derive(Clone, Debug)]
pub struct Contest<'a> {
    /// The program of the base commit.
    pub base: &'a Path,
    /// A byte copy of it.
    pub copy: &'a Path,
    /// The program of the head.
    pub head: &'a Path,
    /// Protocols that both have.
    pub protocols: &'a [String],
    /// What is known about this machine's noise.
    pub noise: Option<&'a Noise>,
    /// The policy.
    pub policy: &'a Policy,
    /// Seed of the order of processes.
    pub seed: u64,
}

impl<'a> Contest<'a> {
    /// Over rounds that are recorded already, without programs and on a machine that nobody measured.
    fn of_records(protocols: &'a [String], policy: &'a Policy, seed: u64) -> Self {
        let none = Path::new("");
        Contest { base: none, copy: none, head: none, protocols, noise: None, policy, seed }
    }
}

/// What a contest came to.
#[derive(Clone, Debug, PartialEq)]
pub struct Outcome {
    /// A finding per protocol and metric.
    pub findings: Vec<Finding>,
    /// The base against its copy.
    pub control: Control,
    /// What else is to be said.
    pub notes: Vec<String>,
}

impl Gate<'_> {
    pub(super) fn paired(&mut self, progress: &impl Fn(&str)) -> Result<TierReport, GateError> {
        match self.built(progress)? {
            Some(built) if is_same_program(&built.base, &built.head) => {
                let judged = protocols_of(&built.head, HEAD)?.len() * PAIRED_METRICS.len();
                let notes =
                    vec!["base and head are the same program, byte for byte: nothing was measured".into()];
                Ok(TierReport { judged, notes, ..ran(Tier::Paired) })
            }
            Some(built) => self.contest(&built, progress),
            None => {
                let reason = "there is no base: give one with `--base`".into();
                self.nothing_to_compare(Tier::Paired, reason, false)
            }
        }
    }

    pub(super) fn contest(
        &mut self,
        built: &Built,
        progress: &impl Fn(&str),
    ) -> Result<TierReport, GateError> {
        let policy = &self.options.policy;
        let noise = Noise::read(&self.store.machine_file(NOISE_FILE), &self.store.fingerprint)?;
        let (of_base, of_head) = (protocols_of(&built.base, BASE)?, protocols_of(&built.head, HEAD)?);
        let rows: Vec<String> = of_base.iter().chain(&of_head).map(|name| row(name)).collect();
        let names = rows.iter().flat_map(|row| PAIRED_METRICS.map(|(metric, ..)| (row.as_str(), metric)));
        self.remember(Tier::Paired, names);
        let measured = |name: &&String| self.asks_for(name);
        let both: Vec<String> =
            of_head.iter().filter(|name| of_base.contains(name)).filter(measured).cloned().collect();
        let contest = Contest {
            base: &built.base,
            copy: &built.copy,
            head: &built.head,
            protocols: &both,
            noise: noise.as_ref(),
            policy,
            seed: USUAL_SEED,
        };
        // Nothing in a contest is cut off: it plans its rounds by this.
        let limit = self.time.end_of(Tier::Paired);
        let found = stoppable(Some(limit), || judge_contest(&contest, progress));
        let found = match found.unwrap_or(Err(PairError::Interrupted)) {
            Err(PairError::Unsafe { arm, protocol, reason }) if arm == HEAD => {
                return Ok(broken_promise(Tier::Paired, &row(&protocol), reason, policy));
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
        findings.extend(only(&of_base, &of_head, FindingVerdict::Missing, "this benchmark is gone"));
        findings.extend(only(&of_head, &of_base, FindingVerdict::New, "the base has no such protocol"));
        findings.retain(|finding| finding.effect != Effect::Ignore);
        // What the base does not have was not compared with anything.
        let judged = findings.iter().filter(|finding| finding.verdict != FindingVerdict::New).count();
        let (control, notes) = (Some(found.control), found.notes);
        Ok(TierReport { judged, findings, control, notes, ..ran(Tier::Paired) })
    }
}

/// Whether two programs differ in nothing that runs, as after a change of comments.
pub(super) fn is_same_program(one: &Path, other: &Path) -> bool {
    let Ok(folder) = tempfile::tempdir() else { return false };
    let content = |program: &Path| {
        let stripped = folder.path().join("stripped");
        write_stripped(program, &stripped).ok()?;
        std::fs::read(stripped).ok()
    };
    content(one).zip(content(other)).is_some_and(|(one, other)| differ_in_names_alone(&one, &other))
}

/// Whether the bytes of two programs differ only in what names a build: the linker's id, and the folder that it was made in,
/// which is equally long on both sides.
fn differ_in_names_alone(one: &[u8], other: &[u8]) -> bool {
    let around = |bytes: &[u8], index: usize, before: usize, after: usize, wanted: &[u8]| {
        let part = &bytes[index.saturating_sub(before)..(index + after).min(bytes.len())];
        part.windows(wanted.len()).any(|window| window == wanted)
    };
    let is_name = |index: usize| {
        around(one, index, BUILD_ID.len() + BUILD_ID_BYTES - 1, 0, BUILD_ID)
            || (around(one, index, FOLDERS[0].len(), FOLDERS[0].len(), FOLDERS[0])
                && around(other, index, FOLDERS[1].len(), FOLDERS[1].len(), FOLDERS[1]))
    };
    let differs = |(index, (one, other)): (usize, (&u8, &u8))| (one != other).then_some(index);
    one.len() == other.len() && one.iter().zip(other).enumerate().filter_map(differs).all(is_name)
}

/// The protocols that a program knows and that can be measured in a closed loop.
fn protocols_of(program: &Path, side: &str) -> Result<Vec<String>, GateError> {
    let no_list = |reason: String| PairError::NoBlock { arm: side.into(), reason };
    let output = Command::new(program)
        .args(["list", "--format", "json"])
        .output()
        .map_err(|source| PairError::NotStarted { program: program.into(), source })?;
    let listed: serde_json::Value =
        serde_json::from_slice(&output.stdout).map_err(|error| no_list(error.to_string()))?;
    let protocols = listed["protocols"].as_array().ok_or_else(|| no_list("it lists no protocols".into()))?;
    let closed = protocols.iter().filter(|protocol| protocol["closed_loop"] != false);
    Ok(closed.filter_map(|protocol| Some(protocol["name"].as_str()?.to_string())).collect())
}

/// The name of a protocol's row.
pub fn row(protocol: &str) -> String {
    format!("commit/{protocol}")
}

/// Measures and judges. `progress` is called with what runs.
pub fn judge_contest(contest: &Contest<'_>, progress: impl Fn(&str)) -> Result<Outcome, PairError> {
    let policy = &contest.policy.paired;
    let arm = |name: &str, program: &Path| Arm { name: name.into(), program: program.into(), burn: 0 };
    let base = arm(BASE, contest.base);
    let arms = vec![base.clone(), arm(HEAD, contest.head), arm(COPY, contest.copy)];
    let arms = Arms { arms, seed: contest.seed };
    let benches = benches_of(contest);
    let mut timed = Vec::new();
    for protocol in
        contest.protocols.iter().filter(|name| benches.iter().any(|bench| bench.protocol == **name))
    {
        progress(&format!("paired/{protocol}: how long a commit takes"));
        let commits = calibrate_commits(&base, protocol, CLIENTS, policy.block_ms)?;
        let spec = BlockSpec { protocol: protocol.clone(), clients: CLIENTS, commits, burn: 0 };
        let started = Instant::now();
        rounds(&arms, &[Planned { spec: &spec, took: Duration::ZERO, count: 1 }], 0, "warm up", &progress)?;
        timed.push((started.elapsed(), spec));
    }
    let time = TimeForRounds { until: time_limit() };
    let mut notes = time.leave_out(&mut timed);
    let all: Vec<Planned<'_>> =
        timed.iter().map(|(took, spec)| Planned { spec, took: *took, count: policy.screen_pairs }).collect();
    // Without time for two steps everyone is measured as suspects are.
    let of_one_suspect = policy.confirm_pairs.div_ceil(all.len().max(1));
    let screens = time.rounds(all.iter().map(|one| one.took).sum()) >= policy.screen_pairs + of_one_suspect;
    let screened = if screens { rounds(&arms, &all, 0, "screen", &progress)? } else { Blocks::new() };
    let suspects = suspects_of(contest, &benches, &screened);
    let is_chosen = |one: &Planned<'_>| !screens || suspects.contains(one.spec.protocol.as_str());
    let mut chosen: Vec<Planned<'_>> = all.into_iter().filter(is_chosen).collect();
    for one in &mut chosen {
        one.count = pairs_to_confirm(contest, &benches, &screened, &one.spec.protocol);
    }
    notes.extend(time.shorten(&mut chosen, policy.confirm_pairs));
    let first = if screens { policy.screen_pairs as u64 } else { 0 };
    let confirmed = rounds(&arms, &chosen, first, "confirm", &progress)?;
    let mut outcome = judge_rounds(contest, &benches, &screened, &confirmed);
    outcome.notes.extend(notes);
    Ok(outcome)
}

/// Until when there may be rounds; for ever when there is no end.
struct TimeForRounds {
    until: Option<Instant>,
}

impl TimeForRounds {
    /// For how many rounds there is time, when one takes so long.
    fn rounds(&self, round: Duration) -> usize {
        let Some(until) = self.until else { return usize::MAX };
        let left = until.saturating_duration_since(Instant::now()).as_secs_f64();
        (left / round.as_secs_f64().max(1e-9)) as usize
    }

    /// Takes rounds from everyone alike until there is time for all, and says so where that leaves less than `usual`.
    fn shorten(&self, planned: &mut [Planned<'_>], usual: usize) -> Option<String> {
        let wanted: Duration = planned.iter().map(|one| one.took * one.count as u32).sum();
        let left = self.until.map(|until| until.saturating_duration_since(Instant::now()))?;
        let share = left.as_secs_f64() / wanted.as_secs_f64().max(1e-9);
        if share >= 1.0 {
            return None;
        }
        for one in &mut *planned {
            one.count = ((one.count as f64 * share) as usize).max(FEWEST_ROUNDS);
        }
        let fewest = planned.iter().map(|one| one.count).min()?;
        (fewest < usual).then(|| format!("{fewest} pairs instead of {usual}: {NO_TIME}"))
    }

    /// Leaves out the slowest of what was timed until there is time for the rest, and says so.
    fn leave_out(&self, timed: &mut Vec<(Duration, BlockSpec)>) -> Vec<String> {
        timed.sort_by_key(|(took, _)| *took);
        let mut notes = Vec::new();
        while self.rounds(timed.iter().map(|(took, _)| *took).sum()) < FEWEST_ROUNDS
            && let Some((took, spec)) = timed.pop()
        {
            notes.push(format!(
                "{}: not measured: a round takes {:.0} s: {NO_TIME}",
                row(&spec.protocol),
                took.as_secs_f64()
            ));
        }
        notes
    }
}

/// How often a benchmark is to be measured.
#[derive(Clone, Copy, Debug)]
struct Planned<'a> {
    spec: &'a BlockSpec,
    /// How long a round of it takes.
    took: Duration,
    count: usize,
}

/// Rounds of everything: all benchmarks once, then all again, so that what drifts meets them all.
fn rounds(
    arms: &Arms,
    planned: &[Planned<'_>],
    first: u64,
    stage: &str,
    progress: impl Fn(&str),
) -> Result<Blocks, PairError> {
    let mut blocks = Blocks::new();
    let most = planned.iter().map(|one| one.count).max().unwrap_or(0);
    for index in 0..most {
        for Planned { spec, count, .. } in planned.iter().filter(|one| index < one.count) {
            progress(&format!("paired/{}: {stage}, pair {} of {count}", spec.protocol, index + 1));
            let round = run_round(arms, first + index as u64, spec)?;
            blocks.entry(spec.protocol.clone()).or_default().push(round);
        }
    }
    Ok(blocks)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_names_a_build_is_not_a_difference_and_one_other_byte_is() {
        let program = |folder: &str, id: u8, code: u8| {
            let text = format!("/x/gate/{folder}/harness");
            [b"elf", BUILD_ID, &[id; BUILD_ID_BYTES], &[code], b"0123456789abcdef", text.as_bytes()].concat()
        };
        let base = program("base", 1, 7);
        assert!(differ_in_names_alone(&base, &program("head", 2, 7)));
        assert!(!differ_in_names_alone(&base, &program("head", 2, 8)));
        assert!(!differ_in_names_alone(&base, &base[1..]));
    }

    #[test]
    fn what_takes_too_long_is_left_out_so_that_the_rest_can_be_measured() {
        let timed = |seconds: &[u64]| -> Vec<(Duration, BlockSpec)> {
            let spec = |s: &u64| BlockSpec { protocol: format!("p{s}"), clients: 1, commits: 1, burn: 0 };
            seconds.iter().map(|s| (Duration::from_secs(*s), spec(s))).collect()
        };
        let time = TimeForRounds { until: Some(Instant::now() + Duration::from_secs(200)) };
        let mut all = timed(&[30, 1, 10]);
        let notes = time.leave_out(&mut all);
        assert_eq!(all, timed(&[1, 10]));
        assert!(notes.len() == 1 && notes[0].starts_with("commit/p30: not measured: a round takes 30 s"));
        assert_eq!(time.rounds(Duration::from_secs(11)), 18);
        let mut planned: Vec<Planned<'_>> =
            all.iter().map(|(took, spec)| Planned { spec, took: *took, count: 24 }).collect();
        // 264 s of 200.
        let note = time.shorten(&mut planned, 24).unwrap();
        assert!(
            planned.iter().all(|one| one.count == 18) && note.starts_with("18 pairs instead of 24"),
            "{note}"
        );
        assert_eq!(time.shorten(&mut planned, 24), None);
        let endless = TimeForRounds { until: None };
        let mut all = timed(&[30, 1]);
        assert!(endless.leave_out(&mut all).is_empty() && all.len() == 2);
    }
}
