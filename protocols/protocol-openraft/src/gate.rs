//! Pauses one replica while the other replicas on the same runtime continue.
//!
//! The library spawns its own tasks, and those spawn more. Every task that is spawned through the library's runtime
//! inherits the gate of its parent, so all tasks of a replica share one gate. While the gate is closed its tasks are
//! not polled: they handle no messages, and their timers expire without effect.

use std::cell::Cell;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use futures::future::BoxFuture;
use openraft::async_runtime::AsyncRuntime;
use openraft::impls::TokioRuntime;
use openraft::{Instant, OptionalSend};
use protocol_core::locked;
use protocol_tokio::is_virtual_time;
use rand_gossip::SeedableRng;
use rand_gossip::rngs::{StdRng, SysRng};
use tokio::runtime::Handle;

/// The interval within which the library batches its log's progress reports.
const MIN_SLEEP: Duration = Duration::from_micros(1);
/// The number of times in a row that the sleep until one deadline is skipped.
const MAX_SKIPS: u32 = 1_000;

type Deadline = <TokioRuntime as AsyncRuntime>::Instant;

/// Counts a skipped sleep, and returns whether it is within the limit. A timer of the library can also be less than
/// [`MIN_SLEEP`] from its deadline. It then asks for the same sleep again, and would do so for ever.
fn may_skip(deadline: Deadline) -> bool {
    thread_local!(static SKIPPED: Cell<Option<(Deadline, u32)>> = const { Cell::new(None) });
    let skips = SKIPPED.get().filter(|(latest, _)| *latest == deadline).map_or(1, |(_, skips)| skips + 1);
    SKIPPED.set(Some((deadline, skips)));
    skips <= MAX_SKIPS
}

tokio::task_local! {
    static GATE: Arc<Gate>;
}

/// The gate that pauses all tasks of one replica. A restarted replica gets a new one.
#[derive(Debug, Default)]
pub(crate) struct Gate {
    closed: AtomicBool,
    /// The tasks that were woken while the gate was closed.
    waiting: Mutex<Vec<Waker>>,
}

impl Gate {
    /// Stops polling the gate's tasks. A poll that is in progress on another thread still completes.
    pub(crate) fn close(&self) {
        self.closed.store(true, Relaxed);
    }

    /// Resumes all tasks.
    pub(crate) fn open(&self) {
        let waiting = {
            let mut waiting = locked(&self.waiting);
            self.closed.store(false, Relaxed);
            std::mem::take(&mut *waiting)
        };
        waiting.into_iter().for_each(Waker::wake);
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.closed.load(Relaxed)
    }

    /// Puts a future behind this gate, together with all tasks that it spawns through the library's runtime. The future
    /// is boxed, so that tokio's task code is compiled once per output type instead of once per future type.
    pub(crate) fn guard<'a, T>(
        self: &Arc<Self>,
        mut future: BoxFuture<'a, T>,
    ) -> impl Future<Output = T> + use<'a, T> {
        let gate = self.clone();
        let gated = std::future::poll_fn(move |context| match gate.poll_open(context) {
            Poll::Ready(()) => future.as_mut().poll(context),
            Poll::Pending => Poll::Pending,
        });
        GATE.scope(self.clone(), gated)
    }

    fn poll_open(&self, context: &Context<'_>) -> Poll<()> {
        if !self.is_closed() {
            return Poll::Ready(());
        }
        let mut waiting = locked(&self.waiting);
        // Check again under the lock. If the gate was opened in between, nothing would wake this task.
        if !self.is_closed() {
            return Poll::Ready(());
        }
        if !waiting.iter().any(|waker| waker.will_wake(context.waker())) {
            waiting.push(context.waker().clone());
        }
        Poll::Pending
    }
}

/// The spawner for the tasks of one replica, from its start to its crash.
#[derive(Debug)]
pub struct GatedTasks {
    runtime: Handle,
    /// The gate that pauses the tasks.
    pub(crate) gate: Arc<Gate>,
}

impl GatedTasks {
    /// Creates a spawner on the current runtime, with an open gate.
    pub(crate) fn on_current_runtime() -> Self {
        GatedTasks { runtime: Handle::current(), gate: Arc::default() }
    }

    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.runtime.spawn(self.gate.guard(Box::pin(task)));
    }
}

/// The library's runtime: tokio's, with tasks behind the gate of the replica that spawns them.
#[derive(Debug)]
pub struct GatedRuntime(TokioRuntime);

impl AsyncRuntime for GatedRuntime {
    type JoinError = <TokioRuntime as AsyncRuntime>::JoinError;
    type JoinHandle<T: OptionalSend + 'static> = <TokioRuntime as AsyncRuntime>::JoinHandle<T>;
    type Sleep = <TokioRuntime as AsyncRuntime>::Sleep;
    type Instant = <TokioRuntime as AsyncRuntime>::Instant;
    type TimeoutError = <TokioRuntime as AsyncRuntime>::TimeoutError;
    type Timeout<R, T: Future<Output = R> + OptionalSend> = <TokioRuntime as AsyncRuntime>::Timeout<R, T>;
    type ThreadLocalRng = StdRng;
    type Mpsc = <TokioRuntime as AsyncRuntime>::Mpsc;
    type Watch = <TokioRuntime as AsyncRuntime>::Watch;
    type Oneshot = <TokioRuntime as AsyncRuntime>::Oneshot;
    type Mutex<T: OptionalSend + 'static> = <TokioRuntime as AsyncRuntime>::Mutex<T>;

