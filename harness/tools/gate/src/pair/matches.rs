//! Compares base and head on many clusters in interleaved blocks. Every match gets as many pairs as it needs to exclude
//! a change. A match that shows a change gets fresh rounds, which include a copy of the base and alone decide the
//! verdict.

use std::collections::{BTreeMap, VecDeque};
use std::convert::Infallible;
use std::time::{Duration, Instant};

use consensus_bench_compare::interleave::{
    self, Design, Look, Screening, Sides, Stage, interleave, screen_and_confirm,
};
use consensus_bench_data::child::{PartError, ask};
use consensus_bench_load::load_kind::LoadKind;
use consensus_bench_load::machine::allowed_cores;
use consensus_bench_stats::median;
use rand::SeedableRng;
use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;

use super::decision::{INTERRUPTED, Played, Round, Rounds, judge_matches, says_changed};
use super::duet::at_once;
use super::match_plan::{CLOSER_LOOK, COPY, FIRST_LOOK, Match, MatchLoad, MatchPlan, NEW, OLD};
use super::row_block::Readings;
use super::{burn_ns, lives};
use crate::part::{BlockLoad, Part, RowBlock};

/// The commits of the pilot blocks that estimate the time per commit. The first is enough on slow links or disks, and
/// the others are used while a pilot is too short.
const PILOTS: [u64; 3] = [20, 400, 4_000];
/// The number of blocks that estimate the cost of a commit before a slow-down is injected.
const PILOT_BLOCKS: usize = 5;
const LONG_ENOUGH: Duration = Duration::from_millis(20);
const FEWEST_COMMITS: u64 = 20;
/// The timeout of a block, which normally takes a fraction of a second.
pub(super) const LIMIT: Duration = Duration::from_secs(90);

/// A match in progress, with its calibrated load and its rounds so far.
struct Playing<'a> {
    of: &'a Match,
    load: BlockLoad,
    burn: u64,
    /// Recorded rounds, which are replayed instead of measuring new ones.
    recorded: Option<VecDeque<Round>>,
    /// The blocks of the other sides, if all sides of a round run at once.
    pending: BTreeMap<usize, Readings>,
    rounds: Rounds,
    /// Whether the match needs no more rounds.
    is_decided: bool,
}

/// Runs all matches, and calls `progress` with the current step. A failed match does not affect the others, and an
/// interrupt keeps the results so far.
pub(crate) fn play(matches: &[Match], plan: &MatchPlan, progress: impl Fn(&str)) -> Vec<Played> {
    let span_of = |of: &Match| if let MatchLoad::Life(span) = of.load { Some(span) } else { None };
    let lives = Vec::from_iter(matches.iter().filter_map(|of| Some((of, span_of(of)?))));
    if !lives.is_empty() {
        progress("side by side: long lives");
    }
    let mut of_lives = lives::play_all(&lives).into_iter();
    let of_blocks = matches.iter().filter(|of| span_of(of).is_none()).map(|of| begin(of, plan, &progress));
    let mut of_blocks = decide(of_blocks.collect(), plan, &progress).into_iter();
    matches
        .iter()
        .filter_map(|of| if span_of(of).is_some() { of_lives.next() } else { of_blocks.next() })
        .collect()
}

/// Records `rounds` rounds of a program against itself, and returns how many of `matches` resampled comparisons report
/// a difference. The roles of the sides are shuffled in every round.
pub(crate) fn play_itself(
    of: &Match,
    plan: &MatchPlan,
    (rounds, matches): (usize, usize),
    progress: impl Fn(&str),
) -> Result<usize, String> {
    let mut itself = Itself { playing: begin(of, plan, &progress), progress: &progress };
    let Ok(course) = interleave(&mut itself, plan.seed, 0..rounds as u64);
    let Playing { load, rounds: Rounds { screened: recorded, failed, .. }, .. } = itself.playing;
    if let Some(reason) = failed.or_else(|| course.interrupted.first().map(|_| INTERRUPTED.into())) {
        return Err(reason);
    }
    let mut random = ChaCha8Rng::seed_from_u64(plan.seed);
    let mut differs = 0;
    for _ in 0..matches {
        let mut drawn = recorded.clone();
        drawn.iter_mut().for_each(|round| round.shuffle(&mut random));
        drawn.shuffle(&mut random);
        let playing = Playing { recorded: Some(drawn.into()), ..Playing::new(of, load) };
        let played = decide(vec![playing], plan, |_| ());
        let mut verdicts = played.iter().flat_map(|one| one.metrics.values());
        differs += usize::from(verdicts.any(says_changed));
    }
    Ok(differs)
}

