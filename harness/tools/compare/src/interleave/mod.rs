//! The engine of A/B comparisons in rounds: the gate's paired tier, `--baseline`, `pair`, trials and the studies of their errors.
//!
//! A *round* measures one block of every side, in an order that is drawn and then reversed. Comparisons take turns round by
//! round, so whatever drifts meets all sides and all comparisons alike. [`screen_and_confirm`] gives every comparison a few
//! rounds, and each suspect fresh ones: a suspect was chosen for how its first rounds came out, so they can't also convict it.
//! Callers say how a block is measured ([`Sides`]) and what the first rounds show ([`Screening`]).

mod budget;

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::{Duration, Instant};

use consensus_bench_load::interrupt;
use consensus_bench_stats::order;

pub use budget::time_per_block;
use budget::{Deadline, Planned};

/// What a round is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// It fills caches and shows how long a round takes. Its blocks are not recorded.
    WarmUp,
    /// Every comparison gets these.
    Screen,
    /// Fresh rounds of a suspect.
    Confirm,
}

/// One round of one comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Round {
    /// The index of the comparison.
    pub comparison: usize,
    /// What it is for.
    pub stage: Stage,
    /// Decides the order of its sides. No two recorded rounds of a comparison have the same.
    pub number: u64,
    /// How many came before it in this series of rounds.
    pub index: usize,
    /// How many the series has.
    pub count: usize,
}

/// How the blocks of some comparisons are measured, and where they go.
pub trait Sides {
    /// What a block found.
    type Block;
    /// What ends all comparisons.
    type Error;

    /// How many sides take part in a stage.
    fn sides(&self, stage: Stage) -> usize;

    /// Is called before each round.
    fn announce(&self, _round: Round) {}

    /// Measures one block of a side. None ends this comparison without the round, and the others go on.
    fn measure(&mut self, round: Round, side: usize) -> Result<Option<Self::Block>, Self::Error>;

    /// Takes a complete round, with its blocks in the order of the sides.
    fn record(&mut self, round: Round, blocks: Vec<Self::Block>);
}

/// What the screening rounds of a comparison show so far.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Look {
    /// There is no change to be found.
    Clear,
    /// A change neither shows nor can be excluded.
    Open,
    /// It needs confirmation.
    Suspect,
}

/// How screening rounds are judged.
pub trait Screening: Sides {
    /// What the recorded rounds show of each of these comparisons.
    fn look(&self, comparisons: &[usize]) -> Vec<Look>;

    /// How many fresh rounds a suspect needs, where the design has `usual`.
    fn rounds_to_confirm(&self, _comparison: usize, usual: usize) -> usize {
        usual
    }
}

/// How many rounds comparisons get.
#[derive(Clone, Copy, Debug)]
pub struct Design {
    /// How many comparisons there are.
    pub comparisons: usize,
    /// Seed of the order.
    pub seed: u64,
    /// Rounds from one look to the next.
    pub screen_rounds: usize,
    /// An open comparison is screened again while it stays within this many rounds.
    pub most_screen_rounds: usize,
    /// Fresh rounds of a suspect.
    pub confirm_rounds: usize,
    /// Whether each comparison begins with a round that is not recorded.
    pub warms_up: bool,
    /// When all rounds should be over, judged by the time of the warm-up. No round is cut off.
    pub until: Option<Instant>,
}

/// What the engine did besides the rounds that it handed over.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Course {
    /// Comparisons that only their fresh rounds decide.
    pub suspects: BTreeSet<usize>,
    /// Comparisons that Ctrl-C ended early.
    pub interrupted: BTreeSet<usize>,
    /// Comparisons that there was no time for, each with the time of its round.
    pub left_out: Vec<(usize, Duration)>,
    /// The fewest fresh rounds of a suspect, if there was no time for the usual number.
    pub shortened_to: Option<usize>,
}

/// Runs the rounds of these numbers of a single comparison, as its screening stage.
pub fn interleave<S: Sides>(sides: &mut S, seed: u64, numbers: Range<u64>) -> Result<Course, S::Error> {
    let mut engine = Engine::new(sides, seed, &interrupt::requested);
    let count = numbers.end.saturating_sub(numbers.start) as usize;
    engine.rounds(Stage::Screen, numbers.start, &[Planned { comparison: 0, took: Duration::ZERO, count }])?;
    Ok(engine.course)
}

/// Screens all comparisons, and gives suspects fresh rounds.
pub fn screen_and_confirm<S: Screening>(sides: &mut S, design: &Design) -> Result<Course, S::Error> {
    Engine::new(sides, design.seed, &interrupt::requested).screen_and_confirm(design)
}

