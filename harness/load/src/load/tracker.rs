//! Tracks every request from when it is sent until it is answered or times out, and records its outcome.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use hdrhistogram::Histogram;
use protocol_core::{Answers, Backlog, CommandId, Committed, IdSet, ReplicaId, SubmitError, locked};

use super::outlet::Outlet;
use super::outside_stalls::{OutsideStalls, Response, StallWindows};
use super::share::GeneratorShare;
use super::trace::{RequestEnd, SentRequest, Trace};
use crate::command_maker::{CommandMaker, PayloadSizes};
use crate::machine::CpuTimes;
use crate::machine::stalls::{Stalls, stalled_ns};
use crate::recorder::{Recorder, new_histogram};
use crate::safety::{Journal, Registers};
use crate::spin::Spin;

/// The times of the requests in flight, indexed by consecutive ids.
#[derive(Debug, Default)]
pub struct Window {
    first: u64,
    /// The due time and the send time in nanoseconds, or `None` once the request has ended.
    slots: VecDeque<Option<(u64, u64)>>,
    open: usize,
}

impl Window {
    fn push(&mut self, intended: u64, sent: u64) -> CommandId {
        self.slots.push_back(Some((intended, sent)));
        self.open += 1;
        CommandId(self.first + self.slots.len() as u64 - 1)
    }

    fn take(&mut self, id: CommandId) -> Option<(u64, u64)> {
        let index = id.0.checked_sub(self.first)?;
        let times = self.slots.get_mut(usize::try_from(index).ok()?)?.take()?;
        self.open -= 1;
        self.drop_ended();
        Some(times)
    }

    /// Removes the oldest request if it was sent before `limit`, and returns its id and due time.
    fn take_sent_before(&mut self, limit: u64) -> Option<(CommandId, u64)> {
        let &(intended, sent) = self.slots.front()?.as_ref()?;
        if sent >= limit {
            return None;
        }
        let id = CommandId(self.first);
        self.slots.pop_front();
        self.first += 1;
        self.open -= 1;
        self.drop_ended();
        Some((id, intended))
    }

    fn drop_ended(&mut self) {
        while let Some(None) = self.slots.front() {
            self.slots.pop_front();
            self.first += 1;
        }
    }
}

struct BookState {
    window: Window,
    /// The requests in flight that the cluster has not received yet, each with the time at which it was sent.
    backlog: Backlog<(CommandId, u64)>,
    recorder: Recorder,
    acknowledged: IdSet,
    writes_acknowledged: u64,
    trace: Option<Trace>,
    /// The requests, indexed by sequence number. The list is empty unless tracing is on.
    sent: Vec<SentRequest>,
    /// Empty registers, which tell reads from writes, or `None` if no command reads.
    registers: Option<Registers>,
    journal: Journal,
    outside_stalls: Option<StallWindows>,
    reads: ReadTimes,
    /// The sequence number of the first request after the warm-up.
    first_counted: u64,
}

/// The response times of reads, in one histogram for each recorder. It stays empty without registers.
#[derive(Default)]
struct ReadTimes {
    current: Option<Histogram<u64>>,
    finished: Vec<Histogram<u64>>,
}

impl BookState {
    fn is_read(&self, id: CommandId) -> bool {
        self.registers.as_ref().is_some_and(|registers| registers.is_read(id))
    }

    /// Records the end of a request whose response time is already in the recorder. A request that was never sent has
    /// no id and counts as a write.
    fn record_end(&mut self, id: Option<CommandId>, end: RequestEnd, response_ns: u64) {
        let tracks_reads = self.trace.is_some() || self.reads.current.is_some();
        let is_read = tracks_reads && id.is_some_and(|id| self.is_read(id));
        if let Some(reads) = self.reads.current.as_mut().filter(|_| is_read) {
            reads.saturating_record(response_ns);
        }
        if let Some(trace) = &mut self.trace {
            trace.record(end, is_read);
        }
        let RequestEnd { intended_ns, ended_ns, acknowledged } = end;
        if let Some(windows) = &mut self.outside_stalls {
            windows.record(Response { intended_ns, ended_ns, response_ns, acknowledged });
        }
    }

