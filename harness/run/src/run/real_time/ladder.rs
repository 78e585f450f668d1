//! Which rates are probed, and in which order. Short probes at doubling rates estimate the capacity. A ladder of rates, as
//! shares of that estimate, is then probed in several rounds, each on a fresh cluster and in another order. At last rungs
//! are added near the knee, until the highest rate that holds is known precisely enough.
//!
//! The capacity is measured, because a short probe passes a rate at which the queue grows slowly. The commits per second of a
//! saturated cluster, counted until its last answer, can't exceed the capacity, and so they bound the highest rate.

mod curve;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;

use consensus_bench_data::scenario::{KneeSearch, Phase, Target};
use consensus_bench_stats::order;

use super::rung::{ALL_SERVED, Judge, Probe, Rung};

/// The rungs as shares of the estimated capacity. The last one saturates the cluster, and so measures the capacity.
const SHARES: [f64; 6] = [0.05, 0.2, 0.4, 0.6, 0.8, OVERLOAD];
const OVERLOAD: f64 = 1.15;
/// The rung at the knee lies at most this far below the measured capacity.
const BELOW_CAPACITY: f64 = 0.01;
/// Two measurements of one capacity differ by this share.
const CAPACITY_ERROR: f64 = 0.01;
/// If a saturated cluster commits this many times as much at a higher rate, the machine was slower at the lower one.
const OTHER_SPEED: f64 = 1.15;
/// How many contradicted rates are discarded, at most.
const MOST_RETRIES: usize = 2;
/// A probe of the estimate is too short to tell a slight overload from a stall. Committing less than this share is clear.
const CLEARLY_SATURATED: f64 = 0.8;
/// Rates go down by this factor while nothing holds.
const STEP_DOWN: f64 = 4.0;
/// A lower rung is left out if its probes would have fewer requests.
const FEWEST_REQUESTS: f64 = 10.0;
const MOST_ADDED_RUNGS: usize = 12;
const MOST_ROUNDS: usize = 5;
/// A search with a coarser precision repeats nothing, and ages no cluster.
pub(super) const ROUGH: f64 = 0.25;
/// Random arrivals come in bursts, which a limit lets through only if the rate is this many times below it.
const BELOW_A_LIMIT: f64 = 1.1;

/// Keeps a ladder, and the phases before it, below what a cluster may be asked: what is refused here says nothing about the
/// cluster, and is answered sooner than anything.
pub(super) fn keep_below(search: &mut KneeSearch, phases: &mut [Phase], most_per_s: f64) {
    search.highest_per_s = search.highest_per_s.min(most_per_s / BELOW_A_LIMIT);
    search.start_per_s = search.start_per_s.min(search.highest_per_s);
    for phase in phases {
        phase.rate_per_s = phase.rate_per_s.min(search.highest_per_s);
    }
}

/// The longest that the probes of one cluster may take, each followed by a wait of `after_probe_s`.
pub(super) fn longest_s(limits: &KneeSearch, after_probe_s: f64) -> f64 {
    let confirmations = (MOST_ADDED_RUNGS * MOST_ROUNDS) as f64;
    2.0 * limits.longest_s(after_probe_s) + confirmations * (2.0 * limits.confirm_s + after_probe_s)
}

/// A probe to run.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Step {
    pub(super) rate_per_s: f64,
    pub(super) duration_s: f64,
    /// Whether it begins a round, which gets a fresh cluster.
    pub(super) begins_round: bool,
}

/// The ladder of one row with all its probes.
pub(super) struct Ladder {
    limits: KneeSearch,
    target: Target,
    seed: u64,
    /// The probes of the estimate, in their order. They are not part of the curve.
    scouts: Vec<Rung>,
    /// Ascending; empty during the estimate.
    rungs: Vec<Rung>,
    added_rungs: usize,
    /// Rungs that were dropped because the machine was slow for them.
    retries: usize,
    steps: VecDeque<Step>,
    /// The lowest capacity that a probe has shown, also on a rung that was dropped.
    lowest_capacity_per_s: f64,
    /// The times of a fixed computation, one before each probe.
    pub(super) computations_ns: Vec<f64>,
}

impl Ladder {
    pub(super) fn new(limits: KneeSearch, target: Target, seed: u64) -> Ladder {
        let (scouts, rungs, steps, computations_ns) = Default::default();
        let mut ladder = Ladder {
            limits,
            target,
            seed,
            scouts,
            rungs,
            added_rungs: 0,
            retries: 0,
            steps,
            lowest_capacity_per_s: f64::INFINITY,
            computations_ns,
        };
        ladder.scout(limits.start_per_s);
        ladder
    }

    /// The probe to run next; none when all have run.
    pub(super) fn next(&self) -> Option<Step> {
        self.steps.front().copied()
    }

