//! The search. It measures the current settings, then varies each tunable by itself, and then alternates between the
//! sampler's proposals and moves from the best point so far.
//!
//! The sampler is a tree-structured Parzen estimator (Bergstra et al., *Algorithms for Hyper-Parameter Optimization*,
//! 2011). Moves that help are repeated, as in pattern search (Hooke and Jeeves, 1961), which finds the last few per
//! cent of a slope that a density estimator misses.

mod proposal;

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::time::Instant;

use optimizer::parameter::{IntParam, ParamValue, Parameter};
use optimizer::pruner::MedianPruner;
use optimizer::sampler::TpeSampler;
use optimizer::{Direction, Study};
use rand::seq::SliceRandom;
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

pub use proposal::Proposal;

use consensus_bench_data::results::Better;
use consensus_bench_stats::median;

use super::space::{Point, Space};
use super::{SearchTrial, TuneError, TuneOptions};
use crate::trial::{Sample, SettingValues, Trial};

/// The trials per tunable that are reserved for the end of the search, to find the changes that make no difference.
const RESERVED_TRIALS_PER_DIMENSION: usize = 1;
/// The relative differences that count as negligible, in virtual and in real time.
const NEGLIGIBLE_DIFFERENCES: (f64, f64) = (0.005, 0.03);
/// The loss added for missing the latency target. It exceeds any difference in the logarithm of the goal's metric.
pub(super) const MISSED_TARGET_PENALTY: f64 = 1e3;
/// The number of attempts to draw an untried point before another method is used.
const MAX_DRAW_ATTEMPTS: usize = 12;

/// The limits on the search's blocks and time.
#[derive(Clone, Copy, Debug)]
pub(super) struct SearchBudget {
    pub(super) blocks: usize,
    pub(super) until: Instant,
    /// The number of blocks per trial.
    pub(super) per_trial: usize,
}

/// The results of a search.
#[derive(Clone, Debug, Default)]
pub struct SearchResults {
    /// The number of trials reused from earlier tunings.
    pub known: usize,
    /// The measurement with the current settings.
    pub base: Option<Sample>,
    /// The number of trials that were run.
    pub trials: usize,
    /// The number of blocks in those trials.
    pub blocks: usize,
    /// The number of trials that were pruned early.
    pub pruned: usize,
    /// The number of trials in which the cluster did not commit.
    pub failed: usize,
    /// The tunables whose changes were dropped from the best settings because they made no difference.
    pub dropped: Vec<String>,
    /// The few settings with the largest expected gains, best first.
    pub finalists: Vec<Proposal>,
}

pub(super) struct Search<'a> {
    /// The trial that is actually run, which may be a twin in virtual time.
    measured: &'a Trial,
    /// The trial that is being tuned, whose constraints apply.
    tuned: &'a Trial,
    space: &'a Space,
    options: &'a TuneOptions,
    budget: SearchBudget,
    study: Study<f64>,
    parameters: Vec<IntParam>,
    /// The loss of every point that was tried. It is infinite if the trial failed.
    losses: BTreeMap<Point, f64>,
    /// For each tunable, whether varying it alone made a difference. If none did, all are set to true.
    has_effect: Vec<bool>,
    found: SearchResults,
    last_failure: Option<String>,
    random: ChaCha8Rng,
}

impl<'a> Search<'a> {
    pub(super) fn new(
        measured: &'a Trial,
        tuned: &'a Trial,
        space: &'a Space,
        options: &'a TuneOptions,
        budget: SearchBudget,
    ) -> Result<Self, TuneError> {
        let dimensions = space.dimensions();
        // The sampler has no data for its densities until each tunable has been varied by itself.
        let sampler =
            TpeSampler::builder().seed(options.seed).n_startup_trials(1 + 2 * dimensions.len()).build()?;
        let pruner = MedianPruner::new(Direction::Minimize).n_min_trials(4);
        let study = Study::builder().minimize().sampler(sampler).pruner(pruner).build();
        let parameter = |levels: usize, name: &str| IntParam::new(0, levels as i64 - 1).name(name);
        let parameters = dimensions.iter().map(|one| parameter(one.levels.len(), one.tunable.name)).collect();
        Ok(Search {
            measured,
            tuned,
            space,
            options,
            budget,
            study,
            parameters,
            losses: BTreeMap::new(),
            has_effect: vec![false; space.dimensions().len()],
            found: SearchResults::default(),
            last_failure: None,
            random: ChaCha8Rng::seed_from_u64(options.seed),
        })
    }