    /// Records the end of a request that was sent during the warm-up. Its commit is part of the current rate and costs,
    /// but its times and its failure belong to no later phase.
    fn record_end_from_warm_up(&mut self, id: CommandId, end: RequestEnd) {
        self.recorder.succeeded += u64::from(end.acknowledged);
        let is_read = self.is_read(id);
        if let Some(trace) = &mut self.trace {
            trace.record(end, is_read);
        }
    }

    /// Records the response time and the end of a failed request.
    fn record_failure(&mut self, id: Option<CommandId>, intended_ns: u64, ended_ns: u64, response_ns: u64) {
        self.recorder.response.saturating_record(response_ns);
        self.record_end(id, RequestEnd { intended_ns, ended_ns, acknowledged: false }, response_ns);
    }
}

/// The request tracker of one run. The sending thread shares it with the threads that answer.
pub struct RequestTracker {
    epoch: Instant,
    timeout: Duration,
    max_in_flight: usize,
    state: Mutex<BookState>,
    /// The checker and a spare journal. The threads that answer never wait for this lock.
    checker: Mutex<Option<(Registers, Journal)>>,
    /// The way from the backlog to the cluster, or `None` before the first phase.
    outlet: Mutex<Option<Outlet>>,
    submitted: AtomicU64,
    stalls: Option<Arc<Stalls>>,
    /// This generator's share of the load, or `None` if it sends all requests.
    share: Option<GeneratorShare>,
    spin: Mutex<Option<Arc<Spin>>>,
    records_parts: bool,
    sizes: PayloadSizes,
}

impl RequestTracker {
    /// Creates an empty tracker whose times count from `epoch`.
    pub fn new(epoch: Instant, timeout: Duration, max_in_flight: usize) -> Self {
        let state = BookState {
            window: Window::default(),
            backlog: Backlog::default(),
            recorder: Recorder::new(timeout),
            acknowledged: IdSet::default(),
            writes_acknowledged: 0,
            trace: None,
            sent: Vec::new(),
            registers: None,
            journal: Journal::default(),
            outside_stalls: None,
            reads: ReadTimes::default(),
            first_counted: 0,
        };
        RequestTracker {
            epoch,
            timeout,
            max_in_flight,
            state: Mutex::new(state),
            checker: Mutex::default(),
            outlet: Mutex::default(),
            submitted: AtomicU64::new(0),
            stalls: None,
            share: None,
            spin: Mutex::default(),
            records_parts: true,
            sizes: PayloadSizes::Equal,
        }
    }

    /// Configures the tracker with the payload sizes of `maker`, and with the registers that check its reads.
    #[doc(hidden)]
    pub fn of_workload(self, maker: &CommandMaker) -> Self {
        RequestTracker { sizes: maker.sizes(), ..self }.watched(maker.registers())
    }

