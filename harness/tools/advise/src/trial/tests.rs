use std::sync::Arc;

use consensus_bench_data::scenario::{ExactPlan, FaultPlan, Phase, PhaseKind, Work};
use consensus_bench_run::job::Limits;
use protocol_core::{Descriptor, Family, Protocol, Tunable};

use super::*;

const SPEED: Tunable = Tunable::linear("speed_commands", (1.0, 9.0), 3.0).about("nothing");

struct DescriptorOnly(Order);

impl Protocol for DescriptorOnly {
    fn descriptor(&self) -> Descriptor {
        Descriptor {
            order: self.0,
            tunables: &[SPEED, Timing::HEARTBEAT],
            constraints: &[Timing::ELECTION_AFTER_HEARTBEAT],
            ..Descriptor::new("described", Family::Raft)
        }
    }
}

pub(super) fn trial(order: Order, scenario: Scenario, goal: Goal) -> Trial {
    let protocol = Arc::new(DescriptorOnly(order));
    let settings = SettingValues::new();
    let name = "described".into();
    Trial::of(
        Job {
            name,
            protocol,
            scenario,
            settings,
            limits: Limits::default(),
            variant: Vec::new(),
            may_spin: true,
        },
        goal,
    )
}

pub(super) fn open_loop_scenario() -> Scenario {
    let phase = |kind, rate_per_s| Phase { kind, duration_s: 1.0, requests: None, rate_per_s, ramp: None };
    let phases = vec![phase(PhaseKind::WarmUp, 10.0), phase(PhaseKind::Steady, 700.0)];
    Scenario { phases, clients: 9, ..Scenario::named("s") }
}

fn virtual_scenario(rates_per_s: Vec<f64>) -> Scenario {
    let plan = ExactPlan { rates_per_s, clients: vec![1, 32, 8], ..ExactPlan::default() };
    Scenario { work: Work::Exact(plan), ..Scenario::named("s") }
}

fn set(name: &str, value: f64) -> SettingValues {
    SettingValues::from([(name.into(), value)])
}

#[test]
fn load_is_derived_from_scenario_and_goal() {
    let load = |scenario, goal| trial(Order::Total, scenario, goal).load;
    let open = |rate_per_s| LoadKind::Open { rate_per_s };
    assert_eq!(load(open_loop_scenario(), Goal::MaxThroughput), LoadKind::Closed { clients: 9 });
    assert_eq!(load(open_loop_scenario(), Goal::MinP99), open(700.0));
    assert_eq!(load(open_loop_scenario(), Goal::MinCost), open(700.0));
    assert_eq!(load(virtual_scenario(vec![]), Goal::MinP99), LoadKind::Closed { clients: 32 });
    assert_eq!(load(virtual_scenario(vec![50.0, 60.0]), Goal::MinP99), open(60.0));
    assert_eq!(load(virtual_scenario(vec![50.0]), Goal::MaxThroughput), LoadKind::Closed { clients: 32 });
}

#[test]
fn unsuitable_scenarios_are_refused() {
    let gossip =
        trial(Order::Set, open_loop_scenario(), Goal::MaxThroughput).check().unwrap_err().to_string();
    assert!(gossip.contains("a closed loop might never finish; choose the goal min-p99"), "{gossip}");
    assert!(trial(Order::Set, open_loop_scenario(), Goal::MinP99).check().is_ok());
    let faults =
        FaultPlan { rate_per_s: 1.0, before_s: 1.0, for_s: 1.0, after_s: 1.0, cycles: 1, faults: Vec::new() };
    let faulty = Scenario { work: faults.into(), ..Scenario::named("f") };
    let error = trial(Order::Total, faulty, Goal::MinP99).check().unwrap_err().to_string();
    assert!(error.starts_with("f/described: a trial measures a load without faults"), "{error}");
}

#[test]
fn plan_must_have_one_topology_and_one_size() {
    let planned = |topologies: &[&str], replicas: &[usize]| {
        let plan = ExactPlan {
            topologies: topologies.iter().map(|name| name.to_string()).collect(),
            replicas: replicas.to_vec(),
            ..ExactPlan::default()
        };
        let scenario = Scenario { work: Work::Exact(plan), ..Scenario::named("wan") };
        trial(Order::Total, scenario, Goal::MinP99)
    };
    let refused = |topologies, replicas| planned(topologies, replicas).check().unwrap_err().to_string();
    let error = refused(&["lan", "wan5"], &[5]);
    assert!(error.ends_with("one topology; name one with `--topology`; available: lan, wan5"), "{error}");
    let error = refused(&["wan5"], &[5, 13]);
    assert!(error.ends_with("one cluster size; name one with `--replicas`; available: 5, 13"), "{error}");
    let one = planned(&["wan5"], &[13]);
    assert!(one.check().is_ok());
    assert_eq!((one.place().as_str(), one.replicas()), ("wan5, 13 replicas", 13));
    let mut scenario = Scenario { replicas: 7, ..Scenario::named("real") };
    scenario.network.delay_ms = 20.0;
    assert_eq!(trial(Order::Total, scenario, Goal::MinP99).place(), "channel, 20 ms one way, 7 replicas");
}

