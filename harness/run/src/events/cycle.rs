//! Runs one cycle of an episode, in real or virtual time: an undisturbed period, the events, recovery and observation.
//!
//! Every cycle gets a new cluster, because a fault leaves effects that cannot be observed. Servers with a log keep
//! their cluster, because they start slowly and report when they have caught up.

use std::collections::BTreeSet;
use std::time::Duration;

use consensus_bench_data::results::{CycleRecord, Demand, Safety, Strike, joined};
use consensus_bench_data::scenario::{Episode, nanos};
use protocol_core::{Fault, Observation, ReplicaId, Timing};

use super::error::EventError;
use super::fault_tracker::InjectedFault;
use super::loaded_cluster::LoadedCluster;
use super::moments::moments;
use super::procedures::{CompletedProcedure, state_transfer_time};
use super::timeline::Timeline;
use super::tolerance::Tolerance;
use crate::control::{live_leader, max_delivered, view};
use crate::measure::{CyclePeriods, DiskCycle, FaultMarks, ProcedureCosts, Succession};
use crate::runner::RunError;
use crate::safety::{conflicts, stopped};

/// The minimum period in which requests count as due during a procedure. Most procedures end before the next request.
const MIN_PROCEDURE_WINDOW_NS: u64 = 100_000_000;
/// The number of times that the leader is sampled in the undisturbed period, and the number of leader changes from
/// which leadership counts as rotating.
const LEADER_SAMPLES: u32 = 24;
const ROTATION_THRESHOLD: usize = 6;

/// The parameters that differ between cycles, and between real and virtual time.
#[derive(Clone, Copy)]
pub(super) struct CycleSpec {
    /// The index of the repetition.
    pub(super) index: usize,
    /// The time added to the undisturbed period, from [`fault_offset`].
    pub(super) offset: Duration,
    /// The bandwidth of a link in bytes per second, if it is limited.
    pub(super) bandwidth: Option<f64>,
}

/// Returns the time by which a seed delays its faults, which is below the shortest election timeout.
///
/// An outage depends on where a fault falls in the protocol's periodic timers, such as election rounds and quorum checks,
/// and new clusters all start those alike. Multiples of the golden ratio spread any number of consecutive seeds evenly.
pub(super) fn fault_offset(episode: &Episode, timing: Timing, seed: u64) -> Duration {
    /// The fractional part of the golden ratio, in units of 2⁻⁶⁴.
    const GOLDEN_FRACTION: u64 = 0x9e37_79b9_7f4a_7c15;
    if episode.procedures().next().is_some() {
        return Duration::ZERO;
    }
    timing.election_min.mul_f64(seed.wrapping_mul(GOLDEN_FRACTION) as f64 / u64::MAX as f64)
}

/// The observations of one cycle.
pub(super) struct ObservedCycle {
    pub(super) record: CycleRecord,
    /// The time on the cluster's clock from which the record counts.
    pub(super) zero_ns: u64,
    pub(super) marks: FaultMarks,
    pub(super) periods: CyclePeriods,
    /// The succession after the first fault that silenced a leader, or else after the first fault that affected a
    /// leader.
    pub(super) succession: Succession,
    /// Whether leadership rotates even without a fault. If so, no leader change is attributed to a fault.
    pub(super) leader_rotates: bool,
    pub(super) disks: Vec<DiskCycle>,
    /// The measurements of the procedures, or `None` if there were none.
    pub(super) change: Option<ProcedureCosts>,
    /// The catch-up time from the end of the last event, or `None` if it is not measured.
    pub(super) caught_up_ns: Option<u64>,
}

impl CycleSpec {
    /// Runs the cycle. Afterwards the members are running, and no other replica is.
    pub(super) fn run(
        self,
        cluster: &mut dyn LoadedCluster,
        tolerance: &Tolerance,
    ) -> Result<ObservedCycle, EventError> {
        let for_state = state_transfer_time(tolerance.episode.state_bytes(), self.bandwidth);
        let step_limit = cluster.config().limit + for_state;
        let mut timeline = Timeline::new(cluster, tolerance, self.index, step_limit);
        let mut seen = self.watch(&mut timeline);
        // A procedure may hang because replicas have diverged.
        if matches!(seen, Err(EventError::Run(_)))
            && let Err(conflicts @ EventError::Violations(..)) = compare_logs(&timeline)
        {
            seen = Err(conflicts);
        }
        timeline.abandon();
        seen
    }

