//! Chooses the next value of a tunable from what the intervals under the present load have shown.
//!
//! The controller bisects for the largest value that meets the target, or for the smallest if smaller values have cost less.
//! It starts afresh when the rate of requests changes.

use std::collections::BTreeMap;

use consensus_bench_run::{LiveInterval, LiveStep};
use protocol_core::{Role, Tunable};

use super::course::{Cost, is_clearly_below};

/// The number of equal steps from no linger to one that is as long as the target.
const LINGER_STEPS: u32 = 16;
/// Further lingers within the first step, because even a short one can save most flushes.
const SHORT_LINGER_STEPS: [f64; 2] = [0.25, 0.5];
/// Other tunables go up and down from their present value by this many factors of √2.
const STEPS_EACH_WAY: i32 = 12;
/// The middle of the ladder of a tunable whose present value is zero.
const MIDDLE_FROM_ZERO: f64 = 4_096.0;
/// After this many intervals at one value, the next cheaper one is tried again, because it may have missed by chance.
const RETRY_AFTER: usize = 30;
/// A value whose p99 exceeds this share of the target leaves no room for a retry.
const NEAR_TARGET: f64 = 0.85;
/// Response times that differ by less than this factor count as equal.
const SIMILAR: f64 = 1.5;

/// Returns the values that a tunable may take, in ascending order. `start` is among them.
pub(super) fn ladder(tunable: &Tunable, start: f64, target_ns: f64) -> Vec<f64> {
    let mut values: Vec<f64> = if tunable.role == Role::Linger && tunable.name.ends_with("_us") {
        let steps = (0..LINGER_STEPS).map(f64::from).chain(SHORT_LINGER_STEPS);
        steps.map(|step| target_ns / 1e3 * step / f64::from(LINGER_STEPS)).collect()
    } else {
        let middle = if start > 0.0 { start } else { MIDDLE_FROM_ZERO };
        (-STEPS_EACH_WAY..=STEPS_EACH_WAY).map(|step| middle * 2_f64.powf(f64::from(step) / 2.0)).collect()
    };
    values.iter_mut().for_each(|value| *value = value.round().clamp(tunable.range.0, tunable.range.1));
    values.push(start);
    values.sort_by(f64::total_cmp);
    values.dedup();
    values
}

/// The controller of one tunable. A *rung* is an index of its ladder.
pub(super) struct Controller {
    ladder: Vec<f64>,
    target_ns: f64,
    cost: Cost,
    rung: usize,
    /// The number of intervals in a row at that rung.
    stayed: usize,
    rate_per_s: f64,
    /// The latest interval of each rung under that rate.
    seen: BTreeMap<usize, LiveInterval>,
    /// The cost of each rung in its latest interval that met the target.
    costs: BTreeMap<usize, f64>,
    /// The number of misses of each rung under that rate.
    misses: BTreeMap<usize, usize>,
    /// The wait of the oldest open request at the end of the previous interval.
    backlog_ns: f64,
}

impl Controller {
    pub(super) fn new(ladder: Vec<f64>, start: f64, target_ns: f64, cost: Cost) -> Controller {
        let rung = ladder.partition_point(|value| *value < start);
        Controller {
            ladder,
            target_ns,
            cost,
            rung,
            stayed: 0,
            rate_per_s: 0.0,
            seen: BTreeMap::new(),
            costs: BTreeMap::new(),
            misses: BTreeMap::new(),
            backlog_ns: 0.0,
        }
    }

    /// Returns the value for the interval after this one.
    pub(super) fn update(&mut self, step: &LiveStep) -> f64 {
        if step.rate_per_s != self.rate_per_s {
            self.rate_per_s = step.rate_per_s;
            self.seen.clear();
            self.costs.clear();
            self.misses.clear();
            self.stayed = 0;
        }
        let inherited_ns = std::mem::replace(&mut self.backlog_ns, step.backlog_ns);
        let is_catching_up = inherited_ns > self.target_ns && is_clearly_below(step.backlog_ns, inherited_ns);
        // An interval without requests says nothing, and neither does a miss behind the backlog of an earlier value.
        if step.interval.response_ns_p99.is_nan() || is_catching_up && !step.interval.holds(self.target_ns) {
            return self.ladder[self.rung];
        }
        if step.interval.holds(self.target_ns) {
            self.costs.insert(self.rung, self.cost.of([step].into_iter()));
        } else {
            *self.misses.entry(self.rung).or_default() += 1;
            if self.is_stall(&step.interval) {
                return self.ladder[self.rung];
            }
        }
        self.seen.insert(self.rung, step.interval);
        let next = self.next_rung();
        self.stayed = if next == self.rung { self.stayed + 1 } else { 0 };
        self.rung = next;
        self.ladder[self.rung]
    }

