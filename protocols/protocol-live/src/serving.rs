//! How requests of clients reach the nodes.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use protocol_core::{Command, CommandId, Committed, Operation, Phases, Request, Settings, Slot, SubmitError};
use tokio::sync::mpsc::UnboundedReceiver;

use crate::allowance::Allowance;
use crate::error_messages::is_final;
use crate::members::Members;
use crate::refusals::Refusals;
use crate::running::Limit;
use crate::service::Failure;
use crate::tunables::SIZES;

/// Between two attempts at what failed.
pub(crate) const AGAIN_AFTER: Duration = Duration::from_millis(5);

/// What carries out requests, on the clients' own thread.
pub(crate) struct Serving {
    pub(crate) members: Arc<Members>,
    pub(crate) operation: fn(CommandId, &Settings) -> Operation,
    pub(crate) settings: Settings,
    pub(crate) resubmissions: Arc<AtomicU64>,
    /// Where others use the cluster too.
    pub(crate) limit: Option<Arc<Limit>>,
    pub(crate) allowance: Option<Arc<Allowance>>,
    pub(crate) refusals: Arc<Refusals>,
}

impl Serving {
    /// One task takes requests from other threads and starts the rest here: waking this thread costs more than a request,
    /// and is needed only while it sleeps.
    pub(crate) async fn serve(self, mut submitted: UnboundedReceiver<Request>) {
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
        let command = if self.settings.get(&SIZES) == 0.0 { command } else { of_some_size(&command) };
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

/// The command with the first bytes of its payload: as many as its id says, so that all sizes come alike.
fn of_some_size(command: &Command) -> Command {
    let payload = command.payload();
    let spread = command.id().0.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 32;
    let length = (spread * (payload.len() as u64 + 1)) >> 32;
    Command::new(command.id(), &payload[..length as usize])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn payloads_of_all_sizes_come_alike() {
        let mut counts = [0; 5];
        for id in 0..10_000 {
            let command = of_some_size(&Command::new(CommandId(id), &[7; 4]));
            assert_eq!(command.id(), CommandId(id));
            counts[command.payload().len()] += 1;
        }
        assert!(counts.iter().all(|count| (1_900..2_100).contains(count)), "{counts:?}");
    }
}
