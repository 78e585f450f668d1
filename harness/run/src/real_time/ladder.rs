//! The search for the highest sustainable rate, which chooses the rates to probe and their order.
//!
//! Short probes at doubling rates estimate the capacity. A *ladder* of rates (*rungs*), at shares of that estimate, is
//! then probed in several rounds, each on a fresh cluster and in a different order. Finally rungs are added near the
//! knee, until the highest sustainable rate is known precisely enough.
//!
//! The capacity is measured because a short probe passes a rate at which the backlog grows slowly. The commits per
//! second of a saturated cluster, counted until its last answer, cannot exceed the capacity, and so they bound the
//! highest rate.
//!
//! Short probes only propose a rate. It counts as sustained once a fresh cluster has held it throughout an *endurance
//! run*, which is long enough to include compactions, pauses and slow periods of the machine. After a failed endurance
//! run, a lower rate is tried.
//!
//! A tight latency target ends all this far below the capacity. The rate is then doubled further, until the cluster falls
//! behind and so shows its maximum.

mod curve;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;

use consensus_bench_data::results::SERVED_SHARE;
use consensus_bench_data::scenario::{KneeSearch, Phase, Target};
use consensus_bench_stats::Round;

use super::rung::{MIN_SUCCESS_FOR_CAPACITY, Probe, ProbeCriteria, Rung};

/// The rungs as shares of the estimated capacity. The last rung saturates the cluster, and so measures the capacity.
const RUNG_SHARES: [f64; 6] = [0.05, 0.2, 0.4, 0.6, 0.8, OVERLOAD_FACTOR];
const OVERLOAD_FACTOR: f64 = 1.15;
/// The rung at the knee lies at most this share below the measured capacity.
const KNEE_MARGIN: f64 = 0.01;
/// The share by which two measurements of the same capacity may differ.
const CAPACITY_ERROR: f64 = 0.01;
/// A probe of the estimate is clearly saturated if it commits less than this share of its rate. It is too short to
/// distinguish a slight overload from a stall.
const CLEAR_SATURATION_SHARE: f64 = 0.8;
/// The factor by which the rate is lowered while no rate holds.
const STEP_DOWN_FACTOR: f64 = 4.0;
/// A lower rung is left out if its probes would have fewer requests.
const MIN_REQUESTS: f64 = 10.0;
const MAX_ADDED_RUNGS: usize = 12;
const MAX_ROUNDS: usize = 5;
/// A search with a coarser precision than this repeats no probes, and its endurance runs are as short as a confirming
/// probe.
pub(super) const ROUGH_PRECISION: f64 = 0.25;
/// The rates of successive endurance runs, as shares of the rate that the probes propose.
const ENDURANCE_SHARES: [f64; 8] = [1.0, 0.9, 0.8, 0.65, 0.5, 0.3, 0.15, 0.05];
/// An endurance run takes this many times as long as a confirming probe, up to `MAX_ENDURANCE_S`.
const ENDURANCE_FACTOR: f64 = 20.0;
const MAX_ENDURANCE_S: f64 = 30.0;
/// The factor by which the rate stays below a rate limit, so that the limit admits the bursts of random arrivals.
const RATE_LIMIT_HEADROOM: f64 = 1.1;

/// Keeps a ladder and the phases before it below a cluster's rate limit. Requests above the limit would be refused
/// faster than any real answer, and would not measure the cluster.
pub(super) fn apply_rate_limit(search: &mut KneeSearch, phases: &mut [Phase], most_per_s: f64) {
    search.highest_per_s = search.highest_per_s.min(most_per_s / RATE_LIMIT_HEADROOM);
    search.start_per_s = search.start_per_s.min(search.highest_per_s);
    for phase in phases {
        phase.rate_per_s = phase.rate_per_s.min(search.highest_per_s);
    }
}

/// Returns the longest time that one cluster's probes may take, if each is followed by a wait of `after_probe_s`.
pub(super) fn longest_s(limits: &KneeSearch, after_probe_s: f64) -> f64 {
    let confirmations = (MAX_ADDED_RUNGS * MAX_ROUNDS) as f64;
    2.0 * limits.longest_s(after_probe_s) + confirmations * (2.0 * limits.confirm_s + after_probe_s)
}

/// Returns the time that a usual search takes, if a fresh cluster needs `cluster_s` before its first probe.
pub(crate) fn usual_s(limits: &KneeSearch, cluster_s: f64) -> f64 {
    const ESTIMATE_PROBES: f64 = 8.0;
    const CONFIRMING_PROBES_PER_ROUND: f64 = 2.0;
    // A failed one ends early.
    const ENDURANCE_RUNS: f64 = 2.0;
    let ladder = Ladder::new(*limits, Target::default(), 0);
    let round_s = RUNG_SHARES.len() as f64 * limits.probe_s + cluster_s;
    let confirming_s = CONFIRMING_PROBES_PER_ROUND * (limits.confirm_s + cluster_s);
    ESTIMATE_PROBES * limits.probe_s / 2.0
        + ladder.rounds() as f64 * (round_s + confirming_s)
        + ENDURANCE_RUNS * (ladder.endurance_s() + cluster_s)
}

