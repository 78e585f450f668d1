//! Extracts a model's input from the results of runs. A *cell* is the measurement of one cluster size under one load.

use std::collections::BTreeMap;
use std::path::Path;

use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::results::{ExactCell, Outcome, ScenarioResult};
use consensus_bench_data::scenario::{Arrivals, CostsConfig, Deployment, NetworkConfig, StorageConfig, Work};
use consensus_bench_load::load_kind::LoadKind;
use consensus_bench_run::measure::ACHIEVED_AT_LEAST;
use consensus_bench_table::describe_machine;
use serde::{Deserialize, Serialize};

/// An open loop is saturated if the cluster acknowledged less than this share of the requests that it could have. Its
/// latency then depends on the length of the run.
const MIN_ACHIEVED_SHARE: f64 = 0.97;

/// If the median latency exceeds this share of a load's duration, the load ended before a steady state, and its latency
/// only reflects the length of the run.
const MAX_LATENCY_SHARE: f64 = 0.05;
/// Above this share, not even the throughput is that of a steady state.
const MAX_LATENCY_SHARE_IF_BEHIND: f64 = 0.2;

/// Returns whether a cluster that was offered `rate_per_s` for `seconds` fell behind, or `None` if the load was too
/// short to tell. Even a cluster that keeps up answers the last requests after the load's end, so that shortfall is
/// ignored.
pub(crate) fn falls_behind(rate_per_s: f64, achieved_per_s: f64, p50_ns: f64, seconds: f64) -> Option<bool> {
    let late = p50_ns / 1e9 / seconds;
    let behind = achieved_per_s < MIN_ACHIEVED_SHARE * rate_per_s * (1.0 - late);
    (late <= if behind { MAX_LATENCY_SHARE_IF_BEHIND } else { MAX_LATENCY_SHARE }).then_some(behind)
}

/// The environment of a measurement: everything that determines the numbers except cluster size and load. Only cells
/// from equal environments are fitted together.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Surroundings {
    /// The topology in virtual time, or `None` in real time.
    pub topology: Option<String>,
    /// The links in real time. Virtual time does not use them.
    pub network: NetworkConfig,
    /// The storage of the logs.
    pub storage: StorageConfig,
    /// Bytes of every command's payload.
    pub payload_bytes: usize,
    /// The cost of work in virtual time. It is empty in real time.
    pub costs: CostsConfig,
    /// The number of cores that the replicas share in virtual time; 0 gives each replica its own.
    pub cores: usize,
    /// Settings that differ from the protocol's defaults.
    pub settings: BTreeMap<String, f64>,
}

impl Surroundings {
    /// Returns whether the numbers depend on the speed of the machine that measured them.
    pub(crate) fn is_of_the_clock(&self) -> bool {
        self.topology.is_none() || self.costs.is_calibrated()
    }

    /// Returns the name for display, such as `real, channel, memory, 128 bytes`.
    pub fn name(&self) -> String {
        self.name_on(None)
    }

    /// Returns the name for display, with the machines of a deployment if there is one.
    pub(crate) fn name_on(&self, deployment: Option<&Deployment>) -> String {
        let mut words = match &self.topology {
            Some(topology) => vec!["virtual".into(), topology_name(topology)],
            None => vec!["real".into(), self.network.kind.name().into()],
        };
        if self.network.delay_ms > 0.0 {
            words.push(format!("links of {} ms", self.network.delay_ms));
        }
        words.push(self.storage.name().into());
        words.push(format!("{} bytes", self.payload_bytes));
        if self.topology.is_some() {
            let costs = match (self.costs.is_none(), self.costs.is_calibrated()) {
                (true, _) => "work is free",
                (_, true) => "measured costs",
                _ => "the scenario's costs",
            };
            words.push(costs.into());
            words.push(match deployment {
                Some(deployment) => format!("each with {}", describe_machine(deployment)),
                None if self.cores == 0 => "a core each".into(),
                None => format!("cores shared: {}", self.cores),
            });
        }
        words.extend(self.settings.iter().map(|(name, value)| format!("{name}={value}")));
        words.join(", ")
    }
}

