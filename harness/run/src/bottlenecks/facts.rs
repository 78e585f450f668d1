//! The input of the rules, extracted from stored results: one set of facts for the measured phase in real time, and one
//! for each cell in virtual time.

use std::collections::BTreeMap;

use protocol_core::{Descriptor, Order, Role};

use super::faults::outage_after_crash;
use super::tunables::{TunableValue, knobs};
use super::unserved::UnservedLoad;
use consensus_bench_data::metric::{self, Key, Part, Variant, part_of};
use consensus_bench_data::results::{
    Cell, CellLoad, ClusterConduct, Evidence, ExactCell, Metric, Outcome, ScenarioResult, ThroughputSummary,
    TimingUsed,
};
use consensus_bench_data::scenario::{Clock, EventLoad, StorageConfig, Work};

/// The measurements that the rules examine. A rule finds nothing if a value that it needs is unknown.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Facts {
    /// The origin of these numbers, as shown in evidence: `steady phase`, `lan, 3 replicas, 64 clients`.
    pub source: String,
    /// The virtual-time cell that the facts describe, or `None` in real time.
    pub cell: Option<Cell>,
    /// The library behind the protocol.
    pub implementation: String,
    /// The number of replicas.
    pub replicas: usize,
    /// Bytes of a command's payload.
    pub payload_bytes: f64,
    /// Whether replicas keep logs that they flush.
    pub has_log: bool,
    /// The kind of order that replicas agree on, or `None` for a protocol that is not registered.
    pub order: Option<Order>,
    /// The protocol's tunables with their values.
    pub knobs: Vec<TunableValue>,
    /// The effective failure-detection times.
    pub timing: Option<TimingUsed>,
    /// Whether the protocol uses its own times instead of the scenario's.
    pub keeps_own_timing: bool,
    /// The failure reason, if the run failed because no command was served.
    pub not_served: Option<String>,
    /// The load of an open loop, if only a part of it was served. The costs per commit are then unknown.
    pub unserved: Option<UnservedLoad>,
    /// The round-trip time of the slowest link, in nanoseconds. It is 0 if no delay is set, and `None` if it is
    /// unknown.
    pub round_trip_ns_max: Option<f64>,
    /// See [`ClusterConduct::consensus_floor_ns`].
    pub consensus_floor_ns: Option<f64>,
    /// The round-trip time between clients and the leader.
    pub client_round_trip_ns: f64,
    /// Commits per second.
    pub commits_per_s: Option<f64>,
    /// The number of requests in flight: the clients of a closed loop, or rate times response time in an open loop
    /// (Little's law).
    pub in_flight: Option<f64>,
    /// Whether requests are sent on schedule, regardless of responses.
    pub is_open_loop: bool,
    /// The duration of the measurement, in seconds.
    pub measured_s: Option<f64>,
    /// Median response at clients, in nanoseconds.
    pub response_ns_p50: Option<f64>,
    /// The 99th percentile of the response time.
    pub response_ns_p99: Option<f64>,
    /// The time from when a replica accepted a command until it learnt of the commit: the mean in real time, the median
    /// in virtual time.
    pub consensus_ns: Option<f64>,
    /// The mean time from the client's send until a replica accepted the command.
    pub submission_ns: Option<f64>,
    /// Mean time of a flush that a commit waits for.
    pub fsync_ns: Option<f64>,
    /// The mean number of commands per proposal.
    pub commands_per_proposal: Option<f64>,
    /// Protocol messages per commit.
    pub messages_per_commit: Option<f64>,
    /// Messages per commit divided by the theoretical minimum for this kind of protocol and proposal size.
    pub messages_over_floor: Option<f64>,
    /// Flushes of all replicas per commit.
    pub syncs_per_commit: Option<f64>,
    /// Heartbeats of all replicas per second.
    pub heartbeats_per_s: Option<f64>,
    /// Heap allocations per commit.
    pub allocations_per_commit: Option<f64>,
    /// The median allocations per commit of earlier runs of the same protocol and scenario, or `None` without a
    /// history.
    pub allocations_usual: Option<f64>,
    /// The time from the loss of the leader until a command sent then was committed.
    pub recovery_ns: Option<f64>,
    /// Observations of the cluster's behaviour.
    pub conduct: Option<ClusterConduct>,
    /// Share of all cores that were busy.
    pub cpu_machine_share: Option<f64>,
    /// The CPU use of this process, in cores.
    pub cpu_process_cores: Option<f64>,
    /// The CPU use of the cluster's thread, in cores.
    pub cluster_thread_cores: Option<f64>,
    /// The lower end of the confidence interval of memory growth, in bytes per second.
    pub memory_growth_lower_bytes_per_s: Option<f64>,
    /// The bandwidth of one link in bytes per second, or `None` if it is unlimited.
    pub bandwidth_bytes_per_s: Option<f64>,
    /// The time that this process's threads waited for a core, divided by the elapsed time.
    pub run_delay_share: Option<f64>,
    /// Share of the offered load that the generator sent.
    pub achieved_over_offered: Option<f64>,
    /// Commits per second in the best interval of a rising load.
    pub maximum_per_s: Option<f64>,
    /// The highest commit rate that met the latency target.
    pub optimal_per_s: Option<f64>,
    /// Shares of CPU time by kind of work, from a profile; empty without one.
    pub work_shares: BTreeMap<String, f64>,
    /// The functions that the profiles point to.
    pub places: TopFunctions,
}