/// Runs rounds until every match is decided.
fn decide(mut playing: Vec<Playing<'_>>, plan: &MatchPlan, progress: impl Fn(&str)) -> Vec<Played> {
    let policy = &plan.policy;
    let design = Design {
        comparisons: playing.len(),
        seed: plan.seed,
        screen_rounds: policy.screen_pairs,
        most_screen_rounds: plan.most_screen_pairs(true),
        confirm_rounds: policy.confirm_pairs,
        warms_up: false,
        until: None,
    };
    let mut matches = Matches { playing: &mut playing, plan, started: Instant::now(), progress: &progress };
    let Ok(course) = screen_and_confirm(&mut matches, &design);
    let mut all = Vec::from_iter(playing.into_iter().map(|one| one.rounds));
    for &index in &course.interrupted {
        all[index].failed = Some(INTERRUPTED.into());
    }
    for &index in &course.suspects {
        all[index].suspect();
    }
    judge_matches(&all, plan)
}

/// Base, head and copy as the sides of one comparison for each match.
struct Matches<'a, 'b> {
    playing: &'a mut [Playing<'b>],
    plan: &'a MatchPlan,
    started: Instant,
    progress: &'a dyn Fn(&str),
}

impl Sides for Matches<'_, '_> {
    type Block = Readings;
    type Error = Infallible;

    fn sides(&self, stage: Stage) -> usize {
        if stage == Stage::Confirm { CLOSER_LOOK } else { FIRST_LOOK }
    }

    fn announce(&self, round: interleave::Round) {
        let (stage, before) = match round.stage {
            Stage::Confirm => ("a closer look", round.index as u64),
            _ => ("first look", round.number),
        };
        let name = &self.playing[round.comparison].of.name;
        (self.progress)(&format!("side by side: {name}, {stage}, pair {}", before + 1));
    }

    fn measure(&mut self, round: interleave::Round, side: usize) -> Result<Option<Readings>, Infallible> {
        let sides = self.sides(round.stage);
        let playing = &mut self.playing[round.comparison];
        Ok(if playing.is_decided { None } else { playing.block_among(side, sides) })
    }

    fn record(&mut self, round: interleave::Round, blocks: Round) {
        let playing = &mut self.playing[round.comparison];
        playing.record(round.stage, blocks);
        playing.is_decided = playing.rounds.is_decided(self.plan);
    }
}

impl Screening for Matches<'_, '_> {
    fn look(&self, comparisons: &[usize]) -> Vec<Look> {
        let has_time = self.started.elapsed() < self.plan.screens_again_for;
        comparisons.iter().map(|&index| self.playing[index].rounds.look(self.plan, has_time)).collect()
    }

    /// Returns the most rounds that a suspect may get. It stops earlier once it is decided.
    fn rounds_to_confirm(&self, _: usize, _: usize) -> usize {
        self.plan.fresh_pairs(true).1
    }
}

/// A match whose rounds have all three sides, and are only recorded.
struct Itself<'a> {
    playing: Playing<'a>,
    progress: &'a dyn Fn(&str),
}

impl Sides for Itself<'_> {
    type Block = Readings;
    type Error = Infallible;

    fn sides(&self, _: Stage) -> usize {
        CLOSER_LOOK
    }

    fn announce(&self, round: interleave::Round) {
        let protocol = &self.playing.of.old.protocol;
        (self.progress)(&format!("{protocol} with itself, round {} of {}", round.index + 1, round.count));
    }

    fn measure(&mut self, _: interleave::Round, side: usize) -> Result<Option<Readings>, Infallible> {
        Ok(self.playing.block_among(side, CLOSER_LOOK))
    }

    fn record(&mut self, round: interleave::Round, blocks: Round) {
        self.playing.record(round.stage, blocks);
    }
}

