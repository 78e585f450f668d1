//! Varied schedules: the seed also decides the size of the cluster, its settings and its load, and faults strike at
//! decisive moments. Each seed leaves most kinds of faults out (swarm testing, Groce et al., 2012), so that the others
//! come often.
//!
//! Plain and varied schedules use separate series of seeds, so that a recorded seed keeps its meaning.

use std::collections::BTreeMap;

use consensus_bench_common::control::bears_faults;
use protocol_core::{
    Descriptor, Fault, Operation, Order, Protocol, Role, Settings, Situation, StorageSpec, Tunable,
};
use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::event::ScheduleEvent;
use super::operator::OperatorTask;
use super::panics;
use super::schedule::{Schedule, ScheduleParameters, TIMING, Variation};
use super::strike::{Strike, StrikeFault, Trigger};

/// The cluster sizes to draw from. Common sizes are repeated to make them more likely.
const CLUSTER_SIZES: [usize; 12] = [1, 2, 3, 3, 3, 3, 4, 5, 5, 5, 6, 7];
const HORIZON_MS: u64 = 3_000;
/// The number of strikes, which is more than fit into the horizon of most schedules.
const STRIKES: usize = 40;
/// The stream of random numbers that plain schedules do not use.
const VARIED_STREAM: u64 = 4;

impl Schedule {
    /// Draws a varied schedule. Given settings and a given cluster size are kept.
    pub(super) fn varied(
        protocol: &dyn Protocol,
        settings: &Settings,
        replicas: Option<usize>,
        fifo: bool,
        seed: u64,
    ) -> Schedule {
        let descriptor = protocol.descriptor();
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        random.set_stream(VARIED_STREAM);
        // Draw a size even if one is given, so that passing the drawn size explicitly gives the same schedule.
        let drawn_size = draw_size(&descriptor, settings, &mut random);
        let replicas = replicas.unwrap_or(drawn_size);
        let behaviours = descriptor.particulars.behaviours;
        let most_byzantine =
            if behaviours.is_empty() { 0 } else { (descriptor.tolerates)(replicas, settings) };
        let byzantine = random.random_range(0..=most_byzantine);
        let commands = *[30, 100, 100, 300].choose(&mut random).unwrap_or(&100);
        let plan = ScheduleParameters {
            seed,
            replicas,
            commands,
            horizon_ms: HORIZON_MS,
            fifo,
            liars: byzantine,
            behaviours,
        };

        let mut schedule = Schedule::for_protocol(protocol, settings, &plan, seed);
        // A strike must happen before the messages of its moment arrive, so the cluster is inspected once per link
        // delay.
        schedule.conditions.delay_us = random.random_range(1_000..=4_000);
        // With one command in each batch, slower disks would overload the cluster.
        schedule.fsync_us = random.random_range(500..=6_000);
        let burst = *[1, 1, 3, 10].choose(&mut random).unwrap_or(&1);
        schedule.commands_us.chunks_mut(burst).for_each(|burst| burst.fill(burst[0]));
        let can_fail = descriptor.order != Order::Set && bears_faults(&descriptor, replicas, settings);
        let has_strikes = can_fail && random.random_bool(0.8);
        if has_strikes && random.random_bool(0.7) {
            // Faults at random times would end and mask the strikes.
            let stays =
                |event| matches!(event, ScheduleEvent::Task(..) | ScheduleEvent::Fault(Fault::Corrupt(..)));
            schedule.events.retain(|timed| stays(timed.event));
        }
        if has_strikes {
            schedule.strikes = draw_strikes(protocol, &plan, &mut random);
        }
        let tests_durability = can_fail && byzantine == 0 && random.random_bool(0.5);
        let mut drawn = draw_tunables(&descriptor, settings, replicas, &mut random);
        if byzantine > 0 {
            // Protocols that trust a snapshot only if several replicas have it stall when a single honest replica is
            // ahead of the others.
            drawn.remove(StorageSpec::COMPACTION.name);
        }
        // This comes last, so that it changes nothing else that a seed draws.
        let has_log = descriptor.order == Order::Total;
        let restarts_all = has_log && can_fail && byzantine == 0 && random.random_bool(0.5);
        schedule.variation = Some(Variation { tests_durability, restarts_all, ..Variation::default() });
        schedule.try_settings(protocol, settings, drawn);
        schedule
    }

    /// Uses `drawn` as the schedule's settings, unless the library rejects them, which can happen even if its
    /// descriptor allows them.
    pub(super) fn try_settings(
        &mut self,
        protocol: &dyn Protocol,
        given: &Settings,
        drawn: BTreeMap<String, f64>,
    ) {
        let mut tried = self.clone();
        tried.variation.get_or_insert_default().settings = drawn;
        let spec = tried.spec(&tried.settings(&protocol.descriptor(), given));
        // Keep settings that cause a panic, so that the run reports it.
        if !panics::catch(|| protocol.simulate(&spec).is_err()).unwrap_or(false) {
            *self = tried;
        }
    }
}