/// Returns a topology's name. A custom topology is named after its file.
fn topology_name(topology: &str) -> String {
    let stem = Path::new(topology).file_stem().map(|stem| stem.to_string_lossy().into_owned());
    stem.unwrap_or_else(|| topology.into())
}

/// The way in which requests arrive.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ModelledLoad {
    /// This many clients, each with one request in flight.
    Clients(usize),
    /// This many requests per second, regardless of the responses.
    Rate(f64),
}

impl From<ModelledLoad> for LoadKind {
    fn from(load: ModelledLoad) -> Self {
        match load {
            ModelledLoad::Clients(clients) => LoadKind::Closed { clients },
            ModelledLoad::Rate(rate_per_s) => LoadKind::Open { rate_per_s },
        }
    }
}

impl ModelledLoad {
    /// Returns the number of clients or of requests per second.
    pub fn size(self) -> f64 {
        match self {
            ModelledLoad::Clients(clients) => clients as f64,
            ModelledLoad::Rate(rate) => rate,
        }
    }
}

/// The measurement of one load on a cluster of one size.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MeasuredCell {
    /// The number of replicas.
    pub replicas: usize,
    /// The load.
    pub load: ModelledLoad,
    /// Commits per second.
    pub throughput_per_s: f64,
    /// The relative half-width of the throughput's 95 % confidence interval, or `None` without an interval.
    pub noise: Option<f64>,
    /// The median response time in nanoseconds, or `None` if it was not measured, as in real-time closed loops.
    pub p50_ns: Option<f64>,
    /// The 99th percentile of the response time, in nanoseconds.
    pub p99_ns: Option<f64>,
    /// Whether an open loop's rate exceeded the cluster's capacity.
    pub saturated: bool,
    /// The name of the scenario that the cell comes from.
    pub scenario: String,
}

impl MeasuredCell {
    fn is_usable(&self) -> bool {
        let positive = |value: f64| value > 0.0 && value.is_finite();
        positive(self.throughput_per_s)
            && positive(self.load.size())
            && self.p50_ns.is_none_or(positive)
            && self.p99_ns.is_none_or(positive)
    }
}

/// The cells of one protocol in one environment.
#[derive(Clone, Debug, PartialEq)]
pub struct MeasuredCells {
    /// The environment.
    pub surroundings: Surroundings,
    /// The cells, sorted by size, then closed loops before open loops, then by load. Each size and load occurs once.
    pub cells: Vec<MeasuredCell>,
    /// The disturbances of the runs, which make some cells unreliable.
    pub disturbed: Vec<String>,
}

/// Returns the cells of all results of a protocol, grouped by environment in the order of the results.
///
/// Results that did not complete or that violated a guarantee have no numbers and give no cells. Probes and phases in
/// which the generator fell behind are skipped, because they do not measure the cluster. Cells with the same size and
/// load are merged by their geometric mean.
pub fn cells(protocol: &str, rows: &[ScenarioResult]) -> Vec<MeasuredCells> {
    cells_with_deployments(protocol, rows).into_iter().map(|(place, _)| place).collect()
}

/// Returns the [`cells`] of each environment with its deployment. Different deployments are different environments.
pub(super) fn cells_with_deployments(
    protocol: &str,
    rows: &[ScenarioResult],
) -> Vec<(MeasuredCells, Option<Deployment>)> {
    let mut places: Vec<(MeasuredCells, Option<Deployment>)> = Vec::new();
    let of_protocol = rows.iter().filter(|result| {
        result.protocol == protocol && result.outcome == Outcome::Completed && result.safety.checked
    });
    for result in of_protocol {
        for (surroundings, cell) in cells_from_result(result).into_iter().filter(|(_, cell)| cell.is_usable())
        {
            let deployment = &result.scenario.deployment;
            let known =
                places.iter().position(|(place, on)| place.surroundings == surroundings && on == deployment);
            let index = known.unwrap_or_else(|| {
                let place = MeasuredCells { surroundings, cells: Vec::new(), disturbed: Vec::new() };
                places.push((place, deployment.clone()));
                places.len() - 1
            });
            let (place, _) = &mut places[index];
            place.cells.push(cell);
            for reason in &result.disturbed {
                let named = format!("{}: {reason}", result.scenario.name);
                if !place.disturbed.contains(&named) {
                    place.disturbed.push(named);
                }
            }
        }
    }
    for (place, _) in &mut places {
        // Evenly spaced requests queue less than random ones, so the two can't share a law.
        let is_even = |cell: &MeasuredCell| has_even_arrivals(cell, rows);
        if place.cells.iter().any(|cell| matches!(cell.load, ModelledLoad::Rate(_)) && !is_even(cell)) {
            place.cells.retain(|cell| !is_even(cell));
        }
        place.cells = merge_equal_cells(std::mem::take(&mut place.cells));
    }
    places
}

