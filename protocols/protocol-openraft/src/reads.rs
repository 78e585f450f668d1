//! Reads that the leader answers without an entry in the log: after a round of heartbeats, or by its lease.

use std::time::Duration;

use openraft::ReadPolicy;
use openraft::errors::{LinearizableReadError, RaftError};
use protocol_core::{Application, ClientRule, CommandId, Mix, Operation, ReplicaId, Settings};

use crate::environment::Ticket;
use crate::responder::RequestTicket;
use crate::types::Raft;

/// How long a read waits for a slow state machine beyond two of its delays. The library wakes every waiting read at each of its
/// steps, so reads that their clients have long sent again must not pile up.
const PATIENCE: Duration = Duration::from_secs(1);

/// How commands that read are answered.
#[derive(Clone, Debug)]
pub(crate) struct Reads {
    /// None when no command reads.
    pub(crate) mix: Option<Mix>,
    /// None when reads are entries of the log.
    policy: Option<ReadPolicy>,
    /// None when the state machine is not slowed down.
    patience: Option<Duration>,
}

impl Reads {
    pub(crate) fn of(settings: &Settings) -> Self {
        let is_set = |flag| settings.get(flag) != 0.0;
        let by_leader =
            if is_set(&Operation::LEASE_READS) { ReadPolicy::LeaseRead } else { ReadPolicy::ReadIndex };
        let delay = Duration::from_secs_f64(settings.get(&Application::DELAY) / 1e3);
        Reads {
            patience: (!delay.is_zero()).then(|| PATIENCE + 2 * delay),
            mix: Mix::of_log(settings),
            policy: Some(by_leader).filter(|_| !is_set(&Operation::LOG_READS)),
        }
    }

    /// An empty application that can be read.
    pub(crate) fn application(&self) -> Application {
        Application::default().with_registers(self.mix, ClientRule::Leader)
    }

    /// Whether a command needs no entry in the log.
    pub(crate) fn is_apart(&self, id: CommandId) -> bool {
        self.policy.is_some() && self.mix.is_some_and(|mix| mix.is_read(id))
    }

    /// Answers reads that came at once. They share one question to the library, and go back to the client where it does not
    /// lead.
    pub(crate) fn answer(
        &self,
        raft: Raft,
        reads: Vec<RequestTicket>,
    ) -> impl Future<Output = ()> + Send + use<> {
        let (policy, patience) = (self.policy.clone().unwrap_or(ReadPolicy::ReadIndex), self.patience);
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
            // When the library stopped or the time is over, tickets are dropped unused, and that hands the reads back.
            if let Ok(Ok(_)) = linearizer.try_await_ready(&raft, patience).await {
                reads.into_iter().for_each(Ticket::read);
            }
        }
    }
}
