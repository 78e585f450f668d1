//! Futures within a sans-IO replica.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::task::{Context, Poll, Wake, Waker};

/// Runs an asynchronous library as far as it gets with the inputs that it has, typically in
/// [`Replica::flush`](crate::Replica::flush).
#[derive(Default)]
pub struct Poller(Arc<Woken>);

impl Poller {
    /// Calls `poll` once, and again for as long as something was woken meanwhile.
    pub fn until_idle(&self, mut poll: impl FnMut(&mut Context<'_>)) {
        let waker = Waker::from(self.0.clone());
        let all = poll_fn(|context| {
            self.0.0.store(true, SeqCst);
            while self.0.0.swap(false, SeqCst) {
                poll(context);
            }
            Poll::Ready(())
        });
        // Within the driver's task tokio's channels would pretend to be empty once its budget is spent.
        let _ = pin!(tokio::task::unconstrained(all)).poll(&mut Context::from_waker(&waker));
    }
}

#[derive(Default)]
struct Woken(AtomicBool);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.store(true, SeqCst);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn it_goes_on_beyond_the_budget_of_a_task() {
        let (sender, mut receiver) = tokio::sync::mpsc::unbounded_channel();
        let (mut unsent, mut received) = (0..1_000, 0);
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
