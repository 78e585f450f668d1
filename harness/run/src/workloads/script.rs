//! The steps from which the script of a path is made.

use std::collections::BTreeMap;
use std::time::Duration;

use consensus_bench_data::results::Safety;
use protocol_core::{
    Change, Costs, Descriptor, DiskFault, Fault, Members, MessageKind, Observation, Order, ReplicaId,
    SimulationSpec, Standing, Traffic,
};
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::control::{live_leader, max_delivered};
use crate::job::Job;
use crate::runner::RunError;
use crate::virtual_time::churn::all_suspect;
use crate::virtual_time::simulated::{NEVER, spec};
use crate::virtual_time::{VirtualClients, meter};

/// The jitter of every link in a varied run. Without it, the order in which a replica addresses its peers would decide
/// every tie in the same way under all seeds.
const JITTER: Duration = Duration::from_micros(25);
/// The longest random pause. It is longer than the usual timers, so that a script meets them in every phase.
const LONGEST_PAUSE: Duration = Duration::from_secs(1);
/// The first and the longest interval at which a wait checks its condition.
const FIRST_POLL: Duration = Duration::from_millis(1);
const LONGEST_POLL: Duration = Duration::from_millis(64);
/// The least time for which a varied run watches a replica catch up. If the load ended with the catch-up, the phase of a
/// timer would decide the number of requests, and so every count.
const CATCH_UP_WINDOW: Duration = Duration::from_millis(350);
/// A protocol whose members do not all notice a crash within this time counts as one without a failure detector.
const DETECTION_LIMIT: Duration = Duration::from_secs(60);
/// The virtual time after which a wait fails.
const WAIT_LIMIT: Duration = Duration::from_secs(120);
/// The clients' timeout for gossip, which may miss a replica and then never answers.
const GOSSIP_TIMEOUT: Duration = Duration::from_secs(10);

/// The result of a step.
pub(super) type Played = Result<(), RunError>;

/// The safety check with which a script ends.
#[derive(Clone, Copy)]
pub(super) enum Check {
    /// The cluster first idles, so that what its timers do is seen too.
    Whole,
    /// The check comes as soon as the logs are complete.
    Brief,
    /// Another run with the same history is checked.
    Skipped,
}

/// The network and the disks of a cluster.
#[derive(Clone, Copy, Debug)]
pub(super) struct Site {
    pub(super) topology: &'static str,
    /// The duration of a flush. With it, replicas hold entries that are not durable yet, as they do on a real disk.
    pub(super) flush: Duration,
}

/// A cluster with its clients.
pub(super) struct Script {
    clients: VirtualClients,
    is_varied: bool,
    pauses: ChaCha8Rng,
    pub(super) descriptor: Descriptor,
    pub(super) payload_bytes: usize,
    /// Whether replicas compact their logs on request.
    pub(super) compacts: bool,
    /// The requests that were acknowledged since `forget_answers`, and their total time.
    pub(super) acknowledged: u64,
    waited_ns: u64,
    /// The number of catch-ups in a varied run, and their total time.
    catch_ups: u64,
    catch_ups_ns: u64,
    /// The time in which all members noticed a crash, if a varied run has waited for that.
    pub(super) detection_ns: Option<u64>,
    /// The size at which the path is taken, or 0 if it has none.
    pub(super) size: usize,
    /// Whether the protocol has kept the situation from reaching that size.
    pub(super) misses_size: bool,
    /// The traffic of the measured part by kind of message, if the path has a size.
    pub(super) traffic: BTreeMap<&'static str, Traffic>,
}