/// Calibrates the number of commits per block. All sides use the same number, so that they do the same work.
fn begin<'a>(of: &'a Match, plan: &MatchPlan, progress: &impl Fn(&str)) -> Playing<'a> {
    let kind = match of.load {
        MatchLoad::Timed(kind) => kind,
        MatchLoad::Saturated(clients) => LoadKind::Closed { clients },
        MatchLoad::Fixed(load, _) => return Playing::new(of, load),
        MatchLoad::Life(_) => unreachable!("lives have no blocks"),
    };
    progress(&format!("side by side: {}, measuring the time per commit", of.name));
    let seconds = plan.block_s(of);
    let is_duet = matches!(of.load, MatchLoad::Saturated(_))
        && [OLD, NEW].into_iter().all(|side| knows_duets(of, side));
    let load = |commits| match kind {
        LoadKind::Closed { clients } if is_duet => BlockLoad::Saturated { clients, commits },
        _ => BlockLoad::of(kind, commits, seconds),
    };
    let mut playing = Playing::new(of, load(FEWEST_COMMITS));
    if let LoadKind::Closed { .. } = kind {
        for commits in PILOTS {
            playing.load = load(commits);
            let Some(Readings { block, .. }) = playing.block(OLD) else { return playing };
            playing.load = load(((block.throughput_per_s * seconds) as u64).max(FEWEST_COMMITS));
            if commits as f64 / block.throughput_per_s > LONG_ENOUGH.as_secs_f64() {
                break;
            }
        }
    }
    if plan.planted > 0.0 {
        // An open loop injects its slow-down per request, and not all requests may be served.
        let cpu_ns = |Readings { block, .. }| match kind {
            LoadKind::Open { rate_per_s } => {
                Some(block.cpu_ns_per_commit? * block.throughput_per_s / rate_per_s)
            }
            LoadKind::Closed { .. } => block.cpu_ns_per_commit,
        };
        // Use the median, because a single block would be too noisy.
        let mut seen = Vec::from_iter((0..PILOT_BLOCKS).filter_map(|_| playing.block(OLD).and_then(cpu_ns)));
        playing.burn = (plan.planted * median(&mut seen).unwrap_or_default() / burn_ns()) as u64;
    }
    playing
}

/// Returns whether a side's program supports blocks that share a core. With earlier versions, the sides run closed
/// loops one after the other instead.
fn knows_duets(of: &Match, side: usize) -> bool {
    let answer = ask_block(of, side, BlockLoad::Saturated { clients: 1, commits: 0 }, 0);
    !matches!(answer, Err(PartError::NotUnderstood { .. }))
}

fn ask_block(of: &Match, side: usize, load: BlockLoad, burn: u64) -> Result<Readings, PartError> {
    let player = if side == NEW { &of.new } else { &of.old };
    let program = if side == COPY { &of.copy } else { &player.program };
    let block = RowBlock { burn: if side == NEW { burn } else { 0 }, ..of.block_of(player, load) };
    ask(program, &Part::Block(Box::new(block)), LIMIT)
}

impl<'a> Playing<'a> {
    fn new(of: &'a Match, load: BlockLoad) -> Self {
        Playing {
            of,
            load,
            burn: 0,
            recorded: None,
            pending: BTreeMap::new(),
            rounds: Rounds::of(of.quantities.clone()),
            is_decided: false,
        }
    }

    fn record(&mut self, stage: Stage, blocks: Round) {
        if let Some(recorded) = &mut self.recorded {
            recorded.pop_front();
        }
        self.rounds.record(stage, blocks);
    }

    /// Measures a block of one side alone. Returns `None` if this or an earlier block failed, and records the failure.
    fn block(&mut self, side: usize) -> Option<Readings> {
        self.block_among(side, 1)
    }