    /// Takes in what the [next](Ladder::next) probe showed.
    pub(super) fn note(&mut self, probe: Probe) {
        let Some(step) = self.steps.pop_front() else { return };
        let Some(index) = self.rungs.iter().position(|rung| rung.rate_per_s == step.rate_per_s) else {
            self.scouts.last_mut().into_iter().for_each(|scout| scout.probes.push(probe));
            return self.estimate_further();
        };
        self.rungs[index].probes.push(probe);
        let (judge, rung) = (self.judge(), &self.rungs[index]);
        self.lowest_capacity_per_s =
            judge.capacity_per_s(&probe).into_iter().fold(self.lowest_capacity_per_s, f64::min);
        let passed = rung.count(|probe| judge.passes(probe));
        if rung.confirming && 2 * passed.max(rung.probes.len() - passed) > self.rounds() {
            // The other probes could not change the majority.
            self.steps.clear();
        }
        if self.steps.is_empty() && self.added_rungs < MOST_ADDED_RUNGS {
            if let Some((index, _)) = self.slowed().filter(|_| self.retries < MOST_RETRIES) {
                self.rungs.remove(index);
                self.retries += 1;
            }
            self.rate_to_add().into_iter().for_each(|rate_per_s| self.add_rung(rate_per_s));
        }
    }

    pub(super) fn probes_so_far(&self) -> u64 {
        self.scouts.iter().chain(&self.rungs).map(|rung| rung.probes.len() as u64).sum()
    }

    /// Long probes vary less, and a rough answer needs no repetition.
    fn rounds(&self) -> usize {
        match self.limits {
            KneeSearch { precision, .. } if precision > ROUGH => 1,
            KneeSearch { probe_s, precision, .. } if probe_s >= 1.0 || precision > 0.05 => 3,
            _ => MOST_ROUNDS,
        }
    }

    fn judge(&self) -> Judge {
        let probes = self.scouts.iter().chain(&self.rungs).flat_map(|rung| &rung.probes);
        let lowest_p99 = probes.filter(|probe| probe.commits > 0).map(|probe| probe.p99_ns).reduce(f64::min);
        Judge { target: self.target, unloaded_s: lowest_p99.unwrap_or(0.0) / 1e9 }
    }

    fn scout(&mut self, rate_per_s: f64) {
        if self.scouts.last().is_none_or(|last| last.rate_per_s != rate_per_s) {
            self.scouts.push(Rung { rate_per_s, confirming: false, probes: Vec::new() });
        }
        self.steps.push_back(Step { rate_per_s, duration_s: self.limits.probe_s / 2.0, begins_round: false });
    }

    /// Doubles the rate until it is clearly too high twice, and then builds the ladder.
    fn estimate_further(&mut self) {
        let judge = self.judge();
        let achieved =
            |rung: &Rung| rung.probes.iter().map(|one| judge.achieved_per_s(one)).fold(0.0, f64::max);
        let is_saturated = |rung: &Rung| achieved(rung) < CLEARLY_SATURATED * rung.rate_per_s;
        let holds = |rung: &&Rung| rung.count(|probe| judge.meets_target(probe)) > 0 && !is_saturated(rung);
        let by_rate = |a: &&Rung, b: &&Rung| a.rate_per_s.total_cmp(&b.rate_per_s);
        let held = self.scouts.iter().filter(holds).max_by(by_rate);
        let is_above = |rung: &&Rung| held.is_none_or(|held| rung.rate_per_s > held.rate_per_s);
        let failed = self.scouts.iter().filter(is_above).min_by(by_rate);
        let highest_per_s = self.limits.highest_per_s;
        match (held, failed) {
            (None, Some(failed)) if failed.rate_per_s > 1.0 => {
                self.scout((failed.rate_per_s / STEP_DOWN).max(1.0));
            }
            (None, _) => self.add_rung(1.0),
            (Some(held), None) if held.rate_per_s >= highest_per_s => self.build(highest_per_s),
            (Some(held), Some(failed)) if failed.rate_per_s <= 2.0 * held.rate_per_s => {
                if failed.probes.len() < 2
                    && self.scouts.last().is_some_and(|last| std::ptr::eq(last, failed))
                {
                    self.scout(failed.rate_per_s);
                } else if is_saturated(failed) {
                    self.build(achieved(failed).max(achieved(held)));
                } else {
                    self.build((held.rate_per_s * failed.rate_per_s).sqrt());
                }
            }
            (Some(held), _) => self.scout((2.0 * held.rate_per_s).min(highest_per_s)),
        }
    }

    fn build(&mut self, estimate_per_s: f64) {
        let top = (OVERLOAD * estimate_per_s).min(self.limits.highest_per_s);
        let mut rates = Vec::from_iter(SHARES.map(|share| self.tidy(top * (share / OVERLOAD))));
        rates.dedup();
        let too_sparse = rates.iter().filter(|rate| *rate * self.limits.probe_s < FEWEST_REQUESTS).count();
        rates.drain(..too_sparse.min(rates.len().saturating_sub(2)));
        for round in 0..self.rounds() {
            let indices = order(rates.len(), round as u64, self.seed).into_iter().enumerate();
            self.steps.extend(indices.map(|(turn, index)| Step {
                rate_per_s: rates[index],
                duration_s: self.limits.probe_s,
                begins_round: turn == 0,
            }));
        }
        let rung = |rate_per_s| Rung { rate_per_s, confirming: false, probes: Vec::new() };
        self.rungs = rates.into_iter().map(rung).collect();
    }

