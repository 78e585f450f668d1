//! The `Replica` that wraps a library. It passes inputs to the library, and turns the outputs of its port into effects.

use std::collections::VecDeque;
use std::panic::resume_unwind;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::task::Waker;
use std::time::Duration;

use bytes::Bytes;
use protocol_core::{
    AfterFailedFlush, Application, Boot, Change, ClusterSpec, Command, Descriptor, DriverOptions, Effects,
    InnerState, Input, LaunchError, Replica, ReplicaId, Replicas, Seat, Slot, Time, TimerId, panics,
};
use tokio::sync::oneshot::{self, error::TryRecvError};

use crate::packet::{Header, Packet};
use crate::port::{Library, Output, Port, Reply};
use crate::simulated::Runtime;

/// The host's only timer, which is set to the library's next timer.
const TIMER: TimerId = TimerId(0);

/// Returns the replicas of a tokio library, for [`Protocol::replicas`](protocol_core::Protocol::replicas).
///
/// `start` runs inside the replica's runtime, at the first start and again after each crash. Inputs wait until its future is ready.
pub fn replicas<L: Library, F>(
    protocol: &Descriptor,
    spec: &ClusterSpec,
    options: DriverOptions,
    start: impl Fn(Port<L>, Boot<L::Record>) -> F + Send + Sync + 'static,
) -> Result<Replicas, LaunchError>
where
    F: Future<Output = Result<L, LaunchError>> + Send + 'static,
{
    if !options.behaviours.is_empty() {
        let why = "replicas on the tokio host can't be Byzantine: remove `particulars.behaviours`";
        return Err(LaunchError::Library(format!("{}: {why}", protocol.name)));
    }
    let cluster = SharedCluster {
        protocol: protocol.name,
        spec: spec.clone(),
        next_call: Arc::new(AtomicU64::new(Seat::first_number())),
        has_crashes: Arc::default(),
    };
    // A const parameter can't depend on `L`.
    Ok(if const { L::MAKES_CALLS } {
        Replicas::new(options, move |boot| Host::<L, true>::start(&cluster, boot, &start))
    } else {
        Replicas::new(options, move |boot| Host::<L, false>::start(&cluster, boot, &start))
    })
}

/// The parts that all replicas of a cluster share.
struct SharedCluster {
    protocol: &'static str,
    spec: ClusterSpec,
    next_call: Arc<AtomicU64>,
    has_crashes: Arc<AtomicBool>,
}

struct Host<L: Library, const HAS_CALLS: bool> {
    /// `None` until the library has started.
    library: Option<L>,
    starting: oneshot::Receiver<Result<L, LaunchError>>,
    /// Inputs that came before the library had started.
    early: Vec<Call<L>>,
    port: Port<L>,
    application: Application,
    /// The replica's own runtime. In real time there is none, and its tasks run on the harness's runtime.
    runtime: Option<Runtime>,
    /// The time that [`TIMER`] is set for.
    timer: Option<Time>,
    outputs: VecDeque<Output<L>>,
    records: Vec<L::Record>,
    /// A request for a snapshot, which waits until the driver has applied the deliveries before it.
    snapshot: Option<oneshot::Sender<(Option<Slot>, Bytes)>>,
    has_crashes: Arc<AtomicBool>,
}

struct WakeOnDrop<L: Library>(Port<L>);

impl<L: Library> Drop for WakeOnDrop<L> {
    fn drop(&mut self) {
        self.0.wake_driver();
    }
}