    fn watch(self, timeline: &mut Timeline) -> Result<ObservedCycle, EventError> {
        let tolerance = timeline.tolerance;
        let episode = timeline.tolerance.episode;
        let planned = timeline.prepare_procedures()?;
        let calm_ns = timeline.cluster.now_ns();
        let leader_rotates =
            wait_undisturbed(timeline, Duration::from_nanos(nanos(episode.load.before_s)) + self.offset)?;
        let limit = timeline.cluster.config().limit;
        let before =
            wait(timeline, None, limit, |_, now| (tolerance.leaderless || live_leader(now).is_some(), 0))?;
        let before = before.ok_or(RunError::NoLeader(limit))?;
        let zero_ns = timeline.start(leader_rotates, &before);
        let mut steps: Vec<CompletedProcedure> = Vec::new();
        for one in planned {
            timeline.pass(Duration::from_nanos(
                (zero_ns + episode.span_ns(&one.event).start).saturating_sub(timeline.cluster.now_ns()),
            ))?;
            steps.push(timeline.execute(&one)?);
        }
        timeline.finish()?;
        let record = cycle_record(timeline, &steps, zero_ns);
        let (caught_up_ns, watched_ns, after) = recover(timeline)?;
        compare_logs(timeline)?;
        timeline.stop_non_members()?;
        let over = &timeline.faults.over;
        // An earlier event of a timeline may have left nothing to flush, and some servers need not flush. The record then
        // marks the fault instead, so that the other events keep their numbers.
        let is_explained = |idle: &InjectedFault| {
            let may_stop_writes = |other: &Strike| {
                let hits_same = idle.hit.iter().any(|id| other.replicas.contains(&id.0));
                let hits_all =
                    other.hit_leader || other.event.procedure().is_some() || !record.is_tolerated();
                !timeline.cluster.config().is_server || hits_same || hits_all
            };
            let is_earlier = |other: &&Strike| !other.met_no_flush && zero_ns + other.began_ns < idle.end_ns;
            let mut earlier = record.strikes.iter().filter(is_earlier);
            episode.is_timeline() && !tolerance.promises_disks || earlier.any(may_stop_writes)
        };
        if over.iter().any(|injected| injected.affected_no_flush() && !is_explained(injected)) {
            return Err(EventError::NoFlushAffected);
        }
        let of_all =
            |time: fn(&Strike) -> u64| record.strikes.iter().map(move |strike| zero_ns + time(strike));
        let marks = FaultMarks {
            replicas: record.strikes.iter().flat_map(|strike| strike.replicas.iter().copied()).collect(),
            calm_ns,
            fault_ns: of_all(|strike| strike.began_ns).min().unwrap_or(zero_ns),
            end_ns: of_all(counts_until_ns).max().unwrap_or(zero_ns),
            ended_ns: of_all(|strike| strike.ended_ns).max().unwrap_or(zero_ns),
            watched_ns,
            tolerated: record.is_tolerated(),
            views: view(&after).saturating_sub(view(&before)),
        };
        let of_leaders = over.iter().filter(|injected| injected.succession.is_some());
        let first_of_leader =
            of_leaders.min_by_key(|injected| (!injected.event.silences(), injected.began_ns));
        Ok(ObservedCycle {
            periods: cycle_periods(&record, zero_ns),
            record,
            zero_ns,
            marks,
            succession: first_of_leader.and_then(|injected| injected.succession).unwrap_or_default(),
            leader_rotates,
            disks: over.iter().flat_map(|injected| &injected.disks).map(|(_, disk)| *disk).collect(),
            change: steps.first().zip(steps.last()).map(|(first, last)| ProcedureCosts {
                took_ns: last.done_ns - first.began_ns,
                sent: after.total() - before.total(),
                leader_cpu_ns: steps.iter().map(|step| step.leader_cpu_ns).sum(),
            }),
            caught_up_ns,
        })
    }
}

/// Builds the cycle's record once all events are over.
fn cycle_record(timeline: &Timeline, steps: &[CompletedProcedure], zero_ns: u64) -> CycleRecord {
    let of_fault = |injected: &InjectedFault| Strike {
        event: injected.event,
        replicas: injected.hit.iter().map(|id| id.0).collect(),
        hit_leader: injected.leader.is_some(),
        began_ns: injected.began_ns - zero_ns,
        held_ns: injected.held_ns - zero_ns,
        lifted_ns: injected.end_ns - zero_ns,
        ended_ns: injected.ended_ns - zero_ns,
        met_no_flush: injected.affected_no_flush(),
    };
    let of_step = |step: &CompletedProcedure| Strike {
        event: step.event,
        replicas: vec![step.replica.0],
        hit_leader: false,
        began_ns: step.began_ns - zero_ns,
        held_ns: step.began_ns - zero_ns,
        lifted_ns: step.done_ns - zero_ns,
        ended_ns: step.done_ns - zero_ns,
        met_no_flush: false,
    };
    let mut strikes: Vec<_> =
        timeline.faults.over.iter().map(of_fault).chain(steps.iter().map(of_step)).collect();
    strikes
        .sort_by(|one, other| one.began_ns.cmp(&other.began_ns).then_with(|| one.event.order(&other.event)));
    let rosters =
        timeline.rosters.iter().map(|(from_ns, roster)| (from_ns.saturating_sub(zero_ns), roster.clone()));
    let moments = moments(timeline.tolerance, &strikes, &rosters.collect::<Vec<_>>());
    CycleRecord { strikes, missed: timeline.missed.clone(), moments }
}

