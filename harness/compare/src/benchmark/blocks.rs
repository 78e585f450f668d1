//! Chooses the blocks that represent a scenario in real time: short blocks on the same cluster, with the least noisy
//! measure of the scenario's subject.

use crate::request::BlockLoad;
use crate::timings::{BlockQuantity, ComparisonLoad};
use consensus_bench_data::metric::{self, Part};
use consensus_bench_data::results::ScenarioResult;
use consensus_bench_data::scenario::{
    EventKind, FaultKind, FaultTarget, Scenario, StorageConfig, Sweep, TimingConfig, TransportKind, Work,
};
use consensus_bench_data::summary::{MEMORY_COMMANDS, OUTAGE};
use consensus_bench_load::load_kind::LoadKind;

use super::{COMMIT, ClosedLoop, LOOPS, SATURATING_CLIENTS};

/// The range of rates at which both sides keep up with any protocol, and a short block has enough commits.
const RATE_RANGE_PER_S: (f64, f64) = (1_000.0, 10_000.0);
/// The lowest rate that is judged. Below it, a block with enough requests takes seconds.
const MIN_JUDGED_RATE_PER_S: f64 = 10.0;
/// Below this rate, a block with enough requests for a p99 would take over three seconds.
const MIN_P99_RATE_PER_S: f64 = 100.0;
/// The success ratio from which a row counts as having kept up with its rate.
const MIN_SUCCESS_RATIO: f64 = 0.99;
/// The duration of a block's fault as a multiple of the stored outage, so that a longer outage is visible.
const FAULT_TO_OUTAGE_RATIO: f64 = 3.0;
/// The duration of the load before and after the fault, in seconds.
const FAULT_MARGINS_S: (f64, f64) = (0.15, 0.05);
/// The approximate duration of a block that measures the heap, in seconds.
const HEAP_BLOCK_S: f64 = 0.05;
/// Short timers for gossip. An overlay forms in ten heartbeats, which would otherwise be most of a block's time.
const GOSSIP_TIMING: TimingConfig =
    TimingConfig { heartbeat_ms: 10.0, election_min_ms: 300.0, election_max_ms: 600.0 };

/// A cluster, its load, and the quantities that its blocks measure.
pub(crate) struct Blocks {
    pub(crate) cluster: Scenario,
    pub(crate) load: ComparisonLoad,
    /// The length of the measured phases that the blocks stand for, in seconds, if the scenario has any.
    pub(crate) whole_s: Option<f64>,
    /// Each quantity, with the name of the scenario's metric that it represents.
    pub(crate) quantities: Vec<(BlockQuantity, String)>,
}

impl Blocks {
    /// Returns the reason why an open loop's p99 is not among the quantities, if it is not.
    pub(crate) fn why_without_p99(&self) -> Option<String> {
        let ComparisonLoad::Timed(LoadKind::Open { rate_per_s }) = self.load else { return None };
        (rate_per_s < MIN_P99_RATE_PER_S)
            .then(|| format!("its p99 is not compared, because that needs {MIN_P99_RATE_PER_S} requests/s"))
    }
}

/// A scenario in real time, with what its blocks depend on.
pub(crate) struct TimedScenario<'a> {
    pub(crate) scenario: &'a Scenario,
    pub(crate) stored: Option<&'a ScenarioResult>,
    pub(crate) is_gossip: bool,
    /// Whether all replicas are in the measuring process.
    pub(crate) is_library: bool,
}

/// Returns the reason why a comparison cannot judge a scenario, with the remedy, or `None` if it can. Virtual time is
/// compared exactly. In real time both programs run again in short blocks of load on one cluster, which cannot
/// represent other kinds of work.
pub fn why_not_judged(scenario: &Scenario) -> Option<&'static str> {
    let work = &scenario.work;
    Some(match work {
        Work::Load | Work::Latency | Work::Resources => {
            scenario
                .measured_rate_per_s()
                .filter(|&rate| scenario.measured_ramp().is_none() && rate < MIN_JUDGED_RATE_PER_S)?;
            "a load below 10 requests/s is too sparse for short blocks; compare a higher rate"
        }
        Work::Exact(_) | Work::Path | Work::Throughput(_) | Work::FixedWork(_) | Work::Scalability(_) => {
            return None;
        }
        Work::LongLife(_)
            if scenario.network == Default::default() && scenario.storage == StorageConfig::Memory =>
        {
            return None;
        }
        Work::LongLife(_) => {
            "`long_life` with a `network` or a log is one real-time run, which is too noisy; compare it without either"
        }
        Work::Events { .. } if work.is_virtual() => return None,
        Work::Events { .. } => {
            "faults and membership changes in real time are too long for short blocks; compare them in virtual time, \
             as in `virtual_fault_tolerance`"
        }
        Work::Groups { .. } => {
            "many groups are too slow to start for short blocks; compare `cost`, which counts the idle messages of one group"
        }
    })
}

