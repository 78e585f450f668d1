//! The event runner. It runs faults of replicas, links and disks, and an operator's procedures, under a constant load
//! in real or virtual time. A [`cycle`] runs on a [`loaded_cluster`], which [`real_time`] or [`virtual_time`] provides.

mod availability;
mod cause;
mod condition;
mod cycle;
mod error;
mod failover;
mod failures;
mod fault_tracker;
mod feasible;
mod journal;
mod judged;
mod links;
mod loaded_cluster;
mod moments;
mod procedures;
mod quorum;
mod reach;
mod real_load;
mod real_time;
mod requests;
mod timeline;
mod tolerance;
mod virtual_load;
mod virtual_time;

use std::path::Path;

use consensus_bench_data::metric;
use consensus_bench_data::results::{
    EpisodeRecord, ExactResult, FaultResult, Outcome, Record, Safety, ScenarioResult,
};
use consensus_bench_data::scenario::{Clock, Episode};
use consensus_bench_load::interrupt;
use consensus_bench_load::progress::Progress;
use protocol_core::Order;

use crate::core_use::CoreUse;
use crate::job::Job;
use crate::measure::{fault_metrics_of_scenario, keep_one_timeline};
use crate::place::{Place, disk_fault_refusal, is_server, promises_disks};
use crate::runner::RunError;
use error::EventError;
use failures::Failures;
use feasible::find_infeasible_fault;
use judged::{ClusterRun, EvaluatedCycles};
use real_time::ClusterTrace;
use tolerance::Tolerance;
use virtual_time::SimulatedEpisode;

/// Returns the reason why a protocol cannot run an episode or its numbers would be meaningless, or `None` if it can
/// run.
pub(crate) fn refusal(
    job: &Job,
    place: Option<Place>,
    episode: &Episode,
) -> Result<Option<String>, RunError> {
    let is_unsupported = |procedure| !procedures::is_supported(procedure, &*job.protocol);
    if let Some(event) = episode.events.iter().find(|event| event.procedure().is_some_and(is_unsupported)) {
        return Ok(Some(episode.about(event, "unsupported by its adapter")));
    }
    let tolerance = tolerance(job, episode)?;
    let out_of_reach = || {
        episode.faults().find_map(|event| disk_fault_refusal(&*job.protocol, place, event.disk_trouble()?))
    };
    let why = tolerance.meaningless_reason().or_else(out_of_reach).map(String::from);
    match (why.or_else(|| find_infeasible_fault(&tolerance)), &episode.load.clock) {
        (None, Clock::Virtual { topology, clients }) => {
            SimulatedEpisode::new(job, &tolerance, topology, *clients)?.refusal()
        }
        (why, _) => Ok(why),
    }
}

fn tolerance<'a>(job: &Job, episode: &'a Episode) -> Result<Tolerance<'a>, RunError> {
    Ok(Tolerance::new(
        episode,
        job.protocol.descriptor(),
        job.checked_settings()?,
        promises_disks(&*job.protocol),
    ))
}

