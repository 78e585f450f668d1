//! A single-threaded runtime that runs continuously. A cluster that was suspended between two measurements would elect
//! another leader.

use std::iter::StepBy;
use std::ops::Range;
use std::sync::mpsc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;

/// A runtime on its own thread, which stops when this value is dropped.
pub struct Driven {
    handle: Handle,
    stop: Option<oneshot::Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl Driven {
    /// Starts the thread.
    pub fn start() -> Self {
        let runtime = Builder::new_current_thread().enable_all().build().expect("a runtime");
        let handle = runtime.handle().clone();
        let (stop, stopped) = oneshot::channel();
        let thread = std::thread::spawn(move || drop(runtime.block_on(stopped)));
        Driven { handle, stop: Some(stop), thread: Some(thread) }
    }

    /// Returns the handle for spawning tasks.
    pub fn handle(&self) -> &Handle {
        &self.handle
    }

    /// Shares `commands` among `clients` tasks, and returns the time until all are done. `client` creates a task from
    /// the numbers of its commands.
    pub fn closed_loop<F: Future<Output = ()> + Send + 'static>(
        &self,
        clients: usize,
        commands: u64,
        client: impl Fn(StepBy<Range<u64>>) -> F + Send + 'static,
    ) -> Duration {
        self.run(async move {
            let started = Instant::now();
            let start = move |first| tokio::spawn(client((first..commands).step_by(clients)));
            for task in (0..commands).take(clients).map(start).collect::<Vec<_>>() {
                task.await.expect("a client should not panic");
            }
            started.elapsed()
        })
    }

    /// Runs `work` on the runtime, and blocks until it completes.
    pub fn run<T: Send + 'static>(&self, work: impl Future<Output = T> + Send + 'static) -> T {
        let (done, result) = mpsc::channel();
        self.handle.spawn(async move { done.send(work.await) });
        result.recv().expect("the task should finish")
    }
}

impl Drop for Driven {
    fn drop(&mut self) {
        drop(self.stop.take());
        if let Some(thread) = self.thread.take() {
            thread.join().ok();
        }
    }
}
