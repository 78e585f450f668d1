//! Runs the probes of a ladder on one cluster. A cluster is used for one round, or until a probe misses the latency
//! target, because such an overload leaves backlogs, long logs and new leaders behind.

use std::time::{Duration, Instant};

use consensus_bench_data::scenario::{Arrivals, Phase, PhaseKind, Ramp, Scenario};
use consensus_bench_load::generator::{ArrivalSchedule, Control, OpenLoop, Pacer, SlowLimit, Turns};
use consensus_bench_load::interrupt;
use consensus_bench_load::ledger::Summary;
use consensus_bench_load::machine::{CoresReading, allowed_cores, fixed_computation_ns};
use tokio::runtime::Handle;

use super::first_commit::await_first_commit;
use super::generators::{Generators, SettledLoad};
use super::ladder::{Ladder, PlannedProbe};
use super::rung::Probe;
use crate::core_use::CoreUse;
use crate::runner::RunError;

/// The time that an overloaded system gets to answer within the latency target again.
pub(super) const RECOVERY_TIMEOUT: Duration = Duration::from_secs(10);
/// The share by which a probe's request count may exceed the count that its rate implies.
const MAX_SURPLUS_SHARE: f64 = 0.005;
/// The request count from which the number of Poisson arrivals varies by less than `MAX_SURPLUS_SHARE`.
const MANY_REQUESTS: f64 = 200_000.0;
const MAX_SEEDS: u64 = 1_000;
/// An endurance run ends once this share of all its planned requests was too slow, because its p99 can't recover from that.
const FAILING_SHARE: f64 = 0.0105;

/// The context for probing one cluster.
pub(super) struct ProbeRunner<'a> {
    pub(super) pacer: &'a Pacer,
    pub(super) scenario: &'a Scenario,
    pub(super) generators: &'a mut Generators,
    /// The turns, if several protocols are interleaved. Each probe is one turn.
    pub(super) turns: Option<&'a mut (dyn Turns + Send)>,
    /// Whether probes read CPU time. It is `false` for a replica program, whose CPU time is known only by replay.
    pub(super) measures_cpu: bool,
    /// The runtime of the cluster, on whose core the machine's speed and steal time are measured.
    pub(super) runtime: &'a Handle,
}

impl ProbeRunner<'_> {
    /// Probes until the ladder needs a fresh cluster or has ended. `load` returns the load for a probe's number.
    pub(super) fn run<'a>(
        &mut self,
        ladder: &mut Ladder,
        load: impl Fn(u64) -> OpenLoop<'a>,
    ) -> Result<(), RunError> {
        let mut is_fresh = true;
        while let Some(step) = ladder.next().filter(|step| is_fresh || !step.begins_round) {
            is_fresh = false;
            let mut load = load(ladder.probes_so_far());
            load.seed = seed_with_exact_count(load.arrivals, step, load.seed);
            self.turns.iter_mut().for_each(|turns| turns.wait());
            if load.cluster.refuses().is_some() {
                break;
            }
            ladder.computations_ns.extend(self.fixed_computation_ns());
            let probe = self.probe(&load, step, ladder.is_enduring())?;
            if interrupt::requested() {
                break;
            }
            ladder.record(probe);
            if !self.scenario.target.holds(probe.p99_ns as u64, probe.success) {
                await_recovery(self.pacer, &load, ladder.recovered_s());
                break;
            }
        }
        Ok(())
    }

    /// Returns the time of a fixed computation on the cluster's thread, or `None` if that thread does not answer.
    fn fixed_computation_ns(&self) -> Option<f64> {
        // The first runs wake the core and fill its caches.
        const TIMES: usize = 20;
        Some(self.on_cluster_thread(|| (0..TIMES).map(|_| fixed_computation_ns()).min())?? as f64)
    }

    fn on_cluster_thread<T: Send + 'static>(&self, work: fn() -> T) -> Option<T> {
        let (sender, receiver) = std::sync::mpsc::channel();
        self.runtime.spawn(async move { sender.send(work()) });
        receiver.recv_timeout(RECOVERY_TIMEOUT).ok()
    }

    fn probe(
        &mut self,
        load: &OpenLoop<'_>,
        PlannedProbe { rate_per_s, duration_s, .. }: PlannedProbe,
        is_endurance_run: bool,
    ) -> Result<Probe, RunError> {
        // Use a single interval: parts of a probe are not reported, and each would end slightly late.
        let ramp = Some(Ramp { increment_per_s: 0.0, interval_s: duration_s });
        let phase = Phase { kind: PhaseKind::Stress, duration_s, requests: None, rate_per_s, ramp };
        // Replicas in other processes may run on other cores or hosts.
        let cores = load.cluster.processes().is_empty().then(|| self.on_cluster_thread(allowed_cores));
        let cores = cores.flatten().unwrap_or_default();
        let cores_before = CoresReading::of(&cores);
        let before = CoreUse::of(&**load.cluster);
        let limit = SlowLimit {
            response_ns: (self.scenario.target.response_p99_ms * 1e6) as u64,
            requests: (FAILING_SHARE * rate_per_s * duration_s).ceil() as u64,
        };
        let may_end_early = is_endurance_run && self.generators.own_share().is_none();
        let control = if may_end_early { Control::Within(limit) } else { Control::Alone };
        let sent = self.generators.send_phase(self.pacer, load, &phase, control)?;
        let SettledLoad { phases, draining_ns } =
            self.generators.settle(self.pacer, load.book, vec![sent])?;
        let after = CoreUse::of(&**load.cluster);
        let stolen_s = CoresReading::of(&cores).stolen_s_since(&cores_before);

        let record = &phases[0].record;
        let requests = record.requests();
        let commits = requests.counts.answered;
        let sending_ns = record.duration_ns();
        let cpu_ns = after.cpu.zip(before.cpu).map(|(after, before)| (after - before).others_ns());
        let cpu_ns = cpu_ns.filter(|&cpu_ns| self.measures_cpu && cpu_ns > 0 && commits > 0);
        // A probe that is too short for a request has no success and no times.
        let Summary { success, p50_ns, p99_ns, .. } = requests.summary(sending_ns);
        let [success, p50_ns, p99_ns] = [success, p50_ns, p99_ns].map(|value| value.max(0.0));
        let covered_ns: u64 = record.intervals.iter().map(|interval| interval.covered_ns).sum();
        let was_too_slow = may_end_early && p99_ns > limit.response_ns as f64;
        Ok(Probe {
            planned_s: if was_too_slow { covered_ns as f64 / 1e9 } else { duration_s },
            sending_s: sending_ns as f64 / 1e9,
            draining_s: draining_ns as f64 / 1e9,
            commits,
            success,
            p50_ns,
            p99_ns,
            cpu_ns_per_commit: cpu_ns.map(|cpu_ns| cpu_ns as f64 / commits as f64),
            waited_share: after.waited_since(&before) as f64 / (sending_ns + draining_ns).max(1) as f64,
            stolen_s,
        })
    }
}

