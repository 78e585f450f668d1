//! The queue of a replica's events. Unlike a channel, it takes and returns many events for the price of one lock.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::sync::Mutex;
use std::task::{Poll, Waker};

use crate::lock::locked;

/// The most events that one wake-up takes, so that timers are not starved.
const MAX_EVENTS_PER_WAKE_UP: usize = 1024;

/// A queue with any number of senders and one receiver.
pub(super) struct Mailbox<E>(Mutex<Queue<E>>);

struct Queue<E> {
    events: VecDeque<E>,
    receiver: Option<Waker>,
}

impl<E> Mailbox<E> {
    pub(super) fn new() -> Self {
        Mailbox(Mutex::new(Queue { events: VecDeque::new(), receiver: None }))
    }

    pub(super) fn send(&self, events: impl IntoIterator<Item = E>) {
        let mut queue = locked(&self.0);
        queue.events.extend(events);
        let receiver = queue.receiver.take();
        drop(queue);
        if let Some(receiver) = receiver {
            receiver.wake();
        }
    }

    /// Waits for events, and moves the oldest into `empty`. Cancelling the wait loses none.
    pub(super) async fn receive(&self, empty: &mut VecDeque<E>) {
        // The room that a backlog has needed is not the replica's memory.
        empty.shrink_to(4 * MAX_EVENTS_PER_WAKE_UP);
        poll_fn(|context| {
            let mut queue = locked(&self.0);
            match queue.events.len() {
                0 => {
                    queue.receiver = Some(context.waker().clone());
                    return Poll::Pending;
                }
                1..=MAX_EVENTS_PER_WAKE_UP => std::mem::swap(&mut queue.events, empty),
                _ => empty.extend(queue.events.drain(..MAX_EVENTS_PER_WAKE_UP)),
            }
            Poll::Ready(())
        })
        .await;
    }

    pub(super) fn take_all(&self) -> VecDeque<E> {
        std::mem::take(&mut locked(&self.0).events)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_waiting_receiver_gets_the_events_in_order_and_in_portions() {
        let mailbox = Mailbox::new();
        let mut events = VecDeque::new();
        tokio::join!(mailbox.receive(&mut events), async { mailbox.send(0..1_500) });
        assert!(events.drain(..).eq(0..1_024));
        mailbox.receive(&mut events).await;
        assert!(events.drain(..).eq(1_024..1_500));
    }
}