impl TimedScenario<'_> {
    /// Returns the blocks, or the reason why there are none.
    pub(crate) fn blocks(&self) -> Result<Vec<Blocks>, &'static str> {
        if let Some(crash) = self.stored.and_then(outage_blocks) {
            return Ok(vec![crash]);
        }
        why_not_judged(self.scenario).map_or(Ok(()), Err)?;

        let mut all = match (ClosedLoop::of(self.scenario), &self.scenario.work) {
            (Some(closed), _) => self.of_closed_loop(closed),
            (_, Work::Throughput(_) | Work::FixedWork(_)) => self.of_throughput(),
            (_, Work::Scalability(sweep)) => return Ok(self.of_sizes(sweep)),
            (_, Work::LongLife(span)) => {
                return Ok(vec![self.with(ComparisonLoad::Life(*span), &BlockQuantity::LIFE_QUANTITIES)]);
            }
            _ => self.of_phases(),
        };
        // The first blocks have the scenario's own cluster and load.
        all[0].quantities.push((BlockQuantity::SUCCESS, metric::SUCCESS_RATIO.to_string()));
        Ok(all)
    }

    /// Returns blocks on the scenario's cluster. All clusters have one name, so that scenarios can share equal blocks.
    fn with(&self, load: ComparisonLoad, quantities: &[BlockQuantity]) -> Blocks {
        let quantities = quantities.iter().map(|one| (*one, one.metric.to_string())).collect();
        Blocks { cluster: self.scenario.cluster(COMMIT), load, whole_s: None, quantities }
    }

    /// Returns the load that saturates the cluster. The sides can share a core only if the cluster waits for neither a
    /// disk nor a slow link.
    fn saturating_load(&self, clients: usize) -> ComparisonLoad {
        let Scenario { network, storage, .. } = self.scenario;
        let keeps_log_in_memory = *storage == StorageConfig::Memory
            || ClosedLoop::of(self.scenario).is_some_and(|one| one.storage == *storage);
        let only_computes =
            network.delay_ms == 0.0 && network.bandwidth_bytes_per_s.is_none() && keeps_log_in_memory;
        match only_computes && network.base_port.is_none() && self.is_library {
            true => ComparisonLoad::Saturated(clients),
            false => ComparisonLoad::Timed(LoadKind::Closed { clients }),
        }
    }

    fn of_closed_loop(&self, closed: &ClosedLoop) -> Vec<Blocks> {
        let clients = self.scenario.clients;
        let mut blocks = self.with(self.saturating_load(clients), closed.quantities);
        if self.is_gossip {
            blocks.cluster.timing.get_or_insert(GOSSIP_TIMING);
        }
        // A response time needs a core of its own, and gossip has no client that waits for one.
        let lacks_p50 = self.is_gossip || matches!(blocks.load, ComparisonLoad::Saturated(_));
        blocks.quantities.retain(|(one, _)| !(lacks_p50 && *one == BlockQuantity::P50));
        let in_turns = (blocks.quantities.len() < closed.quantities.len() && !self.is_gossip)
            .then(|| self.with(ComparisonLoad::Timed(LoadKind::Closed { clients }), &[BlockQuantity::P50]));
        [blocks].into_iter().chain(in_turns).collect()
    }

    /// Returns the closed loop of fixed work. A closed loop also replaces the search for the highest rate, which takes
    /// a minute and whose result is bounded by the throughput.
    fn of_throughput(&self) -> Vec<Blocks> {
        let (clients, rate, cpu) = match self.scenario.work {
            Work::FixedWork(_) => {
                (self.scenario.clients, metric::THROUGHPUT_PER_S, metric::CPU_NS_PER_COMMIT)
            }
            _ => (SATURATING_CLIENTS, metric::SUSTAINABLE_PER_S, metric::SATURATED_CPU_NS_PER_COMMIT),
        };
        let quantities =
            vec![(BlockQuantity::THROUGHPUT, rate.to_string()), (BlockQuantity::CPU, cpu.to_string())];
        let mut all = vec![Blocks { quantities, ..self.with(self.saturating_load(clients), &[]) }];
        // Waiting for a disk is too noisy to judge, but the CPU time of sockets and of the log is not.
        let is_durable =
            self.scenario.network.kind == TransportKind::Tcp && self.scenario.storage == StorageConfig::Wal;
        for part in LOOPS.iter().filter(|one| is_durable && self.is_library && one.name != COMMIT) {
            let Scenario { network, storage, clients, .. } = part.scenario();
            all.push(Blocks {
                cluster: Scenario { network, storage, ..self.scenario.cluster(COMMIT) },
                load: ComparisonLoad::Saturated(clients),
                whole_s: None,
                quantities: vec![(BlockQuantity::CPU, part.metric_in_durable_work())],
            });
        }
        all
    }

    fn of_sizes(&self, sweep: &Sweep) -> Vec<Blocks> {
        let load = self.saturating_load(sweep.clients.iter().copied().max().unwrap_or(1));
        let of_size = |&replicas: &usize| Blocks {
            cluster: Scenario { replicas, ..self.scenario.cluster(COMMIT) },
            load,
            whole_s: None,
            quantities: [
                (BlockQuantity::THROUGHPUT, metric::BEST_PER_S),
                (BlockQuantity::SUCCESS, metric::SUCCESS_RATIO),
            ]
            .map(|(quantity, key)| (quantity, key.at(Part::Size(replicas)).to_string()))
            .into(),
        };
        sweep.replicas.iter().map(of_size).collect()
    }

    fn of_phases(&self) -> Vec<Blocks> {
        let stored = |key| self.stored.and_then(|row| row.metric(key));
        let kept_up = stored(metric::SUCCESS_RATIO).is_some_and(|success| success.value >= MIN_SUCCESS_RATIO);
        let load = block_load(self.scenario, self.is_gossip, kept_up);
        let mut quantities = BlockQuantity::LOAD_QUANTITIES.to_vec();
        let has_tail = matches!(load, LoadKind::Open { rate_per_s } if rate_per_s >= MIN_P99_RATE_PER_S);
        quantities.extend(has_tail.then_some(BlockQuantity::P99));
        let mut blocks = self.with(ComparisonLoad::Timed(load), &quantities);
        blocks.whole_s = Some(self.scenario.measured_phases().map(|phase| phase.duration_s).sum());
        if matches!(load, LoadKind::Open { .. }) {
            let &Scenario { arrivals, timeout_ms, max_in_flight, .. } = self.scenario;
            blocks.cluster = Scenario { arrivals, timeout_ms, max_in_flight, ..blocks.cluster };
        }
        let has_heap = match self.stored {
            Some(_) => stored(metric::OWN_HEAP_BYTES).is_some(),
            None => self.is_library && self.scenario.work == Work::Resources,
        };
        let filling = ComparisonLoad::Fixed(BlockLoad::Heap { commits: MEMORY_COMMANDS }, HEAP_BLOCK_S);
        [blocks].into_iter().chain(has_heap.then(|| self.with(filling, &[BlockQuantity::MEMORY]))).collect()
    }
}

