//! Runs a cluster on its own thread and runtime, so that a cluster that hangs can be abandoned.
//!
//! The runtime has one thread. Several workers would wake each other for tiny batches, which is slower for in-memory
//! state machines.

use std::future::Future;
use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, sync_channel};
use std::thread::JoinHandle;
use std::time::Duration;

use consensus_bench_data::machine::{ThreadOwner, keep_to_cores_of};
use consensus_bench_load::interrupt;
use protocol_core::{Cluster, LaunchError, LaunchSpec, Protocol};
use thiserror::Error;
use tokio::runtime::Handle;
use tokio::sync::oneshot;

use crate::resources::CLUSTER_THREAD;
use consensus_bench_load::machine::thread_id;

/// The usual time limit for stopping. A cluster that asks for longer has cleanup to do.
const DEFAULT_STOP_TIMEOUT: Duration = Duration::from_secs(5);
/// The time that any cluster operation may still take after Ctrl-C.
pub(crate) const INTERRUPT_GRACE: Duration = Duration::from_millis(1_300);

/// The reason why an operation on a cluster failed.
#[derive(Debug, Error)]
#[allow(missing_docs)]
pub enum HostError {
    /// The cluster did not start.
    #[error(transparent)]
    Launch(#[from] LaunchError),
    /// The operation did not end in time.
    #[error("{what} did not end within {limit:?}")]
    Hung {
        what: &'static str,
        /// The time limit.
        limit: Duration,
    },
    /// The operation panicked. The panic message is on standard error.
    #[error("{what} panicked")]
    Panicked { what: &'static str },
    /// The thread or the runtime could not be created.
    #[error("the cluster's thread can't be started: {0}")]
    Thread(#[from] std::io::Error),
}

/// A running cluster with its thread and its single-threaded runtime.
pub struct Host {
    cluster: Arc<dyn Cluster>,
    runtime: Handle,
    quit: Option<oneshot::Sender<()>>,
    thread: Option<JoinHandle<()>>,
    thread_id: Option<i32>,
}

impl Host {
    /// Launches a protocol's cluster, within `limit`.
    pub fn launch(protocol: Arc<dyn Protocol>, spec: LaunchSpec, limit: Duration) -> Result<Host, HostError> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let handle = runtime.handle().clone();
        let (quit, quitting) = oneshot::channel::<()>();
        let (tell_id, id) = sync_channel(1);
        let thread = std::thread::Builder::new().name(CLUSTER_THREAD.into()).spawn(move || {
            keep_to_cores_of(ThreadOwner::Cluster);
            tell_id.send(thread_id()).ok();
            runtime.block_on(async { quitting.await.ok() });
            // Blocking tasks must not delay the shutdown.
            runtime.shutdown_background();
        })?;
        let launched =
            wait_for(&handle, "launch", limit, INTERRUPT_GRACE, async move { protocol.launch(spec).await });
        match launched {
            Ok(Ok(cluster)) => {
                let thread_id = id.recv().ok().flatten();
                Ok(Host { cluster, runtime: handle, quit: Some(quit), thread: Some(thread), thread_id })
            }
            Ok(Err(error)) => Err(error.into()),
            Err(error) => Err(error),
        }
    }

    /// Returns the cluster.
    pub(crate) fn cluster(&self) -> &Arc<dyn Cluster> {
        &self.cluster
    }

    /// Returns the cluster's runtime.
    pub fn runtime(&self) -> &Handle {
        &self.runtime
    }

    /// Returns the kernel's id of the cluster's thread, if known.
    pub(crate) fn thread_id(&self) -> Option<i32> {
        self.thread_id
    }

    /// Runs a future on the cluster's runtime, within `limit`.
    pub(crate) fn call<T: Send + 'static>(
        &self,
        what: &'static str,
        limit: Duration,
        future: impl Future<Output = T> + Send + 'static,
    ) -> Result<T, HostError> {
        wait_for(&self.runtime, what, limit, INTERRUPT_GRACE, future)
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        let cluster = self.cluster.clone();
        let limit = self.cluster.slowest_stop();
        // Cleanup in an external cluster must complete even after Ctrl-C.
        let grace = if limit > DEFAULT_STOP_TIMEOUT { limit } else { INTERRUPT_GRACE };
        let stopped = wait_for(&self.runtime, "stop", limit, grace, async move { cluster.stop().await });
        if let Some(quit) = self.quit.take() {
            quit.send(()).ok();
        }
        // A thread that hangs cannot be joined, so it is abandoned and the process continues.
        if let (Ok(()), Some(thread)) = (stopped, self.thread.take()) {
            thread.join().ok();
        }
    }
}

fn wait_for<T: Send + 'static>(
    runtime: &Handle,
    what: &'static str,
    limit: Duration,
    grace: Duration,
    future: impl Future<Output = T> + Send + 'static,
) -> Result<T, HostError> {
    let (sender, receiver) = sync_channel(1);
    runtime.spawn(async move { sender.send(future.await).ok() });
    interrupt::receive(&receiver, limit, grace).map_err(|error| match error {
        RecvTimeoutError::Timeout => HostError::Hung { what, limit },
        RecvTimeoutError::Disconnected => HostError::Panicked { what },
    })
}
