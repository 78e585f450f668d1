//! A test client for a cluster in real time. It records the answers, and compares them with the commands that the
//! replicas have applied.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use consensus_bench_owned::Temporary;
use protocol_core::{
    Answers, AppliedLog, Cluster, Command, CommandId, Committed, Fault, IdSet, LaunchSpec, Observation,
    Protocol, ReplicaId, Reply, Request, StorageSpec, SubmitError,
};

use super::deduplicates;
use super::failure::{Clock, brief, record_wait};

/// The interval at which the cluster is polled. A check gives up after `MAX_IDLE_POLLS` polls without any delivery, or after
/// `MAX_POLLS` polls if replicas keep delivering but the condition never holds.
const POLL_INTERVAL: Duration = Duration::from_millis(5);
const MAX_IDLE_POLLS: usize = 6_000;
const MAX_POLLS: usize = 20 * MAX_IDLE_POLLS;

/// The size of each command's payload.
pub const PAYLOAD_BYTES: u64 = 128;

/// The timeout of a request, which is longer than any fault in these checks.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

type Outcome = Result<Committed, SubmitError>;

/// The outcome of each command, with the time at which the client received it.
#[derive(Default)]
pub struct Answered {
    outcomes: Mutex<BTreeMap<CommandId, (Instant, Outcome)>>,
}

impl Answers for Answered {
    fn answer(&self, id: CommandId, outcome: Outcome) {
        let now = Instant::now();
        let twice = self.outcomes.lock().unwrap().insert(id, (now, outcome));
        assert!(twice.is_none(), "{id:?} was answered twice");
    }
}

/// A cluster with a client that gives every command a new id.
pub struct Bench {
    pub cluster: Arc<dyn Cluster>,
    answered: Arc<Answered>,
    sent: Mutex<Vec<Instant>>,
    /// Whether the protocol has no leader. The checks then treat the first replica as the leader.
    leaderless: bool,
    /// Whether the protocol removes duplicate commands itself, and so never commits a command twice.
    deduplicates: bool,
    spec: LaunchSpec,
    /// The number of resubmissions before the latest relaunch.
    earlier_resubmissions: u64,
    _folder: Option<Temporary>,
}

impl Bench {
    pub async fn launch(protocol: &dyn Protocol, spec: LaunchSpec) -> Self {
        Bench {
            cluster: protocol.launch(spec.clone()).await.unwrap(),
            answered: Arc::default(),
            sent: Mutex::default(),
            leaderless: !protocol.descriptor().has_leader(spec.replicas, &spec.settings),
            deduplicates: deduplicates(protocol),
            spec,
            earlier_resubmissions: 0,
            _folder: None,
        }
    }

    /// Launches a cluster with its logs in a temporary folder, which is removed with the bench.
    pub async fn launch_on_disk(protocol: &dyn Protocol, spec: LaunchSpec) -> Self {
        let folder = Temporary::folder().unwrap();
        let storage = StorageSpec::Wal { folder: folder.path().into() };
        let bench = Bench::launch(protocol, LaunchSpec { storage, ..spec }).await;
        Bench { _folder: Some(folder), ..bench }
    }

    /// Stops the cluster, and launches it again from its logs. The client keeps its state.
    pub async fn relaunch(&mut self, protocol: &dyn Protocol) {
        self.cluster.stop().await;
        self.earlier_resubmissions += self.cluster.observe().resubmissions;
        self.cluster = protocol.launch(self.spec.clone()).await.unwrap();
    }

    /// Submits this many commands at once, without waiting, and returns their ids.
    pub fn submit(&self, count: u64) -> std::ops::Range<u64> {
        self.submit_for(count, REQUEST_TIMEOUT)
    }

    /// Submits this many commands with the timeout `patience`, and returns their ids.
    pub fn submit_for(&self, count: u64, patience: Duration) -> std::ops::Range<u64> {
        let mut sent = self.sent.lock().unwrap();
        let first = sent.len() as u64;
        for id in (first..first + count).map(CommandId) {
            let now = Instant::now();
            sent.push(now);
            let reply = Reply::new(id, self.answered.clone());
            let command = Command::new(id, &id.0.to_be_bytes().repeat(PAYLOAD_BYTES as usize / 8));
            self.cluster.submit(Request::new(command, now, now + patience, reply));
        }
        first..first + count
    }

    /// Submits commands until `count` more are acknowledged. Other commands may stay pending as long as a fault lasts.
    pub async fn progress(&self, what: &str, count: u64) {
        let before = self.acknowledged().len();
        self.until(what, |_| {
            self.submit(5);
            self.acknowledged().len() >= before + count
        })
        .await;
    }

    /// Waits until every command submitted so far has succeeded or failed.
    pub async fn all_answered(&self) {
        let submitted = self.sent.lock().unwrap().len() as u64;
        self.outcomes(0..submitted).await;
    }

