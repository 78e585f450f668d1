//! Runs episodes in virtual time. Each cycle has its own seed and cluster, and nothing is sampled.

use std::time::Duration;

use consensus_bench_data::metric;
use consensus_bench_data::results::{Metric, Safety};
use consensus_bench_data::scenario::Episode;
use protocol_core::{
    Action, AppliedLog, Change, ChangeError, DiskSeen, MessageKind, Observation, ReplicaId, SimulationSpec,
    Standing, Traffic,
};
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

use super::cycle::{CycleSpec, fault_offset};
use super::error::EventError;
use super::journal::Journal;
use super::judged::{ClusterRun, EvaluatedCycles};
use super::links::HealMode;
use super::loaded_cluster::{LoadedCluster, WatchConfig};
use super::quorum::false_acknowledgements;
use super::requests::{ClusterRequests, lost_writes};
use super::tolerance::Tolerance;
use super::virtual_load::VirtualLoad;
use crate::control::max_delivered;
use crate::job::Job;
use crate::measure::procedure_floor;
use crate::runner::RunError;
use crate::virtual_time::simulate;
use crate::virtual_time::simulated::{spec, uniform_delay};

const CONFIG: WatchConfig = WatchConfig {
    poll_interval: Duration::from_millis(1),
    operator_poll_interval: Duration::from_micros(50),
    catch_up_poll_interval: Some(Duration::from_micros(100)),
    is_real: false,
    limit: Duration::from_secs(60),
    restart_timeout: Duration::from_secs(10),
    is_server: false,
    heal_mode: HealMode::AllAtOnce,
};
/// The wait after the first answer, by which the requests that waited for the first leader have been answered.
const STARTUP_DELAY: Duration = Duration::from_millis(100);
/// The link bandwidth for state transfers if the topology specifies none: 1 Gbit/s.
const DEFAULT_BYTES_PER_S: f64 = 125e6;

/// An episode on a topology.
pub(super) struct SimulatedEpisode<'a> {
    job: &'a Job,
    tolerance: &'a Tolerance<'a>,
    spec: SimulationSpec,
    clients: usize,
    /// The bandwidth of the fastest link between two replicas, if a state is transferred. No transfer can be faster.
    pub(super) bandwidth: Option<f64>,
    /// The bandwidth of the slowest link, which determines the time limit for a transfer.
    min_bandwidth: Option<f64>,
    /// The number of events in all simulations so far.
    pub(super) events: u64,
}

impl<'a> SimulatedEpisode<'a> {
    pub(super) fn new(
        job: &'a Job,
        tolerance: &'a Tolerance<'a>,
        topology: &str,
        clients: usize,
    ) -> Result<Self, RunError> {
        let episode = tolerance.episode;
        let mut spec = spec(job, topology, episode.replicas(), job.scenario.seed)?;
        let mut rates = Vec::new();
        for (from, links) in spec.links.iter_mut().enumerate().filter(|_| episode.state_bytes().is_some()) {
            for (to, link) in links.iter_mut().enumerate() {
                let rate = *link.bandwidth.get_or_insert(DEFAULT_BYTES_PER_S);
                // A replica never transfers a state to itself.
                rates.extend((from != to).then_some(rate));
            }
        }
        rates.sort_by(f64::total_cmp);
        let min_bandwidth = rates.first().copied();
        let bandwidth = rates.last().copied();
        Ok(SimulatedEpisode { job, tolerance, spec, clients, bandwidth, min_bandwidth, events: 0 })
    }

    /// Returns the reason why the simulation does not support one of the faults, or `None` if it supports all.
    pub(super) fn refusal(&self) -> Result<Option<String>, RunError> {
        for action in self.tolerance.episode.faults().filter_map(|event| event.on_replica(ReplicaId(0))) {
            if let Err(error) = simulate(&*self.job.protocol, &self.spec)?.act(action) {
                return Ok(Some(error.to_string()));
            }
        }
        Ok(None)
    }