/// A probe to run.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct PlannedProbe {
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
    estimate_rungs: Vec<Rung>,
    /// The rungs by ascending rate. The list is empty during the estimate.
    rungs: Vec<Rung>,
    added_rungs: usize,
    /// The endurance runs by descending rate, each with one probe.
    endurance_runs: Vec<Rung>,
    /// The rates that look for the maximum after the search, in ascending order and each with one probe.
    saturating_rungs: Vec<Rung>,
    steps: VecDeque<PlannedProbe>,
    /// The time of a fixed computation before each probe.
    pub(super) computations_ns: Vec<f64>,
}

impl Ladder {
    pub(super) fn new(limits: KneeSearch, target: Target, seed: u64) -> Ladder {
        let (estimate_rungs, rungs, endurance_runs, steps) = Default::default();
        let mut ladder = Ladder {
            limits,
            target,
            seed,
            estimate_rungs,
            rungs,
            added_rungs: 0,
            endurance_runs,
            saturating_rungs: Vec::new(),
            steps,
            computations_ns: Vec::new(),
        };
        ladder.add_estimate_probe(limits.start_per_s);
        ladder
    }

    /// Returns the next probe, or `None` if all have run.
    pub(super) fn next(&self) -> Option<PlannedProbe> {
        self.steps.front().copied()
    }

    /// Returns whether the next probe is an endurance run.
    pub(super) fn is_enduring(&self) -> bool {
        !self.endurance_runs.is_empty() && self.saturating_rungs.is_empty()
    }

    /// Returns the response time at which a cluster has recovered from a probe. While the maximum is looked for, even an
    /// idle cluster may miss the latency target.
    pub(super) fn recovered_s(&self) -> f64 {
        let target_s = self.target.response_p99_ms / 1e3;
        if self.saturating_rungs.is_empty() {
            target_s
        } else {
            target_s.max(2.0 * self.criteria().unloaded_s)
        }
    }

    /// Returns whether the search for the sustainable rate is over.
    fn has_searched(&self) -> bool {
        self.steps.is_empty() || !self.saturating_rungs.is_empty()
    }

    /// Records the result of the [next](Ladder::next) probe.
    pub(super) fn record(&mut self, probe: Probe) {
        let Some(step) = self.steps.pop_front() else { return };
        match self.saturating_rungs.last_mut() {
            Some(rung) => rung.probes.push(probe),
            None => self.continue_search(step, probe),
        }
        if self.steps.is_empty() {
            self.add_saturating_rung();
        }
    }

    fn continue_search(&mut self, step: PlannedProbe, probe: Probe) {
        if let Some(run) = self.endurance_runs.last_mut() {
            run.probes.push(probe);
            return self.add_endurance_run();
        }
        let Some(index) = self.rungs.iter().position(|rung| rung.rate_per_s == step.rate_per_s) else {
            self.estimate_rungs.last_mut().into_iter().for_each(|rung| rung.probes.push(probe));
            return self.continue_estimate();
        };
        self.rungs[index].probes.push(probe);
        let criteria = self.criteria();
        let rung = &self.rungs[index];
        let passed = rung.count(|probe| criteria.passes(probe));
        if rung.confirming && 2 * passed.max(rung.probes.len() - passed) > self.rounds() {
            // The remaining probes could not change the majority.
            self.steps.clear();
        }
        if self.steps.is_empty() && self.added_rungs < MAX_ADDED_RUNGS {
            self.rate_to_add().into_iter().for_each(|rate_per_s| self.add_rung(rate_per_s));
        }
        if self.steps.is_empty() {
            self.add_endurance_run();
        }
    }

    pub(super) fn probes_so_far(&self) -> u64 {
        self.all_rungs().map(|rung| rung.probes.len() as u64).sum()
    }

    fn all_rungs(&self) -> impl Iterator<Item = &Rung> {
        [&self.estimate_rungs, &self.rungs, &self.endurance_runs, &self.saturating_rungs]
            .into_iter()
            .flatten()
    }

