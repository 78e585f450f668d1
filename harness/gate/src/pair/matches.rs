//! Old against new on many clusters, in blocks that take turns: every match gets as many pairs as it needs to exclude a
//! change, and one in which a change shows gets fresh ones beside a copy of the old program, which alone decide.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::PathBuf;
use std::time::Duration;

use consensus_bench_data::child::{PartError, ask};
use consensus_bench_data::results::Better;
use consensus_bench_data::scenario::Scenario;
use consensus_bench_stats::median;
use consensus_bench_stats::order;
use consensus_bench_study::trial::LoadKind;
use rand::SeedableRng;
use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;

use super::judge::{Judged, Rules, Stage, judge, shift_of, shows, suspicious};
use super::rounds::Round;
use super::verdicts::{is_quiet, pairs_of};
use super::{Block, PAIRED_METRICS, burn_ns};
use crate::part::{BlockLoad, Part, RowBlock};
use crate::policy::PairedPolicy;
use crate::report::FindingVerdict;

const OLD: &str = "old";
const NEW: &str = "new";
const COPY: &str = "copy";
/// Who takes part. What shows at first is only a reason to look closer, so noise needs no control there.
const FIRST_LOOK: &[&str] = &[OLD, NEW];
const CLOSER_LOOK: &[&str] = &[OLD, NEW, COPY];
/// The metric that does not depend on who else used the machine's cores.
const CPU_TIME: &str = "cpu_ns_per_commit";
/// Commits of the blocks that show how long one takes: as few as over slow links or disks are enough for a time that
/// means something, and then more.
const PILOTS: [u64; 3] = [20, 400, 4_000];
/// Blocks that show what a commit costs, where a slow-down is planted.
const PILOT_BLOCKS: usize = 5;
const LONG_ENOUGH: Duration = Duration::from_millis(20);
const FEWEST_COMMITS: u64 = 20;
/// What a process takes beside the time that it measures, as a share of that and for its start and end.
const BESIDE: f64 = 0.3;
pub(crate) const START: Duration = Duration::from_millis(60);
/// A server takes seconds to start, so its blocks are longer, and fewer, and can't show small changes.
const START_OF_SERVERS: Duration = Duration::from_secs(3);
const BLOCK_OF_SERVERS_MS: f64 = 1_500.0;
const CONFIRM_SERVERS: usize = 12;
const TOLERANCE_OF_SERVERS: f64 = 0.1;
/// A block takes a fraction of a second; this means that it hangs.
const LIMIT: Duration = Duration::from_secs(90);

/// One side of a match.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Player {
    /// The program.
    pub(crate) program: PathBuf,
    /// The protocol, by the name that the program knows.
    pub(crate) protocol: String,
    /// Values for the protocol's tunables.
    pub(crate) settings: BTreeMap<String, f64>,
}

/// A cluster under a load, and what is compared on it.
#[derive(Clone, Debug)]
pub(crate) struct Match {
    /// What it is called while it runs.
    pub(crate) name: String,
    /// The cluster.
    pub(crate) cluster: Scenario,
    /// How it is loaded.
    pub(crate) load: LoadKind,
    /// What is compared with.
    pub(crate) old: Player,
    /// A byte copy of the old program; none when the new one is no other, and so the control itself.
    pub(crate) copy: Option<PathBuf>,
    /// What is compared.
    pub(crate) new: Player,
}

/// By which rules matches are judged.
#[derive(Clone, Debug)]
pub(crate) struct MatchPlan {
    /// What a block takes before it measures anything.
    pub(crate) start: Duration,
    /// Pairs, tolerance and significance.
    pub(crate) policy: PairedPolicy,
    /// Seed of the order.
    pub(crate) seed: u64,
    /// How much more CPU time a commit of the new side costs, on purpose: 0.1 is a tenth.
    pub(crate) planted: f64,
}

/// What became of a match.
#[derive(Clone, Debug, Default)]
pub(crate) struct Played {
    /// The verdicts, by the names of [`PAIRED_METRICS`]; none where the machine was too busy for the clock, or the
    /// system does not report it.
    pub(crate) metrics: BTreeMap<&'static str, Judged>,
    /// The medians of both sides, likewise.
    pub(crate) medians: BTreeMap<&'static str, (f64, f64)>,
    /// Why there are no verdicts, or not all.
    pub(crate) why_not: Option<String>,
}

