//! Keeps the ledger of an open loop in real time, which the sending thread shares with the threads that answer.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use protocol_core::{Answers, Backlog, CommandId, Committed, IdSet, Phases, ReplicaId, SubmitError, locked};

use super::outlet::Outlet;
use super::phase_record::{IntervalRecord, PhaseRecord, SentPhase};
use super::share::GeneratorShare;
use super::trace::{SentRequest, Trace};
use crate::command_maker::{CommandMaker, PayloadSizes};
use crate::interrupt;
use crate::ledger::{Counts, Ended, Ledger, Summary, WindowId};
use crate::machine::CpuTimes;
use crate::machine::stall_watch::wait_until_caught_up;
use crate::machine::stalls::{Stalls, stalled_ns};
use crate::pacer::Pacer;
use crate::recorder::{Recorder, StallFilter, WindowRecord, new_histogram};
use crate::safety::{Journal, Registers};
use crate::spin::Spin;

/// The time for which open requests are awaited after Ctrl-C.
const INTERRUPT_GRACE: Duration = Duration::from_millis(300);

struct BookState {
    ledger: Ledger<Recorder>,
    /// The requests in flight that the cluster has not received yet, each with the time at which it was sent.
    backlog: Backlog<(CommandId, u64)>,
    acknowledged: IdSet,
    writes_acknowledged: u64,
    /// The time of the latest answer within the time-out.
    last_answer_ns: u64,
    trace: Option<Trace>,
    /// The requests, indexed by sequence number. The list is empty unless tracing is on.
    sent: Vec<SentRequest>,
    /// Empty registers, which tell reads from writes, or `None` if no command reads.
    registers: Option<Registers>,
    journal: Journal,
}

impl BookState {
    fn is_read(&self, id: CommandId) -> bool {
        self.registers.as_ref().is_some_and(|registers| registers.is_read(id))
    }
}