    /// Waits until each of these commands is answered, and returns their latencies and outcomes.
    pub async fn outcomes(&self, ids: std::ops::Range<u64>) -> Vec<(Duration, Outcome)> {
        self.until("an answer to every command", |_| {
            let outcomes = self.answered.outcomes.lock().unwrap();
            ids.clone().all(|id| outcomes.contains_key(&CommandId(id)))
        })
        .await;
        let outcomes = self.answered.outcomes.lock().unwrap();
        let sent = self.sent.lock().unwrap();
        ids.map(|id| {
            let (answered, outcome) = outcomes[&CommandId(id)];
            (answered - sent[id as usize], outcome)
        })
        .collect()
    }

    /// Submits this many commands and waits until all are committed.
    pub async fn commit(&self, count: u64) -> Vec<(Duration, Committed)> {
        let outcomes = self.outcomes(self.submit(count)).await;
        outcomes
            .into_iter()
            .map(|(took, outcome)| (took, outcome.expect("a command was not committed")))
            .collect()
    }

    /// Returns the commands acknowledged so far.
    pub fn acknowledged(&self) -> IdSet {
        let outcomes = self.answered.outcomes.lock().unwrap();
        outcomes.iter().filter(|(_, (_, outcome))| outcome.is_ok()).map(|(&id, _)| id).collect()
    }

    pub async fn until(&self, what: &str, holds: impl Fn(&Observation) -> bool) {
        let mut idle = 0;
        let mut delivered = 0;
        for _ in 0..MAX_POLLS {
            let seen = self.cluster.observe();
            if holds(&seen) {
                return;
            }
            let now = seen.replicas.iter().map(|replica| replica.delivered).sum();
            idle = if now == delivered { idle + 1 } else { 0 };
            if idle > MAX_IDLE_POLLS {
                break;
            }
            delivered = now;
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        panic!("expected {what}, but that did not happen: {}", brief(&self.cluster.observe()));
    }

    /// Waits for longer than any election takes.
    pub async fn outlast_elections(&self) {
        let time = 2 * self.spec.timing.election_max;
        tokio::time::sleep(time).await;
        record_wait(time, Clock::Real);
    }

    /// Injects a fault, and panics if that fails.
    pub async fn inject(&self, fault: Fault) {
        if matches!(fault, Fault::Restart(_)) {
            super::failure::before_a_restart();
        }
        self.cluster.inject(fault).await.unwrap();
    }

    /// Waits until some replica leads, and returns it.
    pub async fn leader(&self) -> ReplicaId {
        if self.leaderless {
            return ReplicaId(0);
        }
        self.until("a replica to report that it is the leader, by calling `Effects::new_view`", |seen| {
            seen.leader.is_some()
        })
        .await;
        self.cluster.observe().leader.unwrap()
    }

    /// Waits until a replica other than `old` leads, and returns it.
    pub async fn another_leader(&self, old: ReplicaId) -> ReplicaId {
        if self.leaderless {
            return ReplicaId(old.0 ^ 1);
        }
        self.until("another replica to take over from the leader", |seen| {
            seen.leader.is_some_and(|leader| leader != old)
        })
        .await;
        self.cluster.observe().leader.unwrap()
    }

    /// Returns whether `live` replicas are running and have applied the same commands. If the logs show agreement, they
    /// must also contain every acknowledged command.
    pub fn all_same(&self, live: usize) -> bool {
        let logs = self.cluster.audit();
        let acknowledged = self.acknowledged();
        let same = |(id, log): &(ReplicaId, AppliedLog)| {
            let agrees = log.agrees_with(&logs[0].1);
            assert!(agrees.is_ok(), "replica {id} diverges from the first replica within {agrees:?}");
            let holds_all = acknowledged.difference(log.ids()).next().is_none();
            agrees == Ok(true) && (holds_all || !log.order().shows_in_logs())
        };
        logs.len() == live && logs.iter().all(same)
    }

    /// Waits until `all_same` holds for `live` replicas. Then asserts that they applied only submitted commands, and
    /// each only once.
    pub async fn agree(&self, live: usize) {
        self.until("all running replicas to apply the same commands, and all that were acknowledged", |_| {
            self.all_same(live)
        })
        .await;
        let resubmissions = self.earlier_resubmissions + self.cluster.observe().resubmissions;
        let most_duplicates = if self.deduplicates { 0 } else { resubmissions };
        let submitted: IdSet = (0..self.sent.lock().unwrap().len() as u64).map(CommandId).collect();
        for (id, log) in &self.cluster.audit() {
            assert_eq!(
                log.violations(),
                [] as [String; 0],
                "rules violated by the deliveries of replica {id}"
            );
            let invented = log.ids().difference(&submitted).next();
            assert!(invented.is_none(), "replica {id} delivered a command that no client sent: {invented:?}");
            let distinct = log.ids().len() + log.duplicates();
            assert_eq!(
                log.delivered(),
                distinct,
                "deliveries of replica {id}, compared with the commands sent including retries"
            );
            assert!(
                log.duplicates() <= most_duplicates,
                "replica {id} delivered a command twice that was sent only once"
            );
        }
    }

    pub async fn stop(self) {
        self.cluster.stop().await;
    }
}