impl MatchPlan {
    /// The plan where servers that others wrote are among the protocols.
    pub(crate) fn of_servers(mut self) -> MatchPlan {
        self.start = START_OF_SERVERS;
        let policy = &mut self.policy;
        policy.block_ms = policy.block_ms.max(BLOCK_OF_SERVERS_MS);
        policy.confirm_pairs = policy.confirm_pairs.min(CONFIRM_SERVERS);
        policy.tolerance = policy.tolerance.max(TOLERANCE_OF_SERVERS);
        // Servers and their clients always wait for each other's cores. Whether more than that went on, the control says.
        policy.run_delay = f64::INFINITY;
        self
    }

    /// The plan with blocks as long as fit into a time, within limits: shorter ones say nothing.
    pub(crate) fn within(mut self, budget: Duration, matches: &[Match]) -> MatchPlan {
        const SHORTEST_MS: f64 = 60.0;
        let blocks = self.screened_blocks(matches) as f64;
        let each = (budget.as_secs_f64() / blocks.max(1.0) - self.start.as_secs_f64()) / (1.0 + BESIDE);
        self.policy.block_ms =
            (each * 1e3).clamp(SHORTEST_MS.min(self.policy.block_ms), self.policy.block_ms);
        self
    }

    /// How long the matches take when none looks different, and when all do.
    pub(crate) fn takes(&self, matches: &[Match]) -> (Duration, Duration) {
        let block = self.start + Duration::from_secs_f64(self.policy.block_ms / 1e3 * (1.0 + BESIDE));
        let screened = block * self.screened_blocks(matches) as u32;
        let suspects: usize = matches.iter().filter(|one| one.copy.is_some()).count();
        (screened, screened + block * (CLOSER_LOOK.len() * suspects * self.policy.confirm_pairs) as u32)
    }

    fn screened_blocks(&self, matches: &[Match]) -> usize {
        FIRST_LOOK.len() * matches.len() * self.policy.screen_pairs
    }
}

/// A match with its load as long as a block takes, and what was measured.
struct Playing<'a> {
    of: &'a Match,
    load: BlockLoad,
    burn: u64,
    /// Rounds that ran before, to be judged as if they ran now.
    recorded: Option<VecDeque<Round>>,
    screened: Vec<Round>,
    confirmed: Vec<Round>,
    failed: Option<String>,
}

/// Plays all matches; `progress` is called with what runs. One that fails takes nothing from the others, and
/// an interrupt leaves what was measured until then.
pub(crate) fn play(matches: &[Match], plan: &MatchPlan, progress: impl Fn(&str)) -> Vec<Played> {
    let playing = matches.iter().map(|of| begin(of, plan, &progress)).collect();
    decide(playing, plan, progress)
}

/// Has something play against itself for so many rounds; and in how many matches that are drawn from them it would have
/// been said to differ. Who is old and who new is drawn anew for every round.
pub(crate) fn play_itself(
    of: &Match,
    plan: &MatchPlan,
    (rounds, matches): (usize, usize),
    progress: impl Fn(&str),
) -> Result<usize, String> {
    let mut playing = begin(of, plan, &progress);
    let mut recorded = Vec::with_capacity(rounds);
    for round in 0..rounds {
        progress(&format!("{} with itself, round {} of {rounds}", of.old.protocol, round + 1));
        recorded.extend(playing.round(CLOSER_LOOK, round as u64, plan.seed));
    }
    if let Some(reason) = playing.failed {
        return Err(reason);
    }
    let mut random = ChaCha8Rng::seed_from_u64(plan.seed);
    let mut differs = 0;
    for _ in 0..matches {
        let mut drawn: Vec<Round> =
            recorded.iter().map(|round| with_other_names(round, &mut random)).collect();
        drawn.shuffle(&mut random);
        let playing = Playing {
            of,
            load: playing.load,
            burn: 0,
            recorded: Some(drawn.into()),
            screened: Vec::new(),
            confirmed: Vec::new(),
            failed: None,
        };
        let played = decide(vec![playing], plan, |_| ());
        let mut verdicts = played.iter().flat_map(|one| one.metrics.values());
        differs += usize::from(verdicts.any(says_changed));
    }
    Ok(differs)
}

/// A round whose arms have each other's names.
fn with_other_names(round: &Round, random: &mut ChaCha8Rng) -> Round {
    let mut names: Vec<&String> = round.keys().collect();
    names.shuffle(random);
    names.into_iter().cloned().zip(round.values().cloned()).collect()
}