    pub(super) fn run(
        mut self,
        known: &[(SettingValues, Sample)],
        tried: &mut dyn FnMut(&SearchTrial),
    ) -> Result<SearchResults, TuneError> {
        self.add_known_trials(known)?;
        let base = self.space.base();
        if !self.evaluate(&base, tried)?.is_finite() {
            let reason = self.last_failure.unwrap_or_else(|| "the goal's metric is not measured here".into());
            return Err(TuneError::NothingToCompareWith(reason));
        }
        let reserved = RESERVED_TRIALS_PER_DIMENSION * self.space.dimensions().len() * self.budget.per_trial;
        let mut queue = self.screen(reserved, tried)?;
        let mut turn = 0;
        while self.has_budget(reserved) {
            let before = self.best_loss();
            let from = self.best_point();
            turn += 1;
            let proposed = match queue.pop_front() {
                Some(point) => Some(point),
                None if turn % 2 == 0 => self.nearby_point().or_else(|| self.random_point()),
                None => self.sampled_point()?.or_else(|| self.nearby_point()).or_else(|| self.random_point()),
            };
            let Some(point) = proposed else { break };
            if self.losses.contains_key(&point) {
                continue;
            }
            let loss = self.evaluate(&point, tried)?;
            if loss < before - self.tolerance() {
                // Repeat a move that helped.
                queue.extend(self.repeat_move(&from, &point));
            }
        }
        self.found.finalists = self.finalists(tried)?;
        Ok(self.found)
    }

    /// Varies each tunable by itself, and returns the points to try next: all helpful moves combined, and each of them
    /// repeated. A tunable whose moves made no difference is varied only by the sampler from then on.
    fn screen(
        &mut self,
        reserved: usize,
        tried: &mut dyn FnMut(&SearchTrial),
    ) -> Result<VecDeque<Point>, TuneError> {
        let base = self.space.base();
        let base_loss = self.losses[&base];
        let tolerance = self.tolerance();
        let mut together = base.clone();
        let mut best = vec![base_loss - tolerance; base.len()];
        let mut further = Vec::new();
        for (place, point) in self.single_tunable_moves() {
            if !self.has_budget(reserved) {
                break;
            }
            let loss = self.evaluate(&point, tried)?;
            self.has_effect[place] |= loss.is_finite() && (loss - base_loss).abs() > tolerance;
            if loss < best[place] {
                best[place] = loss;
                together[place] = point[place];
                further.extend(self.repeat_move(&base, &point));
            }
        }
        if !self.has_effect.contains(&true) {
            self.has_effect.fill(true);
        }
        Ok(std::iter::once(together).chain(further).collect())
    }

    /// Returns the largest difference in loss that is negligible.
    fn tolerance(&self) -> f64 {
        if self.measured.is_virtual() { NEGLIGIBLE_DIFFERENCES.0 } else { NEGLIGIBLE_DIFFERENCES.1 }
    }

    /// Adds the trials of earlier tunings. A trial without the goal's metric is skipped, so it may be run again.
    fn add_known_trials(&mut self, known: &[(SettingValues, Sample)]) -> Result<(), TuneError> {
        for (settings, sample) in known {
            let Some(point) = self.space.point(settings) else { continue };
            let loss = self.loss(sample);
            if self.losses.contains_key(&point) || !loss.is_finite() {
                continue;
            }
            let trial = self.ask(&point)?;
            self.study.complete_trial(trial, loss);
            self.record_loss(point, loss, Some(sample));
            self.found.known += 1;
        }
        Ok(())
    }

