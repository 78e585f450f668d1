//! The clients' book: every request that was sent, until it was answered or given up, and what was
//! recorded about it.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use hdrhistogram::Histogram;
use protocol_core::{Answers, CommandId, Committed, IdSet, SubmitError, locked};

use super::outside_stalls::{OutsideStalls, Response, Windows};
use super::share::Share;
use super::trace::{Ended, Trace};
use crate::machine::CpuTimes;
use crate::machine::stalls::{Stalls, stalled_ns};
use crate::recorder::{Recorder, response_times};
use crate::safety::Registers;
use crate::spin::Spin;
use crate::workload::{Sizes, Workload};

/// Times of the requests in flight, by dense id.
#[derive(Debug, Default)]
pub struct Window {
    first: u64,
    /// Intended and sent, in nanoseconds; none once it ended.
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

    /// Takes the oldest request if it was sent before `limit`, and gives when it was due.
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

struct Pages {
    window: Window,
    recorder: Recorder,
    acknowledged: IdSet,
    writes_acknowledged: u64,
    trace: Option<Trace>,
    registers: Option<Registers>,
    outside_stalls: Option<Windows>,
    reads: ReadTimes,
}

/// Response times of reads, a histogram for each recorder; none without registers.
#[derive(Default)]
struct ReadTimes {
    now: Option<Histogram<u64>>,
    before: Vec<Histogram<u64>>,
}

impl Pages {
    fn is_read(&self, id: CommandId) -> bool {
        self.registers.as_ref().is_some_and(|registers| registers.is_read(id))
    }

    /// Notes the end of a request, whose response time is in the recorder already. One that was not sent has no id, and
    /// counts as a write.
    fn ended(&mut self, id: Option<CommandId>, end: Ended, counts_as_ns: u64) {
        let is_asked = self.trace.is_some() || self.reads.now.is_some();
        let is_read = is_asked && id.is_some_and(|id| self.is_read(id));
        if let Some(reads) = self.reads.now.as_mut().filter(|_| is_read) {
            reads.saturating_record(counts_as_ns);
        }
        if let Some(trace) = &mut self.trace {
            trace.enter(end, is_read);
        }
        let Ended { intended_ns, ended_ns, acknowledged } = end;
        if let Some(windows) = &mut self.outside_stalls {
            windows.enter(Response { intended_ns, ended_ns, counts_as_ns, acknowledged });
        }
    }

    /// The same of one that failed.
    fn failed(&mut self, id: Option<CommandId>, intended_ns: u64, ended_ns: u64, counts_as_ns: u64) {
        self.recorder.response.saturating_record(counts_as_ns);
        self.ended(id, Ended { intended_ns, ended_ns, acknowledged: false }, counts_as_ns);
    }
}

/// The book of one run. Shared by the thread that sends and those that answer.
pub struct Book {
    epoch: Instant,
    timeout: Duration,
    max_in_flight: usize,
    pages: Mutex<Pages>,
    submitted: AtomicU64,
    stalls: Option<Arc<Stalls>>,
    /// None when all requests are sent here.
    share: Option<Share>,
    spin: Mutex<Option<Arc<Spin>>>,
    records_parts: bool,
    sizes: Sizes,
}

impl Book {
    /// An empty book; times count from `epoch`.
    pub fn new(epoch: Instant, timeout: Duration, max_in_flight: usize) -> Self {
        let pages = Pages {
            window: Window::default(),
            recorder: Recorder::new(timeout),
            acknowledged: IdSet::default(),
            writes_acknowledged: 0,
            trace: None,
            registers: None,
            outside_stalls: None,
            reads: ReadTimes::default(),
        };
        Book {
            epoch,
            timeout,
            max_in_flight,
            pages: Mutex::new(pages),
            submitted: AtomicU64::new(0),
            stalls: None,
            share: None,
            spin: Mutex::default(),
            records_parts: true,
            sizes: Sizes::Equal,
        }
    }

    /// The book of these commands, which checks what they read.
    #[doc(hidden)]
    pub fn of_workload(self, workload: &Workload) -> Self {
        Book { sizes: workload.sizes(), ..self }.watched(workload.registers())
    }

