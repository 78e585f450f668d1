//! Routes the requests of clients to the nodes.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use protocol_core::{
    Command, CommandId, Committed, Operation, Phases, ReplicaId, Request, Settings, Slot, SubmitError,
};
use tokio::runtime::Handle;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::time::Instant;

use crate::allowance::Allowance;
use crate::error_messages::is_permanent;
use crate::members::Members;
use crate::refusals::Refusals;
use crate::running::Limit;
use crate::service::Failure;

/// The delay before a retry.
pub const AGAIN_AFTER: Duration = Duration::from_millis(5);

/// The dispatcher that executes requests on the clients' thread.
pub struct Serving {
    /// The nodes that receive the requests.
    pub members: Arc<Members>,
    /// Returns the operation of a command.
    pub operation: fn(CommandId, &Settings) -> Operation,
    /// The settings of the run.
    pub settings: Settings,
    /// Counts the commands that were sent again.
    pub resubmissions: Arc<AtomicU64>,
    /// The rate limit, if the cluster is shared with other users.
    pub limit: Option<Arc<Limit>>,
    /// The run's storage budget, if the cluster is shared with other users.
    pub allowance: Option<Arc<Allowance>>,
    /// The statistics of failed requests.
    pub refusals: Arc<Refusals>,
}

impl Serving {
    /// Starts serving on this runtime, and returns the channel for submitting requests.
    pub fn spawn(self, runtime: &Handle) -> UnboundedSender<Request> {
        let (requests, submitted) = unbounded_channel();
        runtime.spawn(self.serve(submitted));
        requests
    }

    /// Receives requests from other threads and spawns a task for each on this thread. Waking this thread costs more
    /// than a request does, and the channel needs to wake it only while it is idle.
    async fn serve(self, mut submitted: UnboundedReceiver<Request>) {
        let serving = Arc::new(self);
        while let Some(request) = submitted.recv().await {
            if serving.limit.as_ref().is_some_and(|limit| !limit.admits()) {
                request.reply.answer(Err(SubmitError::Unsupported("more requests than limit_per_s allows")));
                continue;
            }
            tokio::spawn(serving.clone().handle_request(request));
        }
    }

    async fn handle_request(self: Arc<Self>, request: Request) {
        let Request { command, deadline, reply, .. } = request;
        let mut last_error = None;
        let deadline = Instant::from(deadline);
        let submitting = self.submit_with_retries(command, deadline, &mut last_error);
        let answered = tokio::time::timeout_at(deadline, submitting).await;
        match answered.unwrap_or(Err(SubmitError::TimedOut)) {
            Ok((node, output)) => {
                self.refusals.record_served();
                reply.acknowledge(node, Committed { slot: Slot(0), output, phases: Phases::default() });
            }
            Err(error) => {
                self.refusals.record_failure(last_error.as_deref());
                reply.answer(Err(error));
            }
        }
    }

    /// Tries one node after another until one accepts the command, and returns that node with the output. A command
    /// that may have taken effect is not retried. `last_error` is set to the latest error message.
    async fn submit_with_retries(
        &self,
        command: Command,
        deadline: Instant,
        last_error: &mut Option<String>,
    ) -> Result<(ReplicaId, u64), SubmitError> {
        let operation = (self.operation)(command.id(), &self.settings);
        let command = match self.settings.get(&Operation::SIZES) == 0.0 {
            true => command,
            false => Command::new(command.id(), Operation::payload_of(command.id(), command.payload())),
        };
        let is_admitted =
            self.allowance.as_ref().is_none_or(|allowance| allowance.admits(operation, &command));
        while is_admitted && self.refusals.end().is_none() {
            // The caller's timeout polls this future before it checks the deadline.
            if Instant::now() >= deadline {
                return Err(SubmitError::TimedOut);
            }
            if let Some((node, client)) = self.members.client(command.id().0) {
                let call = self.members.record_call(node);
                match client.call(operation, command.clone()).await {
                    Ok(output) => {
                        self.members.record_acknowledgement(node, call);
                        return Ok((ReplicaId(node as u32), output));
                    }
                    Err(Failure::Refused(why)) => {
                        self.members.skip_node(node);
                        let ends = is_permanent(&why) && !self.refusals.had_disk_fault();
                        *last_error = Some(why);
                        if ends {
                            break;
                        }
                    }
                    Err(Failure::Unknown(why)) => {
                        self.members.skip_node(node);
                        *last_error = Some(why);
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