    fn spawn<T>(future: T) -> Self::JoinHandle<T::Output>
    where
        T: Future + OptionalSend + 'static,
        T::Output: OptionalSend + 'static,
    {
        let future: BoxFuture<'static, _> = Box::pin(future);
        match GATE.try_with(Arc::clone) {
            Ok(gate) => TokioRuntime::spawn(gate.guard(future)),
            // No gate is needed: the bare library is never paused, and the tokio host pauses a replica itself.
            Err(_) => TokioRuntime::spawn(future),
        }
    }

    fn sleep(duration: Duration) -> Self::Sleep {
        TokioRuntime::sleep(duration)
    }

    fn sleep_until(deadline: Self::Instant) -> Self::Sleep {
        // Tokio rounds a sleep up to the next millisecond. Real work takes longer than a microsecond, so the library
        // rarely asks for such a short sleep. Simulated work takes no time, so every other flush would be delayed by
        // the rounding.
        if is_virtual_time() && deadline <= Self::Instant::now() + MIN_SLEEP && may_skip(deadline) {
            return TokioRuntime::sleep_until(deadline - Duration::from_millis(2));
        }
        TokioRuntime::sleep_until(deadline)
    }

    fn timeout<R, F: Future<Output = R> + OptionalSend>(
        duration: Duration,
        future: F,
    ) -> Self::Timeout<R, F> {
        TokioRuntime::timeout(duration, future)
    }

    fn timeout_at<R, F: Future<Output = R> + OptionalSend>(
        deadline: Self::Instant,
        future: F,
    ) -> Self::Timeout<R, F> {
        TokioRuntime::timeout_at(deadline, future)
    }

    fn is_panic(join_error: &Self::JoinError) -> bool {
        TokioRuntime::is_panic(join_error)
    }

    fn thread_rng() -> Self::ThreadLocalRng {
        // The thread-local generator would carry state from one simulation to the next, whereas the host derives the
        // system's generator from the seed.
        let seeded = is_virtual_time().then(|| StdRng::try_from_rng(&mut SysRng).ok()).flatten();
        seeded.unwrap_or_else(|| StdRng::from_rng(&mut TokioRuntime::thread_rng()))
    }

    fn new(threads: usize) -> Self {
        GatedRuntime(TokioRuntime::new(threads))
    }

    fn block_on<F, T>(&mut self, future: F) -> T
    where
        F: Future<Output = T>,
    {
        self.0.block_on(future)
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::mpsc;

    use super::*;

    /// Checks which messages a task and its child task handle.
    #[tokio::test]
    async fn closed_gate_pauses_only_a_task_and_its_children() {
        let gate = Arc::new(Gate::default());
        let (post, mut inbox) = mpsc::unbounded_channel::<u32>();
        let (pass_on, mut passed_on) = mpsc::unbounded_channel();
        let (report, mut reports) = mpsc::unbounded_channel();
        let parent = tokio::spawn(gate.guard(Box::pin(async move {
            let child = GatedRuntime::spawn(async move {
                while let Some(number) = passed_on.recv().await {
                    report.send(number).unwrap();
                }
            });
            while let Some(number) = inbox.recv().await {
                pass_on.send(number).unwrap();
            }
            drop(pass_on);
            child.await.unwrap();
        })));
        let free = GatedRuntime::spawn(async { 7 });
        post.send(1).unwrap();
        assert_eq!(reports.recv().await, Some(1));

        gate.close();
        post.send(2).unwrap();
        assert_eq!(free.await.unwrap(), 7, "other tasks go on");
        // Each yield lets every task that is ready run once.
        for _ in 0..100 {
            tokio::task::yield_now().await;
        }
        assert!(reports.try_recv().is_err());
        assert_eq!(locked(&gate.waiting).len(), 1, "the task was woken, and once is enough");

        gate.open();
        assert_eq!(reports.recv().await, Some(2));
        drop(post);
        parent.await.unwrap();
    }

    #[tokio::test]
    async fn a_child_woken_behind_a_closed_gate_waits_too() {
        let gate = Arc::new(Gate::default());
        let (post, mut inbox) = mpsc::unbounded_channel::<u32>();
        let (report, mut reports) = mpsc::unbounded_channel();
        let parent = tokio::spawn(gate.guard(Box::pin(async move {
            GatedRuntime::spawn(async move {
                while let Some(number) = inbox.recv().await {
                    report.send(number).unwrap();
                }
            });
        })));
        parent.await.unwrap();
        gate.close();
        post.send(1).unwrap();
        for _ in 0..100 {
            tokio::task::yield_now().await;
        }
        assert!(reports.try_recv().is_err());
        gate.open();
        assert_eq!(reports.recv().await, Some(1));
    }
}