    /// Plans a probe at twice the highest rate so far, unless the cluster or the generator has reached its limit.
    fn add_saturating_rung(&mut self) {
        let curve = self.curve();
        let Some(top) = curve.last() else { return };
        let has_limit =
            top.falls_behind(SERVED_SHARE, &curve) || !top.generator_kept_up || top.success == 0.0;
        if has_limit || top.offered_per_s >= self.limits.highest_per_s {
            return;
        }

        let probed_per_s = self.all_rungs().map(|rung| rung.rate_per_s).fold(0.0, f64::max);
        let rate_per_s = self.round_rate(2.0 * probed_per_s);
        if self.saturating_rungs.last().is_none_or(|last| last.rate_per_s < rate_per_s) {
            self.saturating_rungs.push(Rung { rate_per_s, confirming: false, probes: Vec::new() });
            self.steps.push_back(PlannedProbe {
                rate_per_s,
                duration_s: self.limits.probe_s,
                begins_round: true,
            });
        }
    }

    /// Scenarios the next endurance run, unless one has passed, all have failed, or the probes propose no rate.
    fn add_endurance_run(&mut self) {
        let next = self.confirmed().zip(ENDURANCE_SHARES.get(self.endurance_runs.len()));
        let Some((index, share)) = next.filter(|_| self.passed_endurance_run().is_none()) else { return };
        let proposed = self.rungs[index].rate_per_s;
        let rate_per_s =
            if self.endurance_runs.is_empty() { proposed } else { self.round_rate(share * proposed) };
        if self.endurance_runs.last().is_none_or(|failed| rate_per_s < failed.rate_per_s) {
            self.endurance_runs.push(Rung { rate_per_s, confirming: true, probes: Vec::new() });
            self.steps.push_back(PlannedProbe {
                rate_per_s,
                duration_s: self.endurance_s(),
                begins_round: true,
            });
        }
    }

    fn endurance_s(&self) -> f64 {
        let KneeSearch { confirm_s, precision, .. } = self.limits;
        let longer =
            if precision > ROUGH_PRECISION { 0.0 } else { MAX_ENDURANCE_S.min(ENDURANCE_FACTOR * confirm_s) };
        confirm_s.max(longer)
    }

    fn passed_endurance_run(&self) -> Option<&Rung> {
        self.endurance_runs.last().filter(|run| run.mostly(|probe| self.criteria().passes(probe)))
    }

    /// Returns the index of the highest confirmed rung that holds.
    fn confirmed(&self) -> Option<usize> {
        (0..self.rungs.len()).rev().find(|&index| self.rungs[index].confirming && self.holds(index))
    }

    /// Returns the number of rounds. Long probes vary less, and a rough answer needs no repetition.
    fn rounds(&self) -> usize {
        match self.limits {
            KneeSearch { precision, .. } if precision > ROUGH_PRECISION => 1,
            KneeSearch { probe_s, precision, .. } if probe_s >= 1.0 || precision > 0.05 => 3,
            _ => MAX_ROUNDS,
        }
    }

    fn criteria(&self) -> ProbeCriteria {
        let probes = self.estimate_rungs.iter().chain(&self.rungs).flat_map(|rung| &rung.probes);
        let lowest_p99 = probes.filter(|probe| probe.commits > 0).map(|probe| probe.p99_ns).reduce(f64::min);
        ProbeCriteria { target: self.target, unloaded_s: lowest_p99.unwrap_or(0.0) / 1e9 }
    }

    fn add_estimate_probe(&mut self, rate_per_s: f64) {
        if self.estimate_rungs.last().is_none_or(|last| last.rate_per_s != rate_per_s) {
            self.estimate_rungs.push(Rung { rate_per_s, confirming: false, probes: Vec::new() });
        }
        self.steps.push_back(PlannedProbe {
            rate_per_s,
            duration_s: self.limits.probe_s / 2.0,
            begins_round: false,
        });
    }

    /// Continues the estimate. It doubles the rate until a rate is clearly too high twice, and then builds the ladder.
    fn continue_estimate(&mut self) {
        let criteria = self.criteria();
        let achieved =
            |rung: &Rung| rung.probes.iter().map(|one| criteria.achieved_per_s(one)).fold(0.0, f64::max);
        let is_saturated = |rung: &Rung| achieved(rung) < CLEAR_SATURATION_SHARE * rung.rate_per_s;
        let holds =
            |rung: &&Rung| rung.count(|probe| criteria.meets_target(probe)) > 0 && !is_saturated(rung);
        let by_rate = |a: &&Rung, b: &&Rung| a.rate_per_s.total_cmp(&b.rate_per_s);
        let held = self.estimate_rungs.iter().filter(holds).max_by(by_rate);
        let is_above = |rung: &&Rung| held.is_none_or(|held| rung.rate_per_s > held.rate_per_s);
        let failed = self.estimate_rungs.iter().filter(is_above).min_by(by_rate);
        let highest_per_s = self.limits.highest_per_s;
        match (held, failed) {
            (None, Some(failed)) if failed.rate_per_s > 1.0 => {
                self.add_estimate_probe((failed.rate_per_s / STEP_DOWN_FACTOR).max(1.0));
            }
            (None, _) => self.add_rung(1.0),
            (Some(held), None) if held.rate_per_s >= highest_per_s => self.build(highest_per_s),
            (Some(held), Some(failed)) if failed.rate_per_s <= 2.0 * held.rate_per_s => {
                if failed.probes.len() < 2
                    && self.estimate_rungs.last().is_some_and(|last| std::ptr::eq(last, failed))
                {
                    self.add_estimate_probe(failed.rate_per_s);
                } else if is_saturated(failed) {
                    self.build(achieved(failed).max(achieved(held)));
                } else {
                    self.build((held.rate_per_s * failed.rate_per_s).sqrt());
                }
            }
            (Some(held), _) => self.add_estimate_probe((2.0 * held.rate_per_s).min(highest_per_s)),
        }
    }

