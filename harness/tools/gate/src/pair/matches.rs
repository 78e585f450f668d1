//! Old against new on many clusters, in blocks that take turns: every match gets as many pairs as it needs to exclude a
//! change, and one in which a change shows gets fresh ones beside a copy of the old program, which alone decide.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::convert::Infallible;
use std::time::Duration;

use consensus_bench_compare::interleave::{
    self, Design, Look, Screening, Sides, interleave, screen_and_confirm,
};
use consensus_bench_data::child::{PartError, ask};
use consensus_bench_data::results::Better;
use consensus_bench_load::load_kind::LoadKind;
use consensus_bench_stats::median;
use rand::SeedableRng;
use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;

use super::arms::Round;
use super::judge::{Judged, Rules, Stage, judge, shift_of, shows, suspicious};
use super::match_plan::{CLOSER_LOOK, COPY, FIRST_LOOK, Match, MatchPlan, NEW, OLD};
use super::verdicts::{is_quiet, pairs_of};
use super::{Block, PAIRED_METRICS, burn_ns};
use crate::part::{BlockLoad, Part, RowBlock};
use crate::policy::PairedPolicy;
use crate::report::FindingVerdict;

const INTERRUPTED: &str = "interrupted";
/// The metric that does not depend on who else used the machine's cores.
const CPU_TIME: &str = "cpu_ns_per_commit";
/// Commits of the blocks that show how long one takes: as few as over slow links or disks are enough for a time that
/// means something, and then more.
const PILOTS: [u64; 3] = [20, 400, 4_000];
/// Blocks that show what a commit costs, where a slow-down is planted.
const PILOT_BLOCKS: usize = 5;
const LONG_ENOUGH: Duration = Duration::from_millis(20);
const FEWEST_COMMITS: u64 = 20;
/// A block takes a fraction of a second; this means that it hangs.
const LIMIT: Duration = Duration::from_secs(90);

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
    let mut itself = Itself { playing: begin(of, plan, &progress), progress: &progress };
    let Ok(course) = interleave(&mut itself, plan.seed, 0..rounds as u64);
    let Playing { load, screened: recorded, failed, .. } = itself.playing;
    if let Some(reason) = failed.or_else(|| course.interrupted.first().map(|_| INTERRUPTED.into())) {
        return Err(reason);
    }
    let mut random = ChaCha8Rng::seed_from_u64(plan.seed);
    let mut differs = 0;
    for _ in 0..matches {
        let mut drawn: Vec<Round> =
            recorded.iter().map(|round| with_other_names(round, &mut random)).collect();
        drawn.shuffle(&mut random);
        let playing = Playing { recorded: Some(drawn.into()), ..Playing::new(of, load) };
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
    let design = Design {
        comparisons: playing.len(),
        seed: plan.seed,
        screen_rounds: policy.screen_pairs,
        most_screen_rounds: policy.screen_pairs + policy.confirm_pairs,
        confirm_rounds: policy.confirm_pairs,
        warms_up: false,
        until: None,
    };
    let Ok(course) =
        screen_and_confirm(&mut Matches { playing: &mut playing, plan, progress: &progress }, &design);
    for &index in &course.interrupted {
        playing[index].failed = Some(INTERRUPTED.into());
    }
    judge_matches(&playing, &course.suspects, plan)
}

/// Old, new and copy as the sides of one comparison for each match.
struct Matches<'a, 'b> {
    playing: &'a mut [Playing<'b>],
    plan: &'a MatchPlan,
    progress: &'a dyn Fn(&str),
}

impl Sides for Matches<'_, '_> {
    type Block = Block;
    type Error = Infallible;

    fn sides(&self, stage: interleave::Stage) -> usize {
        if stage == interleave::Stage::Confirm { CLOSER_LOOK.len() } else { FIRST_LOOK.len() }
    }

    fn announce(&self, round: interleave::Round) {
        let (stage, before) = match round.stage {
            interleave::Stage::Confirm => ("a closer look", round.index as u64),
            _ => ("first look", round.number),
        };
        let name = &self.playing[round.comparison].of.name;
        (self.progress)(&format!("side by side: {name}, {stage}, pair {}", before + 1));
    }

    fn measure(&mut self, round: interleave::Round, side: usize) -> Result<Option<Block>, Infallible> {
        Ok(self.playing[round.comparison].block(CLOSER_LOOK[side]))
    }

    fn record(&mut self, round: interleave::Round, blocks: Vec<Block>) {
        self.playing[round.comparison].record(round.stage, blocks);
    }
}

impl Screening for Matches<'_, '_> {
    fn look(&self, comparisons: &[usize]) -> Vec<Look> {
        comparisons.iter().map(|&index| self.playing[index].look(self.plan)).collect()
    }
}

/// A match whose rounds have all three sides, and are only recorded.
struct Itself<'a> {
    playing: Playing<'a>,
    progress: &'a dyn Fn(&str),
}

impl Sides for Itself<'_> {
    type Block = Block;
    type Error = Infallible;

    fn sides(&self, _: interleave::Stage) -> usize {
        CLOSER_LOOK.len()
    }

    fn announce(&self, round: interleave::Round) {
        let protocol = &self.playing.of.old.protocol;
        (self.progress)(&format!("{protocol} with itself, round {} of {}", round.index + 1, round.count));
    }

    fn measure(&mut self, _: interleave::Round, side: usize) -> Result<Option<Block>, Infallible> {
        Ok(self.playing.block(CLOSER_LOOK[side]))
    }

    fn record(&mut self, round: interleave::Round, blocks: Vec<Block>) {
        self.playing.record(round.stage, blocks);
    }
}

