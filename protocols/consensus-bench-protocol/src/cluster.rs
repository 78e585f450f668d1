//! The interface through which the benchmark drives a running cluster, whichever runtime the cluster uses.

use std::time::{Duration, Instant};

use async_trait::async_trait;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::applied::{AppliedLog, Order};
use crate::behaviour::Behaviour;
use crate::change::{ChangeError, Standing};
use crate::client_rule::ClientRule;
use crate::counters::Counters;
use crate::disk_fault::{DiskFault, DiskFaultError, DiskSeen};
use crate::operation::Mix;
use crate::replica::{Change, Misbehaviour, ReplicaId, View};
use crate::request::Request;
use crate::tunable::LiveError;

/// A fault to inject into a running cluster, or the end of one.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum Fault {
    /// Kills the replica. Its memory is lost, but its log is kept.
    Crash(ReplicaId),
    /// Restarts the replica from its log.
    Restart(ReplicaId),
    /// Silently drops all messages in one direction of a link.
    Cut {
        /// The sender of the dropped messages.
        from: ReplicaId,
        /// The receiver of the dropped messages.
        to: ReplicaId,
    },
    /// Adds delay and random loss to one direction of a link, replacing an earlier degradation of that link.
    Degrade {
        /// The sender of the affected messages.
        from: ReplicaId,
        /// The receiver of the affected messages.
        to: ReplicaId,
        /// The time added to the link's one-way delay.
        extra_delay: Duration,
        /// The fraction of messages lost, from 0 to 1.
        loss: f64,
    },
    /// Ends all cuts and degradations.
    Heal,
    /// Pauses the replica, as SIGSTOP or a long garbage collection would. The replica handles no input, its timers do
    /// not fire, and messages to it queue up, but its clock keeps running. A crash also ends the pause.
    Pause(ReplicaId),
    /// Resumes a paused replica.
    Resume(ReplicaId),
    /// Starts or ends a Byzantine behaviour of the replica. The commands that it applies in the meantime are ignored. A
    /// crash makes the replica honest again.
    Corrupt(ReplicaId, Behaviour),
}

impl Fault {
    /// Checks that the fault names only replicas that exist in a cluster of size `replicas`, and that its loss is
    /// between 0 and 1.
    pub fn check(self, replicas: usize) -> Result<(), FaultError> {
        let concerned = match self {
            Fault::Crash(id) | Fault::Restart(id) | Fault::Pause(id) | Fault::Resume(id) => [id, id],
            Fault::Corrupt(id, _) => [id, id],
            Fault::Cut { from, to } | Fault::Degrade { from, to, .. } => [from, to],
            Fault::Heal => return Ok(()),
        };
        let refused = |why| Err(FaultError::NotApplicable { fault: self, why });
        if let Some(id) = concerned.into_iter().find(|id| id.index() >= replicas) {
            return refused(format!("there is no replica {id}; ids are 0 to {}", replicas.saturating_sub(1)));
        }
        match self {
            Fault::Degrade { loss, .. } if !(0.0..=1.0).contains(&loss) => refused(format!(
                "a loss of {loss} is not a valid fraction of messages; give a value from 0 to 1"
            )),
            _ => Ok(()),
        }
    }
}

/// The reason why a fault was not injected. A cluster must return this error rather than ignore a fault.
#[derive(Clone, Debug, PartialEq, Error)]
#[allow(missing_docs)]
pub enum FaultError {
    /// The cluster does not support this fault.
    #[error("{fault:?} is unsupported: {why}")]
    Unsupported {
        fault: Fault,
        /// The reason, and how to make the fault possible.
        why: String,
    },
    /// The replica does not exist, or is in the wrong state for the fault.
    #[error("{fault:?} does not apply: {why}")]
    NotApplicable { fault: Fault, why: String },
}

impl FaultError {
    /// Returns the error for crashing, pausing or resuming a replica that is down.
    pub fn is_down(fault: Fault, id: ReplicaId) -> Self {
        FaultError::NotApplicable { fault, why: format!("replica {id} is down") }
    }

    /// Returns the error for pausing a replica that is already paused.
    pub fn is_paused(fault: Fault, id: ReplicaId) -> Self {
        FaultError::NotApplicable { fault, why: format!("replica {id} is already paused") }
    }

    /// Returns the error for a degradation whose delay thread could not be started.
    pub fn no_delay_line(fault: Fault, error: &std::io::Error) -> Self {
        let why = format!("the thread that holds delayed messages can't be started: {error}");
        FaultError::NotApplicable { fault, why }
    }

    /// Returns the error for restarting or resuming a replica that is running.
    pub fn is_running(fault: Fault, id: ReplicaId) -> Self {
        FaultError::NotApplicable { fault, why: format!("replica {id} is running") }
    }