/// The top few functions for each kind of work, as profiles name them. The lists are empty without a profile.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct TopFunctions {
    /// The functions with the most of the protocol's own CPU time.
    pub protocol: Vec<Evidence>,
    /// The functions that encode and decode messages.
    pub encoding: Vec<Evidence>,
    /// The functions that allocate memory.
    pub allocations: Vec<Evidence>,
}

/// Information beyond the results of a run: its profiles and the history. Each map has a row's [key](background_key).
#[derive(Clone, Debug, Default)]
pub struct Background {
    /// Shares of CPU time by kind of work, from the profiles in the run's folder.
    pub work_shares: BTreeMap<(String, String), BTreeMap<String, f64>>,
    /// The functions that the profiles point to.
    pub places: BTreeMap<(String, String), TopFunctions>,
    /// Medians of earlier runs' metrics.
    pub usual: BTreeMap<(String, String), BTreeMap<String, f64>>,
}

/// Returns the row's full name and its scenario, which tell it from the other rows of its run.
pub fn background_key(row: &ScenarioResult) -> (String, String) {
    (row.row_name(), row.scenario.name.clone())
}

impl Facts {
    pub(super) fn from_row(
        row: &ScenarioResult,
        descriptor: Option<&Descriptor>,
        background: &Background,
    ) -> Vec<Facts> {
        let key = background_key(row);
        let known = Facts {
            work_shares: background.work_shares.get(&key).cloned().unwrap_or_default(),
            places: background.places.get(&key).cloned().unwrap_or_default(),
            ..Facts::from_scenario(row, descriptor)
        };
        let usual = background.usual.get(&key);
        if let Outcome::Failed { reason } = &row.outcome {
            let not_served = row.served_nothing.then(|| reason.clone());
            return vec![Facts {
                not_served,
                cell: slowest_cell(&row.scenario.work),
                ..known.with_planned_links(row)
            }];
        }
        match row.exact.as_ref().filter(|_| row.scenario.work.event_load().is_none()) {
            Some(exact) => exact
                .cells
                .iter()
                .map(|cell| known.clone().with_cell(cell, &part_of(row, cell), usual))
                .collect(),
            None => vec![known.with_phase(row, usual)],
        }
    }

    /// Returns the facts that all cells share.
    fn from_scenario(row: &ScenarioResult, descriptor: Option<&Descriptor>) -> Facts {
        let result = row;
        let scenario = &row.scenario;
        Facts {
            source: "the run".into(),
            implementation: result.implementation.clone(),
            replicas: scenario.replicas,
            payload_bytes: scenario.payload_bytes as f64,
            has_log: scenario.storage == StorageConfig::Wal,
            order: descriptor.map(|descriptor| descriptor.order),
            knobs: descriptor.map(|descriptor| knobs(descriptor, &result.settings)).unwrap_or_default(),
            timing: Some(result.timing),
            keeps_own_timing: !row.scenario.work.is_virtual()
                && result.timing != TimingUsed::of(scenario.timing()),
            bandwidth_bytes_per_s: scenario.network.bandwidth_bytes_per_s,
            recovery_ns: outage_after_crash(row),
            ..Facts::default()
        }
    }

    /// Adds the link delays from the scenario, for a run that does not report its cluster's behaviour.
    fn with_planned_links(self, row: &ScenarioResult) -> Facts {
        let scenario = &row.scenario;
        let round_trip_ns_max = match &row.scenario.work {
            Work::Exact(_) => slowest_cell(&row.scenario.work)
                .and_then(|cell| slowest_round_trip_ns(&cell.topology, cell.replicas)),
            Work::Events { load: EventLoad { clock: Clock::Virtual { topology, .. }, .. }, .. } => {
                slowest_round_trip_ns(topology, scenario.replicas)
            }
            _ => Some(2.0 * (scenario.network.delay_ms + scenario.network.jitter_ms) * 1e6),
        };
        Facts { round_trip_ns_max, ..self }
    }

