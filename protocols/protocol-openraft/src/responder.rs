//! Tracks the requests that are pending inside the library, and delivers their results.
//!
//! The library keeps one responder for each entry of a leader, and calls it when the entry is committed and when it is
//! applied. This adapter's responder is a key into a table of the replica, so a request needs neither a task nor a
//! channel. Requests can also be withdrawn: when their deadline passes, when the replica crashes, or when it can no
//! longer commit.
#![expect(clippy::disallowed_methods, reason = "the adapter measures real time")]

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use openraft::async_runtime::WatchReceiver;
use openraft::errors::ClientWriteError;
use openraft::raft::{ClientWriteResponse, ClientWriteResult};
use openraft::{Instant as _, OptionalSend};
use protocol_core::{
    Application, CommandId, Committed, Flush, Milestones, ReplicaId, Request, SharedClient, Slot,
    SubmitError, locked,
};

use crate::hosted::Port;
use crate::marks::EntryTimes;
use crate::types::{LogId, Proposal, Raft, TypeConfig};

/// The interval between checks for expired requests, and for a leader's loss of its quorum.
pub(crate) const MONITOR_INTERVAL: Duration = Duration::from_millis(50);

/// The pending requests of one running replica.
pub(crate) struct PendingRequests {
    id: ReplicaId,
    client: Arc<SharedClient>,
    application: Application,
    /// The times at which entries were first sent to any peer.
    sent: Arc<EntryTimes<LogId>>,
    /// The times at which entries became durable in the replica's own log, if that log is on disk.
    flushed: Option<Arc<EntryTimes<LogId>>>,
    /// The times at which entries were committed, if the library does not call the responders of their requests.
    committed: Option<Arc<EntryTimes<LogId>>>,
    table: Mutex<RequestTable>,
}

#[derive(Default)]
struct RequestTable {
    slots: Vec<TableSlot>,
    vacant: Vec<u32>,
}

#[derive(Default)]
struct TableSlot {
    /// The number of requests that have used this slot, by which a stale key is detected.
    generation: u32,
    waiter: Option<Waiter>,
}

struct Waiter {
    request: Request,
    taken_up: Instant,
}

#[derive(Clone, Copy)]
struct Key {
    place: u32,
    generation: u32,
}

impl PendingRequests {
    pub(crate) fn new(
        id: ReplicaId,
        client: Arc<SharedClient>,
        application: Application,
        sent: Arc<EntryTimes<LogId>>,
        flushed: Option<Arc<EntryTimes<LogId>>>,
        committed: Option<Arc<EntryTimes<LogId>>>,
    ) -> Self {
        PendingRequests { id, client, application, sent, flushed, committed, table: Mutex::default() }
    }