/// Runs every episode that the protocol supports, and stores the measurements in `result`.
pub(crate) fn run(
    job: &Job,
    place: Option<Place>,
    episodes: &[Episode],
    folder: &Path,
    progress: &Progress,
    result: &mut ScenarioResult,
    record: &mut Record,
) -> Result<(), RunError> {
    let mut failures = Failures::default();
    result.exact =
        episodes.iter().any(|episode| episode.load.clock != Clock::Real).then(ExactResult::default);
    for episode in episodes.iter().take_while(|_| !interrupt::requested()) {
        let tolerance = tolerance(job, episode)?;
        let mut found = FaultResult::empty(episode.name.clone(), tolerance.tolerates_each());
        let size = (episode.replicas(), episode.state_bytes().unwrap_or(0));
        found.not_measured = refusal(job, place, episode)?.or_else(|| failures.skip(size));
        if found.not_measured.is_none() {
            let mut run = EpisodeRun {
                job,
                tolerance: &tolerance,
                folder,
                progress,
                found: &mut found,
                result,
                evaluated: EvaluatedCycles::default(),
                is_safe: true,
            };
            let ended = run.measure();
            let evaluated = run.evaluated;
            found.cycles = evaluated.each(|cycle| Some(cycle.result.clone()));
            if !evaluated.all.is_empty() {
                found.tolerated = evaluated.is_tolerated();
                let cycles = evaluated.all.into_iter().map(|cycle| cycle.seen.record).collect();
                record.episodes.push(EpisodeRecord { name: episode.name.clone(), cycles });
            }
            keep_one_timeline(&mut found.cycles);
            failures.record_start(
                &episode.name,
                size,
                ended.as_ref().is_err_and(EventError::precedes_events),
            );
            match ended {
                Err(EventError::Violations(safety, failure)) => {
                    if let Some(why) = failure.filter(|_| !interrupt::requested()) {
                        failures.add(&found.fault, why);
                    }
                    let mut safety = Safety { checked: true, ..*safety };
                    found.note_check(&mut safety);
                    result.safety.include(safety);
                }
                // An interrupted episode has not failed.
                _ if interrupt::requested() && (ended.is_err() || found.cycles.is_empty()) => break,
                Ok(()) => {}
                // An unsupported event is only reported, but a cluster that fails makes the pair fail.
                Err(error) => {
                    let had_no_effect =
                        matches!(error, EventError::NoFlushAffected) && tolerance.promises_disks;
                    if had_no_effect || matches!(error, EventError::Run(_) | EventError::Overloaded) {
                        failures.add(&found.fault, error.to_string());
                    }
                    found.not_measured = Some(error.to_string());
                }
            }
        }
        result.faults.push(found);
    }
    conclude(failures.describe(), result);
    Ok(())
}

fn conclude(mut failure: Option<String>, row: &mut ScenarioResult) {
    row.metrics = fault_metrics_of_scenario(&row.faults);
    let has = |quantity| row.metrics.iter().any(|metric| metric.key.is(quantity));
    if row.exact.is_none() && has(metric::SNAPSHOT_BYTES_SENT) && !has(metric::LEADER_CPU_NS) {
        let why = "replicas share a thread, so all of them stall while one copies its state: add `--place processes`";
        row.disturbed.push(why.into());
    }
    let reasons: Option<Vec<&String>> = row.faults.iter().map(|fault| fault.not_measured.as_ref()).collect();
    if let Some([why, ..]) = reasons.as_deref().filter(|_| failure.is_none() && !interrupt::requested()) {
        failure = Some(format!("nothing was measured: {why}"));
    }
    if let Some(reason) = failure {
        row.outcome = Outcome::Failed { reason };
    } else if interrupt::requested() {
        row.outcome = Outcome::Interrupted;
    }
}

/// Returns how many clusters of an episode exist at once, of which only one has load. An update that gossip has lost stays open
/// until its timeout, and its idle cluster waits for that while the next cycles run.
pub(crate) fn clusters_at_once(job: &Job) -> usize {
    const GOSSIP_CLUSTERS: usize = 3;
    let may_wait = job.protocol.descriptor().order == Order::Set
        && job.is_in_this_process()
        && job.scenario.network.base_port.is_none();
    if may_wait { GOSSIP_CLUSTERS } else { 1 }
}

/// The state of one episode while its clusters run.
struct EpisodeRun<'a> {
    job: &'a Job,
    tolerance: &'a Tolerance<'a>,
    folder: &'a Path,
    progress: &'a Progress,
    found: &'a mut FaultResult,
    result: &'a mut ScenarioResult,
    evaluated: EvaluatedCycles,
    is_safe: bool,
}