/// Returns whether a cell of these rows is an open loop whose requests were evenly spaced.
pub(crate) fn has_even_arrivals(cell: &MeasuredCell, rows: &[ScenarioResult]) -> bool {
    let is_even = |row: &ScenarioResult| {
        row.scenario.name == cell.scenario && row.scenario.arrivals == Arrivals::Constant
    };
    matches!(cell.load, ModelledLoad::Rate(_)) && rows.iter().any(is_even)
}

fn cells_from_result(row: &ScenarioResult) -> Vec<(Surroundings, MeasuredCell)> {
    let scenario = &row.scenario;
    let place = |topology: Option<&String>, costs, cores| Surroundings {
        topology: topology.cloned(),
        network: scenario.network.clone(),
        storage: scenario.storage,
        payload_bytes: scenario.payload_bytes,
        costs,
        cores,
        settings: row.settings.clone(),
    };
    if let (Work::Exact(plan), Some(exact)) = (&scenario.work, &row.exact) {
        let cells = exact.cells.iter();
        let in_place = |cell: &ExactCell| {
            let place = place(Some(&cell.topology), plan.costs, plan.cores);
            Some((place, cell_from_exact(cell, plan.commits, &scenario.name)?))
        };
        return cells.filter_map(in_place).collect();
    }
    let cells = cells_from_sweep(row).chain(cells_from_curve(row)).chain(cells_from_phase(row));
    cells.map(|cell| (place(None, CostsConfig::default(), 0), cell)).collect()
}

/// Converts a cell of virtual time. An open loop there sends as many requests as the scenario has commits; the result is
/// `None` if those were too few to reach a steady state.
fn cell_from_exact(cell: &ExactCell, requests: u64, scenario: &str) -> Option<MeasuredCell> {
    let value = |key: &Key| cell.metric(key).map(|metric| metric.value);
    let throughput_per_s = value(metric::THROUGHPUT_PER_S).unwrap_or(0.0);
    let p50_ns = value(metric::CLIENT_LATENCY_NS_P50);
    let saturated = match cell.offered_per_s {
        Some(rate) => falls_behind(rate, throughput_per_s, p50_ns?, requests as f64 / rate)?,
        None => false,
    };
    Some(MeasuredCell {
        replicas: cell.replicas,
        load: cell.offered_per_s.map_or(ModelledLoad::Clients(cell.clients), ModelledLoad::Rate),
        throughput_per_s,
        noise: None,
        p50_ns,
        p99_ns: cell
            .number(metric::CLIENT_LATENCY_NS_P99)
            .filter(|p99| p99.kind.is_value())
            .map(|p99| p99.metric.value),
        saturated,
        scenario: scenario.into(),
    })
}

fn cells_from_sweep(row: &ScenarioResult) -> impl Iterator<Item = MeasuredCell> {
    row.scalability.iter().flat_map(|found| &found.cells).map(|cell| MeasuredCell {
        replicas: cell.replicas,
        load: ModelledLoad::Clients(cell.clients),
        throughput_per_s: cell.throughput_per_s,
        noise: cell.lower.zip(cell.upper).map(|(lower, upper)| (upper - lower) / 2.0 / cell.throughput_per_s),
        p50_ns: None,
        p99_ns: None,
        saturated: false,
        scenario: row.scenario.name.clone(),
    })
}