/// A call of one of the library's methods.
enum Call<L: Library> {
    Propose(Vec<Command>),
    Receive(ReplicaId, L::Message),
    Serve(L::Message, Reply<L>),
    Link(ReplicaId, bool),
    Change(Change),
    Tune(&'static str, f64),
}

impl<L: Library> Call<L> {
    fn invoke(self, library: &mut L) {
        match self {
            Call::Propose(commands) => library.propose(commands),
            Call::Receive(from, message) => library.receive(from, message),
            Call::Serve(request, reply) => library.serve(reply.to, request, reply),
            Call::Link(peer, is_up) => library.link(peer, is_up),
            Call::Change(change) => library.change(change),
            Call::Tune(name, value) => library.tune(name, value),
        }
    }
}

impl<L: Library, const HAS_CALLS: bool> Host<L, HAS_CALLS> {
    fn start<F>(
        cluster: &SharedCluster,
        boot: Boot<L::Record>,
        start: &impl Fn(Port<L>, Boot<L::Record>) -> F,
    ) -> Result<Self, LaunchError>
    where
        F: Future<Output = Result<L, LaunchError>> + Send + 'static,
    {
        panics::watch();
        panics::take_latest();
        let now = boot.now();
        let spec = &cluster.spec;
        let runtime =
            spec.virtual_time.then(|| Runtime::new(cluster.protocol, [spec.seed, boot.id.0.into()], now));
        let (started, starting) = oneshot::channel();
        let mut host = Host {
            library: None,
            starting,
            early: Vec::new(),
            port: Port::new(spec.durable, cluster.next_call.clone()),
            application: boot.application.clone(),
            runtime: runtime.transpose()?,
            timer: None,
            outputs: VecDeque::new(),
            records: Vec::new(),
            snapshot: None,
            has_crashes: cluster.has_crashes.clone(),
        };
        let port = host.port.clone();
        in_runtime(&mut host.runtime, now, || {
            let library = start(port.clone(), boot);
            tokio::spawn(async move {
                // The sender is dropped before the driver is woken, even if the library panics.
                let _wakes = WakeOnDrop(port);
                let started = started;
                started.send(library.await).ok();
            });
        })?;
        // A library that cannot start or cannot be simulated should fail at launch rather than in its first round.
        host.run_tasks(now)?;
        Ok(host)
    }

    fn call(&mut self, now: Time, call: Call<L>) {
        match &mut self.library {
            Some(library) => unwrap_or_unwind(in_runtime(&mut self.runtime, now, || call.invoke(library))),
            None => self.early.push(call),
        }
    }

    /// Runs the tasks of a simulated replica until all of them wait. In real time it only checks their results.
    fn run_tasks(&mut self, now: Time) -> Result<(), LaunchError> {
        if let Some(runtime) = &mut self.runtime {
            runtime.run_until_idle(now)?;
        } else if let Some(message) = panics::take_first() {
            // The tasks of a crashed replica may panic while they end, and a panic can't be attributed to a replica.
            assert!(self.has_crashes.load(Relaxed), "a task of one of the replicas {message}");
        }
        if self.library.is_some() {
            return Ok(());
        }
        match self.starting.try_recv() {
            Ok(started) => self.library = Some(started?),
            Err(TryRecvError::Empty) => return Ok(()),
            Err(TryRecvError::Closed) => {
                return Err(LaunchError::Library("the library panicked while it started".into()));
            }
        }
        std::mem::take(&mut self.early).into_iter().for_each(|call| self.call(now, call));
        self.run_tasks(now)
    }

    /// Turns outputs into effects, up to the first request for a snapshot.
    fn apply_outputs(&mut self, effects: &mut Effects<Self>) {
        self.port.take_outputs(&mut self.outputs);
        while let Some(output) = self.outputs.pop_front() {
            match output {
                Output::Send(to, header, message) => effects.send(to, Packet { header, message }),
                Output::Persist(record) => self.records.push(record),
                Output::Checkpoint(records) => {
                    // Discard earlier records, which the driver would otherwise append after the checkpoint.
                    self.records.clear();
                    effects.checkpoint(records);
                }
                Output::Sync(token) => effects.sync(token),
                Output::Deliver(slot, command) => effects.deliver(slot, command),
                Output::CommittedAgo(time) => effects.committed_ago(time),
                Output::Snapshot(sender) => {
                    self.snapshot = Some(sender);
                    break;
                }
                Output::Restore(snapshot) => effects.restore(snapshot),
                Output::Answer(command, slot) => effects.reply(command, slot, 0),
                Output::AnswerRead(read) => effects.answer_read(read),
                Output::Reject(rejection) => effects.reject(rejection),
                Output::NewView(view, leader) => effects.new_view(view, leader),
                Output::Proposed(commands) => effects.proposed_batch(commands),
                Output::Suspect(peer, true) => effects.suspect(peer),
                Output::Suspect(peer, false) => effects.clear(peer),
            }
        }
        self.records.drain(..).for_each(|record| effects.persist(record));
    }