    /// Adds a confirming rung, in place of one that has the same rate.
    fn add_rung(&mut self, rate_per_s: f64) {
        self.added_rungs += 1;
        self.rungs.retain(|rung| rung.rate_per_s != rate_per_s);
        let place = self.rungs.partition_point(|rung| rung.rate_per_s < rate_per_s);
        self.rungs.insert(place, Rung { rate_per_s, confirming: true, probes: Vec::new() });
        let step = |round| Step { rate_per_s, duration_s: self.limits.confirm_s, begins_round: round == 0 };
        self.steps = (0..self.rounds()).map(step).collect();
    }

    /// The rate that narrows the knee down, or the best one so far if it is not confirmed; none when the knee is found.
    fn rate_to_add(&self) -> Option<f64> {
        let Some(index) = self.highest_held() else {
            let lowest = self.rungs.first()?.rate_per_s;
            return (lowest > 1.0).then(|| self.tidy(lowest / STEP_DOWN));
        };
        let (held, precision) = (&self.rungs[index], self.limits.precision);
        let narrowing = match self.rungs.get(index + 1).map(|failed| failed.rate_per_s) {
            None => Some(self.tidy(OVERLOAD * held.rate_per_s)),
            Some(failed) => {
                let capacity = self.capacities_above(index).filter(|&one| one >= held.rate_per_s);
                let (ceiling, guess) = match capacity.reduce(f64::min).filter(|&one| one < failed) {
                    Some(capacity) => (capacity, capacity / (1.0 + BELOW_CAPACITY.min(precision / 2.0))),
                    None => (failed, (held.rate_per_s * failed).sqrt()),
                };
                (ceiling > (1.0 + precision) * held.rate_per_s).then(|| self.tidy(guess))
            }
        };
        narrowing.filter(|&rate| rate > held.rate_per_s).or((!held.confirming).then_some(held.rate_per_s))
    }

    /// The commits per second of the saturated rungs above one. Where requests failed, commits went uncounted.
    fn capacities_above(&self, index: usize) -> impl Iterator<Item = f64> {
        let judge = self.judge();
        let shows_capacity = move |probe: &Probe| judge.is_saturated(probe) && probe.success >= ALL_SERVED;
        let saturated = self.rungs[index + 1..].iter().filter(move |rung| rung.mostly(shows_capacity));
        saturated.map(move |rung| rung.median(|probe| judge.achieved_per_s(probe)))
    }

    /// A probe is too short to show a queue that grows very slowly. So a rate holds only if the saturated cluster commits
    /// at least as much.
    fn holds(&self, index: usize) -> bool {
        let (judge, rung) = (self.judge(), &self.rungs[index]);
        // With an even lower capacity its probes would not have passed: that cluster had collapsed, or the machine was slow.
        let lowest = judge.least_pace(self.limits.probe_s) * (1.0 - CAPACITY_ERROR) * rung.rate_per_s;
        let just_below = lowest..rung.rate_per_s;
        rung.mostly(|probe| judge.passes(probe))
            && !self.capacities_above(index).any(|one| just_below.contains(&one))
    }

    /// The rung just above the knee if it was saturated only because the machine was slow, with both capacities.
    fn slowed(&self) -> Option<(usize, [f64; 2])> {
        let (judge, index) = (self.judge(), self.highest_held()? + 1);
        let is_saturated =
            |rung: &&Rung| rung.mostly(|one| judge.is_saturated(one) && !judge.blames_generator(one));
        let slow = self.rungs.get(index).filter(is_saturated)?.median(|probe| judge.achieved_per_s(probe));
        let fast = self.capacities_above(index).reduce(f64::max)?;
        (fast > OTHER_SPEED * slow.max(self.rungs[index].rate_per_s / OTHER_SPEED))
            .then_some((index, [slow, fast]))
    }

    fn highest_held(&self) -> Option<usize> {
        (0..self.rungs.len()).rev().find(|&index| self.holds(index))
    }

    /// A rate within the limits, rounded down to four digits.
    fn tidy(&self, rate_per_s: f64) -> f64 {
        if rate_per_s >= self.limits.highest_per_s {
            return self.limits.highest_per_s;
        }
        let digits = 3 - rate_per_s.max(1.0).log10().floor() as i32;
        let scale = 10f64.powi(digits.abs());
        let tidy = if digits > 0 {
            (rate_per_s * scale).floor() / scale
        } else {
            (rate_per_s / scale).floor() * scale
        };
        tidy.max(1.0)
    }
}
