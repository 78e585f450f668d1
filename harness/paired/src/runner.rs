//! Compares base and head on many clusters in interleaved blocks. Every comparison gets as many pairs as it needs to
//! exclude a change. A comparison that shows a change gets fresh rounds, which include a copy of the base and alone
//! decide the verdict.

use std::collections::{BTreeMap, VecDeque};
use std::convert::Infallible;
use std::time::{Duration, Instant};

use consensus_bench_data::child::{ChildError, ask};
use consensus_bench_load::load_kind::LoadKind;
use consensus_bench_load::machine::allowed_cores;
use consensus_bench_stats::median;
use rand::SeedableRng;
use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;

use crate::comparison::{
    BASE, CONFIRM_SIDES, COPY, ComparisonLoad, HEAD, PairedComparison, SCREEN_SIDES, SamplingPlan,
};
use crate::decision::{
    ComparisonError, MeasuredRounds, PairedResult, RoundReadings, is_change, judge_comparisons,
};
use crate::duet::run_concurrently;
use crate::interleave::{
    self, RoundPurpose, RoundsDesign, Screening, ScreeningResult, Sides, interleave, screen_and_confirm,
};
use crate::request::{BlockLoad, ChildRequest, RowBlock};
use crate::row_block::Readings;
use crate::{burn_ns, lives};

/// The commits of the pilot blocks that estimate the time per commit. The first is enough on slow links or disks, and
/// the others are used while a pilot is too short.
const PILOT_COMMITS: [u64; 3] = [20, 400, 4_000];
/// The number of blocks that estimate the cost of a commit before a slow-down is injected.
const PILOT_BLOCKS: usize = 5;
const MIN_PILOT_TIME: Duration = Duration::from_millis(20);
const MIN_COMMITS: u64 = 20;
/// The timeout of a block, which normally takes a fraction of a second.
pub const ROW_BLOCK_TIMEOUT: Duration = Duration::from_secs(90);

/// A comparison in progress, with its calibrated load and its rounds so far.
struct RunningComparison<'a> {
    spec: &'a PairedComparison,
    load: BlockLoad,
    burn: u64,
    /// Recorded rounds, which are replayed instead of measuring new ones.
    recorded: Option<VecDeque<RoundReadings>>,
    /// The blocks of the other sides, if all sides of a round run at once.
    pending: BTreeMap<usize, Readings>,
    rounds: MeasuredRounds,
    /// Whether the comparison needs no more rounds.
    is_decided: bool,
}

/// Runs all comparisons, and calls `progress` with the current step. A failed comparison does not affect the others,
/// and an interrupt keeps the results so far.
pub fn run_comparisons(
    comparisons: &[PairedComparison],
    plan: &SamplingPlan,
    progress: impl Fn(&str),
) -> Vec<PairedResult> {
    let span_of =
        |spec: &PairedComparison| if let ComparisonLoad::Life(span) = spec.load { Some(span) } else { None };
    let lives = Vec::from_iter(comparisons.iter().filter_map(|spec| Some((spec, span_of(spec)?))));
    if !lives.is_empty() {
        progress("side by side: long lives");
    }
    let mut of_lives = lives::run_all(&lives).into_iter();
    let of_blocks = comparisons
        .iter()
        .filter(|spec| span_of(spec).is_none())
        .map(|spec| calibrate(spec, plan, &progress));
    let mut of_blocks = run_until_decided(of_blocks.collect(), plan, &progress).into_iter();
    comparisons
        .iter()
        .filter_map(|spec| if span_of(spec).is_some() { of_lives.next() } else { of_blocks.next() })
        .collect()
}

/// Records `rounds` rounds of a program against itself, and returns how many of the resampled `comparisons` report
/// a difference. The roles of the sides are shuffled in every round.
pub fn count_false_alarms(
    spec: &PairedComparison,
    plan: &SamplingPlan,
    (rounds, comparisons): (usize, usize),
    progress: impl Fn(&str),
) -> Result<usize, ComparisonError> {
    let mut itself = SelfComparison { running: calibrate(spec, plan, &progress), progress: &progress };
    let Ok(report) = interleave(&mut itself, plan.seed, 0..rounds as u64);
    let RunningComparison { load, rounds: MeasuredRounds { screened: recorded, failed, .. }, .. } =
        itself.running;
    if let Some(reason) = failed.or_else(|| report.interrupted.first().map(|_| ComparisonError::Interrupted))
    {
        return Err(reason);
    }
    let mut random = ChaCha8Rng::seed_from_u64(plan.seed);
    let mut differs = 0;
    for _ in 0..comparisons {
        let mut drawn = recorded.clone();
        drawn.iter_mut().for_each(|round| round.shuffle(&mut random));
        drawn.shuffle(&mut random);
        let results = replay(spec, load, vec![drawn], plan);
        let mut verdicts = results.iter().flat_map(|one| one.metrics.values());
        differs += usize::from(verdicts.any(is_change));
    }
    Ok(differs)
}