/// Returns the first seed from `seed` on whose schedule has the request count that the rate implies. Otherwise a short
/// probe would pass too high a rate whenever it happened to send fewer requests.
pub(super) fn seed_with_exact_count(arrivals: Arrivals, step: PlannedProbe, seed: u64) -> u64 {
    let wanted = (step.rate_per_s * step.duration_s).ceil();
    if arrivals == Arrivals::Constant || wanted >= MANY_REQUESTS {
        return seed;
    }
    let is_exact = |&seed: &u64| {
        let count = ArrivalSchedule::new(arrivals, step.rate_per_s, step.duration_s, seed).count();
        (wanted..=wanted * (1.0 + MAX_SURPLUS_SHARE)).contains(&(count as f64))
    };
    (0..MAX_SEEDS).map(|later| seed.wrapping_add(later)).find(is_exact).unwrap_or(seed)
}

/// Waits, up to a limit, until a request is answered within `in_time` seconds again. Some systems keep working on
/// abandoned requests. The safety check would have to wait for that work, and an external cluster is reused by the next
/// probe.
fn await_recovery(pacer: &Pacer, load: &OpenLoop<'_>, in_time: f64) {
    let deadline = Instant::now() + RECOVERY_TIMEOUT;
    while Instant::now() < deadline && !interrupt::requested() {
        let asked = Instant::now();
        let left = deadline.saturating_duration_since(Instant::now());
        let answered = await_first_commit(pacer, load.cluster, load.book, load.payload, left);
        load.book.drain(pacer);
        if answered.is_ok() && asked.elapsed().as_secs_f64() <= in_time {
            break;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn probe_request_count_matches_its_rate() {
        for (rate_per_s, counts) in [(8.0, 2..=2), (1_000.0, 250..=251), (50_000.0, 12_500..=12_562)] {
            for probe in 0..20 {
                let step = PlannedProbe { rate_per_s, duration_s: 0.25, begins_round: false };
                let seed = seed_with_exact_count(Arrivals::Poisson, step, probe << 32);
                let count = ArrivalSchedule::new(Arrivals::Poisson, rate_per_s, 0.25, seed).count();
                assert!(counts.contains(&count), "{count} requests at {rate_per_s}/s");
            }
        }
    }
}