    /// The part of the largest payload that a command has.
    #[doc(hidden)]
    pub fn payload_of<'a>(&self, id: CommandId, largest: &'a [u8]) -> &'a [u8] {
        self.sizes.payload_of(id, largest)
    }

    /// The book of one generator of several, which sends only its share.
    pub fn of_share(mut self, share: Share) -> Self {
        self.share = Some(share);
        self
    }

    /// Whether the parts of each service time are recorded. Their six histograms take time from the cluster's thread
    /// for every request.
    #[doc(hidden)]
    pub fn recording_parts(self, records_parts: bool) -> Self {
        Book { records_parts, ..self }
    }

    /// Has the next phases spin before each request, or not.
    pub fn spin_with(&self, spin: Option<Arc<Spin>>) {
        *locked(&self.spin) = spin;
    }

    pub(super) fn sizes(&self) -> Sizes {
        self.sizes
    }

    pub(super) fn spin(&self) -> Option<Arc<Spin>> {
        locked(&self.spin).clone()
    }

    /// Whether the request with this number in the schedule is sent here.
    pub(super) fn sends(&self, number: u64) -> bool {
        self.share.is_none_or(|share| share.sends(number))
    }

    pub(super) fn is_shared(&self) -> bool {
        self.share.is_some()
    }

    /// The id for others, of a request that is counted here.
    fn id(&self, counted: CommandId) -> CommandId {
        self.share.map_or(counted, |share| share.id(counted.0))
    }

    /// Also keeps the end of every single request, for [`take_trace`](Book::take_trace).
    pub fn traced(self) -> Self {
        self.pages().trace = Some(Trace::default());
        self
    }

    /// Also reports every operation to these registers, for [`take_registers`](Book::take_registers).
    pub fn watched(self, registers: Option<Registers>) -> Self {
        let reads = registers.is_some().then(|| response_times(self.timeout));
        {
            let mut pages = self.pages();
            (pages.registers, pages.reads.now) = (registers, reads);
        }
        self
    }

    /// Also records response times without those that a stall of the machine touched, for
    /// [`take_outside_stalls`](Book::take_outside_stalls).
    pub fn beside(mut self, stalls: Option<Arc<Stalls>>) -> Self {
        self.pages().outside_stalls = stalls.clone().map(|stalls| Windows::new(stalls, self.timeout));
        self.stalls = stalls;
        self
    }

    /// The load's own thread reports its CPU time to the watchers of the machine.
    pub fn generator_ran(&self) {
        if let (Some(stalls), Some(cpu)) = (&self.stalls, CpuTimes::as_of_last_ticks()) {
            stalls.generator_ran(cpu.thread_ns);
        }
    }

    /// Those who watch the machine rest while this load waits for its turn.
    pub fn rest(&self, rests: bool) {
        self.stalls.iter().for_each(|stalls| stalls.rest(rests));
    }

    /// How long the machine stood still in a stretch of time, as far as it is known.
    pub fn stalled_ns(&self, from_ns: u64, to_ns: u64) -> u64 {
        self.stalls.as_ref().map_or(0, |stalls| stalled_ns(&stalls.after(from_ns), from_ns, to_ns))
    }

    /// Makes room for this many windows between two turns.
    pub fn reserve_windows(&self, count: usize) {
        if let Some(windows) = &mut self.pages().outside_stalls {
            windows.reserve(count);
        }
    }

    /// What was recorded outside stalls between the turns since the last call; nothing if nothing watches the
    /// machine.
    pub fn take_outside_stalls(&self) -> Vec<OutsideStalls> {
        self.pages().outside_stalls.as_mut().map(Windows::take).unwrap_or_default()
    }

    /// The registers, with every operation so far; none when the protocol has none.
    pub fn take_registers(&self) -> Option<Registers> {
        self.pages().registers.take()
    }

    /// The ends of requests so far, in the order in which they came; none when they are not kept.
    pub fn take_trace(&self) -> Vec<Ended> {
        self.take_trace_apart().together()
    }

    /// The same with reads apart from what changes something.
    pub fn take_trace_apart(&self) -> Trace {
        self.pages().trace.as_mut().map(std::mem::take).unwrap_or_default()
    }

    /// Enters a request that is sent now; none when too many are in flight, and then it counts as
    /// failed. Times in nanoseconds since the epoch.
    pub fn send(&self, intended: u64, now: u64) -> Option<CommandId> {
        self.enter(&mut self.pages(), intended, now)
    }

    /// The same for several requests, whose ids are appended. The lock passes between two cores, so it is taken once.
    pub(super) fn send_all(&self, intended: &[u64], now: u64, ids: &mut Vec<CommandId>) {
        let mut pages = self.pages();
        ids.extend(intended.iter().filter_map(|&intended| self.enter(&mut pages, intended, now)));
    }

    fn enter(&self, pages: &mut Pages, intended: u64, now: u64) -> Option<CommandId> {
        let late = now.saturating_sub(intended);
        pages.recorder.queue_delay.saturating_record(late);
        if pages.window.open >= self.max_in_flight {
            pages.recorder.shed += 1;
            pages.failed(None, intended, now, late + self.timeout_ns());
            return None;
        }
        pages.recorder.sent += 1;
        let counted = pages.window.push(intended, now);
        self.submitted.store(counted.0 + 1, Relaxed);
        let id = self.id(counted);
        if let Some(registers) = &mut pages.registers {
            registers.invoke(id, now);
        }
        Some(id)
    }

    /// Gives up requests that were sent longer ago than the time-out.
    pub fn give_up_overdue(&self) {
        let now = self.now_ns();
        let Some(limit) = now.checked_sub(self.timeout_ns()) else { return };
        let mut pages = self.pages();
        while let Some((counted, intended)) = pages.window.take_sent_before(limit) {
            let id = self.id(counted);
            if let Some(registers) = &mut pages.registers {
                registers.answer(id, now, None);
            }
            pages.recorder.timed_out += 1;
            pages.failed(Some(id), intended, now, now - intended);
        }
    }

    /// Response times of reads by the recorders that ended since the last call; none where nothing reads.
    pub fn take_reads(&self) -> Vec<Histogram<u64>> {
        std::mem::take(&mut self.pages().reads.before)
    }

    /// Starts a new recorder and returns the one until now.
    pub fn turn(&self, fresh: Recorder) -> Recorder {
        let mut pages = self.pages();
        if let Some(windows) = &mut pages.outside_stalls {
            windows.turn();
        }
        if let Some(reads) = &mut pages.reads.now {
            let ended = std::mem::replace(reads, response_times(self.timeout));
            pages.reads.before.push(ended);
        }
        std::mem::replace(&mut pages.recorder, fresh)
    }

    /// Counts of the current recorder: sent, succeeded, failed.
    pub fn counts(&self) -> (u64, u64, u64) {
        let pages = self.pages();
        (pages.recorder.sent, pages.recorder.succeeded, pages.recorder.failed())
    }

    /// Answers of the current recorder that came after the time-out.
    pub fn late(&self) -> u64 {
        self.pages().recorder.late
    }

    /// For how long an answer is waited for.
    pub fn timeout(&self) -> Duration {
        self.timeout
    }

    /// Requests in flight.
    pub fn open(&self) -> usize {
        self.pages().window.open
    }

    /// Ids handed out so far; they are 0 to this.
    pub fn submitted(&self) -> u64 {
        let counted = self.submitted.load(Relaxed);
        self.share.map_or(counted, |share| share.reach(counted))
    }

    /// The commands that were acknowledged.
    pub fn acknowledged(&self) -> IdSet {
        self.pages().acknowledged.clone()
    }

    /// How many of them change something.
    pub fn writes_acknowledged(&self) -> u64 {
        self.pages().writes_acknowledged
    }

    fn timeout_ns(&self) -> u64 {
        self.timeout.as_nanos() as u64
    }

    fn now_ns(&self) -> u64 {
        self.epoch.elapsed().as_nanos() as u64
    }

    fn pages(&self) -> MutexGuard<'_, Pages> {
        locked(&self.pages)
    }
}