/// The windows of the phases that have been sent.
#[derive(Default)]
struct PastWindows {
    unpacked: Vec<WindowId>,
    packed: VecDeque<(WindowId, WindowRecord)>,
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
    /// The threads that answer never wait for this lock.
    past: Mutex<PastWindows>,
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
            ledger: Ledger::new(Some(timeout), 0),
            backlog: Backlog::default(),
            acknowledged: IdSet::default(),
            writes_acknowledged: 0,
            last_answer_ns: 0,
            trace: None,
            sent: Vec::new(),
            registers: None,
            journal: Journal::default(),
        };
        RequestTracker {
            epoch,
            timeout,
            max_in_flight,
            state: Mutex::new(state),
            checker: Mutex::default(),
            outlet: Mutex::default(),
            past: Mutex::default(),
            submitted: AtomicU64::new(0),
            stalls: None,
            share: None,
            spin: Mutex::default(),
            records_parts: true,
            sizes: PayloadSizes::Equal,
        }
    }

    /// Configures the tracker with the payload sizes of `maker`, and with the registers that check its reads.
    pub fn of_workload(self, maker: &CommandMaker) -> Self {
        RequestTracker { sizes: maker.sizes(), ..self }.watched(maker.registers())
    }

    /// Returns the payload of command `id`, as a part of the largest payload.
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
        *locked(&self.checker) = registers.clone().map(|registers| (registers, Journal::default()));
        self.state().registers = registers;
        self
    }

    /// Makes the tracker also record response times without the requests that a machine stall affected.
    pub fn beside(self, stalls: Option<Arc<Stalls>>) -> Self {
        RequestTracker { stalls, ..self }
    }

    /// Reports the generator thread's CPU time to the stall detector.
    pub(crate) fn generator_ran(&self) {
        if let (Some(stalls), Some(cpu)) = (&self.stalls, CpuTimes::now_coarse()) {
            stalls.set_generator_cpu_ns(cpu.thread_ns);
        }
    }

    /// Pauses or resumes the stall detector, which is paused while this load waits for its turn.
    pub(crate) fn rest(&self, rests: bool) {
        self.stalls.iter().for_each(|stalls| stalls.set_paused(rests));
    }

    /// Returns how long the machine is known to have stalled between `from_ns` and `to_ns`.
    pub(crate) fn stalled_ns(&self, from_ns: u64, to_ns: u64) -> u64 {
        self.stalls.as_ref().map_or(0, |stalls| stalled_ns(&stalls.ending_after(from_ns), from_ns, to_ns))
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

    /// Takes the ends of requests so far. There are none unless tracing is on.
    pub fn take_trace(&self) -> Trace {
        self.state().trace.as_mut().map(std::mem::take).unwrap_or_default()
    }

    /// Takes all requests with their acknowledgements, once the load is over. The list is empty unless tracing is on.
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
        if let Some(window) = state.ledger.current() {
            window.queue_delay.saturating_record(now.saturating_sub(intended));
        }
        if state.ledger.total().open() >= self.max_in_flight as u64 {
            // A request that is never sent has no id, and counts as a write.
            self.record_end(state.ledger.shed(intended, now), &mut state.trace, false, None);
            return None;
        }
        let sequence = CommandId(state.ledger.send(intended, now));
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
    pub(crate) fn give_up_overdue(&self) {
        let now = self.now_ns();
        let mut state = self.state();
        while let Some(sequence) = state.ledger.overdue(now) {
            self.give_up(&mut state, sequence, now);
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

    fn give_up(&self, state: &mut BookState, sequence: u64, now: u64) {
        let id = self.global_id(CommandId(sequence));
        if state.registers.is_some() {
            state.journal.answer(id, now, None);
        }
        let is_read = state.is_read(id);
        if let Some(ended) = state.ledger.answer(sequence, now, Err(SubmitError::TimedOut)) {
            self.record_end(ended, &mut state.trace, is_read, None);
        }
    }

    /// Creates the record of a window, with room for all that this tracker records.
    pub fn new_recorder(&self) -> Recorder {
        let mut recorder = Recorder::new(self.timeout);
        if self.state().registers.is_some() {
            recorder.reads = Some(new_histogram(self.timeout));
        }
        if self.stalls.is_some() {
            recorder.stall_filter = Some(StallFilter::new(self.timeout));
        }
        recorder
    }

    /// Begins the window of the requests that are due from now on.
    pub fn begin_window(&self, recorder: Recorder) -> WindowId {
        self.state().ledger.begin_window(Some(recorder))
    }

    /// Drops the record of a window that nobody measures.
    pub fn discard(&self, window: WindowId) {
        let recorder = self.state().ledger.discard(window);
        // Freeing the histograms must not hold up the threads that answer.
        drop(recorder);
    }

    /// Takes the record of a window, if all its requests have ended.
    pub fn take_if_ended(&self, window: WindowId) -> Option<Recorder> {
        let ledger = &mut self.state().ledger;
        if ledger.is_open(window) { None } else { Some(ledger.take(window)) }
    }

    /// Waits until every request has been answered or has timed out. After Ctrl-C it soon gives up on them.
    pub fn drain(&self, pacer: &Pacer) {
        while self.open() > 0 && !interrupt::is_overdue(INTERRUPT_GRACE) {
            pacer.sleep_until(pacer.now_ns() + 1_000_000);
            self.give_up_overdue();
        }
        let mut state = self.state();
        while let Some(sequence) = state.ledger.oldest_open() {
            self.give_up(&mut state, sequence, self.now_ns());
        }
    }

    /// Waits until every request has ended, and returns a phase with the requests of its intervals. It ends the load, so
    /// call it only after the last phase.
    pub fn settle(&self, pacer: &Pacer, phase: SentPhase) -> PhaseRecord {
        self.drain(pacer);
        if let Some(stalls) = &self.stalls {
            wait_until_caught_up(stalls, pacer);
        }
        let intervals = phase.intervals.into_iter().map(|interval| self.with_requests(interval)).collect();
        PhaseRecord { intervals, run_delay_ratio: phase.run_delay_ratio }
    }

    fn with_requests(&self, interval: IntervalRecord<WindowId>) -> IntervalRecord {
        let packed = &mut locked(&self.past).packed;
        let place = packed.iter().position(|(window, _)| *window == interval.window);
        let record = match place.and_then(|place| packed.remove(place)) {
            Some((_, record)) => record,
            None => self.pack(interval.window),
        };
        interval.with_window(record)
    }

    /// Notes the windows of a phase that has been sent, to [pack](Self::pack_past_windows) them later.
    pub(super) fn end_phase(&self, windows: impl Iterator<Item = WindowId>) {
        locked(&self.past).unpacked.extend(windows);
    }

    /// Packs the records of earlier phases whose requests have ended, so that their memory does not add up.
    pub(super) fn pack_past_windows(&self) {
        let PastWindows { unpacked, packed } = &mut *locked(&self.past);
        unpacked.retain(|&window| {
            let mut state = self.state();
            // It was taken meanwhile.
            let Some(recorder) = state.ledger.window(window) else { return false };
            let filter = recorder.stall_filter.as_ref().zip(self.stalls.as_deref());
            if recorder.requests.counts.open() > 0
                || filter.is_some_and(|(filter, stalls)| !filter.can_finish(stalls))
            {
                return true;
            }

            drop(state);
            packed.push_back((window, self.pack(window)));
            false
        });
    }

    fn pack(&self, window: WindowId) -> WindowRecord {
        let recorder = self.state().ledger.take(window);
        recorder.finish(self.stalls.as_deref())
    }

    /// Returns the counts of all requests so far.
    pub fn total(&self) -> Counts {
        self.state().ledger.total()
    }

    /// Returns the numbers of a window so far, in which open requests count with the time that they have waited.
    pub fn summary_so_far(&self, window: WindowId, duration_ns: u64) -> Option<Summary> {
        let mut state = self.state();
        // Copying the histogram would hold up the threads that answer for longer than reading it.
        if !state.ledger.is_open(window) {
            return state.ledger.window(window).map(|window| window.requests.summary(duration_ns));
        }
        let so_far = state.ledger.so_far(window, self.now_ns());
        drop(state);
        so_far.map(|tally| tally.summary(duration_ns))
    }

    /// Returns how long the oldest open request has waited, in nanoseconds.
    pub fn backlog_ns(&self) -> u64 {
        self.state().ledger.backlog_ns(self.now_ns())
    }

    /// Returns the time of the latest answer, in nanoseconds since the epoch.
    pub fn last_answer_ns(&self) -> u64 {
        self.state().last_answer_ns
    }

    /// Returns the number of acknowledgements that arrived after their time-out.
    pub fn late(&self) -> u64 {
        let state = self.state();
        state.acknowledged.len().saturating_sub(state.ledger.total().answered)
    }

    /// Returns the current window's count of response times above `response_ns`.
    pub(super) fn slower_than(&self, response_ns: u64) -> u64 {
        let ledger = &mut self.state().ledger;
        let Some(Recorder { requests, .. }) = ledger.current() else { return 0 };
        requests.response.len() - requests.response.count_between(0, response_ns)
    }

    /// Returns the request timeout.
    pub fn timeout(&self) -> Duration {
        self.timeout
    }

    /// Returns the number of requests in flight.
    pub fn open(&self) -> usize {
        self.total().open() as usize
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
        let state = &mut *self.state();
        state.backlog.record(id, now, outcome.as_ref().err());
        let is_read = state.is_read(id);
        if outcome.is_ok() && state.acknowledged.insert(id) && !is_read {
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
        let Some(ended) = state.ledger.answer(sequence.0, now, outcome.map(drop)) else { return };
        if ended.end.is_answered() {
            state.last_answer_ns = now;
        }
        let phases = outcome.as_ref().ok().filter(|_| self.records_parts).map(|committed| &committed.phases);
        self.record_end(ended, &mut state.trace, is_read, phases);
    }

    /// Records all of a request that the ledger does not keep itself.
    fn record_end(
        &self,
        Ended { end, sent_ns, window }: Ended<'_, Recorder>,
        trace: &mut Option<Trace>,
        is_read: bool,
        phases: Option<&Phases>,
    ) {
        if let Some(trace) = trace {
            trace.record(end, is_read);
        }
        let Some(window) = window else { return };
        window.record_service(&end, sent_ns, phases);
        if let Some(reads) = window.reads.as_mut().filter(|_| is_read) {
            reads.saturating_record(end.response_ns);
        }
        if let (Some(filter), Some(stalls)) = (&mut window.stall_filter, &self.stalls) {
            filter.record(end, stalls);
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