/// Returns blocks of one short cycle with a leader crash, if the row has measured such an outage.
fn outage_blocks(row: &ScenarioResult) -> Option<Blocks> {
    let Work::Events { load, faults, .. } = &row.scenario.work else { return None };
    let is_crash =
        |kind, target| kind == EventKind::Fault(FaultKind::Crash) && target == Some(FaultTarget::Leader);
    let mut load = load.clone();
    let mut crash = *faults.iter().find(|one| is_crash(one.kind, one.target))?;
    let for_s =
        crash.for_s.unwrap_or(load.for_s).min(FAULT_TO_OUTAGE_RATIO * row.metric(&*OUTAGE)?.value / 1e9);
    crash.for_s = Some(for_s.max(FAULT_MARGINS_S.0));
    crash.cycles = None;
    (load.before_s, load.after_s) = FAULT_MARGINS_S;
    load.repeats = 1;
    let &Scenario { arrivals, timeout_ms, .. } = &row.scenario;
    let mut cluster = Scenario { arrivals, timeout_ms, ..row.scenario.cluster(COMMIT) };
    cluster.work = Work::apart(load, [crash]);
    Some(Blocks {
        cluster,
        load: ComparisonLoad::Fixed(BlockLoad::Fault, for_s + FAULT_MARGINS_S.0 + FAULT_MARGINS_S.1),
        whole_s: None,
        quantities: vec![(BlockQuantity::OUTAGE, OUTAGE.to_string())],
    })
}

