//! The two sides of an adapter: the trait through which the host calls the library, and the port through which the
//! library calls the host.

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::Waker;
use std::time::Duration;

use bytes::Bytes;
use protocol_core::{
    AfterFailedFlush, Change, Command, CommandId, InnerState, Message, Rejection, ReplicaId, Slot, SyncToken,
    View, Wire, locked,
};
use tokio::sync::oneshot;
use tokio::time::error::Elapsed;

use crate::packet::Header;

/// One running replica of a tokio library.
///
/// The host calls these methods inside the replica's runtime. They must not wait, so they usually pass their argument to a
/// channel or to a new task. The value is dropped when the replica crashes, and should then stop the library's tasks.
pub trait Library: Sized + Send + 'static {
    /// The type of the messages between replicas: one-way messages, and the requests and answers of calls.
    type Message: Message;
    /// The records of the replica's log, which [`Boot::records`](protocol_core::Boot::records) returns after a crash.
    type Record: Wire;

    /// Whether the library needs links that keep order, such as TCP's; see [`Replica::FIFO`](protocol_core::Replica::FIFO).
    const FIFO: bool = false;
    /// Whether the library uses [`Port::call`]. If it does not, its messages need no header.
    const MAKES_CALLS: bool = true;

    /// Handles client commands. Each must lead to a [delivery](Port::deliver) or a [rejection](Port::reject).
    fn propose(&mut self, commands: Vec<Command>);

    /// Handles a message that a peer has [sent](Port::send).
    fn receive(&mut self, from: ReplicaId, _message: Self::Message) {
        panic!("replica {from} uses `Port::send`, so its adapter must implement `Library::receive`")
    }

    /// Handles the request of a peer's [call](Port::call). Unless links are [FIFO](Library::FIFO), a request may arrive
    /// twice.
    fn serve(&mut self, from: ReplicaId, _request: Self::Message, _reply: Reply<Self>) {
        panic!("replica {from} uses `Port::call`, so its adapter must implement `Library::serve`")
    }

    /// Handles the loss or return of the connection to a peer, if links are [FIFO](Library::FIFO). Messages in flight
    /// are lost.
    fn link(&mut self, _peer: ReplicaId, _is_up: bool) {}

    /// Decides how the replica reacts to a failed flush. If it continues, the [`sync`](Port::sync) completes as usual.
    fn flush_failed(&mut self) -> AfterFailedFlush {
        AfterFailedFlush::Stop
    }

    /// Accepts the reads that need no log entry, and returns the others, which are then proposed. Each accepted read
    /// must be [answered](Port::answer_read) or [rejected](Port::reject).
    fn read(&mut self, reads: Vec<Command>) -> Vec<Command> {
        reads
    }

    /// Begins a change that the protocol [supports](protocol_core::Protocol::supports).
    fn change(&mut self, _change: Change) {}

    /// Handles a new value of a tunable that is declared as [live](protocol_core::Tunable::live).
    fn tune(&mut self, _name: &'static str, _value: f64) {}

    /// Reports the log, the commit index and the members; see
    /// [`Replica::show_state`](protocol_core::Replica::show_state). This is the only method that is called outside the
    /// runtime, so it must not read a clock or create a hash table.
    fn show_state(&self, _state: &mut InnerState) {}
}

/// A replica's network, disk and application, for use in the library's tasks. Clones refer to the same replica.
///
/// After the replica has crashed, the methods have no effect, and a task that awaits one of their futures ends by
/// unwinding.
pub struct Port<L: Library>(Arc<SharedPort<L>>);

/// A handle for answering one [call](Port::call). If it is dropped, the call times out.
pub struct Reply<L: Library> {
    pub(crate) port: Port<L>,
    pub(crate) to: ReplicaId,
    pub(crate) number: u64,
}

/// An effect that the library asks for.
pub(crate) enum Output<L: Library> {
    Send(ReplicaId, Header, L::Message),
    Persist(L::Record),
    Checkpoint(Vec<L::Record>),
    Sync(SyncToken),
    Deliver(Slot, Command),
    CommittedAgo(Duration),
    Snapshot(oneshot::Sender<(Option<Slot>, Bytes)>),
    Restore(Bytes),
    Answer(CommandId, Slot),
    AnswerRead(CommandId),
    Reject(Rejection),
    NewView(View, Option<ReplicaId>),
    Proposed(u64),
    Suspect(ReplicaId, bool),
}

struct SharedPort<L: Library> {
    is_durable: bool,
    /// The next call number. The whole cluster shares it, so that an answer to a crashed replica never matches a later
    /// call.
    next_call: Arc<AtomicU64>,
    state: Mutex<PortState<L>>,
}