impl Script {
    /// Launches the job's cluster, and waits until it serves. A varied run has jitter, and begins after a random pause.
    pub(super) fn start(job: &Job, site: Site, is_varied: bool) -> Result<Script, RunError> {
        let costs = Costs { fsync_ns: site.flush.as_nanos() as f64, ..Costs::default() };
        let mut spec =
            SimulationSpec { costs, ..spec(job, site.topology, job.scenario.replicas, job.scenario.seed)? };
        if is_varied {
            let between_replicas = spec.links.iter_mut().flatten().filter(|link| !link.delay.is_zero());
            between_replicas.for_each(|link| link.jitter += JITTER);
        }
        let mut script = Script {
            clients: VirtualClients::start(&*job.protocol, &spec, job.scenario.payload_bytes)?,
            pauses: ChaCha8Rng::seed_from_u64(job.scenario.seed),
            descriptor: job.protocol.descriptor(),
            compacts: job.protocol.supports(&Change::Compact { state_bytes: 0 }),
            acknowledged: 0,
            waited_ns: 0,
            catch_ups: 0,
            catch_ups_ns: 0,
            detection_ns: None,
            is_varied,
            payload_bytes: job.scenario.payload_bytes,
            size: 0,
            misses_size: false,
            traffic: BTreeMap::new(),
        };
        script.pass(spec.timing.election_max);
        if is_varied {
            script.pause();
        }
        script.wait_under_load("no request was acknowledged", |script| script.acknowledged > 0)?;
        script.drain()?;
        Ok(script)
    }

    /// Runs the part of the script whose costs count.
    pub(super) fn measure(&mut self, part: impl FnOnce(&mut Script) -> Played) -> Played {
        self.forget_answers();
        let before = self.traffic_so_far();
        meter::switch_on(&*self.clients.simulation);
        let played = part(self);
        meter::switch_off(&*self.clients.simulation, self.clients.checker_bytes);
        self.traffic = self.traffic_so_far();
        for (kind, sent) in &mut self.traffic {
            let earlier = before.get(kind).copied().unwrap_or_default();
            sent.messages -= earlier.messages;
            sent.bytes -= earlier.bytes;
        }
        played
    }

