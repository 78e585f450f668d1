//! A helper that submits one command at a time, for tests and first experiments. The harness uses faster methods.
#![allow(clippy::disallowed_methods, reason = "a client of the real clock, not a replica")]

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use tokio::sync::oneshot;

use crate::cluster::Cluster;
use crate::command::{Command, CommandId};
use crate::lock::locked;
use crate::request::{Answers, Committed, Reply, Request, SubmitError};

/// The timeout of [`submit_and_wait`].
pub const SUBMIT_DEADLINE: Duration = Duration::from_secs(10);

struct OneshotAnswer(Mutex<Option<oneshot::Sender<Result<Committed, SubmitError>>>>);

impl Answers for OneshotAnswer {
    fn answer(&self, _: CommandId, outcome: Result<Committed, SubmitError>) {
        if let Some(waiter) = locked(&self.0).take() {
            waiter.send(outcome).ok();
        }
    }
}

/// Submits a command and waits for its outcome, for at most [`SUBMIT_DEADLINE`].
pub async fn submit_and_wait(cluster: &dyn Cluster, command: Command) -> Result<Committed, SubmitError> {
    let (sender, outcome) = oneshot::channel();
    let sent = Instant::now();
    let reply = Reply::new(command.id(), Arc::new(OneshotAnswer(Mutex::new(Some(sender)))));
    cluster.submit(Request::new(command, sent, sent + SUBMIT_DEADLINE, reply));
    match tokio::time::timeout(SUBMIT_DEADLINE, outcome).await {
        Ok(Ok(outcome)) => outcome,
        Ok(Err(_)) => Err(SubmitError::Unavailable),
        Err(_) => Err(SubmitError::TimedOut),
    }
}
