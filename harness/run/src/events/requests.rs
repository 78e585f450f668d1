//! The requests to one cluster, and which of them were served.
//!
//! Only a write that survives is service. A leader that is cut off may go on acknowledging writes, and discard them
//! when it returns. Its clients have then had an outage, although they learn of it only later.

use std::collections::BTreeSet;

use consensus_bench_load::generator::{SentRequest, Trace};
use consensus_bench_load::ledger::RequestEnd;
use protocol_core::{AppliedLog, CommandId, ReplicaId, SubmitError};

use crate::job::Job;

/// The requests to one cluster.
pub(super) struct ClusterRequests {
    /// Their ends, as the clients saw them.
    pub(super) answers: Trace,
    /// The acknowledged writes that no replica had in the end, or `None` if the logs can't show that.
    lost: Option<Vec<SentRequest>>,
    timeout_ns: u64,
}

/// Returns the acknowledged writes that none of the logs has. `sent` is indexed by command id.
pub(super) fn lost_writes(sent: &[SentRequest], logs: &[(ReplicaId, AppliedLog)]) -> Vec<SentRequest> {
    let mut lost = Vec::new();
    for (id, request) in (0..).map(CommandId).zip(sent) {
        let is_kept = logs.iter().any(|(_, log)| log.ids().contains(id));
        if request.acknowledged_ns.is_some() && !request.is_read && !is_kept {
            lost.push(*request);
        }
    }
    lost
}

impl ClusterRequests {
    pub(super) fn new(job: &Job, answers: Trace, lost: Vec<SentRequest>) -> ClusterRequests {
        // Writes to a register overwrite each other.
        let lost = if job.protocol.descriptor().order.shows_in_logs() { Some(lost) } else { None };
        ClusterRequests { answers, lost, timeout_ns: job.scenario.timeout().as_nanos() as u64 }
    }

    /// Returns the number of lost writes, or `None` if it is unknown.
    pub(super) fn lost_count(&self) -> Option<u64> {
        self.lost.as_ref().map(|lost| lost.len() as u64)
    }

    /// Returns the ends in which the lost writes have failed, and so count with the time-out. Those that were acknowledged
    /// before `fault_ns` stay answered, because the time before a fault stands for the undisturbed cluster.
    pub(super) fn served_since(&self, fault_ns: u64) -> Trace {
        let mut trace = self.answers.clone();
        let Some(lost) = self.lost.as_ref().filter(|lost| !lost.is_empty()) else { return trace };

        let writes = trace.writes.iter().enumerate().filter(|(_, end)| end.is_answered());
        let mut answered: BTreeSet<_> =
            writes.map(|(index, end)| (end.ended_ns, end.due_ns, index)).collect();
        for request in lost {
            let Some(ended_ns) = request.acknowledged_ns.filter(|&ns| ns >= fault_ns) else { continue };
            // Among the answers of one moment, a request's own is the last that was due when it was sent. An
            // acknowledgement after the time-out has none.
            let mut candidates = answered.range((ended_ns, 0, 0)..=(ended_ns, request.sent_ns, usize::MAX));
            let Some(&own @ (_, due_ns, index)) = candidates.next_back() else { continue };
            answered.remove(&own);
            trace.writes[index] = RequestEnd::new(
                due_ns,
                request.sent_ns,
                ended_ns,
                Err(SubmitError::Lost),
                Some(self.timeout_ns),
            );
        }
        trace
    }
}

#[cfg(test)]
mod tests {
    use protocol_core::{Command, Slot};

    use super::*;

    #[test]
    fn a_write_that_no_replica_kept_fails_with_the_time_out() {
        // The last three are acknowledged together, and only the writes 1 and 3 survive.
        let times = [(0, 1), (10, 11), (20, 45), (30, 45), (40, 45)];
        let sent = times.map(|(sent_ns, ended_ns)| SentRequest {
            acknowledged_ns: Some(ended_ns),
            ..SentRequest::new(sent_ns, false)
        });
        let mut log = AppliedLog::default();
        for id in [1, 3] {
            log.apply(Slot(id), &Command::new(CommandId(id), b"x"));
        }
        let writes = times.map(|(due_ns, ended_ns)| RequestEnd::answered(due_ns, ended_ns)).into();
        let requests = ClusterRequests {
            answers: Trace { writes, reads: Vec::new() },
            lost: Some(lost_writes(&sent, &[(ReplicaId(0), log)])),
            timeout_ns: 1_000,
        };

        assert_eq!(requests.lost_count(), Some(3));
        let served = requests.served_since(5).writes;
        let ends: Vec<_> = served.iter().map(|end| (end.is_answered(), end.response_ns)).collect();
        assert_eq!(ends, [(true, 1), (true, 1), (false, 1_000), (true, 15), (false, 1_000)]);
    }
}