    /// Registers the requests, and appends a proposal with its responder to `proposals` for each.
    pub(crate) fn register<'a>(
        self: &'a Arc<Self>,
        requests: &'a mut Vec<Request>,
        proposals: &mut Vec<(Proposal, WriteResponder)>,
    ) {
        let taken_up = Instant::now();
        let mut table = self.table();
        for request in requests.drain(..) {
            let proposal = Proposal(request.command.clone());
            let key = table.insert(Waiter { request, taken_up });
            let ticket = self.ticket(key);
            proposals.push((proposal, Responder::from_ticket(ticket)));
        }
    }

    /// Registers reads that need no log entry, and returns their tickets.
    pub(crate) fn register_reads(
        self: &Arc<Self>,
        reads: impl Iterator<Item = Request>,
    ) -> Vec<RequestTicket> {
        let taken_up = Instant::now();
        let mut table = self.table();
        let keys = reads.map(|request| table.insert(Waiter { request, taken_up }));
        keys.map(|key| self.ticket(key)).collect()
    }

    fn ticket(self: &Arc<Self>, key: Key) -> RequestTicket {
        RequestTicket::Waiting(PendingTicket { waiting: self.clone(), key: Some(key), committed: None })
    }

    /// Returns all pending requests to the client, which retries them on another replica.
    pub(crate) fn reject_all(&self, leader: Option<ReplicaId>) {
        for waiter in self.remove_where(|_| true) {
            self.client.refused(self.id, waiter.request, leader);
        }
    }

    /// Fails the requests whose deadline has passed.
    pub(crate) fn expire(&self) {
        let now = Instant::now();
        for waiter in self.remove_where(|waiter| waiter.request.deadline <= now) {
            waiter.request.reply.answer(Err(SubmitError::TimedOut));
        }
    }

    fn milestones(&self, waiter: &Waiter, entry: LogId, committed: Instant, applied: Instant) -> Milestones {
        let since_sent = |at: Instant| nanos(at.saturating_duration_since(waiter.request.sent));
        let flush = self.flushed.as_ref().map_or(Flush::None, |flushed| {
            flushed.time_of(entry).map_or(Flush::Pending, |at| Flush::Done(since_sent(at)))
        });
        Milestones {
            sent: 0,
            taken_up: since_sent(waiter.taken_up),
            replicated: self.sent.time_of(entry).map(since_sent),
            flush,
            committed: since_sent(committed),
            applied: since_sent(applied),
        }
    }

    fn remove_where(&self, wanted: impl Fn(&Waiter) -> bool) -> Vec<Waiter> {
        let mut table = self.table();
        let keys: Vec<Key> = (0..)
            .zip(&table.slots)
            .filter(|(_, place)| place.waiter.as_ref().is_some_and(&wanted))
            .map(|(index, place)| Key { place: index, generation: place.generation })
            .collect();
        keys.into_iter().filter_map(|key| table.remove(key)).collect()
    }

    fn table(&self) -> MutexGuard<'_, RequestTable> {
        locked(&self.table)
    }
}

/// Removes the requests whose deadline has passed, and answers them with a timeout.
pub(crate) fn fail_expired(requests: &mut Vec<Request>) {
    let now = Instant::now();
    for request in requests.extract_if(.., |request| request.deadline <= now) {
        request.reply.answer(Err(SubmitError::TimedOut));
    }
}

/// Returns whether no quorum has acknowledged this leader for the length of a lease. The library then refuses new
/// commands, but keeps the pending ones until it learns of another leader, which an isolated replica never does.
pub(crate) fn has_lost_its_quorum(raft: &Raft, lease: Duration) -> bool {
    let acknowledged = raft.data_metrics().borrow_watched().last_quorum_acked;
    // A single replica needs no acknowledgement, and never has one.
    acknowledged.is_some_and(|acknowledged| acknowledged.elapsed() > lease)
}

impl RequestTable {
    fn insert(&mut self, waiter: Waiter) -> Key {
        let index = self.vacant.pop().unwrap_or_else(|| {
            self.slots.push(TableSlot::default());
            self.slots.len() as u32 - 1
        });
        let place = &mut self.slots[index as usize];
        place.waiter = Some(waiter);
        Key { place: index, generation: place.generation }
    }

    fn remove(&mut self, key: Key) -> Option<Waiter> {
        let place = &mut self.slots[key.place as usize];
        if place.generation != key.generation {
            return None;
        }
        let waiter = place.waiter.take()?;
        place.generation = place.generation.wrapping_add(1);
        self.vacant.push(key.place);
        Some(waiter)
    }
}

/// The responder of a client's write.
pub(crate) type WriteResponder = Responder<ClientWriteResult<TypeConfig>>;

/// The receiver of one result from the library. The function pointer lets one type serve all result types, as the
/// library requires.
pub struct Responder<T> {
    ticket: RequestTicket,
    complete: fn(RequestTicket, T),
}

impl WriteResponder {
    pub(crate) fn from_ticket(ticket: RequestTicket) -> Self {
        Responder { ticket, complete: RequestTicket::complete }
    }
}