struct PortState<L: Library> {
    outputs: VecDeque<Output<L>>,
    calls: BTreeMap<u64, oneshot::Sender<L::Message>>,
    syncs: VecDeque<(SyncToken, Box<dyn FnOnce() + Send>)>,
    last_sync: u64,
    /// The waker of the driver, in real time.
    waker: Option<Waker>,
    /// Whether the driver will collect the outputs without another wake-up.
    is_driver_awake: bool,
    is_closed: bool,
}

impl<L: Library> Port<L> {
    /// Sends a one-way message, which may be lost.
    pub fn send(&self, to: ReplicaId, message: L::Message) {
        self.push(Output::Send(to, Header::OneWay, message));
    }

    /// Sends a request to [`Library::serve`] of a peer, and returns its answer.
    ///
    /// Lost messages and crashed peers are not reported, so the call fails only by timing out.
    pub async fn call(
        &self,
        to: ReplicaId,
        request: L::Message,
        timeout: Duration,
    ) -> Result<L::Message, Elapsed> {
        const { assert!(L::MAKES_CALLS, "`Port::call` needs `Library::MAKES_CALLS`") };
        let number = self.0.next_call.fetch_add(1, Relaxed);
        let (sender, answer) = oneshot::channel();
        let _pending = PendingCall { port: self, number };
        if let Some(mut state) = self.state_if_open() {
            state.calls.insert(number, sender);
            state.push(Output::Send(to, Header::Call(number), request));
        } else {
            drop(sender);
        }
        tokio::time::timeout(timeout, recv_or_unwind(answer)).await
    }

    /// Appends a record to the log. It is durable after the next [`sync`](Port::sync). If logs are in memory, `record` is
    /// not called.
    pub fn persist(&self, record: impl FnOnce() -> L::Record) {
        if self.0.is_durable {
            self.push(Output::Persist(record()));
        }
    }

    /// Replaces the whole log by these records, atomically. They are durable after the next [`sync`](Port::sync).
    pub fn checkpoint(&self, records: impl FnOnce() -> Vec<L::Record>) {
        if self.0.is_durable {
            self.push(Output::Checkpoint(records()));
        }
    }

    /// Starts a flush, and returns a future that is ready when all earlier records are durable. If the flush fails, the host asks
    /// [`Library::flush_failed`].
    pub fn sync(&self) -> impl Future<Output = ()> + Send + use<L> {
        let (sender, synced) = oneshot::channel();
        self.on_sync(move || {
            sender.send(()).ok();
        });
        recv_or_unwind(synced)
    }

    /// Starts a flush as [`sync`](Port::sync) does, and calls `done` when it completes. If logs are in memory, `done`
    /// is called before this method returns.
    pub fn on_sync(&self, done: impl FnOnce() + Send + 'static) {
        let Some(mut state) = self.state_if_open() else { return };
        state.last_sync += 1;
        let token = SyncToken(state.last_sync);
        state.push(Output::Sync(token));
        if self.0.is_durable {
            state.syncs.push_back((token, Box::new(done)));
        } else {
            drop(state);
            done();
        }
    }

    /// Applies a committed command, and answers the client that waits for it at this replica.
    pub fn deliver(&self, slot: Slot, command: Command) {
        self.push(Output::Deliver(slot, command));
    }

    /// States that the commands that are delivered next were committed some time ago, which is no part of their quorum wait.
    pub fn committed_ago(&self, time: Duration) {
        self.push(Output::CommittedAgo(time));
    }

    /// Returns the last applied slot and the application's state, after exactly the commands that were delivered before this call.
    pub fn snapshot(&self) -> impl Future<Output = (Option<Slot>, Bytes)> + Send + use<L> {
        let (sender, snapshot) = oneshot::channel();
        self.push(Output::Snapshot(sender));
        recv_or_unwind(snapshot)
    }

    /// Replaces the application's state by a [snapshot](Port::snapshot).
    pub fn restore(&self, snapshot: Bytes) {
        self.push(Output::Restore(snapshot));
    }

    /// Answers a request for a command that this replica had already delivered when the request arrived.
    pub fn answer(&self, command: CommandId, slot: Slot) {
        self.push(Output::Answer(command, slot));
    }

    /// Answers a read with the application's state after all deliveries so far.
    pub fn answer_read(&self, read: CommandId) {
        self.push(Output::AnswerRead(read));
    }

    /// Returns a command to its client, which then asks `leader` or another replica.
    pub fn reject(&self, command: CommandId, leader: Option<ReplicaId>) {
        self.push(Output::Reject(Rejection { command, leader }));
    }