    /// Measures a side's block in a round of `sides` sides. In a duet, the first call runs all sides.
    fn block_among(&mut self, side: usize, sides: usize) -> Option<Readings> {
        if self.rounds.failed.is_some() {
            return None;
        }
        if let Some(recorded) = &self.recorded {
            return recorded.front()?.get(side).cloned();
        }
        if self.pending.is_empty() {
            let is_duet = matches!(self.load, BlockLoad::Saturated { .. });
            let others = (0..sides).filter(|&other| is_duet && sides > 1 && other != side);
            let all = Vec::from_iter([side].into_iter().chain(others));
            let core = allowed_cores().last().copied().filter(|_| is_duet);
            let answers = at_once(core, &all, |side| ask_block(self.of, side, self.load, self.burn));
            for (side, answer) in all.into_iter().zip(answers) {
                match answer.map_err(|error| Played::failed(side, &error)) {
                    Ok(readings) => drop(self.pending.insert(side, readings)),
                    Err(failed) if failed.exit_code >= self.rounds.exit_code => {
                        (self.rounds.failed, self.rounds.exit_code) = (failed.why_not, failed.exit_code);
                    }
                    Err(_) => {}
                }
            }
        }
        self.pending.remove(&side).filter(|_| self.rounds.failed.is_none())
    }
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::scenario::profile;
    use rand::Rng;

    use super::super::{Block, Player, Quantity};
    use super::*;
    use crate::policy::Policy;
    use crate::report::FindingVerdict;

    /// The number of matches in the overview that have a closed loop.
    const MATCHES: usize = 12;
    const COMPARISONS: usize = 300;

    /// Simulates whole comparisons of a program with itself, from the rounds that `calibrate noise --blocks` wrote to
    /// the file `BLOCKS`. Each match uses consecutive rounds, to keep noise that lasts longer than a round.
    #[test]
    #[ignore = "a study: ci/study alarms"]
    fn at_most_one_whole_comparison_in_a_hundred_raises_a_false_alarm() {
        let file = std::fs::read(std::env::var("BLOCKS").unwrap()).unwrap();
        let recorded: BTreeMap<String, Vec<super::super::Round>> = serde_json::from_slice(&file).unwrap();
        let (recorded, policy) = (Vec::from_iter(recorded.into_values()), Policy::shipped().unwrap());
        let player = Player { program: "".into(), protocol: "p".into(), settings: [].into() };
        let load = BlockLoad::Closed { clients: 1, commits: 1 };
        let of = Match {
            name: "p".into(),
            cluster: profile("quick").unwrap().remove(0),
            load: MatchLoad::Fixed(load, 0.0),
            quantities: Quantity::OF_LOADS.map(|one| one.under(&policy, "p")).into(),
            old: player.clone(),
            copy: "".into(),
            new: player,
        };
        let (plan, mut random) = (MatchPlan::new(policy.paired, 1), ChaCha8Rng::seed_from_u64(1));
        let mut draw = |index: usize| {
            let rounds = &recorded[index % recorded.len()];
            let mut arms = ["base", "copy", "slower by 0"];
            arms.shuffle(&mut random);
            let window = rounds.iter().cycle().skip(random.random_range(0..rounds.len())).take(rounds.len());
            let blocks = window.map(|round| arms.map(|arm| Block::clone(&round[arm]).into()).into());
            Playing { recorded: Some(blocks.collect()), ..Playing::new(&of, load) }
        };
        let raises_alarm = |_: &usize| {
            let played = decide((0..MATCHES).map(&mut draw).collect(), &plan, |_| ());
            let mut verdicts = played.iter().flat_map(|one| one.metrics.values());
            verdicts.any(|judged| judged.verdict == FindingVerdict::Regressed)
        };
        let alarms = (0..COMPARISONS).filter(raises_alarm).count();
        println!("{alarms} of {COMPARISONS} whole comparisons raised a false alarm");
        assert!(100 * alarms <= COMPARISONS);
    }
}
