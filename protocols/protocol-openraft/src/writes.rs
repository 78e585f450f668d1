//! The two ways of passing writes to the library.

use openraft::errors::RaftError;
use openraft::raft::responder::Responder as _;
use protocol_core::Settings;

use crate::CLIENT_WRITE;
use crate::gate::GatedTasks;
use crate::responder::WriteResponder;
use crate::types::{Proposal, Raft};

/// The call with which writes reach the library.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Writes {
    /// `client_write_ff`, which needs neither a task nor a channel.
    WithResponders,
    /// `client_write`, which the library's examples await in the task of each request.
    Awaited,
}

impl Writes {
    pub(crate) fn from_settings(settings: &Settings) -> Self {
        if settings.get(&CLIENT_WRITE) == 0.0 { Writes::WithResponders } else { Writes::Awaited }
    }

    /// Passes writes to the library. If the library has stopped, the dropped responders return them to their clients.
    pub(crate) async fn submit(
        self,
        raft: &Raft,
        tasks: &GatedTasks,
        writes: impl Iterator<Item = (Proposal, WriteResponder)>,
    ) {
        // Tokio would make the task yield after 128 writes, and so limit the library's batches.
        tokio::task::unconstrained(async {
            for (proposal, responder) in writes {
                match self {
                    Writes::WithResponders => drop(raft.client_write_ff(proposal, Some(responder)).await),
                    Writes::Awaited => tasks.spawn(await_write(raft.clone(), proposal, responder)),
                }
            }
        })
        .await;
    }
}

async fn await_write(raft: Raft, proposal: Proposal, responder: WriteResponder) {
    match raft.client_write(proposal).await {
        Ok(written) => responder.on_complete(Ok(written)),
        Err(RaftError::APIError(refusal)) => responder.on_complete(Err(refusal)),
        Err(RaftError::Fatal(_)) => {}
    }
}