impl<T> openraft::raft::responder::Responder<TypeConfig, T> for Responder<T>
where
    T: OptionalSend + 'static,
{
    fn on_commit(&mut self, _: LogId) {
        self.ticket.committed();
    }

    fn on_complete(self, result: T) {
        (self.complete)(self.ticket, result);
    }
}

impl<T> std::fmt::Debug for Responder<T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Responder").finish_non_exhaustive()
    }
}

/// The handle for answering one request. If it is dropped unused, for example when the library stops, the request goes
/// back to its client.
pub(crate) enum RequestTicket {
    /// A request of the real-time cluster.
    Waiting(PendingTicket),
    /// A command on the tokio host. It becomes `None` once the command is answered.
    Hosted(Option<(Port, CommandId)>),
}

impl RequestTicket {
    /// Records that the library has committed the request.
    fn committed(&mut self) {
        if let RequestTicket::Waiting(ticket) = self {
            ticket.committed = Some(Instant::now());
        }
    }

    /// Answers the request with the library's result.
    fn complete(mut self, result: ClientWriteResult<TypeConfig>) {
        match (result, &mut self) {
            (Ok(written), RequestTicket::Waiting(ticket)) => ticket.answer(&written),
            // Delivering the command has already answered the client.
            (Ok(_), RequestTicket::Hosted(command)) => *command = None,
            (Err(ClientWriteError::ForwardToLeader(to) | ClientWriteError::LogEntryDiscarded(to)), _) => {
                self.refuse(to.leader_id.map(|leader| ReplicaId(leader as u32)));
            }
            (Err(_), _) => self.refuse(None),
        }
    }

    /// Answers a read. Call this once the application has applied all entries that the read must see.
    pub(crate) fn read(mut self) {
        match &mut self {
            RequestTicket::Waiting(ticket) => ticket.answer_read(),
            RequestTicket::Hosted(read) => read.take().iter().for_each(|(port, id)| port.answer_read(*id)),
        }
    }

    /// Redirects the client to another replica.
    pub(crate) fn refuse(mut self, leader: Option<ReplicaId>) {
        self.refuse_if_open(leader);
    }

    fn refuse_if_open(&mut self, leader: Option<ReplicaId>) {
        match self {
            RequestTicket::Waiting(ticket) => {
                if let Some(waiter) = ticket.claim() {
                    ticket.waiting.client.refused(ticket.waiting.id, waiter.request, leader);
                }
            }
            RequestTicket::Hosted(command) => {
                command.take().iter().for_each(|(port, id)| port.reject(*id, leader))
            }
        }
    }
}

impl Drop for RequestTicket {
    fn drop(&mut self) {
        self.refuse_if_open(None);
    }
}

/// The key of a request in the table of pending requests.
pub(crate) struct PendingTicket {
    waiting: Arc<PendingRequests>,
    key: Option<Key>,
    committed: Option<Instant>,
}

impl PendingTicket {
    fn answer(&mut self, written: &ClientWriteResponse<TypeConfig>) {
        let Some(waiter) = self.claim() else { return };
        let applied = written.data.time.unwrap_or_else(Instant::now);
        let committed = self.committed.or_else(|| self.waiting.committed.as_ref()?.time_of(written.log_id));
        let committed = committed.unwrap_or(applied);
        let milestones = self.waiting.milestones(&waiter, written.log_id, committed, applied);
        let slot = Slot(written.log_id.index);
        let phases = milestones.phases();
        let output = self.waiting.application.log().output(waiter.request.command.id());
        waiter.request.reply.acknowledge(self.waiting.id, Committed { slot, output, phases });
    }

    fn answer_read(&mut self) {
        let Some(waiter) = self.claim() else { return };
        let (slot, output) = self.waiting.application.log().read_now(waiter.request.command.id());
        let since_sent = |at: Instant| nanos(at.saturating_duration_since(waiter.request.sent));
        let now = since_sent(Instant::now());
        let taken_up = since_sent(waiter.taken_up);
        let milestones = Milestones {
            sent: 0,
            taken_up,
            replicated: None,
            flush: Flush::None,
            committed: now,
            applied: now,
        };
        let phases = milestones.phases();
        waiter.request.reply.acknowledge(self.waiting.id, Committed { slot, output, phases });
    }