    /// Adds the link delays and timing that the cluster reported.
    fn with_conduct(self, conduct: &ClusterConduct) -> Facts {
        Facts {
            timing: Some(conduct.timing),
            round_trip_ns_max: Some(conduct.round_trip_ns_max),
            consensus_floor_ns: conduct.consensus_floor_ns.filter(|&time| time > 0.0),
            client_round_trip_ns: conduct.client_round_trip_ns,
            conduct: Some(conduct.clone()),
            ..self
        }
    }

    fn with_cell(self, cell: &ExactCell, part: &Part, usual: Option<&BTreeMap<String, f64>>) -> Facts {
        let value = metric_lookup(&cell.metrics);
        let rate = value(metric::THROUGHPUT_PER_S);
        let p50 = value(metric::CLIENT_LATENCY_NS_P50);
        let in_flight = match cell.offered_per_s {
            Some(_) => requests_in_flight(rate, p50),
            None => Some(cell.clients as f64),
        };
        let usual = usual.and_then(|usual| usual.get(metric::ALLOCATIONS_PER_COMMIT.at(part.clone()).name()));
        let of = Cell::of(cell);
        let known = match &cell.conduct {
            Some(conduct) => self.with_conduct(conduct),
            None => Facts { round_trip_ns_max: slowest_round_trip_ns(&cell.topology, cell.replicas), ..self },
        };
        Facts {
            source: of.to_string(),
            cell: Some(of),
            replicas: cell.replicas,
            commits_per_s: rate,
            in_flight,
            is_open_loop: cell.offered_per_s.is_some(),
            measured_s: rate.map(|rate| cell.commits as f64 / rate),
            response_ns_p50: p50,
            response_ns_p99: value(metric::CLIENT_LATENCY_NS_P99),
            consensus_ns: value(metric::LEADER_LATENCY_NS_P50),
            recovery_ns: value(metric::RECOVERY_NS),
            allocations_usual: usual.copied(),
            ..known.with_costs(&cell.metrics, UnservedLoad::of_cell(cell))
        }
    }

    fn with_phase(self, row: &ScenarioResult, usual: Option<&BTreeMap<String, f64>>) -> Facts {
        let value = metric_lookup(&row.metrics);
        let measured = row.measured_phases();
        let latency = |key: &Key| row.headline(key).map(|metric| metric.value);
        let rate = value(metric::THROUGHPUT_PER_S);
        let p50 = latency(metric::RESPONSE_NS_P50);
        let throughput = row.throughput.as_ref();
        let known = match &row.conduct {
            Some(conduct) => self.with_conduct(conduct),
            None => self.with_planned_links(row),
        };
        Facts {
            source: measured
                .clone()
                .next()
                .map_or("the run".into(), |phase| format!("{} phase", phase.phase.name())),
            commits_per_s: rate,
            in_flight: requests_in_flight(rate, p50),
            is_open_loop: true,
            measured_s: measured.map(|phase| phase.duration_s).reduce(|sum, more| sum + more),
            response_ns_p50: p50,
            response_ns_p99: latency(metric::RESPONSE_NS_P99),
            consensus_ns: value(metric::CONSENSUS_NS_MEAN),
            submission_ns: value(metric::SUBMISSION_NS_MEAN),
            fsync_ns: value(metric::FSYNC_NS_MEAN).filter(|_| known.has_log),
            cpu_machine_share: value(metric::CPU_MACHINE_SHARE),
            cpu_process_cores: value(metric::CPU_PROCESS_CORES),
            cluster_thread_cores: value(metric::CLUSTER_THREAD_CORES),
            memory_growth_lower_bytes_per_s: row
                .metric(metric::MEMORY_GROWTH_BYTES_PER_S)
                .and_then(|metric| metric.lower),
            // Prefer the phase's own run delay, which is exact; samples cover only the periods that lie within the
            // phase. Waiting for a core is not a symptom if the machine's stalls are excluded from the numbers. Waiting
            // for the next period of a CPU quota is a separate symptom.
            run_delay_share: match row.left_out_share().or(row.throttled_share()) {
                Some(_) if row.disturbed.is_empty() => None,
                _ => value(metric::RUN_DELAY_RATIO).or_else(|| value(metric::RUN_DELAY_SHARE)),
            },
            achieved_over_offered: value(metric::ACHIEVED_OVER_OFFERED),
            maximum_per_s: throughput.map(|summary| summary.maximum_per_s),
            optimal_per_s: throughput.and_then(best_sustained_rate),
            allocations_usual: usual
                .and_then(|usual| usual.get(metric::ALLOCATIONS_PER_COMMIT.name()))
                .copied(),
            ..known.with_costs(&row.metrics, UnservedLoad::of_phases(row))
        }
    }

