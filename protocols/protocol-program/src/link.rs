//! The connection between the replicas of one cluster and their child process.

use std::sync::{Arc, Mutex, OnceLock};
use std::time::Instant;

use bytes::Bytes;
use protocol_core::simulation::Witness;
use protocol_core::{LaunchError, Time, locked};
use protocol_live::cpu_ns_with_descendants;

use crate::binding::CoreBinding;
use crate::child::{Child, Invocation};
use crate::edition::Edition;
use crate::frame::{self, input};
use crate::message::MessageType;
use crate::recording::{Recording, Replay};
use crate::room::MemoryGuard;

/// The state that all clusters of a program share.
pub(crate) struct ChildPool {
    name: &'static str,
    invocation: Invocation,
    edition: Edition,
    /// The message types, as the first child declared them.
    types: OnceLock<&'static [MessageType]>,
    /// The children of finished simulations, kept for reuse. Starting a process can take longer than a whole
    /// simulation.
    idle: Mutex<Vec<Connection>>,
    /// The first failure of any child.
    pub(crate) failure: OnceLock<String>,
}

impl ChildPool {
    pub(crate) fn new(name: &'static str, invocation: Invocation) -> ChildPool {
        ChildPool {
            name,
            invocation,
            edition: Edition::default(),
            types: OnceLock::new(),
            idle: Mutex::default(),
            failure: OnceLock::new(),
        }
    }

    fn start(&self) -> Result<Child, LaunchError> {
        let started = self.edition.check(&self.invocation).and_then(|()| Child::start(&self.invocation));
        started.map_err(|why| LaunchError::Library(self.record_failure(&why)))
    }

    /// Completes a child's error to a sentence, and records it if it is the first failure.
    fn record_failure(&self, why: &str) -> String {
        let failure = format!("the program of {} {why}", self.name);
        self.failure.get_or_init(|| failure.clone());
        failure
    }
}

/// A child, with the handles by which it identifies its replicas.
struct Connection {
    child: Child,
    /// The core that the child is bound to, if any.
    core: Option<usize>,
    /// Whether each handle is in use.
    handles: Vec<bool>,
    /// The handles of dropped replicas, which are sent to the child with the next frame.
    dropped: Vec<usize>,
    frame: Vec<u8>,
    memory_guard: MemoryGuard,
}

/// The link from one cluster to its child.
pub(crate) struct Link {
    pool: Arc<ChildPool>,
    /// The connection, or `None` after a failure.
    connection: Mutex<Option<Connection>>,
    /// The recorded frames, if CPU time is measured. A recorded child is never a reused one.
    recording: Option<Mutex<Recording>>,
    /// The second child, which replays the recording. It exists until the link is closed.
    replay: Mutex<Option<Replay>>,
    /// The process ids of the children.
    children: Vec<u32>,
    failure: OnceLock<String>,
    _binding: Option<Arc<CoreBinding>>,
    pub(crate) types: &'static [MessageType],
}

impl Link {
    pub(crate) fn open(pool: &Arc<ChildPool>, is_recorded: bool) -> Result<Arc<Link>, LaunchError> {
        let binding = if is_recorded { None } else { CoreBinding::for_current_thread() };
        let core = binding.as_ref().map(|binding| binding.core);
        // A finding is traced in a new process, just as when its file is replayed.
        let may_reuse = !is_recorded && !Witness::is_tracing();
        let idle = locked(&pool.idle).extract_if(.., |idle| may_reuse && idle.core == core).next();
        let mut connection = match idle {
            Some(connection) => connection,
            None => {
                let child = pool.start()?;
                Connection {
                    child,
                    core,
                    handles: Vec::new(),
                    dropped: Vec::new(),
                    frame: Vec::new(),
                    memory_guard: MemoryGuard::default(),
                }
            }
        };
        let second = is_recorded.then(|| pool.start()).transpose()?;
        Ok(Arc::new(Link {
            children: second.iter().chain([&connection.child]).map(Child::id).collect(),
            pool: pool.clone(),
            types: pool.types.get_or_init(|| std::mem::take(&mut connection.child.types).leak()),
            connection: Mutex::new(Some(connection)),
            recording: is_recorded.then(Mutex::default),
            replay: Mutex::new(second.map(Replay::new)),
            failure: OnceLock::new(),
            _binding: binding,
        }))
    }

    /// Allocates the smallest unused handle for a new replica.
    pub(crate) fn take_handle(&self) -> usize {
        let Some(Connection { handles, .. }) = &mut *locked(&self.connection) else { return 0 };
        let handle = handles.iter().position(|is_used| !is_used).unwrap_or(handles.len());
        handles.resize(handles.len().max(handle + 1), false);
        handles[handle] = true;
        handle
    }

    /// Frees the handle of a replica. `is_known` says whether the replica had a round, since the child knows no others.
    pub(crate) fn release(&self, handle: usize, is_known: bool) {
        if let Some(Connection { handles, dropped, .. }) = &mut *locked(&self.connection) {
            handles[handle] = false;
            dropped.extend(is_known.then_some(handle));
        }
    }

    /// Sends the items that `fill` appends as one round, and passes the answer to `read`. Returns the failure, if the child
    /// fails now or has failed before.
    pub(crate) fn round(
        &self,
        handle: usize,
        now: Time,
        fill: impl FnOnce(&mut Vec<u8>),
        read: impl FnOnce(Bytes) -> Result<(), String>,
    ) -> Option<&str> {
        let mut connection = locked(&self.connection);
        let Some(Connection { child, dropped, frame, memory_guard, .. }) = &mut *connection else {
            return self.failure();
        };
        let built = frame::build(frame, |items| {
            dropped.drain(..).for_each(|handle| frame::put(items, input::DROP, handle as u64, 0, &[]));
            frame::put(items, input::ROUND, handle as u64, now.0, &[]);
            fill(items);
        });
        let built = built.and_then(|()| memory_guard.check(frame.len()));
        let outcome = built.and_then(|()| child.exchange(frame)).and_then(|answer| {
            self.recording.iter().for_each(|recording| locked(recording).add(frame, &answer));
            read(answer).map_err(|why| child.kill(why))
        });
        if let Err(why) = outcome {
            self.fail(&why);
            *connection = None;
        }
        self.failure()
    }

    /// Returns the CPU time of the children that still run, with their descendants.
    pub(crate) fn cpu_ns_of_children(&self) -> u64 {
        self.children.iter().copied().filter_map(cpu_ns_with_descendants).sum()
    }

    /// Replays all frames up to `until`, and returns their total CPU time. `until` must not decrease between calls.
    pub(crate) fn replay_until(&self, until: Instant) -> Option<u64> {
        let mut replay = locked(&self.replay);
        let frames =
            locked(self.recording.as_ref()?).take_until(until).filter(|_| self.failure().is_none())?;
        replay.as_mut()?.advance(frames).map_err(|why| self.fail(&why)).ok()?
    }

    fn fail(&self, why: &str) {
        self.failure.get_or_init(|| self.pool.record_failure(why));
    }

    pub(crate) fn failure(&self) -> Option<&str> {
        self.failure.get().map(String::as_str)
    }

    /// Kills both children.
    pub(crate) fn close(&self) {
        *locked(&self.connection) = None;
        *locked(&self.replay) = None;
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        let connection = locked(&self.connection).take();
        locked(&self.pool.idle).extend(connection.filter(|_| self.recording.is_none()));
    }
}