    /// Checks that the `wanted` behaviour is honest, or is one of the `known` behaviours that the protocol supports.
    pub fn check_behaviour(fault: Fault, wanted: Behaviour, known: &[Behaviour]) -> Result<(), Self> {
        if wanted == Behaviour::Honest || known.contains(&wanted) {
            return Ok(());
        }
        let known: Vec<&str> = known.iter().map(|behaviour| behaviour.name()).collect();
        let why = if known.is_empty() {
            "this protocol tolerates crashes only, and has no Byzantine behaviours".to_string()
        } else {
            format!("this protocol supports only these Byzantine behaviours: {}", known.join(", "))
        };
        Err(FaultError::Unsupported { fault, why })
    }

    /// Returns the error for restarting a replica that has no log.
    pub fn forgotten(fault: Fault) -> Self {
        let why = "memory storage loses a replica's durable state; use wal storage".to_string();
        FaultError::Unsupported { fault, why }
    }
}

/// The status of a running cluster, which is cheap to obtain.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Observation {
    /// The leader of the highest known view, if any.
    pub leader: Option<ReplicaId>,
    /// The highest known view.
    pub view: Option<View>,
    /// The status of each replica, ordered by id.
    pub replicas: Vec<ReplicaStatus>,
    /// The number of times that a submission was redirected to another replica or retried at the same one.
    pub resubmissions: u64,
}

impl Observation {
    /// Returns the sum of all replicas' counters.
    pub fn total(&self) -> Counters {
        let mut total = Counters::default();
        self.replicas.iter().for_each(|replica| total += replica.counters);
        total
    }
}

/// One replica's part of an [`Observation`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaStatus {
    /// Whether the replica is running.
    pub live: bool,
    /// Whether the replica is Byzantine.
    pub corrupted: bool,
    /// The number of deliveries so far.
    pub delivered: u64,
    /// The digest of the applied commands after those deliveries.
    pub digest: u64,
    /// The replica's counters.
    pub counters: Counters,
    /// The number of restarts after a crash.
    pub restarts: u64,
    /// The peers that the replica's failure detector considers failed, ordered by id. Empty if there is no detector.
    pub suspects: Vec<ReplicaId>,
    /// The protocol violations that the replica has detected in its peers.
    pub misbehaviour: Vec<Misbehaviour>,
    /// The reason why the replica stopped by itself, such as a full disk.
    pub failure: Option<String>,
}

/// The resources that one process of a replica has used so far. A replica may have several processes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProcessUse {
    /// The replica that the process belongs to.
    pub replica: ReplicaId,
    /// The process id. It is 0 if the process cannot be inspected, and then the usage is unknown too.
    pub process: u32,
    /// The CPU time of all its threads, accurate to 10 ms.
    pub cpu_ns: u64,
    /// The resident memory.
    pub resident_bytes: u64,
    /// The bytes written to storage, or 0 if unknown.
    pub stored_bytes: u64,
}

/// The CPU time that one of a cluster's hosts has used so far, including that of other programs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostUse {
    /// The name of the host.
    pub name: String,
    /// The busy time of all its cores, accurate to 10 ms per core.
    pub busy_ns: u64,
}

/// Measurements of a cluster's hosts, taken before the cluster started.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HostsMeasured {
    /// The round-trip time from each host to the next.
    pub round_trip_ns: Span,
    /// The throughput from each host to the next.
    pub bytes_per_s: Span,
    /// The time to flush a small write to the storage that holds the replicas' logs.
    pub flush_ns: Span,
    /// Whether the kernels delay and drop the traffic between nodes. Otherwise the senders or a proxy do so.
    pub links_by_kernel: bool,
}

/// The minimum, median and maximum of a set of numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Span {
    /// The minimum.
    pub least: u64,
    /// The median.
    pub median: u64,
    /// The maximum.
    pub most: u64,
}

impl Span {
    /// Sorts `numbers` and returns their span, or `None` if the slice is empty.
    pub fn of(numbers: &mut [u64]) -> Option<Span> {
        numbers.sort_unstable();
        let &least = numbers.first()?;
        let &most = numbers.last()?;
        Some(Span { least, median: numbers[numbers.len() / 2], most })
    }
}

/// A running cluster.
///
/// The trait is object safe, and the harness uses it as `dyn Cluster`. Types are erased once per run, never per
/// message.
#[async_trait]
pub trait Cluster: Send + Sync {
    /// Passes a request to the cluster's client, which chooses a replica, follows redirects and retries until the
    /// deadline. The call does not block; the answer goes to the request's reply.
    fn submit(&self, request: Request);

    /// Submits requests with consecutive ids, which some clusters do for less than one by one.
    #[doc(hidden)]
    fn submit_all(&self, requests: Vec<Request>) {
        requests.into_iter().for_each(|request| self.submit(request));
    }

    /// Injects a fault, and returns once it has taken effect.
    async fn inject(&self, fault: Fault) -> Result<(), FaultError>;

    /// Injects a fault into a replica's disk, and returns once it has taken effect. [`disk_seen`](Cluster::disk_seen)
    /// reports its consequences.
    async fn break_disk(&self, id: ReplicaId, fault: DiskFault) -> Result<(), DiskFaultError> {
        Err(DiskFaultError::new(fault, id, "its adapter does not support disk faults"))
    }