    fn request_next_round(&mut self, now: Time, effects: &mut Effects<Self>) {
        let at_once = self.snapshot.is_some();
        let Some(runtime) = &self.runtime else {
            if at_once {
                self.port.wake_driver();
            }
            return;
        };
        let due = if at_once { Some(now) } else { runtime.next_timer() };
        if std::mem::replace(&mut self.timer, due) != due {
            match due {
                Some(due) => effects.set_timer(TIMER, Duration::from_nanos(due.0.saturating_sub(now.0))),
                None => effects.cancel_timer(TIMER),
            }
        }
    }
}

impl<L: Library, const HAS_CALLS: bool> Replica for Host<L, HAS_CALLS> {
    type Message = Packet<L::Message, HAS_CALLS>;
    type Record = L::Record;

    const FIFO: bool = L::FIFO;
    const PROPOSES_LATER: bool = true;

    fn step(&mut self, now: Time, input: Input<Self::Message>, _: &mut Effects<Self>) {
        let port = &self.port;
        let call = match input {
            Input::Message { from, message: Packet { header, message } } => match header {
                Header::OneWay => Call::Receive(from, message),
                Header::Call(number) => Call::Serve(message, Reply { port: port.clone(), to: from, number }),
                Header::Answer(number) => {
                    return unwrap_or_unwind(in_runtime(&mut self.runtime, now, || {
                        port.complete_call(number, message)
                    }));
                }
            },
            Input::Requests(commands) => Call::Propose(commands),
            Input::Link { peer, up } => Call::Link(peer, up),
            Input::Tune { name, value } => Call::Tune(name, value),
            Input::Synced(token) if port.is_durable() => {
                return unwrap_or_unwind(in_runtime(&mut self.runtime, now, || port.complete_syncs(token)));
            }
            Input::Timer(_) => {
                self.timer = None;
                return;
            }
            Input::Start | Input::Synced(_) | Input::Corrupt(_) => return,
        };
        self.call(now, call);
    }

    fn read(&mut self, now: Time, reads: Vec<Command>, _: &mut Effects<Self>) -> Vec<Command> {
        match &mut self.library {
            Some(library) => unwrap_or_unwind(in_runtime(&mut self.runtime, now, || library.read(reads))),
            None => reads,
        }
    }

    fn change(&mut self, now: Time, change: Change, _: &mut Effects<Self>) {
        self.call(now, Call::Change(change));
    }

    fn wake_with(&mut self, waker: Waker) {
        self.port.wake_with(waker);
    }

    fn flush(&mut self, now: Time, effects: &mut Effects<Self>) {
        if let Some(sender) = self.snapshot.take() {
            let snapshot = self.application.snapshot();
            unwrap_or_unwind(in_runtime(&mut self.runtime, now, || drop(sender.send(snapshot))));
        }
        match self.run_tasks(now) {
            // Unwinding alone would print nothing.
            Err(error) if self.runtime.is_none() => panic!("{error}"),
            ran => unwrap_or_unwind(ran),
        }
        self.apply_outputs(effects);
        self.request_next_round(now, effects);
    }

    fn flush_failed(&mut self, now: Time) -> AfterFailedFlush {
        let Some(library) = &mut self.library else { return AfterFailedFlush::Stop };
        unwrap_or_unwind(in_runtime(&mut self.runtime, now, || library.flush_failed()))
    }

    fn show_state(&self, state: &mut InnerState) {
        self.library.iter().for_each(|library| library.show_state(state));
    }
}

impl<L: Library, const HAS_CALLS: bool> Drop for Host<L, HAS_CALLS> {
    fn drop(&mut self) {
        self.has_crashes.store(true, Relaxed);
        self.port.close();
        let library = (self.library.take(), self.starting.try_recv());
        if let Some(runtime) = self.runtime.take() {
            runtime.shut_down(|| drop(library));
        }
    }
}

/// Runs `work` inside the replica's runtime, which in real time is the current runtime.
fn in_runtime<T>(
    runtime: &mut Option<Runtime>,
    now: Time,
    work: impl FnOnce() -> T,
) -> Result<T, LaunchError> {
    match runtime {
        Some(runtime) => runtime.enter(now, work),
        None => Ok(work()),
    }
}

/// Returns the value, or unwinds with the error, which the contract defines as the failure of a replica.
fn unwrap_or_unwind<T>(result: Result<T, LaunchError>) -> T {
    result.unwrap_or_else(|error| resume_unwind(Box::new(error)))
}
