//! Tests the error of the performance model on settings that it was not fitted to. The tests run in virtual time with
//! fixed costs, so they give the same numbers on every machine. `ci/study model` shows the whole study.

use std::collections::BTreeMap;
use std::path::Path;

use consensus_bench_data::results::{Outcome, ScenarioResult};
use consensus_bench_data::scenario::{CostsConfig, ExactPlan, NetworkConfig, Scenario, StorageConfig, Work};
use consensus_bench_load::progress::Progress;
use consensus_bench_model::calibration::WorkCosts;
use consensus_bench_model::fitted::by_simulation::{Simulator, predict};
use consensus_bench_model::fitted::cells::cells;
use consensus_bench_model::fitted::{
    HeldOut, MeasuredCells, ModelledLoad, PlaceModel, PredictedQuantity, Prediction, Setting, Standing,
    Surroundings,
};
use consensus_bench_run::admission::jobs_of;
use consensus_bench_run::job::Limits;
use consensus_bench_run::runner::RunError;

/// The topology of one rack. Its links are so short that CPU costs dominate, as when all replicas are in one process.
/// With longer links, a load would need more time to reach a steady state.
const RACK: &str = "name = \"rack\"\nregions = [\"rack\"]\none_way_ms = [[0.02]]\n";
/// CPU costs that are a few times those that `calibrate` measures on current machines.
const COSTS: WorkCosts = WorkCosts {
    wake_up_ns: 4_000.0,
    message_ns: 800.0,
    byte_ns: 0.5,
    request_ns: 1_000.0,
    delivery_ns: 600.0,
    sign_ns: 0.0,
    verify_ns: 0.0,
    mac_ns: 500.0,
    fsync_ns: 0.0,
};
/// The largest allowed median error on held-out settings.
const AIM_THROUGHPUT: f64 = 0.15;
const AIM_P99: f64 = 0.25;
/// The offered rates, as shares of the throughput of 256 clients on the second smallest cluster.
const SHARES: [f64; 8] = [0.03, 0.1, 0.2, 0.35, 0.5, 0.65, 0.8, 1.5];

fn measure(protocol: &str, plan: ExactPlan) -> ScenarioResult {
    measure_with(protocol, plan, &BTreeMap::new())
}

fn measure_with(protocol: &str, plan: ExactPlan, settings: &BTreeMap<String, f64>) -> ScenarioResult {
    let suite = consensus_bench_suite::suite().select(&[protocol.to_string()]).unwrap();
    let suite = suite.with_settings(settings).unwrap();
    let scenario = Scenario { work: Work::Exact(plan), ..Scenario::named("model_study") };
    let job = jobs_of(&suite, &[scenario], Limits::default()).unwrap().remove(0);
    let result = job.run_sleeping(Path::new("unused"), &Progress::default());
    assert_eq!(result.outcome, Outcome::Completed, "{protocol}");
    result
}

fn scenario(
    place: &Path,
    replicas: &[usize],
    clients: &[usize],
    rates_per_s: Vec<f64>,
    commits: u64,
) -> ExactPlan {
    ExactPlan {
        topologies: vec![place.to_str().unwrap().into()],
        replicas: replicas.into(),
        clients: clients.into(),
        warm_up_commits: 300,
        commits,
        recovery: false,
        costs: CostsConfig::Table(COSTS),
        cores: 1,
        rates_per_s,
    }
}

/// Measures a protocol and fits its model. Each open loop sends `requests`, and each closed loop half as many.
fn study(protocol: &str, sizes: &[usize], requests: u64) -> PlaceModel {
    let folder = tempfile::tempdir().unwrap();
    let place = folder.path().join("rack.toml");
    std::fs::write(&place, RACK).unwrap();
    let pilot = measure(protocol, scenario(&place, &sizes[1..2], &[256], Vec::new(), requests / 2));
    let peak = pilot.exact.unwrap().cells[0].metric("throughput_per_s").unwrap().value;
    let rates: Vec<f64> = SHARES.iter().map(|share| (share * peak).round()).collect();
    let closed =
        measure(protocol, scenario(&place, sizes, &[1, 4, 16, 64, 256, 1_024], Vec::new(), requests / 2));
    let open = measure(protocol, scenario(&place, sizes, &[], rates, requests));
    let measured: Vec<MeasuredCells> = cells(protocol, &[closed, open]);
    assert_eq!(measured.len(), 1, "one place");
    PlaceModel::fit(protocol, measured.into_iter().next().unwrap())
}