#[test]
fn every_built_in_scenario_is_tried_as_it_is_or_refused() {
    for scenario in consensus_bench_data::scenario::Scenarios::of_profile("quick").unwrap().all {
        let name = scenario.name.clone();
        let is_one_load = ["load", "stress", "throughput", "durable", "fixed_work", "latency", "resources"]
            .iter()
            .any(|of| name.contains(of));
        let is_counted = matches!(scenario.work, Work::Exact(_));
        let checked = trial(Order::Total, scenario, Goal::MinCost).check();
        assert!(is_counted || checked.is_ok() == is_one_load, "{name}: {checked:?}");
    }
}

#[test]
fn a_sweep_is_tried_at_its_own_size_and_clients() {
    let sweep = consensus_bench_data::scenario::Sweep {
        replicas: vec![7],
        clients: vec![2, 16],
        ..Default::default()
    };
    let scenario = Scenario { work: Work::Scalability(sweep), ..Scenario::named("s") };
    let trial = trial(Order::Total, scenario, Goal::MaxThroughput);
    assert!(trial.check().is_ok());
    assert_eq!((trial.replicas(), trial.load), (7, LoadKind::Closed { clients: 16 }));
}

#[test]
fn empty_or_invalid_load_is_refused() {
    let refused = |load| {
        let mut trial = trial(Order::Total, open_loop_scenario(), Goal::MinP99);
        trial.load = load;
        trial.check().unwrap_err().to_string()
    };
    for rate_per_s in [0.0, -1.0, f64::NAN, f64::INFINITY] {
        let error = refused(LoadKind::Open { rate_per_s });
        assert!(error.ends_with("requests/s is not a valid rate; offer more than 0"), "{error}");
    }
    assert!(refused(LoadKind::Closed { clients: 0 }).ends_with("0 clients send no requests; use at least 1"));
}

#[test]
fn unset_timing_tunables_take_the_scenarios_values() {
    let trial = trial(Order::Total, open_loop_scenario(), Goal::MinP99);
    let in_force = |settings: &SettingValues, name| trial.in_force(settings, name);
    let none = SettingValues::new();
    assert_eq!(in_force(&none, "speed_commands"), Some(3.0));
    assert_eq!(in_force(&set("speed_commands", 5.0), "speed_commands"), Some(5.0));
    assert_eq!(in_force(&none, "heartbeat_ms"), Some(50.0));
    assert_eq!(in_force(&set("heartbeat_ms", 20.0), "heartbeat_ms"), Some(20.0));
    assert_eq!(in_force(&none, "election_min_ms"), None);
}

#[test]
fn contradictory_settings_are_refused_on_either_side() {
    let trial = trial(Order::Total, open_loop_scenario(), Goal::MinP99);
    let none = SettingValues::new();
    let broken = set("heartbeat_ms", 400.0);
    let found = side_by_side(&trial, &none, &broken, &TrialLength::default()).unwrap();
    let TrialVerdict::Refused { reason } = &found.verdict else { panic!("{found:?}") };
    assert!(reason.contains("election_min_ms = 300 has to be longer than heartbeat_ms = 400"), "{reason}");
    let error = side_by_side(&trial, &broken, &none, &TrialLength::default()).unwrap_err();
    assert!(matches!(error, TrialError::Base(_)), "{error}");
    let error =
        side_by_side(&trial, &set("speed", 1.0), &none, &TrialLength::default()).unwrap_err().to_string();
    assert!(error.contains("described has no setting `speed`"), "{error}");
}

#[test]
fn verdict_is_undecided_if_neither_side_commits() {
    let trial = trial(Order::Total, virtual_scenario(vec![]), Goal::MaxThroughput);
    let plan = TrialLength { rounds: 6, ..TrialLength::default() };
    let found = side_by_side(&trial, &SettingValues::new(), &set("speed_commands", 1.0), &plan).unwrap();
    assert_eq!((found.verdict, found.failed, found.rounds), (TrialVerdict::Undecided, [6, 6], 6));
}
