//! Runs comparisons in interleaved rounds. The gate's paired tier, `--baseline`, `pair`, trials and the studies of
//! their error rates all use this engine.
//!
//! A *round* measures one block of every side, in a random order that the next round reverses. Comparisons alternate
//! round by round, so drift affects all sides and all comparisons equally. [`screen_and_confirm`] gives every
//! comparison a few rounds, and then gives each suspected change fresh rounds. The first rounds selected the suspect,
//! so they can't also confirm it. Callers define how a block is measured ([`Sides`]) and how the first rounds are
//! judged ([`Screening`]).

mod budget;

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::{Duration, Instant};

use consensus_bench_load::interrupt;
use consensus_bench_stats::order;

pub use budget::time_per_block;
use budget::{Deadline, PlannedRounds};

/// The purpose of a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RoundPurpose {
    /// A round that fills caches and measures how long a round takes. Its blocks are not recorded.
    WarmUp,
    /// A screening round, which every comparison gets.
    Screen,
    /// A fresh round that confirms or refutes a suspected change.
    Confirm,
}

/// One round of one comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Round {
    /// The index of the comparison.
    pub comparison: usize,
    /// The purpose of the round.
    pub stage: RoundPurpose,
    /// The number that determines the order of the sides. It is unique among the recorded rounds of a comparison.
    pub number: u64,
    /// The position of the round in its series, from 0.
    pub index: usize,
    /// The number of rounds in the series.
    pub count: usize,
}

/// The interface through which the engine measures and records the blocks of comparisons.
pub trait Sides {
    /// The measurements of one block.
    type Block;
    /// An error that ends all comparisons.
    type Error;

    /// Returns the number of sides that take part in a stage.
    fn sides(&self, stage: RoundPurpose) -> usize;

    /// Announces a round before it starts.
    fn announce(&self, _round: Round) {}

    /// Measures one block of a side. Returning `Ok(None)` discards the round and ends this comparison, while the others
    /// continue.
    fn measure(&mut self, round: Round, side: usize) -> Result<Option<Self::Block>, Self::Error>;

    /// Records a complete round. The blocks are in the order of the sides.
    fn record(&mut self, round: Round, blocks: Vec<Self::Block>);
}

/// The interim result of a comparison's screening rounds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScreeningResult {
    /// There is no change.
    Clear,
    /// A change is neither evident nor excluded.
    Open,
    /// A change is suspected and needs confirmation.
    Suspect,
}

/// The interface through which the engine judges screening rounds.
pub trait Screening: Sides {
    /// Returns the interim result of each of these comparisons, based on the recorded rounds.
    fn look(&self, comparisons: &[usize]) -> Vec<ScreeningResult>;

    /// Returns the number of fresh rounds that a suspect needs. `usual` is the design's default.
    fn rounds_to_confirm(&self, _comparison: usize, usual: usize) -> usize {
        usual
    }
}

/// The numbers of rounds and the other parameters of a set of comparisons.
#[derive(Clone, Copy, Debug)]
pub struct RoundsDesign {
    /// The number of comparisons.
    pub comparisons: usize,
    /// Seed of the order.
    pub seed: u64,
    /// The number of screening rounds between two interim results.
    pub screen_rounds: usize,
    /// The maximum number of screening rounds of a comparison that stays undecided.
    pub max_screen_rounds: usize,
    /// The number of fresh rounds for a suspect.
    pub confirm_rounds: usize,
    /// Whether each comparison begins with a round that is not recorded.
    pub warms_up: bool,
    /// The time by which all rounds should be over. Their duration is estimated from the warm-up, and no round is cut
    /// off.
    pub until: Option<Instant>,
}

/// A report of the engine's decisions, in addition to the rounds that it recorded.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ScheduleReport {
    /// The comparisons that are decided only by their fresh rounds.
    pub suspects: BTreeSet<usize>,
    /// Comparisons that Ctrl-C ended early.
    pub interrupted: BTreeSet<usize>,
    /// The comparisons that were dropped for lack of time, each with the duration of its round.
    pub left_out: Vec<(usize, Duration)>,
    /// The lowest number of fresh rounds of any suspect, if there was no time for the usual number.
    pub shortened_to: Option<usize>,
}

/// Runs the rounds with these numbers as the screening stage of a single comparison.
pub fn interleave<S: Sides>(
    sides: &mut S,
    seed: u64,
    numbers: Range<u64>,
) -> Result<ScheduleReport, S::Error> {
    let mut engine = Engine::new(sides, seed, &interrupt::requested);
    let count = numbers.end.saturating_sub(numbers.start) as usize;
    engine.run_rounds(
        RoundPurpose::Screen,
        numbers.start,
        &[PlannedRounds { comparison: 0, round_duration: Duration::ZERO, count }],
    )?;
    Ok(engine.report)
}

