//! One run of the load, and what it achieved in each phase.

use std::cmp::Ordering;

use consensus_bench_run::{LiveRecord, LiveStep};
use protocol_core::MessageKind;
use serde::Serialize;

/// The share of its settled intervals in which a run must meet the target.
const SHARE_TO_MEET: f64 = 0.9;

/// Returns the share of the defaults' cost that adapting must save to matter. In real time, the costs of two runs with
/// the same settings can differ by a quarter, because the speed of a disk varies.
pub(super) fn least_saving(is_virtual: bool) -> f64 {
    if is_virtual { 0.1 } else { 1.0 / 3.0 }
}

/// Returns whether a cost or a response time is more than a tenth below another.
pub(super) fn is_clearly_below(value: f64, other: f64) -> bool {
    value < 0.9 * other
}

/// The cost that adapting saves.
#[derive(Clone, Copy, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Cost {
    FlushesPerCommit,
    MessagesPerCommit,
}

impl Cost {
    pub(super) fn name(self) -> &'static str {
        match self {
            Cost::FlushesPerCommit => "flushes/commit",
            Cost::MessagesPerCommit => "messages/commit",
        }
    }

    /// Returns the cost of these intervals.
    pub(super) fn of<'a>(self, steps: impl Iterator<Item = &'a LiveStep> + Clone) -> f64 {
        let spent = |step: &LiveStep| match self {
            Cost::FlushesPerCommit => step.spent.syncs,
            Cost::MessagesPerCommit => MessageKind::ALL.map(|kind| step.spent.of(kind).messages).iter().sum(),
        };
        let commits: f64 = steps.clone().map(|step| step.commits).sum();
        steps.map(spent).sum::<u64>() as f64 / commits.max(1.0)
    }
}

/// A run of the load. A phase is a stretch with one rate, and its second half counts as *settled*.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Course {
    #[serde(skip)]
    pub(super) steps: Vec<LiveStep>,
    pub(super) phases: Vec<SettledPhase>,
    /// The cost of all settled intervals.
    pub(super) cost: f64,
    pub(super) disturbed: Option<String>,
}

/// The settled intervals of a phase.
#[derive(Clone, Debug, Serialize)]
pub(super) struct SettledPhase {
    pub(super) rate_per_s: f64,
    /// The median value of the tunable.
    pub(super) value: f64,
    /// The p99 that nine in ten intervals do not exceed.
    pub(super) response_ns_p99: f64,
    /// The share of the intervals that met the target.
    pub(super) held: f64,
}

impl SettledPhase {
    pub(super) fn meets_target(&self) -> bool {
        self.held >= SHARE_TO_MEET
    }

    pub(super) fn has_requests(&self) -> bool {
        !self.response_ns_p99.is_nan()
    }
}

impl Course {
    pub(super) fn new(LiveRecord { steps, disturbed }: LiveRecord, target_ns: f64, cost: Cost) -> Course {
        let settled = || phases(&steps).map(|phase| &phase[phase.len() / 2..]);
        let summarize = |settled: &[LiveStep]| {
            // An interval without requests neither meets nor misses the target.
            let judged = || settled.iter().filter(|step| !step.interval.response_ns_p99.is_nan());
            SettledPhase {
                rate_per_s: settled[0].rate_per_s,
                value: quantile(settled.iter().map(|step| step.interval.value), 0.5),
                response_ns_p99: quantile(judged().map(|step| step.interval.response_ns_p99), SHARE_TO_MEET),
                held: judged().filter(|step| step.interval.holds(target_ns)).count() as f64
                    / judged().count().max(1) as f64,
            }
        };
        Course {
            phases: settled().map(summarize).collect(),
            cost: cost.of(settled().flatten()),
            disturbed,
            steps,
        }
    }

    pub(super) fn meets_target(&self) -> bool {
        self.missed_phases() == 0
    }

    pub(super) fn missed_phases(&self) -> usize {
        self.missed().count()
    }

    /// Returns whether this run is clearly faster than another in the phases in which the two miss the target.
    pub(super) fn comes_closer_than(&self, other: &Course) -> bool {
        let p99 = |course: &Course| course.missed().map(|phase| phase.response_ns_p99).sum();
        is_clearly_below(p99(self), p99(other))
    }

    /// Orders runs from the best to the worst: by the phases that they miss, by how far they miss them, and by their cost.
    pub(super) fn ranked(&self, other: &Course) -> Ordering {
        (self.missed_phases().cmp(&other.missed_phases()))
            .then(other.comes_closer_than(self).cmp(&self.comes_closer_than(other)))
            .then(self.cost.total_cmp(&other.cost))
    }

    /// Returns whether this run meets the target in more phases than the defaults, comes closer to it, or saves more than
    /// this share of their cost.
    pub(super) fn gains_over(&self, defaults: &Course, least_saving: f64) -> bool {
        let meets_at_times = defaults.meets_target() && self.phases.iter().any(|phase| phase.held > 0.0);
        let is_fast_enough = meets_at_times || !defaults.comes_closer_than(self);
        self.missed_phases() < defaults.missed_phases()
            || self.comes_closer_than(defaults)
            || is_fast_enough && self.cost < (1.0 - least_saving) * defaults.cost
    }

    /// Returns this run of the defaults with the value that another tunable had in it.
    pub(super) fn with_value(mut self, value: f64) -> Course {
        self.phases.iter_mut().for_each(|phase| phase.value = value);
        self
    }

    fn missed(&self) -> impl Iterator<Item = &SettledPhase> {
        self.phases.iter().filter(|phase| !phase.meets_target())
    }
}

/// Returns the stretches with one rate.
fn phases(steps: &[LiveStep]) -> impl Iterator<Item = &[LiveStep]> + Clone {
    steps.chunk_by(|a, b| a.rate_per_s == b.rate_per_s)
}

fn quantile(values: impl Iterator<Item = f64>, share: f64) -> f64 {
    let mut values: Vec<f64> = values.collect();
    values.sort_by(f64::total_cmp);
    values.get(((share * values.len() as f64).ceil() as usize).saturating_sub(1)).copied().unwrap_or(f64::NAN)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn course_at(cost: f64) -> Course {
        let phase = SettledPhase { rate_per_s: 500.0, value: 1.0, response_ns_p99: 1e6, held: 1.0 };
        Course { steps: Vec::new(), phases: vec![phase], cost, disturbed: None }
    }

    #[test]
    fn a_saving_gains_nothing_if_a_missed_target_is_then_missed_by_more() {
        let missing = |cost, response_ns_p99| {
            let mut course = course_at(cost);
            course.phases.push(SettledPhase { rate_per_s: 5e3, value: 1.0, response_ns_p99, held: 0.0 });
            course
        };
        assert!(!missing(0.5, 12e6).gains_over(&missing(1.0, 9e6), 0.1));
        assert!(missing(0.5, 9e6).gains_over(&missing(1.0, 9e6), 0.1));
    }

    #[test]
    fn a_saving_within_the_noise_of_real_time_gains_only_in_virtual_time() {
        let gains = |cost, is_virtual| course_at(cost).gains_over(&course_at(1.0), least_saving(is_virtual));
        assert!(gains(0.78, true) && !gains(0.95, true));
        assert!(gains(0.5, false) && !gains(0.78, false));
    }
}