/// Decides one comparison for each series of recorded rounds, instead of measuring `load`.
pub fn replay(
    spec: &PairedComparison,
    load: BlockLoad,
    series: Vec<Vec<RoundReadings>>,
    plan: &SamplingPlan,
) -> Vec<PairedResult> {
    let running = |rounds: Vec<_>| RunningComparison {
        recorded: Some(rounds.into()),
        ..RunningComparison::new(spec, load)
    };
    run_until_decided(series.into_iter().map(running).collect(), plan, |_| ())
}

/// Runs rounds until every comparison is decided.
fn run_until_decided(
    mut running: Vec<RunningComparison<'_>>,
    plan: &SamplingPlan,
    progress: impl Fn(&str),
) -> Vec<PairedResult> {
    let policy = &plan.policy;
    let design = RoundsDesign {
        comparisons: running.len(),
        seed: plan.seed,
        screen_rounds: policy.screen_pairs,
        max_screen_rounds: plan.max_screen_pairs(true),
        confirm_rounds: policy.confirm_pairs,
        warms_up: false,
        until: None,
    };
    let mut runner =
        ComparisonRunner { running: &mut running, plan, started: Instant::now(), progress: &progress };
    let Ok(report) = screen_and_confirm(&mut runner, &design);
    let mut all = Vec::from_iter(running.into_iter().map(|one| one.rounds));
    for &index in &report.interrupted {
        all[index].failed = Some(ComparisonError::Interrupted);
    }
    for &index in &report.suspects {
        all[index].mark_suspect();
    }
    judge_comparisons(&all, plan)
}

/// Base, head and copy as the sides of each comparison.
struct ComparisonRunner<'a, 'b> {
    running: &'a mut [RunningComparison<'b>],
    plan: &'a SamplingPlan,
    started: Instant,
    progress: &'a dyn Fn(&str),
}

impl Sides for ComparisonRunner<'_, '_> {
    type Block = Readings;
    type Error = Infallible;

    fn sides(&self, stage: RoundPurpose) -> usize {
        if stage == RoundPurpose::Confirm { CONFIRM_SIDES } else { SCREEN_SIDES }
    }

    fn announce(&self, round: interleave::Round) {
        let (stage, before) = match round.stage {
            RoundPurpose::Confirm => ("confirming", round.index as u64),
            _ => ("screening", round.number),
        };
        let name = &self.running[round.comparison].spec.name;
        (self.progress)(&format!("side by side: {name}, {stage}, pair {}", before + 1));
    }

    fn measure(&mut self, round: interleave::Round, side: usize) -> Result<Option<Readings>, Infallible> {
        let sides = self.sides(round.stage);
        let running = &mut self.running[round.comparison];
        Ok(if running.is_decided { None } else { running.block_in_round(side, sides) })
    }

    fn record(&mut self, round: interleave::Round, blocks: RoundReadings) {
        let running = &mut self.running[round.comparison];
        running.record(round.stage, blocks);
        running.is_decided = running.rounds.is_decided(self.plan);
    }
}

impl Screening for ComparisonRunner<'_, '_> {
    fn look(&self, comparisons: &[usize]) -> Vec<ScreeningResult> {
        let has_time = self.started.elapsed() < self.plan.rescreen_budget;
        comparisons.iter().map(|&index| self.running[index].rounds.look(self.plan, has_time)).collect()
    }

    /// Returns the most rounds that a suspect may get. It stops earlier once it is decided.
    fn rounds_to_confirm(&self, _: usize, _: usize) -> usize {
        self.plan.fresh_pair_limits(true).1
    }
}

/// A comparison whose rounds have all three sides, and are only recorded.
struct SelfComparison<'a> {
    running: RunningComparison<'a>,
    progress: &'a dyn Fn(&str),
}

impl Sides for SelfComparison<'_> {
    type Block = Readings;
    type Error = Infallible;

    fn sides(&self, _: RoundPurpose) -> usize {
        CONFIRM_SIDES
    }

    fn announce(&self, round: interleave::Round) {
        let protocol = &self.running.spec.base.protocol;
        (self.progress)(&format!("{protocol} with itself, round {} of {}", round.index + 1, round.count));
    }

    fn measure(&mut self, _: interleave::Round, side: usize) -> Result<Option<Readings>, Infallible> {
        Ok(self.running.block_in_round(side, CONFIRM_SIDES))
    }

    fn record(&mut self, round: interleave::Round, blocks: RoundReadings) {
        self.running.record(round.stage, blocks);
    }
}

