//! The slices of a life, and the metrics computed from them.

use std::ops::Range;

use consensus_bench_data::metric;
use consensus_bench_data::results::{Metric, Safety};
use consensus_bench_stats::median;
use serde::{Deserialize, Serialize};

/// A slice is compared with the median of this many slices on each side.
const NEIGHBOURS: usize = 16;
/// For the cost per commit, a slice is capped at this multiple of that median. The excess is a pause.
const SLICE_CAP_FACTOR: f64 = 3.0;
/// Memory has settled if the last quarter's peak exceeds the previous quarter's peak by at most this share, or by at
/// most these bytes.
const SETTLED_TOLERANCE: (f64, f64) = (0.05, 65_536.0);
/// The growth per command that is tolerated in any case, because each replica records the ids that it has applied.
const RECORDED_BYTES_PER_COMMAND: f64 = 2.0;
/// The minimum number of slices for metrics about tenths and quarters of a life.
const MIN_SLICES: usize = 10;

/// The measurements of one life, or the minima of several.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Life {
    /// The number of commands in each slice.
    pub slice_commands: u64,
    /// The commands that the cluster had committed before the first slice.
    #[serde(default)]
    pub earlier_commands: u64,
    /// The planned number of commands.
    pub planned_commands: u64,
    /// Whether the protocol did not commit its load, which can end the life early.
    pub was_overloaded: bool,
    /// Whether a command failed or got no answer. Only gossip may miss a replica, so its lives never have this.
    #[serde(default)]
    pub has_unserved_commands: bool,
    /// The time of each slice, in nanoseconds.
    pub slices_ns: Vec<f64>,
    /// The time of a fixed computation before each slice. It is empty in real time.
    pub computations_ns: Vec<f64>,
    /// The replicas' memory after each slice. It is empty if the memory is unknown.
    pub heap_bytes: Vec<f64>,
    /// The time that passed on the replicas' clocks.
    pub age_ns: f64,
    /// The safety check.
    pub safety: Safety,
    /// The function that took the most time in the profiled slices.
    pub profiled_function: Option<String>,
}

/// The time by which a slice exceeded its neighbours.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Pause {
    /// The index of the slice.
    pub slice: usize,
    /// The number of commands up to the end of that slice.
    pub after_commands: u64,
    /// The length in nanoseconds.
    pub ns: f64,
}

impl Life {
    /// Returns the number of commands.
    pub fn commands(&self) -> u64 {
        self.slice_commands * self.slices_ns.len() as u64
    }

    /// Returns whether the life ended before its planned commands.
    pub fn was_cut_short(&self) -> bool {
        self.commands() < self.planned_commands
    }

    /// Returns the heap bytes that these measurements occupy.
    pub(super) fn own_bytes(&self) -> usize {
        size_of::<f64>()
            * (self.slices_ns.capacity() + self.computations_ns.capacity() + self.heap_bytes.capacity())
    }

    /// Keeps only the first slices.
    pub fn truncate(&mut self, slices: usize) {
        [&mut self.slices_ns, &mut self.computations_ns, &mut self.heap_bytes]
            .into_iter()
            .for_each(|all| all.truncate(slices));
    }

    /// Takes each slice from the life in which it was faster, and the violations of both.
    pub(crate) fn keep_minima(&mut self, again: &Life) {
        for (index, (own, &other)) in self.slices_ns.iter_mut().zip(&again.slices_ns).enumerate() {
            if other < *own {
                *own = other;
                if let Some((own, other)) =
                    self.computations_ns.get_mut(index).zip(again.computations_ns.get(index))
                {
                    *own = *other;
                }
            }
        }
        if self.safety.violations.is_empty() {
            self.safety.violations.clone_from(&again.safety.violations);
        }
    }

    pub(super) fn excess_ns(&self, slice: usize) -> f64 {
        (self.slices_ns[slice] - local_median(&self.slices_ns, slice)).max(0.0)
    }

    /// Returns the pause of every slice, longest first. The first slice is skipped, because it fills caches.
    pub fn pauses(&self) -> Vec<Pause> {
        let pause = |slice: usize| Pause {
            slice,
            after_commands: self.slice_commands * (slice as u64 + 1),
            ns: self.excess_ns(slice),
        };
        let mut pauses: Vec<_> = (1..self.slices_ns.len()).map(pause).collect();
        pauses.sort_by(|a, b| b.ns.total_cmp(&a.ns));
        pauses
    }

    /// Returns the slices of the last tenth, or `None` if the life is too short.
    pub fn old_age(&self) -> Option<Range<usize>> {
        let slices = self.slices_ns.len();
        (slices >= MIN_SLICES).then(|| slices - slices / 10..slices)
    }

    /// Returns the time per commit in these slices, excluding pauses. The time is scaled to the machine speed at which
    /// the fixed computation takes `computation_ns`.
    pub fn cost_ns(&self, slices: Range<usize>, computation_ns: Option<f64>) -> f64 {
        let commands = self.slice_commands * slices.len() as u64;
        let of_slice = |slice: usize| {
            let speed =
                computation_ns.map_or(1.0, |usual| usual / local_median(&self.computations_ns, slice));
            speed * self.slices_ns[slice].min(SLICE_CAP_FACTOR * local_median(&self.slices_ns, slice))
        };
        slices.map(of_slice).sum::<f64>() / commands.max(1) as f64
    }

    /// Reduces the swings of the fixed computation to those that the slices follow.
    pub(super) fn dampen_computations(&mut self, sensitivity: f64) {
        let Some(usual_ns) = self.computation_ns() else { return };
        for ns in &mut self.computations_ns {
            *ns = usual_ns * (*ns / usual_ns).powf(sensitivity);
        }
    }