/// Screens all comparisons, and gives suspects fresh rounds.
pub fn screen_and_confirm<S: Screening>(
    sides: &mut S,
    design: &RoundsDesign,
) -> Result<ScheduleReport, S::Error> {
    Engine::new(sides, design.seed, &interrupt::requested).screen_and_confirm(design)
}

struct Engine<'a, S> {
    sides: &'a mut S,
    seed: u64,
    is_interrupted: &'a dyn Fn() -> bool,
    /// Comparisons that get no more rounds.
    ended: BTreeSet<usize>,
    report: ScheduleReport,
}

impl<'a, S: Sides> Engine<'a, S> {
    fn new(sides: &'a mut S, seed: u64, is_interrupted: &'a dyn Fn() -> bool) -> Self {
        Engine { sides, seed, is_interrupted, ended: BTreeSet::new(), report: ScheduleReport::default() }
    }

    /// Runs the planned rounds: one round of every comparison, then the next round of every comparison.
    fn run_rounds(
        &mut self,
        stage: RoundPurpose,
        first: u64,
        planned: &[PlannedRounds],
    ) -> Result<(), S::Error> {
        for index in 0..planned.iter().map(|one| one.count).max().unwrap_or(0) {
            for &PlannedRounds { comparison, count, .. } in planned.iter().filter(|one| index < one.count) {
                let round = Round { comparison, stage, number: first + index as u64, index, count };
                if !self.ended.contains(&comparison) && !self.run_round(round)? {
                    self.ended.insert(comparison);
                }
            }
        }
        Ok(())
    }

    /// Measures every side once, and returns whether the round is complete.
    fn run_round(&mut self, round: Round) -> Result<bool, S::Error> {
        self.sides.announce(round);
        let mut blocks = Vec::new();
        for side in order(self.sides.sides(round.stage), round.number, self.seed) {
            let measured = if (self.is_interrupted)() { Ok(None) } else { self.sides.measure(round, side) };
            // A block that Ctrl-C cut short is not a measurement, and its failure does not count.
            if (self.is_interrupted)() {
                self.report.interrupted.insert(round.comparison);
                return Ok(false);
            }
            let Some(block) = measured? else { return Ok(false) };
            blocks.push((side, block));
        }
        if round.stage != RoundPurpose::WarmUp {
            blocks.sort_by_key(|(side, _)| *side);
            self.sides.record(round, blocks.into_iter().map(|(_, block)| block).collect());
        }
        Ok(true)
    }
}

impl<S: Screening> Engine<'_, S> {
    fn screen_and_confirm(mut self, design: &RoundsDesign) -> Result<ScheduleReport, S::Error> {
        let deadline = Deadline(design.until);
        let mut all = Vec::new();
        for comparison in 0..design.comparisons {
            let (one, started) =
                (PlannedRounds { comparison, round_duration: Duration::ZERO, count: 1 }, Instant::now());
            let mut round_duration = Duration::ZERO;
            if design.warms_up {
                self.run_rounds(RoundPurpose::WarmUp, 0, &[one])?;
                round_duration = started.elapsed();
            }
            all.push(PlannedRounds { round_duration, count: design.screen_rounds, ..one });
        }
        self.report.left_out = deadline.drop_slowest(&mut all);
        // If two stages exceed the budget, every comparison is treated as a suspect.
        let of_one_suspect = design.confirm_rounds.div_ceil(all.len().max(1));
        let screens = deadline.rounds_that_fit(&all) >= design.screen_rounds + of_one_suspect;
        if screens {
            self.screen(all.clone(), design)?;
            all.retain(|one| self.report.suspects.contains(&one.comparison));
        } else {
            self.report.suspects = all.iter().map(|one| one.comparison).collect();
        }
        for one in &mut all {
            one.count = self.sides.rounds_to_confirm(one.comparison, design.confirm_rounds);
        }
        self.report.shortened_to =
            deadline.reduce_rounds(&mut all).filter(|&fewest| fewest < design.confirm_rounds);
        let first = if screens { design.max_screen_rounds as u64 } else { 0 };
        self.run_rounds(RoundPurpose::Confirm, first, &all)?;
        Ok(self.report)
    }

    /// Screens in several series, because a busy machine needs more rounds to exclude a change than a quiet one.
    fn screen(&mut self, mut open: Vec<PlannedRounds>, design: &RoundsDesign) -> Result<(), S::Error> {
        for series in 0..design.max_screen_rounds / design.screen_rounds.max(1) {
            self.run_rounds(RoundPurpose::Screen, (series * design.screen_rounds) as u64, &open)?;
            open.retain(|one| !self.ended.contains(&one.comparison));
            let looks = self.sides.look(&open.iter().map(|one| one.comparison).collect::<Vec<_>>());
            for (one, look) in std::mem::take(&mut open).into_iter().zip(looks) {
                match look {
                    ScreeningResult::Clear => {}
                    ScreeningResult::Open => open.push(one),
                    ScreeningResult::Suspect => self.report.suspects.extend([one.comparison]),
                }
            }
            if open.is_empty() {
                break;
            }
        }
        Ok(())
    }
}