struct Engine<'a, S> {
    sides: &'a mut S,
    seed: u64,
    is_interrupted: &'a dyn Fn() -> bool,
    /// Comparisons that get no more rounds.
    ended: BTreeSet<usize>,
    course: Course,
}

impl<'a, S: Sides> Engine<'a, S> {
    fn new(sides: &'a mut S, seed: u64, is_interrupted: &'a dyn Fn() -> bool) -> Self {
        Engine { sides, seed, is_interrupted, ended: BTreeSet::new(), course: Course::default() }
    }

    /// All comparisons once, then all again.
    fn rounds(&mut self, stage: Stage, first: u64, planned: &[Planned]) -> Result<(), S::Error> {
        for index in 0..planned.iter().map(|one| one.count).max().unwrap_or(0) {
            for &Planned { comparison, count, .. } in planned.iter().filter(|one| index < one.count) {
                let round = Round { comparison, stage, number: first + index as u64, index, count };
                if !self.ended.contains(&comparison) && !self.round(round)? {
                    self.ended.insert(comparison);
                }
            }
        }
        Ok(())
    }

    /// Measures every side once, and returns whether the round is complete.
    fn round(&mut self, round: Round) -> Result<bool, S::Error> {
        self.sides.announce(round);
        let mut blocks = Vec::new();
        for side in order(self.sides.sides(round.stage), round.number, self.seed) {
            let measured = if (self.is_interrupted)() { Ok(None) } else { self.sides.measure(round, side) };
            // A block that Ctrl-C cut short is not a measurement, and its failure does not count.
            if (self.is_interrupted)() {
                self.course.interrupted.insert(round.comparison);
                return Ok(false);
            }
            let Some(block) = measured? else { return Ok(false) };
            blocks.push((side, block));
        }
        if round.stage != Stage::WarmUp {
            blocks.sort_by_key(|(side, _)| *side);
            self.sides.record(round, blocks.into_iter().map(|(_, block)| block).collect());
        }
        Ok(true)
    }
}

impl<S: Screening> Engine<'_, S> {
    fn screen_and_confirm(mut self, design: &Design) -> Result<Course, S::Error> {
        let deadline = Deadline(design.until);
        let mut all = Vec::new();
        for comparison in 0..design.comparisons {
            let (one, started) = (Planned { comparison, took: Duration::ZERO, count: 1 }, Instant::now());
            let mut took = Duration::ZERO;
            if design.warms_up {
                self.rounds(Stage::WarmUp, 0, &[one])?;
                took = started.elapsed();
            }
            all.push(Planned { took, count: design.screen_rounds, ..one });
        }
        self.course.left_out = deadline.leave_out(&mut all);
        // Without time for two stages every comparison is measured as suspects are.
        let of_one_suspect = design.confirm_rounds.div_ceil(all.len().max(1));
        let screens = deadline.rounds(&all) >= design.screen_rounds + of_one_suspect;
        if screens {
            self.screen(all.clone(), design)?;
            all.retain(|one| self.course.suspects.contains(&one.comparison));
        } else {
            self.course.suspects = all.iter().map(|one| one.comparison).collect();
        }
        for one in &mut all {
            one.count = self.sides.rounds_to_confirm(one.comparison, design.confirm_rounds);
        }
        self.course.shortened_to =
            deadline.shorten(&mut all).filter(|&fewest| fewest < design.confirm_rounds);
        let first = if screens { design.most_screen_rounds as u64 } else { 0 };
        self.rounds(Stage::Confirm, first, &all)?;
        Ok(self.course)
    }

    /// A busy machine needs more rounds to exclude a change, and a quiet one should not wait for them.
    fn screen(&mut self, mut open: Vec<Planned>, design: &Design) -> Result<(), S::Error> {
        for series in 0..design.most_screen_rounds / design.screen_rounds.max(1) {
            self.rounds(Stage::Screen, (series * design.screen_rounds) as u64, &open)?;
            open.retain(|one| !self.ended.contains(&one.comparison));
            let looks = self.sides.look(&open.iter().map(|one| one.comparison).collect::<Vec<_>>());
            for (one, look) in std::mem::take(&mut open).into_iter().zip(looks) {
                match look {
                    Look::Clear => {}
                    Look::Open => open.push(one),
                    Look::Suspect => self.course.suspects.extend([one.comparison]),
                }
            }
            if open.is_empty() {
                break;
            }
        }
        Ok(())
    }
}