/// Returns the median and the worst error of a quantity over all held-out settings, including extrapolations.
fn errors<'a>(held_out: impl Iterator<Item = &'a HeldOut>, quantity: PredictedQuantity) -> (f64, f64) {
    let of_quantity = held_out.filter(|held| held.quantity == quantity);
    let mut sizes: Vec<f64> = of_quantity.map(|held| held.error().abs()).collect();
    sizes.sort_by(f64::total_cmp);
    (sizes[sizes.len() / 2], sizes[sizes.len() - 1])
}

/// Asserts that the model's median errors are within their limits, for throughput and for the 99th percentile. Only
/// closed loops and saturated open loops give information about throughput.
fn judge(protocol: &str, sizes: &[usize], requests: u64) {
    let place = study(protocol, sizes, requests);
    println!("{protocol}: {:?}", place.errors());
    let closed = || place.closed.iter().flat_map(|chosen| chosen.held_out());
    let open = || place.open.iter().flat_map(|chosen| chosen.held_out());
    let throughput = errors(closed().chain(open()), PredictedQuantity::Throughput);
    let all = errors(closed().chain(open()), PredictedQuantity::P99);
    let of_open = errors(open(), PredictedQuantity::P99);
    println!(
        "{protocol}, all that was held out, median and worst: throughput {throughput:.3?}, p99 {all:.3?}, p99 of open loops {of_open:.3?}"
    );
    assert!(throughput.0 <= AIM_THROUGHPUT, "{protocol}: throughput {throughput:?}");
    assert!(of_open.0 <= AIM_P99 && all.0 <= AIM_P99, "{protocol}: p99 {all:?}, of open loops {of_open:?}");
    // Held-out settings are predicted by a fit that did not include them, so some error must remain.
    assert!(throughput.1 > 0.0 && open().any(|held| held.standing == Standing::NewSize), "{protocol}");
}

#[test]
fn settings_of_a_small_study_are_predicted() {
    judge("raft-rs", &[3, 5, 7], 3_000);
}

#[test]
#[ignore = "a study of minutes: `ci/study model`"]
fn each_family_is_predicted() {
    judge("raft-rs", &[3, 5, 7, 9], 10_000);
    judge("openraft", &[3, 5, 7], 2_000);
    judge("pbft", &[4, 7, 10], 4_000);
    judge("abd", &[3, 5, 7, 9], 10_000);
}

#[test]
fn the_simulator_predicts_settings_that_no_formula_covers() {
    let folder = tempfile::tempdir().unwrap();
    let place = folder.path().join("rack.toml");
    std::fs::write(&place, RACK).unwrap();
    let loads = || scenario(&place, &[3], &[4, 32, 128], Vec::new(), 3_000);
    let suite = consensus_bench_suite::suite();
    let registration = suite.get("raft-rs").unwrap();
    let known = cells("raft-rs", &[measure("raft-rs", loads())]).remove(0);
    let small = BTreeMap::from([("largest_proposal_commands".to_string(), 4.0)]);
    let with_small = cells("raft-rs", &[measure_with("raft-rs", loads(), &small)]).remove(0);
    let simulator = |settings| Simulator::new(registration, &known.surroundings, None, settings).unwrap();
    let defaults = BTreeMap::new();
    let as_it_is = simulator(&defaults);
    let changed = simulator(&small);
    let setting = Setting { replicas: 3, load: ModelledLoad::Clients(128) };
    let predicted = predict(&as_it_is, &changed, &known.cells, setting).unwrap();
    let before = known.cells[2].throughput_per_s;
    let after = with_small.cells[2].throughput_per_s;
    let error = predicted.throughput_per_s.value / after - 1.0;
    println!(
        "128 clients: {before:.0}/s, in proposals of 4 {after:.0}/s, predicted {:?}",
        predicted.throughput_per_s
    );
    assert!(after < 0.9 * before, "the setting matters: {before} and {after}");
    assert!(error.abs() < 0.1, "{predicted:?} for {after}");
}

/// Returns surroundings in virtual time, where work either costs [`COSTS`] on one core or is free.
fn surroundings(topology: &str, costs: CostsConfig, settings: &[(&str, f64)]) -> Surroundings {
    Surroundings {
        topology: Some(topology.into()),
        network: NetworkConfig::default(),
        storage: StorageConfig::Memory,
        payload_bytes: 128,
        costs,
        cores: usize::from(!costs.is_none()),
        settings: settings.iter().map(|(name, value)| (name.to_string(), *value)).collect(),
    }
}