    /// Returns whether a miss is the first of the present rung, and far slower than the rung's previous interval.
    fn is_stall(&self, miss: &LiveInterval) -> bool {
        let is_far_faster =
            |previous: &LiveInterval| SIMILAR * previous.response_ns_p99 < miss.response_ns_p99;
        self.misses[&self.rung] == 1 && self.seen.get(&self.rung).is_some_and(is_far_faster)
    }

    fn next_rung(&self) -> usize {
        let holding =
            || self.seen.iter().filter(|(_, interval)| interval.holds(self.target_ns)).map(|(&rung, _)| rung);
        let Some((lowest, highest)) = holding().next().zip(holding().next_back()) else {
            return self.search_for_target();
        };
        let ends = self.costs.values().next().zip(self.costs.values().next_back());
        let (rung, gap, neighbour) = if ends.is_some_and(|(first, last)| is_clearly_below(*first, *last)) {
            (lowest, self.gap_below(lowest), lowest.saturating_sub(1))
        } else {
            (highest, self.gap_above(highest), (highest + 1).min(self.ladder.len() - 1))
        };
        // A value that has run only once gets its second try at the end of the search.
        let has_run_once = self.misses.get(&neighbour) == Some(&1) && !self.costs.contains_key(&neighbour);
        let is_due = self.stayed >= RETRY_AFTER || self.stayed == 1 && has_run_once;
        if is_due && self.seen[&rung].holds(NEAR_TARGET * self.target_ns) {
            return neighbour;
        }
        // A single rung does not show which way is cheaper.
        let probe = self.gap_below(lowest).next_back().filter(|_| self.costs.len() == 1);
        middle(&gap).or(probe).unwrap_or(rung)
    }

    /// Returns the rung to try while none meets the target. A value can be too large, so that requests wait for it, or too
    /// small, so that they queue. The search looks beside the smallest of the fastest rungs, first below it.
    fn search_for_target(&self) -> usize {
        let by = |of: fn(&LiveInterval) -> f64| {
            self.seen
                .iter()
                .map(move |(&rung, interval)| (rung, of(interval)))
                .min_by(|a, b| a.1.total_cmp(&b.1))
        };
        let least_p50 = by(|interval| interval.response_ns_p50).map_or(0.0, |(_, p50)| p50);
        let fastest = self.seen.iter().find(|(_, interval)| interval.response_ns_p50 <= SIMILAR * least_p50);
        let centre = fastest.map_or(self.rung, |(&rung, _)| rung);
        let [below, above] = [self.gap_below(centre), self.gap_above(centre)];
        let goes_down = !below.is_empty() && (below.start == 0 || below.len() >= above.len());
        // An overloaded cluster is equally slow with all values that are too small.
        let is_overloaded =
            self.seen.values().all(|interval| interval.throughput_per_s < self.rate_per_s / 2.0);
        let highest = self.seen.keys().next_back().filter(|_| is_overloaded);
        middle(if goes_down { &below } else { &above })
            .or_else(|| middle(&self.gap_above(*highest?)))
            .or_else(|| by(|interval| interval.response_ns_p99).map(|(rung, _)| rung))
            .unwrap_or(centre)
    }

    /// Returns the untried rungs right above one.
    fn gap_above(&self, rung: usize) -> std::ops::Range<usize> {
        rung + 1..self.seen.range(rung + 1..).next().map_or(self.ladder.len(), |(&next, _)| next)
    }

    fn gap_below(&self, rung: usize) -> std::ops::Range<usize> {
        self.seen.range(..rung).next_back().map_or(0, |(&next, _)| next + 1)..rung
    }
}

fn middle(gap: &std::ops::Range<usize>) -> Option<usize> {
    (!gap.is_empty()).then(|| gap.start.midpoint(gap.end - 1))
}

#[cfg(test)]
mod tests {
    use protocol_core::{Counters, DriverOptions};

    use super::*;

    const TARGET_NS: f64 = 100.0;

    /// Returns the values on a ladder from 0 to 24. `response` has the response time of each interval and value.
    fn values(start: f64, rates: &[f64], response: impl Fn(usize, f64) -> f64) -> Vec<f64> {
        values_at_cost(start, rates, response, |_| 1.0)
    }

    fn values_at_cost(
        start: f64,
        rates: &[f64],
        response: impl Fn(usize, f64) -> f64,
        cost: impl Fn(f64) -> f64,
    ) -> Vec<f64> {
        let ladder = (0..25).map(f64::from).collect();
        let mut controller = Controller::new(ladder, start, TARGET_NS, Cost::FlushesPerCommit);
        let mut value = start;
        let next = |(index, &rate_per_s)| {
            let ns = response(index, value);
            let interval = LiveInterval {
                from_s: 0.0,
                value,
                throughput_per_s: if ns < 1e3 { rate_per_s } else { 0.0 },
                response_ns_p50: ns,
                response_ns_p99: ns,
                success: 1.0,
            };
            let spent = Counters { syncs: (1e3 * cost(value)) as u64, ..Counters::default() };
            value =
                controller.update(&LiveStep { interval, rate_per_s, commits: 1e3, spent, backlog_ns: 0.0 });
            interval.value
        };
        rates.iter().enumerate().map(next).collect()
    }

