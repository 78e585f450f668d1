//! The repeated probes of one rate, and what their medians say.

use consensus_bench_data::scenario::Target;
use consensus_bench_stats::median;

/// A cluster keeps pace if it commits this share of the offered rate.
const KEEPS_PACE: f64 = 0.98;
/// A probe that takes this much longer than planned has not just met one slow flush.
const CLEAR_OVERTIME: f64 = 0.1;
/// A probe that commits this share of its requests has counted all its work.
pub(super) const ALL_SERVED: f64 = 0.99;
/// Replicas that take this much of a core are saturated, even if the generator ended the ladder.
pub(super) const BUSY_CORES: f64 = 0.9;

/// What one probe showed: a fixed rate for a while, and then the wait for the last answer.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Probe {
    /// The length of its schedule.
    pub(super) planned_s: f64,
    /// Until its last request was sent, or its schedule ended.
    pub(super) sending_s: f64,
    /// From then until its last commit.
    pub(super) draining_s: f64,
    pub(super) commits: u64,
    /// The share of its requests that were acknowledged.
    pub(super) success: f64,
    pub(super) p50_ns: f64,
    pub(super) p99_ns: f64,
    /// None where the CPU time of the replicas is not known.
    pub(super) cpu_ns_per_commit: Option<f64>,
    /// The share of the time in which the cluster's thread was ready and other programs had its core.
    pub(super) waited_share: f64,
}

/// What probes are judged by.
#[derive(Clone, Copy)]
pub(super) struct Judge {
    pub(super) target: Target,
    /// How long an answer may take without any queue. The wait for the last commit is that long at every rate.
    pub(super) unloaded_s: f64,
}

impl Judge {
    /// The time by which the queue has prolonged the probe.
    fn overtime_s(&self, probe: &Probe) -> f64 {
        probe.sending_s + (probe.draining_s - self.unloaded_s).max(0.0) - probe.planned_s
    }

    /// Whether the work took longer than the schedule, so that a queue was growing.
    pub(super) fn is_saturated(&self, probe: &Probe) -> bool {
        probe.planned_s < KEEPS_PACE * (probe.planned_s + self.overtime_s(probe))
    }

    /// The lowest capacity, as a share of the offered rate, with which a probe of this length is not called saturated.
    pub(super) fn least_pace(&self, planned_s: f64) -> f64 {
        1.0 / (1.0 / KEEPS_PACE + self.unloaded_s / planned_s)
    }

    /// Commits per second. Those of a saturated probe count over the time until the last of them, so neither a backlog nor a
    /// large batch makes the rate exceed the capacity. The first commit falls into the unloaded response time.
    pub(super) fn achieved_per_s(&self, probe: &Probe) -> f64 {
        match self.is_saturated(probe) {
            true => probe.commits.saturating_sub(1) as f64 / (probe.planned_s + self.overtime_s(probe)),
            false => probe.commits as f64 / probe.planned_s,
        }
    }

    pub(super) fn meets_target(&self, probe: &Probe) -> bool {
        self.target.holds(probe.p99_ns as u64, probe.success)
    }

    pub(super) fn passes(&self, probe: &Probe) -> bool {
        self.meets_target(probe) && !self.is_saturated(probe)
    }

    /// Returns the commits per second of a probe that had the CPU all the time and whose queue grew all the time. One pause
    /// or stall leaves either the core idle or most requests unaffected.
    pub(super) fn capacity_per_s(&self, probe: &Probe) -> Option<f64> {
        let achieved_per_s = self.achieved_per_s(probe);
        let is_busy = probe.cpu_ns_per_commit? * achieved_per_s >= BUSY_CORES * 1e9;
        let overtime_s = self.overtime_s(probe);
        let grew = overtime_s >= CLEAR_OVERTIME * probe.planned_s && probe.p50_ns / 1e9 >= overtime_s / 4.0;
        (is_busy && grew && probe.success >= ALL_SERVED).then_some(achieved_per_s)
    }

    /// Whether the queue was mostly in the generator, so that the probe says little about the cluster.
    pub(super) fn blames_generator(&self, probe: &Probe) -> bool {
        self.is_saturated(probe) && probe.sending_s - probe.planned_s > self.overtime_s(probe) / 2.0
    }
}

/// One rate of the ladder.
#[derive(Clone, Debug)]
pub(super) struct Rung {
    pub(super) rate_per_s: f64,
    /// Whether its probes are the longer ones, which the highest rate has to pass.
    pub(super) confirming: bool,
    pub(super) probes: Vec<Probe>,
}

impl Rung {
    pub(super) fn count(&self, is: impl Fn(&Probe) -> bool) -> usize {
        self.probes.iter().filter(|probe| is(probe)).count()
    }

    /// Whether it is true of more than half of the probes.
    pub(super) fn mostly(&self, is: impl Fn(&Probe) -> bool) -> bool {
        2 * self.count(is) > self.probes.len()
    }

    /// The median over its probes; 0 without any.
    pub(super) fn median(&self, of: impl Fn(&Probe) -> f64) -> f64 {
        median(&mut Vec::from_iter(self.probes.iter().map(of))).unwrap_or(0.0)
    }

    pub(super) fn cpu_ns_per_commit(&self) -> Option<f64> {
        median(&mut Vec::from_iter(self.probes.iter().filter_map(|probe| probe.cpu_ns_per_commit)))
    }
}
