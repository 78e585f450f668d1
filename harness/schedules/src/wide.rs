//! Wide schedules: varied ones that also turn on the [rare settings](Protocol::rare_settings) of an adapter, send
//! writes to followers, cut a leader off together with its learners, and end with a bare majority. A few are a long run
//! instead.
//!
//! They are a series of their own, so that the seeds of varied schedules keep their meaning.

use protocol_core::{
    Behaviour, Change, Fault, FaultModel, Operation, Protocol, ReplicaId, Settings, StorageSpec, Tunable,
};
use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::event::ScheduleEvent;
use super::memory;
use super::operator::OperatorTask;
use super::schedule::{Ending, Schedule, ScheduleParameters, Variation};
use super::strike::{Strike, StrikeFault, Trigger};

/// The stream of random numbers that other schedules do not use.
const WIDE_STREAM: u64 = 5;
/// One seed in this many is a long run. A long run takes as long as hundreds of other schedules, and is nearly the same
/// for every seed.
const ONE_LONG_RUN_IN: u64 = 1_000;
pub(super) const FIRST_LONG_RUN: u64 = 99;
/// The fewest voters that remain beside permanent learners. With fewer, the other voters could not elect a leader.
const MIN_VOTERS: usize = 3;
/// The time at which replicas become learners, after the first election.
const LEARNERS_FROM_US: u64 = 100_000;
/// Long enough for the other voters to elect a leader and to commit, while reads still reach the old one.
const LONG_CUT_US: u64 = 900_000;

pub(super) fn is_long_run(seed: u64) -> bool {
    seed % ONE_LONG_RUN_IN == FIRST_LONG_RUN
}

/// Returns the two rare settings that a seed has in any case. The first seeds have every pair of values once, and later ones none.
fn pair_of(rare: &[(Tunable, &[f64])], seed: u64) -> Vec<(String, f64)> {
    let all: Vec<(&str, f64)> =
        rare.iter().flat_map(|(tunable, values)| values.iter().map(|&value| (tunable.name, value))).collect();
    let pairs = (0..all.len()).flat_map(|first| all[..first].iter().zip(std::iter::repeat(&all[first])));
    let mut pairs = pairs.filter(|(one, other)| one.0 != other.0);
    let index = seed - u64::from(seed > FIRST_LONG_RUN);
    let pair = usize::try_from(index).ok().and_then(|index| pairs.nth(index));
    pair.into_iter()
        .flat_map(|(one, other)| [one, other])
        .map(|&(name, value)| (name.into(), value))
        .collect()
}

