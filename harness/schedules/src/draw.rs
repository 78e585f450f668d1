//! Draws schedules from seeds.

use std::array;
use std::time::Duration;

use consensus_bench_common::control::all_links;
use consensus_bench_common::control::bears_faults;
use protocol_core::{Behaviour, Descriptor, Fault, Protocol, ReplicaId, Settings};
use rand::seq::SliceRandom;
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::event::{DiskCondition, ScheduleEvent, TimedEvent};
use super::operator::OperatorTask;
use super::schedule::{Conditions, Schedule, ScheduleParameters};

/// The largest clock skew. Real clocks are off by about 100 ppm, but a larger skew finds bugs sooner.
const MAX_SKEW_PPM: i64 = 50_000;
/// The probability that a crash may affect more than a minority, and the longest downtime of those replicas.
const MAJORITY_CRASH_PROBABILITY: f64 = 0.15;
const MAX_MAJORITY_DOWNTIME_US: f64 = 200_000.0;

impl Schedule {
    /// Draws faults of replicas, links and disks.
    pub fn draw(plan: &ScheduleParameters) -> Schedule {
        let mut draw = ScheduleBuilder {
            random: ChaCha8Rng::seed_from_u64(plan.seed),
            replicas: plan.replicas as u32,
            horizon_us: plan.horizon_ms * 1_000,
            events: Vec::new(),
            back_at_us: vec![0; plan.replicas],
        };
        let conditions = draw.conditions(plan.fifo);
        let fsync_us = draw.log_uniform(50.0, 15_000.0) as u64;
        let skewed = draw.random.random_bool(0.5);
        let skew = |random: &mut ChaCha8Rng| random.random_range(-MAX_SKEW_PPM..=MAX_SKEW_PPM);
        let clock_skew_ppm = (0..plan.replicas).map(|_| if skewed { skew(&mut draw.random) } else { 0 });
        let clock_skew_ppm = clock_skew_ppm.collect();
        let mut commands_us: Vec<u64> =
            (0..plan.commands).map(|_| draw.random.random_range(0..=draw.horizon_us)).collect();
        commands_us.sort_unstable();
        draw.faults();
        let ScheduleBuilder { mut events, horizon_us, .. } = draw;
        events.extend(byzantine_events(plan));
        events.extend(disk_events(plan));
        events.retain(|timed| timed.at_us < horizon_us);
        events.sort_by_key(|timed| timed.at_us);
        let seed = plan.seed;
        let replicas = plan.replicas;
        Schedule {
            seed,
            replicas,
            conditions,
            fsync_us,
            clock_skew_ppm,
            commands_us,
            events,
            horizon_us,
            strikes: Vec::new(),
            variation: None,
        }
    }

    /// Draws a schedule that the protocol tolerates. Crashes, cuts and disk faults are left out if the protocol
    /// guarantees nothing under them.
    pub(super) fn draw_tolerated(
        protocol: &Descriptor,
        settings: &Settings,
        plan: &ScheduleParameters,
        seed: u64,
    ) -> Schedule {
        let mut schedule = Schedule::draw(&ScheduleParameters { seed, ..*plan });
        if !bears_faults(protocol, plan.replicas, settings) {
            schedule.events.retain(|timed| {
                use Fault::{Crash, Cut, Restart};
                !matches!(
                    timed.event,
                    ScheduleEvent::Fault(Crash(_) | Restart(_) | Cut { .. }) | ScheduleEvent::Disk(..)
                )
            });
        }
        schedule
    }

    /// Draws a schedule that the protocol tolerates, and adds the operator tasks that it supports, such as membership
    /// changes and snapshots.
    pub fn for_protocol(
        protocol: &dyn Protocol,
        settings: &Settings,
        plan: &ScheduleParameters,
        seed: u64,
    ) -> Schedule {
        let mut schedule = Schedule::draw_tolerated(&protocol.descriptor(), settings, plan, seed);
        let is_supported = |timed: &TimedEvent| matches!(timed.event, ScheduleEvent::Task(task, _) if task.is_supported(protocol));
        schedule
            .events
            .extend(operator_events(&ScheduleParameters { seed, ..*plan }).into_iter().filter(is_supported));
        schedule.events.sort_by_key(|timed| timed.at_us);
        schedule
    }
}