    /// Runs one cycle. Its seed determines elections, losses, the clients' offsets, and the moment of a fault.
    pub(super) fn run(&mut self, index: usize, is_loaded: bool) -> Result<ClusterRun, EventError> {
        let job = self.job;
        let episode = self.tolerance.episode;
        let seed = self.spec.seed.wrapping_add(index as u64);
        let spec = SimulationSpec { seed, ..self.spec.clone() };
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        let has_operator = episode.procedures().next().is_some();
        let offset = fault_offset(episode, spec.timing, seed);
        let rate_per_s = episode.load.rate_per_s;
        let mut load =
            VirtualLoad::start(&*job.protocol, &spec, &job.scenario, self.clients, rate_per_s, &mut random)?;
        // The first replicas start before the others, so some messages have already gone to replicas that were down.
        let at_launch = load.clients.simulation.sent().to_down();
        if has_operator { load.pass(spec.timing.election_max) } else { await_service(&mut load) }?;
        if !is_loaded {
            load.stop_sending();
        }
        let seen = CycleSpec { index, offset, bandwidth: self.min_bandwidth }.run(&mut load, self.tolerance);
        let cycles = seen.as_ref().map_or(&[][..], std::slice::from_ref);
        let violations =
            false_acknowledgements(self.tolerance, &load.journal, cycles, &load.sent, Some(seed));
        let submitted = load.clients.submitted();
        let acknowledged = load.acknowledged();
        let found = Safety { violations, submitted, acknowledged, ..Safety::default() };
        let seen = seen.map_err(|error| error.or_violations(&found))?;
        let work = load.clients.simulation.observe().total();
        let to_down = load.clients.simulation.sent().to_down();
        let mut safety = load.end().map_err(|error| EventError::from(error).or_violations(&found))?;
        safety.violations.splice(..0, found.violations);
        self.events += load.clients.simulation.events();
        let lost = if safety.lost > 0 { lost_writes(&load.sent, &load.audit()?) } else { Vec::new() };
        let requests = ClusterRequests::new(job, load.trace(), lost);
        let mut evaluated = EvaluatedCycles::new(self.tolerance, vec![seen], &requests, Some(seed));
        let to_down = Traffic {
            messages: to_down.messages - at_launch.messages,
            bytes: to_down.bytes - at_launch.bytes,
        };
        evaluated.work.push((work, to_down));
        Ok(ClusterRun { evaluated, safety })
    }

    /// Measures the messages of a single change and their floors in an extra cycle without load. Returns `None` for
    /// other episodes.
    pub(super) fn measure_change_costs(&mut self) -> Result<Option<(ClusterRun, Vec<Metric>)>, EventError> {
        let Episode { events, members, .. } = self.tolerance.episode;
        let procedure = if let [event] = &events[..] { event.procedure() } else { None };
        let Some((messages, delays)) = procedure.and_then(|one| procedure_floor(one, *members as u64)) else {
            return Ok(None);
        };
        let run = self.run(0, false)?;
        let changes = run.evaluated.all.iter().filter_map(|cycle| cycle.seen.change);
        let sent: u64 = changes.map(|change| change.sent.of(MessageKind::Protocol).messages).sum();
        let mut metrics = vec![
            Metric::exact(metric::MESSAGES_PER_CHANGE, sent as f64),
            Metric::exact(metric::MESSAGES_PER_CHANGE_FLOOR, messages as f64),
        ];
        metrics.extend(
            uniform_delay(&self.spec).map(|ns| Metric::exact(metric::CHANGED_NS_FLOOR, (delays * ns) as f64)),
        );
        Ok(Some((run, metrics)))
    }
}

fn await_service(load: &mut VirtualLoad) -> Result<(), RunError> {
    while load.acknowledged() == 0 {
        if Duration::from_nanos(load.now_ns()) >= CONFIG.limit {
            return Err(RunError::NoFirstCommit(CONFIG.limit));
        }
        load.pass(CONFIG.poll_interval)?;
    }
    load.pass(STARTUP_DELAY)
}

impl LoadedCluster for VirtualLoad {
    fn config(&self) -> WatchConfig {
        CONFIG
    }

    fn now_ns(&self) -> u64 {
        self.clients.now().0
    }

    fn pass(&mut self, time: Duration) -> Result<(), RunError> {
        self.advance(time.as_nanos() as u64);
        Ok(())
    }

    fn observe(&self) -> Result<Observation, RunError> {
        Ok(self.clients.simulation.observe())
    }

    fn perform(&mut self, actions: &[Action]) -> Result<(), EventError> {
        Ok(actions.iter().try_for_each(|&action| self.clients.simulation.act(action))?)
    }

    fn journal(&mut self) -> &mut Journal {
        &mut self.journal
    }

    fn change(&mut self, at: ReplicaId, change: Change) -> Result<Result<(), ChangeError>, RunError> {
        Ok(self.clients.simulation.change(at, change))
    }

    fn standing(&self, id: ReplicaId) -> Result<Standing, RunError> {
        Ok(self.clients.simulation.standing(id))
    }

    fn disk_seen(&self, id: ReplicaId) -> Result<DiskSeen, RunError> {
        Ok(self.clients.simulation.disk_seen(id))
    }

    fn audit(&self) -> Result<Vec<(ReplicaId, AppliedLog)>, RunError> {
        Ok(self.clients.simulation.audit())
    }

    fn acknowledged(&self) -> u64 {
        VirtualLoad::acknowledged(self)
    }

    fn writes_served(&self, now: &Observation) -> u64 {
        max_delivered(now)
    }
}