/// Returns the time until which requests count as due during an event.
fn counts_until_ns(strike: &Strike) -> u64 {
    strike
        .event
        .procedure()
        .map_or(strike.lifted_ns, |_| strike.lifted_ns.max(strike.began_ns + MIN_PROCEDURE_WINDOW_NS))
}

/// Returns the periods of a record that its cycle's metrics refer to.
fn cycle_periods(record: &CycleRecord, zero_ns: u64) -> CyclePeriods {
    let with_events =
        |from: fn(&Strike) -> u64| joined(record.strikes.iter().map(|one| from(one)..counts_until_ns(one)));
    let during = with_events(|strike| strike.began_ns);
    let beyond = record.stretches(Demand::MayStop);
    let first = record.strikes.iter().find(|strike| strike.silenced()).or(record.strikes.first());
    let since_ns = beyond.last().map(|last| last.end).or(first.map(|strike| strike.began_ns)).unwrap_or(0);
    let held_ns = first.filter(|_| beyond.is_empty()).map_or(since_ns, |strike| strike.held_ns);

    let in_force = if beyond.is_empty() { with_events(|strike| strike.held_ns) } else { beyond };
    let [during, in_force] = [during, in_force]
        .map(|times| times.iter().map(|time| zero_ns + time.start..zero_ns + time.end).collect());
    CyclePeriods { since_ns: zero_ns + since_ns, held_ns: zero_ns + held_ns, during, in_force }
}

/// Compares the logs of all running replicas after procedures, including replicas that are no longer members.
fn compare_logs(timeline: &Timeline) -> Result<(), EventError> {
    if timeline.tolerance.episode.procedures().next().is_none() {
        return Ok(());
    }
    let found = Safety { violations: conflicts(&timeline.cluster.audit()?), ..Safety::default() };
    if found.violations.is_empty() { Ok(()) } else { Err(EventError::Violations(found.into(), None)) }
}

/// Waits out the undisturbed period, and returns whether leadership rotates. Rotation is checked only where a successor
/// is reported: in real time, and for disk faults.
fn wait_undisturbed(timeline: &mut Timeline, calm: Duration) -> Result<bool, EventError> {
    let has_disks = timeline.tolerance.episode.faults().any(|event| event.disk_trouble().is_some());
    if !timeline.cluster.config().is_real && !has_disks {
        return timeline.pass(calm).map(|()| false);
    }
    let began_ns = timeline.cluster.now_ns();
    let mut leaders = Vec::new();
    for sample in 1..=LEADER_SAMPLES {
        // The steps are unequal, because equal steps could see the same proposer every time.
        let due_ns =
            began_ns + (calm * (sample * sample) / (LEADER_SAMPLES * LEADER_SAMPLES)).as_nanos() as u64;
        timeline.pass(Duration::from_nanos(due_ns.saturating_sub(timeline.cluster.now_ns())))?;
        leaders.extend(timeline.cluster.observe()?.leader);
    }
    leaders.dedup();
    Ok(!timeline.tolerance.leaderless && leaders.len() > ROTATION_THRESHOLD)
}

/// Waits until the cluster serves again and its members have caught up, and then observes it. Returns the catch-up
/// time, the end of the observation and the cluster's final state.
fn recover(timeline: &mut Timeline) -> Result<(Option<u64>, u64, Observation), EventError> {
    let config = timeline.cluster.config();
    let tolerance = timeline.tolerance;
    let after = Duration::from_nanos(nanos(tolerance.episode.load.after_s));
    let Some(during) = timeline.faults.over.last().map(|last| last.during.clone()) else {
        timeline.pass(after)?;
        return Ok((None, timeline.cluster.now_ns(), timeline.cluster.observe()?));
    };
    // If the load has no writes, only answers show that the cluster serves.
    let served = |cluster: &dyn LoadedCluster, now: &Observation| match tolerance.writes {
        true => cluster.writes_served(now),
        false => cluster.acknowledged(),
    };
    let served_before = served(timeline.cluster, &during);
    let mut caught_up_ns = None;
    if config.catch_up_poll_interval.is_some() {
        let end_ns = timeline.cluster.now_ns();
        catch_up(timeline, &during)?;
        caught_up_ns = Some(timeline.cluster.now_ns() - end_ns);
    }
    // A cluster without a leader may need another election. The observation starts once it serves again.
    let serves = |cluster: &dyn LoadedCluster, now: &Observation| (served(cluster, now) > served_before, 0);
    wait_or_restart(timeline, None, serves)?.ok_or(RunError::NotServed(config.limit))?;
    timeline.pass(after)?;
    let watched_ns = timeline.cluster.now_ns();
    let now = timeline.cluster.observe()?;
    if caught_up_ns.is_some() {
        return Ok((caught_up_ns, watched_ns, now));
    }
    let now = catch_up(timeline, &now)?;
    // Restarting a replica that is stuck after a disk fault is not part of the outage.
    let has_disks = timeline.faults.over.iter().any(|injected| !injected.disks.is_empty());
    Ok((None, if has_disks { watched_ns } else { timeline.cluster.now_ns() }, now))
}

