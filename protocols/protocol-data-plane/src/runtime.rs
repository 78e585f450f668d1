//! A tokio runtime on a dedicated thread.

use std::io;
use std::thread::JoinHandle;

use tokio::runtime::Handle;
use tokio::sync::oneshot;

/// A tokio runtime on a dedicated thread, which runs tasks until it is dropped.
pub struct OwnRuntime {
    handle: Handle,
    quit: Option<oneshot::Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl OwnRuntime {
    /// Starts a runtime on a thread with this name.
    pub fn new(name: &str) -> io::Result<Self> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let handle = runtime.handle().clone();
        let (quit, quitting) = oneshot::channel::<()>();
        let thread = std::thread::Builder::new().name(name.into()).spawn(move || {
            use_all_cores();
            runtime.block_on(async { quitting.await.ok() });
            runtime.shutdown_background();
        })?;
        Ok(OwnRuntime { handle, quit: Some(quit), thread: Some(thread) })
    }

    /// Returns the handle for spawning tasks on the runtime.
    pub fn handle(&self) -> &Handle {
        &self.handle
    }
}

impl Drop for OwnRuntime {
    fn drop(&mut self) {
        drop(self.quit.take());
        if let Some(thread) = self.thread.take() {
            thread.join().ok();
        }
    }
}

/// Resets this thread's CPU affinity to that of the process. Servers share all cores, even if the thread that launches
/// them is pinned.
pub fn use_all_cores() {
    #[cfg(target_os = "linux")]
    if let Ok(all) = rustix::thread::sched_getaffinity(Some(rustix::process::getpid())) {
        rustix::thread::sched_setaffinity(None, &all).ok();
    }
}