/// Returns a cell for each probe of a search for the knee.
fn cells_from_curve(row: &ScenarioResult) -> impl Iterator<Item = MeasuredCell> {
    let points = row.throughput.iter().flat_map(|found| &found.curve).filter(|point| point.generator_kept_up);
    points.map(|point| MeasuredCell {
        replicas: row.scenario.replicas,
        load: ModelledLoad::Rate(point.offered_per_s),
        throughput_per_s: point.achieved_per_s,
        noise: None,
        p50_ns: Some(point.p50_ns as f64),
        p99_ns: Some(point.p99_ns as f64),
        saturated: point.achieved_per_s < MIN_ACHIEVED_SHARE * point.offered_per_s,
        scenario: row.scenario.name.clone(),
    })
}

/// Returns a cell for the measured phases, if they have one constant rate.
fn cells_from_phase(row: &ScenarioResult) -> impl Iterator<Item = MeasuredCell> {
    let value = |key: &Key| row.metric(key).map(|metric| metric.value);
    let cell = row.scenario.constant_rate_per_s().and_then(|rate_per_s| {
        if value(metric::ACHIEVED_OVER_OFFERED).is_some_and(|achieved| achieved < ACHIEVED_AT_LEAST) {
            return None;
        }
        Some(MeasuredCell {
            replicas: row.scenario.replicas,
            load: ModelledLoad::Rate(rate_per_s),
            saturated: value(metric::THROUGHPUT_PER_S)? < MIN_ACHIEVED_SHARE * rate_per_s,
            throughput_per_s: value(metric::THROUGHPUT_PER_S)?,
            noise: None,
            p50_ns: Some(value(metric::RESPONSE_NS_P50)?),
            p99_ns: Some(value(metric::RESPONSE_NS_P99)?),
            scenario: row.scenario.name.clone(),
        })
    });
    cell.into_iter()
}

/// Sorts the cells and merges those with the same size and load.
fn merge_equal_cells(mut cells: Vec<MeasuredCell>) -> Vec<MeasuredCell> {
    let order = |cell: &MeasuredCell| (cell.replicas, matches!(cell.load, ModelledLoad::Rate(_)));
    cells.sort_by(|a, b| order(a).cmp(&order(b)).then(a.load.size().total_cmp(&b.load.size())));
    let mut merged: Vec<Vec<MeasuredCell>> = Vec::new();
    for cell in cells {
        match merged.last_mut() {
            Some(same) if (same[0].replicas, same[0].load) == (cell.replicas, cell.load) => same.push(cell),
            _ => merged.push(vec![cell]),
        }
    }
    merged.iter().filter_map(|same| geometric_mean_cell(same)).collect()
}