fn says_changed(judged: &Judged) -> bool {
    matches!(judged.verdict, FindingVerdict::Regressed | FindingVerdict::Improved)
}

/// Plays until every match is decided.
fn decide(mut playing: Vec<Playing<'_>>, plan: &MatchPlan, progress: impl Fn(&str)) -> Vec<Played> {
    let policy = &plan.policy;
    let say = |stage: &str, round: usize, one: &Match| {
        progress(&format!("side by side: {}, {stage}, pair {}", one.name, round + 1));
    };
    let mut open: Vec<usize> = (0..playing.len()).collect();
    let mut rounds = 0..policy.screen_pairs + policy.confirm_pairs;
    // A busy machine needs more pairs to exclude a change, and a quiet one should not wait for them.
    while !open.is_empty() && rounds.len() >= policy.screen_pairs {
        // All matches once, then all again, so that what drifts meets them all.
        for round in rounds.by_ref().take(policy.screen_pairs) {
            for &index in &open {
                say("first look", round, playing[index].of);
                let measured = playing[index].round(FIRST_LOOK, round as u64, plan.seed);
                playing[index].screened.extend(measured);
            }
        }
        open.retain(|&index| playing[index].look(plan) == Look::Open);
    }
    let suspects: BTreeSet<usize> =
        (0..playing.len()).filter(|&index| playing[index].look(plan) == Look::Differs).collect();
    for round in 0..policy.confirm_pairs {
        for &index in &suspects {
            say("a closer look", round, playing[index].of);
            let measured = playing[index].round(CLOSER_LOOK, (rounds.end + round) as u64, plan.seed);
            playing[index].confirmed.extend(measured);
        }
    }
    judge_matches(&playing, &suspects, plan)
}

/// Finds out how many commits a block takes: as many for every arm, so that all do the same work.
fn begin<'a>(of: &'a Match, plan: &MatchPlan, progress: &impl Fn(&str)) -> Playing<'a> {
    progress(&format!("side by side: {}, how long a commit takes", of.name));
    let seconds = plan.policy.block_ms / 1e3;
    let mut playing = Playing {
        of,
        load: BlockLoad::Open { rate_per_s: 0.0, seconds },
        burn: 0,
        recorded: None,
        screened: Vec::new(),
        confirmed: Vec::new(),
        failed: None,
    };
    match of.load {
        LoadKind::Open { rate_per_s } => playing.load = BlockLoad::Open { rate_per_s, seconds },
        LoadKind::Closed { clients } => {
            for commits in PILOTS {
                playing.load = BlockLoad::Closed { clients, commits };
                let Some(block) = playing.block(OLD) else { return playing };
                let in_a_block = (block.throughput_per_s * seconds) as u64;
                playing.load = BlockLoad::Closed { clients, commits: in_a_block.max(FEWEST_COMMITS) };
                if commits as f64 / block.throughput_per_s > LONG_ENOUGH.as_secs_f64() {
                    break;
                }
            }
        }
    }
    if plan.planted > 0.0 {
        // An open loop burns by requests, of which not all may be served.
        let served = |block: &Block| match of.load {
            LoadKind::Open { rate_per_s } => block.throughput_per_s / rate_per_s,
            LoadKind::Closed { .. } => 1.0,
        };
        // Of one block it would be off by as much as that block.
        let mut seen: Vec<f64> = (0..PILOT_BLOCKS)
            .filter_map(|_| {
                playing.block(OLD).and_then(|block| Some(served(&block) * block.cpu_ns_per_commit?))
            })
            .collect();
        let cpu_ns = median(&mut seen).unwrap_or_default();
        playing.burn = (plan.planted * cpu_ns / burn_ns()) as u64;
    }
    playing
}

/// What the first look says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Look {
    /// A change can't be excluded yet.
    Open,
    /// A change shows.
    Differs,
    /// There is none to be found.
    Over,
}

