//! Checks that tunables take effect: with the same seed, a different value must give a different, correct run.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use protocol_core::{
    Answered, CommandId, Fault, LaunchError, Mix, Observation, Operation, Protocol, ReplicaId, Settings,
    Simulation, SimulationSpec, Situation, Timing, Tunable,
};

use super::failure::brief;
use super::virtual_time::{crash, leader, lossy, restart, run_for, settle, submit};
use super::{agree, bears_faults, size};

/// The values to try if they are within a tunable's range, in addition to the ends of the range and the size of the
/// cluster.
pub const TRIED: [f64; 3] = [1.0, 2.0, 16.0];
/// The number of backgrounds that set all other tunables together.
const JOINT_BACKGROUNDS: usize = 3;
/// The number of commands that clients send almost at once.
const BURST_COMMANDS: u64 = 30;
/// The time within which every command is answered, whatever delays the settings cause.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(300);
/// The time within which every command is answered that can be answered during a fault.
const SETTLE_TIME: Duration = Duration::from_secs(1);

type ObservedRun = (Vec<Answered>, Observation, u64);

/// Checks that each tunable has two values that give different runs, for some values of the other tunables.
///
/// The tunables in `quiet` must have no effect while the others are at their defaults or at the ends of their ranges. A
/// protocol that is slow to simulate may try fewer values than [`TRIED`], as long as its tunables still show an effect.
/// [Rare settings](Protocol::rare_settings) are left to wide schedules, because most of them matter only in situations
/// that these runs lack.
pub fn every_setting_takes_effect(protocol: &dyn Protocol, quiet: &[&str], tried: &[f64]) {
    let all = usual_tunables(protocol);
    let replicas = size(protocol) as f64;
    let shows = |tunable: &&Tunable| {
        let most = if quiet.contains(&tunable.name) { JOINT_BACKGROUNDS } else { usize::MAX };
        let mut backgrounds = backgrounds(&all, tunable, replicas).take(most);
        backgrounds.any(|background| has_effect(protocol, tunable, tried, &background))
    };
    let hidden = all.iter().filter(|tunable| !shows(tunable)).map(|tunable| tunable.name);
    let quiet: BTreeSet<_> = quiet.iter().copied().collect();
    assert_eq!(hidden.collect::<BTreeSet<_>>(), quiet, "settings that have no effect");
}

/// Checks that all tunables but those in `quiet` have an effect. Nothing is expected of those.
pub(super) fn other_settings_take_effect(protocol: &dyn Protocol, quiet: &[&str]) {
    let all = usual_tunables(protocol);
    let replicas = size(protocol) as f64;
    let shows = |tunable: &Tunable| {
        backgrounds(&all, tunable, replicas)
            .any(|background| has_effect(protocol, tunable, &TRIED, &background))
    };
    let hidden = all.iter().filter(|tunable| !quiet.contains(&tunable.name) && !shows(tunable));
    let hidden: Vec<_> = hidden.map(|tunable| tunable.name).collect();
    assert!(hidden.is_empty(), "these settings change nothing: {}", hidden.join(", "));
}

fn usual_tunables(protocol: &dyn Protocol) -> Vec<Tunable> {
    let is_usual = |tunable: &Tunable| protocol.rare_settings().iter().all(|(rare, _)| rare != tunable);
    protocol.descriptor().tunables.iter().copied().filter(is_usual).collect()
}

/// Returns whether a tunable is a failure-detection time. These times depend on each other and on the links, so they
/// stay near their usual values in every background.
fn is_timing(tunable: &Tunable) -> bool {
    Timing::default().in_force_ms(tunable).is_some()
}

/// Returns the values to compare. The ends of the range come first, and are not repeated, because that would only
/// repeat a run.
fn candidate_values(tunable: &Tunable, tried: &[f64], replicas: f64) -> Vec<f64> {
    if let Some(usual) = Timing::default().in_force_ms(tunable) {
        return vec![0.0, usual * 1.5];
    }
    let (low, high) = tunable.range;
    let between = tried.iter().copied().chain([replicas]).filter(|&value| low < value && value < high);
    [low, high].into_iter().chain(between).collect()
}

/// Returns the *backgrounds* for a tunable, which are the settings of all other tunables. First all are at their
/// defaults, then all at one end of their ranges. Then each in turn is at an end or, for quorums, at the size of the
/// cluster.
fn backgrounds<'a>(
    all: &'a [Tunable],
    tunable: &'a Tunable,
    replicas: f64,
) -> impl Iterator<Item = BTreeMap<String, f64>> {
    let others = || all.iter().filter(|other| other.name != tunable.name && !is_timing(other));
    let low = others().map(|other| (other.name.to_string(), other.range.0));
    let high = others().map(|other| (other.name.to_string(), other.range.1));
    let whole =
        others().map(move |other| (other.name.to_string(), replicas.clamp(other.range.0, other.range.1)));
    let alone = high.clone().chain(whole).chain(low.clone()).map(|one| BTreeMap::from([one]));
    let together: [_; JOINT_BACKGROUNDS] = [BTreeMap::new(), low.collect(), high.collect()];
    together.into_iter().chain(alone)
}