    fn claim(&mut self) -> Option<Waiter> {
        self.waiting.table().remove(self.key.take()?)
    }
}

fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use openraft::raft::responder::Responder as _;
    use protocol_core::{Answers, ClientRule, Command, CommandId, Reply};
    use tokio::sync::mpsc;

    use super::*;
    use crate::types::AppliedAt;

    type Outcome = (CommandId, Result<Committed, SubmitError>);

    struct Record(mpsc::UnboundedSender<Outcome>);

    impl Answers for Record {
        fn answer(&self, id: CommandId, outcome: Result<Committed, SubmitError>) {
            self.0.send((id, outcome)).unwrap();
        }
    }

    struct Fixture {
        waiting: Arc<PendingRequests>,
        answers: Arc<Record>,
        outcomes: mpsc::UnboundedReceiver<Outcome>,
        offers: mpsc::UnboundedReceiver<(ReplicaId, Request)>,
    }

    impl Fixture {
        fn new() -> Self {
            let (offered, offers) = mpsc::unbounded_channel();
            let offer = move |to, request| offered.send((to, request)).map_err(|error| error.0.1);
            let (client, _) = SharedClient::start(3, ClientRule::Leader, None, Box::new(offer));
            let (sender, outcomes) = mpsc::unbounded_channel();
            let waiting = Arc::new(PendingRequests::new(
                ReplicaId(0),
                client,
                Application::default(),
                Arc::default(),
                None,
                None,
            ));
            Fixture { waiting, answers: Arc::new(Record(sender)), outcomes, offers }
        }

        fn register(&self, id: u64, response_timeout: Duration) -> WriteResponder {
            let id = CommandId(id);
            let sent = Instant::now();
            let reply = Reply::new(id, self.answers.clone());
            let request = Request::new(Command::new(id, b""), sent, sent + response_timeout, reply);
            let mut proposals = Vec::new();
            self.waiting.register(&mut vec![request], &mut proposals);
            proposals.remove(0).1
        }
    }

    fn log_id(index: u64) -> LogId {
        LogId { leader_id: openraft::vote::leader_id_std::CommittedLeaderId::new(1), index }
    }

    fn written(index: u64) -> ClientWriteResult<TypeConfig> {
        let data = AppliedAt { time: Some(Instant::now()) };
        Ok(ClientWriteResponse { log_id: log_id(index), data, membership: None })
    }

    const LONG: Duration = Duration::from_secs(60);

    #[tokio::test]
    async fn results_reach_their_request_and_stale_ones_are_ignored() {
        let mut bench = Fixture::new();
        let late = bench.register(7, Duration::ZERO);
        bench.waiting.expire();
        assert_eq!(bench.outcomes.recv().await, Some((CommandId(7), Err(SubmitError::TimedOut))));
        // This request reuses the slot of request 7.
        let mut current = bench.register(8, LONG);
        late.on_complete(written(1));
        assert!(bench.outcomes.try_recv().is_err());
        current.on_commit(log_id(2));
        current.on_complete(written(2));
        let (id, outcome) = bench.outcomes.recv().await.unwrap();
        assert_eq!((id, outcome.unwrap().slot), (CommandId(8), Slot(2)));
    }

    #[tokio::test]
    async fn a_request_without_a_result_goes_back_to_the_client() {
        let mut bench = Fixture::new();
        drop(bench.register(1, LONG));
        assert_eq!(bench.offers.recv().await.unwrap().1.command.id(), CommandId(1));
        let handed_back = bench.register(2, LONG);
        bench.waiting.reject_all(Some(ReplicaId(2)));
        let (to, request) = bench.offers.recv().await.unwrap();
        assert_eq!((to, request.command.id()), (ReplicaId(2), CommandId(2)));
        drop(handed_back);
        assert!(bench.offers.try_recv().is_err(), "it went back once");
    }
}
