//! The search for the highest sustainable rate, which chooses the rates to probe and their order.
//!
//! Short probes at doubling rates estimate the capacity. A *ladder* of rates (*rungs*), at shares of that estimate, is
//! then probed in several rounds, each on a fresh cluster and in a different order. Finally rungs are added near the
//! knee, until the highest sustainable rate is known precisely enough.
//!
//! The capacity is measured because a short probe passes a rate at which the backlog grows slowly. The commits per
//! second of a saturated cluster, counted until its last answer, cannot exceed the capacity, and so they bound the
//! highest rate.

mod curve;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;

use consensus_bench_data::scenario::{KneeSearch, Phase, Target};
use consensus_bench_stats::order;

use super::rung::{ALL_SERVED, Judge, Probe, Rung};

/// The rungs as shares of the estimated capacity. The last rung saturates the cluster, and so measures the capacity.
const SHARES: [f64; 6] = [0.05, 0.2, 0.4, 0.6, 0.8, OVERLOAD];
const OVERLOAD: f64 = 1.15;
/// The rung at the knee lies at most this share below the measured capacity.
const BELOW_CAPACITY: f64 = 0.01;
/// The share by which two measurements of the same capacity may differ.
const CAPACITY_ERROR: f64 = 0.01;
/// If a saturated cluster commits this many times as much at a higher rate, the machine was slower at the lower one.
const OTHER_SPEED: f64 = 1.15;
/// The maximum number of rungs that are discarded because the machine was slow.
const MOST_RETRIES: usize = 2;
/// A probe of the estimate is clearly saturated if it commits less than this share of its rate. It is too short to
/// distinguish a slight overload from a stall.
const CLEARLY_SATURATED: f64 = 0.8;
/// The factor by which the rate is lowered while no rate holds.
const STEP_DOWN: f64 = 4.0;
/// A lower rung is left out if its probes would have fewer requests.
const FEWEST_REQUESTS: f64 = 10.0;
const MOST_ADDED_RUNGS: usize = 12;
const MOST_ROUNDS: usize = 5;
/// A search with a coarser precision than this repeats no probes and ages no cluster.
pub(super) const ROUGH: f64 = 0.25;
/// The factor by which the rate stays below a rate limit, so that the limit admits the bursts of random arrivals.
const BELOW_A_LIMIT: f64 = 1.1;

/// Keeps a ladder and the phases before it below a cluster's rate limit. Requests above the limit would be refused
/// faster than any real answer, and would not measure the cluster.
pub(super) fn keep_below(search: &mut KneeSearch, phases: &mut [Phase], most_per_s: f64) {
    search.highest_per_s = search.highest_per_s.min(most_per_s / BELOW_A_LIMIT);
    search.start_per_s = search.start_per_s.min(search.highest_per_s);
    for phase in phases {
        phase.rate_per_s = phase.rate_per_s.min(search.highest_per_s);
    }
}

/// Returns the longest time that one cluster's probes may take, if each is followed by a wait of `after_probe_s`.
pub(super) fn longest_s(limits: &KneeSearch, after_probe_s: f64) -> f64 {
    let confirmations = (MOST_ADDED_RUNGS * MOST_ROUNDS) as f64;
    2.0 * limits.longest_s(after_probe_s) + confirmations * (2.0 * limits.confirm_s + after_probe_s)
}

/// A probe to run.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Step {
    pub(super) rate_per_s: f64,
    pub(super) duration_s: f64,
    /// Whether the probe begins a round, which gets a fresh cluster.
    pub(super) begins_round: bool,
}

/// The ladder of one row with all its probes.
pub(super) struct Ladder {
    limits: KneeSearch,
    target: Target,
    seed: u64,
    /// The probes of the capacity estimate, in order. They are not part of the curve.
    scouts: Vec<Rung>,
    /// The rungs by ascending rate. The list is empty during the estimate.
    rungs: Vec<Rung>,
    added_rungs: usize,
    /// The number of rungs that were dropped because the machine was slow during their probes.
    retries: usize,
    steps: VecDeque<Step>,
    /// The lowest capacity that any probe has shown, including probes of dropped rungs.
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

    /// Returns the next probe, or `None` if all have run.
    pub(super) fn next(&self) -> Option<Step> {
        self.steps.front().copied()
    }

    /// Records the result of the [next](Ladder::next) probe.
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
            // The remaining probes could not change the majority.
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

    /// Returns the number of rounds. Long probes vary less, and a rough answer needs no repetition.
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

    /// Continues the estimate. It doubles the rate until a rate is clearly too high twice, and then builds the ladder.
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

    /// Adds a confirming rung, replacing any rung with the same rate.
    fn add_rung(&mut self, rate_per_s: f64) {
        self.added_rungs += 1;
        self.rungs.retain(|rung| rung.rate_per_s != rate_per_s);
        let place = self.rungs.partition_point(|rung| rung.rate_per_s < rate_per_s);
        self.rungs.insert(place, Rung { rate_per_s, confirming: true, probes: Vec::new() });
        let step = |round| Step { rate_per_s, duration_s: self.limits.confirm_s, begins_round: round == 0 };
        self.steps = (0..self.rounds()).map(step).collect();
    }

    /// Returns the next rate that narrows down the knee, or the best rate so far if it is unconfirmed. Returns `None`
    /// once the knee is found.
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

    /// Returns the commits per second of the saturated rungs above `index`. Rungs with failed requests are skipped,
    /// because some of their commits were not counted.
    fn capacities_above(&self, index: usize) -> impl Iterator<Item = f64> {
        let judge = self.judge();
        let shows_capacity = move |probe: &Probe| judge.is_saturated(probe) && probe.success >= ALL_SERVED;
        let saturated = self.rungs[index + 1..].iter().filter(move |rung| rung.mostly(shows_capacity));
        saturated.map(move |rung| rung.median(|probe| judge.achieved_per_s(probe)))
    }

    /// Returns whether a rung's rate is sustainable. A probe is too short to show a very slowly growing backlog, so the
    /// saturated cluster must also commit at least that rate.
    fn holds(&self, index: usize) -> bool {
        let (judge, rung) = (self.judge(), &self.rungs[index]);
        // An even lower capacity would have failed this rung's probes, so it means a collapsed cluster or a slow
        // machine.
        let lowest = judge.least_pace(self.limits.probe_s) * (1.0 - CAPACITY_ERROR) * rung.rate_per_s;
        let just_below = lowest..rung.rate_per_s;
        rung.mostly(|probe| judge.passes(probe))
            && !self.capacities_above(index).any(|one| just_below.contains(&one))
    }

    /// Returns the index of the rung just above the knee, with the slow and the fast capacity, if that rung was
    /// saturated only because the machine was slow.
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

    /// Clamps a rate to the limits, and rounds it down to four significant digits.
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