/// Returns the load of a row's blocks, which is normally the row's highest rate. If that rate ramps up or overloaded the
/// cluster, the row describes a saturated cluster, and a closed loop with its clients does the same work. Gossip
/// keeps an open loop, because it does not guarantee delivery.
fn block_load(scenario: &Scenario, is_gossip: bool, kept_up: bool) -> LoadKind {
    let (lowest, highest) = RATE_RANGE_PER_S;
    match scenario
        .measured_rate_per_s()
        .filter(|&rate| scenario.measured_ramp().is_none() && (kept_up || rate <= highest))
    {
        Some(rate_per_s) => LoadKind::Open { rate_per_s },
        None if is_gossip => {
            let first = scenario.measured_rate_per_s().unwrap_or(lowest);
            LoadKind::Open { rate_per_s: first.clamp(lowest, highest) }
        }
        None => LoadKind::Closed { clients: scenario.clients.max(1) },
    }
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::scenario::Scenarios;

    use protocol_core::Order;

    use super::*;

    #[test]
    fn constant_rates_are_kept_and_ramps_become_closed_loops() {
        let scenarios = Scenarios::of_profile("quick").unwrap();
        let load = |name: &str, order| block_load(&scenarios.take(name).unwrap(), order == Order::Set, true);
        assert_eq!(load("low_load", Order::Total), LoadKind::Open { rate_per_s: 1_000.0 });
        // This scenario's rate rises until requests fail.
        assert_eq!(load("high_load", Order::Total), LoadKind::Closed { clients: 64 });
        assert_eq!(load("high_load", Order::Set), LoadKind::Open { rate_per_s: 10_000.0 });
        assert_eq!(load("latency", Order::Total), LoadKind::Open { rate_per_s: 5_000.0 });
        assert_eq!(load("resources", Order::Total), LoadKind::Open { rate_per_s: 20_000.0 });
        let overloaded = block_load(&scenarios.take("stress").unwrap(), false, false);
        assert_eq!(overloaded, LoadKind::Closed { clients: 256 });
    }

    #[test]
    fn a_p99_is_compared_or_has_a_reason() {
        for (rate_per_s, is_compared) in [(50.0, false), (100.0, true)] {
            let mut scenario = Scenarios::of_profile("quick").unwrap().take("low_load").unwrap();
            scenario.phases.iter_mut().for_each(|phase| phase.rate_per_s = rate_per_s);
            let timed =
                TimedScenario { scenario: &scenario, stored: None, is_gossip: false, is_library: true };

            let blocks = timed.blocks().unwrap().remove(0);
            assert_eq!(blocks.quantities.iter().any(|(one, _)| *one == BlockQuantity::P99), is_compared);
            assert_eq!(blocks.why_without_p99().is_none(), is_compared);
        }
    }

    #[test]
    fn only_events_in_real_time_groups_and_sparse_loads_are_not_judged() {
        let scenarios = Scenarios::of_profile("quick").unwrap();
        let refused = scenarios.all.iter().filter(|scenario| why_not_judged(scenario).is_some());
        assert_eq!(
            refused.map(|scenario| scenario.name.as_str()).collect::<Vec<_>>(),
            ["fault_tolerance", "byzantine", "disks", "members", "joining", "groups"]
        );
        let mut sparse = scenarios.take("low_load").unwrap();
        sparse.phases.iter_mut().for_each(|phase| phase.rate_per_s = 2.0);
        assert!(why_not_judged(&sparse).is_some());
    }
}
