//! The repeated probes of one rate, and the rules for judging them.

use consensus_bench_data::results::CurvePoint;
use consensus_bench_data::scenario::Target;
use consensus_bench_stats::median;

/// The minimum success ratio for estimating the capacity from a probe. Below it, too much of the cluster's work is
/// missing from the count of commits.
pub(super) const MIN_SUCCESS_FOR_CAPACITY: f64 = 0.99;
/// Replicas that use this much of a core are saturated, even if the generator's limit ended the ladder.
pub(super) const BUSY_CORES: f64 = 0.9;

/// The measurements of one probe, which sends at a fixed rate and then waits for the last answer.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Probe {
    /// The length of the probe's schedule.
    pub(super) planned_s: f64,
    /// The time until the last request was sent or the schedule ended.
    pub(super) sending_s: f64,
    /// The time from the end of sending until the last commit.
    pub(super) draining_s: f64,
    pub(super) commits: u64,
    /// The share of the requests that were acknowledged.
    pub(super) success: f64,
    pub(super) p50_ns: f64,
    pub(super) p99_ns: f64,
    /// The replicas' CPU time per commit, if it is known.
    pub(super) cpu_ns_per_commit: Option<f64>,
    /// The share of the time in which the cluster's thread was ready and other programs had its core.
    pub(super) waited_share: f64,
    /// The time for which the hypervisor took the cluster's core.
    pub(super) stolen_s: f64,
}

/// The criteria by which probes are judged.
#[derive(Clone, Copy)]
pub(super) struct ProbeCriteria {
    pub(super) target: Target,
    /// The response time without any backlog. The wait for the last commit takes this long at every rate.
    pub(super) unloaded_s: f64,
}

impl ProbeCriteria {
    /// Returns the time by which the backlog prolonged the probe.
    fn overtime_s(&self, probe: &Probe) -> f64 {
        probe.sending_s + (probe.draining_s - self.unloaded_s).max(0.0) - probe.planned_s
    }

    /// Returns whether the work took longer than the schedule, which means that the backlog was growing.
    pub(super) fn is_saturated(&self, probe: &Probe) -> bool {
        probe.planned_s < CurvePoint::MIN_PACE_SHARE * (probe.planned_s + self.overtime_s(probe))
    }

    /// Returns the lowest capacity, as a share of the offered rate, at which a probe of this length does not count as
    /// saturated.
    pub(super) fn min_capacity_share(&self, planned_s: f64) -> f64 {
        1.0 / (1.0 / CurvePoint::MIN_PACE_SHARE + self.unloaded_s / planned_s)
    }

    /// Returns the commits per second. A saturated probe is measured until its last commit, so that neither a backlog
    /// nor a large batch makes the rate exceed the capacity. Its first commit falls within the unloaded response time,
    /// and is not counted.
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

    /// Returns whether the backlog was mostly in the generator, in which case the probe hardly measures the cluster.
    pub(super) fn is_generator_bound(&self, probe: &Probe) -> bool {
        self.is_saturated(probe) && probe.sending_s - probe.planned_s > self.overtime_s(probe) / 2.0
    }
}

/// One rate of the ladder.
#[derive(Clone, Debug)]
pub(super) struct Rung {
    pub(super) rate_per_s: f64,
    /// Whether the rung has the longer probes that the highest rate must pass.
    pub(super) confirming: bool,
    pub(super) probes: Vec<Probe>,
}

impl Rung {
    pub(super) fn count(&self, is: impl Fn(&Probe) -> bool) -> usize {
        self.probes.iter().filter(|probe| is(probe)).count()
    }

    /// Returns whether `is` holds for more than half of the probes.
    pub(super) fn mostly(&self, is: impl Fn(&Probe) -> bool) -> bool {
        2 * self.count(is) > self.probes.len()
    }

    /// Returns the median over the probes, or 0 if there are none.
    pub(super) fn median(&self, of: impl Fn(&Probe) -> f64) -> f64 {
        median(&mut self.probes.iter().map(of).collect::<Vec<_>>()).unwrap_or(0.0)
    }

    /// Returns the success of all probes together, which have equally many requests. Their median would hide failures.
    pub(super) fn success(&self) -> f64 {
        self.probes.iter().map(|probe| probe.success).sum::<f64>() / self.probes.len() as f64
    }

    /// Returns the share of steal time in all probes together, because one probe spans too few of the kernel's ticks.
    pub(super) fn stolen_share(&self) -> f64 {
        let total_s: f64 = self.probes.iter().map(|probe| probe.sending_s + probe.draining_s).sum();
        self.probes.iter().map(|probe| probe.stolen_s / total_s).sum()
    }

    pub(super) fn cpu_ns_per_commit(&self) -> Option<f64> {
        median(&mut self.probes.iter().filter_map(|probe| probe.cpu_ns_per_commit).collect::<Vec<_>>())
    }
}