/// Returns the geometric mean of equal cells. A saturated cluster's latencies are dropped, because they only reflect
/// the length of the run.
fn geometric_mean_cell(same: &[MeasuredCell]) -> Option<MeasuredCell> {
    let mean = |of: &dyn Fn(&MeasuredCell) -> Option<f64>| {
        let logarithms: Vec<f64> = same.iter().filter_map(|cell| Some(of(cell)?.ln())).collect();
        (!logarithms.is_empty()).then(|| (logarithms.iter().sum::<f64>() / logarithms.len() as f64).exp())
    };
    let throughput_per_s = mean(&|cell| Some(cell.throughput_per_s))?;
    let p50_ns = mean(&|cell| cell.p50_ns);
    let p99_ns = mean(&|cell| cell.p99_ns);
    // A rate that saturated the cluster even once is not sustainable.
    let saturated = same.iter().any(|cell| cell.saturated);
    let cell = MeasuredCell { throughput_per_s, p50_ns, p99_ns, saturated, ..same.first()?.clone() };
    let latency = |value: Option<f64>| value.filter(|_| !cell.saturated);
    Some(MeasuredCell { p50_ns: latency(cell.p50_ns), p99_ns: latency(cell.p99_ns), ..cell })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cell(replicas: usize, load: ModelledLoad, throughput_per_s: f64, p99_ns: Option<f64>) -> MeasuredCell {
        let saturated =
            matches!(load, ModelledLoad::Rate(rate) if throughput_per_s < MIN_ACHIEVED_SHARE * rate);
        let p50_ns = p99_ns;
        let scenario = "s".into();
        MeasuredCell { replicas, load, throughput_per_s, noise: None, p50_ns, p99_ns, saturated, scenario }
    }

    #[test]
    fn a_phase_that_the_generator_did_not_keep_up_with_is_not_a_cell() {
        let run = consensus_bench_data::files::parse_results(
            Path::new("sample"),
            consensus_bench_data::files::SAMPLE,
        )
        .unwrap();
        let mut row = run.results[0].clone();
        row.scenario.phases.iter_mut().for_each(|phase| phase.ramp = None);
        let count = |row: &ScenarioResult| {
            cells("raft-rs", std::slice::from_ref(row)).iter().map(|place| place.cells.len()).sum::<usize>()
        };
        assert_eq!(count(&row), 1);
        let achieved =
            row.metrics.iter_mut().find(|metric| metric.key.name() == "achieved_over_offered").unwrap();
        achieved.value = 0.9;
        assert_eq!(count(&row), 0);
    }

    #[test]
    fn equal_loads_become_one_cell_in_order() {
        let cells = merge_equal_cells(vec![
            cell(5, ModelledLoad::Clients(4), 40.0, None),
            cell(3, ModelledLoad::Rate(100.0), 100.0, Some(4e6)),
            cell(3, ModelledLoad::Clients(16), 10.0, None),
            cell(3, ModelledLoad::Rate(100.0), 100.0, Some(1e6)),
            cell(3, ModelledLoad::Clients(4), 10.0, None),
        ]);
        let found: Vec<(usize, ModelledLoad)> = cells.iter().map(|cell| (cell.replicas, cell.load)).collect();
        let expected = [
            (3, ModelledLoad::Clients(4)),
            (3, ModelledLoad::Clients(16)),
            (3, ModelledLoad::Rate(100.0)),
            (5, ModelledLoad::Clients(4)),
        ];
        assert_eq!(found, expected);
        assert!((cells[2].p99_ns.unwrap() - 2e6).abs() < 1.0, "the geometric mean");
    }

    #[test]
    fn the_latency_of_a_saturated_cluster_is_none() {
        let cells = merge_equal_cells(vec![
            cell(3, ModelledLoad::Rate(100.0), 96.0, Some(1e6)),
            cell(3, ModelledLoad::Rate(90.0), 89.0, Some(1e6)),
        ]);
        assert_eq!([&cells[0], &cells[1]].map(|cell| cell.p99_ns.is_some()), [true, false]);
        assert!(cells[1].saturated && !cells[0].saturated);
    }

    #[test]
    fn responses_after_the_load_do_not_indicate_saturation() {
        // With a latency of 0.3 ms and a load of 10 ms, 3 % of the requests are answered after the end.
        let behind = |achieved, p50_ns, seconds| falls_behind(1e6, achieved, p50_ns, seconds);
        assert_eq!([behind(0.96e6, 3e5, 0.01), behind(0.9e6, 3e5, 0.01)], [Some(false), Some(true)]);
        // A latency of a tenth of the load's duration is no steady state, and at half not even the throughput is
        // usable.
        assert_eq!([behind(0.9e6, 1e6, 0.01), behind(0.2e6, 5e6, 0.01)], [None, None]);
    }

    #[test]
    fn environment_name_lists_its_properties() {
        let mut place = Surroundings {
            topology: None,
            network: NetworkConfig { delay_ms: 5.0, ..NetworkConfig::default() },
            storage: StorageConfig::Wal,
            payload_bytes: 128,
            costs: CostsConfig::default(),
            cores: 0,
            settings: BTreeMap::from([("batch".into(), 7.0)]),
        };
        assert_eq!(place.name(), "real, channel, links of 5 ms, wal, 128 bytes, batch=7");
        place.network = NetworkConfig::default();
        place.topology = Some("wan3".into());
        place.cores = 1;
        assert_eq!(place.name(), "virtual, wan3, wal, 128 bytes, work is free, cores shared: 1, batch=7");
    }
}