/// Draws operator tasks for half of the schedules. A separate random stream keeps the faults independent of them.
fn operator_events(plan: &ScheduleParameters) -> Vec<TimedEvent> {
    const OPERATOR_STREAM: u64 = 3;
    let mut random = ChaCha8Rng::seed_from_u64(plan.seed);
    random.set_stream(OPERATOR_STREAM);
    // Removing members would reduce the number of Byzantine replicas that the cluster tolerates.
    let tasks = if plan.liars == 0 && random.random_bool(0.5) { random.random_range(1..=30) } else { 0 };
    let timed = |_| {
        let task = OperatorTask::ALL[random.random_range(0..OperatorTask::ALL.len())];
        let event = ScheduleEvent::Task(task, ReplicaId(random.random_range(0..plan.replicas as u32)));
        TimedEvent { at_us: random.random_range(0..(plan.horizon_ms * 1_000).max(1)), event }
    };
    (0..tasks).map(timed).collect()
}

/// Draws the behaviours of Byzantine replicas. Each starts with one behaviour and may change to others. A separate
/// random stream keeps the rest of a schedule the same with and without Byzantine replicas.
fn byzantine_events(plan: &ScheduleParameters) -> Vec<TimedEvent> {
    const BYZANTINE_STREAM: u64 = 1;
    let mut random = ChaCha8Rng::seed_from_u64(plan.seed);
    random.set_stream(BYZANTINE_STREAM);
    let mut replicas: Vec<u32> = (0..plan.replicas as u32).collect();
    replicas.shuffle(&mut random);
    let mut events = Vec::new();
    for &replica in replicas.iter().take(plan.liars) {
        let turns = random.random_range(1..=4u64);
        for turn in 0..turns {
            let Some(behaviour) = pick_behaviour(plan.behaviours, &mut random) else { continue };
            // The first behaviour starts early, so that most of the run has a Byzantine replica.
            let latest = if turn == 0 { plan.horizon_ms * 100 } else { plan.horizon_ms * 1_000 };
            let at_us = random.random_range(0..latest.max(1));
            events.push(ScheduleEvent::Fault(Fault::Corrupt(ReplicaId(replica), behaviour)).at(at_us));
        }
    }
    events
}

/// Draws disk faults for half of the schedules, from a separate random stream. A disk stalls, slows down or fails
/// flushes. A fault affects one disk or, as with shared storage, all disks at once.
fn disk_events(plan: &ScheduleParameters) -> Vec<TimedEvent> {
    const DISK_STREAM: u64 = 2;
    let mut random = ChaCha8Rng::seed_from_u64(plan.seed);
    random.set_stream(DISK_STREAM);
    let mut events = Vec::new();
    let faults = if random.random_bool(0.5) { random.random_range(1..=6) } else { 0 };
    for _ in 0..faults {
        let all = random.random_bool(0.3);
        let one = random.random_range(0..plan.replicas as u32);
        let at_us = random.random_range(0..(plan.horizon_ms * 1_000).max(1));
        let lasts_us = random.random_range(1_000..1_000_000);
        let kind = random.random_range(0..4);
        let extra_us = random.random_range(1_000..200_000);
        let disk = match kind {
            0 => DiskCondition::Stalled,
            1 => DiskCondition::Slow(Duration::from_micros(extra_us)),
            2 => DiskCondition::Failing,
            _ => DiskCondition::FailingOnce,
        };
        for replica in ReplicaId::all(plan.replicas).filter(|replica| all || replica.0 == one) {
            events.push(ScheduleEvent::Disk(replica, disk).at(at_us));
            events.push(ScheduleEvent::Disk(replica, DiskCondition::Healthy).at(at_us + lasts_us));
            // The replica may have stopped because of a failed flush.
            events.push(ScheduleEvent::Fault(Fault::Restart(replica)).at(at_us + lasts_us + 1));
        }
    }
    events
}

fn pick_behaviour(behaviours: &[Behaviour], random: &mut ChaCha8Rng) -> Option<Behaviour> {
    let mut usual = behaviours.iter().copied().filter(|&one| one != Behaviour::Forge);
    let most = usual.clone().count().checked_sub(1)?;
    usual.nth(random.random_range(0..=most))
}

/// The state of a schedule that is being drawn.
struct ScheduleBuilder {
    random: ChaCha8Rng,
    replicas: u32,
    horizon_us: u64,
    events: Vec<TimedEvent>,
    /// The time at which each replica restarts after its latest crash.
    back_at_us: Vec<u64>,
}

