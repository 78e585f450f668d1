//! Wide schedules: varied ones that also turn on the [rare settings](Protocol::rare_settings) of an adapter, send
//! writes to followers, cut a leader off together with its learners, and end with a bare majority. A few are a long run
//! instead.
//!
//! They are a series of their own, so that the seeds of varied schedules keep their meaning.

use protocol_core::{Change, FaultModel, Operation, Protocol, ReplicaId, Settings, StorageSpec};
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