/// Waits until all members are running and have delivered as much as the most advanced replica in `then`. If the
/// protocol lets a replica miss writes, the members only have to be running.
fn catch_up(timeline: &mut Timeline, then: &Observation) -> Result<Observation, EventError> {
    let config = timeline.cluster.config();
    let members = timeline.members.clone();
    let owed = if timeline.tolerance.leaderless { 0 } else { max_delivered(then) };
    let have_all = |_: &dyn LoadedCluster, now: &Observation| {
        let members = || members.iter().map(|id| &now.replicas[id.index()]);
        let progress = members().map(|member| member.delivered.min(owed)).sum();
        (members().all(|member| member.live && member.delivered >= owed), progress)
    };
    Ok(wait_or_restart(timeline, config.catch_up_poll_interval, have_all)?
        .ok_or(RunError::NotCaughtUp(config.limit))?)
}

/// Calls [`wait`], and restarts the replicas that had disk faults once if the cluster does not reach the state without
/// that.
fn wait_or_restart(
    timeline: &mut Timeline,
    poll_interval: Option<Duration>,
    state: impl Fn(&dyn LoadedCluster, &Observation) -> (bool, u64),
) -> Result<Option<Observation>, EventError> {
    let config = timeline.cluster.config();
    let members = timeline.members.clone();
    let may_be_stuck = |(id, disk): &(ReplicaId, DiskCycle)| !disk.restart_needed && members.contains(id);
    let disks = timeline.faults.over.iter().flat_map(|injected| &injected.disks);
    let suspects: BTreeSet<_> = disks.filter(|one| may_be_stuck(one)).map(|(id, _)| *id).collect();
    if !suspects.is_empty() {
        if let Some(now) = wait(timeline, poll_interval, config.restart_timeout, &state)? {
            return Ok(Some(now));
        }
        timeline
            .faults
            .over
            .iter_mut()
            .flat_map(|injected| &mut injected.disks)
            .for_each(|(_, disk)| disk.restart_needed = true);
        for id in suspects {
            if timeline.cluster.observe()?.replicas[id.index()].live {
                timeline.inject(Fault::Crash(id))?;
            }
            timeline.inject(Fault::Restart(id))?;
        }
    }
    // From here on, only a replica that has survived a failed flush is restarted if it stops.
    let may_restart = !config.is_real
        || timeline.tolerance.episode.is_timeline() && timeline.faults.with_failed_flush().next().is_some();
    let stop = |now: &Observation| stopped(now).filter(|_| !may_restart);
    let ended = wait(timeline, poll_interval, config.limit, |cluster, now| {
        let (is_done, progress) = state(cluster, now);
        (is_done || stop(now).is_some(), progress)
    })?;
    ended.as_ref().and_then(stop).map_or(Ok(ended), |why| Err(RunError::ReplicaStopped(why).into()))
}

/// Continues under load until `state` reports that it is done. Returns `None` if its progress count does not rise for
/// `limit`.
fn wait(
    timeline: &mut Timeline,
    poll_interval: Option<Duration>,
    limit: Duration,
    state: impl Fn(&dyn LoadedCluster, &Observation) -> (bool, u64),
) -> Result<Option<Observation>, EventError> {
    let config = timeline.cluster.config();
    let began_ns = timeline.cluster.now_ns();
    let mut most = 0;
    let mut moved_ns = began_ns;
    loop {
        let now = timeline.cluster.observe()?;
        let (is_done, progress) = state(timeline.cluster, &now);
        let now_ns = timeline.cluster.now_ns();
        if is_done {
            return Ok(Some(now));
        }
        if progress > most {
            most = progress;
            moved_ns = now_ns;
        }
        if now_ns - moved_ns >= limit.as_nanos() as u64 {
            return Ok(None);
        }
        timeline.pass(
            poll_interval.unwrap_or_else(|| config.next_poll_delay(Duration::from_nanos(now_ns - began_ns))),
        )?;
    }
}