    /// Returns the number of operations that the latest fault of a replica's disk has affected.
    fn disk_seen(&self, _id: ReplicaId) -> DiskSeen {
        DiskSeen::default()
    }

    /// Returns whether a replica responds to a read of its own data, regardless of the other replicas, or `None` if
    /// clients cannot send it such a read.
    async fn answers_reads(&self, _id: ReplicaId) -> Option<bool> {
        None
    }

    /// Asks a replica for a change that the protocol [supports](crate::Protocol::supports), without waiting for it.
    fn change(&self, _at: ReplicaId, _change: Change) -> Result<(), ChangeError> {
        Err(ChangeError::Unsupported)
    }

    /// Returns a replica's membership and compaction state, which shows whether a change has completed.
    fn standing(&self, _id: ReplicaId) -> Standing {
        Standing::default()
    }

    /// Changes a tunable while the cluster runs, on every live replica and on those that restart later. The value
    /// applies to all inputs that are handled afterwards.
    fn set_live(&self, name: &str, _value: f64) -> Result<(), LiveError> {
        Err(LiveError::Unsupported { name: name.into(), live: "nothing".into() })
    }

    /// Returns the current leader, and each replica's progress and counters.
    fn observe(&self) -> Observation;

    /// Returns the applied log of each live replica. This copies the sets of ids, so it is meant for the end of a run.
    fn audit(&self) -> Vec<(ReplicaId, AppliedLog)>;

    /// Returns the kind of agreement that the replicas provide. Override the default if an audit is slow.
    fn order(&self) -> Order {
        self.audit().first().map_or(Order::Total, |(_, log)| log.order())
    }

    /// Returns the mix of reads and writes, if there is one. Reads may be answered without appearing in any log.
    fn mix(&self) -> Option<Mix> {
        None
    }

    /// Returns the rule by which clients choose replicas.
    fn client_rule(&self) -> ClientRule {
        ClientRule::default()
    }

    /// Returns the resource usage of the replicas' own processes. The result is empty if the replicas run in this
    /// process.
    fn processes(&self) -> Vec<ProcessUse> {
        Vec::new()
    }

    /// Returns the CPU time that the replicas used up to the given instant, if the cluster measures it by replaying
    /// their inputs. The call blocks during the replay, and the instant must not decrease from call to call.
    fn cpu_ns_by_replay(&self, _until: Instant) -> Option<u64> {
        None
    }

    /// Returns the CPU usage of the remote hosts that the cluster runs on.
    fn host_use(&self) -> Vec<HostUse> {
        Vec::new()
    }

    /// Returns the name of each remote host with the number of cores that the cluster may use there. A container, a
    /// quota or an allocation may limit this to fewer cores than the host has.
    fn host_cores(&self) -> Vec<(String, usize)> {
        Vec::new()
    }

    /// Returns the measurements of the hosts taken before the start, or `None` if there is only one host.
    fn hosts(&self) -> Option<HostsMeasured> {
        None
    }

    /// Returns the string that another process passes to [`Protocol::join`](crate::Protocol::join) to send commands to
    /// this cluster, or `None` if only this process can send them.
    fn invitation(&self) -> Option<String> {
        None
    }

    /// Returns the reason why the cluster accepts no more commands, such as a full store or a process that exited by
    /// itself. The caller then stops sending. Returns `None` as long as commands may be accepted.
    fn refuses(&self) -> Option<String> {
        None
    }

    /// Describes a replica whose process runs but does not answer, with its output. A failed wait reports this.
    #[doc(hidden)]
    fn silence(&self) -> Option<String> {
        None
    }

    /// Returns how long [`stop`](Cluster::stop) may take before the caller abandons the cluster.
    fn slowest_stop(&self) -> Duration {
        Duration::from_secs(5)
    }

    /// Ends all tasks, and releases ports and files. Later submissions are answered with
    /// [`SubmitError::Unavailable`](crate::SubmitError::Unavailable).
    async fn stop(&self);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn faults_with_unknown_replicas_or_invalid_loss_are_rejected() {
        let known = ReplicaId(2);
        let stranger = ReplicaId(3);
        let degrade =
            |from, to, loss| Fault::Degrade { from, to, extra_delay: Duration::from_millis(1), loss };
        let sensible = [
            Fault::Heal,
            Fault::Pause(known),
            Fault::Resume(known),
            degrade(known, ReplicaId(0), 0.0),
            degrade(ReplicaId(0), known, 1.0),
        ];
        for fault in sensible {
            assert_eq!(fault.check(3), Ok(()));
        }
        let senseless = [
            Fault::Crash(stranger),
            Fault::Restart(stranger),
            Fault::Pause(stranger),
            Fault::Resume(stranger),
            Fault::Cut { from: known, to: stranger },
            degrade(stranger, known, 0.5),
            degrade(known, ReplicaId(0), -0.1),
            degrade(known, ReplicaId(0), 1.1),
            degrade(known, ReplicaId(0), f64::NAN),
        ];
        for fault in senseless {
            assert!(matches!(fault.check(3), Err(FaultError::NotApplicable { .. })), "{fault:?}");
        }
    }
}