impl ScheduleBuilder {
    /// Draws a value that is as likely to lie between 1 and 10 as between 10 and 100.
    fn log_uniform(&mut self, low: f64, high: f64) -> f64 {
        low * (high / low).powf(self.random.random_range(0.0..1.0))
    }

    /// Draws a value up to `most`, which is zero for one seed in four.
    fn zero_or_up_to(&mut self, most: f64) -> f64 {
        if self.random.random_bool(0.25) { 0.0 } else { self.log_uniform(most / 100.0, most) }
    }

    fn conditions(&mut self, fifo: bool) -> Conditions {
        Conditions {
            delay_us: self.log_uniform(100.0, 5_000.0) as u64,
            jitter_us: self.zero_or_up_to(20_000.0) as u64,
            loss: self.zero_or_up_to(0.1),
            duplication: self.zero_or_up_to(0.2),
            fifo: self.random.random_bool(0.25) || fifo,
        }
    }

    fn faults(&mut self) {
        let every_us = self.log_uniform(10_000.0, 1_000_000.0);
        let weights: [f64; 4] = array::from_fn(|_| self.zero_or_up_to(1.0));
        let away_us = self.log_uniform(5_000.0, 1_000_000.0);
        let total: f64 = weights.iter().sum();
        if total == 0.0 {
            return;
        }
        let mut at = 0.0;
        loop {
            // Exponentially distributed gaps let faults coincide now and then.
            at -= every_us * (1.0 - self.random.random_range(0.0..1.0f64)).ln();
            let at_us = at as u64;
            if at_us >= self.horizon_us {
                return;
            }
            let mut pick = self.random.random_range(0.0..total);
            let kind = weights.iter().position(|weight| {
                pick -= weight;
                pick < 0.0
            });
            match kind.unwrap_or(0) {
                0 => self.crash(at_us, away_us),
                1 => self.pause(at_us, away_us),
                2 => self.partition(at_us, away_us),
                _ => self.slow_down(at_us, away_us),
            }
        }
    }

    fn push(&mut self, at_us: u64, fault: Fault) {
        self.events.push(ScheduleEvent::Fault(fault).at(at_us));
    }

    fn replica(&mut self) -> u32 {
        self.random.random_range(0..self.replicas)
    }

    fn draw_end_us(&mut self, at_us: u64, most_us: f64) -> u64 {
        at_us + self.random.random_range(0.0..=most_us) as u64
    }

    /// Crashes one replica or, as in a power failure, several at once. Replicas beyond a minority restart soon.
    fn crash(&mut self, at_us: u64, away_us: f64) {
        let minority = (self.replicas as usize - 1) / 2;
        let several = self.random.random_bool(0.25);
        let first = self.replica();
        for replica in 0..self.replicas {
            let chosen = replica == first || (several && self.random.random_bool(0.7));
            let is_down = |back_at_us: &&u64| **back_at_us >= at_us;
            let down = self.back_at_us.iter().filter(is_down).count();
            if !chosen || self.back_at_us[replica as usize] >= at_us {
                continue;
            }
            let beyond = down >= minority;
            if beyond && !several && !self.random.random_bool(MAJORITY_CRASH_PROBABILITY) {
                continue;
            }
            let most_us = if beyond { away_us.min(MAX_MAJORITY_DOWNTIME_US) } else { away_us };
            let back_at_us = self.draw_end_us(at_us, most_us) + 1;
            self.back_at_us[replica as usize] = back_at_us;
            self.push(at_us, Fault::Crash(ReplicaId(replica)));
            self.push(back_at_us, Fault::Restart(ReplicaId(replica)));
        }
    }

    fn pause(&mut self, at_us: u64, away_us: f64) {
        let replica = self.replica();
        let until_us = self.draw_end_us(at_us, away_us);
        self.push(at_us, Fault::Pause(ReplicaId(replica)));
        self.push(until_us, Fault::Resume(ReplicaId(replica)));
    }