    /// Returns the median time of the fixed computation, if it was measured.
    pub fn computation_ns(&self) -> Option<f64> {
        median(&mut self.computations_ns.clone()).filter(|&ns| ns > 0.0)
    }

    /// Returns the replicas' peak memory in one quarter of the life, where quarter 0 is the last.
    pub fn peak_bytes(&self, quarter: usize) -> Option<f64> {
        let length = Some(self.heap_bytes.len()).filter(|&slices| slices >= MIN_SLICES)? / 4;
        self.heap_bytes.rchunks(length).nth(quarter)?.iter().copied().reduce(f64::max)
    }

    pub(super) fn metrics(&self) -> Vec<Metric> {
        let mut values =
            vec![(metric::LIFE_COMMANDS, self.commands() as f64), (metric::LIFE_AGE_NS, self.age_ns)];
        if let Some(longest) = self.pauses().first() {
            values.extend([
                (metric::LONGEST_PAUSE_NS, longest.ns),
                (
                    metric::LONGEST_PAUSE_AFTER_COMMANDS,
                    (self.earlier_commands + longest.after_commands) as f64,
                ),
            ]);
        }
        if let Some(old) = self.old_age() {
            let [young, aged] = [0..old.len(), old].map(|slices| self.cost_ns(slices, self.computation_ns()));
            values.extend([
                (metric::YOUNG_NS_PER_COMMIT, young),
                (metric::AGED_NS_PER_COMMIT, aged),
                (metric::AGEING_FACTOR, aged / young),
            ]);
        }
        if let Some((last, before)) = self.peak_bytes(0).zip(self.peak_bytes(1)) {
            let per_command = 4.0 * (last - before) / self.commands() as f64;
            let grows = last - before > (SETTLED_TOLERANCE.0 * before).max(SETTLED_TOLERANCE.1)
                && per_command > RECORDED_BYTES_PER_COMMAND;
            values.push((metric::SETTLED_HEAP_BYTES, last));
            values.extend(grows.then_some((metric::UNSETTLED_BYTES_PER_COMMIT, per_command)));
        }
        values.into_iter().map(|(key, value)| Metric::measured(key, value, None, 1)).collect()
    }
}

/// Returns the median of the values near an index.
pub(super) fn local_median(values: &[f64], index: usize) -> f64 {
    let near = index.saturating_sub(NEIGHBOURS)..values.len().min(index + NEIGHBOURS + 1);
    median(&mut values[near].to_vec()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a life of 1,000 slices of 100 commands.
    fn life(slice_ns: impl Fn(usize) -> f64, heap_bytes: impl Fn(usize) -> f64) -> Life {
        Life {
            slice_commands: 100,
            slices_ns: (0..1_000).map(slice_ns).collect(),
            heap_bytes: (0..1_000).map(heap_bytes).collect(),
            ..Life::default()
        }
    }

    fn value(life: &Life, name: &str) -> Option<f64> {
        life.metrics().into_iter().find(|metric| metric.key.name() == name).map(|metric| metric.value)
    }

    #[test]
    fn the_record_of_applied_ids_is_no_leak() {
        let growth = |per_command: f64| {
            let life =
                Life { slice_commands: 1_000, ..life(|_| 1.0, |slice| 1e3 * per_command * slice as f64) };
            value(&life, "unsettled_bytes_per_commit")
        };
        assert_eq!([0.75, 8.0].map(growth), [None, Some(8.0)]);
    }

    #[test]
    fn minima_keep_recurring_pauses_and_drop_machine_stalls() {
        let with_stall = |stalled| {
            life(
                |slice| {
                    1e5 + if slice == 299 {
                        2e7
                    } else if slice == stalled {
                        9e7
                    } else {
                        0.0
                    }
                },
                |_| 0.0,
            )
        };
        let mut minima = with_stall(500);
        assert_eq!(value(&minima, metric::LONGEST_PAUSE_NS.name()), Some(9e7));
        minima.keep_minima(&with_stall(700));
        assert_eq!(
            [metric::LONGEST_PAUSE_NS, metric::LONGEST_PAUSE_AFTER_COMMANDS]
                .map(|name| value(&minima, name.name())),
            [Some(2e7), Some(30_000.0)]
        );
    }

    #[test]
    fn ageing_ignores_late_pauses_and_machine_slowdowns() {
        let doubles = life(|slice| if slice < 500 { 1e5 } else { 2e5 }, |_| 0.0);
        assert_eq!(
            [metric::YOUNG_NS_PER_COMMIT, metric::AGEING_FACTOR].map(|name| value(&doubles, name.name())),
            [Some(1_000.0), Some(2.0)]
        );
        let slower = Life { computations_ns: doubles.slices_ns.clone(), ..doubles };
        assert_eq!(value(&slower, metric::AGEING_FACTOR.name()), Some(1.0));
        let pauses = life(|slice| if slice == 950 { 1e9 } else { 1e5 }, |_| 0.0);
        assert_eq!(value(&pauses, metric::AGEING_FACTOR.name()), Some(1.02));
    }

    #[test]
    fn memory_settles_with_compactions_but_not_with_a_leak() {
        let compacts = life(|_| 1e5, |slice| 1e4 * (slice % 100 + 1) as f64);
        assert_eq!(
            [metric::SETTLED_HEAP_BYTES, metric::UNSETTLED_BYTES_PER_COMMIT]
                .map(|name| value(&compacts, name.name())),
            [Some(1e6), None]
        );
        assert_eq!(
            value(&life(|_| 1e5, |slice| 800.0 * slice as f64), metric::UNSETTLED_BYTES_PER_COMMIT.name()),
            Some(8.0)
        );
    }
}