fn draw_size(protocol: &Descriptor, settings: &Settings, random: &mut ChaCha8Rng) -> usize {
    let sizes: Vec<_> =
        CLUSTER_SIZES.into_iter().filter(|&size| is_valid_config(protocol, settings, size)).collect();
    sizes.choose(random).copied().unwrap_or(protocol.size_for(ScheduleParameters::default().replicas))
}

fn is_valid_config(protocol: &Descriptor, settings: &Settings, replicas: usize) -> bool {
    let situation = Situation { replicas, timing: TIMING.set_by(settings), settings };
    protocol.fits(replicas)
        && situation.check(protocol).is_ok()
        && (protocol.quorums)(replicas, settings).is_ok()
}

/// Draws values for some of the tunables that are not given.
fn draw_tunables(
    protocol: &Descriptor,
    given: &Settings,
    replicas: usize,
    random: &mut ChaCha8Rng,
) -> BTreeMap<String, f64> {
    let mut all = given.values().clone();
    for tunable in protocol.tunables {
        let is_drawn = random.random_bool(0.5);
        let value = unusual_value(tunable, random);
        let Some(value) = value.filter(|_| is_drawn && !all.contains_key(tunable.name)) else { continue };
        all.insert(tunable.name.into(), value);
        if !Settings::checked(all.clone(), protocol)
            .is_ok_and(|all| is_valid_config(protocol, &all, replicas))
        {
            all.remove(tunable.name);
        }
    }
    all.retain(|name, _| !given.values().contains_key(name));
    all
}

/// Draws a value that exercises rarely used code. Returns `None` for tunables that may change the protocol's
/// guarantees.
fn unusual_value(tunable: &Tunable, random: &mut ChaCha8Rng) -> Option<f64> {
    let least = tunable.range.0;
    let factor = *[1.0, 1.0, 2.0, 4.0].choose(random)?;
    let tiny = if least > 0.0 { least * factor } else { factor - 1.0 };
    let is = |other: &Tunable| other.name == tunable.name;
    Some(match tunable.role {
        Role::BatchSize | Role::Window | Role::SnapshotInterval => tiny,
        _ if is(&StorageSpec::COMPACTION) => tiny,
        // A narrow range of timeouts makes candidates compete in the same term.
        Role::ElectionMax => 1.2 * TIMING.election_min.as_millis() as f64,
        _ if is(&Operation::LOG_READS) => 1.0,
        _ if is(&Operation::READ_PERCENT_OF_LOG) => *[0.0, 10.0, 80.0].choose(random)?,
        // Without group commit, flushes queue up faster than the disks complete them.
        Role::GroupCommit => return None,
        _ if tunable.trades.is_some() => return None,
        Role::MinimumBatch => least + factor,
        _ if tunable.name.ends_with("_flag") => 1.0 - tunable.default,
        _ => return None,
    })
}

/// Draws strikes from a few kinds of faults and a few kinds of moments.
fn draw_strikes(protocol: &dyn Protocol, plan: &ScheduleParameters, random: &mut ChaCha8Rng) -> Vec<Strike> {
    use StrikeFault::{Crash, Isolate, IsolateWith, Pause, Reboot, RebootAll};
    let mut faults = vec![Isolate, Isolate, Crash, Crash, IsolateWith(0), Reboot, RebootAll, Pause];
    // Removing members would reduce the number of Byzantine replicas that the cluster tolerates.
    let tasks = OperatorTask::ALL.into_iter().filter(|task| plan.liars == 0 && task.is_supported(protocol));
    faults.extend(tasks.map(|task| StrikeFault::Task(task, 0)));
    let kinds_of_faults = random.random_range(1..=4);
    let kinds_of_triggers = random.random_range(1..=3);
    let faults: Vec<_> = faults.choose_multiple(random, kinds_of_faults).copied().collect();
    let triggers: Vec<_> = Trigger::ALL.choose_multiple(random, kinds_of_triggers).copied().collect();
    let longest_wait_us = *[0, 0, 20_000, 300_000].choose(random).unwrap_or(&0);
    let longest_us = *[None, None, Some(20_000), Some(800_000)].choose(random).unwrap_or(&None);
    let strike = |_| {
        let places = random.random_range(0..plan.replicas as u32);
        let fault = match *faults.choose(random)? {
            IsolateWith(_) => IsolateWith(places),
            StrikeFault::Task(task, _) => StrikeFault::Task(task, places),
            fault => fault,
        };
        Some(Strike {
            wait_us: random.random_range(0..=longest_wait_us),
            trigger: *triggers.choose(random)?,
            fault,
            lasts_us: longest_us.map(|longest_us| random.random_range(0..longest_us)),
        })
    };
    (0..STRIKES).filter_map(strike).collect()
}