    /// Reports the replica's term and the leader that it knows. When it stops leading, its pending commands go back to their
    /// clients.
    pub fn new_view(&self, view: View, leader: Option<ReplicaId>) {
        self.push(Output::NewView(view, leader));
    }

    /// Counts one proposal of this many commands, such as one append of the leader to its own log.
    pub fn proposed(&self, commands: u64) {
        self.push(Output::Proposed(commands));
    }

    /// Reports whether the library's failure detector considers a peer failed.
    pub fn suspect(&self, peer: ReplicaId, has_failed: bool) {
        self.push(Output::Suspect(peer, has_failed));
    }

    fn push(&self, output: Output<L>) {
        if let Some(mut state) = self.state_if_open() {
            state.push(output);
        }
    }

    fn state_if_open(&self) -> Option<MutexGuard<'_, PortState<L>>> {
        Some(self.state()).filter(|state| !state.is_closed)
    }

    fn state(&self) -> MutexGuard<'_, PortState<L>> {
        locked(&self.0.state)
    }
}

/// The methods that the host calls.
impl<L: Library> Port<L> {
    pub(crate) fn new(is_durable: bool, next_call: Arc<AtomicU64>) -> Self {
        let state = PortState {
            outputs: VecDeque::new(),
            calls: BTreeMap::new(),
            syncs: VecDeque::new(),
            last_sync: 0,
            waker: None,
            is_driver_awake: true,
            is_closed: false,
        };
        Port(Arc::new(SharedPort { is_durable, next_call, state: Mutex::new(state) }))
    }

    pub(crate) fn wake_with(&self, waker: Waker) {
        self.state().waker = Some(waker);
    }

    /// Asks the driver for a round in real time.
    pub(crate) fn wake_driver(&self) {
        self.state().wake_driver();
    }

    /// Moves the outputs to the end of a queue.
    pub(crate) fn take_outputs(&self, queue: &mut VecDeque<Output<L>>) {
        let mut state = self.state();
        state.is_driver_awake = false;
        match queue.is_empty() {
            true => std::mem::swap(queue, &mut state.outputs),
            false => queue.append(&mut state.outputs),
        }
    }

    pub(crate) fn complete_call(&self, number: u64, answer: L::Message) {
        let caller = self.state().calls.remove(&number);
        if let Some(caller) = caller {
            caller.send(answer).ok();
        }
    }

    pub(crate) fn is_durable(&self) -> bool {
        self.0.is_durable
    }

    /// Ends the syncs up to this token. Their callbacks may use the port, so they run without its lock.
    pub(crate) fn complete_syncs(&self, durable: SyncToken) {
        let next = || {
            let syncs = &mut self.state().syncs;
            (syncs.front()?.0 <= durable).then(|| syncs.pop_front())?
        };
        std::iter::from_fn(next).for_each(|(_, done)| done());
    }

    pub(crate) fn close(&self) {
        let mut state = self.state();
        state.is_closed = true;
        state.waker = None;
        let PortState { outputs, calls, syncs, .. } = &mut *state;
        let _dropped_without_lock = (std::mem::take(outputs), std::mem::take(calls), std::mem::take(syncs));
        drop(state);
    }
}

impl<L: Library> Clone for Port<L> {
    fn clone(&self) -> Self {
        Port(self.0.clone())
    }
}

impl<L: Library> std::fmt::Debug for Port<L> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Port").finish_non_exhaustive()
    }
}

impl<L: Library> PortState<L> {
    fn push(&mut self, output: Output<L>) {
        self.outputs.push_back(output);
        self.wake_driver();
    }

    fn wake_driver(&mut self) {
        if let (false, Some(waker)) = (std::mem::replace(&mut self.is_driver_awake, true), &self.waker) {
            waker.wake_by_ref();
        }
    }
}

impl<L: Library> Reply<L> {
    /// Sends the answer, which may be lost.
    pub fn send(self, answer: L::Message) {
        self.port.push(Output::Send(self.to, Header::Answer(self.number), answer));
    }
}

/// A guard that unregisters a call when its future is dropped.
struct PendingCall<'a, L: Library> {
    port: &'a Port<L>,
    number: u64,
}

impl<L: Library> Drop for PendingCall<'_, L> {
    fn drop(&mut self) {
        let _dropped_without_lock = self.port.state().calls.remove(&self.number);
    }
}

/// Waits for a value from the host, and ends the task if the replica has crashed. In real time, tasks outlive the crash
/// of their replica.
async fn recv_or_unwind<T>(receiver: oneshot::Receiver<T>) -> T {
    receiver.await.unwrap_or_else(|_| std::panic::resume_unwind(Box::new("the replica has crashed")))
}