    /// Returns the payload of command `id`, as a part of the largest payload.
    #[doc(hidden)]
    pub fn payload_of<'a>(&self, id: CommandId, largest: &'a [u8]) -> &'a [u8] {
        self.sizes.payload_of(id, largest)
    }

    /// Configures the tracker for one of several generators, which sends only its share of the requests.
    pub fn of_share(mut self, share: GeneratorShare) -> Self {
        self.share = Some(share);
        self
    }

    /// Sets whether the parts of each service time are recorded. Updating their six histograms costs the cluster's
    /// thread time for every request.
    #[doc(hidden)]
    pub fn recording_parts(self, records_parts: bool) -> Self {
        RequestTracker { records_parts, ..self }
    }

    /// Sets whether the following phases spin before each request.
    pub fn spin_with(&self, spin: Option<Arc<Spin>>) {
        *locked(&self.spin) = spin;
    }

    pub(super) fn sizes(&self) -> PayloadSizes {
        self.sizes
    }

    pub(super) fn spin(&self) -> Option<Arc<Spin>> {
        locked(&self.spin).clone()
    }

    /// Returns whether this generator sends the request with this number in the schedule.
    pub(super) fn owns_request(&self, number: u64) -> bool {
        self.share.is_none_or(|share| share.owns_request(number))
    }

    pub(super) fn is_shared(&self) -> bool {
        self.share.is_some()
    }

    /// Converts this generator's sequence number of a request to its global id.
    fn global_id(&self, sequence: CommandId) -> CommandId {
        self.share.map_or(sequence, |share| share.id(sequence.0))
    }

    /// Converts the global id of a request to this generator's sequence number.
    fn sequence(&self, id: CommandId) -> CommandId {
        self.share.map_or(id, |share| CommandId(share.sequence_of(id)))
    }

    /// Makes the tracker keep the end of every request, for [`take_trace`](RequestTracker::take_trace).
    pub fn traced(self) -> Self {
        self.state().trace = Some(Trace::default());
        self
    }

    /// Makes the tracker report every operation to `registers`, for [`take_registers`](RequestTracker::take_registers).
    pub fn watched(self, registers: Option<Registers>) -> Self {
        let reads = registers.is_some().then(|| new_histogram(self.timeout));
        *locked(&self.checker) = registers.clone().map(|registers| (registers, Journal::default()));
        {
            let mut state = self.state();
            state.registers = registers;
            state.reads.current = reads;
        }
        self
    }

    /// Makes the tracker also record response times without the requests that a machine stall affected, for
    /// [`take_outside_stalls`](RequestTracker::take_outside_stalls).
    pub fn beside(mut self, stalls: Option<Arc<Stalls>>) -> Self {
        self.state().outside_stalls = stalls.clone().map(|stalls| StallWindows::new(stalls, self.timeout));
        self.stalls = stalls;
        self
    }

    /// Reports the generator thread's CPU time to the stall detector.
    pub fn generator_ran(&self) {
        if let (Some(stalls), Some(cpu)) = (&self.stalls, CpuTimes::now_coarse()) {
            stalls.set_generator_cpu_ns(cpu.thread_ns);
        }
    }

    /// Pauses or resumes the stall detector, which is paused while this load waits for its turn.
    pub fn rest(&self, rests: bool) {
        self.stalls.iter().for_each(|stalls| stalls.set_paused(rests));
    }

    /// Returns how long the machine is known to have stalled between `from_ns` and `to_ns`.
    pub fn stalled_ns(&self, from_ns: u64, to_ns: u64) -> u64 {
        self.stalls.as_ref().map_or(0, |stalls| stalled_ns(&stalls.ending_after(from_ns), from_ns, to_ns))
    }

    /// Preallocates `count` recording windows. A window is the time between two calls of `turn`.
    pub fn reserve_windows(&self, count: usize) {
        if let Some(windows) = &mut self.state().outside_stalls {
            windows.reserve(count);
        }
    }

    /// Takes the response times outside stalls of the windows that ended since the last call. The list is empty without
    /// a stall detector.
    pub fn take_outside_stalls(&self) -> Vec<OutsideStalls> {
        self.state().outside_stalls.as_mut().map(StallWindows::take).unwrap_or_default()
    }

    /// Takes the registers with all operations so far, or returns `None` if the protocol has no registers.
    pub fn take_registers(&self) -> Option<Registers> {
        self.state().registers = None;
        self.check_operations();
        locked(&self.checker).take().map(|(registers, _)| registers)
    }

    /// Checks the operations so far on the sending thread, whose CPU time is not the cluster's.
    pub(super) fn check_operations(&self) {
        if let Some((registers, spare)) = &mut *locked(&self.checker) {
            std::mem::swap(spare, &mut self.state().journal);
            spare.check(registers);
        }
    }

    /// Takes the ends of requests so far, in chronological order. The list is empty unless tracing is on.
    pub fn take_trace(&self) -> Vec<RequestEnd> {
        self.take_trace_apart().together()
    }

    /// Takes the ends of requests so far, with reads separate from writes.
    pub fn take_trace_apart(&self) -> Trace {
        self.state().trace.as_mut().map(std::mem::take).unwrap_or_default()
    }

    /// Takes all requests with their acknowledgements, once the load is over. The list is empty unless tracing is on.
    #[doc(hidden)]
    pub fn take_sent(&self) -> Vec<SentRequest> {
        std::mem::take(&mut self.state().sent)
    }

    /// Records a request that is sent now and returns its id. If too many requests are in flight, counts it as failed
    /// and returns `None`. Times are in nanoseconds since the epoch.
    pub fn send(&self, intended: u64, now: u64) -> Option<CommandId> {
        self.record_send(&mut self.state(), intended, now)
    }

    /// Records several requests. Appends the ids of those that the cluster has room for to `ids`, and adds the others
    /// to the backlog. The lock is taken only once, because it moves between two cores.
    pub(super) fn send_all(&self, intended: &[u64], now: u64, ids: &mut Vec<CommandId>) {
        let mut state = self.state();
        let timeout = self.timeout_ns();
        ids.extend(intended.iter().filter_map(|&intended| {
            let id = self.record_send(&mut state, intended, now)?;
            state.backlog.offer(id, now, timeout, (id, now)).map(|_| id)
        }));
    }

    /// Sets the outlet through which requests leave the backlog.
    pub(super) fn connect(&self, outlet: Outlet) {
        *locked(&self.outlet) = Some(outlet);
    }

    /// Returns whether any request is waiting for room in the cluster.
    pub(super) fn has_backlog(&self) -> bool {
        !self.state().backlog.is_empty()
    }

    fn record_send(&self, state: &mut BookState, intended: u64, now: u64) -> Option<CommandId> {
        let late = now.saturating_sub(intended);
        state.recorder.queue_delay.saturating_record(late);
        if state.window.open >= self.max_in_flight {
            state.recorder.shed += 1;
            state.record_failure(None, intended, now, late + self.timeout_ns());
            return None;
        }
        state.recorder.sent += 1;
        let sequence = state.window.push(intended, now);
        self.submitted.store(sequence.0 + 1, Relaxed);
        let id = self.global_id(sequence);
        if state.registers.is_some() {
            state.journal.invoke(id, now);
        }
        if state.trace.is_some() {
            state.sent.push(SentRequest::new(now, state.is_read(id)));
        }
        Some(id)
    }

    /// Fails the requests that were sent longer ago than the timeout, and submits those of the backlog that the cluster
    /// now has room for. Call this regularly while requests are in flight.
    pub fn give_up_overdue(&self) {
        let now = self.now_ns();
        let limit = now.saturating_sub(self.timeout_ns());
        let mut state = self.state();
        while let Some((sequence, intended)) = state.window.take_sent_before(limit) {
            let id = self.global_id(sequence);
            if state.registers.is_some() {
                state.journal.answer(id, now, None);
            }
            if sequence.0 < state.first_counted {
                let end = RequestEnd { intended_ns: intended, ended_ns: now, acknowledged: false };
                state.record_end_from_warm_up(id, end);
                continue;
            }
            state.recorder.timed_out += 1;
            state.record_failure(Some(id), intended, now, now - intended);
        }
        // Stale requests stay in flight until they time out, so that they do not count as fast responses.
        while state.backlog.pop_stale(now).is_some() {}
        let ready = std::iter::from_fn(|| state.backlog.pop_ready(now));
        let ready: Vec<_> = ready.map(|(id, sent)| (id, self.epoch + Duration::from_nanos(sent))).collect();
        // The cluster may answer at once, which needs the lock.
        drop(state);
        if !ready.is_empty()
            && let Some(outlet) = &mut *locked(&self.outlet)
        {
            outlet.submit(ready);
        }
        self.check_operations();
    }

    /// Takes the read response times of the recorders that ended since the last call. The list is empty if the workload
    /// has no reads.
    pub fn take_reads(&self) -> Vec<Histogram<u64>> {
        std::mem::take(&mut self.state().reads.finished)
    }

    /// Keeps the times and failures of all requests so far out of the recorders that follow.
    pub(super) fn end_warm_up(&self) {
        let mut state = self.state();
        state.first_counted = state.window.first + state.window.slots.len() as u64;
    }

    /// Switches to the recorder `fresh` and returns the previous recorder.
    pub fn turn(&self, fresh: Recorder) -> Recorder {
        let mut state = self.state();
        if let Some(windows) = &mut state.outside_stalls {
            windows.start_window();
        }
        if let Some(reads) = &mut state.reads.current {
            let ended = std::mem::replace(reads, new_histogram(self.timeout));
            state.reads.finished.push(ended);
        }
        std::mem::replace(&mut state.recorder, fresh)
    }

    /// Returns the current recorder's counts of sent, successful and failed requests.
    pub fn counts(&self) -> (u64, u64, u64) {
        let state = self.state();
        (state.recorder.sent, state.recorder.succeeded, state.recorder.failed())
    }

    /// Returns the current recorder's count of answers that arrived after the timeout.
    pub fn late(&self) -> u64 {
        self.state().recorder.late
    }

    /// Returns the current recorder's count of response times above `response_ns`.
    pub(super) fn slower_than(&self, response_ns: u64) -> u64 {
        let state = self.state();
        let response = &state.recorder.response;
        response.len() - response.count_between(0, response_ns)
    }

    /// Returns the request timeout.
    pub fn timeout(&self) -> Duration {
        self.timeout
    }

    /// Returns the number of requests in flight.
    pub fn open(&self) -> usize {
        self.state().window.open
    }

    /// Returns the exclusive upper bound of the ids assigned so far.
    pub fn submitted(&self) -> u64 {
        let sequence = self.submitted.load(Relaxed);
        self.share.map_or(sequence, |share| share.id_bound(sequence))
    }

    /// Returns the ids of the acknowledged commands.
    pub fn acknowledged(&self) -> IdSet {
        self.state().acknowledged.clone()
    }

    /// Returns the number of acknowledged writes.
    pub fn writes_acknowledged(&self) -> u64 {
        self.state().writes_acknowledged
    }

    fn timeout_ns(&self) -> u64 {
        self.timeout.as_nanos() as u64
    }

    fn now_ns(&self) -> u64 {
        self.epoch.elapsed().as_nanos() as u64
    }

    fn state(&self) -> MutexGuard<'_, BookState> {
        locked(&self.state)
    }

    /// Records an outcome, with the replica that acknowledged if that is known.
    fn record_answer(&self, id: CommandId, by: Option<ReplicaId>, outcome: Result<Committed, SubmitError>) {
        let now = self.now_ns();
        let mut state = self.state();
        state.backlog.record(id, now, outcome.as_ref().err());
        if outcome.is_ok() && state.acknowledged.insert(id) && !state.is_read(id) {
            state.writes_acknowledged += 1;
        }
        if state.registers.is_some() {
            state.journal.answer(id, now, outcome.as_ref().ok().map(|committed| committed.output));
        }
        let sequence = self.sequence(id);
        if let Some(sent) = state.sent.get_mut(sequence.0 as usize).filter(|_| outcome.is_ok()) {
            sent.acknowledged_ns = Some(now);
            sent.route.acknowledged_by = by;
        }
        let Some((intended, sent)) = state.window.take(sequence) else {
            state.recorder.late += u64::from(sequence.0 >= state.first_counted);
            return;
        };
        let response = now.saturating_sub(intended);
        // An answer after the timeout counts as a timeout, even if `give_up_overdue` has not noticed it yet.
        let in_time = now.saturating_sub(sent) <= self.timeout_ns();
        match outcome {
            _ if sequence.0 < state.first_counted => {
                let acknowledged = outcome.is_ok() && in_time;
                state.record_end_from_warm_up(
                    id,
                    RequestEnd { intended_ns: intended, ended_ns: now, acknowledged },
                );
            }
            Ok(committed) if in_time => {
                match self.records_parts {
                    true => state.recorder.succeed(intended, sent, now, &committed.phases),
                    false => state.recorder.succeed_without_parts(intended, sent, now),
                }
                let end = RequestEnd { intended_ns: intended, ended_ns: now, acknowledged: true };
                state.record_end(Some(id), end, response);
            }
            Ok(_) => {
                state.recorder.timed_out += 1;
                state.recorder.late += 1;
                state.record_failure(Some(id), intended, now, response);
            }
            Err(error) => {
                match error {
                    SubmitError::TimedOut => state.recorder.timed_out += 1,
                    _ => state.recorder.refused += 1,
                }
                // An unsupported request is refused without reaching a replica, and must not count as a fast response.
                let was_asked = !matches!(error, SubmitError::Unsupported(_));
                let counts_as = if was_asked { response } else { response + self.timeout_ns() };
                state.record_failure(Some(id), intended, now, counts_as);
            }
        }
    }
}

impl Answers for RequestTracker {
    fn answer(&self, id: CommandId, outcome: Result<Committed, SubmitError>) {
        self.record_answer(id, None, outcome);
    }

    fn acknowledge(&self, id: CommandId, by: ReplicaId, committed: Committed) {
        self.record_answer(id, Some(by), Ok(committed));
    }

    fn note_resubmission(&self, id: CommandId) {
        if let Some(sent) = self.state().sent.get_mut(self.sequence(id).0 as usize) {
            sent.route.was_resubmitted = true;
        }
    }
}

#[cfg(test)]
mod tests;
