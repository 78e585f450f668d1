//! Reads a node's commands back through a client after a run.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;

use protocol_core::{AppliedLog, Order, Slot, patient};
use protocol_data_plane::members::connect;
use protocol_data_plane::node::Node;
use protocol_data_plane::service::{Failure, Service};
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::short_limits::shortened_in_tests;

/// The longest wait for a further command. A node that has just recovered from a fault may refuse for a while.
const READ_BACK_TIMEOUT: Duration = Duration::from_secs(25);
/// The longest read-back, which cuts off a node that sends commands without end.
const TOTAL_TIMEOUT: Duration = Duration::from_secs(600);
const RETRY_DELAY: Duration = Duration::from_millis(500);
/// The interval at which the wait checks whether the node has exited.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The time within which a node must return its first command to count as responsive.
const FIRST_ANSWER_TIMEOUT: Duration = Duration::from_secs(4);

/// Reads all of a node's commands on the clients' thread, and blocks until that is done or the node has exited.
pub(crate) fn read_back(
    service: Arc<dyn Service>,
    node: Node,
    order: Order,
    clients: &Handle,
    has_exited: &dyn Fn() -> bool,
) -> Result<AppliedLog, Failure> {
    let (sender, receiver) = channel();
    let task = clients.spawn(async move {
        let limit = patient(shortened_in_tests(READ_BACK_TIMEOUT));
        let received = AtomicU64::new(0);
        let read = retry_while_growing(&received, limit, || read(&*service, &node, order, &received)).await;
        sender.send(read).ok();
    });
    loop {
        match receiver.recv_timeout(POLL_INTERVAL) {
            Ok(read) => return read,
            Err(RecvTimeoutError::Disconnected) => {
                return Err(Failure::Refused("the client panicked".into()));
            }
            Err(RecvTimeoutError::Timeout) if has_exited() => {
                task.abort();
                return Err(Failure::Refused("it exited".into()));
            }
            Err(RecvTimeoutError::Timeout) => {}
        }
    }
}

/// Returns whether a node responds to a request to read back its commands.
pub(crate) async fn is_responsive(service: Arc<dyn Service>, node: Node) -> bool {
    let (handed_over, first) = oneshot::channel();
    let reading = async {
        let mut waits = Some(handed_over);
        let mut take = |_, _| {
            waits.take().map(|waits| waits.send(()));
        };
        let client = connect(&*service, &node).await?;
        client.read_back(&mut take).await
    };
    tokio::select! {
        biased;
        Ok(()) = first => true,
        read = reading => read.is_ok(),
        () = tokio::time::sleep(FIRST_ANSWER_TIMEOUT) => false,
    }
}

/// Repeats `attempt` while the node refuses it. Fails once `received` has not grown for `limit`, or after
/// [`TOTAL_TIMEOUT`].
async fn retry_while_growing<T, F: Future<Output = Result<T, Failure>>>(
    received: &AtomicU64,
    limit: Duration,
    attempt: impl Fn() -> F,
) -> Result<T, Failure> {
    let mut last_refusal = None;
    let attempts = async {
        loop {
            match attempt().await {
                Err(refusal @ Failure::Refused(_)) => last_refusal = Some(refusal),
                result => return result,
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
    };
    let stall = async {
        let mut seen = 0;
        let mut grew_at = Instant::now();
        while grew_at.elapsed() < limit {
            tokio::time::sleep(POLL_INTERVAL).await;
            let count = received.load(Relaxed);
            if count > seen {
                seen = count;
                grew_at = Instant::now();
            }
        }
    };
    tokio::select! {
        biased;
        result = attempts => result,
        () = stall => Err(last_refusal.unwrap_or(Failure::Refused(format!("no further command arrived within {limit:?}")))),
        () = tokio::time::sleep(TOTAL_TIMEOUT) => Err(Failure::Refused(format!("its commands did not end within {TOTAL_TIMEOUT:?}"))),
    }
}

/// Reads all commands once. `received` keeps the largest count of any attempt, so that reading the same commands again
/// is not progress.
async fn read(
    service: &dyn Service,
    node: &Node,
    order: Order,
    received: &AtomicU64,
) -> Result<AppliedLog, Failure> {
    let mut log = AppliedLog::new(order);
    let mut count = 0;
    let client = connect(service, node).await?;
    let mut take = |slot: Slot, command| {
        log.apply(slot, &command);
        count += 1;
        received.fetch_max(count, Relaxed);
    };
    client.read_back(&mut take).await?;
    Ok(log)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads from a node that sends ten commands, each after `gap`, and then ends the attempt with `end`.
    async fn read_slowly(gap: Duration, end: fn() -> Result<(), Failure>) -> Result<(), Failure> {
        let received = AtomicU64::new(0);
        let attempt = || async {
            for count in 1..=10 {
                tokio::time::sleep(gap).await;
                received.fetch_max(count, Relaxed);
            }
            end()
        };
        retry_while_growing(&received, READ_BACK_TIMEOUT, attempt).await
    }

    #[tokio::test(start_paused = true)]
    async fn the_timeout_counts_from_the_last_command() {
        assert_eq!(read_slowly(READ_BACK_TIMEOUT / 2, || Ok(())).await, Ok(()));
        let silent = Failure::Refused("no further command arrived within 25s".into());
        assert_eq!(read_slowly(READ_BACK_TIMEOUT * 2, || Ok(())).await, Err(silent));
    }

    #[tokio::test(start_paused = true)]
    async fn a_node_that_keeps_sending_is_cut_off() {
        let received = AtomicU64::new(0);
        let attempt = || async {
            while received.fetch_add(1, Relaxed) < 2 * TOTAL_TIMEOUT.as_secs() {
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
            Ok(())
        };
        let endless = Failure::Refused("its commands did not end within 600s".into());
        assert_eq!(retry_while_growing(&received, READ_BACK_TIMEOUT, attempt).await, Err(endless));
    }

    #[tokio::test(start_paused = true)]
    async fn a_node_that_always_refuses_at_the_same_command_fails_with_its_reason() {
        let refuse = || Err(Failure::Refused("corrupt entry".into()));
        assert_eq!(read_slowly(Duration::from_secs(1), refuse).await, refuse());
    }
}