impl Answers for Book {
    fn answer(&self, id: CommandId, outcome: Result<Committed, SubmitError>) {
        let now = self.now_ns();
        let mut pages = self.pages();
        if outcome.is_ok() && pages.acknowledged.insert(id) && !pages.is_read(id) {
            pages.writes_acknowledged += 1;
        }
        if let Some(registers) = &mut pages.registers {
            registers.answer(id, now, outcome.as_ref().ok().map(|committed| committed.output));
        }
        let counted = self.share.map_or(id, |share| CommandId(share.counted(id)));
        let Some((intended, sent)) = pages.window.take(counted) else {
            pages.recorder.late += 1;
            return;
        };
        let response = now.saturating_sub(intended);
        // An answer that comes after the client stopped waiting is none, whether or not anyone noticed the time-out.
        let in_time = now.saturating_sub(sent) <= self.timeout_ns();
        match outcome {
            Ok(committed) if in_time => {
                match self.records_parts {
                    true => pages.recorder.succeed(intended, sent, now, &committed.phases),
                    false => pages.recorder.succeed_without_parts(intended, sent, now),
                }
                let end = Ended { intended_ns: intended, ended_ns: now, acknowledged: true };
                pages.ended(Some(id), end, response);
            }
            Ok(_) => {
                pages.recorder.timed_out += 1;
                pages.recorder.late += 1;
                pages.failed(Some(id), intended, now, response);
            }
            Err(error) => {
                match error {
                    SubmitError::TimedOut => pages.recorder.timed_out += 1,
                    _ => pages.recorder.refused += 1,
                }
                // What nobody was asked is refused sooner than any answer comes, and must not pass for a fast one.
                let was_asked = !matches!(error, SubmitError::Unsupported(_));
                let counts_as = if was_asked { response } else { response + self.timeout_ns() };
                pages.failed(Some(id), intended, now, counts_as);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use protocol_core::{Phases, Slot};

    const COMMITTED: Result<Committed, SubmitError> = Ok(Committed {
        slot: Slot(1),
        output: 0,
        phases: Phases {
            submission_ns: 0,
            replication_ns: 0,
            quorum_wait_ns: 0,
            application_ns: 0,
            fsync_ns: 0,
        },
    });

    #[test]
    fn latency_counts_from_the_intended_time_and_failures_count_too() {
        let book = Book::new(Instant::now() - Duration::from_secs(1), Duration::from_secs(10), 2);
        let now = book.now_ns();
        let (first, second) = (book.send(now - 5_000_000, now), book.send(now, now));
        assert_eq!(book.send(now, now), None, "only two may be in flight");
        book.answer(first.unwrap(), COMMITTED);
        book.answer(second.unwrap(), Err(SubmitError::Unavailable));
        book.answer(second.unwrap(), COMMITTED);
        let recorder = book.turn(Recorder::new(Duration::from_secs(10)));
        assert!(recorder.response.min() < recorder.response.max());
        assert!(recorder.service.max() < recorder.response.max());
        assert_eq!((recorder.sent, recorder.succeeded, recorder.refused, recorder.shed), (2, 1, 1, 1));
        assert_eq!((recorder.response.len(), recorder.late), (3, 1));
        assert_eq!(book.acknowledged().len(), 2, "an answer that comes late is still a promise");
        assert_eq!((book.open(), book.submitted()), (0, 2));
    }

    #[test]
    fn requests_without_an_answer_time_out_once() {
        let book = Book::new(Instant::now() - Duration::from_secs(5), Duration::from_secs(1), 10);
        let now = book.now_ns();
        let old = book.send(now - 4_000_000_000, now - 4_000_000_000).unwrap();
        book.send(now, now);
        book.give_up_overdue();
        book.give_up_overdue();
        book.answer(old, COMMITTED);
        let recorder = book.turn(Recorder::new(Duration::from_secs(1)));
        assert_eq!((recorder.timed_out, recorder.late, book.open()), (1, 1, 1));
    }

    #[test]
    fn what_nobody_was_asked_is_not_a_fast_answer() {
        let book = Book::new(Instant::now() - Duration::from_secs(5), Duration::from_secs(1), 10);
        let now = book.now_ns();
        for (error, is_slow) in [(SubmitError::Unavailable, false), (SubmitError::Unsupported("limit"), true)]
        {
            book.answer(book.send(now, now).unwrap(), Err(error));
            let recorder = book.turn(Recorder::new(Duration::from_secs(1)));
            assert_eq!((recorder.refused, recorder.response.max() >= 990_000_000), (1, is_slow), "{error}");
        }
    }

    #[test]
    fn an_answer_after_the_time_out_is_not_a_success_although_no_one_had_given_up_yet() {
        let book = Book::new(Instant::now() - Duration::from_secs(5), Duration::from_millis(90), 10);
        let now = book.now_ns();
        let late = book.send(now - 100_000_000, now - 100_000_000).unwrap();
        book.answer(late, COMMITTED);
        let recorder = book.turn(Recorder::new(Duration::from_millis(90)));
        assert_eq!((recorder.succeeded, recorder.timed_out, recorder.late), (0, 1, 1));
        assert!(recorder.response.max() >= 100_000_000 && book.acknowledged().len() == 1);
    }
}