    fn build(&mut self, estimate_per_s: f64) {
        let top = (OVERLOAD_FACTOR * estimate_per_s).min(self.limits.highest_per_s);
        let mut rates =
            Vec::from_iter(RUNG_SHARES.map(|share| self.round_rate(top * (share / OVERLOAD_FACTOR))));
        rates.dedup();
        let too_sparse = rates.iter().filter(|rate| *rate * self.limits.probe_s < MIN_REQUESTS).count();
        rates.drain(..too_sparse.min(rates.len().saturating_sub(2)));
        for round in 0..self.rounds() {
            let order = Round { sides: rates.len(), number: round as u64, seed: self.seed }.order();
            self.steps.extend(order.into_iter().enumerate().map(|(turn, index)| PlannedProbe {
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
        let step =
            |round| PlannedProbe { rate_per_s, duration_s: self.limits.confirm_s, begins_round: round == 0 };
        self.steps = (0..self.rounds()).map(step).collect();
    }

    /// Returns the next rate that narrows down the knee, or the best rate so far if it is unconfirmed. Returns `None`
    /// once the knee is found.
    fn rate_to_add(&self) -> Option<f64> {
        let Some(index) = self.highest_held() else {
            let lowest = self.rungs.first()?.rate_per_s;
            return (lowest > 1.0).then(|| self.round_rate(lowest / STEP_DOWN_FACTOR));
        };
        let held = &self.rungs[index];
        let precision = self.limits.precision;
        let narrowing = match self.rungs.get(index + 1).map(|failed| failed.rate_per_s) {
            None => Some(self.round_rate(OVERLOAD_FACTOR * held.rate_per_s)),
            Some(failed) => {
                let capacity = self.capacities_above(index).filter(|&one| one >= held.rate_per_s);
                let (ceiling, guess) = match capacity.reduce(f64::min).filter(|&one| one < failed) {
                    Some(capacity) => (capacity, capacity / (1.0 + KNEE_MARGIN.min(precision / 2.0))),
                    None => (failed, (held.rate_per_s * failed).sqrt()),
                };
                (ceiling > (1.0 + precision) * held.rate_per_s).then(|| self.round_rate(guess))
            }
        };
        narrowing.filter(|&rate| rate > held.rate_per_s).or((!held.confirming).then_some(held.rate_per_s))
    }

    /// Returns the commits per second of the saturated rungs above `index`. Rungs with failed requests are skipped,
    /// because some of their commits were not counted.
    fn capacities_above(&self, index: usize) -> impl Iterator<Item = f64> {
        let criteria = self.criteria();
        let shows_capacity =
            move |probe: &Probe| criteria.is_saturated(probe) && probe.success >= MIN_SUCCESS_FOR_CAPACITY;
        let saturated = self.rungs[index + 1..].iter().filter(move |rung| rung.mostly(shows_capacity));
        saturated.map(move |rung| rung.median(|probe| criteria.achieved_per_s(probe)))
    }

    /// Returns whether a rung's rate is sustainable. A probe is too short to show a very slowly growing backlog, so the
    /// saturated cluster must also commit at least that rate.
    fn holds(&self, index: usize) -> bool {
        let criteria = self.criteria();
        let rung = &self.rungs[index];
        // An even lower capacity would have failed this rung's probes, so it means a collapsed cluster or a slow
        // machine.
        let lowest =
            criteria.min_capacity_share(self.limits.probe_s) * (1.0 - CAPACITY_ERROR) * rung.rate_per_s;
        let just_below = lowest..rung.rate_per_s;
        rung.mostly(|probe| criteria.passes(probe))
            && !self.capacities_above(index).any(|one| just_below.contains(&one))
    }

    fn highest_held(&self) -> Option<usize> {
        (0..self.rungs.len()).rev().find(|&index| self.holds(index))
    }

    /// Clamps a rate to the limits, and rounds it down to four significant digits.
    fn round_rate(&self, rate_per_s: f64) -> f64 {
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