    fn record_loss(&mut self, point: Point, loss: f64, sample: Option<&Sample>) {
        if point == self.space.base() {
            self.found.base = sample.cloned();
        }
        self.losses.insert(point, loss);
    }

    /// Creates a trial of the study at the given point, instead of at one that the sampler chooses.
    fn ask(&self, point: &Point) -> Result<optimizer::Trial, TuneError> {
        let values = self.parameters.iter().zip(point);
        let values: HashMap<_, _> =
            values.map(|(one, &level)| (one.id(), ParamValue::Int(level as i64))).collect();
        self.study.enqueue(values);
        let mut trial = self.study.ask();
        for parameter in &self.parameters {
            parameter.suggest(&mut trial)?;
        }
        Ok(trial)
    }

    /// Returns the loss at a point, running a trial unless it is already known.
    fn evaluate(&mut self, point: &Point, tried: &mut dyn FnMut(&SearchTrial)) -> Result<f64, TuneError> {
        if let Some(&loss) = self.losses.get(point) {
            return Ok(loss);
        }
        let settings = self.space.settings(point);
        if self.tuned.check_settings(&settings).is_err() {
            // Invalid settings fail without a run.
            self.losses.insert(point.clone(), f64::INFINITY);
            return Ok(f64::INFINITY);
        }
        let mut trial = self.ask(point)?;
        let mut outcome = SearchTrial {
            settings: settings.clone(),
            is_virtual: self.measured.is_virtual(),
            blocks: 0,
            sample: None,
            failure: None,
            pruned: false,
        };
        let mut samples: Vec<Sample> = Vec::new();
        for block in 0..self.budget.per_trial as u64 {
            outcome.blocks += 1;
            match self.measured.block(&settings, self.options.block, self.options.seed.wrapping_add(block)) {
                Ok(sample) => samples.push(sample),
                Err(error) if !error.is_the_settings_doing() => return Err(error.into()),
                Err(error) => {
                    outcome.failure = Some(error.to_string());
                    self.last_failure = outcome.failure.clone();
                    break;
                }
            }
            trial.report(block, self.median_loss(&samples));
            if block + 1 < self.budget.per_trial as u64 && trial.should_prune() {
                outcome.pruned = true;
                break;
            }
        }
        let loss = if outcome.failure.is_some() { f64::INFINITY } else { self.median_loss(&samples) };
        outcome.sample = self.median_sample(samples).filter(|_| outcome.failure.is_none());
        match (loss.is_finite(), outcome.pruned) {
            (true, true) => self.study.prune_trial(trial),
            (true, false) => self.study.complete_trial(trial, loss),
            (false, _) => self.study.fail_trial(trial, "it did not commit"),
        }
        self.found.trials += 1;
        self.found.blocks += outcome.blocks;
        self.found.pruned += usize::from(outcome.pruned);
        self.found.failed += usize::from(!loss.is_finite());
        tried(&outcome);
        self.record_loss(point.clone(), loss, outcome.sample.as_ref());
        Ok(loss)
    }

    /// Returns the loss to minimise: the logarithm of the goal's metric, negated if higher is better, plus a large
    /// penalty if the latency target is missed.
    fn loss(&self, sample: &Sample) -> f64 {
        let goal = self.tuned.goal;
        let Some(value) = sample.metric(goal.metric()).filter(|&value| value > 0.0) else {
            return f64::INFINITY;
        };
        let loss = if goal.better() == Better::Higher { -value.ln() } else { value.ln() };
        match self.tuned.target {
            Some(target) if !target.holds(sample) => {
                loss + MISSED_TARGET_PENALTY
                    * (1.0 + (sample.response_ns_p99 / target.below_ns).ln().max(0.0))
            }
            _ => loss,
        }
    }

    fn median_loss(&self, samples: &[Sample]) -> f64 {
        let mut losses: Vec<f64> = samples.iter().map(|sample| self.loss(sample)).collect();
        median(&mut losses).unwrap_or(f64::INFINITY)
    }

