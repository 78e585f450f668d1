//! How requests of clients reach the nodes.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use protocol_core::{Command, CommandId, Committed, Operation, Phases, Request, Settings, Slot, SubmitError};
use tokio::runtime::Handle;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use crate::allowance::Allowance;
use crate::error_messages::is_final;
use crate::members::Members;
use crate::refusals::Refusals;
use crate::running::Limit;
use crate::service::Failure;

/// Between two attempts at what failed.
pub const AGAIN_AFTER: Duration = Duration::from_millis(5);

/// What carries out requests, on the clients' own thread.
pub struct Serving {
    /// The nodes that are asked.
    pub members: Arc<Members>,
    /// Returns the operation of a command.
    pub operation: fn(CommandId, &Settings) -> Operation,
    /// The settings of the run.
    pub settings: Settings,
    /// Counts the commands that were sent again.
    pub resubmissions: Arc<AtomicU64>,
    /// Where others use the cluster too.
    pub limit: Option<Arc<Limit>>,
    /// The room that the run has in such a cluster.
    pub allowance: Option<Arc<Allowance>>,
    /// Collects why requests failed.
    pub refusals: Arc<Refusals>,
}

impl Serving {
    /// Starts serving on this runtime, and returns where requests are submitted.
    pub fn spawn(self, runtime: &Handle) -> UnboundedSender<Request> {
        let (requests, submitted) = unbounded_channel();
        runtime.spawn(self.serve(submitted));
        requests
    }

    /// One task takes requests from other threads and starts the rest here: waking this thread costs more than a request,
    /// and is needed only while it sleeps.
    async fn serve(self, mut submitted: UnboundedReceiver<Request>) {
        let serving = Arc::new(self);
        while let Some(request) = submitted.recv().await {
            if serving.limit.as_ref().is_some_and(|limit| !limit.admits()) {
                request.reply.answer(Err(SubmitError::Unsupported("more requests than limit_per_s allows")));
                continue;
            }
            tokio::spawn(serving.clone().answer(request));
        }
    }

    async fn answer(self: Arc<Self>, request: Request) {
        let Request { command, deadline, reply, .. } = request;
        let mut words = None;
        let answered = tokio::time::timeout_at(deadline.into(), self.ask(command, &mut words)).await;
        let answered = answered.unwrap_or(Err(SubmitError::TimedOut));
        match answered {
            Ok(_) => self.refusals.note_served(),
            Err(_) => self.refusals.note(words.as_deref()),
        }
        reply.answer(answered);
    }

    /// Asks one node after the other until one takes the command. Once it may have taken effect it is not sent again.
    /// `words` are the latest of a node that did not.
    async fn ask(&self, command: Command, words: &mut Option<String>) -> Result<Committed, SubmitError> {
        let operation = (self.operation)(command.id(), &self.settings);
        let command = match self.settings.get(&Operation::SIZES) == 0.0 {
            true => command,
            false => Command::new(command.id(), Operation::payload_of(command.id(), command.payload())),
        };
        let is_admitted =
            self.allowance.as_ref().is_none_or(|allowance| allowance.admits(operation, &command));
        while is_admitted && self.refusals.end().is_none() {
            if let Some((node, client)) = self.members.client(command.id().0) {
                match client.call(operation, command.clone()).await {
                    Ok(output) => {
                        return Ok(Committed { slot: Slot(0), output, phases: Phases::default() });
                    }
                    Err(Failure::Refused(why)) => {
                        self.members.pass_over(node);
                        let ends = is_final(&why) && !self.refusals.are_excused();
                        *words = Some(why);
                        if ends {
                            break;
                        }
                    }
                    Err(Failure::Unknown(why)) => {
                        self.members.pass_over(node);
                        *words = Some(why);
                        return Err(SubmitError::Lost);
                    }
                }
                self.resubmissions.fetch_add(1, Relaxed);
            }
            tokio::time::sleep(AGAIN_AFTER).await;
        }
        Err(SubmitError::Unavailable)
    }
}