/// Returns whether two values of a tunable give different runs with this background.
fn has_effect(
    protocol: &dyn Protocol,
    tunable: &Tunable,
    tried: &[f64],
    background: &BTreeMap<String, f64>,
) -> bool {
    let mut first: Option<ObservedRun> = None;
    candidate_values(tunable, tried, size(protocol) as f64).into_iter().any(|value| {
        let mut values = background.clone();
        values.insert(tunable.name.into(), value);
        let Some(seen) = super::failure::on_check_thread(|| run(protocol, values)) else { return false };
        *first.get_or_insert_with(|| seen.clone()) != seen
    })
}

/// Runs bursts of commands. If the protocol tolerates faults, one leader crashes and another is isolated. Returns
/// `None` if the values contradict each other.
fn run(protocol: &dyn Protocol, mut values: BTreeMap<String, f64>) -> Option<ObservedRun> {
    let replicas = size(protocol);
    let mut spec = SimulationSpec::uniform(replicas, Duration::from_millis(2), 1);
    lossy(&mut spec, Duration::from_micros(500), 0.01);
    spec.durable = true;
    spec.costs.fsync_ns = 2_000_000.0;
    spec.settings = Settings::checked(values.clone(), &protocol.descriptor()).unwrap();
    if Mix::of_log(&spec.settings).is_some() {
        // With a single key, the outputs of reads show that reads took place.
        spec.settings = spec.settings.or(&Operation::KEYS, 1.0);
    }
    spec.timing = spec.timing.set_by(&spec.settings);
    let situation = Situation { replicas, timing: spec.timing, settings: &spec.settings };
    if situation.check(&protocol.descriptor()).is_err() {
        return None;
    }
    let mut simulation = match protocol.simulate(&spec) {
        Ok(simulation) => simulation,
        Err(LaunchError::Settings(_)) => return None,
        Err(refused) => panic!("{refused}"),
    };
    let mut seen = Vec::new();
    submit_burst(&mut *simulation, 0, &mut seen);
    let victim = |simulation: &dyn Simulation| bears_faults(protocol).then(|| leader(simulation));
    let crashed = victim(&*simulation);
    crash(&mut *simulation, crashed);
    submit_burst(&mut *simulation, 1, &mut seen);
    restart(&mut *simulation, crashed);
    if let Some(victim) = victim(&*simulation) {
        for peer in ReplicaId::all(replicas).filter(|&peer| peer != victim) {
            simulation.inject(Fault::Cut { from: victim, to: peer }).unwrap();
            simulation.inject(Fault::Cut { from: peer, to: victim }).unwrap();
        }
    }
    submit_burst(&mut *simulation, 2, &mut seen);
    simulation.inject(Fault::Heal).unwrap();
    let until = simulation.now() + ANSWER_TIMEOUT;
    while (seen.len() as u64) < 3 * BURST_COMMANDS && simulation.run_until_answer(until) {
        seen.extend(simulation.take_answers());
    }
    let only_reads = spec.settings.get(&Operation::READ_PERCENT_OF_LOG) >= 100.0;
    if only_reads && protocol.descriptor().order.shows_in_logs() && (seen.len() as u64) < 3 * BURST_COMMANDS {
        // A leader may delay reads until it has committed an entry in its term, which needs a write.
        values.insert(Operation::READ_PERCENT_OF_LOG.name.into(), 50.0);
        return run(protocol, values);
    }
    assert_eq!(
        seen.len() as u64,
        3 * BURST_COMMANDS,
        "commands that were answered ({})",
        brief(&simulation.observe())
    );
    if protocol.descriptor().order.shows_in_logs() {
        let refused = seen.iter().find(|answer| answer.outcome.is_err());
        assert!(refused.is_none(), "not every command was committed: {refused:?}");
        match Mix::of_log(&spec.settings) {
            None => agree(protocol, &mut *simulation, replicas, 3 * BURST_COMMANDS),
            // Reads may bypass the log.
            Some(mix) => {
                let writes = (0..3 * BURST_COMMANDS).filter(|&id| !mix.is_read(CommandId(id))).count() as u64;
                settle(&mut *simulation, writes);
                let logs = simulation.audit();
                let same = logs
                    .iter()
                    .all(|(_, log)| log.ids().len() >= writes && log.agrees_with(&logs[0].1) == Ok(true));
                assert!(
                    same && logs.len() == replicas,
                    "not all replicas applied the same {writes} writes: {}",
                    brief(&simulation.observe())
                );
            }
        }
    }
    Some((seen, simulation.observe(), simulation.events()))
}

/// Submits commands faster than they can be committed, and adds the answers that arrive soon to `seen`.
fn submit_burst(simulation: &mut dyn Simulation, number: u64, seen: &mut Vec<Answered>) {
    for part in 0..3 {
        let first = number * BURST_COMMANDS + part * BURST_COMMANDS / 3;
        submit(simulation, first..first + BURST_COMMANDS / 3);
        run_for(simulation, Duration::from_millis(1));
    }
    run_for(simulation, SETTLE_TIME);
    seen.extend(simulation.take_answers());
}
