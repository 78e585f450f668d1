//! The library's runtime inside one replica. It uses the driver's time, and runs tasks only when the replica polls
//! them.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::fmt::Display;
use std::future::poll_fn;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::task::{Poll, Waker};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use commonware_runtime::signal::{Signal, Stopper};
use commonware_runtime::telemetry::metrics::{Metric, Registered};
use commonware_runtime::{BlobVersion, Clock, Error, Handle, Metrics, Name, Spawner, Storage, Supervisor};
use commonware_utils::channel::oneshot;
use commonware_utils::sync::Mutex;
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use protocol_core::{Poller, Time};
use rand_gossip::rngs::StdRng;
use rand_gossip::{SeedableRng, TryCryptoRng, TryRng};

use crate::storage::{File, Files};

type Task = BoxFuture<'static, ()>;

/// The owner of the tasks, which live exactly as long as the replica.
pub(crate) struct Runtime {
    pub(crate) context: Context,
    tasks: FuturesUnordered<Task>,
    poller: Poller,
}

impl Runtime {
    pub(crate) fn new(now: Time, seed: u64, files: Files) -> Self {
        let (spawned, sleepers, sleeps, stopper) = Default::default();
        let state = State { now, spawned, sleepers, sleeps, stopper, rng: StdRng::seed_from_u64(seed) };
        let context = Context { state: Arc::new(Mutex::new(state)), files };
        Runtime { context, tasks: FuturesUnordered::new(), poller: Poller::default() }
    }

    /// Runs the tasks until all of them are pending.
    pub(crate) fn run(&mut self, now: Time) {
        let mut state = self.context.state.lock();
        state.now = now;
        while let Some(due) = state.sleepers.first_entry().filter(|first| first.key().0 <= now) {
            due.remove().wake();
        }
        drop(state);
        self.poller.until_idle(|context| {
            while let Poll::Ready(Some(())) = self.tasks.poll_next_unpin(context) {}
            for task in self.context.state.lock().spawned.drain(..) {
                self.tasks.push(task);
                context.waker().wake_by_ref();
            }
        });
    }

    /// Returns the time at which the earliest sleep ends.
    pub(crate) fn next_wake_time(&self) -> Option<Time> {
        self.context.state.lock().sleepers.keys().next().map(|&(due, _)| due)
    }
}

/// The library's handle to its runtime.
#[derive(Clone)]
pub(crate) struct Context {
    state: Arc<Mutex<State>>,
    files: Files,
}

struct State {
    now: Time,
    spawned: Vec<Task>,
    sleepers: BTreeMap<(Time, u64), Waker>,
    sleeps: u64,
    stopper: Stopper,
    rng: StdRng,
}

/// Names are ignored, because they are only for metrics, which are not collected.
impl Supervisor for Context {
    fn name(&self) -> Name {
        Name::default()
    }

    fn child(&self, _: &'static str) -> Self {
        self.clone()
    }

    fn with_attribute(self, _: &'static str, _: impl Display) -> Self {
        self
    }
}

impl Metrics for Context {
    fn register<N: Into<String>, H: Into<String>, M: Metric>(&self, _: N, _: H, metric: M) -> Registered<M> {
        Registered::detached(metric)
    }

    fn encode(&self) -> String {
        String::new()
    }
}

impl Spawner for Context {
    fn shared(self, _: bool) -> Self {
        self
    }

    fn dedicated(self) -> Self {
        self
    }

    fn spawn<F, Fut, T>(self, make: F) -> Handle<T>
    where
        F: FnOnce(Self) -> Fut + Send + 'static,
        Fut: Future<Output = T> + Send + 'static,
        T: Send + 'static,
    {
        let (done, result) = oneshot::channel();
        let task = Box::pin(make(self.clone()));
        self.state.lock().spawned.push(Box::pin(async move { drop(done.send(Ok(task.await))) }));
        Handle::from_receiver(result)
    }

    async fn stop(self, value: i32, _: Option<Duration>) -> Result<(), Error> {
        let stopped = self.state.lock().stopper.stop(value);
        stopped.await.map_err(|_| Error::Closed)
    }

    fn stopped(&self) -> Signal {
        self.state.lock().stopper.stopped()
    }
}

impl Clock for Context {
    fn current(&self) -> SystemTime {
        UNIX_EPOCH + Duration::from_nanos(self.state.lock().now.0)
    }

    fn sleep(&self, duration: Duration) -> impl Future<Output = ()> + Send + 'static + use<> {
        self.sleep_until(self.current() + duration)
    }

    fn sleep_until(&self, deadline: SystemTime) -> impl Future<Output = ()> + Send + 'static + use<> {
        let mut state = self.state.lock();
        state.sleeps += 1;
        let due = Time::default() + deadline.duration_since(UNIX_EPOCH).unwrap_or_default();
        let sleep = Sleep { state: self.state.clone(), key: (due, state.sleeps) };
        poll_fn(move |context| sleep.poll(context.waker()))
    }
}

struct Sleep {
    state: Arc<Mutex<State>>,
    key: (Time, u64),
}

impl Sleep {
    fn poll(&self, waker: &Waker) -> Poll<()> {
        let mut state = self.state.lock();
        if self.key.0 <= state.now {
            return Poll::Ready(());
        }
        state.sleepers.insert(self.key, waker.clone());
        Poll::Pending
    }
}

impl Drop for Sleep {
    fn drop(&mut self) {
        self.state.lock().sleepers.remove(&self.key);
    }
}

impl governor::clock::Clock for Context {
    type Instant = SystemTime;

    fn now(&self) -> SystemTime {
        self.current()
    }
}

impl governor::clock::ReasonablyRealtime for Context {}

impl TryRng for Context {
    type Error = Infallible;

    fn try_next_u32(&mut self) -> Result<u32, Infallible> {
        self.state.lock().rng.try_next_u32()
    }

    fn try_next_u64(&mut self) -> Result<u64, Infallible> {
        self.state.lock().rng.try_next_u64()
    }

    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), Infallible> {
        self.state.lock().rng.try_fill_bytes(bytes)
    }
}

impl TryCryptoRng for Context {}

impl Storage for Context {
    type Blob = File;

    async fn open_versioned(
        &self,
        partition: &str,
        name: &[u8],
        versions: RangeInclusive<BlobVersion>,
    ) -> Result<(File, u64, BlobVersion), Error> {
        let (file, length) = self.files.open((partition.into(), name.into()));
        Ok((file, length, *versions.end()))
    }

    async fn remove(&self, partition: &str, name: Option<&[u8]>) -> Result<(), Error> {
        let names = name.map_or_else(|| self.files.names(partition), |name| vec![name.into()]);
        names.into_iter().for_each(|name| self.files.remove((partition.into(), name)));
        Ok(())
    }

    async fn scan(&self, partition: &str) -> Result<Vec<Vec<u8>>, Error> {
        Ok(self.files.names(partition))
    }
}
