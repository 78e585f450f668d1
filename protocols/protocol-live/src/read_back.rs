//! Reads a node's commands back through a client after a run.

use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::{Duration, Instant};

use protocol_core::{AppliedLog, Order, Slot, patient};
use protocol_data_plane::members::connect;
use protocol_data_plane::node::Node;
use protocol_data_plane::service::{Failure, Service};
use tokio::runtime::Handle;
use tokio::sync::oneshot;

use crate::short_limits::shortened_in_tests;

/// The timeout for reading back. A node that has just recovered from a fault may refuse for a while.
const READ_BACK_TIMEOUT: Duration = Duration::from_secs(25);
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
        let deadline = Instant::now() + limit;
        let read = loop {
            let reading = tokio::time::timeout_at(deadline.into(), read(&*service, &node, order));
            let late = Err(Failure::Refused(format!("it took longer than {limit:?}")));
            match reading.await.unwrap_or(late) {
                Err(Failure::Refused(_)) if Instant::now() + RETRY_DELAY < deadline => {
                    tokio::time::sleep(RETRY_DELAY).await;
                }
                read => break read,
            }
        };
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

async fn read(service: &dyn Service, node: &Node, order: Order) -> Result<AppliedLog, Failure> {
    let mut log = AppliedLog::new(order);
    let client = connect(service, node).await?;
    let mut take = |slot: Slot, command| {
        log.apply(slot, &command);
    };
    client.read_back(&mut take).await?;
    Ok(log)
}