    /// Cuts a link in one or both directions, all links of one replica, or all links between two groups.
    fn partition(&mut self, at_us: u64, away_us: f64) {
        let from = self.replica();
        let to = self.replica();
        let halves = self.random.random_range(0..1u64 << self.replicas.min(63));
        let shape = self.random.random_range(0..4);
        for (ReplicaId(a), ReplicaId(b)) in all_links(self.replicas as usize) {
            let side = |replica: u32| halves >> replica.min(63) & 1;
            let cut = match shape {
                0 => (a, b) == (from, to),
                1 => (a, b) == (from, to) || (b, a) == (from, to),
                2 => a == from || b == from,
                _ => side(a) != side(b),
            };
            if cut {
                self.push(at_us, Fault::Cut { from: ReplicaId(a), to: ReplicaId(b) });
            }
        }
        let until_us = self.draw_end_us(at_us, away_us);
        self.push(until_us, Fault::Heal);
    }

    /// Degrades one link, or all outgoing links of a replica. Messages that are in flight when the fault ends are
    /// overtaken, and may arrive several terms later.
    fn slow_down(&mut self, at_us: u64, away_us: f64) {
        let from = self.replica();
        let only = self.replica();
        let extra_delay = Duration::from_micros(self.log_uniform(1_000.0, 2_000_000.0) as u64);
        let loss = self.zero_or_up_to(0.9);
        let all = self.random.random_bool(0.5);
        for to in (0..self.replicas).filter(|&to| to != from && (all || to == only)) {
            self.push(at_us, Fault::Degrade { from: ReplicaId(from), to: ReplicaId(to), extra_delay, loss });
        }
        let until_us = self.draw_end_us(at_us, away_us);
        self.push(until_us, Fault::Heal);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plan(seed: u64) -> ScheduleParameters {
        ScheduleParameters { seed, replicas: 5, ..ScheduleParameters::default() }
    }

    #[test]
    fn the_seed_determines_the_schedule() {
        assert_eq!(Schedule::draw(&plan(3)), Schedule::draw(&plan(3)));
        assert_ne!(Schedule::draw(&plan(3)), Schedule::draw(&plan(4)));
    }

    #[test]
    fn a_schedule_is_in_order_and_within_its_bounds() {
        for seed in 0..300 {
            let schedule = Schedule::draw(&plan(seed));
            assert!(schedule.events.is_sorted_by_key(|timed| timed.at_us), "seed {seed}");
            assert!(schedule.commands_us.is_sorted(), "seed {seed}");
            for timed in &schedule.events {
                match timed.event {
                    ScheduleEvent::Fault(fault) => assert_eq!(fault.check(5), Ok(()), "seed {seed}: {timed}"),
                    ScheduleEvent::Disk(id, _) | ScheduleEvent::Task(_, id) => {
                        assert!(id.0 < 5, "seed {seed}: {timed}")
                    }
                }
                assert!(timed.at_us < schedule.horizon_us, "seed {seed}: {timed}");
            }
            assert!(schedule.clock_skew_ppm.iter().all(|skew| skew.abs() <= MAX_SKEW_PPM), "seed {seed}");
        }
        let fifo = |seed| Schedule::draw(&ScheduleParameters { fifo: true, ..plan(seed) }).conditions.fifo;
        assert!((0..100).all(fifo));
    }

    #[test]
    fn every_kind_of_fault_is_drawn() {
        let text: String = (0..50).map(|seed| Schedule::draw(&plan(seed)).to_string()).collect();
        for kind in
            ["crash", "restart", "pause", "resume", "cut", "degrade", "heal", "in any order", "in order"]
        {
            assert!(text.contains(kind), "{kind}");
        }
    }

    #[test]
    fn byzantine_replicas_use_listed_behaviours_and_change_nothing_else() {
        let honest = Schedule::draw(&plan(5));
        let with_byzantine =
            ScheduleParameters { liars: 2, behaviours: &[Behaviour::Silent, Behaviour::Replay], ..plan(5) };
        let mut schedule = Schedule::draw(&with_byzantine);
        let corrupted: Vec<(u32, Behaviour)> = schedule
            .events
            .iter()
            .filter_map(|timed| match timed.event {
                ScheduleEvent::Fault(Fault::Corrupt(replica, behaviour)) => Some((replica.0, behaviour)),
                _ => None,
            })
            .collect();
        let mut replicas: Vec<u32> = corrupted.iter().map(|entry| entry.0).collect();
        replicas.sort_unstable();
        replicas.dedup();
        assert_eq!(replicas.len(), 2);
        assert!(corrupted.iter().all(|entry| with_byzantine.behaviours.contains(&entry.1)));
        schedule.events.retain(|timed| !matches!(timed.event, ScheduleEvent::Fault(Fault::Corrupt(..))));
        assert_eq!(schedule, honest);
    }
}
