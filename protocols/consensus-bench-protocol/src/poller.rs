//! Polling of futures inside a sans-IO replica.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::task::{Context, Poll, Wake, Waker};

/// A minimal executor that runs an asynchronous library until it needs more input, typically in
/// [`Replica::flush`](crate::Replica::flush).
#[derive(Default)]
pub struct Poller(Arc<WakeFlag>);

impl Poller {
    /// Calls `poll` once, and repeats as long as the waker was woken in the meantime.
    pub fn until_idle(&self, mut poll: impl FnMut(&mut Context<'_>)) {
        let waker = Waker::from(self.0.clone());
        let all = poll_fn(|context| {
            self.0.0.store(true, SeqCst);
            while self.0.0.swap(false, SeqCst) {
                poll(context);
            }
            Poll::Ready(())
        });
        // Without `unconstrained`, tokio's channels would appear empty once the driver's task has spent its cooperative
        // budget.
        let _ = pin!(tokio::task::unconstrained(all)).poll(&mut Context::from_waker(&waker));
    }
}

#[derive(Default)]
struct WakeFlag(AtomicBool);

impl Wake for WakeFlag {
    fn wake(self: Arc<Self>) {
        self.0.store(true, SeqCst);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn polling_continues_beyond_the_task_budget() {
        let (sender, mut receiver) = tokio::sync::mpsc::unbounded_channel();
        let mut unsent = 0..1_000;
        let mut received = 0;
        Poller::default().until_idle(|context| {
            while receiver.poll_recv(context).is_ready() {
                received += 1;
            }
            if let Some(number) = unsent.next() {
                sender.send(number).unwrap();
            }
        });
        assert_eq!(received, 1_000);
    }
}