    /// Returns the block with the median loss.
    fn median_sample(&self, mut samples: Vec<Sample>) -> Option<Sample> {
        samples.sort_by(|a, b| self.loss(a).total_cmp(&self.loss(b)));
        let middle = samples.len() / 2;
        samples.into_iter().nth(middle)
    }

    fn has_budget(&self, reserved: usize) -> bool {
        self.found.blocks + reserved + self.budget.per_trial <= self.budget.blocks.max(1)
            && Instant::now() < self.budget.until
    }

    fn best_point(&self) -> Point {
        let best = self.losses.iter().min_by(|a, b| a.1.total_cmp(b.1));
        best.map_or_else(|| self.space.base(), |(point, _)| point.clone())
    }

    fn best_loss(&self) -> f64 {
        self.losses.values().copied().fold(f64::INFINITY, f64::min)
    }

    /// Returns the points in which one tunable is moved from the base halfway to either end of its levels.
    fn single_tunable_moves(&self) -> Vec<(usize, Point)> {
        let base = self.space.base();
        let mut moved = Vec::new();
        for (place, dimension) in self.space.dimensions().iter().enumerate() {
            let last = dimension.levels.len() - 1;
            for level in [dimension.base / 2, dimension.base + (last - dimension.base).div_ceil(2)] {
                if level != dimension.base {
                    let mut point = base.clone();
                    point[place] = level;
                    moved.push((place, point));
                }
            }
        }
        moved
    }

    /// Returns an untried point from the sampler, or `None` if it keeps proposing known points.
    fn sampled_point(&mut self) -> Result<Option<Point>, TuneError> {
        for _ in 0..MAX_DRAW_ATTEMPTS {
            let mut trial = self.study.ask();
            let mut point = Point::with_capacity(self.parameters.len());
            for parameter in &self.parameters {
                point.push(parameter.suggest(&mut trial)? as usize);
            }
            match self.losses.get(&point) {
                None => {
                    // Discard this trial of the study, because `evaluate` creates another one at the same point.
                    self.study.fail_trial(trial, "asked again");
                    return Ok(Some(point));
                }
                Some(&loss) if loss.is_finite() => self.study.complete_trial(trial, loss),
                Some(_) => self.study.fail_trial(trial, "it did not commit"),
            }
        }
        Ok(None)
    }

    /// Returns an untried point near the best one, preferring the nearest.
    fn nearby_point(&mut self) -> Option<Point> {
        let best = self.best_point();
        for step in [1i64, 2, 4] {
            let mut next = Vec::new();
            let effective = self.has_effect.clone();
            let dimensions = self.space.dimensions().iter().enumerate();
            for (place, dimension) in dimensions.filter(|(place, _)| effective[*place]) {
                for by in [-step, step] {
                    let level = best[place] as i64 + by;
                    if (0..dimension.levels.len() as i64).contains(&level) {
                        let mut point = best.clone();
                        point[place] = level as usize;
                        next.push(point);
                    }
                }
            }
            next.retain(|point| !self.losses.contains_key(point));
            next.shuffle(&mut self.random);
            if let Some(point) = next.pop() {
                return Some(point);
            }
        }
        None
    }

    /// Returns a random untried point, or `None` if several draws find none.
    fn random_point(&mut self) -> Option<Point> {
        (0..MAX_DRAW_ATTEMPTS).find_map(|_| {
            let drawn = self.space.dimensions().iter().map(|one| one.levels.len());
            let point: Point = drawn.map(|levels| self.random.random_range(0..levels)).collect();
            (!self.losses.contains_key(&point)).then_some(point)
        })
    }

    /// Returns the point reached by repeating the move from `from` to `to`, unless it was already tried.
    fn repeat_move(&self, from: &Point, to: &Point) -> Option<Point> {
        let moved = from.iter().zip(to).zip(self.space.dimensions());
        let point: Point = moved
            .map(|((&from, &to), dimension)| {
                let again = 2 * to as i64 - from as i64;
                again.clamp(0, dimension.levels.len() as i64 - 1) as usize
            })
            .collect();
        (!self.losses.contains_key(&point)).then_some(point)
    }
}