/// Finds out how many commits a block takes: as many for every arm, so that all do the same work.
fn begin<'a>(of: &'a Match, plan: &MatchPlan, progress: &impl Fn(&str)) -> Playing<'a> {
    progress(&format!("side by side: {}, measuring the time per commit", of.name));
    let seconds = plan.block_s(of);
    let load = |commits| BlockLoad::of(of.load, commits, seconds);
    let mut playing = Playing::new(of, load(FEWEST_COMMITS));
    if let LoadKind::Closed { .. } = of.load {
        for commits in PILOTS {
            playing.load = load(commits);
            let Some(block) = playing.block(OLD) else { return playing };
            playing.load = load(((block.throughput_per_s * seconds) as u64).max(FEWEST_COMMITS));
            if commits as f64 / block.throughput_per_s > LONG_ENOUGH.as_secs_f64() {
                break;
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

impl<'a> Playing<'a> {
    fn new(of: &'a Match, load: BlockLoad) -> Self {
        Playing {
            of,
            load,
            burn: 0,
            recorded: None,
            screened: Vec::new(),
            confirmed: Vec::new(),
            failed: None,
        }
    }

    fn record(&mut self, stage: interleave::Stage, blocks: Vec<Block>) {
        if let Some(recorded) = &mut self.recorded {
            recorded.pop_front();
        }
        let rounds =
            if stage == interleave::Stage::Confirm { &mut self.confirmed } else { &mut self.screened };
        rounds.push(CLOSER_LOOK.iter().map(|arm| arm.to_string()).zip(blocks).collect());
    }

    /// A block of an arm; none when one failed now or before, which is remembered.
    fn block(&mut self, arm: &str) -> Option<Block> {
        if self.failed.is_some() {
            return None;
        }
        if let Some(recorded) = &self.recorded {
            return recorded.front()?.get(arm).cloned();
        }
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
                self.failed = Some(INTERRUPTED.into());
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
        if self.of.copy.is_none() {
            return Look::Clear;
        }
        let quiet = is_quiet(&self.screened, plan.policy.run_delay);
        let mut look = Look::Clear;
        for &(metric, _, better) in judged_metrics(quiet) {
            let rules = rules(&plan.policy, better);
            match shift_of(&pairs_of(&self.screened, metric, OLD, NEW), plan.seed) {
                Some(shift) if shows(&shift, &rules) => return Look::Suspect,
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
        let broke_off = playing[index].failed.as_ref().is_some_and(|why| why != INTERRUPTED);
        match judged {
            // The rounds before a side failed, or violated safety, do not make it pass.
            Some(judged) if broke_off && judged.verdict != FindingVerdict::Regressed => {}
            Some(_) if control.as_ref().is_some_and(says_changed) => {
                played[index].why_not =
                    Some(format!("{metric}: A differs from an identical copy of itself, by chance or noise"));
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

#[cfg(test)]
mod tests {
    use consensus_bench_data::scenario::Scenario;

    use super::super::{BLOCK_VERSION, Player, START};
    use super::*;
    use crate::policy::Policy;

    /// The verdict on the CPU time of recorded rounds in which the new side costs this many times as much.
    fn verdict(times: f64, failed: Option<&str>) -> Option<FindingVerdict> {
        let player = Player { program: "none".into(), protocol: "p".into(), settings: BTreeMap::new() };
        let of = Match {
            name: "p".into(),
            cluster: Scenario::named("s"),
            load: LoadKind::Closed { clients: 1 },
            old: player.clone(),
            copy: Some("none".into()),
            new: player,
        };
        let plan =
            MatchPlan { start: START, policy: Policy::shipped().unwrap().paired, seed: 1, planted: 0.0 };
        let block = |cpu_ns: f64| Block {
            version: BLOCK_VERSION,
            cpu_ns_per_commit: Some(cpu_ns),
            throughput_per_s: 1.0,
            response_ns_p50: 1.0,
            run_delay: None,
        };
        let round = |number: u32| -> Round {
            let noise = f64::from(number * 7 % 11) - 5.0;
            let arms = [(OLD, 1e3), (NEW, 1e3 * times + noise), (COPY, 1e3 - noise)];
            arms.map(|(arm, cpu_ns)| (arm.to_string(), block(cpu_ns))).into()
        };
        let mut playing = Playing::new(&of, BlockLoad::Closed { clients: 1, commits: 1 });
        match failed {
            Some(why) => (playing.screened, playing.failed) = ((0..5).map(round).collect(), Some(why.into())),
            None => playing.recorded = Some((0..60).map(round).collect()),
        }
        decide(vec![playing], &plan, |_| ())[0].metrics.get(CPU_TIME).map(|judged| judged.verdict)
    }

    #[test]
    fn a_change_is_confirmed_by_fresh_rounds_and_noise_passes() {
        assert_eq!(verdict(1.2, None), Some(FindingVerdict::Regressed));
        assert_eq!(verdict(1.0, None), Some(FindingVerdict::Passed));
    }

    #[test]
    fn a_side_that_fails_after_some_rounds_does_not_pass() {
        assert_eq!(verdict(1.0, Some("B can't be run: SAFETY VIOLATION")), None);
        assert_eq!(verdict(1.0, Some(INTERRUPTED)), Some(FindingVerdict::Passed));
    }
}