impl EpisodeRun<'_> {
    /// Runs all cycles, and stops at the first that does not complete. In that case there are no metrics, because the
    /// earlier cycles' metrics would be mistaken for those of all cycles.
    fn measure(&mut self) -> Result<(), EventError> {
        let job = self.job;
        let tolerance = self.tolerance;
        let episode = self.tolerance.episode;
        let (bandwidth, costs) = match &episode.load.clock {
            Clock::Real => {
                self.in_real_time()?;
                (job.scenario.network.bandwidth_bytes_per_s, Vec::new())
            }
            Clock::Virtual { topology, clients } => {
                let mut simulated = SimulatedEpisode::new(job, tolerance, topology, *clients)?;
                for index in 0..episode.repeats {
                    let seed = job.scenario.seed.wrapping_add(index as u64);
                    self.progress.step(&format!("{}, seed {seed}", episode.name));
                    let evaluated =
                        self.check(simulated.run(index, true).map_err(|error| error.with_seed(seed))?);
                    self.evaluated.include(evaluated);
                }
                let costs = simulated.measure_change_costs()?.map(|(run, costs)| (self.check(run), costs));
                self.result.exact.get_or_insert_default().events += simulated.events;
                (simulated.bandwidth, costs.map(|(_, costs)| costs).unwrap_or_default())
            }
        };
        if self.is_safe {
            self.evaluated.check_health()?;
            self.found.metrics = self.evaluated.metrics(episode, bandwidth);
            self.found.metrics.extend(costs);
        }
        Ok(())
    }

    fn in_real_time(&mut self) -> Result<(), EventError> {
        let job = self.job;
        let tolerance = self.tolerance;
        let episode = self.tolerance.episode;
        // A fault leaves effects that cannot be observed, such as a broadcast tree that has not healed, so each cycle
        // gets a new cluster. Servers take seconds to start, so those with a log are reused: their logs show when all
        // nodes have caught up.
        let shows_its_health = job.protocol.descriptor().order == Order::Total;
        let is_reused =
            is_server(&*job.protocol) && shows_its_health && episode.procedures().next().is_none();
        let per_cluster = if is_reused { episode.repeats } else { 1 };
        let mut cluster_traces: Vec<ClusterTrace> = Vec::new();
        let firsts: Vec<usize> = (0..episode.repeats).step_by(per_cluster).collect();
        'cycles: for firsts in firsts.chunks(clusters_at_once(job)) {
            let mut cycled = Vec::new();
            for &first in firsts.iter().take_while(|_| !interrupt::requested()) {
                let cycles = first..first + per_cluster;
                let fsync = &mut self.result.fsync;
                cycled.push(real_time::run(job, tolerance, cycles, self.folder, self.progress, fsync));
                if cycled.last().is_some_and(Result::is_err) {
                    break;
                }
            }
            for cluster in cycled {
                match cluster.and_then(|cluster| real_time::finish(cluster, tolerance, self.progress)) {
                    Ok((run, cluster_trace)) => {
                        let evaluated = self.check(run);
                        self.evaluated.include(evaluated);
                        cluster_traces.push(cluster_trace);
                    }
                    Err(error @ EventError::Violations(..)) => return Err(error),
                    // Earlier clusters keep their numbers.
                    Err(_) if interrupt::requested() => break 'cycles,
                    // Occasionally a fault meets no flush, and the cycle is skipped. If that happens in the first cycle,
                    // the system may never flush, and is not tried again.
                    Err(EventError::NoFlushAffected) if !cluster_traces.is_empty() => {}
                    Err(error) => return Err(error),
                }
            }
        }
        if !self.is_safe {
            return Ok(());
        }
        let waited = CoreUse::disturbance(
            &cluster_traces.iter().map(|cluster_trace| cluster_trace.waited_share).collect::<Vec<_>>(),
        );
        if let Some(why) = waited.filter(|_| self.result.disturbed.is_empty()) {
            self.result.disturbed.push(format!("in {}, {why}", episode.name));
        }
        real_time::write_failover(job, &episode.name, self.folder, &self.evaluated, &cluster_traces)
    }

    /// Records a cluster's safety check immediately, so that a later failing cycle cannot hide this cluster's
    /// violations.
    fn check(&mut self, ClusterRun { evaluated, mut safety }: ClusterRun) -> EvaluatedCycles {
        self.is_safe &= safety.violations.is_empty();
        self.found.note_check(&mut safety);
        self.result.safety.include(safety);
        evaluated
    }
}