    #[test]
    fn the_largest_value_that_meets_the_target_is_found_from_any_start() {
        for start in 0..25 {
            for (least, most) in [(0.0, 0.0), (0.0, 7.0), (0.0, 24.0), (5.0, 8.0), (19.0, 21.0)] {
                let response = |_, value: f64| 99.0 * 2_f64.powf((least - value).max(value - most).max(0.0));
                let values = values(f64::from(start), &[1.0; 20], response);
                assert_eq!(values[10..], [most; 10], "{start}: {values:?}");
            }
        }
    }

    #[test]
    fn the_smallest_value_that_meets_the_target_is_found_if_it_costs_less() {
        for start in 0..25 {
            for (least, most) in [(0.0, 7.0), (0.0, 24.0), (5.0, 8.0)] {
                let response = |_, value: f64| 99.0 * 2_f64.powf((least - value).max(value - most).max(0.0));
                let values =
                    values_at_cost(f64::from(start), &[1.0; 20], response, |value| 1.2_f64.powf(value));
                assert_eq!(values[12..], [least; 8], "{start}: {values:?}");
            }
        }
    }

    #[test]
    fn a_value_is_kept_while_it_works_off_the_backlog_of_another() {
        let mut controller =
            Controller::new((0..25).map(f64::from).collect(), 24.0, TARGET_NS, Cost::FlushesPerCommit);
        let mut after = |backlog_ns: f64| {
            let interval = LiveInterval {
                from_s: 0.0,
                value: 0.0,
                throughput_per_s: 1.0,
                response_ns_p50: 900.0,
                response_ns_p99: 900.0,
                success: 1.0,
            };
            controller.update(&LiveStep {
                interval,
                rate_per_s: 1.0,
                commits: 1.0,
                spent: Counters::default(),
                backlog_ns,
            })
        };
        let [second, shrinking, nearly_gone, growing] = [900.0, 600.0, 300.0, 500.0].map(&mut after);
        assert!(second < 24.0 && [shrinking, nearly_gone] == [second; 2] && growing != second);
    }

    #[test]
    fn a_cluster_that_all_small_values_overload_gets_a_large_one() {
        let found = values(12.0, &[1.0; 16], |_, value| if value < 20.0 { 1e9 } else { 50.0 });
        assert_eq!(found[15], 24.0, "{found:?}");
    }

    #[test]
    fn a_new_rate_gets_a_new_value_and_a_miss_by_chance_is_forgotten() {
        let rates = [[1.0; 10], [2.0; 10], [1.0; 10]].concat();
        let found = values(0.0, &rates, |index, value| value * 5.0 * rates[index]);
        assert_eq!([found[9], found[19], found[29]], [19.0, 9.0, 19.0]);
        let found = values(0.0, &[1.0; 30], |index, value| if index == 1 { 900.0 } else { value * 5.0 });
        assert!(found[2] < 12.0 && found[15..] == [19.0; 15], "{found:?}");
    }

    #[test]
    fn a_value_that_has_missed_twice_is_seldom_tried() {
        let is_too_large = |index, value| value > 7.0 && index < 70;
        let found =
            values(0.0, &[1.0; 120], |index, value| if is_too_large(index, value) { 200.0 } else { 50.0 });
        assert_eq!(found[15..55].iter().filter(|value| **value != 7.0).count(), 1, "{found:?}");
        assert_eq!(found[119], 24.0, "{found:?}");
    }

    #[test]
    fn a_value_is_kept_after_one_stall_but_not_after_two_or_after_a_near_miss() {
        let after = |misses: &[usize], miss_ns: f64| {
            let is_missed = |index, value| value > 7.0 || misses.contains(&index);
            values(0.0, &[1.0; 20], |index, value| if is_missed(index, value) { miss_ns } else { 80.0 })
        };
        assert_eq!(after(&[10], 200.0)[10..], [7.0; 10]);
        assert_eq!(after(&[10, 12], 200.0)[13..], [6.0; 7]);
        assert_eq!(after(&[10], 105.0)[11..], [6.0; 9]);
    }

    #[test]
    fn a_ladder_has_the_present_value_and_keeps_to_the_range() {
        let linger = ladder(&DriverOptions::LINGER, 700.0, 8e6);
        assert_eq!(linger[..6], [0.0, 125.0, 250.0, 500.0, 700.0, 1_000.0]);
        assert_eq!(linger.last(), Some(&7_500.0));
        let window = ladder(&Tunable::logarithmic("window_batches", (1.0, 20.0), 8.0), 8.0, 8e6);
        assert_eq!(window, [1.0, 2.0, 3.0, 4.0, 6.0, 8.0, 11.0, 16.0, 20.0]);
    }
}