    /// Adds the costs that real and virtual time both count. Those per commit are left out if the load was not served.
    fn with_costs(self, metrics: &[Metric], unserved: Option<UnservedLoad>) -> Facts {
        let value = metric_lookup(metrics);
        let known = Facts {
            // Gossip may lose an update under any load.
            unserved: unserved.filter(|_| self.order != Some(Order::Set)),
            commands_per_proposal: value(metric::COMMANDS_PER_PROPOSAL),
            heartbeats_per_s: value(metric::HEARTBEATS_PER_S),
            ..self
        };
        if known.unserved.is_some() {
            return known;
        }
        Facts {
            messages_per_commit: value(metric::MESSAGES_PER_COMMIT),
            messages_over_floor: value(&metric::MESSAGES_PER_COMMIT.with(Variant::OverFloor)),
            syncs_per_commit: value(metric::SYNCS_PER_COMMIT),
            allocations_per_commit: value(metric::ALLOCATIONS_PER_COMMIT),
            ..known
        }
    }

    /// Returns the tunables with this role.
    pub(crate) fn knobs_of(&self, role: Role) -> impl Iterator<Item = &TunableValue> {
        self.knobs.iter().filter(move |knob| knob.role == role)
    }

    /// Returns the minimum response time over these links: consensus plus the round trip to the leader. Returns `None`
    /// if no delay is set, in which case the whole response time is processing.
    pub(crate) fn response_floor_ns(&self) -> Option<f64> {
        self.consensus_floor_ns.map(|floor| floor + self.client_round_trip_ns)
    }

    /// Estimates the bytes per second on the busiest link by dividing the traffic of the busiest sender among its
    /// links. This assumes that a replica sends equally to all peers, as leaders do. If a replica favours one peer, the
    /// estimate is too low.
    pub(crate) fn busiest_link_bytes_per_s(&self) -> Option<f64> {
        let links = self.replicas.checked_sub(1).filter(|&links| links > 0)? as f64;
        let seconds = self.measured_s.filter(|&seconds| seconds > 0.0)?;
        let most = self.conduct.as_ref()?.replicas.iter().map(|replica| replica.bytes).max()?;
        Some(most as f64 / links / seconds)
    }
}

/// Returns a function that looks up metrics by name. Values that are not finite count as absent.
fn metric_lookup(metrics: &[Metric]) -> impl Fn(&Key) -> Option<f64> {
    move |key| {
        let found = metrics.iter().find(|metric| metric.key == key)?;
        Some(found.value).filter(|value| value.is_finite())
    }
}

fn requests_in_flight(rate_per_s: Option<f64>, response_ns: Option<f64>) -> Option<f64> {
    Some(rate_per_s? * response_ns? / 1e9)
}

/// Returns the highest rate that met the latency target, in the ramp or in the search for the knee.
fn best_sustained_rate(summary: &ThroughputSummary) -> Option<f64> {
    let rates = summary.optimal_per_s.into_iter().chain(summary.knee.sustainable_per_s);
    rates.max_by(f64::total_cmp)
}

/// Returns the cell in which timeouts are the first to be too short: the topology with the slowest links, the largest
/// cluster and the most clients. Returns `None` unless the work is `Work::Exact`.
fn slowest_cell(work: &Work) -> Option<Cell> {
    let Work::Exact(plan) = work else { return None };
    let replicas = *plan.replicas.iter().max()?;
    let round_trip = |name: &String| slowest_round_trip_ns(name, replicas).unwrap_or(0.0);
    let topology = plan.topologies.iter().max_by(|a, b| round_trip(a).total_cmp(&round_trip(b)))?;
    let load = CellLoad::Clients(*plan.clients.iter().max()?);
    Some(Cell { topology: topology.clone(), replicas, load })
}

/// Returns the round-trip time of the slowest link of a built-in topology, in nanoseconds. Returns `None` for a
/// topology file, which is not read here.
fn slowest_round_trip_ns(topology: &str, replicas: usize) -> Option<f64> {
    let topology = consensus_bench_data::topology::built_in(topology).ok()?;
    Some(2.0 * topology.largest_one_way(replicas).as_nanos() as f64)
}