/// Calibrates the number of commits per block. All sides use the same number, so that they do the same work.
fn calibrate<'a>(
    spec: &'a PairedComparison,
    plan: &SamplingPlan,
    progress: &impl Fn(&str),
) -> RunningComparison<'a> {
    let kind = match spec.load {
        ComparisonLoad::Timed(kind) => kind,
        ComparisonLoad::Saturated(clients) => LoadKind::Closed { clients },
        ComparisonLoad::Fixed(load, _) => return RunningComparison::new(spec, load),
        ComparisonLoad::Life(_) => unreachable!("a long life is not measured in blocks"),
    };
    progress(&format!("side by side: {}, measuring the time per commit", spec.name));
    let seconds = plan.block_s(spec);
    let is_duet = matches!(spec.load, ComparisonLoad::Saturated(_))
        && [BASE, HEAD].into_iter().all(|side| supports_duets(spec, side));
    let load = |commits| match kind {
        LoadKind::Closed { clients } if is_duet => BlockLoad::Saturated { clients, commits },
        _ => BlockLoad::new(kind, commits, seconds),
    };
    let mut running = RunningComparison::new(spec, load(MIN_COMMITS));
    if let LoadKind::Closed { .. } = kind {
        for commits in PILOT_COMMITS {
            running.load = load(commits);
            let Some(Readings { block, .. }) = running.block(BASE) else { return running };
            running.load = load(((block.throughput_per_s * seconds) as u64).max(MIN_COMMITS));
            if commits as f64 / block.throughput_per_s > MIN_PILOT_TIME.as_secs_f64() {
                break;
            }
        }
    }
    if plan.injected_slowdown > 0.0 {
        // An open loop injects its slow-down per request, and not all requests may be served.
        let cpu_ns = |Readings { block, .. }| match kind {
            LoadKind::Open { rate_per_s } => {
                Some(block.cpu_ns_per_commit? * block.throughput_per_s / rate_per_s)
            }
            LoadKind::Closed { .. } => block.cpu_ns_per_commit,
        };
        // Use the median, because a single block would be too noisy.
        let mut seen = Vec::from_iter((0..PILOT_BLOCKS).filter_map(|_| running.block(BASE).and_then(cpu_ns)));
        running.burn = (plan.injected_slowdown * median(&mut seen).unwrap_or_default() / burn_ns()) as u64;
    }
    running
}

/// Returns whether a side's program supports blocks that share a core. With earlier versions, the sides run closed
/// loops one after the other instead.
fn supports_duets(spec: &PairedComparison, side: usize) -> bool {
    let answer = request_block(spec, side, BlockLoad::Saturated { clients: 1, commits: 0 }, 0);
    !matches!(answer, Err(ChildError::NotUnderstood { .. }))
}

fn request_block(
    spec: &PairedComparison,
    side: usize,
    load: BlockLoad,
    burn: u64,
) -> Result<Readings, ChildError> {
    let setup = if side == HEAD { &spec.head } else { &spec.base };
    let program = if side == COPY { &spec.copy } else { &setup.program };
    let block = RowBlock { burn: if side == HEAD { burn } else { 0 }, ..spec.block_request(setup, load) };
    ask(program, &ChildRequest::Block(Box::new(block)), ROW_BLOCK_TIMEOUT)
}

impl<'a> RunningComparison<'a> {
    fn new(spec: &'a PairedComparison, load: BlockLoad) -> Self {
        RunningComparison {
            spec,
            load,
            burn: 0,
            recorded: None,
            pending: BTreeMap::new(),
            rounds: MeasuredRounds::new(spec.quantities.clone()),
            is_decided: false,
        }
    }

    fn record(&mut self, stage: RoundPurpose, blocks: RoundReadings) {
        if let Some(recorded) = &mut self.recorded {
            recorded.pop_front();
        }
        self.rounds.record(stage, blocks);
    }

    /// Measures a block of one side alone. Returns `None` if this or an earlier block failed, and records the failure.
    fn block(&mut self, side: usize) -> Option<Readings> {
        self.block_in_round(side, 1)
    }

    /// Measures a side's block in a round of `sides` sides. In a duet, the first call runs all sides.
    fn block_in_round(&mut self, side: usize, sides: usize) -> Option<Readings> {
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
            let answers =
                run_concurrently(core, &all, |side| request_block(self.spec, side, self.load, self.burn));
            for (side, answer) in all.into_iter().zip(answers) {
                match answer.map_err(|error| PairedResult::failed(side, &error)) {
                    Ok(readings) => drop(self.pending.insert(side, readings)),
                    Err(failed) if failed.exit_code >= self.rounds.exit_code => {
                        (self.rounds.failed, self.rounds.exit_code) = (failed.failure, failed.exit_code);
                    }
                    Err(_) => {}
                }
            }
        }
        self.pending.remove(&side).filter(|_| self.rounds.failed.is_none())
    }
}
