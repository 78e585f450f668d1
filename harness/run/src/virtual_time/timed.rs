//! Times each replica's own steps on the real clock, while the cluster runs in virtual time.
//!
//! Virtual time repeats exactly, so every repetition has the same steps. Other programs only ever make a step longer,
//! and the shortest of its repetitions is therefore the replica's own time.

use std::sync::LazyLock;
use std::time::Instant;

use protocol_core::simulation::TimedStep;
use protocol_core::{Counters, Observation, Protocol, SimulationSpec};

use super::cluster::VirtualCluster;
use crate::costs::FittedCell;
use crate::runner::RunError;
use consensus_bench_common::stoppable::isolated;

/// A simulated cluster, and the closed loops that are timed on it.
pub struct TimedCluster<'a> {
    /// The protocol.
    pub protocol: &'a dyn Protocol,
    /// The cluster.
    pub spec: SimulationSpec,
    /// The size of every payload.
    pub payload_bytes: usize,
    /// The clients and commits of each loop. The first loop runs twice, and its first run is the warm-up.
    pub loops: Vec<(usize, u64)>,
}

/// The steps of one closed loop, with the work that each replica did in them.
#[derive(Clone, Debug, Default)]
pub struct TimedLoop {
    clients: usize,
    payload_bytes: usize,
    commits: u64,
    /// The counters of each replica, and the number of commands that it applied.
    work: Vec<(Counters, u64)>,
    steps: Vec<TimedStep>,
}

fn real_ns() -> u64 {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    START.elapsed().as_nanos() as u64
}

impl TimedCluster<'_> {
    /// Runs all loops once on a new cluster. Returns `None` if the protocol's simulation cannot time its steps.
    pub fn run(&self) -> Result<Option<Vec<TimedLoop>>, RunError> {
        isolated(self.protocol, || self.run_on_this_thread())
    }

    fn run_on_this_thread(&self) -> Result<Option<Vec<TimedLoop>>, RunError> {
        let mut cluster = VirtualCluster::start(self.protocol, &self.spec, self.payload_bytes)?;
        if !cluster.simulation().time_steps(real_ns) {
            return Ok(None);
        }
        let mut timed = Vec::new();
        for &(clients, commits) in self.loops.first().into_iter().chain(&self.loops) {
            let before = cluster.observe();
            let sent = cluster.sent();
            cluster.closed(clients, commits)?;
            timed.push(TimedLoop {
                clients,
                payload_bytes: self.payload_bytes,
                commits: cluster.sent() - sent,
                work: work_between(&before, &cluster.observe()),
                steps: cluster.simulation().take_timed_steps(),
            });
        }
        let violations = cluster.check_unless_behind()?.violations;
        if !violations.is_empty() {
            return Err(RunError::Unsafe(violations.join("; ")));
        }
        Ok(Some(timed.into_iter().skip(1).collect()))
    }
}

fn work_between(before: &Observation, after: &Observation) -> Vec<(Counters, u64)> {
    let pairs = after.replicas.iter().zip(&before.replicas);
    pairs
        .map(|(after, before)| (after.counters - before.counters, after.delivered - before.delivered))
        .collect()
}

impl TimedLoop {
    /// Keeps the shorter time of each step. If the steps differ because the protocol is not deterministic, the faster
    /// of the two loops is kept whole.
    pub fn keep_shortest(&mut self, repeated: TimedLoop) {
        let same_replica = |(one, other): (&TimedStep, &TimedStep)| one.replica == other.replica;
        let is_same = self.work == repeated.work
            && self.steps.len() == repeated.steps.len()
            && self.steps.iter().zip(&repeated.steps).all(same_replica);
        if is_same {
            self.steps
                .iter_mut()
                .zip(&repeated.steps)
                .for_each(|(step, again)| step.ns = step.ns.min(again.ns));
        } else if repeated.ns_per_commit() < self.ns_per_commit() {
            *self = repeated;
        }
    }

    fn ns_per_commit(&self) -> f64 {
        self.steps.iter().map(|step| step.ns).sum::<u64>() as f64 / self.commits as f64
    }

    /// Returns the time and the work per commit of the busiest replica, and then those of the average other replica.
    /// The busiest replica limits the rate, so it weighs as much in a fit as all others together.
    pub fn cells(&self) -> Vec<FittedCell> {
        let all = 0..self.work.len();
        let ns = |replica: &usize| self.cell_of(&[*replica]).measured_ns as u64;
        let Some(busiest) = all.clone().max_by_key(ns) else { return Vec::new() };
        let groups = [vec![busiest], all.filter(|&replica| replica != busiest).collect()];
        groups.iter().filter(|group| !group.is_empty()).map(|group| self.cell_of(group)).collect()
    }

    /// Returns the mean time and work per commit of these replicas.
    fn cell_of(&self, replicas: &[usize]) -> FittedCell {
        let per_commit = |count: u64| count as f64 / (self.commits as f64 * replicas.len() as f64);
        let of_steps = |of: fn(&TimedStep) -> u64| {
            per_commit(self.steps.iter().filter(|step| replicas.contains(&step.replica)).map(of).sum())
        };
        let mut spent = Counters::default();
        let mut deliveries = 0;
        for &replica in replicas {
            spent += self.work[replica].0;
            deliveries += self.work[replica].1;
        }
        let sent_messages: u64 = spent.traffic.iter().map(|sent| sent.messages).sum();
        let sent_bytes: u64 = spent.traffic.iter().map(|sent| sent.bytes).sum();
        FittedCell {
            replicas: self.work.len(),
            clients: self.clients,
            payload_bytes: self.payload_bytes,
            commits: self.commits,
            measured_ns: of_steps(|step| step.ns),
            fitted_ns: 0.0,
            wake_ups: per_commit(spent.wake_ups),
            messages: per_commit(sent_messages + spent.drained_messages),
            bytes: per_commit(sent_bytes) + of_steps(|step| step.received_bytes),
            requests: of_steps(|step| step.requests),
            deliveries: per_commit(deliveries),
            // Virtual time computes authentication codes, but no signatures.
            cryptography: [0.0, 0.0, per_commit(spent.macs)],
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a loop of ten commits on three replicas, with steps of these replicas and times.
    fn timed(steps: &[(usize, u64)]) -> TimedLoop {
        let step = |&(replica, ns): &(usize, u64)| {
            let mut step = TimedStep::default();
            step.replica = replica;
            step.ns = ns;
            step
        };
        let work = vec![(Counters::default(), 10); 3];
        let steps = steps.iter().map(step).collect();
        TimedLoop { commits: 10, work, steps, ..TimedLoop::default() }
    }

    fn times(timed: &TimedLoop) -> Vec<f64> {
        timed.cells().iter().map(|cell| cell.measured_ns).collect()
    }

    #[test]
    fn stalls_in_different_steps_are_all_removed() {
        let mut first = timed(&[(1, 9_000), (0, 20), (1, 300), (2, 40)]);
        first.keep_shortest(timed(&[(1, 100), (0, 20), (1, 7_000), (2, 5_000)]));
        assert_eq!(times(&first), [40.0, 3.0]);
    }

    #[test]
    fn steps_of_different_runs_are_not_mixed() {
        let mut first = timed(&[(0, 100), (1, 900), (2, 100)]);
        first.keep_shortest(timed(&[(1, 600), (0, 200), (2, 200)]));
        first.keep_shortest(timed(&[(1, 10), (0, 5_000)]));
        assert_eq!(times(&first), [60.0, 20.0]);
    }
}