    fn traffic_so_far(&self) -> BTreeMap<&'static str, Traffic> {
        if self.size == 0 {
            return BTreeMap::new();
        }
        let all = self.observe().total();
        let mut traffic: BTreeMap<_, _> =
            self.clients.simulation.sent().by_variant().iter().copied().collect();
        if traffic.is_empty() {
            traffic.insert("protocol", all.of(MessageKind::Protocol));
        }
        traffic.insert("heartbeat", all.of(MessageKind::Heartbeat));
        traffic.insert("state transfer", all.of(MessageKind::StateTransfer));
        traffic.insert("control", all.of(MessageKind::Control));
        traffic
    }

    /// Ends the script unless its situation has reached its size. That is no failure, because a protocol may bound it.
    pub(super) fn require_size(&mut self, is_reached: bool) -> Played {
        self.misses_size = !is_reached;
        require(is_reached, "the size was not reached")
    }

    /// Returns the number of unanswered requests.
    pub(super) fn open(&self) -> usize {
        self.clients.open()
    }

    /// Injects a fault into a disk. Returns `false` if the simulation has no such faults.
    pub(super) fn break_disk(&mut self, id: ReplicaId, fault: DiskFault) -> bool {
        self.clients.simulation.break_disk(id, fault).is_ok()
    }

    /// Returns whether the fault of a disk has held up a flush.
    pub(super) fn has_held_a_flush(&self, id: ReplicaId) -> bool {
        self.clients.simulation.disk_seen(id).held > 0
    }

    /// Cuts all links from and to a replica.
    pub(super) fn cut_off(&mut self, id: ReplicaId) -> Played {
        for peer in self.replicas().into_iter().filter(|&peer| peer != id) {
            self.inject(Fault::Cut { from: id, to: peer })?;
            self.inject(Fault::Cut { from: peer, to: id })?;
        }
        Ok(())
    }

    /// Runs a part of the script whose requests stay out of the mean response time.
    pub(super) fn without_waits(&mut self, part: impl FnOnce(&mut Script) -> Played) -> Played {
        let before = (self.acknowledged, self.waited_ns);
        let played = part(self);
        (self.acknowledged, self.waited_ns) = before;
        played
    }

    /// Returns the mean response time of some bursts of this size.
    pub(super) fn usual_wait_ns(&mut self, burst: usize) -> Result<Option<u64>, RunError> {
        self.forget_answers();
        self.commit(4, burst).map(|()| self.mean_wait_ns())
    }

    fn forget_answers(&mut self) {
        self.acknowledged = 0;
        self.waited_ns = 0;
    }

    /// Returns the mean response time of the answers that are not forgotten, or `None` if there are none.
    pub(super) fn mean_wait_ns(&self) -> Option<u64> {
        self.waited_ns.checked_div(self.acknowledged)
    }

    /// Returns the mean time that replicas took to catch up, or `None` unless a varied run has waited for any.
    pub(super) fn mean_catch_up_ns(&self) -> Option<u64> {
        self.catch_ups_ns.checked_div(self.catch_ups)
    }

    /// Checks the replicas' logs and the clients' reads. This must be the last call.
    pub(super) fn check(&mut self, check: Check) -> Result<Safety, RunError> {
        match check {
            Check::Whole => self.clients.check(),
            Check::Brief => self.clients.check_briefly(),
            Check::Skipped => Ok(Safety::default()),
        }
    }

    pub(super) fn observe(&self) -> Observation {
        self.clients.simulation.observe()
    }

    pub(super) fn standing(&self, id: ReplicaId) -> Standing {
        self.clients.simulation.standing(id)
    }

    pub(super) fn replicas(&self) -> Members {
        ReplicaId::all(self.observe().replicas.len()).collect()
    }

    pub(super) fn leader(&self) -> Result<ReplicaId, RunError> {
        live_leader(&self.observe()).ok_or(RunError::NoLeader(Duration::ZERO))
    }

    /// Returns the last replica that does not lead.
    pub(super) fn follower(&self) -> ReplicaId {
        let leader = self.observe().leader;
        self.replicas().into_iter().rfind(|&id| Some(id) != leader).unwrap_or(ReplicaId(0))
    }

    pub(super) fn inject(&mut self, fault: Fault) -> Played {
        Ok(self.clients.simulation.inject(fault)?)
    }

    pub(super) fn change(&mut self, at: ReplicaId, change: Change) -> Played {
        self.clients.simulation.change(at, change).map_err(|error| RunError::Failed(error.to_string()))
    }

    /// Sends `count` requests at once.
    pub(super) fn send(&mut self, count: usize) {
        (0..count).for_each(|_| self.send_in(Duration::ZERO));
    }

    /// Sends `count` requests that are not retried after a timeout.
    pub(super) fn send_with_timeout(&mut self, count: usize, timeout: Duration) {
        let now = self.clients.now();
        (0..count).for_each(|_| self.clients.send(now, now + timeout));
    }

    /// Sends a request after a delay.
    pub(super) fn send_in(&mut self, delay: Duration) {
        let at = self.clients.now() + delay;
        let deadline = if self.descriptor.order == Order::Set { at + GOSSIP_TIMEOUT } else { NEVER };
        self.clients.send(at, deadline);
    }

    /// Sends the next request. A read goes to `reader`. Returns whether it was a read.
    pub(super) fn write_or_read_at(&mut self, reader: ReplicaId) -> Result<bool, RunError> {
        if !self.clients.next_is_read() {
            self.send(1);
            return Ok(false);
        }
        self.send_to(reader).map(|()| true)
    }

    /// Sends the next request to this replica first.
    pub(super) fn send_to(&mut self, first: ReplicaId) -> Played {
        require(self.clients.send_to(first, self.clients.now(), NEVER), "clients cannot ask a follower")
    }

    /// Lets virtual time pass.
    pub(super) fn pass(&mut self, time: Duration) {
        self.clients.simulation.run_until(self.clients.now() + time);
        for answered in self.clients.take_answers().iter().filter(|answered| answered.outcome.is_ok()) {
            self.acknowledged += 1;
            self.waited_ns += answered.answered.0 - answered.submitted.0;
        }
    }

    /// Lets a random time pass, which depends only on the seed.
    pub(super) fn pause(&mut self) {
        let time = self.pauses.random_range(Duration::ZERO..LONGEST_PAUSE);
        self.pass(time);
    }

    /// Adds a delay and a share of lost packets to all links from and to a replica.
    pub(super) fn degrade_links_of(&mut self, id: ReplicaId, extra_delay: Duration, loss: f64) -> Played {
        for other in self.replicas().into_iter().filter(|&other| other != id) {
            for (from, to) in [(other, id), (id, other)] {
                self.inject(Fault::Degrade { from, to, extra_delay, loss })?;
            }
        }
        Ok(())
    }

    /// Sends `rounds` bursts of requests, each after the previous one was answered.
    pub(super) fn send_bursts(&mut self, rounds: usize, burst: usize) -> Played {
        for _ in 0..rounds {
            self.send(burst);
            self.drain()?;
        }
        Ok(())
    }

    /// Sends bursts like `send_bursts`, and fails if no request was acknowledged.
    pub(super) fn commit(&mut self, rounds: usize, burst: usize) -> Played {
        let before = self.acknowledged;
        self.send_bursts(rounds, burst)?;
        require(self.acknowledged > before, "no request was acknowledged")
    }

    /// Waits until no request is open.
    pub(super) fn drain(&mut self) -> Played {
        self.wait("a request got no answer", |script| Ok(script.clients.open() == 0))
    }

    /// Waits until a replica has applied as much as the most advanced one has now. Registers have no order, so for them
    /// it only serves some requests.
    pub(super) fn catch_up(&mut self, id: ReplicaId) -> Played {
        if self.descriptor.order != Order::Total {
            return self.commit(1, 16);
        }
        let most = max_delivered(&self.observe());
        let began = self.clients.now();
        let mut ended = None;
        self.wait_under_load("a replica did not catch up", |script| {
            let now = script.clients.now();
            if script.observe().replicas[id.index()].delivered >= most {
                ended.get_or_insert(now);
            }
            ended.is_some() && (!script.is_varied || now >= began + CATCH_UP_WINDOW)
        })?;
        if let Some(ended) = ended.filter(|_| self.is_varied) {
            self.catch_ups += 1;
            self.catch_ups_ns += ended.0 - began.0;
        }
        Ok(())
    }

    /// Crashes a member for good, and records when all others have noticed. Only a varied run does so, because the phases of
    /// timers decide that time.
    pub(super) fn time_detection(&mut self, member: ReplicaId) -> Played {
        if !self.is_varied {
            return Ok(());
        }
        self.pause();
        self.inject(Fault::Crash(member))?;
        let crashed = self.clients.now();
        while self.detection_ns.is_none() && self.clients.now() < crashed + DETECTION_LIMIT {
            self.pass(LONGEST_POLL);
            let waited_ns = self.clients.now().0 - crashed.0;
            self.detection_ns = all_suspect(&self.observe(), &[member]).then_some(waited_ns);
        }
        Ok(())
    }

    /// Waits like `wait`, and keeps one request open. Many protocols repair a replica only when there is new work.
    pub(super) fn wait_under_load(
        &mut self,
        failure: &str,
        mut is_done: impl FnMut(&Script) -> bool,
    ) -> Played {
        self.wait(failure, |script| {
            let is_done = is_done(script);
            if !is_done {
                script.keep_one_open();
            }
            Ok(is_done)
        })
    }

    /// Sends a request unless one is open.
    pub(super) fn keep_one_open(&mut self) {
        self.send(usize::from(self.clients.open() == 0));
    }

    /// Lets time pass until `is_done`, or fails with `failure`.
    pub(super) fn wait(
        &mut self,
        failure: &str,
        mut is_done: impl FnMut(&mut Script) -> Result<bool, RunError>,
    ) -> Played {
        let limit = self.clients.now() + WAIT_LIMIT;
        let mut poll = FIRST_POLL;
        while !is_done(self)? {
            if self.clients.now() >= limit {
                return Err(RunError::Failed(format!("{failure} within {WAIT_LIMIT:?} of virtual time")));
            }
            self.pass(poll);
            poll = LONGEST_POLL.min(2 * poll);
        }
        Ok(())
    }
}

/// Fails unless a path's situation has occurred.
pub(super) fn require(has_occurred: bool, otherwise: &str) -> Played {
    if has_occurred { Ok(()) } else { Err(RunError::Failed(otherwise.into())) }
}
