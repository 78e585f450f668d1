//! The task of one replica, which waits for events and timers.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::OwnedMutexGuard;

use super::node::{Event, Node, return_requests};
use super::waiting::WaitingRequests;
use crate::client::SharedClient;
use crate::replica::{ReplicaId, Time};
use crate::request::SubmitError;

/// The interval at which waiting requests are checked for expired deadlines.
const EXPIRY_INTERVAL: Duration = Duration::from_millis(50);
/// The sleep time of a replica without timers.
const IDLE_SLEEP: Duration = Duration::from_secs(3600);

/// A replica with its driver. An error stops the replica, and contains the reason.
pub(super) trait ErasedDriver: Send {
    /// Runs the first round.
    fn start(&mut self) -> Result<(), String>;
    /// Passes these events and the expired timers to the replica, and carries out its effects.
    fn round(&mut self, events: &mut VecDeque<Event>) -> Result<(), String>;
    fn next_timer(&self) -> Option<Time>;
    fn waiting(&mut self) -> &mut WaitingRequests;
}

/// The task of one incarnation of a replica.
pub(super) struct Task {
    pub(super) id: ReplicaId,
    pub(super) driver: Box<dyn ErasedDriver>,
    pub(super) _running: OwnedMutexGuard<()>,
    pub(super) node: Arc<Node>,
    pub(super) client: Arc<SharedClient>,
    pub(super) epoch: Instant,
    /// Runs when the replica has stopped by itself.
    pub(super) on_failure: Box<dyn FnOnce() + Send>,
}

impl Task {
    /// Runs until the task is aborted or the log fails.
    pub(super) async fn run(mut self) {
        let mut failure = self.driver.start().err();
        // Do not preallocate: a full-size buffer would be most of an idle replica's memory.
        let mut events = VecDeque::new();
        let mut sleep = Box::pin(tokio::time::sleep(Duration::ZERO));
        let mut expire_at = self.epoch.elapsed() + EXPIRY_INTERVAL;
        while failure.is_none() {
            let next =
                self.epoch + self.driver.next_timer().map_or(IDLE_SLEEP, |due| Duration::from_nanos(due.0));
            // Avoid needless resets, which update tokio's timer wheel.
            if sleep.deadline() != next.into() {
                sleep.as_mut().reset(next.into());
            }
            // A replica whose inbox is never empty must still let the other tasks run.
            tokio::task::coop::consume_budget().await;
            tokio::select! {
                biased;
                () = self.node.inbox.receive(&mut events) => {}
                () = &mut sleep => {}
            }
            if self.node.pause_control.is_pause_requested() {
                self.node.pause_control.wait_until_resumed().await;
            }
            failure = self.driver.round(&mut events).err();
            if self.epoch.elapsed() > expire_at {
                expire_at = self.epoch.elapsed() + EXPIRY_INTERVAL;
                for request in self.driver.waiting().take_expired(Instant::now()) {
                    request.reply.answer(Err(SubmitError::TimedOut));
                }
                // The budget counts rounds, so slow ones would hold the thread for many seconds.
                tokio::task::yield_now().await;
            }
        }
        if let Some(failure) = failure {
            self.node.fail(failure);
            return_requests(self.id, &self.node.inbox, &self.client);
            (self.on_failure)();
        }
    }
}