impl Schedule {
    /// Draws a wide schedule. Given settings and a given cluster size are kept.
    pub(super) fn wide(
        protocol: &dyn Protocol,
        settings: &Settings,
        replicas: Option<usize>,
        fifo: bool,
        seed: u64,
    ) -> Schedule {
        let descriptor = protocol.descriptor();
        if is_long_run(seed) && memory::skip_reason(protocol).is_none() {
            let replicas = replicas.unwrap_or(descriptor.size_for(ScheduleParameters::default().replicas));
            let nothing = ScheduleParameters {
                seed,
                replicas,
                commands: 0,
                horizon_ms: 0,
                fifo,
                ..ScheduleParameters::default()
            };
            let variation = Variation { is_wide: true, ending: Ending::LongRun, ..Variation::default() };
            return Schedule { variation: Some(variation), ..Schedule::draw(&nothing) };
        }
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        random.set_stream(WIDE_STREAM);
        let mut schedule = Schedule::varied(protocol, settings, replicas, fifo, random.random());
        schedule.seed = seed;
        let variation = schedule.variation.get_or_insert_default();
        variation.is_wide = true;
        variation.ending = Ending::BareMajority;
        if descriptor.fault_model == FaultModel::Byzantine {
            // Protocols that trust a snapshot only if several replicas have it stall when a single running replica is
            // ahead of the others.
            variation.settings.remove(StorageSpec::COMPACTION.name);
        }
        let mut drawn = variation.settings.clone();
        for (tunable, values) in protocol.rare_settings() {
            let value = values.choose(&mut random).filter(|_| random.random_bool(0.5));
            drawn.extend(value.map(|&value| (tunable.name.into(), value)));
        }
        drawn.extend(pair_of(protocol.rare_settings(), seed));
        let can_keep_learners = descriptor.lists(&Change::LASTING_LEARNERS) && schedule.replicas > MIN_VOTERS;
        if can_keep_learners && random.random_bool(0.4) {
            drawn.insert(Change::LASTING_LEARNERS.name.into(), 1.0);
            let learners = random.random_range(1..=schedule.replicas - MIN_VOTERS);
            schedule.keep_learners(learners as u32);
            if descriptor.lists(&Operation::READ_PERCENT_OF_LOG) && random.random_bool(0.5) {
                drawn.insert(Operation::READ_PERCENT_OF_LOG.name.into(), 50.0);
                drawn.remove(Operation::LOG_READS.name);
                schedule.outlast_elections();
            }
        }
        if descriptor.particulars.behaviours.contains(&Behaviour::Forge) && random.random_bool(0.5) {
            for timed in &mut schedule.events {
                if let ScheduleEvent::Fault(Fault::Corrupt(_, behaviour)) = &mut timed.event {
                    *behaviour = Behaviour::Forge;
                }
            }
        }
        drawn.retain(|name, _| !settings.values().contains_key(name));
        schedule.try_settings(protocol, settings, drawn);
        schedule
    }

    /// Makes the last replicas permanent learners, and changes every second strike to cut its replica off together with
    /// them.
    fn keep_learners(&mut self, learners: u32) {
        let changes_members = |task| matches!(task, OperatorTask::Add | OperatorTask::Remove);
        self.events
            .retain(|timed| !matches!(timed.event, ScheduleEvent::Task(task, _) if changes_members(task)));
        let last = ReplicaId::all(self.replicas).skip(self.replicas - learners as usize);
        self.events.extend(last.map(|id| ScheduleEvent::Task(OperatorTask::Remove, id).at(LEARNERS_FROM_US)));
        self.events.sort_by_key(|timed| timed.at_us);
        self.strikes
            .retain(|strike| !matches!(strike.fault, StrikeFault::Task(task, _) if changes_members(task)));
        self.strikes
            .iter_mut()
            .skip(1)
            .step_by(2)
            .for_each(|strike| strike.fault = StrikeFault::IsolateWithLast(learners));
    }

    /// Keeps only the strikes that cut a replica off with the learners, aims them at the leader, and makes each outlast
    /// an election.
    fn outlast_elections(&mut self) {
        self.strikes.retain(|strike| matches!(strike.fault, StrikeFault::IsolateWithLast(_)));
        for (index, strike) in self.strikes.iter_mut().enumerate() {
            let wait_us = if index == 0 { 2 * LEARNERS_FROM_US } else { LONG_CUT_US };
            *strike = Strike { wait_us, trigger: Trigger::Commit, lasts_us: Some(LONG_CUT_US), ..*strike };
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn the_first_seeds_that_are_no_long_run_have_every_pair_of_rare_values() {
        let values: &[f64] = &[1.0, 2.0, 3.0, 4.0, 5.0, 6.0];
        let rare = ["a", "b", "c"].map(|name| (Tunable::linear(name, (0.0, 9.0), 0.0), values));
        let seeds = (0..).filter(|&seed| !is_long_run(seed)).take(3 * 36);
        let pairs: BTreeSet<String> = seeds.map(|seed| format!("{:?}", pair_of(&rare, seed))).collect();
        assert!(pairs.len() == 3 * 36 && !pairs.contains("[]"), "{pairs:?}");
        assert_eq!(pair_of(&rare, 3 * 36 + 1), []);
    }
}
