//! Reads that the leader answers without a log entry, either after a round of heartbeats or under its lease.

use std::time::Duration;

use openraft::ReadPolicy;
use openraft::errors::{LinearizableReadError, RaftError};
use protocol_core::{Application, ClientRule, CommandId, Mix, Operation, ReplicaId, Settings};

use crate::responder::RequestTicket;
use crate::types::Raft;

/// The timeout for a read that waits for a slow state machine, in addition to twice the state machine's delay. The
/// library wakes every waiting read at each step, so reads that their clients have already retried must not pile up.
const READ_TIMEOUT: Duration = Duration::from_secs(1);

/// The configuration for answering reads.
#[derive(Clone, Debug)]
pub(crate) struct Reads {
    /// The mix of reads and writes, or `None` if no command reads.
    pub(crate) mix: Option<Mix>,
    /// The library's read policy, or `None` if reads go through the log.
    policy: Option<ReadPolicy>,
    /// The timeout of a read, or `None` if the state machine is not slowed down.
    timeout: Option<Duration>,
}

impl Reads {
    pub(crate) fn from_settings(settings: &Settings) -> Self {
        let is_set = |flag| settings.get(flag) != 0.0;
        let by_leader =
            if is_set(&Operation::LEASE_READS) { ReadPolicy::LeaseRead } else { ReadPolicy::ReadIndex };
        let delay = Duration::from_secs_f64(settings.get(&Application::DELAY) / 1e3);
        Reads {
            timeout: (!delay.is_zero()).then(|| READ_TIMEOUT + 2 * delay),
            mix: Mix::of_log(settings),
            policy: Some(by_leader).filter(|_| !is_set(&Operation::LOG_READS)),
        }
    }

    /// Returns an empty application that supports reads.
    pub(crate) fn application(&self) -> Application {
        Application::default().with_registers(self.mix, ClientRule::Leader)
    }

    /// Returns whether a command is a read that needs no log entry.
    pub(crate) fn bypasses_log(&self, id: CommandId) -> bool {
        self.policy.is_some() && self.mix.is_some_and(|mix| mix.is_read(id))
    }

    /// Answers a batch of reads with a single call to the library. If this replica is not the leader, the reads go back
    /// to the client.
    pub(crate) fn answer(
        &self,
        raft: Raft,
        reads: Vec<RequestTicket>,
    ) -> impl Future<Output = ()> + Send + use<> {
        let policy = self.policy.clone().unwrap_or(ReadPolicy::ReadIndex);
        let timeout = self.timeout;
        async move {
            let linearizer = match raft.get_read_linearizer(policy).await {
                Ok(linearizer) => linearizer,
                Err(error) => {
                    let leader = match error {
                        RaftError::APIError(LinearizableReadError::ForwardToLeader(forward)) => {
                            forward.leader_id
                        }
                        _ => None,
                    };
                    let leader = leader.map(|leader| ReplicaId(leader as u32));
                    return reads.into_iter().for_each(|read| read.refuse(leader));
                }
            };
            // If the library has stopped or the wait times out, dropping the tickets returns the reads to the client.
            if let Ok(Ok(_)) = linearizer.try_await_ready(&raft, timeout).await {
                reads.into_iter().for_each(RequestTicket::read);
            }
        }
    }
}