impl Playing<'_> {
    /// Every arm once; none when one of them failed now or before, which is remembered.
    fn round(&mut self, arms: &[&str], round: u64, seed: u64) -> Option<Round> {
        if self.failed.is_some() {
            return None;
        }
        if let Some(recorded) = &mut self.recorded {
            return recorded.pop_front();
        }
        let mut blocks = Round::new();
        for index in order(arms.len(), round, seed) {
            blocks.insert(arms[index].into(), self.block(arms[index])?);
        }
        Some(blocks)
    }

    fn block(&mut self, arm: &str) -> Option<Block> {
        let player = if arm == NEW { &self.of.new } else { &self.of.old };
        let program = if arm == COPY { self.of.copy.as_ref() } else { None }.unwrap_or(&player.program);
        let block = RowBlock {
            protocol: player.protocol.clone(),
            settings: player.settings.clone(),
            cluster: self.of.cluster.clone(),
            load: self.load,
            burn: if arm == NEW { self.burn } else { 0 },
        };
        match ask(program, &Part::Block(Box::new(block)), LIMIT) {
            Ok(block) => Some(block),
            Err(PartError::Interrupted) => {
                self.failed = Some("interrupted".into());
                None
            }
            Err(error) => {
                let side = if arm == NEW { "B" } else { "A" };
                self.failed = Some(format!("{side} can't be run: {}", error.reason()));
                None
            }
        }
    }

    /// Where both sides are one program there is nothing to be found.
    fn look(&self, plan: &MatchPlan) -> Look {
        if self.of.copy.is_none() || self.failed.is_some() {
            return Look::Over;
        }
        let quiet = is_quiet(&self.screened, plan.policy.run_delay);
        let mut look = Look::Over;
        for &(metric, _, better) in judged_metrics(quiet) {
            let rules = rules(&plan.policy, better);
            match shift_of(&pairs_of(&self.screened, metric, OLD, NEW), plan.seed) {
                Some(shift) if shows(&shift, &rules) => return Look::Differs,
                Some(shift) if suspicious(&shift, &rules) => look = Look::Open,
                _ => {}
            }
        }
        look
    }

    /// The rounds that decide.
    fn rounds(&self, is_suspect: bool) -> &[Round] {
        if is_suspect { &self.confirmed } else { &self.screened }
    }
}

/// All but CPU time depend on who else used the machine's cores.
fn judged_metrics(quiet: bool) -> impl Iterator<Item = &'static (&'static str, &'static str, Better)> {
    PAIRED_METRICS.iter().filter(move |(metric, ..)| quiet || *metric == CPU_TIME)
}

fn rules(policy: &PairedPolicy, better: Better) -> Rules {
    Rules { tolerance: policy.tolerance, significance: policy.significance, better }
}

fn judge_matches(playing: &[Playing<'_>], suspects: &BTreeSet<usize>, plan: &MatchPlan) -> Vec<Played> {
    let mut benches = Vec::new();
    let mut played = vec![Played::default(); playing.len()];
    for (index, one) in playing.iter().enumerate() {
        let rounds = one.rounds(suspects.contains(&index));
        // What decides has to be quiet, and so has what chose the suspects.
        let quiet = [&one.screened[..], rounds].iter().all(|rounds| is_quiet(*rounds, plan.policy.run_delay));
        played[index].why_not.clone_from(&one.failed);
        if !quiet && one.failed.is_none() {
            played[index].why_not = Some("the machine was too busy for anything but CPU time".into());
        }
        benches.extend(judged_metrics(quiet).map(|&(metric, _, better)| (index, metric, better)));
    }
    // Every verdict stands for itself: one in a hundred may be wrong, however many there are.
    let judged = |arm: &str| -> Vec<Option<Judged>> {
        let one = |&(index, metric, better): &(usize, &str, Better)| {
            let is_suspect = suspects.contains(&index);
            let pairs = pairs_of(playing[index].rounds(is_suspect), metric, OLD, arm);
            let stage = if is_suspect { Stage::Confirmed } else { Stage::Screened };
            Some(judge(shift_of(&pairs, plan.seed)?, &rules(&plan.policy, better), stage))
        };
        benches.iter().map(one).collect()
    };
    let (new, control) = (judged(NEW), judged(COPY));
    for ((&(index, metric, _), judged), control) in benches.iter().zip(new).zip(control) {
        match judged {
            Some(_) if control.as_ref().is_some_and(says_changed) => {
                played[index].why_not =
                    Some(format!("{metric}: A differs from its own copy, by chance or noise"));
            }
            Some(judged) => {
                let rounds = playing[index].rounds(suspects.contains(&index));
                let (mut old, mut new): (Vec<f64>, Vec<f64>) =
                    pairs_of(rounds, metric, OLD, NEW).into_iter().unzip();
                let medians = median(&mut old).zip(median(&mut new));
                played[index].medians.extend(medians.map(|medians| (metric, medians)));
                played[index].metrics.insert(metric, judged);
            }
            None => {}
        }
    }
    played
}