/// Predicts raft-rs with the simulator alone, uncorrected by measured cells. Also returns the cost of a commit.
fn simulated(place: &Surroundings, setting: Setting) -> Result<(Prediction, Option<f64>), RunError> {
    let suite = consensus_bench_suite::suite();
    let simulator = Simulator::new(suite.get("raft-rs").unwrap(), place, None, &BTreeMap::new())?;
    let cost = simulator.cost_per_commit(setting)?;
    assert!(cost.note.is_some() && cost.cpu_ns.is_none_or(|cpu| cpu.lower.is_none()), "{cost:?}");
    Ok((predict(&simulator, &simulator, &[], setting)?, cost.cpu_ns.map(|cpu| cpu.value)))
}

#[test]
fn too_short_a_load_is_extended_and_not_called_saturated() {
    let place = surroundings("wan5", CostsConfig::default(), &[]);
    let setting = Setting { replicas: 5, load: ModelledLoad::Rate(5_000.0) };
    let (predicted, cost) = simulated(&place, setting).unwrap();
    assert!(!predicted.saturated && predicted.throughput_per_s.value == 5_000.0, "{predicted:?}");
    // More than a twentieth of the 2.4 s that 12,000 requests take.
    assert!(predicted.p50_ns.unwrap().value > 0.05 * 2.4e9, "{predicted:?}");
    assert_eq!(cost, None, "work is free there");
}

#[test]
fn tenfold_load_saturates_and_commit_cost_matches_throughput() {
    let place = surroundings("lan", CostsConfig::Table(COSTS), &[]);
    let at = |load| simulated(&place, Setting { replicas: 3, load }).unwrap();
    let (busy, cost) = at(ModelledLoad::Clients(1_024));
    let by_core = 1e9 / busy.throughput_per_s.value;
    println!("a commit costs {cost:?} ns; a core does one in {by_core:.0}");
    assert!((cost.unwrap() / by_core - 1.0).abs() < 0.05, "{cost:?} for {by_core}");
    let (flooded, _) = at(ModelledLoad::Rate((10.0 * busy.throughput_per_s.value).round()));
    assert!(flooded.saturated && flooded.p50_ns.is_none(), "{flooded:?}");
    let share = flooded.throughput_per_s.value / busy.throughput_per_s.value;
    assert!((0.5..2.0).contains(&share), "{flooded:?} and {busy:?}");
}

#[test]
fn failure_detection_is_set_and_checked_in_the_simulator() {
    let setting = Setting { replicas: 3, load: ModelledLoad::Rate(500.0) };
    let cost = |settings: &[(&str, f64)]| {
        simulated(&surroundings("lan", CostsConfig::Table(COSTS), settings), setting).map(|(_, cost)| cost)
    };
    let usual = cost(&[]).unwrap().unwrap();
    let storm = cost(&[("heartbeat_ms", 1.0)]).unwrap().unwrap();
    assert!(storm > 1.5 * usual, "a storm of heartbeats costs something: {usual} and {storm}");
    let error = cost(&[("heartbeat_ms", 900.0), ("election_min_ms", 300.0)]).unwrap_err().to_string();
    assert!(error.contains("election_min_ms = 300 has to be longer than heartbeat_ms = 900"), "{error}");
}

#[test]
fn a_rate_is_not_predicted_for_a_scenario_that_the_prediction_would_not_honour() {
    for (key, remedy) in
        [("arrivals = 'constant'", "arrivals = \"poisson\""), ("timeout_ms = 5", "longer `timeout_ms`")]
    {
        let measure = "{ kind = 'exact', replicas = [3], clients = [1], rates_per_s = [500, 1000], commits = 500, recovery = false }";
        let place = crate::place::Place::with(
            "s.toml",
            format!("[[scenario]]\nname = 'a'\n{key}\nmeasure = {measure}"),
        );
        place.says("run --file s.toml --protocol raft-rs --save-baseline measured");
        let refused = place.run("model raft-rs measured --simulate --predict rate=2000,delay=50ms");
        let said = crate::place::text(&refused.stderr);
        assert!(!refused.status.success() && said.contains(remedy), "{said}");
    }
}
